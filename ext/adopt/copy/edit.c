/* tallyctl edit: changes one shared file, as visudo does. The steps are:
 *
 * 1. Download the file, and find the copy that installs it on this machine, if there is one.
 * 2. Run the editor on a private file, and the copy's test in a view (view.h).
 * 3. Show the diff, and ask for the reason.
 * 4. Commit just that key, unless it has changed since step 1, and wait for the machines.
 *
 * With --merge, --undo or --resume, the private file starts as a merge (merge.h).
 *
 * The local file is not written here. A pass installs the revision, as on any other machine, so a
 * crash leaves nothing half done. The copy is not locked while the editor runs. */
#include "base/alloc.h"
#include "base/clock.h"
#include "base/random.h"
#include "base/read_whole.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/command.h"
#include "ext/adopt/copy/arguments.h"
#include "ext/adopt/copy/content.h"
#include "ext/adopt/copy/diff.h"
#include "ext/adopt/copy/load.h"
#include "ext/adopt/copy/merge.h"
#include "ext/adopt/copy/pull.h"
#include "ext/adopt/copy/view.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/question.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/tree/changes.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/tree/publish.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <signal.h>
#include <sodium.h>
#include <spawn.h>
#include <string.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

/* The options. Each is zero or NULL if it was not given. */
static struct {
	bool merge;         /* The unpublished edit of the local file. */
	const char *undo;   /* The opposite of this revision, or NULL. */
	const char *resume; /* The private file of an earlier edit, or NULL. */
} given;

/* How often a commit is tried if history keeps being deleted under it. */
#define ATTEMPTS_MAX 5

struct edit {
	struct ctl ctl;
	struct ctl_options options; /* Those of `ctl`. The reason becomes their message. */
	char reason[QUESTION_ANSWER_BYTES];
	struct published result;   /* Its path is the file's key. */
	struct listing shared;     /* That key in step 1. */
	struct tree_entry entry;   /* Its attributes, or those of a new file. */
	char id[COPY_ID_BYTES];    /* The copy, or an empty string. */
	char path[COPY_KEY_BYTES]; /* The file in that copy, or else in the mount. */
	bool refuses_secrets;      /* True in a copy that was adopted without --private. */
	struct writer texts[SIDES];
	bool merges; /* True if the private file starts with `merge` applied. */
	struct merge merge;
	uint64_t undone;                        /* The revision of --undo, or 0. */
	uint8_t digests[2 * TREE_DIGEST_BYTES]; /* Those of the new text, as in a listing. */
	/* The private file. Its directory has mode 0700, which also hides swap and backup files. */
	char directory[PATH_MAX];
	char file[PATH_MAX + NAME_MAX + 1];
};

/* --- finding the file --- */

/* Sets e->id and e->path if a copy installs the key here. Only NODE installs KEY##NODE. */
static int find_copy(struct edit *e)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const int status = ctl_call(&e->ctl, &call, &(struct rpc_request){.type = REQUEST_STATUS});
	const char *node, *local_path = e->ctl.location->copy_path;
	char path[COPY_KEY_BYTES], name[STORE_NAME_MAX];
	struct copy_list all;

	ctl_status_field(call.response.text, "name", name, sizeof(name));
	const bool is_mirror = ctl_status_is_mirror(call.response.text);
	client_call_done(&call);
	if (is_mirror)
		return ctl_refuse("a mirror can't write: edit the file on a member");
	copy_list_read(&all);
	for (const struct copy_options *o = all.items; o < all.items + all.count; o++)
		if (!o->problem[0] &&
		    (local_path[0] ? !!copy_top(o, local_path) : copy_uses_node(o, &e->ctl)) &&
		    copy_path_of_key(o, e->result.path, path, &node) && !copy_excludes(o, path) &&
		    (!node || strcmp(node, name) == 0)) {
			memcpy(e->id, o->id, sizeof(e->id));
			memcpy(e->path, path, sizeof(e->path));
			e->refuses_secrets = !o->private;
		}
	copy_list_free(&all);
	if (status == CTL_DONE && local_path[0] && !e->id[0])
		return ctl_refuse("%s is excluded from its copy, so edit it directly", local_path);
	return status;
}

