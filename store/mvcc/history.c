/* Lists the retained versions of a key from the in-memory index. A "mark" is one entry in a key's
 * list of revisions. A key's "floor" is its oldest readable revision, so an older version
 * that is still current there is reported under it, and an older deletion is not. */
#include "base/alloc.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* A search visits this many keys under one acquisition of the store's lock. */
#define VISIT_CHUNK 8192u

/* Converts a key's list of revisions to the versions that can still be read. The record that is
 * current at the floor is listed under that revision, even if it only updated a
 * directory's times (RECORD_TOUCH). So the result does not depend on how much compaction has
 * deleted on this node. */
static size_t visible_versions(const struct mark *marks, size_t count, uint64_t floor, size_t limit,
			       struct mvcc_version *out)
{
	size_t kept = 0, first = index_marks_until(marks, count, floor);
	if (first > 0)
		first--;
	for (size_t i = first; i < count && kept < limit; i++) {
		struct mvcc_version v = {mark_rev(marks[i]), (marks[i].sub & MARK_TOMBSTONE) != 0};
		if (v.rev.main > floor && marks[i].sub & MARK_TOUCH)
			continue;
		if (v.rev.main < floor && v.tombstone)
			continue;
		if (v.rev.main < floor)
			v.rev = (struct rev){floor, 0};
		out[kept++] = v;
	}
	return kept;
}

int mvcc_history_part(struct mvcc *m, struct span key, size_t limit, struct mvcc_version **out,
		      size_t *count)
{
	struct mark one;
	struct mvcc_version oldest;
	size_t marks_count = 0;
	mvcc_lock_shared(m);
	const uint64_t floor = key_floor(m, key);
	const struct index_node *n = index_find(&m->index, key);
	const struct mark *marks = n ? index_marks(n, &one, &marks_count) : NULL;
	bool found = n && visible_versions(marks, marks_count, floor, 1, &oldest) > 0;
	if (found) {
		*out = xmalloc(MIN(marks_count, limit) * sizeof **out);
		*count = visible_versions(marks, marks_count, floor, limit, *out);
	}
	mvcc_unlock_shared(m);
	return found ? 0 : -ENOENT;
}

int mvcc_history(struct mvcc *m, struct span key, struct mvcc_version **out, size_t *count)
{
	return mvcc_history_part(m, key, SIZE_MAX, out, count);
}

int mvcc_version_at(struct mvcc *m, struct span key, uint64_t rev_main, struct mvcc_version *out)
{
	struct mark mark;
	mvcc_lock_shared(m);
	uint64_t floor = key_floor(m, key);
	const struct index_node *n = index_find(&m->index, key);
	bool found = n && index_version_at(n, rev_main, floor, &mark);
	mvcc_unlock_shared(m);
	if (rev_main < floor)
		return -ENODATA;
	if (!found || (mark.main < floor && mark.sub & MARK_TOMBSTONE))
		return -ENOENT;
	*out = (struct mvcc_version){mark.main < floor ? (struct rev){floor, 0} : mark_rev(mark),
				     (mark.sub & MARK_TOMBSTONE) != 0};
	return 0;
}

/* Returns the key's newest revision up to `bound`, or `newest` if that is later. An update of a
 * directory's times (RECORD_TOUCH) counts too, because a child changed in that revision. */
static uint64_t later_version(const struct index_node *n, uint64_t bound, uint64_t newest)
{
	struct mark mark;
	return n && index_version_at(n, bound, bound, &mark) && mark.main > newest ? mark.main
										   : newest;
}

/* Briefly drops the lock so that apply can run, and returns a new cursor at or after the key of
 * `n`. That is safe: apply adds only later revisions, and compaction removes no readable one. */
static struct index_cursor yield_lock_at(struct mvcc *m, const struct index_node *n)
{
	char key[MVCC_KEY_MAX];
	const struct span next = {memcpy(key, n->key, n->key_size), n->key_size};
	mvcc_unlock_shared(m);
	mvcc_lock_shared(m);
	return index_seek(&m->index, next);
}

/* Returns the newest revision up to `rev_main` that changed `path` or a key below it, or 0. *keys
 * counts the keys below it. If that exceeds `keys_max`, the result is meaningless. */
uint64_t mvcc_last_change(struct mvcc *m, struct span path, uint64_t rev_main, size_t keys_max,
			  size_t *keys)
{
	char below[MVCC_KEY_MAX + 1];
	const struct span prefix = {below, path.size + 1};
	uint64_t newest = 0;
	*(char *)mempcpy(below, path.data, path.size) = '/';
	*keys = 0;
	mvcc_lock_shared(m);
	struct index_cursor c = index_seek(&m->index, prefix);
	for (const struct index_node *n; (n = index_at(&c));) {
		if (n->key_size < prefix.size || memcmp(n->key, below, prefix.size) != 0 ||
		    ++*keys > keys_max)
			break;
		newest = later_version(n, rev_main, newest);
		index_next(&c);
		if (*keys % VISIT_CHUNK == 0 && (n = index_at(&c)))
			c = yield_lock_at(m, n);
	}
	newest = later_version(index_find(&m->index, path), rev_main, newest);
	mvcc_unlock_shared(m);
	return newest;
}
