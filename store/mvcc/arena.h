/* arena.h: an arena allocator, whose allocations never move and are all freed together.
 *
 * One thread at a time may use an arena. The process aborts if memory runs out. */
#ifndef TALLY_STORE_MVCC_ARENA_H
#define TALLY_STORE_MVCC_ARENA_H

#include <stddef.h>

struct arena_chunk;

/* A zeroed arena is empty and ready for use. */
struct arena {
	/* The arena's memory chunks. The first chunk in the list is the one being filled. */
	struct arena_chunk *chunks;
	size_t left;  /* The number of free bytes at the end of the chunk being filled. */
	size_t bytes; /* The total size of all chunks of the arena. */
};

/* Allocates `size` uninitialized bytes, aligned for any integer. */
void *arena_alloc(struct arena *a, size_t size);
void arena_free(struct arena *a);

#endif
