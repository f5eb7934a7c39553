/* codec.h: encodes and decodes little-endian integers and length-prefixed bytes, for all formats.
 *
 * A writer appends to a buffer that grows as needed. A reader is a cursor over borrowed memory.
 *
 * A reader remembers its first error. After a read past the end or reader_fail, every read returns
 * 0 or an empty span. So a decoder checks for errors only once, with reader_done. */
#ifndef TALLY_BASE_CODEC_H
#define TALLY_BASE_CODEC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* A range of borrowed bytes. A span does not own its memory. */
struct span {
	const void *data;
	size_t size;
};
bool span_equal(struct span a, struct span b);
/* Compares two spans in byte order, like memcmp. A prefix sorts before the longer span. */
int span_compare(struct span a, struct span b);

/* Borrows a string, without its terminating NUL. */
static inline struct span span_of_string(const char *text)
{
	return (struct span){text, strlen(text)};
}

static inline bool span_is(struct span s, const char *text)
{
	return span_equal(s, span_of_string(text));
}

/* Returns the bytes from `offset` on, which must not exceed the size. */
static inline struct span span_suffix(struct span s, size_t offset)
{
	return (struct span){(const char *)s.data + offset, s.size - offset};
}

/* Copies the bytes to `to`. Unlike memcpy, it accepts an empty span whose pointer is NULL. */
static inline void span_copy(void *to, struct span from)
{
	if (from.size > 0)
		memcpy(to, from.data, from.size);
}

/* Copies the bytes to `to`, and appends a NUL. `to` needs space for from.size + 1 bytes. */
static inline void span_copy_string(char *to, struct span from)
{
	span_copy(to, from);
	to[from.size] = '\0';
}

struct writer {
	uint8_t *data; /* The writer owns this buffer. It is NULL before the first write. */
	size_t size;
	size_t capacity;
};

/* Borrows all that was written, until the next write. The pointer may be NULL if nothing was. */
static inline struct span span_of_writer(const struct writer *w)
{
	return (struct span){w->data, w->size};
}

/* These functions append a value to the writer's buffer. A zeroed struct writer is ready for use.
 * They abort if memory runs out, so a half-encoded message is never sent. */
void writer_u8(struct writer *w, uint8_t v);
void writer_u16(struct writer *w, uint16_t v);
void writer_u32(struct writer *w, uint32_t v);
void writer_u64(struct writer *w, uint64_t v);
/* Appends a protobuf varint: 7 bits per byte, lowest bits first. */
void writer_varint(struct writer *w, uint64_t v);
void writer_raw(struct writer *w, const void *data, size_t size);
/* Appends formatted text, truncated to 511 bytes, and a newline to the writer's buffer. */
void writer_line(struct writer *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Appends `size` as a u32, and then the bytes. `size` must be below 4 GiB. */
void writer_bytes(struct writer *w, const void *data, size_t size);
void writer_string(struct writer *w, const char *s);
/* Appends `size` uninitialized bytes to the writer's buffer, and returns their address. The caller
 * must fill them before the next call on this writer. */
void *writer_reserve(struct writer *w, size_t size);
/* Returns `size` bytes that were written at `offset`. They are valid until the next write. The
 * span's pointer is never NULL, even if the writer has no buffer yet. */
struct span writer_span(const struct writer *w, size_t offset, size_t size);
/* Overwrites the four bytes at `offset` in the buffer, which must have been written already. */
void writer_patch_u32(struct writer *w, size_t offset, uint32_t v);
/* Empties the writer, but retains its buffer for reuse. */
void writer_clear(struct writer *w);
/* Replaces the writer's content with these bytes, which must be outside its buffer. */
void writer_set(struct writer *w, const void *data, size_t size);
void writer_free(struct writer *w);
/* Overwrites the buffer with zeros, and frees it. Use it for a writer that has held a key. */
void writer_wipe(struct writer *w);

struct reader {
	const uint8_t *data; /* The input bytes, which the reader borrows from its caller. */
	size_t size;
	size_t offset;
	bool failed;
};

struct reader reader_over(const void *data, size_t size);
uint8_t reader_u8(struct reader *r);
uint16_t reader_u16(struct reader *r);
uint32_t reader_u32(struct reader *r);
uint64_t reader_u64(struct reader *r);
/* Reads a protobuf varint. The reader fails if it is longer than 10 bytes. */
uint64_t reader_varint(struct reader *r);
/* Returns the next `size` bytes. The span points into the reader's input. */
struct span reader_raw(struct reader *r, size_t size);
/* Reads a u32 length and that many bytes. The reader fails if the length exceeds `size_max`. */
struct span reader_bytes(struct reader *r, size_t size_max);
/* Reads a u32 length and that many bytes into `out`, as a C string. The reader fails if the bytes
 * contain a NUL, or if the string does not fit into `size` bytes. Returns false if the reader has
 * failed, now or earlier. */
bool reader_text(struct reader *r, char *out, size_t size);
size_t reader_left(const struct reader *r);
void reader_fail(struct reader *r);
/* Returns true if no read failed and all input was consumed. */
bool reader_done(const struct reader *r);

#endif
