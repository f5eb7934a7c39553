/* tallyctl adopt: makes local files a "copy" that is kept in sync with shared ones
 * (README.md), or lists the copies. The steps are:
 *
 * 1. Merge the command line into the options file, or for a new copy into this machine's recipes.
 * 2. Merge the result with the cluster's definition, and ask before taking its commands.
 * 3. Import the PATHs that the cluster lacks.
 * 4. Commit the definition. If another machine has changed one meanwhile, return to step 2.
 * 5. Write the options file, sync once (a "pass"), and start the copy's service.
 *
 * A PATH is an adopted file or directory, and a recipe has a service's built-in options. The
 * definition is the cluster's record of the copy's options and members. After a crash, a second
 * run finishes the work. */
#include "ext/adopt/adopt.h"

#include "base/shell_word.h"
#include "cmd/tallyctl/command.h"
#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/pull.h"
#include "ext/adopt/copy/send.h"
#include "ext/reports/ctl/outcome.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/locate/outside.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/adopt/adopt_check.h"
#include "ext/adopt/adopt_definition.h"
#include "ext/adopt/adopt_internal.h"
#include "ext/adopt/copy_service.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static struct ctl_adopt_options adopt_given;

/* Lists the copies, or checks the arguments before any node is contacted. */
static int ctl_adopt_begin(struct ctl *ctl)
{
	const struct ctl_adopt_options *o = &adopt_given;
	struct copy_options existing;
	char real[PATH_MAX];

	adopt_given.command = ctl->options->child;
	/* Without a PATH, only --verbose fits. */
	if (ctl->args_count == 0 && ctl->options->own_count > ctl->options->verbose)
		return ctl_usage(ctl->options);
	if (ctl->args_count == 0)
		return adopt_list_copies(ctl);
	if (ctl->args_count > COPY_PATHS_MAX)
		return ctl_misuse("a copy has at most %d paths: adopt their directories instead",
				  COPY_PATHS_MAX);
	if (o->all && o->local)
		return ctl_misuse("give only one of --all and --local");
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
	const bool is_adopted = copy_find(ctl->args[0], &existing, real);
	const bool has_several = is_adopted && existing.paths[1];
	if (is_adopted)
		copy_options_free(&existing);
	if (has_several)
		return CTL_CONTINUE;
	return ctl_misuse("several paths need --name NAME; to name one path, use --name too");
}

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

/* The options of a copy are lines of text, and its path is also the argument of a unit. */
static bool refuse_line_break(const char *path)
{
	const bool breaks = strpbrk(path, "\r\n");

	if (breaks)
		ctl_message("%s: the path or name of a copy can't contain a newline or carriage "
			    "return: rename it, or adopt the directory above it",
			    path);
	return breaks;
}

/* Resolves the PATHs, and sorts them, so that their order on the command line does not matter. */
static int read_paths(struct adoption *a, const char *const *paths)
{
	for (a->paths_count = 0; *paths; paths++)
		if (outside_refuse_dash(*paths) ||
		    copy_resolve_argument(*paths, a->paths[a->paths_count]) != CTL_DONE ||
		    refuse_line_break(a->paths[a->paths_count++]))
			return CTL_REFUSED;
	qsort(a->paths, a->paths_count, sizeof(*a->paths), by_text);
	return CTL_DONE;
}

/* Turns --name into a key. */
static int read_name(struct adoption *a)
{
	const char *name = a->given->name;
	struct span key;

	if (!name)
		return CTL_DONE;
	const char *below = a->mountpoint[0] ? path_below(a->mountpoint, name) : NULL;
	if (ctl_tree_path(!below ? name : *below ? below : "/", &key) != CTL_DONE)
		return CTL_REFUSED;
	snprintf(a->name, sizeof(a->name), "%.*s", (int)key.size, (const char *)key.data);
	if (refuse_line_break(a->name))
		return CTL_REFUSED;
	return key.size > 0 ? CTL_DONE
			    : ctl_refuse("adopt needs a NAME below the top of the mount");
}

