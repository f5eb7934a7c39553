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

#define WATCH_INDEX_BUCKETS 4096u

struct key_watcher {
	/* The watched key. The caller keeps its memory valid while the watcher is in the table. */
	struct span key;
	/* If true, the watcher matches all keys below the directory `key` ("" is the root), but not
	 * `key` itself. If false, it matches only `key`. */
	bool below;
	LIST_ENTRY(key_watcher) link;
};

LIST_HEAD(watcher_list, key_watcher);

struct watch_index {
	struct watcher_list buckets[WATCH_INDEX_BUCKETS];
};

void watch_index_add(struct watch_index *t, struct key_watcher *w);
void watch_index_remove(struct key_watcher *w);
/* Calls fn for each watcher of a key that changed. */
void watch_index_match(struct watch_index *t, struct span key,
		       void (*fn)(void *ctx, struct key_watcher *w), void *ctx);
void watch_index_each(struct watch_index *t, void (*fn)(void *ctx, struct key_watcher *w),
		      void *ctx);

#endif
