/* tallyctl export: writes the history of a path as a stream for `git fast-import`.
 *
 * 1. If older history was compacted, the first commit is the tree at the compact revision.
 * 2. The later revisions are grouped into saves. Each name that a save has touched is read at the
 *    save's last revision, and those that differ from the previous commit make the next one.
 * 3. The result is compared with a listing. If the history lacks a change, one more commit adds it.
 *
 * A save is the run of revisions that make up one edit. A publish is always one (own_save).
 * A version whose history was deleted counts as absent, so git gets the oldest remaining one.
 *
 * The saves of REQUEST_SAVES would not give the same commits twice. The node counts a long run of
 * revisions from its newest end, and whether it hides a temporary file depends on later changes. So
 * this file applies the rules of save.h itself, from the oldest revision on. */
#include "base/alloc.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/hash_table.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/history/reading.h"
#include "cmd/tallyctl/tree/changes.h"
#include "cmd/tallyctl/tree/cuts.h"
#include "cmd/tallyctl/history/fast_import.h"
#include "cmd/tallyctl/history/replay.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/tree/listing.h"
#include "cmd/tallyctl/tree/prefetch.h"
#include "store/command/definitions.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

/* A write that belongs to the last save has this long to commit, after the save's pause. */
#define COMMIT_MARGIN_NS (SAVE_PAUSE_NS / 5)
#define LEFT_OUT_NAMED_MAX 20u

/* A file as git sees it. It is zeroed if git has no such file. */
struct git_file {
	uint32_t mode;
	uint8_t digest[TREE_DIGEST_BYTES]; /* As in a listing. */
};

struct export_name {
	struct hash_link link;
	struct export_name *next;         /* In the list of all names. */
	struct export_name *next_touched; /* In the list of the current save. */
	struct span key;                  /* A NUL follows it. */
	struct git_file file;             /* The file in the last commit. */
	uint64_t mark;                    /* The number of its blob in the stream. */
	uint32_t touches;                 /* How often the current save has touched it. */
	bool changed;                     /* True if the current save has changed `file`. */
};

struct export_save {
	uint64_t first, last; /* Both are 0 before the first change. */
	int64_t time_ns;
	struct author author;
	char message[MVCC_MESSAGE_MAX + 1];
	bool full; /* True if it has touched one name SAVE_REPEATS_MAX times. */
	struct export_name *touched;
};

struct exporter {
	struct ctl *ctl;
	struct span path;
	uint64_t oldest;    /* The compact revision when the export began, or 1. */
	uint64_t end;       /* The revision whose tree the last commit gets. */
	struct writer cuts; /* The cuts below the path when the export began. */
	struct hash_table by_key;
	struct export_name *names;
	struct export_save save;
	struct prefetch contents;
	bool previews; /* True while the saves only announce their files to `contents`. */
	uint64_t marks, commits;
};

/* --- names --- */

static const char *export_key(const struct export_name *n)
{
	return n->key.data;
}

static struct export_name *export_find(const struct exporter *x, struct span key)
{
	struct export_name *n = HASH_FIRST(&x->by_key, hash_bytes(key), struct export_name, link);

	while (n && !span_equal(n->key, key))
		n = HASH_NEXT(n, link);
	return n;
}

/* Adds a key to the current save, unless it is outside the path. As in a listing, the root lacks
 * the options of adopted paths, whose commands can contain passwords. */
static void export_touch(struct exporter *x, struct span key)
{
	struct export_name *n = export_find(x, key);

	if (key.size == 0 || !tree_has(x->path, key) ||
	    (x->path.size == 0 && key_is_definition(key)))
		return;
	if (!n) {
		n = xcalloc(1, sizeof(*n) + key.size + 1);
		n->key = (struct span){memcpy(n + 1, key.data, key.size), key.size};
		n->next = x->names;
		x->names = n;
		hash_table_add(&x->by_key, &n->link, hash_bytes(key));
	}
	if (n->touches++ == 0) {
		n->next_touched = x->save.touched;
		x->save.touched = n;
	}
	x->save.full |= n->touches >= SAVE_REPEATS_MAX;
}

