/* Handles SAVES requests, which serve `tallyctl log`, `show`, `blame` and `undo`. A save is a run
 * of revisions that a user sees as one change, such as an editor's write and rename. In a struct
 * name_change, the indexes OLD and NEW select the state before and after the change. */
#include "store/endpoint/handler.h"

#include "store/history/content.h"
#include "store/history/undo.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/cut.h"
#include "store/mvcc/leap.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

/* A response to `tallyctl log` starts no further save once it has read this many records. */
#define PAGE_WORK 8192u
/* A listing splits a save whose changes exceed this size, which is about 7,000 changes. */
#define SAVE_BYTES_MAX (1u << 20)

/* Appends a change to the response, as the value of a key-value entry. */
static void saves_append(struct answer *out, const struct name_change *c, const char *message)
{
	const struct kv kv = {.message = span_of_string(message)};
	struct writer value = {0};

	change_encode(&value, c);
	memcpy(kv_encode(&out->kvs, &kv, (uint32_t)value.size), value.data, value.size);
	out->head.kvs_count++;
	writer_free(&value);
}

static void saves_add(void *out, const struct name_change *c)
{
	saves_append(out, c, "");
}

/* Appends a change with its -m message. Only a revision that is a save of its own has one. */
static int saves_add_with_message(struct mvcc *m, const struct name_change *c, struct answer *out)
{
	struct mvcc_commit commit = {0};
	const int error = c->author.own_save ? mvcc_commit_of(m, c->revision[NEW], &commit) : 0;

	if (!error)
		saves_append(out, c, commit.message);
	return error;
}

static bool saves_have_enough(const struct rpc_request *r, const struct answer *out)
{
	return r->limit > 0 && out->head.kvs_count >= r->limit;
}

static void saves_continue_at(struct answer *out, struct rev at)
{
	out->head.flags = PROTOCOL_MORE;
	out->head.revision = at.main;
	out->head.next_sub = at.sub;
}

/* A cut keeps the last version of a file, but not the state before it. Turns `c` into a change
 * with an unknown old side (change_is_first_kept). Returns -ENODATA if `c` has not made it. */
static int saves_first_kept(struct mvcc *m, struct name_change *c)
{
	struct record r = {0};
	const int error = mvcc_get(m, c->key, c->revision[NEW], &r);
	const bool is_kept =
		!error && !S_ISDIR(r.mode) && c->revision[OLD] >= mvcc_compact_revision(m);

	c->aspects = ASPECT_CONTENT;
	c->entry[OLD] = (struct tree_entry){.key = c->key};
	c->entry[NEW] = tree_entry_of(&r);
	c->entry[NEW].key = c->key;
	record_done(&r);
	return is_kept ? 0 : -ENODATA;
}

/* Adds what a save did to one name, unless it had no net effect or the file was only temporary. */
static int saves_log_name(struct save_walk *w, const struct save *s, const struct save_name *n,
			  struct answer *out)
{
	struct name_change c;
	int result = change_of(w->m, s, n, &c, &w->work);

	if (result == -ENODATA && (result = saves_first_kept(w->m, &c)))
		return 0; /* Other names may still have their history. */
	if (result || change_is_void(&c))
		return result;
	if ((result = change_is_temporary(w->m, w->path, n, &c)) == 0)
		result = saves_add_with_message(w->m, &c, out);
	return result < 0 ? result : 0;
}

/* Returns false if a revision surely fails a filter. The client has the last word, because only it
 * knows the names that were not recorded, and the message of an automatic rollback. */
static bool saves_may_match(const void *filter, const struct author *a, const char *message)
{
	const struct change_filter *f = filter;
	const bool lacks_name = !a->user[0] || (a->login_uid != 0 && !a->login[0]);

	return (f->message.size == 0 || a->undoes_unconfirmed ||
		memmem(message, strlen(message), f->message.data, f->message.size)) &&
	       (f->user.size == 0 || lacks_name || span_is(f->user, a->user) ||
		span_is(f->user, a->login)) &&
	       (f->node.size == 0 || span_is(f->node, a->node));
}

