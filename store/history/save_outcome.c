/* save_outcome.c: implements save_outcome.h. The newest records are asked first, because nothing
 * deletes them. Then what is left of the history is searched. */
#include "store/history/save_outcome.h"

#include "store/command/author.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#define BATCH_RECORDS 1024u

struct search {
	struct mvcc *m;
	const char *node;
	const struct save_trace *trace;
	struct record found; /* Its `ino` is 0 until the version is found. */
	bool has_doubt;      /* A version that may be the save's could not be ruled out. */
};

/* Returns whether the newest records prove that nothing was saved to the file. A new file's save
 * would have changed its directory, or the file that has its name. */
static bool is_untouched(struct mvcc *m, const struct save_trace *t)
{
	struct record r = {0};
	struct rev stored;
	uint64_t ino;
	const bool is_same = mvcc_get_in(m, t->dir ? t->dir : t->ino, NULL, &r) == 0 &&
			     r.stored.main <= t->after;

	record_done(&r);
	if (!is_same || !t->dir)
		return is_same;
	const int error = mvcc_locate_in(m, t->dir, t->name, &ino, &stored);
	return error == -ENOENT || (!error && stored.main <= t->after);
}

/* Returns whether the event is under the name of a new file, wherever its directory was then. */
static bool is_under_name(struct search *s, const struct mvcc_event *e)
{
	const struct save_trace *t = s->trace;
	struct mvcc *m = s->m;
	const char *key = e->key.data, *slash = memrchr(key, '/', e->key.size);
	const size_t from = slash ? (size_t)(slash - key) + 1 : 0;
	struct record dir = {.ino = MVCC_ROOT_INO};

	if (!t->dir ||
	    !span_equal((struct span){key + from, e->key.size - from}, span_of_string(t->name)))
		return false;
	const int error = slash ? mvcc_get(m, (struct span){key, from - 1}, e->rev.main, &dir) : 0;
	const bool is_there = !error && dir.ino == t->dir;
	s->has_doubt |= error != 0;
	record_done(&dir);
	return is_there;
}

/* Keeps the version `r` if the save has made it, and otherwise frees it. Programs can set any
 * mtime, so that counts only if this node is the author, or if the author is no longer known. A
 * file that the save has merged into needs the right user too. */
static void compare_version(struct search *s, struct record *r)
{
	const struct save_trace *t = s->trace;
	struct mvcc_commit commit;
	struct author author = {0};

	if (mvcc_commit_of(s->m, r->stored.main, &commit) == 0) {
		struct reader in = reader_over(commit.author, commit.author_size);
		author_decode(&in, &author);
	}
	const bool by_node = strcmp(author.node, s->node) == 0;
	const bool is_own = r->ino == t->ino;
	const bool may_be_save = (by_node || !author.node[0]) && !(r->flags & RECORD_ATTRIBUTES);
	const bool has_ctime = t->ctime_ns && r->ctime_ns == t->ctime_ns;
	const bool has_mtime = t->mtime_ns && r->mtime_ns == t->mtime_ns && may_be_save &&
			       (is_own || !t->is_mtime_chosen);

	if (S_ISREG(r->mode) && r->stored.main > t->after && (has_ctime || has_mtime) &&
	    (is_own || (by_node && author.uid == t->author_uid))) {
		s->found = *r;
		return;
	}
	/* A held save with a chosen mtime and a raised ctime has neither time of its trace. */
	s->has_doubt |= t->hold && may_be_save && S_ISREG(r->mode);
	record_done(r);
}

static void compare_event(void *ctx, const struct mvcc_event *e)
{
	struct search *s = ctx;
	struct mvcc *m = s->m;
	struct record r = {0};

	if (s->found.ino || e->type != MVCC_EVENT_PUT ||
	    (e->ino != s->trace->ino && !is_under_name(s, e)))
		return;
	if (mvcc_get_stored(m, e->rev, &r) == 0)
		compare_version(s, &r);
	else
		s->has_doubt = true;
}

/* Looks for the save's version in all history that remains, also between cuts. Returns whether
 * every revision that the save could have made was examined. */
static bool search_history(struct search *s)
{
	struct mvcc *m = s->m;
	const struct save_trace *t = s->trace;
	const uint64_t end = mvcc_revision(m);
	struct rev from = {MAX(t->after, mvcc_compact_revision(m)) + 1, 0};

	for (uint64_t read = 0; !s->found.ino && from.main <= end; read += BATCH_RECORDS)
		if ((t->records_max && read >= t->records_max) ||
		    mvcc_past_events(m, &from, BATCH_RECORDS, compare_event, s) != 0)
			return false;
	return !s->has_doubt && mvcc_whole_revision(m) <= t->after;
}

/* Without the history, the file's newest version may still show that the save was committed. */
static void compare_newest(struct search *s)
{
	struct record newest = {0};

	if (mvcc_get_in(s->m, s->trace->ino, NULL, &newest) != 0)
		return;
	if (s->trace->is_published_if_file_exists && newest.rewritten > s->trace->after)
		s->found = newest;
	else
		compare_version(s, &newest);
}

enum save_outcome save_outcome_find(struct mvcc *m, const char *node,
				    const struct save_trace *trace, struct record *version)
{
	struct search search = {.m = m, .node = node, .trace = trace};

	if (is_untouched(m, trace))
		return SAVE_NOT_COMMITTED;
	const bool is_complete = search_history(&search);
	if (!search.found.ino && !is_complete)
		compare_newest(&search);
	if (!search.found.ino)
		return is_complete ? SAVE_NOT_COMMITTED : SAVE_UNKNOWN;
	*version = search.found;
	return SAVE_COMMITTED;
}
