/* tallyctl adopt: makes local files a "copy" that is kept in sync with shared ones
 * (copy/README.md), or lists the copies. It imports the PATHs that the cluster lacks, records the
 * options, syncs once (a "pass"), and starts the copy's service. After a crash, a second run
 * finishes the work. */
#include "base/escape.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/copy/copies.h"
#include "cmd/tallyctl/copy/pull.h"
#include "cmd/tallyctl/copy/send.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/mirror/outcome.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/service/service.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/setup/adopt_check.h"
#include "cmd/tallyctl/setup/adopt_recipes.h"
#include "cmd/tallyctl/setup/copy_service.h"
#include "cmd/tallyctl/setup/setup.h"
#include "cmd/tallyctl/locate/outside.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SCRIPT_SHOWN_BYTES 96

/* The options of the copy point into this struct. */
struct adoption {
	struct ctl *ctl;
	struct copy copy;
	char id[COPY_ID_BYTES];
	char paths[COPY_PATHS_MAX][PATH_MAX];
	char name[PATH_MAX]; /* The value of --name as a key, or an empty string. */
	char node[2 * PATH_MAX];
	char mountpoint[PATH_MAX]; /* It is empty without a local mount. */
	char max_time[32];
	struct writer command;
	struct recipe_set recipes;
	uint64_t import_revision; /* 0 unless files are imported. */
	bool changed;             /* True if an option or a file has changed. */
};

/* --- listing --- */

static void print_escaped(struct span text)
{
	struct writer escaped = {0};

	escape_content(&escaped, text);
	fwrite(escaped.data, 1, escaped.size, stdout);
	writer_free(&escaped);
}

static void print_options(const struct copy_options *o)
{
	struct writer text = {0};

	copy_options_encode(o, &text);
	print_escaped(writer_span(&text, 0, text.size));
	writer_free(&text);
}

/* Returns `script`, or only its beginning in `out` if it has several lines. */
static const char *abbreviate(const char *script, char out[SCRIPT_SHOWN_BYTES])
{
	if (!script || !strchr(script, '\n'))
		return script;
	snprintf(out, SCRIPT_SHOWN_BYTES - strlen(" ..."), "%s", script);
	memcpy(out + strcspn(out, "\n"), " ...", sizeof(" ..."));
	return out;
}

static void print_options_briefly(struct copy_options o)
{
	char shown[3][SCRIPT_SHOWN_BYTES];

	o.test = abbreviate(o.test, shown[0]);
	o.command = abbreviate(o.command, shown[1]);
	o.verify = abbreviate(o.verify, shown[2]);
	print_options(&o);
}

/* Prints the options and the state of a copy, and returns NULL. With `json`, returns them. */
static json_t *list_copy(const struct copy_options *o, bool json)
{
	struct watcher report = {.outcome = WATCHER_STOPPED};
	char line[sizeof(o->problem) + 32];

	if (o->problem[0])
		report.outcome = WATCHER_FAILED;
	else if (!outcome_of_copy(o->node, o->id, &report) || report.outcome == WATCHER_STOPPED)
		report = (struct watcher){.outcome = WATCHER_STOPPED,
					  .message = "its service is not running"};
	const char *state = watcher_outcome_name(report.outcome);
	const char *message = o->problem[0] ? o->problem : report.message;
	if (json) {
		json_t *object = copy_options_json(o);
		json_object_set_new(object, "state", json_string(state));
		json_object_set_new(object, "message", ctl_json_string_or_null(message));
		return object;
	}
	print_options(o);
	snprintf(line, sizeof(line), "state = %s%s%s\n", state, *message ? ": " : "", message);
	print_escaped(span_of_string(line));
	return NULL;
}

static int list_copies(const struct ctl *ctl)
{
	struct copy_list all;

	copy_list_read(&all);
	if (all.count == 0 && access_is_denied(copy_state_root()))
		return ctl_refuse("adopt needs root to list the copies on this machine");
	json_t *list = ctl->options->json ? json_array() : NULL;
	for (size_t i = 0; i < all.count; i++) {
		if (i > 0 && !list)
			putchar('\n');
		json_t *object = list_copy(&all.items[i], list);
		if (list)
			json_array_append_new(list, object);
	}
	if (list)
		ctl_json_print_line(list);
	else if (all.count == 0)
		ctl_message("this machine has no copies; see tallyctl help adopt");
	copy_list_free(&all);
	return CTL_DONE;
}

