/* alloc.h: allocators that cannot fail, and arrays that grow.
 *
 * Each x function does what the C library's function of that name does, and free(3) releases its
 * result. None returns NULL, not even for a size of 0. If memory runs out, or a product of sizes
 * overflows, the function prints one line to stderr and aborts. Any thread may call them.
 *
 * Code that can recover from a failed allocation calls the C library, and returns -ENOMEM. */
#ifndef TALLY_BASE_ALLOC_H
#define TALLY_BASE_ALLOC_H

#include <stdbool.h>
#include <stddef.h>

void *xmalloc(size_t size) __attribute__((malloc, alloc_size(1), returns_nonnull));
void *xcalloc(size_t count, size_t size) __attribute__((malloc, alloc_size(1, 2), returns_nonnull));
void *xrealloc(void *memory, size_t size)
	__attribute__((alloc_size(2), returns_nonnull, warn_unused_result));
void *xreallocarray(void *memory, size_t count, size_t size)
	__attribute__((alloc_size(2, 3), returns_nonnull, warn_unused_result));
char *xstrdup(const char *text) __attribute__((malloc, nonnull, returns_nonnull));
char *xstrndup(const char *text, size_t size) __attribute__((malloc, nonnull, returns_nonnull));

/* Grows an array so that it has space for at least `count` elements. `items` is the pointer to the
 * array, and `capacity` is an unsigned variable with the number of allocated elements. They start
 * as NULL and 0, and free(3) releases the array. To append an element:
 *
 *	ARRAY_RESERVE(list->items, list->capacity, list->count + 1);
 *	list->items[list->count++] = item;
 *
 * The capacity doubles, so appending takes amortized constant time. Growth can move the array, and
 * leaves the new elements uninitialized. The process aborts if memory runs out, or if the new
 * capacity does not fit its variable. The arguments are evaluated more than once. */
#define ARRAY_RESERVE(items, capacity, count)                                                      \
	do {                                                                                       \
		if ((count) > (capacity)) {                                                        \
			(capacity) = array_capacity(capacity, count, (__typeof__(capacity))-1);    \
			(items) = xreallocarray(items, capacity, sizeof(*(items)));                \
		}                                                                                  \
	} while (0)

/* Doubles `capacity` until it reaches `count`, for ARRAY_RESERVE. Aborts if it exceeds `max`. */
size_t array_capacity(size_t capacity, size_t count, size_t max);

/* Prints that memory has run out, and aborts. */
_Noreturn void alloc_failed(void);

/* Calls alloc_failed unless `ok`. Use it to check other allocators, such as a library's. */
static inline void alloc_check(bool ok)
{
	if (!ok)
		alloc_failed();
}

#endif
