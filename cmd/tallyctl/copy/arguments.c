/* The commands that take the local path of a copy (files that `tallyctl adopt` keeps in sync with
 * the cluster). A *_begin function runs before the node is contacted, and returns CTL_CONTINUE to
 * let the command proceed. KEY##NODE is a variant, which replaces KEY on that node only. */
#include "cmd/tallyctl/copy/arguments.h"

#include "base/shell_word.h"
#include "cmd/tallyctl/copy/copies.h"
#include "cmd/tallyctl/copy/diff.h"
#include "cmd/tallyctl/copy/pull.h"
#include "cmd/tallyctl/copy/send.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/machine/command/command.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

bool copy_locate(const char *path, struct copied_path *out)
{
	char real[PATH_MAX], key[COPY_KEY_BYTES], shared[COPY_KEY_BYTES];
	struct copy_options o;
	struct stat st;

	if (!copy_find(path, &o, real))
		return false;
	const bool usable = !o.problem[0];
	if (usable) {
		copy_shown_key(&o, (struct span){key, strlen(copy_key(&o, real, NULL, key))},
			       shared);
		out->directory = lstat(real, &st) == 0 && S_ISDIR(st.st_mode);
		memcpy(out->local, real, sizeof(real));
		snprintf(out->key, sizeof(out->key), "%.*s", (int)sizeof(out->key) - 1, key);
		snprintf(out->shared, sizeof(out->shared), "%.*s", (int)sizeof(out->shared) - 1,
			 shared);
		snprintf(out->endpoints, sizeof(out->endpoints), "%s", o.node);
	}
	copy_options_free(&o);
	return usable;
}

int copy_locate_variant(struct ctl *ctl, struct ctl_location *l)
{
	struct client_call about = {.endpoint = CLIENT_ANY}, call = {.endpoint = CLIENT_ANY};
	const size_t end = strlen(l->argument), whole = strlen(l->whole_path);
	const char *key = l->argument + strlen("./");
	char node[NAME_MAX];

	if (!l->copied_file)
		return CTL_DONE;
	int status = ctl_call(ctl, &about, &(struct rpc_request){.type = REQUEST_STATUS});
	ctl_status_field(about.response.text, "name", node, sizeof(node));
	snprintf(l->argument + end, sizeof(l->argument) - end, COPY_VARIANT "%s", node);
	const struct rpc_request r = {
		.type = REQUEST_GET, .flags = REQUEST_KEYS_ONLY, .key = span_of_string(key)};
	if (status == CTL_DONE && command_key_valid(r.key) &&
	    (ctl_call_quietly(ctl, &call, &r) ||
	     (call.response.error && call.response.error != -ENOENT)))
		status = ctl_report_failure(ctl, &call);
	if (call.response.kvs_count > 0)
		snprintf(l->whole_path + whole, sizeof(l->whole_path) - whole, COPY_VARIANT "%s",
			 node);
	else
		l->argument[end] = '\0';
	client_call_done(&about);
	client_call_done(&call);
	return status;
}

/* Locks a copy, and rolls back an install that a crash has interrupted. Always call copy_close. */
static int open_recovered(const struct ctl_options *o, const char *id, struct copy *c)
{
	if (copy_lock(id, c) && o->repair)
		return copy_repair(c);
	const int status = copy_options_refuse(&c->options);
	return status == CTL_DONE && !o->dry_run ? copy_recover(o, c) : status;
}

/* Rolls back an interrupted install before connecting, because the node may be down. Also warns of
 * a path that is neither on disk nor tracked. Returns CTL_CONTINUE or an exit status. */
static int recover_first(const struct ctl *ctl)
{
	struct copy_argument argument;
	struct copy c;

	if (copy_find_argument(ctl->args[0], &argument) != CTL_DONE)
		return CTL_REFUSED;
	const int status = ctl->options->dry_run ? copy_open_to_read(argument.id, &c)
						 : open_recovered(ctl->options, argument.id, &c);
	/* The service must start even so, in order to report the failure. */
	const bool continues = ctl->options->follow ? !c.options.problem[0] : status == CTL_DONE;
	if (continues && argument.is_part && c.origin && !copy_files_find(&c.base, argument.path) &&
	    faccessat(AT_FDCWD, argument.path, F_OK, AT_SYMLINK_NOFOLLOW) < 0)
		ctl_message("warning: %s: %s", argument.path, strerror(errno));
	copy_close(&c);
	return continues && !ctl->options->repair ? CTL_CONTINUE : status;
}

/* Somebody who has copies and types only `diff` probably looks for local edits, as in git. */
static void point_to_local_diff(void)
{
	struct copy_list all;

	copy_list_read(&all);
	if (all.count > 0 && all.items[0].paths[0])
		ctl_message("showing the cluster's last change; to see the unpublished edits of a "
			    "copy, run: tallyctl diff %s",
			    shell_word(all.items[0].paths[0]).text);
	copy_list_free(&all);
}

/* Shows the local edits if the only argument, or else ".", is a path in a copy. */
int ctl_diff_begin(struct ctl *ctl)
{
	const char *path = ctl->args_count > 0 ? ctl->args[0] : ".";
	struct copy_options o;
	char real[PATH_MAX];

	if (ctl->args_count > 1 || revision_arg_parse(path, &(struct revision_arg){0}) ||
	    ctl_key_reserved(span_of_string(path)))
		return CTL_CONTINUE;
	if (!copy_find(path, &o, real)) {
		if (ctl->args_count == 0 && !ctl->options->json)
			point_to_local_diff();
		return CTL_CONTINUE;
	}
	copy_options_free(&o);
	return copy_diff(ctl, real);
}

