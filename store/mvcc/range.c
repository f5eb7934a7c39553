/* Reads ranges of keys. A scan works in chunks, so that it never holds the store's lock
 * for long. All chunks read the same revision, so the result is consistent. */
#include "store/mvcc/internal.h"

#include <errno.h>
#include <string.h>

#define RANGE_CHUNK 256u
#define VISIT_CHUNK 8192u

struct range {
	struct mvcc *m;
	/* The exclusive end of the key range. An empty span means no upper bound. */
	struct span end;
	uint64_t bound; /* The revision that is read. */
	/* Keys that have the same record at this revision may be left out. 0 leaves out none. */
	uint64_t other;
	/* The number of keys that may still be returned under the caller's limit. */
	uint64_t left;
	bool over;
	size_t next_size;
	/* The key at which the range scan continues the next time it takes the store's lock. */
	char next[MVCC_KEY_MAX + 1];
};

/* Returns 0 if the rest of the range can be read at a revision, or else an error of mvcc.h. The
 * caller holds the store's lock. */
static int range_check(const struct range *scan, uint64_t revision)
{
	const struct span rest = {scan->next, scan->next_size};
	const int error = mvcc_resolve_revision(scan->m, revision, &revision);
	return !error && cuts_hide_range(&scan->m->cuts, rest, scan->end, revision) ? -ENODATA
										    : error;
}

/* Returns true if the key has no hard links, and `mark` is its record at the revision too. */
static bool is_unchanged_at(const struct index_node *n, struct mark mark, uint64_t revision)
{
	struct index_view then;
	return !(n->bits & NODE_LINKED) && index_view_at(n, revision, &then) &&
	       then.mark.main == mark.main;
}

/* Scans up to VISIT_CHUNK keys of the index, and stops after RANGE_CHUNK keys that exist at the
 * revision. *out gets their number, and `marks` their revisions. Returns -ENODATA if the revision
 * has been compacted. */
static int next_chunk(struct range *scan, struct mark marks[RANGE_CHUNK], uint64_t *out)
{
	uint64_t count = 0, visit = VISIT_CHUNK;
	const struct index_node *n = NULL;
	mvcc_lock_shared(scan->m);
	const int error = range_check(scan, scan->bound);
	if (error) {
		mvcc_unlock_shared(scan->m);
		return error;
	}
	const bool compares = scan->other != 0 && range_check(scan, scan->other) == 0;
	struct index_cursor c =
		index_seek(&scan->m->index, (struct span){scan->next, scan->next_size});
	for (; visit > 0 && count < RANGE_CHUNK && scan->left > 0; visit--, index_next(&c)) {
		struct index_view view;
		n = index_skip_deleted(&scan->m->index, &c, scan->bound);
		if (!n || (scan->end.size > 0 && key_compare(index_node_key(n), scan->end) >= 0)) {
			scan->over = true;
			break;
		}
		if (n->key_size == 0 || !index_view_at(n, scan->bound, &view) ||
		    (compares && is_unchanged_at(n, view.mark, scan->other)))
			continue;
		marks[count++] = view.mark;
		scan->left--;
	}
	if (scan->left == 0)
		scan->over = true;
	/* Resume at the last visited key plus a zero byte, the smallest greater key. */
	if (!scan->over && n) {
		memcpy(scan->next, n->key, n->key_size);
		scan->next[n->key_size] = 0;
		scan->next_size = n->key_size + 1u;
	}
	mvcc_unlock_shared(scan->m);
	*out = count;
	return 0;
}

/* Sets up a scan and fixes its revision. A `start` longer than any key gives an empty scan. */
static int range_begin(struct range *scan, struct mvcc *m, struct span start, struct span end,
		       uint64_t rev_main, uint64_t limit)
{
	scan->m = m;
	scan->end = end;
	scan->other = 0;
	scan->left = limit ? limit : UINT64_MAX;
	scan->over = start.size > sizeof scan->next;
	scan->next_size = scan->over ? 0 : start.size;
	if (scan->next_size > 0)
		memcpy(scan->next, start.data, start.size);
	mvcc_lock_shared(m);
	int error = mvcc_resolve_revision(m, rev_main, &scan->bound);
	mvcc_unlock_shared(m);
	return error;
}

static int range_run(struct range *scan, int (*fn)(void *ctx, const struct record *r), void *ctx)
{
	struct mark marks[RANGE_CHUNK];
	int error = 0;
	bool stop = false;
	while (!error && !stop && !scan->over) {
		uint64_t count = 0;
		error = next_chunk(scan, marks, &count);
		for (uint64_t i = 0; i < count && !error && !stop; i++) {
			struct record r;
			error = mvcc_load(scan->m, mark_rev(marks[i]), scan->bound, &r);
			if (!error) {
				stop = fn(ctx, &r) != 0;
				record_done(&r);
			}
		}
	}
	return error;
}

int mvcc_range(struct mvcc *m, struct span start, struct span end, uint64_t rev_main,
	       uint64_t limit, int (*fn)(void *ctx, const struct record *r), void *ctx)
{
	struct range scan;
	const int error = range_begin(&scan, m, start, end, rev_main, limit);
	return error ? error : range_run(&scan, fn, ctx);
}

int mvcc_range_changed(struct mvcc *m, struct span start, struct span end, uint64_t rev_main,
		       uint64_t other, int (*fn)(void *ctx, const struct record *r), void *ctx)
{
	struct range scan;
	const int error = range_begin(&scan, m, start, end, rev_main, 0);
	scan.other = other;
	return error ? error : range_run(&scan, fn, ctx);
}
