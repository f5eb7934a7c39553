/* write.h: writes a new file of bbolt (format.h) in one pass, with a fixed amount of memory.
 *
 * The caller gives the buckets in the order of their names, and the keys of each bucket in order.
 * A writer remembers its first error, and then writes nothing more. */
#ifndef TALLY_EXT_ETCD_BOLT_WRITE_H
#define TALLY_EXT_ETCD_BOLT_WRITE_H

#include "base/codec.h"

#define BOLT_WRITE_PAGE_BYTES 4096u
#define BOLT_WRITE_KEY_MAX 511u
#define BOLT_WRITE_VALUE_MAX (INT32_MAX - 2 * BOLT_WRITE_PAGE_BYTES)
#define BOLT_WRITE_LEVELS 24u

/* The elements that wait for their page, on one level of a tree. */
struct bolt_level {
	struct writer elements; /* Each element is a key and a value, both with their lengths. */
	uint32_t count;
	size_t bytes; /* The space that the elements take in a page. */
};

struct bolt_writer {
	int fd;
	int error;      /* The first error, as a negative errno. */
	uint64_t size;  /* The size of the file so far, including `output`. */
	size_t pending; /* The number of bytes that bolt_put_more must still get. */
	struct writer output;
	struct bolt_level levels[BOLT_WRITE_LEVELS]; /* Level 0 holds the leaves. */
	uint32_t leaf_flags;
	const char *bucket;    /* The name of the current bucket, or NULL. */
	struct writer buckets; /* The name and the root page of each finished bucket. */
};

/* Begins to write to an empty file, which stays the caller's. */
void bolt_write_begin(struct bolt_writer *w, int fd);
/* Ends the current bucket, and begins the next. The writer borrows the name. */
void bolt_write_bucket(struct bolt_writer *w, const char *name);
/* Adds a key of 1 to BOLT_WRITE_KEY_MAX bytes to the current bucket. An entry that is larger than a
 * page gets a leaf of its own. */
void bolt_put(struct bolt_writer *w, struct span key, struct span value);
/* Adds a key whose value follows in pieces, through bolt_put_more. The key gets a page of its own.
 * A size above BOLT_WRITE_VALUE_MAX is the error -EFBIG. */
void bolt_put_begin(struct bolt_writer *w, struct span key, uint64_t value_size);
void bolt_put_more(struct bolt_writer *w, struct span piece);
/* Completes the file unless w->error is set, and frees the writer's memory. The file is not synced.
 * Returns w->error, which the caller may set to abandon the file. */
int bolt_write_end(struct bolt_writer *w);

#endif
