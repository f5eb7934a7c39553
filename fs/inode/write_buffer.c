/* write_buffer.c: merges writes and truncations into a sorted array of disjoint byte ranges, which
 * apply on top of a file of `base_size` bytes. O_APPEND data is kept apart as the "tail", because
 * it goes wherever the file ends when the cluster commits it. */
#include "fs/inode/write_buffer.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/huge_pages.h"
#include "store/command/command.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define RANGE_CAPACITY_MIN 32u
#define RANGES_CAPACITY_MIN 4u

void write_buffer_init(struct write_buffer *b)
{
	*b = (struct write_buffer){.truncate_to = COMMAND_NO_TRUNCATE};
}

void write_buffer_done(struct write_buffer *b)
{
	uint64_t bytes = b->tail.size;

	for (uint32_t i = 0; i < b->count; i++) {
		bytes += b->ranges[i].size;
		free(b->ranges[i].data);
	}
	ASSERT(bytes == b->bytes);
	free(b->ranges);
	free(b->tail.data);
	write_buffer_init(b);
}

static uint64_t range_end(const struct written_range *r)
{
	return r->offset + r->size;
}

static void range_reserve(struct written_range *r, size_t size)
{
	if (size <= r->capacity)
		return;
	size_t capacity = r->capacity ? r->capacity : RANGE_CAPACITY_MIN;
	while (capacity < size)
		capacity *= 2;
	r->data = xrealloc(r->data, capacity);
	r->capacity = capacity;
	huge_pages_advise(r->data, capacity);
}

/* Shrinks an allocation that is at most half used, by copying: realloc(3) may keep a whole page. */
static void range_shrink(struct written_range *r)
{
	ASSERT(r->size > 0);
	if (r->capacity <= RANGE_CAPACITY_MIN || r->size > r->capacity / 2)
		return;
	uint8_t *old = r->data;
	r->data = NULL;
	r->capacity = 0;
	range_reserve(r, r->size);
	memcpy(r->data, old, r->size);
	free(old);
}

