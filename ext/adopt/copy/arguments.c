/* The commands that take the local path of a copy (files that `tallyctl adopt` keeps in sync with
 * the cluster). A *_begin function runs before the node is contacted, and returns CTL_CONTINUE to
 * let the command proceed. KEY##NODE is a variant, which replaces KEY on that node only. A pass is
 * one update of the local files, and `good` lists the files that were last loaded successfully. */
#include "ext/adopt/copy/arguments.h"

#include "base/shell_word.h"
#include "cmd/tallyctl/command.h"
#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/diff.h"
#include "ext/adopt/copy/load.h"
#include "ext/adopt/copy/pull.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/command/command.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The options of `pull`. At most one may be set. */
static struct {
	bool force;  /* Discard local edits. */
	bool follow; /* Keep the copy in sync until interrupted. */
	bool repair; /* Only roll back an install that a crash has interrupted. */
} pull_given;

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

/* If the path argument is a file of a copy, and this node has a variant of it, appends ##NODE to
 * both its key (l->argument) and its path in the mount (l->whole_path). */
int copy_locate_variant(struct ctl *ctl, struct ctl_location *l)
{
	struct client_call node_status = {.endpoint = CLIENT_ANY}, call = {.endpoint = CLIENT_ANY};
	const size_t end = strlen(l->argument), whole = strlen(l->whole_path);
	const char *key = l->argument + strlen("./");
	char node[NAME_MAX];

	if (!l->copied_file)
		return CTL_DONE;
	int status = ctl_call(ctl, &node_status, &(struct rpc_request){.type = REQUEST_STATUS});
	ctl_status_field(node_status.response.text, "name", node, sizeof(node));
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
	client_call_done(&node_status);
	client_call_done(&call);
	return status;
}

/* Refuses `undo` or `rollback` of a local path with unpublished edits, which it would not undo. */
int copy_refuse_if_edited(const struct ctl *ctl)
{
	const char *path = ctl->location->copy_path;
	struct copy_argument argument;
	size_t count = 0;

	if (!path[0])
		return CTL_DONE;
	if (copy_find_argument(path, &argument) != CTL_DONE ||
	    copy_count_edits(argument.id, path, &count) != CTL_DONE)
		return CTL_REFUSED;
	if (count == 0)
		return CTL_DONE;
	return ctl_refuse("%s has unpublished edits: to discard them, run `tallyctl pull %s "
			  "--force`; to change all machines anyway, give %s the shared path %s",
			  path, shell_word(path).text, ctl->options->args[0],
			  shell_word(ctl->location->whole_path).text);
}

/* Locks a copy, and rolls back an interrupted install. --repair restores only the files. */
int copy_open_recovered(const struct ctl_options *o, const char *id, struct copy *c)
{
	if (copy_lock(id, c) && pull_given.repair)
		return copy_repair(c);
	const int status = copy_options_refuse(&c->options);
	return status == CTL_DONE && !o->dry_run ? copy_recover(o, c) : status;
}

/* Rolls back an interrupted install before connecting, because the node may be down. Warns if
 * `path` is neither on disk nor tracked. Returns CTL_CONTINUE or an exit status. */
int copy_recover_first(const struct ctl *ctl, const char *path)
{
	struct copy_argument argument;
	struct copy c;

	if (copy_find_argument(path, &argument) != CTL_DONE)
		return CTL_REFUSED;
	const int status = ctl->options->dry_run
				   ? copy_open_to_read(argument.id, &c)
				   : copy_open_recovered(ctl->options, argument.id, &c);
	/* The service (--follow) must start even if that has failed, to report the failure. */
	const bool continues = pull_given.follow ? !c.options.problem[0] : status == CTL_DONE;
	if (continues && argument.is_part && c.origin && !copy_files_find(&c.base, argument.path) &&
	    faccessat(AT_FDCWD, argument.path, F_OK, AT_SYMLINK_NOFOLLOW) < 0)
		ctl_message("warning: %s: %s", argument.path, strerror(errno));
	copy_close(&c);
	return continues && !pull_given.repair ? CTL_CONTINUE : status;
}

/* Shows the local edits of all copies, or those at the only argument if that is in a copy. */
int copy_diff_begin(struct ctl *ctl)
{
	const char *path = ctl->args[0];
	struct copy_options o;
	struct copy_list all;
	char real[PATH_MAX];

	if (ctl->args_count == 0) {
		copy_list_read(&all);
		const int status = all.count > 0 ? copy_diff_all(ctl, &all) : CTL_CONTINUE;
		copy_list_free(&all);
		return status;
	}
	if (ctl->args_count > 1 || revision_arg_parse(path, &(struct revision_arg){0}) ||
	    ctl_key_reserved(span_of_string(path)) || !copy_find(path, &o, real))
		return CTL_CONTINUE;
	copy_options_free(&o);
	return copy_diff(ctl, real);
}

