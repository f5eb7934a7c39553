/* stage_memory.c: reference-counted memory for the chunks of a write that spans several log
 * entries. A large write reserves address space in advance, so that its chunks are contiguous. */
#include "store/mvcc/stage_memory.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/huge_pages.h"
#include "store/mvcc/mvcc.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

/* A write whose first chunk has this size counts as large. */
#define STAGE_LARGE_BYTES (256u << 10)
#define MAPPED_BYTES MVCC_STAGE_WAIT_BYTES
/* The start of a mapping has small pages, so that a short write does not take a huge page. */
#define SMALL_PAGES_BYTES (2u << 20)

struct stage_memory *stage_memory_new(struct span chunk, bool first)
{
	struct stage_memory *s = xmalloc(sizeof(*s));
	void *data = MAP_FAILED;
	if (first && chunk.size >= STAGE_LARGE_BYTES && chunk.size <= MAPPED_BYTES)
		data = mmap(NULL, MAPPED_BYTES, PROT_READ | PROT_WRITE,
			    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	bool mapped = data != MAP_FAILED;
	if (!mapped)
		data = xmalloc(chunk.size + 1); /* Never 0 bytes. */
	*s = (struct stage_memory){
		.references = 1, .chunks = 1, .mapped = mapped, .data = data, .size = chunk.size};
	if (mapped)
		huge_pages_advise(s->data + SMALL_PAGES_BYTES, MAPPED_BYTES - SMALL_PAGES_BYTES);
	span_copy(data, chunk);
	return s;
}

bool stage_memory_append(struct stage_memory *s, struct span chunk)
{
	if (!s->mapped || chunk.size == 0 || chunk.size > MAPPED_BYTES - s->size)
		return false;
	memcpy(s->data + s->size, chunk.data, chunk.size);
	s->size += chunk.size;
	s->chunks++;
	return true;
}

bool stage_memory_contains(const struct stage_memory *s, struct span bytes)
{
	return s && bytes.size <= s->size &&
	       (uintptr_t)bytes.data - (uintptr_t)s->data <= s->size - bytes.size;
}

struct stage_memory *stage_memory_hold(struct stage_memory *s)
{
	unsigned before = atomic_fetch_add(&s->references, 1);
	ASSERT(before > 0);
	return s;
}

void stage_memory_release(struct stage_memory *s)
{
	if (!s || atomic_fetch_sub(&s->references, 1) > 1)
		return;
	if (s->mapped)
		munmap(s->data, MAPPED_BYTES);
	else
		free(s->data);
	free(s);
}