/* Returns the last revision that changed the path itself, or UINT64_MAX if it is no directory. Only
 * later ones are filtered, because the client must see each rename of a file that it lists. */
static uint64_t saves_filter_floor(const struct save_walk *w)
{
	struct record r = {0};
	const bool is_directory = mvcc_get(w->m, w->path, w->at.main, &r) == 0 && S_ISDIR(r.mode);
	const uint64_t floor = is_directory ? r.modified.main : UINT64_MAX;

	record_done(&r);
	return w->path.size > 0 ? floor : 0;
}

/* Fills one page of `tallyctl log`. Compacted history ends the listing without an error. */
static int saves_log(struct save_walk *w, const struct rpc_request *r, struct answer *out)
{
	int error = 0;

	w->work_max = HISTORY_WORK_MAX;
	w->may_match = saves_may_match;
	w->filter_floor = saves_filter_floor(w);
	w->filter_work_max = 2 * PAGE_WORK;
	while (!error && !w->ended && w->work < PAGE_WORK && !saves_have_enough(r, out) &&
	       out->kvs.size < PROTOCOL_PAGE_BYTES) {
		struct save s;
		/* The first change tells the client that the path has a history. */
		w->filter = out->head.kvs_count > 0 ? &r->query.filter : NULL;
		error = save_read(w, &s);
		for (size_t i = 0; i < s.count && !error && !saves_have_enough(r, out); i++)
			error = saves_log_name(w, &s, s.names[i], out);
		save_done(&s);
	}
	if (!error && !w->ended)
		saves_continue_at(out, w->at);
	return error == -ENODATA ? 0 : error;
}

/* Lists the changes of a single revision, and says where to continue if they don't all fit. */
static int saves_revision(struct save_walk *w, struct answer *out)
{
	struct name_change c;
	struct save s;
	int error = save_read_revision(w, &s);

	for (size_t i = 0; i < s.count && !error; i++)
		if (!(error = change_in_revision(w->m, &s, s.names[i], &c, &w->work)) &&
		    !change_is_void(&c))
			error = saves_add_with_message(w->m, &c, out);
	if (s.cut) /* The revision's changes exceed w->bytes_max. */
		saves_continue_at(out, w->at);
	save_done(&s);
	return error;
}

/* Returns the revision that wrote a file's oldest version, which a cut has kept at `floor`. Returns
 * 0 if that revision is compacted, or has changed only attributes. */
static uint64_t saves_kept_since(struct mvcc *m, struct span key, uint64_t floor)
{
	struct record r = {0};
	const bool known = mvcc_get(m, key, floor, &r) == 0 && !(r.flags & RECORD_ATTRIBUTES) &&
			   r.stored.main > mvcc_compact_revision(m);
	const uint64_t revision = known ? r.stored.main : 0;

	record_done(&r);
	return revision;
}

/* Adds the content that the walk has just stepped past, which revision w->left_since stored, as a
 * change from the previous content (revision 0 if there is none). If the step hit its work limit
 * (-E2BIG) or compacted history, the change has no known time or author. */
static int saves_add_content(struct content_walk *w, struct name_change *c, int step_result,
			     struct answer *out)
{
	struct mvcc_commit commit = {0};
	const bool is_oldest = w->left_since <= mvcc_key_floor(w->m, w->key);
	const uint64_t made =
		is_oldest ? saves_kept_since(w->m, w->key, w->left_since) : w->left_since;
	int error = made && step_result != -E2BIG ? mvcc_commit_of(w->m, made, &commit) : 0;
	struct reader author = reader_over(commit.author, commit.author_size);

	c->revision[OLD] = step_result == 0 ? w->revision : 0;
	c->revision[NEW] = made ? made : w->left_since;
	c->time_ns = commit.time_ns;
	author_decode_all(&author, &c->author);
	saves_add(out, c);
	return error;
}