int ctl_adopt_begin(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;
	struct copy_options existing;
	char real[PATH_MAX];

	if (ctl->args_count == 0)
		return o->own_count > 0 || o->command ? ctl_usage(o) : list_copies(ctl);
	if (ctl->args_count > COPY_PATHS_MAX)
		return ctl_misuse("a copy has at most %d PATHs: adopt their directories instead",
				  COPY_PATHS_MAX);
	if (o->edits && !copy_edits_parse(o->edits, &(enum copy_edits){0})) {
		return ctl_misuse("--edits %s: give keep, publish or revert", o->edits);
	}
	for (const char *const *name = o->recipes; *name; name++) {
		if (recipe_find(*name) || (strcmp(*name, "none") == 0 && !o->recipes[1]))
			continue;
		return ctl_misuse(
			"--recipe %s: give names from `tallyctl help recipes`, or only none",
			*name);
	}
	if (ctl->args_count == 1 || o->name)
		return CTL_CONTINUE;
	/* Several PATHs need --name, unless they repeat an existing copy that has several. */
	const bool known = copy_find(ctl->args[0], &existing, real);
	const bool has_several = known && existing.paths[1];
	if (known)
		copy_options_free(&existing);
	if (has_several)
		return CTL_CONTINUE;
	return ctl_misuse("several PATHs need --name NAME; to name one PATH, use --name too");
}

/* --- adopting --- */

/* Sets a->node to the endpoint, normally a data directory, and finds that node's mount point. */
static void find_node(struct adoption *a)
{
	const char *given = a->ctl->options->endpoints;
	struct local_node *nodes;
	const size_t count = local_nodes_list(&nodes);

	if (!realpath(given, a->node))
		snprintf(a->node, sizeof(a->node), "%s", given);
	for (size_t i = 0; i < count; i++)
		if (strcmp(nodes[i].data, a->node) == 0)
			memcpy(a->mountpoint, nodes[i].mountpoint, PATH_MAX);
	free(nodes);
}

