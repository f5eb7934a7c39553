/* Allocates memory, and aborts the process if there is none, so callers need no checks. */
#include "base/alloc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ARRAY_CAPACITY_MIN 4u

void alloc_failed(void)
{
	fputs("tallyfs: out of memory\n", stderr);
	abort();
}

static void *alloc_checked(void *memory)
{
	alloc_check(memory);
	return memory;
}

/* The C library may answer a size of 0 with NULL, so these functions ask for at least one byte. */
void *xmalloc(size_t size)
{
	return alloc_checked(malloc(size ? size : 1));
}

void *xcalloc(size_t count, size_t size)
{
	return alloc_checked(count && size ? calloc(count, size) : calloc(1, 1));
}

void *xrealloc(void *memory, size_t size)
{
	return alloc_checked(realloc(memory, size ? size : 1));
}

void *xreallocarray(void *memory, size_t count, size_t size)
{
	size_t bytes;

	if (__builtin_mul_overflow(count, size, &bytes))
		alloc_failed();
	return xrealloc(memory, bytes);
}

size_t array_capacity(size_t capacity, size_t count, size_t max)
{
	if (capacity == 0)
		capacity = ARRAY_CAPACITY_MIN;
	for (; capacity < count; capacity *= 2)
		alloc_check(capacity <= max / 2);
	return capacity;
}

char *xstrdup(const char *text)
{
	return alloc_checked(strdup(text));
}

char *xstrndup(const char *text, size_t size)
{
	/* AddressSanitizer's strndup(3) would require a terminating zero. */
	const size_t length = strnlen(text, size);
	char *copy = memcpy(xmalloc(length + 1), text, length);

	copy[length] = '\0';
	return copy;
}
