/* read.h: reads the buckets of a bbolt file, which may be damaged or hostile.
 *
 * The reader maps nothing, and holds only the pages between the root and one leaf. A walk visits
 * each byte of the file at most once. One thread at a time may use a reader.
 *
 * On failure, functions return a negative errno (-EBADMSG for damage) and write one line to the
 * `why` of bolt_open. */
#ifndef TALLY_EXT_ETCD_BOLT_READ_H
#define TALLY_EXT_ETCD_BOLT_READ_H

#include "base/codec.h"
#include "base/error.h"

/* The largest leaf that the reader accepts. A leaf holds up to a few large values. */
#define BOLT_LEAF_BYTES_MAX (128u << 20)

struct bolt;

/* Returns true if `path` is a regular file that begins like a file of bbolt. */
bool bolt_detect(const char *path);
/* Opens a file, and checks its meta pages and its length. Returns -EBUSY if a process has the
 * database open. The reader borrows `path` and `why`. */
int bolt_open(const char *path, struct bolt **out, struct error *why);
/* Frees a reader, which may be NULL. */
void bolt_close(struct bolt *b);

uint64_t bolt_size(const struct bolt *b);
bool bolt_has_digest(const struct bolt *b);
/* Checks the SHA-256 at the end of the file, if there is one. `progress` gets the number of bytes
 * read so far. If it returns an error, the check stops with that error. */
int bolt_verify(struct bolt *b, int (*progress)(void *ctx, uint64_t done_bytes), void *ctx);

/* Calls `fn` for each entry of a bucket, in the order of the keys. The spans are valid during the
 * call, which may start another walk. An error of `fn` ends the walk, and is returned. Otherwise
 * the result is 1, or 0 if the bucket does not exist. */
int bolt_each(struct bolt *b, const char *bucket,
	      int (*fn)(void *ctx, struct span key, struct span value), void *ctx);

/* Writes the line about a damaged file, and returns -EBADMSG. */
int bolt_damaged(const struct bolt *b, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

#endif