static int ctl_pull_begin(struct ctl *ctl)
{
	if (ctl->args_count == 0 && (pull_given.force || pull_given.follow || pull_given.repair))
		return ctl_misuse("pull --%s needs the path of a copy; `tallyctl adopt` lists them",
				  pull_given.force    ? "force"
				  : pull_given.follow ? "follow"
						      : "repair");
	if (ctl->args_count == 0)
		return CTL_CONTINUE;
	if (ctl->args_count > 1 && !pull_given.force)
		return ctl_misuse("pull takes several paths only with --force: give one");
	if (ctl->options->dry_run && (pull_given.follow || pull_given.repair))
		return ctl_misuse("--dry-run can't be used with --follow or --repair");
	if (pull_given.force + pull_given.follow + pull_given.repair <= 1)
		return copy_recover_first(ctl, ctl->args[0]);
	return ctl_misuse("give only one of --force, --follow and --repair; to discard all future "
			  "edits, use adopt --edits revert");
}

/* Lists the paths whose edits `pull --force` discards. An adopted directory alone becomes "/". */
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

/* Makes one pass of the copy that has `path`, and prints its result. Without a node, it returns to
 * the last good files. */
static int pull_copy(struct ctl *ctl, const char *id, const char *path,
		     const struct copy_files *forced)
{
	struct copy_pass pass = {.force = forced, .mode = ctl->client ? PASS_UPDATE : PASS_REVERT};
	int status = copy_pull(ctl, id, &pass);

	if (status == CTL_DONE && pass.defies_force)
		status = ctl_refuse("not all edits were discarded");
	if (ctl->options->json)
		copy_print_pass(&pass);
	else if (status == CTL_DONE && pass.outcome == COPY_DRIFT)
		ctl_message("to send those edits, run `tallyctl publish %s`; to discard them, run "
			    "`tallyctl pull %s --force`",
			    shell_word(path).text, shell_word(path).text);
	else if (status == CTL_DONE && pass.installed == 0 && ctl->client && isatty(STDOUT_FILENO))
		printf("%s is in sync.\n", path);
	return status;
}

bool copy_uses_node(const struct copy_options *o, const struct ctl *ctl)
{
	char real[PATH_MAX];
	const char *given = ctl->options->endpoints;

	return strcmp(o->node, realpath(given, real) ? real : given) == 0 ||
	       strcmp(o->node, given) == 0;
}

/* Updates each copy. A failure does not stop the others, unless the node does not answer. */
static int pull_all(struct ctl *ctl)
{
	struct copy_list all;
	int status = CTL_DONE;

	copy_list_read(&all);
	if (all.count == 0)
		status = ctl_refuse("this machine has no copies; see tallyctl help adopt");
	for (const struct copy_options *o = all.items;
	     o < all.items + all.count && status != CTL_NO_ANSWER && !ctl_interrupted(); o++) {
		int result = copy_options_refuse(o);
		if (result == CTL_DONE)
			result = copy_uses_node(o, ctl)
					 ? pull_copy(ctl, o->id, o->paths[0], NULL)
					 : ctl_refuse(
						   "a copy uses another node: run tallyctl pull %s",
						   shell_word(o->paths[0]).text);
		status = result == CTL_DONE ? status : result;
	}
	copy_list_free(&all);
	return status;
}

static int ctl_pull(struct ctl *ctl)
{
	struct copy_argument argument;
	struct copy_files forced = {0};

	if (ctl->args_count == 0)
		return pull_all(ctl);
	if (copy_find_argument(ctl->args[0], &argument) != CTL_DONE)
		return CTL_REFUSED;
	if (pull_given.follow)
		return copy_follow(ctl, argument.id);
	int status = pull_given.force ? list_forced(ctl, argument.id, &forced) : CTL_DONE;
	/* The edit may be what has cut this machine off, so don't wait for the whole timeout. */
	if (status == CTL_DONE && pull_given.force && ctl->client && !copy_reaches_cluster(ctl, 0))
		status = CTL_NO_ANSWER;
	if (status == CTL_DONE)
		status = pull_copy(ctl, argument.id, argument.path,
				   pull_given.force ? &forced : NULL);
	copy_files_free(&forced);
	return status;
}

static int pull_without_node(struct ctl *ctl)
{
	if (!pull_given.force || ctl_interrupted())
		return CTL_NO_ANSWER;
	ctl_message("could not reach the cluster, so this machine's last good files are used");
	return ctl_pull(ctl);
}

static const struct ctl_option pull_options[] = {
	{"force", NULL, "discard local edits at or below PATH, and print where they were saved",
	 OWN(pull_given.force)},
	{"follow", NULL, "keep the copy in sync until interrupted, as its service does",
	 OWN(pull_given.follow)},
	{"repair", NULL, "only roll back an install that was interrupted by a crash",
	 OWN(pull_given.repair)},
	{"dry-run", NULL, "only list what would change, and run no command", FIELD(dry_run)},
	{0},
};
const struct ctl_command pull_command = {
	.name = "pull",
	.arguments = "[PATH...]",
	.arguments_max = INT_MAX,
	.options = pull_options,
	.begin = ctl_pull_begin,
	.run = ctl_pull,
	.without_node = pull_without_node,
	.expects_outage = true,
	.path = MARK_COPY,
	.everyday = true,
	.summary = "update an adopted copy now, or discard its local edits",
	.help = "Tests, installs and loads the cluster's latest changes for the adopted copy\n"
		"that contains PATH, or for all copies. Local edits are kept unless you give\n"
		"--force, which needs a PATH. Without a quorum, it restores the last good files.\n",
	.example = "  tallyctl pull /etc/nginx/nginx.conf --force\n",
};