/* Returns the index of the first range that ends at or after `offset`. */
static uint32_t range_find(const struct write_buffer *b, uint64_t offset)
{
	uint32_t low = 0, high = b->count;

	/* Most writes continue the last range. */
	if (high && range_end(&b->ranges[high - 1]) <= offset)
		return range_end(&b->ranges[high - 1]) == offset ? high - 1 : high;
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		if (range_end(&b->ranges[middle]) < offset)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static int range_insert(struct write_buffer *b, uint32_t at, uint64_t offset)
{
	ASSERT(at <= b->count);
	ASSERT(at == 0 || range_end(&b->ranges[at - 1]) < offset);
	/* A write command holds a limited number of ranges, and one is reserved for the tail. */
	if (b->count == COMMAND_RANGES_MAX - 1)
		return -EFBIG;
	ARRAY_RESERVE(b->ranges, b->capacity, b->count + 1);
	memmove(&b->ranges[at + 1], &b->ranges[at], (b->count - at) * sizeof(*b->ranges));
	b->ranges[at] = (struct written_range){.offset = offset};
	b->count++;
	return 0;
}

static void ranges_remove(struct write_buffer *b, uint32_t from, uint32_t to)
{
	ASSERT(from <= to);
	ASSERT(to <= b->count);
	for (uint32_t i = from; i < to; i++)
		free(b->ranges[i].data);
	memmove(&b->ranges[from], &b->ranges[to], (b->count - to) * sizeof(*b->ranges));
	b->count -= to - from;
	while (b->capacity > RANGES_CAPACITY_MIN && b->count <= b->capacity / 4) {
		b->capacity /= 2;
		b->ranges = xrealloc(b->ranges, b->capacity * sizeof(*b->ranges));
	}
}

/* Extends range `at` up to `end`, and absorbs the later ranges that it reaches. */
static void range_grow(struct write_buffer *b, uint32_t at, uint64_t end)
{
	struct written_range *r = &b->ranges[at];
	uint32_t next = at + 1;

	for (; next < b->count && b->ranges[next].offset <= end; next++) {
		struct written_range *other = &b->ranges[next];
		if (range_end(other) <= end) {
			b->bytes -= other->size;
			continue;
		}
		/* This range extends beyond the new write, so keep its remaining bytes. */
		size_t kept = (size_t)(range_end(other) - end);
		range_reserve(r, (size_t)(range_end(other) - r->offset));
		memcpy(r->data + (end - r->offset), other->data + (other->size - kept), kept);
		b->bytes -= other->size;
		end = range_end(other);
	}
	ranges_remove(b, at + 1, next);
	r = &b->ranges[at];
	if (range_end(r) < end) {
		range_reserve(r, (size_t)(end - r->offset));
		b->bytes += end - range_end(r);
		r->size = (size_t)(end - r->offset);
	}
	ASSERT(at + 1 == b->count || range_end(r) < b->ranges[at + 1].offset);
}

/* Stores the data at `offset`, merging it with the ranges that it touches. */
static int write_range(struct write_buffer *b, uint64_t offset, const void *data, size_t size)
{
	if (size == 0)
		return 0;
	uint32_t at = range_find(b, offset);
	if (at == b->count || b->ranges[at].offset > offset) {
		int error = range_insert(b, at, offset);
		if (error)
			return error;
	}
	range_grow(b, at, offset + size);
	struct written_range *r = &b->ranges[at];
	ASSERT(r->offset <= offset);
	ASSERT(offset + size <= range_end(r));
	ASSERT(r->size <= r->capacity);
	memcpy(r->data + (offset - r->offset), data, size);
	return 0;
}

/* Returns the size of the file without the buffered O_APPEND data (the tail). */
static uint64_t end_before_tail(const struct write_buffer *b, uint64_t base_size)
{
	uint64_t end = base_size < b->truncate_to ? base_size : b->truncate_to;

	if (b->count && range_end(&b->ranges[b->count - 1]) > end)
		end = range_end(&b->ranges[b->count - 1]);
	return b->extend_to > end ? b->extend_to : end;
}

/* Converts the tail into an ordinary range at the current end of the file. */
static int tail_to_range(struct write_buffer *b, uint64_t base_size)
{
	if (!b->tail.size)
		return 0;
	int error = write_range(b, end_before_tail(b, base_size), b->tail.data, b->tail.size);
	if (error)
		return error;
	b->bytes -= b->tail.size;
	free(b->tail.data);
	b->tail = (struct written_range){0};
	return 0;
}

int write_buffer_write(struct write_buffer *b, uint64_t base_size, uint64_t offset,
		       const void *data, size_t size)
{
	/* A write into or past the O_APPEND data needs that data to have a fixed offset. */
	int error = offset + size > end_before_tail(b, base_size) ? tail_to_range(b, base_size) : 0;
	return error ? error : write_range(b, offset, data, size);
}

void write_buffer_append(struct write_buffer *b, const void *data, size_t size)
{
	if (size == 0)
		return;
	range_reserve(&b->tail, b->tail.size + size);
	memcpy(b->tail.data + b->tail.size, data, size);
	b->tail.size += size;
	b->bytes += size;
}

/* Records a truncation to `size`, and discards the buffered ranges beyond it. */
static void write_buffer_cut(struct write_buffer *b, uint64_t size)
{
	if (size < b->truncate_to)
		b->truncate_to = size;
	if (size < b->extend_to)
		b->extend_to = size;
	while (b->count && b->ranges[b->count - 1].offset >= size) {
		b->bytes -= b->ranges[b->count - 1].size;
		ranges_remove(b, b->count - 1, b->count);
	}
	if (b->count && range_end(&b->ranges[b->count - 1]) > size) {
		struct written_range *r = &b->ranges[b->count - 1];
		b->bytes -= range_end(r) - size;
		r->size = (size_t)(size - r->offset);
		range_shrink(r);
	}
}

int write_buffer_truncate(struct write_buffer *b, uint64_t base_size, uint64_t size)
{
	int error = tail_to_range(b, base_size);
	if (error)
		return error;
	write_buffer_cut(b, size);
	b->extend_to = size;
	ASSERT(write_buffer_size(b, base_size) == size);
	return 0;
}

uint64_t write_buffer_size(const struct write_buffer *b, uint64_t base_size)
{
	return end_before_tail(b, base_size) + b->tail.size;
}

uint64_t write_buffer_cost(const struct write_buffer *b)
{
	return b->bytes + (b->count > 1 ? (b->count - 1) * (uint64_t)WRITE_BUFFER_RANGE_COST : 0);
}

bool write_buffer_empty(const struct write_buffer *b)
{
	return !b->count && !b->tail.size && !b->extend_to && b->truncate_to == COMMAND_NO_TRUNCATE;
}

bool write_buffer_pending(const struct write_buffer *b, uint64_t base_size)
{
	return b->count || b->tail.size || b->truncate_to < base_size || b->extend_to > base_size;
}

/* Copies the part of `r` that falls in [offset, offset + size). `r` starts at file offset `at`. */
static void overlay_range(const struct written_range *r, uint64_t at, uint64_t offset,
			  uint8_t *buffer, size_t size)
{
	uint64_t from = at > offset ? at : offset;
	uint64_t to = at + r->size < offset + size ? at + r->size : offset + size;

	if (from < to)
		memcpy(buffer + (from - offset), r->data + (from - at), (size_t)(to - from));
}

/* Lays the changes over `buffer`, which has the base file's `size` bytes from `offset` on. */
void write_buffer_overlay(const struct write_buffer *b, uint64_t base_size, uint64_t offset,
			  void *buffer, size_t size)
{
	uint64_t kept = base_size < b->truncate_to ? base_size : b->truncate_to;
	size_t base_bytes =
		kept <= offset ? 0 : (kept - offset < size ? (size_t)(kept - offset) : size);

	memset((uint8_t *)buffer + base_bytes, 0, size - base_bytes);
	for (uint32_t i = range_find(b, offset);
	     i < b->count && b->ranges[i].offset < offset + size; i++)
		overlay_range(&b->ranges[i], b->ranges[i].offset, offset, buffer, size);
	if (b->tail.size)
		overlay_range(&b->tail, end_before_tail(b, base_size), offset, buffer, size);
}

/* Replays `later` in the order in which a command applies it: truncation, ranges, growth, tail. */
int write_buffer_merge(struct write_buffer *b, uint64_t base_size, struct write_buffer *later)
{
	int error = 0;

	if (later->truncate_to != COMMAND_NO_TRUNCATE) {
		error = tail_to_range(b, base_size);
		write_buffer_cut(b, later->truncate_to);
	}
	for (uint32_t i = 0; i < later->count && !error; i++)
		error = write_buffer_write(b, base_size, later->ranges[i].offset,
					   later->ranges[i].data, later->ranges[i].size);
	if (later->extend_to > b->extend_to && !error) {
		error = tail_to_range(b, base_size);
		b->extend_to = later->extend_to;
	}
	if (!error)
		write_buffer_append(b, later->tail.data, later->tail.size);
	write_buffer_done(later);
	return error;
}
