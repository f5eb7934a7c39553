/* watch_index.c: finds the @watch streams that watch a changed path (key), or everything `below`
 * one of its ancestor directories. */
#include "fs/virtual/watch_index.h"

#include <stdint.h>
#include <string.h>

#define FNV_BASIS 0xcbf29ce484222325u
#define FNV_PRIME 0x100000001b3u

static uint64_t mix(uint64_t hash, char c)
{
	return (hash ^ (uint8_t)c) * FNV_PRIME;
}

/* `hash` is the key's FNV-1a hash, so that one pass over a path also hashes all ancestors. */
static struct watcher_list *bucket_of(struct watch_index *t, uint64_t hash, bool below)
{
	hash ^= below;
	return &t->buckets[(hash ^ hash >> 32) % WATCH_INDEX_BUCKETS];
}

void watch_index_add(struct watch_index *t, struct key_watcher *w)
{
	const char *key = w->key.data;
	uint64_t hash = FNV_BASIS;

	for (size_t i = 0; i < w->key.size; i++)
		hash = mix(hash, key[i]);
	struct watcher_list *bucket = bucket_of(t, hash, w->below);
	LIST_INSERT_HEAD(bucket, w, link);
}

void watch_index_remove(struct key_watcher *w)
{
	LIST_REMOVE(w, link);
}

struct look {
	struct watch_index *t;
	void (*fn)(void *ctx, struct key_watcher *w);
	void *ctx;
};

enum watched { WATCHED_KEY, WATCHED_BELOW };

/* Calls l->fn for each watcher of this kind whose key is the first `size` bytes of `key`. */
static void match_bucket(const struct look *l, const char *key, size_t size, uint64_t hash,
			 enum watched kind)
{
	const bool below = kind == WATCHED_BELOW;

	for (struct key_watcher *w = LIST_FIRST(bucket_of(l->t, hash, below)); w;
	     w = LIST_NEXT(w, link))
		if (w->below == below && w->key.size == size &&
		    (size == 0 || memcmp(w->key.data, key, size) == 0))
			l->fn(l->ctx, w);
}

void watch_index_match(struct watch_index *t, struct span changed,
		       void (*fn)(void *ctx, struct key_watcher *w), void *ctx)
{
	const struct look l = {t, fn, ctx};
	const char *key = changed.data;
	uint64_t hash = FNV_BASIS;

	match_bucket(&l, key, 0, hash, WATCHED_BELOW); /* The watchers of the root directory. */
	for (size_t i = 0; i < changed.size; i++) {
		if (key[i] == '/')
			match_bucket(&l, key, i, hash, WATCHED_BELOW); /* Those of an ancestor. */
		hash = mix(hash, key[i]);
	}
	match_bucket(&l, key, changed.size, hash, WATCHED_KEY); /* Those of the key itself. */
}

void watch_index_each(struct watch_index *t, void (*fn)(void *ctx, struct key_watcher *w),
		      void *ctx)
{
	for (size_t i = 0; i < WATCH_INDEX_BUCKETS; i++)
		for (struct key_watcher *w = LIST_FIRST(&t->buckets[i]); w; w = LIST_NEXT(w, link))
			fn(ctx, w);
}