static int by_text(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Resolves the PATHs, and turns --name into a key. The PATHs are sorted, so that their order on the
 * command line does not matter. */
static int read_arguments(struct adoption *a)
{
	const char *name = a->ctl->options->name;
	struct span key;

	for (int i = 0; i < a->ctl->args_count; i++)
		if (outside_refuse_dash(a->ctl->args[i]) ||
		    copy_resolve_argument(a->ctl->args[i], a->paths[i]) != CTL_DONE)
			return CTL_REFUSED;
	qsort(a->paths, (size_t)a->ctl->args_count, sizeof(*a->paths), by_text);
	if (!name)
		return CTL_DONE;
	const char *below = a->mountpoint[0] ? path_below(a->mountpoint, name) : NULL;
	if (ctl_tree_path(!below ? name : *below ? below : "/", &key) != CTL_DONE)
		return CTL_REFUSED;
	snprintf(a->name, sizeof(a->name), "%.*s", (int)key.size, (const char *)key.data);
	return key.size > 0 ? CTL_DONE
			    : ctl_refuse("adopt needs a NAME below the top of the mount");
}

/* Refuses arguments that would change the PATHs or the name of an existing copy. */
static int check_same_copy(const struct adoption *a)
{
	const struct copy_options *o = &a->copy.options;

	if (o->problem[0])
		return ctl_refuse("%s", o->problem);
	for (int i = 0; i < a->ctl->args_count; i++) {
		if (copy_is_top(o, a->paths[i]))
			continue;
		return ctl_refuse("%s is not a PATH of the copy %s; to change its PATHs, first "
				  "run: tallyctl unadopt %s",
				  a->paths[i], o->paths[0], shell_word(o->paths[0]).text);
	}
	if (!a->name[0] || strcmp(a->name, o->name) == 0)
		return CTL_DONE;
	return ctl_refuse(
		"the copy has the name %s; to change that, first run: tallyctl unadopt %s", o->name,
		shell_word(o->paths[0]).text);
}

/* Locks the copy that has the first PATH, or begins a new one. */
static int open_copy(struct adoption *a)
{
	struct copy_options *o = &a->copy.options, existing;
	char real[PATH_MAX];

	copy_id_of_path(a->paths[0], a->id);
	if (copy_find(a->paths[0], &existing, real)) {
		memcpy(a->id, existing.id, sizeof(a->id));
		copy_options_free(&existing);
	}
	if (!(a->ctl->options->dry_run ? copy_read : copy_lock)(a->id, &a->copy))
		return ctl_refuse("%s", o->problem);
	if (a->copy.recorded)
		return check_same_copy(a);
	o->problem[0] = '\0';
	for (int i = 0; i < a->ctl->args_count; i++)
		o->paths[i] = a->paths[i];
	o->name = a->name[0] ? a->name : copy_default_name(a->paths[0]);
	return CTL_DONE;
}

/* Appends a pattern to the NULL-terminated list, unless it is empty or listed already. */
static int add_exclude(struct copy_options *o, const char *pattern)
{
	size_t i = 0;

	while (o->excludes[i] && strcmp(o->excludes[i], pattern) != 0)
		i++;
	if (i == CTL_EXCLUDES_MAX)
		return ctl_refuse("the copy would have too many patterns: edit its options file");
	o->excludes[i] = *pattern ? pattern : NULL;
	return CTL_DONE;
}

/* Merges the options that a recipe can supply. Those of a recipe count as if they were typed. */
static int merge_commands(struct adoption *a)
{
	const struct ctl_options *given = a->ctl->options;
	struct copy_options *o = &a->copy.options;
	struct copy_options typed = {.test = given->test, .verify = given->verify};

	memcpy(typed.reloads, given->reloads, sizeof(typed.reloads));
	if (given->command) {
		copy_quote_words((const char *const *)given->command, &a->command);
		typed.command = (const char *)a->command.data;
	}
	if (adopt_recipes(given->recipes, &a->copy, &typed, &a->recipes) != CTL_DONE)
		return CTL_REFUSED;
	o->test = typed.test ? typed.test : o->test;
	o->command = typed.command ? typed.command : o->command;
	o->verify = typed.verify ? typed.verify : o->verify;
	if (typed.reloads[0])
		memcpy(o->reloads, typed.reloads, sizeof(o->reloads));
	for (size_t i = 0; i < a->recipes.count; i++)
		for (const char **name = a->recipes.uses[i].recipe->options->excludes; *name;
		     name++)
			if (add_exclude(o, *name) != CTL_DONE)
				return CTL_REFUSED;
	return CTL_DONE;
}

/* Merges the command line into the recorded options. Omitted ones keep their values. Exclude
 * patterns are never dropped, because that could publish a file that was meant to stay secret. */
static int merge_options(struct adoption *a)
{
	const struct ctl_options *given = a->ctl->options;
	struct copy_options *o = &a->copy.options;
	const int64_t max_time_ms = (given->max_time_ns + 999999) / 1000000;
	const bool whole_seconds = max_time_ms % 1000 == 0;

	o->node = a->node;
	o->mountpoint = a->mountpoint[0] ? a->mountpoint : o->mountpoint;
	o->edits_text = given->edits ? given->edits : o->edits_text;
	o->private |= given->private;
	o->rolling |= given->rolling;
	if (merge_commands(a) != CTL_DONE)
		return CTL_REFUSED;
	snprintf(a->max_time, sizeof(a->max_time), "%" PRId64 "%s",
		 whole_seconds ? max_time_ms / 1000 : max_time_ms, whole_seconds ? "s" : "ms");
	o->max_time_text = max_time_ms ? a->max_time : o->max_time_text;
	for (const char *const *pattern = given->excludes; *pattern; pattern++)
		if (add_exclude(o, *pattern) != CTL_DONE)
			return CTL_REFUSED;
	return copy_options_check(o) ? CTL_DONE : ctl_refuse("%s", o->problem);
}

static int check_options(const struct adoption *a)
{
	const struct copy_options *o = &a->copy.options;
	const bool mirror = mirror_owns_data(o->node);
	char state[SERVICE_VALUE_BYTES];

	if (mirror && o->rolling)
		return ctl_refuse(
			"a mirror can't take part in a rolling update: leave out --rolling");
	if (mirror && o->edits == EDITS_PUBLISH)
		return ctl_refuse("a mirror can't write: use --edits keep or --edits revert");
	for (const char *const *unit = a->ctl->options->reloads; *unit; unit++) {
		const bool known = service_property(*unit, "LoadState", state, NULL);
		if (known && strcmp(state, "not-found") != 0)
			continue;
		return ctl_refuse(
			"--reload %s: %s; for other ways to reload, give a COMMAND after --", *unit,
			known ? "systemd has no such unit" : state);
	}
	adopt_describe_units(o);
	return a->copy.recorded ? CTL_DONE : adopt_check_new(a->ctl, o);
}

/* Uploads the PATHs that the cluster lacks. A copy that has synced before (it has an `origin`)
 * imports nothing, because that would bring deleted files back. */
static int import_paths(struct adoption *a)
{
	struct copy_send request = {.import = true};
	const int status = a->copy.origin ? CTL_DONE : copy_send(a->ctl, &a->copy, &request);

	if (request.test_failed && a->recipes.count > 0 && !a->ctl->options->test)
		ctl_message("the recipe's test rejects the present files; correct them, "
			    "give your own --test, or use --recipe none");
	a->changed |= request.count > 0;
	a->import_revision = request.count > 0 ? request.result.revision : 0;
	if (request.count > 0 && !a->ctl->options->dry_run)
		setup_print(a->ctl, "Imported the local files as revision %" PRIu64 ".",
			    request.result.revision);
	return status;
}

/* Merges and checks the options, imports the local files, and saves the options and the state. */
static int record_copy(struct adoption *a)
{
	struct copy *c = &a->copy;
	struct writer before = {0}, after = {0};

	copy_options_encode(&c->options, &before);
	int status = merge_options(a);
	copy_options_encode(&c->options, &after);
	const bool differs = !c->recorded || !span_equal(writer_span(&before, 0, before.size),
							 writer_span(&after, 0, after.size));
	writer_free(&before);
	writer_free(&after);
	if (status != CTL_DONE || (status = check_options(a)) != CTL_DONE ||
	    (status = import_paths(a)) != CTL_DONE)
		return status;
	a->changed |= differs;
	if (a->ctl->options->dry_run)
		return CTL_DONE;
	if (differs && !copy_options_write(&c->options))
		return ctl_refuse("%s", c->options.problem);
	c->recorded = true;
	return copy_save(c);
}

static void print_result(const struct adoption *a, const struct copy_options *o,
			 const struct copy_pass *pass)
{
	char shared[COPY_KEY_BYTES];

	copy_shown_key(o, span_of_string(o->name), shared);
	if (a->ctl->options->json) {
		json_t *object = copy_options_json(o);
		json_object_set_new(object, "local", ctl_json_string_or_null(o->paths[0]));
		json_object_set_new(object, "path", ctl_json_string_or_null(shared));
		json_object_set_new(object, "revision", ctl_json_u64(pass->revision));
		ctl_json_result(a->changed || pass->installed, "o", object);
		return;
	}
	if (!o->test)
		puts("This copy has no test, so any change is installed. To add one: --test CMD");
	if (!o->command && !o->reloads[0] && a->recipes.count == 0)
		puts("This copy has no reload, so no service is notified of changes. To add one: "
		     "--reload UNIT");
	if (mirror_owns_data(o->node) || o->edits == EDITS_REVERT)
		setup_print(a->ctl, "To change the files, edit %s on a member.", shared);
	else if (o->edits == EDITS_PUBLISH)
		setup_print(a->ctl, "Edit %s or %s. Changes are published automatically.", shared,
			    o->paths[0]);
	else
		setup_print(a->ctl, "Edit %s, or edit %s and run: tallyctl publish %s", shared,
			    o->paths[0], shell_word(o->paths[0]).text);
}

/* Syncs once, and starts the service even if that fails, so that the failure gets reported. */
static int start_copy(const struct adoption *a)
{
	struct copy_pass pass = {0};
	struct copy_options o;
	int status = copy_pull(a->ctl, a->id, &pass);

	copy_options_read(a->id, &o);
	if (!o.problem[0]) {
		if (!a->ctl->options->json)
			print_options_briefly(o);
		const int started = copy_service_start(a->ctl, &o);
		print_result(a, &o, &pass);
		fflush(stdout);
		if (status != CTL_DONE)
			ctl_message(
				"the copy is recorded, but not in sync; see the messages above");
		if (pass.outcome == COPY_FAILED && a->recipes.count > 0)
			ctl_message("if the recipe does not suit this machine, run `tallyctl "
				    "unadopt %s`, and adopt it with --recipe none",
				    shell_word(o.paths[0]).text);
		status = status == CTL_DONE ? started : status;
	}
	copy_options_free(&o);
	return status;
}

/* Takes the place of start_copy for --dry-run. No pass can be planned before an import. */
static int preview_copy(struct adoption *a)
{
	struct copy_pass pass = {.revision = a->import_revision};
	const int status = pass.revision ? CTL_DONE : copy_preview(a->ctl, &a->copy, &pass);

	if (a->ctl->options->json) {
		print_result(a, &a->copy.options, &pass);
	} else {
		printf("Would %s these options:\n", a->changed ? "adopt the files with" : "keep");
		print_options_briefly(a->copy.options);
	}
	return status;
}

int ctl_adopt(struct ctl *ctl)
{
	static struct adoption a;

	a = (struct adoption){.ctl = ctl, .copy.fd = -1};
	find_node(&a);
	int status = read_arguments(&a);
	if (status == CTL_DONE)
		status = open_copy(&a);
	if (status == CTL_DONE)
		status = record_copy(&a);
	if (status == CTL_DONE && ctl->options->dry_run)
		status = preview_copy(&a);
	copy_close(&a.copy);
	writer_free(&a.command);
	recipe_set_free(&a.recipes);
	return status == CTL_DONE && !ctl->options->dry_run ? start_copy(&a) : status;
}
