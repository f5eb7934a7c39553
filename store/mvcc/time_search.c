/* Finds the revision that was current at a given time.
 *
 * Each record carries its command's time, and times rise with revisions. The sampled table of
 * time_index.h narrows the range, and a binary search over the records finishes the job. The search
 * reads each revision's first record, which exists from the compact revision on. */
#include "store/mvcc/internal.h"
#include "store/mvcc/leap.h"

#include <errno.h>

/* Reads a revision's time and author from its first record. Returns -ENOENT if there is none. */
static int read_commit(struct mvcc *m, uint64_t revision, struct mvcc_commit *out)
{
	const struct rev first = {revision, 0};
	struct span found;
	MDB_txn *txn = NULL;
	int error = 0;
	mvcc_lock_shared(m);
	struct backend *b = m->backend;
	const bool message_is_erased = messages_have(m->cuts.messages, revision);
	if (buffer_find_record(m->active, first, &found) ||
	    (m->committing && buffer_find_record(m->committing, first, &found)))
		error = record_commit(found, out);
	else
		error = backend_begin(b, &txn);
	mvcc_unlock_shared(m);
	if (txn) {
		error = backend_find_record(b, txn, first, &found);
		if (!error)
			error = record_commit(found, out);
		backend_end(b, txn);
	}
	if (!error && message_is_erased) /* The sweep may not have removed it yet. */
		out->message[0] = '\0';
	return error;
}

/* Gives a revision without records (on a mirror, cut, or skipped by a restore) the time of the next
 * one that has some, so that times still rise with revisions. The scan starts at revision + 1,
 * because `revision` may be the compact revision, whose events can't be read. */
static int read_gap_commit(struct mvcc *m, uint64_t revision, struct mvcc_commit *out)
{
	struct mvcc_commit next = {.time_ns = mvcc_last_time(m)};
	uint64_t found = revision;
	int error;
	do { /* A sweep may delete the revision that was found, before it is read. */
		error = mvcc_next_stored(m, found + 1, &found);
		if (!error && found != 0)
			error = read_commit(m, found, &next);
	} while (error == -ENOENT && found < mvcc_whole_revision(m));
	if (!error)
		*out = (struct mvcc_commit){.time_ns = next.time_ns};
	return error;
}

static bool may_be_gap(struct mvcc *m, uint64_t revision)
{
	/* A recovery may have dropped any record before its leap. */
	return m->sparse ||
	       (revision < mvcc_last_leap(m) && revision >= mvcc_compact_revision(m)) ||
	       mvcc_before_gap(m, revision) != revision ||
	       (revision < mvcc_whole_revision(m) && revision >= mvcc_compact_revision(m));
}

int mvcc_commit_of(struct mvcc *m, uint64_t revision, struct mvcc_commit *out)
{
	int error = read_commit(m, revision, out);
	if (error == -ENOENT && may_be_gap(m, revision))
		error = read_gap_commit(m, revision, out);
	if (error == -ENOENT)
		return revision < mvcc_compact_revision(m) ? -ENODATA : -EIO;
	return error;
}

/* The range [low, high] of revisions that contains the result of a search by time. */
struct revision_range {
	/* A revision made at or before the requested time, or 0 if no such revision is known. */
	uint64_t low;
	uint64_t high;
	uint64_t compact_rev;
};

/* Narrows a search by time to a range of revisions, without reading any record. */
static struct revision_range begin_search(struct mvcc *m, int64_t time_ns)
{
	mvcc_lock_shared(m);
	struct revision_range b = {.high = m->state.revision,
				   .compact_rev = m->state.compact_revision};
	if (time_ns >= m->state.last_time_ns)
		b.low = m->state.revision;
	else
		time_index_bracket(&m->times, time_ns, &b.low, &b.high);
	mvcc_unlock_shared(m);
	if (b.low < b.compact_rev)
		b.low = 0; /* It can no longer be read, so there is no known lower bound. */
	return b;
}

/* Finds the last revision made by `time_ns`. Returns -ENODATA if compacted, or -ENOENT if none. The
 * search starts at revision 2 or later, because revision 1, the empty tree, has no time. */
static int search_by_time(struct mvcc *m, int64_t time_ns, uint64_t *out)
{
	struct revision_range b = begin_search(m, time_ns);
	uint64_t low = b.low, oldest = b.compact_rev > 2 ? b.compact_rev : 2;
	struct mvcc_commit at;
	const int before = b.compact_rev > 1 ? -ENODATA : -ENOENT;
	if (b.high < oldest)
		return before;
	if (low < oldest) {
		int error = mvcc_commit_of(m, oldest, &at);
		if (error)
			return error;
		if (at.time_ns > time_ns)
			return before;
		low = oldest;
	}
	for (uint64_t high = b.high; low < high;) {
		uint64_t middle = low + (high - low + 1) / 2;
		int error = mvcc_commit_of(m, middle, &at);
		if (error)
			return error;
		if (at.time_ns <= time_ns)
			low = middle;
		else
			high = middle - 1;
	}
	*out = low;
	return 0;
}

int mvcc_revision_at(struct mvcc *m, int64_t time_ns, uint64_t *out)
{
	int error;
	uint64_t compact_rev;
	/* Retry if compaction moved the oldest readable revision during the search. */
	do {
		compact_rev = mvcc_compact_revision(m);
		error = search_by_time(m, time_ns, out);
	} while (error == -ENODATA && compact_rev != mvcc_compact_revision(m));
	return error;
}