/* Refuses arguments that would change the PATHs or the name of an existing copy. */
static int check_same_copy(const struct adoption *a)
{
	const struct copy_options *o = &a->copy.options;

	if (o->problem[0])
		return ctl_refuse("%s", o->problem);
	for (size_t i = 0; i < a->paths_count; i++) {
		if (copy_is_top(o, a->paths[i]))
			continue;
		return ctl_refuse("%s is not a path of the copy %s; to change its paths, first "
				  "run: tallyctl unadopt %s",
				  a->paths[i], o->paths[0], shell_word(o->paths[0]).text);
	}
	if (!a->name[0] || strcmp(a->name, o->name) == 0)
		return CTL_DONE;
	return ctl_refuse(
		"the copy has the name %s; to change that, first run: tallyctl unadopt %s", o->name,
		shell_word(o->paths[0]).text);
}

/* If a definition has the only PATH, takes all of its PATHs and its name. a->place notes which of
 * those the user has not typed, and must therefore be shown. */
static int take_defined_place(struct adoption *a)
{
	const struct definition *d = NULL;
	int status = definitions_fetch(a->ctl, NULL, &a->definitions);

	if (status == CTL_DONE)
		status = adopt_find_definition(&a->definitions, a->paths[0], a->name, &d);
	if (!d)
		return status;
	if (d->wanted.paths[1])
		a->place |= OPTION_PATH;
	if (!a->name[0] && strcmp(d->wanted.name, copy_default_name(a->paths[0])) != 0)
		a->place |= OPTION_NAME;
	snprintf(a->name, sizeof(a->name), "%s", d->wanted.name);
	return read_paths(a, d->wanted.paths);
}

/* Locks the copy that has the first PATH, or begins a new one. */
static int open_copy(struct adoption *a)
{
	struct copy_options *o = &a->copy.options, existing;
	char real[PATH_MAX];

	if (copy_find(a->paths[0], &existing, real)) {
		memcpy(a->id, existing.id, sizeof(a->id));
		copy_options_free(&existing);
	} else {
		/* `join` must stick to the PATHs that it has shown. */
		const int status =
			a->paths_count == 1 && !a->joins ? take_defined_place(a) : CTL_DONE;
		if (status != CTL_DONE)
			return status;
		copy_id_of_path(a->paths[0], a->id);
	}
	if (!(a->ctl->options->dry_run ? copy_read : copy_lock)(a->id, &a->copy))
		return ctl_refuse("%s", o->problem);
	if (a->copy.recorded)
		return check_same_copy(a);
	o->problem[0] = '\0';
	for (size_t i = 0; i < a->paths_count; i++)
		o->paths[i] = a->paths[i];
	o->name = a->name[0] ? a->name : copy_default_name(a->paths[0]);
	return CTL_DONE;
}

/* Refuses a unit that systemd does not know, unless the copy had it before this command. */
static int check_unit(const struct adoption *a, const char *unit)
{
	const bool restarts = copy_options_lists(a->given->restarts, unit);
	const bool typed = restarts || copy_options_lists(a->given->reloads, unit);
	char state[SERVICE_VALUE_BYTES];

	if (!typed && (copy_options_lists(a->base.reloads, unit) ||
		       copy_options_lists(a->base.restarts, unit)))
		return CTL_DONE;
	const bool known = service_property(unit, "LoadState", state, NULL);
	if (known && strcmp(state, "not-found") != 0)
		return CTL_DONE;
	if (typed)
		return ctl_refuse("%s %s: %s; for other ways to reload, give a COMMAND after --",
				  restarts ? "--restart" : "--reload", unit,
				  known ? "systemd has no such unit" : state);
	return ctl_refuse("the copy %s reloads the unit %s, which this machine lacks; install it, "
			  "or adopt %s with --local --recipe none, which runs no commands here",
			  a->asked.name, unit, shell_word(a->asked.paths[0]).text);
}

/* Refuses options that can't work on this machine, and paths that must not be adopted. */
static int check_options(const struct adoption *a)
{
	const struct copy_options *o = &a->copy.options;
	const bool mirror = mirror_owns_data(o->node);
	const char *unit;

	if (mirror && o->rolling)
		return ctl_refuse(
			"a mirror can't take part in a rolling update: leave out --rolling");
	if (mirror && o->edits == EDITS_PUBLISH)
		return ctl_refuse("a mirror can't write: use --edits keep or --edits revert");
	for (size_t i = 0; (unit = copy_options_unit(o, i)); i++)
		if (check_unit(a, unit) != CTL_DONE)
			return CTL_REFUSED;
	if (copy_service_check(a->ctl, o) != CTL_DONE)
		return CTL_REFUSED;
	adopt_describe_units(o);
	return a->copy.recorded ? CTL_DONE : adopt_check_new(a->ctl, o);
}