int ctl_pull_begin(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;

	if (ctl->args_count > 1 && !o->force)
		return ctl_misuse("pull takes several paths only with --force: give one");
	if (o->dry_run && (o->follow || o->repair))
		return ctl_misuse("--dry-run can't be used with --follow or --repair");
	if (o->force + o->follow + o->repair <= 1)
		return recover_first(ctl);
	return ctl_misuse("give only one of --force, --follow and --repair; to discard all future "
			  "edits, use adopt --edits revert");
}

/* Lists the arguments of `pull --force`. An adopted directory by itself means the whole copy. */
static int list_forced(const struct ctl *ctl, const char *id, struct copy_files *out)
{
	struct copy_argument a;
	struct copy c;
	int status = copy_open_to_read(id, &c);

	for (int i = 0; i < ctl->args_count && status == CTL_DONE; i++) {
		if ((status = copy_find_argument(ctl->args[i], &a)) != CTL_DONE)
			break;
		if (strcmp(a.id, id) != 0)
			status = ctl_misuse("%s is in another copy: pull it separately", a.path);
		const struct copy_file *f = copy_files_find(&c.good, a.path);
		const bool whole = ctl->args_count == 1 && !a.is_part && (!f || S_ISDIR(f->mode));
		copy_files_add(out, whole ? "/" : a.path, NULL);
	}
	copy_close(&c);
	return status;
}

int ctl_pull(struct ctl *ctl)
{
	struct copy_argument argument;
	struct copy_files forced = {0};
	struct copy_pass pass = {.force = ctl->options->force ? &forced : NULL};

	if (copy_find_argument(ctl->args[0], &argument) != CTL_DONE)
		return CTL_REFUSED;
	if (ctl->options->follow)
		return copy_follow(ctl, argument.id);
	const int listed = pass.force ? list_forced(ctl, argument.id, &forced) : CTL_DONE;
	const int status = listed == CTL_DONE ? copy_pull(ctl, argument.id, &pass) : listed;
	copy_files_free(&forced);
	if (listed != CTL_DONE)
		return status;
	if (ctl->options->json)
		copy_print_pass(&pass);
	else if (status == CTL_DONE && pass.outcome == COPY_DRIFT)
		ctl_message(
			"to send those edits, run `tallyctl publish PATH`; to discard them, run "
			"`tallyctl pull PATH --force`");
	else if (status == CTL_DONE && pass.installed == 0 && isatty(STDOUT_FILENO))
		printf("in sync at revision %" PRIu64 "\n", pass.revision);
	return status;
}

/* Refuses `publish DIR PATH` if DIR belongs to a copy, and PATH overlaps that copy's source. */
static int refuse_whole_publish(const char *directory, struct span path)
{
	char real[PATH_MAX];
	struct copy_options o;

	if (!copy_find(directory, &o, real))
		return CTL_DONE;
	const struct span key = {o.name, o.name ? strlen(o.name) : 0};
	const bool overlaps = o.name && (tree_has(key, path) || tree_has(path, key));
	if (overlaps)
		ctl_message("publishing the whole directory would delete the variants and newer "
			    "files of %s; to send the edits of this copy, run: tallyctl publish %s",
			    o.name, shell_word(real).text);
	copy_options_free(&o);
	return overlaps ? CTL_REFUSED : CTL_DONE;
}

static int publish_copy(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;
	char shown[COPY_KEY_BYTES];
	struct copy_argument argument;
	struct copy c;

	if (copy_find_argument(ctl->args[0], &argument) != CTL_DONE)
		return CTL_REFUSED;
	struct copy_send request = {.below = argument.is_part ? argument.path : NULL,
				    .list = o->json ? json_array() : NULL};
	int status = open_recovered(o, argument.id, &c);
	if (status == CTL_DONE && (status = copy_send(ctl, &c, &request)) == CTL_DONE)
		copy_shown_key(&c.options, request.result.path, shown);
	if (status == CTL_DONE && o->confirm_s && request.count == 0 && !o->dry_run &&
	    c.options.edits == EDITS_PUBLISH)
		status = ctl_refuse("no timer was set, because the service has already published "
				    "all edits; --confirm needs a copy with --edits keep");
	if (!o->dry_run)
		copy_note_manual_run(&c);
	/* Unlock first: --wait also waits for this machine's service, which needs the lock. */
	copy_close(&c);
	if (status == CTL_DONE)
		status = publish_report(ctl, &request.result, shown, request.list);
	json_decref(request.list);
	return status;
}

/* For `publish PATH`, rejects the options of `publish DIR PATH`, and runs recover_first. */
int ctl_publish_begin(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;

	if (ctl->args_count > 1 || strcmp(ctl->args[0], "confirm") == 0)
		return CTL_CONTINUE;
	if (o->excludes_count > 0)
		ctl_message("--exclude needs DIR and PATH; for a copy, publish only the paths that "
			    "you want, or run: tallyctl adopt PATH --exclude NAME");
	else if (o->override.has_uid || o->override.has_gid || o->override.clauses_count > 0)
		ctl_message("--chown and --chmod need DIR and PATH; for a copy, run chown or chmod "
			    "on the local files, and publish them");
	else
		return recover_first(ctl);
	return CTL_USAGE;
}

int ctl_publish(struct ctl *ctl)
{
	struct span path;

	if (strcmp(ctl->args[0], "confirm") == 0)
		return publish_confirm(ctl);
	if (ctl->args_count == 1)
		return publish_copy(ctl);
	int status = publish_path(ctl->args[1], &path);
	if (status == CTL_DONE)
		status = refuse_whole_publish(ctl->args[0], path);
	if (status == CTL_DONE && ctl->options->force)
		status = ctl_misuse(
			"--force is only for a copy; to publish one, give only its local path");
	return status == CTL_DONE ? publish_directory(ctl, path) : status;
}
