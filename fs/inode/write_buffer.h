/* write_buffer.h: the dirty data of a file, which becomes the content of a COMMAND_WRITE.
 *
 * A buffer is applied in four steps: truncate to `truncate_to`, write the ranges, extend with zeros
 * to `extend_to`, and append the O_APPEND data (the tail). Any sequence of writes and truncations
 * reduces to these steps. `base_size` is always the size of the underlying file.
 *
 * The caller does the locking. The process aborts if memory runs out. */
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
	uint64_t truncate_to; /* The size to truncate to first, or COMMAND_NO_TRUNCATE. */
	uint64_t extend_to;
	/* The ranges are sorted by offset. They neither overlap nor touch. */
	struct written_range *ranges;
	uint32_t count;
	uint32_t capacity;
	/* The O_APPEND data. It goes to wherever the file ends at commit time. */
	struct written_range tail;
	uint64_t bytes; /* The total size of the buffered byte ranges and of the O_APPEND data. */
};

void write_buffer_init(struct write_buffer *b);
void write_buffer_done(struct write_buffer *b);
/* Buffers a write. Returns -EFBIG and writes nothing if one command can't hold that many ranges. */
int write_buffer_write(struct write_buffer *b, uint64_t base_size, uint64_t offset,
		       const void *data, size_t size);
void write_buffer_append(struct write_buffer *b, const void *data, size_t size);
/* Buffers a truncation or extension to `size`. Fails as write_buffer_write does. */
int write_buffer_truncate(struct write_buffer *b, uint64_t base_size, uint64_t size);
/* Returns how much the buffer counts against the memory budget: its bytes, plus
 * WRITE_BUFFER_RANGE_COST for each range but the first. The real memory use is at most twice the
 * charge, plus 512 bytes. */
uint64_t write_buffer_cost(const struct write_buffer *b);
/* Returns whether the buffer holds no write and no truncation. */
bool write_buffer_empty(const struct write_buffer *b);
/* Returns the size that a file of `base_size` has after the buffer is applied. */
uint64_t write_buffer_size(const struct write_buffer *b, uint64_t base_size);
/* Returns whether the buffer would change a file of `base_size`. */
bool write_buffer_pending(const struct write_buffer *b, uint64_t base_size);
/* Applies the buffered changes to `buffer`, which holds the underlying file's bytes at [offset,
 * offset + size). That range must end at or before write_buffer_size. */
void write_buffer_overlay(const struct write_buffer *b, uint64_t base_size, uint64_t offset,
			  void *buffer, size_t size);
/* Applies the changes in `later` on top of `b`, and empties `later`. */
int write_buffer_merge(struct write_buffer *b, uint64_t base_size, struct write_buffer *later);

#endif