/* Uploads the PATHs that the cluster lacks. A copy that has synced before (it has an `origin`)
 * imports nothing, because that would bring deleted files back. Nor does `join`, whose local
 * files are a package's. */
static int import_paths(struct adoption *a)
{
	struct copy_send request = {.import = true};
	/* Only a definition gives a plain `adopt PATH` the same name and options. */
	const bool advises = a->definitions.writable;
	const int status =
		a->copy.origin || a->joins ? CTL_DONE : copy_send(a->ctl, &a->copy, &request);

	if (request.test_failed && a->recipes.count > 0 && !a->given->test)
		ctl_message("the recipe's test rejects the present files; correct them, "
			    "give your own --test, or use --recipe none");
	a->changed |= request.count > 0;
	a->import_revision = request.count > 0 ? request.result.revision : 0;
	if (request.count > 0 && !a->ctl->options->dry_run)
		ctl_print_step(a->ctl, "Imported the local files as revision %" PRIu64 ".%s%s",
			       request.result.revision,
			       advises ? " On each other machine, run: tallyctl adopt " : "",
			       advises ? shell_word(a->copy.options.paths[0]).text : "");
	return status;
}

/* Returns true if the definition lists any member other than `member`. */
static bool lists_others(const struct definition *d, const char *member)
{
	char name[STORE_NAME_MAX];

	for (size_t at = 0; definition_next_member(d, &at, name);)
		if (strcmp(name, member) != 0)
			return true;
	return false;
}

static bool has_reload(const struct copy_options *o)
{
	return o->command || copy_options_unit(o, 0);
}

/* Steps 2 and 3. definitions_update calls this, and again whenever its commit is overtaken. */
static int define_copy(struct definitions *all, void *ctx)
{
	struct adoption *a = ctx;
	struct definition *d = adopt_find_or_define(a, all);
	const struct copy_options common = d->common;
	const bool had_own_patterns = d->own_keys & OPTION_EXCLUDE;
	int status;

	a->missed_loads = a->copy.installs > 0 &&
			  (!has_reload(&a->base) ||
			   (d->listed && copy_options_differ(&a->base, &d->wanted) & OPTIONS_LOAD));
	if (!all->writable && all->member[0])
		return ctl_refuse(
			"this machine's node is older than 0.9.0, and cannot work with this "
			"tallyctl: upgrade the node, and restart it");
	if (!all->writable && a->given->all)
		return ctl_refuse("--all needs a member: run this command on one");
	if ((status = adopt_merge_definition(a, d, all->member)) != CTL_DONE ||
	    (status = check_options(a)) != CTL_DONE || (status = import_paths(a)) != CTL_DONE ||
	    !all->writable)
		return status;
	if (d->own_keys & OPTION_EXCLUDE && !had_own_patterns && !a->given->local)
		ctl_message("this machine keeps its pattern %s, which the definition lacks; to "
			    "share it, run adopt --all",
			    d->own.excludes[0]);
	a->redefined = lists_others(d, all->member) ? copy_options_differ(&common, &d->common) : 0;
	definition_encode(d, all->member);
	return CTL_DONE;
}

/* Steps 1 to 4, and then saves the options and the state. */
static int record_copy(struct adoption *a)
{
	struct copy *c = &a->copy;
	struct writer before = {0}, after = {0};

	copy_options_encode(&c->options, OPTIONS_FILE, &before);
	int status = adopt_merge_command_line(a);
	if (status == CTL_DONE)
		status = definitions_update(a->ctl, "adopt", &a->definitions, define_copy, a);
	if (status == CTL_DONE)
		copy_options_encode(&c->options, OPTIONS_FILE, &after);
	const bool differs =
		!c->recorded || !span_equal(span_of_writer(&before), span_of_writer(&after));
	writer_free(&before);
	writer_free(&after);
	a->changed |= differs || a->definitions.changed;
	if (status != CTL_DONE || a->ctl->options->dry_run)
		return status;
	/* The service may still use older files, and no later pass would find anything to load. */
	if (a->missed_loads && has_reload(&c->options) &&
	    copy_options_differ(&a->base, &c->options) & OPTIONS_LOAD &&
	    mknodat(c->fd, COPY_RELOAD_DUE, S_IFREG | 0600, 0) < 0 && errno != EEXIST)
		return ctl_refuse("%s: %s", c->directory, strerror(errno));
	if (differs && !copy_options_write(&c->options))
		return ctl_refuse("%s", c->options.problem);
	if (a->redefined)
		ctl_message("the definition has changed (%s), so the cluster is degraded until its "
			    "other machines run: tallyctl adopt %s",
			    copy_options_names(a->redefined).text,
			    shell_word(c->options.paths[0]).text);
	c->recorded = true;
	return copy_save(c);
}