/* An unpublished edit may be a colleague's, so it is neither sent nor overwritten. */
static int refuse_if_edited(const struct edit *e)
{
	size_t count = 0;

	if (!e->id[0] || given.merge)
		return CTL_DONE;
	const int status = copy_count_edits(e->id, e->path, &count);
	if (count == 0)
		return status;
	return ctl_refuse("%s has an unpublished edit: send it with `tallyctl publish %s`, include "
			  "it with --merge, or discard it with `tallyctl pull %s --force`",
			  e->path, shell_word(e->path).text, shell_word(e->path).text);
}

/* Returns true if a new file in this directory inherits neither an ACL nor a group. The root and
 * implicit directories have no item. */
static bool is_plain_directory(const struct listing_item *item)
{
	return !item || (S_ISDIR(item->entry.mode) && !(item->entry.mode & S_ISGID) &&
			 !listing_has_xattrs(&item->entry));
}

/* A new file gets the mode of the umask, and nothing else. That could expose a secret wherever the
 * file system or `publish` would do more, so such a file must be created with them first. */
static int check_new_file(struct edit *e)
{
	const struct span key = e->result.path;
	const char *slash = memrchr(key.data, '/', key.size);
	const struct span parent = {key.data, slash ? (size_t)(slash - (const char *)key.data) : 0};
	struct listing above = {0};
	const int status = slash ? listing_fetch_now(&e->ctl, parent, &above) : CTL_DONE;
	const char *why = NULL;

	if (slash && !above.exists)
		why = "its directory is not shared";
	else if (!is_plain_directory(listing_find(&above, parent)))
		why = "it would inherit permissions from its directory";
	else if (memmem(key.data, key.size, "##", 2))
		why = "a variant needs the permissions of its common file";
	else if (e->refuses_secrets && !(e->entry.mode & S_IROTH))
		why = "your umask makes it private, unlike its copy";
	listing_free(&above);
	if (status != CTL_DONE || !why)
		return status;
	return ctl_refuse("%s does not exist, and %s: create%s it first", e->path, why,
			  e->id[0] ? " and publish" : "");
}

/* Outside a mount, a relative name is a key. But in /etc, `edit motd` means the local file. */
static int refuse_local_file(const struct ctl_location *l)
{
	struct statfs fs;

	if (l->copy_path[0] || statfs(l->typed, &fs) != 0 || fs.f_type == FUSE_SUPER_MAGIC)
		return CTL_DONE;
	return ctl_refuse(
		"%s is not in a tallyfs mount or a copy; to share it, run: tallyctl adopt "
		"%s",
		l->typed, shell_word(l->typed).text);
}

/* Step 1: fetches the attributes and the text of the file, or makes up those of a new one. */
static int download(struct edit *e)
{
	const struct span key = e->result.path;
	const int status = listing_fetch_now(&e->ctl, key, &e->shared);
	const mode_t mask = umask(0); /* The umask can only be read by setting it. */
	const struct tree_entry new = {
		.key = key, .mode = S_IFREG | (0644 & ~mask), .uid = geteuid(), .gid = getegid()};

	umask(mask);
	if (status != CTL_DONE)
		return status;
	e->entry = e->shared.count > 0 ? e->shared.items[0].entry : new;
	e->result.revision = e->shared.revision;
	if (ctl_key_reserved(key) || !S_ISREG(e->entry.mode))
		return ctl_refuse("%s is not a regular file; for a link, edit its target", e->path);
	if (e->entry.file != 0)
		return ctl_refuse("%s has hard links, which edit would break: change it in place",
				  e->path);
	return e->shared.count > 0 ? diff_download(&e->ctl, key, e->shared.revision, &e->texts[OLD])
				   : check_new_file(e);
}

