/* watch_index.h: a hash table that finds the watchers of a changed key. The caller does the
 * locking.
 *
 * A search costs time in proportion to the key's depth and the number of matches, regardless of
 * other watchers. */
#ifndef TALLY_FS_VIRTUAL_WATCH_INDEX_H
#define TALLY_FS_VIRTUAL_WATCH_INDEX_H

#include "base/codec.h"

#include <stdbool.h>
#include <stddef.h>
#include <sys/queue.h>

#define WATCHERS_BUCKETS 4096u

struct watcher {
	/* The watched key. The caller keeps its memory valid while the watcher is in the table. */
	struct span key;
	/* If true, the watcher matches all keys below the directory `key` ("" is the root), but not
	 * `key` itself. If false, it matches only `key`. */
	bool below;
	LIST_ENTRY(watcher) link;
};

LIST_HEAD(watcher_list, watcher);

struct watchers {
	struct watcher_list buckets[WATCHERS_BUCKETS];
};

void watchers_add(struct watchers *t, struct watcher *w);
void watchers_remove(struct watcher *w);
/* Calls fn for each watcher of a key that changed. */
void watchers_match(struct watchers *t, struct span key, void (*fn)(void *ctx, struct watcher *w),
		    void *ctx);
void watchers_each(struct watchers *t, void (*fn)(void *ctx, struct watcher *w), void *ctx);

#endif
