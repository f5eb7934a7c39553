/* cache.h: keeps the blocks that were unpacked last, so that reading a file's history is fast.
 *
 * `log -p` and `blame` read the versions from new to old, and each version is a delta against the
 * one that they have just read. With that base in the cache, a block costs one delta instead of a
 * chain of up to PACK_CHAIN_MAX.
 *
 * The cache only supplies the content of blocks that the reader has found in LMDB, so it can't make
 * deleted history readable. The backend thread empties it whenever it deletes history, when it has
 * been idle for two seconds, and at least twice per minute. Damage on disk can stay unnoticed for
 * that long, while the readers get the right content.
 *
 * Any thread may call these functions. */
#ifndef TALLY_STORE_MVCC_PACK_CACHE_H
#define TALLY_STORE_MVCC_PACK_CACHE_H

#include "store/mvcc/backend/backend.h"

#include <pthread.h>

/* The cache holds at most 16 MiB, which is the largest file whose lines tallyctl compares. */
#define PACK_CACHE_SLOTS 512u

struct pack_cache {
	pthread_mutex_t lock;
	struct cached_block *slots[PACK_CACHE_SLOTS];
};

/* The place in a cache that all versions of one block of a file share. */
struct pack_slot {
	struct pack_cache *cache;
	unsigned index;
};

void pack_cache_init(struct pack_cache *c);
/* Frees all cached blocks. */
void pack_cache_clear(struct pack_cache *c);
void pack_cache_done(struct pack_cache *c);

/* Returns the slot for a block of the file `key`. It depends on the path, because a save by rename
 * changes the inode number. */
struct pack_slot pack_cache_slot(struct pack_cache *c, struct span key, uint32_t block);
/* If the slot holds exactly this version, copies it to `to`, which has MVCC_BLOCK_BYTES, and
 * returns its size. Otherwise returns 0. */
size_t pack_cache_get(const struct pack_slot *slot, const struct stored_block *block, uint8_t *to);
/* Replaces what the slot holds by a copy of `content`. */
void pack_cache_put(const struct pack_slot *slot, const struct stored_block *block,
		    struct span content);

#endif