/* Reads the change that the options name, if any. */
static int read_merge(struct edit *e)
{

	if (given.merge + !!given.undo + !!given.resume > 1)
		return ctl_misuse("give only one of --merge, --undo and --resume");
	if (!(e->merges = given.merge || given.undo || given.resume))
		return CTL_DONE;
	int status = given.resume ? merge_read_kept(&e->merge, given.resume) : CTL_DONE;
	if (status != CTL_DONE)
		return status;
	/* Only a new file may be missing. A deleted one would return without its permissions. */
	if (e->shared.count == 0 && !e->merge.creates_file)
		return ctl_refuse("%s is not in the cluster, so there is nothing to merge; if it "
				  "was deleted, restore it first: tallyctl undo %s%s",
				  e->path, shell_word(e->ctl.location->whole_path).text,
				  paste_node());
	if (given.resume)
		return CTL_DONE;
	if (given.merge)
		return e->id[0] ? merge_read_local(&e->merge, e->id, e->path, e->result.path)
				: ctl_refuse("%s is in no copy, so it has no local edit", e->path);
	status = revision_arg_resolve(&e->ctl, given.undo, &e->undone);
	return status == CTL_DONE ? merge_read_undo(&e->merge, &e->ctl, e->result.path, e->undone)
				  : status;
}

/* --- the editor --- */

static const char *variable_or(const char *name, const char *fallback)
{
	const char *value = getenv(name);

	return value && value[0] ? value : fallback;
}

/* Writes the old text or the merge to e->file, for the editor. */
static int create_private_file(struct edit *e)
{
	/* Unlike /tmp, /var/tmp keeps the text across a reboot. */
	snprintf(e->directory, sizeof(e->directory), "%s/tallyctl-edit.XXXXXX",
		 variable_or("TMPDIR", "/var/tmp"));
	int error = mkdtemp(e->directory) ? 0 : -errno;
	snprintf(e->file, sizeof(e->file), "%s/%.*s", e->directory, NAME_MAX, basename(e->path));
	if (!error && e->merges)
		return merge_write(&e->merge, &e->texts[OLD], e->file);
	if (!error)
		error = copy_write_file(AT_FDCWD, e->file, &e->texts[OLD], COPY_NO_SYNC);
	return error ? ctl_refuse("%s: %s; try another TMPDIR", e->file, strerror(-error))
		     : CTL_DONE;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
	(void)st, (void)type, (void)walk;
	return remove(path);
}

/* Runs the editor, and reads its text. Ctrl-C is meant for the editor, so tallyctl ignores it.
 * Other signals are passed on, which makes vim and nano save what has been typed. */
static int run_editor(struct edit *e)
{
	const char *fallback = access("/usr/bin/editor", X_OK) == 0 ? "editor" : "vi";
	const char *command = variable_or("VISUAL", variable_or("EDITOR", fallback));
	char *argv[] = {(char *)"sh", (char *)"-c", NULL, (char *)"sh", e->file, NULL};
	int status = -1;
	pid_t pid;

	/* The umask protects the files that an editor is configured to write elsewhere. A simple
	 * command replaces the shell, so that signals reach the editor itself. */
	const char *exec = strpbrk(command, "=:;&|(") ? "" : "exec ";
	alloc_check(asprintf(&argv[2], "umask 077; %s%s \"$@\"", exec, command) >= 0);
	signal(SIGCHLD, SIG_DFL); /* If it is ignored, the kernel discards the exit status. */
	ctl_catch_interrupts();
	const int failed = posix_spawn(&pid, "/bin/sh", NULL, NULL, argv, environ);
	signal(SIGINT, SIG_IGN);
	while (!failed && waitpid(pid, &status, 0) < 0 && errno == EINTR)
		kill(pid, ctl_interrupted());
	ctl_catch_interrupts();
	free(argv[2]);
	if (status != 0 || ctl_interrupted())
		return ctl_refuse(
			"the editor (%s) failed or was interrupted; look for its swap file in %s",
			command, e->directory);
	writer_clear(&e->texts[NEW]);
	const int error = read_at_most(AT_FDCWD, e->file, PROTOCOL_VALUE_MAX, &e->texts[NEW]);
	crypto_generichash(e->digests, TREE_DIGEST_BYTES, e->texts[NEW].data, e->texts[NEW].size,
			   NULL, 0);
	return error ? ctl_refuse("%s: %s", e->file, ctl_read_error(error)) : CTL_DONE;
}

