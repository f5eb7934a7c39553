/* Implements the arena allocator on anonymous memory mappings. */
#include "store/mvcc/arena.h"

#include "base/alloc.h"

#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

struct arena_chunk {
	struct arena_chunk *next;
	size_t size;
	uint8_t bytes[];
};

#define ARENA_CHUNK_BYTES ((1u << 20) - sizeof(struct arena_chunk))

/* LeakSanitizer looks for pointers in mapped memory only if that memory is registered. These
 * functions of <sanitizer/lsan_interface.h> are NULL in a program without the sanitizer. */
__attribute__((weak)) void __lsan_register_root_region(const void *begin, size_t size);
__attribute__((weak)) void __lsan_unregister_root_region(const void *begin, size_t size);

/* Allocates a chunk with mmap(2) rather than malloc(3). So freed memory returns to the system
 * immediately, and untouched pages cost nothing. */
static struct arena_chunk *chunk_new(struct arena *a, size_t size)
{
	struct arena_chunk *c = mmap(NULL, sizeof *c + size, PROT_READ | PROT_WRITE,
				     MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	alloc_check(c != MAP_FAILED);
	if (__lsan_register_root_region)
		__lsan_register_root_region(c, sizeof *c + size);
	c->size = size;
	a->bytes += sizeof *c + size;
	return c;
}

/* Gives a large allocation a chunk of its own. That chunk goes second in the arena's list of
 * chunks, so that small allocations continue in the first chunk. */
static void *alloc_alone(struct arena *a, size_t size)
{
	struct arena_chunk *c = chunk_new(a, size);
	if (a->chunks) {
		c->next = a->chunks->next;
		a->chunks->next = c;
	} else {
		c->next = NULL;
		a->chunks = c;
		a->left = 0;
	}
	return c->bytes;
}

void *arena_alloc(struct arena *a, size_t size)
{
	size = (size + 7) & ~(size_t)7; /* Keeps allocations aligned. */
	if (size > ARENA_CHUNK_BYTES / 4)
		return alloc_alone(a, size);
	if (size > a->left) {
		struct arena_chunk *c = chunk_new(a, ARENA_CHUNK_BYTES);
		c->next = a->chunks;
		a->chunks = c;
		a->left = ARENA_CHUNK_BYTES;
	}
	void *p = a->chunks->bytes + (a->chunks->size - a->left);
	a->left -= size;
	return p;
}

void arena_free(struct arena *a)
{
	while (a->chunks) {
		struct arena_chunk *c = a->chunks;
		a->chunks = c->next;
		if (__lsan_unregister_root_region)
			__lsan_unregister_root_region(c, sizeof *c + c->size);
		munmap(c, sizeof *c + c->size);
	}
	*a = (struct arena){0};
}
