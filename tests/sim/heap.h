/* heap.h: a separate heap for each machine.
 *
 * A machine's threads allocate from its heap. A crash empties that heap at once, like the death of
 * a process. Heap 0, the world heap, holds the disks, frames and histories, which outlive
 * crashes. */
#ifndef TALLY_TESTS_SIM_HEAP_H
#define TALLY_TESTS_SIM_HEAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HEAP_COUNT 18u
#define HEAP_WORLD 0u

/* Reserves the address space. Call it once per process. */
void heaps_setup(void);
void *heap_alloc(uint32_t heap, size_t size);
/* Frees a block of any heap. */
void heap_free(void *p);
void *heap_resize(uint32_t heap, void *p, size_t size);
/* Returns true if the pointer belongs to one of the heaps. */
bool heap_owns(const void *p);
/* Turns poisoning on or off. It fills new and freed blocks with garbage, to expose invalid
 * reads. */
void heaps_spoil(bool spoil);
/* Frees all blocks of a heap. */
void heap_empty(uint32_t heap);
size_t heap_used(uint32_t heap);

/* These functions allocate from the world heap. world_zalloc also zeroes the memory. */
void *world_alloc(size_t size);
void *world_zalloc(size_t size);

#endif