static bool is_changed(const struct edit *e)
{
	return !span_equal(span_of_writer(&e->texts[OLD]), span_of_writer(&e->texts[NEW]));
}

/* --- testing and saving --- */

static bool run_test(void *ctx)
{
	const struct copy_runner *runner = ctx;
	struct error why;
	const bool passed = copy_run_script(runner, "the test", runner->options->test, &why);

	if (!passed)
		ctl_message("%s", why.text);
	return passed;
}

/* Runs the copy's test on the new text. Without a view it refuses, because a test after the install
 * would come too late for the other machines. */
static int test_text(struct edit *e)
{
	struct copy c;
	struct error no_view = {0};
	int status = copy_open_recovered(&e->options, e->id, &c);
	struct copy_runner runner = {&e->options, &c.options, c.options.max_time_ns};
	const struct copy_file *was = copy_files_find(&c.base, e->path);
	struct copy_file f = {.path = e->path,
			      .mode = copy_mode(e->entry.mode),
			      .uid = was ? was->uid : geteuid(),
			      .gid = was ? was->gid : getegid()};
	const struct copy_files changes = {.items = &f, .count = 1};

	memcpy(f.digest, e->digests, sizeof(f.digest));
	if (status == CTL_DONE && c.options.test) {
		const int error = copy_content_put(&c, &f, &e->texts[NEW]);
		if (error)
			status = ctl_refuse("%s: %s", c.directory, strerror(-error));
		else if (!copy_view_test(&c, &changes, run_test, &runner, &no_view))
			status = CTL_REFUSED;
	}
	copy_close(&c);
	if (no_view.text[0])
		return ctl_refuse("%s can't be tested in a private mount namespace (%s): change "
				  "the file itself, and publish it",
				  e->path, no_view.text);
	return status;
}

static int check_text(struct edit *e)
{
	if (e->merges && merge_has_markers(&e->texts[NEW]))
		return ctl_refuse("both changes touch the same lines: choose between `<<<<<<< "
				  "yours` and `>>>>>>> shared`, and remove those markers");
	return e->id[0] ? test_text(e) : CTL_DONE;
}

/* Shows the diff, and on a terminal asks for the reason. That is also the last chance to cancel. */
static int review(struct edit *e)
{
	if (!e->options.json && diff_is_text(&e->texts[OLD]) && diff_is_text(&e->texts[NEW]))
		diff_print_lines(span_of_string(e->path), (const char *[]){"(shared)", "(edited)"},
				 e->texts);
	fflush(stdout);
	if (e->options.commit.message.size > 0 || !question_wanted(&e->ctl))
		return CTL_DONE;
	do
		if (!question_read_line("Reason (up to 200 bytes; Ctrl-C cancels): ", e->reason))
			return CTL_REFUSED;
	while (strlen(e->reason) > MVCC_MESSAGE_MAX);
	e->options.commit.message = span_of_string(e->reason);
	return CTL_DONE;
}

/* A commit compares the file with the revision of step 1, so it also fails if that has lost its
 * history meanwhile. Returns true if the file is unchanged, and moves to the newest revision. */
static bool renew_revision(struct edit *e, int *status)
{
	struct listing now = {0};
	*status = listing_fetch_now(&e->ctl, e->result.path, &now);
	const bool renews =
		*status == CTL_DONE && now.revision != e->shared.revision &&
		span_equal(span_of_writer(&now.bytes), span_of_writer(&e->shared.bytes));

	if (renews)
		e->shared.revision = now.revision;
	listing_free(&now);
	return renews;
}

