/* huge_pages.c: calls madvise(2) with MADV_HUGEPAGE. */
#include "base/huge_pages.h"

#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#define ADVISED_BYTES_MIN (8u << 20)

void huge_pages_advise(void *memory, size_t size)
{
	if (size < ADVISED_BYTES_MIN)
		return;
	/* The advice also covers the page with malloc's header. The kernel splits a mapping that is
	 * advised only in part, and realloc(3) would then have to copy the buffer. */
	size_t before = (uintptr_t)memory % (size_t)getpagesize();
	madvise((char *)memory - before, before + size, MADV_HUGEPAGE);
}
