/* stage_memory.h: reference-counted memory for the chunks of a large write, in a write buffer.
 *
 * Consecutive chunks are contiguous and never move. So apply reads the whole write in place, and
 * the file's blocks point into the same memory. Only the apply thread appends. Any thread may drop
 * a reference. The process aborts if memory runs out. */
#ifndef TALLY_STORE_MVCC_STAGE_MEMORY_H
#define TALLY_STORE_MVCC_STAGE_MEMORY_H

#include "base/codec.h"

#include <stdatomic.h>

struct stage_memory {
	atomic_uint references;
	uint32_t chunks; /* The number of chunks in `data`. */
	/* True if `data` has its own mmap(2) region, with space for more chunks of the write. */
	bool mapped;
	uint8_t *data;
	size_t size;
};

/* Returns memory with a copy of the chunk, and one reference. If the chunk is large and `first` in
 * its write, address space is reserved for the rest, unless mmap fails. */
struct stage_memory *stage_memory_new(struct span chunk, bool first);
/* Copies a chunk to the end. Returns false if it does not fit. */
bool stage_memory_append(struct stage_memory *s, struct span chunk);
/* Returns whether `bytes` is a part of `s`, which may be NULL. */
bool stage_memory_contains(const struct stage_memory *s, struct span bytes);
/* Adds a reference, and returns `s`. */
struct stage_memory *stage_memory_hold(struct stage_memory *s);
/* Drops a reference, and frees the memory with the last. `s` may be NULL. */
void stage_memory_release(struct stage_memory *s);

#endif