/* Begins an empty save, which has the time of the previous one until it gets its own. */
static void export_forget_save(struct exporter *x)
{
	for (struct export_name *n = x->save.touched; n; n = n->next_touched)
		n->touches = 0;
	x->save = (struct export_save){.time_ns = x->save.time_ns, .author.uid = AUTHOR_NOBODY};
}

/* Returns the path of a key in git. If the exported path is itself a file, that is its name. */
static const char *export_git_path(const struct exporter *x, const struct export_name *n)
{
	if (n->key.size == x->path.size)
		return basename(export_key(n));
	return export_key(n) + x->path.size + (x->path.size > 0);
}

/* An editor's swap file would make commits of text that was never saved. As in `log`, one that was
 * published counts. It is then followed until it is deleted. */
static bool export_is_swap(const struct exporter *x, const struct export_name *n)
{
	return !n->file.mode && !x->save.author.own_save &&
	       change_name_is_swap(span_of_string(basename(export_key(n))));
}

/* --- commits --- */

/* Reports that a compaction or a cut has deleted what the export still needs. */
static int export_overtaken(void)
{
	return ctl_refuse("history was deleted during the export, so the stream is incomplete: "
			  "export again");
}

/* Fetches the part of a file that begins at `offset`, as of the current save. */
static int export_get(struct exporter *x, struct span key, uint64_t offset,
		      struct client_call *call)
{
	const struct rpc_request r = {.type = REQUEST_GET,
				      .key = key,
				      .rev = x->save.last,
				      .reads_part = true,
				      .offset = offset};
	const int error = ctl_call_quietly(x->ctl, call, &r);
	return error ? -EIO : call->response.error;
}

/* Writes a file as a blob, and computes its digest. `first` has its first part. */
static int export_blob(struct exporter *x, struct export_name *n, const struct kv *first,
		       struct client_call *call, struct git_file *file)
{
	const struct response *r = &call->response;
	const uint64_t size = first->size;
	struct span part = first->value;
	crypto_generichash_state hash;

	crypto_generichash_init(&hash, NULL, 0, sizeof(file->digest));
	fast_import_blob(n->mark = ++x->marks, size);
	for (uint64_t at = 0; at < size;) {
		if (part.size == 0 || part.size > size - at)
			return ctl_refuse("%s: the node sent a malformed file", export_key(n));
		crypto_generichash_update(&hash, part.data, part.size);
		fwrite(part.data, 1, part.size, stdout);
		if ((at += part.size) == size)
			break;
		client_call_done(call);
		*call = (struct client_call){.endpoint = CLIENT_ANY};
		const int error = export_get(x, n->key, at, call);
		if (error)
			return error == -ENODATA ? export_overtaken()
						 : ctl_report_failure(x->ctl, call);
		part = r->kvs_count == 1 ? r->kvs[0].value : (struct span){0};
	}
	crypto_generichash_final(&hash, file->digest, sizeof(file->digest));
	return CTL_DONE;
}

/* Reads a name as of the current save, and updates n->file and n->changed. */
static int export_read(struct exporter *x, struct export_name *n)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct kv *found;
	int status = prefetch_get(x->ctl, &x->contents, n->key, x->save.last, &found);
	const int error = found || status != CTL_DONE ? 0 : export_get(x, n->key, 0, &call);

	found = call.response.kvs_count == 1 ? call.response.kvs : found;
	const struct kv kv = found ? *found : (struct kv){0};
	struct git_file file = {.mode = fast_import_mode(export_git_path(x, n), kv.mode)};
	if (error && error != -ENOENT && error != -EISDIR && error != -ENODATA)
		status = ctl_report_failure(x->ctl, &call);
	else if (file.mode)
		status = export_blob(x, n, &kv, &call, &file);
	client_call_done(&call);
	n->changed = memcmp(&file, &n->file, sizeof(file)) != 0;
	n->file = file;
	/* A commit that is no save has no time of its own, so it gets that of its newest file. */
	if (!x->save.first)
		x->save.time_ns = MAX(x->save.time_ns, kv.mtime_ns);
	return status;
}