/* Prints the JSON result, or else what the copy lacks, and how to change its files. */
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
	const bool loads = has_reload(o) || a->recipes.count > 0;
	if (!o->test)
		puts(loads ? "This copy has no test, so any change is installed. To add one: "
			     "--test CMD"
			   : "This copy has no test and no reload. To add them: --test CMD "
			     "--reload UNIT");
	else if (!loads)
		puts("This copy has no reload, so no service is notified of changes. To add one: "
		     "--reload UNIT");
	else if (!copy_options_unit(o, 0) && path_below("/etc/systemd/system", o->paths[0]))
		puts("Most settings of a unit take effect only at its restart. To add one: "
		     "--restart UNIT");
	if (mirror_owns_data(o->node) || o->edits == EDITS_REVERT)
		ctl_print_step(a->ctl, "To change the files, edit %s on a member.", shared);
	else if (o->edits == EDITS_PUBLISH)
		ctl_print_step(a->ctl, "Edit %s or %s. Changes are published automatically.",
			       shared, o->paths[0]);
	else
		ctl_print_step(a->ctl, "Edit %s, or edit %s and run: tallyctl publish %s", shared,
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
		if (a->ctl->options->verbose && !a->ctl->options->json)
			adopt_print_options(o);
		const int started = copy_service_start(a->ctl, &o);
		print_result(a, &o, &pass);
		fflush(stdout);
		if (a->redefined)
			copy_service_await_others(a->ctl, o.name);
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
		/* The scripts of this machine's recipes are no news. */
		if (!a->ctl->options->verbose)
			copy_options_take(&a->copy.options, &(struct copy_options){0},
					  adopt_stock_commands(&a->copy.options, &a->stock));
		adopt_print_options(a->copy.options);
	}
	return status;
}

/* Takes the place of start_copy for `join`. The shared files overwrite any local ones. */
static int start_joined_copy(const struct adoption *a)
{
	struct copy_files everything = {0};
	struct copy_pass pass = {.force = &everything};
	struct copy_options o;

	for (size_t i = 0; i < a->paths_count; i++)
		copy_files_add(&everything, a->paths[i], NULL);
	int status = copy_pull(a->ctl, a->id, &pass);
	copy_options_read(a->id, &o);
	const int started = o.problem[0] ? CTL_REFUSED : copy_service_start(a->ctl, &o);
	copy_options_free(&o);
	copy_files_free(&everything);
	return status == CTL_DONE ? started : status;
}

/* Runs all steps before the first pass. Afterwards, `a` no longer has any options. */
static int adopt(struct adoption *a, const char *const *paths)
{
	find_node(a);
	int status = read_paths(a, paths);
	if (status == CTL_DONE)
		status = read_name(a);
	if (status == CTL_DONE)
		status = open_copy(a);
	if (status == CTL_DONE)
		status = record_copy(a);
	if (status == CTL_DONE && a->ctl->options->dry_run)
		status = preview_copy(a);
	copy_close(&a->copy);
	writer_free(&a->command);
	recipe_set_free(&a->recipes);
	copy_options_free(&a->stock);
	copy_options_free(&a->base);
	copy_options_free(&a->asked);
	copy_options_free(&a->agreed);
	definitions_free(&a->definitions);
	return status;
}

static int ctl_adopt(struct ctl *ctl)
{
	static struct adoption a;

	a = (struct adoption){.ctl = ctl, .given = &adopt_given, .copy.fd = -1};
	const int status = adopt(&a, (const char *const *)ctl->args);
	return status == CTL_DONE && !ctl->options->dry_run ? start_copy(&a) : status;
}

/* Adopts a copy for `join`, with the options that root has already seen and agreed to. */
int adopt_as_shown(struct ctl *join, const struct copy_options *shown)
{
	static struct adoption a;
	const struct ctl_options *given = join->options;
	const struct ctl_options options = {.endpoints = given->endpoints,
					    .timeout_ns = given->timeout_ns,
					    .json = given->json,
					    .yes = given->yes,
					    .foreground = given->foreground,
					    .no_service = given->no_service || given->foreground};
	const struct ctl_adopt_options name_only = {.name = shown->name};
	struct ctl ctl = {.options = &options, .client = join->client};

	a = (struct adoption){.ctl = &ctl, .given = &name_only, .copy.fd = -1, .joins = true};
	copy_options_clone(shown, &a.agreed);
	const int status = adopt(&a, shown->paths);
	return status == CTL_DONE ? start_joined_copy(&a) : status;
}

