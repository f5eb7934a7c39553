/* pool.h: an allocator for many small objects, built from an arena and one free list for each size.
 *
 * Objects never move. Memory returns to the system only when the whole pool is freed. One thread at
 * a time may use a pool. */
#ifndef TALLY_STORE_MVCC_POOL_H
#define TALLY_STORE_MVCC_POOL_H

#include "store/mvcc/arena.h"

/* The largest size that a pool can allocate. */
#define POOL_PIECE_MAX 4224u

struct pool_piece;

/* A zeroed pool is empty and ready for use. */
struct pool {
	struct arena arena;
	/* The free lists, indexed by object size in units of 8 bytes. */
	struct pool_piece *returned[POOL_PIECE_MAX / 8 + 1];
};

/* Allocates `size` uninitialized bytes, aligned for any integer. Aborts if memory runs out. */
void *pool_alloc(struct pool *p, size_t size);
/* Puts an object on its free list. `size` must be the size that it was allocated with. */
void pool_return(struct pool *p, void *piece, size_t size);
void pool_free(struct pool *p);

#endif