/* Writes the commit of the current save, which has changed `one` and `count` - 1 other files. */
static void export_commit(struct exporter *x, const struct export_name *one, uint64_t count)
{
	struct export_save *s = &x->save;

	if (!s->message[0] && count > 1)
		snprintf(s->message, sizeof(s->message), "Change %" PRIu64 " files", count);
	else if (!s->message[0])
		snprintf(s->message, sizeof(s->message), "%s %s",
			 one->file.mode ? "Change" : "Delete", export_git_path(x, one));
	escape_message(s->message);
	fast_import_commit(&s->author, s->time_ns, s->message, s->last);
	/* Deletions come first, because a file may replace a directory, or the reverse. */
	for (const struct export_name *n = s->touched; n; n = n->next_touched)
		if (n->changed && !n->file.mode)
			fast_import_delete(export_git_path(x, n));
	for (const struct export_name *n = s->touched; n; n = n->next_touched)
		if (n->changed && n->file.mode)
			fast_import_file(export_git_path(x, n), n->file.mode, n->mark);
	x->commits++;
}

static void export_announce(struct exporter *x)
{
	for (const struct export_name *n = x->save.touched; n; n = n->next_touched)
		prefetch_add(&x->contents, n->key, x->save.last);
}

/* Ends the current save. It becomes a commit if it has changed something that git can see. */
static int export_flush(struct exporter *x)
{
	const struct export_name *one = NULL;
	uint64_t count = 0;

	if (x->previews)
		export_announce(x);
	for (struct export_name *n = x->save.touched; n && !x->previews; n = n->next_touched) {
		n->changed = false;
		const int status = export_is_swap(x, n) ? CTL_DONE : export_read(x, n);
		if (status != CTL_DONE || ferror(stdout))
			return ferror(stdout) ? CTL_REFUSED : status;
		one = n->changed ? n : one;
		count += n->changed;
	}
	if (one)
		export_commit(x, one, count);
	export_forget_save(x);
	return CTL_DONE;
}

/* --- the three steps --- */

static int export_touch_event(void *exporter, const struct log_event *e)
{
	export_touch(exporter, e->key);
	export_touch(exporter, e->to);
	return CTL_DONE;
}

/* Commits the tree at the compact revision. One cut key would make its listing fail. So this reads
 * each name that it can have had: those that still exist, and those that have changed since. */
static int export_first_tree(struct exporter *x)
{
	struct listing now = {0};
	int status = listing_fetch(x->ctl, x->path, x->end, 0, &now);

	x->save.last = x->oldest;
	x->save.author.own_save = true;
	span_copy_string(x->save.message, span_of_string("The oldest state that is kept"));
	for (size_t i = 0; i < now.count && status == CTL_DONE; i++)
		export_touch(x, now.items[i].entry.key);
	listing_free(&now);
	if (status == CTL_DONE)
		status = replay(x->ctl, x->path, x->oldest, x->end, 1, export_touch_event, x);
	export_announce(x);
	return status == CTL_DONE ? export_flush(x) : status;
}

/* Returns true if the change `e` continues the save `s`, by the rules of save.h. */
static bool export_joins(const struct export_save *s, const struct log_event *e)
{
	return e->revision == s->last ||
	       (s->first && !s->full && e->time_ns - s->time_ns < SAVE_PAUSE_NS &&
		save_same_author(&s->author, &e->author));
}

/* Adds a change to the current save, after committing that if the change begins another. */
static int export_add_event(void *exporter, const struct log_event *e)
{
	struct exporter *x = exporter;
	struct export_save *s = &x->save;
	const int status = export_joins(s, e) ? CTL_DONE : export_flush(x);

	s->first = s->first ? s->first : e->revision;
	s->last = e->revision;
	s->time_ns = e->time_ns;
	s->author = e->author;
	span_copy_string(s->message, changes_message(&(struct name_change){.author = e->author,
									   .message = e->message}));
	export_touch_event(x, e);
	return status;
}

/* Gets all changes twice: first to announce the files of each save, and then to commit them. */
static int export_event(void *exporter, const struct log_event *e)
{
	struct exporter *x = exporter;

	if (e)
		return export_add_event(x, e);
	const int status = export_flush(x); /* The first round has ended. */
	x->previews = false;
	return status;
}