static bool option_parse_unit(const struct option_value *v)
{
	if (!option_append(v, CTL_RELOADS_MAX))
		option_error(v->line,
			     strcmp(v->name, "--reload") == 0
				     ? "too many units: reload the others with a COMMAND"
				     : "too many units: restart the others with a COMMAND",
			     v->name);
	return v->text[0] != '\0';
}

static bool option_parse_recipe(const struct option_value *v)
{
	if (!option_append(v, CTL_RECIPES_MAX))
		option_error(v->line, "too many recipes: give each only once", v->name);
	return v->text[0] != '\0';
}

static const struct ctl_option adopt_options[] = {
	{"name", "NAME", "the name in the mount (default: PATH without /etc/)",
	 OWN(adopt_given.name)},
	{"recipe", "RECIPE", "use this recipe, or none (default: by PATH); may be repeated",
	 OWN_AS(adopt_given.recipes, recipe)},
	{"test", "CMD", "install a change only if this shell command succeeds",
	 OWN(adopt_given.test)},
	{"reload", "UNIT", "reload this systemd unit after a change; may be repeated",
	 OWN_AS(adopt_given.reloads, unit)},
	{"restart", "UNIT", "restart this unit, as most unit settings need; may be repeated",
	 OWN_AS(adopt_given.restarts, unit)},
	{"verify", "CMD", "run this shell command last, and roll back if it fails",
	 OWN(adopt_given.verify)},
	{"edits", "keep|publish|revert", "what to do with local edits (default: keep)",
	 OWN(adopt_given.edits)},
	{"exclude", "PATTERN", "do not share names that match; may be repeated",
	 OWN_AS(adopt_given.excludes, exclude)},
	{"private", NULL, "also share new files that are not world-readable",
	 OWN(adopt_given.private)},
	{"rolling", NULL, "update one member at a time, and stop at the first failure",
	 OWN(adopt_given.rolling)},
	{"max-time", "T", "kill a command after T, and roll back (default: 5m)",
	 OWN(adopt_given.max_time_ns)},
	{"local", NULL, "use the given options, or else the present ones, on this machine only",
	 OWN(adopt_given.local)},
	{"all", NULL, "make the given options, or else the present ones, those of all machines",
	 OWN(adopt_given.all)},
	{"no-service", NULL, "print the service's command instead of starting it",
	 FIELD(no_service)},
	{"dry-run", NULL, "only list what would change, and run no command", FIELD(dry_run)},
	{"verbose", NULL, "also list the options and the installed files", FIELD(verbose)},
	{0},
};
const struct ctl_command adopt_command = {
	.name = "adopt",
	.arguments = "[PATH...] [-- COMMAND...]",
	.arguments_max = INT_MAX,
	.options = adopt_options,
	.begin = ctl_adopt_begin,
	.run = ctl_adopt,
	.child = CHILD_AFTER_DASHES,
	.path = MARK_COPY,
	.heading = "Share files, and react to changes",
	.everyday = true,
	.summary = "keep local files, such as /etc/nginx, in sync with the cluster",
	.help = "Turns the files or directories PATH into a local copy of shared files, and\n"
		"imports the files that the cluster does not have yet. From then on, a service\n"
		"tests and installs each change, runs COMMAND, and reloads the units. If any\n"
		"step fails, it restores the previous files. Common services need no options,\n"
		"because a recipe supplies them: see tallyctl help recipes.\n"
		"The cluster records the options. On other machines, a plain adopt shows them,\n"
		"and asks before it uses their commands; without a terminal, that needs --yes.\n"
		"Several PATHs form a single copy, which needs --name. To change the options,\n"
		"run adopt again. Without PATH, adopt lists the copies on this machine.\n"
		"See also diff, publish, pull and unadopt.\n",
	.example = "  tallyctl adopt /etc/nginx\n"
		   "  tallyctl adopt /etc/app --test 'app -t' --reload app\n"
		   "  tallyctl adopt /etc/nginx /etc/letsencrypt --name web --private\n",
};