/* Commits `wanted`, unless the file has changed since step 1. */
static int commit(struct edit *e, const struct listing *wanted)
{
	struct publish_update update = {.path = e->result.path,
					.shared = &e->shared,
					.wanted = wanted,
					.read = publish_read_writer,
					.ctx = &e->texts[NEW]};
	char other[CHANGES_DESCRIPTION_BYTES];
	bool stale = false;
	int status, attempts = 0;

	do {
		update.lease = random_nonzero();
		status = publish_if_unchanged(&e->ctl, &update, &e->result, &stale);
	} while (stale && ++attempts < ATTEMPTS_MAX && renew_revision(e, &status));
	if (!stale)
		return status;
	/* If the file could not be fetched again, it is still certain that nothing was saved. */
	if (status != CTL_DONE)
		return CTL_REFUSED;
	changes_describe_last(&e->ctl, update.path, 0, other);
	return ctl_refuse("%s: conflict with %s", e->path, other);
}

/* Saves the new text. Only its content and time differ from the entry of step 1. */
static int save(struct edit *e)
{
	struct listing wanted = {0};

	if (e->undone && e->options.commit.message.size == 0) {
		snprintf(e->reason, sizeof(e->reason), PUBLISH_UNDO_MESSAGE, e->undone);
		e->options.commit.message = span_of_string(e->reason);
	}
	e->entry.source = TREE_DIGESTS;
	e->entry.data = (struct span){e->digests, sizeof(e->digests)};
	e->entry.size = e->texts[NEW].size;
	e->entry.mtime_ns = clock_wall_ns();
	tree_entry_encode(&wanted.bytes, &e->entry);
	int status = refuse_if_edited(e);
	/* The directory may have changed or gone while the editor was open. */
	if (status == CTL_DONE && e->shared.count == 0)
		status = check_new_file(e);
	if (status == CTL_DONE && (status = listing_index(&wanted)) == CTL_DONE)
		status = commit(e, &wanted);
	listing_free(&wanted);
	/* The commit skips a key with a lease, and has said so. */
	return status == CTL_DONE && e->result.outcome.leased > 0 ? CTL_REFUSED : status;
}

/* Saves the merge of a local edit. The lock keeps the service from seeing the new revision before
 * the record, and reporting a conflict. If the record fails, it does, and so the wait fails. */
static int save_merged(struct edit *e)
{
	struct copy c;
	int status = copy_open_recovered(&e->options, e->id, &c);

	if (status == CTL_DONE && is_changed(e))
		status = save(e);
	if (status == CTL_DONE && merge_record(&e->merge, &c, e->path) == CTL_DONE)
		copy_note_manual_run(&c);
	copy_close(&c);
	return status;
}

/* Keeps the text of step 1 too, because only with it can the edit be merged with a later change.
 * The command names the shared file, because the local path may lead to another variant. */
static void offer_resume(const struct edit *e)
{
	char original[sizeof(e->file) + sizeof(MERGE_ORIGINAL)];

	snprintf(original, sizeof(original), "%s" MERGE_ORIGINAL, e->file);
	if (e->shared.count == 0 ||
	    copy_write_file(AT_FDCWD, original, &e->texts[OLD], COPY_NO_SYNC) == 0)
		ctl_message("to continue, and keep any other change too: tallyctl edit %s --resume "
			    "%s%s",
			    shell_word(e->ctl.location->whole_path).text, shell_word(e->file).text,
			    paste_node());
}