/* Gets the first change after x->end. If it continues the last save, the export ends before it. */
static int export_drop_growing_save(void *exporter, const struct log_event *e)
{
	struct exporter *x = exporter;

	if (export_joins(&x->save, e)) {
		ctl_message("the save that began at revision %" PRIu64
			    " was still being written, and is left for the next export",
			    x->save.first);
		x->end = x->save.first - 1;
		export_forget_save(x);
	}
	return CTL_CONTINUE;
}

/* Waits until no later change can join the current save, but not beyond `latest_ns`. The age of the
 * save comes from the node, because this machine's clock may differ from the cluster's. */
static int export_await_pause(struct exporter *x, int64_t latest_ns)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const int status = ctl_call(x->ctl, &call, &(struct rpc_request){.type = REQUEST_REVISION});
	const int64_t age_ns = (int64_t)call.response.present_ns - x->save.time_ns;
	const int64_t left_ns =
		MIN(SAVE_PAUSE_NS + COMMIT_MARGIN_NS - MAX(age_ns, 0), latest_ns - clock_mono_ns());

	if (status == CTL_DONE && left_ns > 0)
		ctl_pause(left_ns / NS_PER_MS);
	client_call_done(&call);
	return status;
}

/* Commits the saves. The last one may still grow, and its commit would then differ in the next
 * export. So this waits for the pause that ends a save. */
static int export_saves(struct exporter *x)
{
	const int64_t settled_ns = clock_mono_ns() + SAVE_PAUSE_NS + COMMIT_MARGIN_NS;

	x->previews = true;
	int status = replay(x->ctl, x->path, x->oldest, x->end, 2, export_event, x);
	if (status == CTL_DONE && x->save.first && !x->save.author.own_save &&
	    !x->ctl->location->revision && (status = export_await_pause(x, settled_ns)) == CTL_DONE)
		status = replay(x->ctl, x->path, x->end, 0, 1, export_drop_growing_save, x);
	return status == CTL_DONE || status == CTL_CONTINUE ? export_flush(x) : status;
}

/* Fails if a compaction has passed x->oldest, because the node's lists then end early. */
static int export_check_oldest(struct exporter *x)
{
	const struct rpc_request r = {.type = REQUEST_REVISION, .rev = x->oldest};
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = CTL_DONE;

	if (ctl_call_quietly(x->ctl, &call, &r) != 0 || call.response.error)
		status = call.response.error == -ENODATA ? export_overtaken()
							 : ctl_report_failure(x->ctl, &call);
	client_call_done(&call);
	return status;
}

/* Fails if there is a new cut, because the versions that it hid have looked like deletions. */
static int export_check_cuts(struct exporter *x)
{
	struct writer now = {0};
	int status = cuts_read(x->ctl, x->path, &now);

	if (status == CTL_DONE && !span_equal(span_of_writer(&now), span_of_writer(&x->cuts)))
		status = export_overtaken();
	writer_free(&now);
	return status;
}

/* Returns true if the last commit has the file of a listing. */
static bool export_has(const struct exporter *x, const struct tree_entry *e)
{
	const struct export_name *n = export_find(x, e->key);

	return n && n->file.mode &&
	       n->file.mode == fast_import_mode(export_git_path(x, n), e->mode) &&
	       memcmp(n->file.digest, e->data.data, TREE_DIGEST_BYTES) == 0;
}

/* Makes the last commit equal to the listing, and names the files that git does not get. */
static int export_last_tree(struct exporter *x, const struct listing *tree)
{
	uint64_t left_out = 0;

	x->save.last = x->end;
	span_copy_string(x->save.message, span_of_string("Changes whose history is not kept"));
	for (const struct export_name *n = x->names; n; n = n->next)
		if (n->file.mode && !listing_find(tree, n->key))
			export_touch(x, n->key);
	for (size_t i = 0; i < tree->count; i++)
		if (!export_has(x, &tree->items[i].entry))
			export_touch(x, tree->items[i].entry.key);
	const int status = export_flush(x);
	for (size_t i = 0; i < tree->count && status == CTL_DONE; i++) {
		const struct tree_entry *e = &tree->items[i].entry;
		if (!S_ISDIR(e->mode) && !export_has(x, e) && left_out++ < LEFT_OUT_NAMED_MAX)
			ctl_message("%.*s is left out", (int)e->key.size,
				    (const char *)e->key.data);
	}
	if (left_out > LEFT_OUT_NAMED_MAX)
		ctl_message("%" PRIu64 " more files are left out", left_out - LEFT_OUT_NAMED_MAX);
	return status;
}