/* Lists the contents that a file has had, newest first. */
static int saves_contents(struct mvcc *m, const struct rpc_request *r, struct answer *out)
{
	struct content_walk w = {.m = m, .key = r->key};
	int error = content_walk_begin(&w, out->head.revision), step_result = 0;

	if (!error && (w.record.mode == 0 || S_ISDIR(w.record.mode)))
		error = w.record.mode ? -EISDIR : -ENOENT; /* Mode 0 means no such file. */
	while (!error && step_result == 0 && !S_ISDIR(w.record.mode) &&
	       !saves_have_enough(r, out) && out->head.kvs_count < PROTOCOL_PAGE_KEYS) {
		struct name_change c = {.entry[NEW] = tree_entry_of(&w.record)};
		step_result = content_walk_step(&w);
		error = step_result == -EIO ? step_result
					    : saves_add_content(&w, &c, step_result, out);
	}
	content_walk_done(&w);
	return error;
}

/* Lists the changes that undo a path's last save, or one revision. Nothing is written here. */
static int saves_undo(struct mvcc *m, const struct rpc_request *r, bool by_path, struct answer *out)
{
	const struct change_sink sink = {saves_add, out};
	int error = by_path ? undo_last_save(m, r->key, &sink)
			    : undo_revision(m, out->head.revision, &sink);

	/* Having nothing to undo is no error here, so that the client can still print the temporary
	 * files that were skipped. */
	if (error == UNDO_NO_CHANGES)
		return 0;
	if (error == UNDO_SEARCH_LIMIT)
		answer_refuse(out, error,
			      "no change was found in the recent revisions: find one with "
			      "`tallyctl log`, and undo that revision");
	const uint64_t floor = mvcc_tree_floor(m, r->key);
	if (error == UNDO_START_COMPACTED && floor > mvcc_compact_revision(m))
		return -ENODATA; /* The refusal then names the path that was cut. */
	if (error == UNDO_START_COMPACTED)
		answer_refuse(out, -ENODATA,
			      "nothing was undone, because the beginning of this save may have "
			      "been compacted: "
			      "the oldest state is at revision %" PRIu64
			      "; see `tallyctl diff %" PRIu64 "`",
			      floor, floor);
	if (error == UNDO_TOO_LARGE || (!error && out->kvs.size > PROTOCOL_VALUE_MAX))
		answer_refuse(out, -EFBIG,
			      "the save is too large to undo name by name: use rollback "
			      "on its directory");
	return out->head.error ? 0 : error;
}

/* Answers r->query at out->head.revision. Returns 0, or an errno for the caller to explain. A
 * revision without a record was either cut (-ENODATA), or concerns none of this mirror's paths. */
int handler_saves(struct mvcc *m, const struct rpc_request *r, struct answer *out)
{
	const struct change_query q = r->query;
	uint64_t revision = out->head.revision;

	if (r->is_malformed)
		return -EBADMSG;
	struct save_walk w = {.m = m,
			      .path = r->key,
			      .at = {revision, q.sub},
			      .since = q.since,
			      .since_ns = q.since_ns,
			      .bytes_max = SAVE_BYTES_MAX};
	if (q.question == ASK_LOG)
		return saves_log(&w, r, out);
	if (q.question == ASK_CONTENTS)
		return saves_contents(m, r, out);
	if (q.question != ASK_UNDO_PATH && revision <= mvcc_compact_revision(m)) {
		answer_refuse(out, -ENODATA,
			      "what revision %" PRIu64
			      " changed has been compacted: the oldest known "
			      "change is %" PRIu64,
			      revision, mvcc_compact_revision(m) + 1);
		return 0;
	}
	if (q.question != ASK_UNDO_PATH && mvcc_last_stored(m, revision) != revision) {
		if (revision < mvcc_whole_revision(m) && mvcc_before_gap(m, revision) == revision)
			return -ENODATA;
		answer_refuse(out, -ENOENT,
			      "revision %" PRIu64
			      " changed nothing in the paths of this mirror: ask a member",
			      revision);
		return 0;
	}
	if (q.question == ASK_REVISION)
		return saves_revision(&w, out);
	return saves_undo(m, r, q.question == ASK_UNDO_PATH, out);
}