/* Waits like publish, and then updates the local copy, because its service may not be running. */
static int report(struct edit *e)
{
	struct copy_pass pass = {.quiet = true, .skips_rejected = true};

	/* A merge that leaves the shared text as it is still has to replace the local edit. */
	const bool pulls = !e->options.commit.no_wait && (is_changed(e) || given.merge);
	e->options.commit.no_wait |= !is_changed(e);
	const int status = publish_report(&e->ctl, &e->result, e->ctl.location->whole_path, NULL);
	fflush(stdout);
	if (status != CTL_DONE || !e->id[0] || !pulls ||
	    copy_pull(&e->ctl, e->id, &pass) == CTL_DONE)
		return status;
	ctl_message("%s is not in effect here: %s", e->path,
		    pass.message[0] ? pass.message : "no answer");
	return CTL_INCOMPLETE;
}

/* Runs steps 2 to 4. The private file stays unless its text is in the cluster. */
static int edit_and_save(struct edit *e)
{
	int status;

	while ((status = run_editor(e)) == CTL_DONE && is_changed(e) &&
	       (status = check_text(e)) != CTL_DONE)
		if (ctl_interrupted() || !question_wanted(&e->ctl) ||
		    !question_is_answered_yes("Edit again?"))
			break;
	if (status == CTL_DONE && is_changed(e))
		status = review(e);
	if (status == CTL_DONE && given.merge)
		status = save_merged(e);
	else if (status == CTL_DONE && is_changed(e))
		status = save(e);
	if (status == CTL_REFUSED && !given.merge)
		offer_resume(e);
	if (status != CTL_DONE) {
		ctl_message("%s; your text is in %s",
			    status == CTL_REFUSED ? "nothing was saved" : "the outcome is unknown",
			    e->file);
		return status;
	}
	nftw(e->directory, remove_entry, 1, FTW_DEPTH | FTW_PHYS);
	if (given.resume)
		merge_remove_kept(given.resume);
	return report(e);
}

static int ctl_edit(struct ctl *ctl)
{
	struct edit e = {.ctl = *ctl, .options = *ctl->options};
	int status = ctl_tree_path(ctl->args[0], &e.result.path);

	e.ctl.options = &e.options;
	snprintf(e.path, sizeof(e.path), "%s", ctl->location->whole_path);
	if (status == CTL_DONE && (status = refuse_local_file(ctl->location)) == CTL_DONE &&
	    (status = find_copy(&e)) == CTL_DONE && (status = download(&e)) == CTL_DONE &&
	    (status = refuse_if_edited(&e)) == CTL_DONE && (status = read_merge(&e)) == CTL_DONE &&
	    (status = create_private_file(&e)) == CTL_DONE)
		status = edit_and_save(&e);
	listing_free(&e.shared);
	for (int side = OLD; side < SIDES; side++) {
		writer_free(&e.texts[side]);
		writer_free(&e.merge.texts[side]);
	}
	return status;
}

static const struct ctl_option edit_options[] = {
	{"merge", NULL, "keep both your unpublished edit and the cluster's change",
	 OWN(given.merge)},
	{"undo", "REV", "revert that revision in FILE, and keep later changes",
	 OWN_AS(given.undo, revision)},
	{"resume", "KEPT", "continue with the text that a refused edit has kept",
	 OWN(given.resume)},
	COMMIT_OPTIONS,
	{0},
};
const struct ctl_command edit_command = {
	.name = "edit",
	.arguments = "FILE",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = edit_options,
	.run = ctl_edit,
	.path = MARK_FILE,
	.everyday = true,
	.summary = "edit, test and publish one file, like visudo",
	.help = "Opens a private copy of FILE, which is in an adopted copy or in the mount, in\n"
		"$VISUAL or $EDITOR. It then runs the copy's test, shows the diff, saves the file\n"
		"unless someone else has changed it meanwhile, and waits like publish.\n"
		"After a failure, your text stays in /var/tmp/tallyctl-edit.*, or below $TMPDIR.\n"
		"With --merge, --undo or --resume, the editor opens a merge for you to review.\n",
	.example = "  tallyctl edit app.conf\n"
		   "  tallyctl edit /etc/nginx/nginx.conf -m 'add the shop'\n",
};