/* Writes the whole stream, by the three steps at the top of this file. */
static int export_run(struct exporter *x)
{
	static char buffer[1 << 16]; /* The size of a pipe. Each write may wake up its reader. */
	struct listing tree = {0};

	setvbuf(stdout, buffer, _IOFBF, sizeof(buffer));
	puts(FAST_IMPORT_BEGIN);
	int status = x->oldest > 1 ? export_first_tree(x) : CTL_DONE;
	if (status == CTL_DONE)
		status = export_saves(x);
	if (status == CTL_DONE)
		status = listing_fetch(x->ctl, x->path, x->end, 0, &tree);
	if (status == CTL_DONE && !tree.exists && !x->names && !cuts_end_below(x->ctl, x->path))
		status = ctl_refuse(
			"%s: no such path is in the history: tallyctl log lists all paths",
			x->ctl->location->typed);
	if (status == CTL_DONE)
		status = export_last_tree(x, &tree);
	listing_free(&tree);
	if (status != CTL_DONE || (status = export_check_oldest(x)) != CTL_DONE ||
	    (status = export_check_cuts(x)) != CTL_DONE)
		return status;
	if (ferror(stdout) || puts(FAST_IMPORT_END) == EOF || fflush(stdout) != 0)
		return CTL_REFUSED; /* main reports the error. */
	changes_note_start(x->ctl);
	cuts_note(x->ctl, x->path);
	ctl_message("git can't hold owners, modes other than the executable bit, extended "
		    "attributes, hard links, empty directories, devices, or names such as .git");
	ctl_message("private files are included, so protect the stream and the repository");
	ctl_message("exported %" PRIu64 " commit%s for the branch main, up to revision %" PRIu64,
		    x->commits, x->commits == 1 ? "" : "s", x->end);
	return CTL_DONE;
}

static int ctl_export_begin(struct ctl *ctl)
{
	if (ctl->options->json)
		return ctl_misuse("export writes a stream for git fast-import, and has no --json");
	if (ctl->args_count == 1 && isatty(STDOUT_FILENO))
		return ctl_misuse("export does not write to a terminal: pipe it into `git "
				  "fast-import`, or redirect it to a file");
	return CTL_CONTINUE;
}

static int ctl_export(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct exporter x = {.ctl = ctl, .end = ctl->location->revision};
	int status = ctl_tree_path(ctl->args[0], &x.path);

	export_forget_save(&x);
	if (status == CTL_DONE && sodium_init() < 0)
		status = ctl_refuse("libsodium can't be initialized");
	if (status == CTL_DONE && !x.end)
		status = revision_arg_resolve(ctl, "now", &x.end);
	if (status == CTL_DONE)
		status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_STATUS});
	x.oldest = MAX(ctl_status_number(call.response.text, "compact_revision"), 1);
	client_call_done(&call);
	if (status == CTL_DONE && (status = cuts_read(ctl, x.path, &x.cuts)) == CTL_DONE)
		status = export_run(&x);
	prefetch_clear(&x.contents);
	writer_free(&x.cuts);
	for (struct export_name *n; (n = x.names); free(n))
		x.names = n->next;
	hash_table_free(&x.by_key);
	return status;
}

const struct ctl_command export_command = {
	.name = "export",
	.arguments = "PATH",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = (const struct ctl_option[]){HISTORY_CONSISTENCY, {0}},
	.begin = ctl_export_begin,
	.run = ctl_export,
	.reads_history = true,
	.path = MARK_PATH_FIRST,
	.summary = "write the history of a path for git fast-import",
	.help = "Writes the history of PATH as a stream for \"git fast-import\", with one commit\n"
		"per save on the branch main. A later export repeats these commits, unless\n"
		"history was deleted. Private files are included, but git can't hold their\n"
		"owners and modes, so protect the repository. Create that first, as with\n"
		"\"git init -b main review\".\n",
	.example = "  tallyctl export nginx | git -C review fast-import\n",
};
