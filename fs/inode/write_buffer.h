/* write_buffer.h: what was written to a file here and is not published yet: the content part of a
 * COMMAND_WRITE.
 *
 * Applied to a file it means, in this order: cut to truncate_to, lay the ranges over it, grow with
 * zeros to extend_to, append the tail. Any sequence of writes and truncations reduces to that.
 * `base_size` is the size of the file below. Pure; the caller locks. The process ends if memory
 * runs out. */
#ifndef TALLY_FS_INODE_WRITE_BUFFER_H
#define TALLY_FS_INODE_WRITE_BUFFER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WRITE_BUFFER_RANGE_COST 128u

struct written_range {
	uint64_t offset;
	size_t size;
	size_t capacity;
	uint8_t *data;
};

struct write_buffer {
	uint64_t truncate_to; /* COMMAND_NO_TRUNCATE: no cut */
	uint64_t extend_to;
	struct written_range *ranges; /* by offset; they neither overlap nor touch */
	uint32_t count;
	uint32_t capacity;
	struct written_range tail; /* appended wherever the end is at commit */
	uint64_t bytes;            /* held in ranges and tail */
};

void write_buffer_init(struct write_buffer *d);
void write_buffer_done(struct write_buffer *d);
/* -EFBIG when the ranges are too many for one command; nothing is written then. */
int write_buffer_write(struct write_buffer *d, uint64_t base_size, uint64_t offset,
		       const void *data, size_t size);
void write_buffer_append(struct write_buffer *d, const void *data, size_t size);
int write_buffer_truncate(struct write_buffer *d, uint64_t base_size, uint64_t size);
/* What its user is charged: the bytes, and WRITE_BUFFER_RANGE_COST for each range but the first.
 * The buffer takes at most twice as much memory, and 512 bytes. */
uint64_t write_buffer_cost(const struct write_buffer *d);
/* Nothing was written or cut. */
bool write_buffer_empty(const struct write_buffer *d);
/* The size that a file of base_size has after this. */
uint64_t write_buffer_size(const struct write_buffer *d, uint64_t base_size);
/* Would it change a file of base_size? */
bool write_buffer_pending(const struct write_buffer *d, uint64_t base_size);
/* `buffer` holds bytes [offset, offset + size) of the file below as far as that goes; they become
 * those of the result, of which all must lie below write_buffer_size. */
void write_buffer_overlay(const struct write_buffer *d, uint64_t base_size, uint64_t offset,
			  void *buffer, size_t size);
/* Adds what a later one holds, which is emptied. */
int write_buffer_merge(struct write_buffer *d, uint64_t base_size, struct write_buffer *later);

#endif
