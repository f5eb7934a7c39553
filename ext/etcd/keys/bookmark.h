/* bookmark.h: state that is carried from one page of a range to the next.
 *
 * Each page must report how many keys remain in the range. Counting them for each page would make
 * paging quadratic. A bookmark has this count, and records where the scan's order differs from the
 * order of the keys. So the next page reads little more than the keys that it returns.
 *
 * A bookmark describes one revision, which never changes. Losing a bookmark costs only time. One
 * thread uses a table, and all its queries have the same root. */
#ifndef TALLY_EXT_ETCD_KEYS_BOOKMARK_H
#define TALLY_EXT_ETCD_KEYS_BOOKMARK_H

#include "store/command/key_spelling.h"

#define KV_BOOKMARKS_MAX 64u
#define KV_BOOKMARK_RUNS_BYTES_MAX (64u << 10)

/* A zeroed bookmark is empty. */
struct kv_bookmark {
	uint64_t revision;
	struct writer end;  /* The end of the range. */
	struct writer last; /* The last key of the page. */
	uint64_t count;     /* The number of keys in the range after `last`. */
	/* A run is a part of the scan in which the keys ascend. These are the first paths of all
	 * runs but the first, each with a length prefix. Only escaped names make further runs. */
	struct writer runs;
};
void kv_bookmark_done(struct kv_bookmark *b);

/* A zeroed table is empty. */
struct kv_bookmarks {
	struct kv_bookmark all[KV_BOOKMARKS_MAX];
	uint32_t next; /* The slot that the next bookmark replaces. */
};
/* Looks for the bookmark of a range that begins at the last key of a page, or right after it. Moves
 * the bookmark to the empty *out, and returns the number of keys in the range. Returns 0 if there
 * is no such bookmark. */
uint64_t kv_bookmarks_take(struct kv_bookmarks *t, const struct kv_range *range, uint64_t revision,
			   struct kv_bookmark *out);
/* Moves a bookmark into the table, in place of the oldest. Its count must not be 0. */
void kv_bookmarks_add(struct kv_bookmarks *t, struct kv_bookmark *b);
void kv_bookmarks_done(struct kv_bookmarks *t);

#endif
