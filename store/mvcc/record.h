/* record.h: encodes and decodes records for LMDB and the write buffer. record.c describes the
 * format. */
#ifndef TALLY_STORE_MVCC_RECORD_H
#define TALLY_STORE_MVCC_RECORD_H

#include "store/mvcc/mvcc.h"

/* This flag says that a record's extended attributes are stored in blocks (xattr_blocks.c). Only
 * encoded records carry it. Decoding such a record yields the size of the attributes, but not their
 * data. */
#define RECORD_XATTRS_IN_BLOCKS 0x80u
/* This flag says that an encoded record has the field `lease` or `implicit_entries`. */
#define RECORD_EXTENDED 0x40u
/* This flag says that an encoded record has its revision's message. It needs format 9. */
#define RECORD_MESSAGE 0x20u
/* This flag marks a record that a cut has emptied (cut/sweep_records.c). It needs format 10. */
#define RECORD_HOLLOW 0x10u

/* Returns true if the file's content is stored in its record rather than in blocks. */
static inline bool record_inline(const struct record *r)
{
	return r->data.size > 0 || r->size <= MVCC_INLINE_MAX;
}

size_t record_bytes(const struct record *r);
/* Encodes a record into record_bytes(r) bytes. The time stays 0 until record_stamp sets it. */
void record_encode(const struct record *r, void *bytes);
/* Appends the author (the node and user that made the change) and the message to the encoding of
 * `r`. `bytes` must have space for another record_commit_bytes. */
void record_set_commit(const struct record *r, void *bytes, struct span author,
		       struct span message);
size_t record_commit_bytes(struct span author, struct span message);
/* Reads from an encoded record when its revision was made, and by which node and user. Returns -EIO
 * if the record is malformed. */
int record_commit(struct span bytes, struct mvcc_commit *out);
/* Writes the command's time into an encoded record. */
void record_stamp(void *bytes, int64_t time_ns);
/* Decodes a record, whose spans then point into `bytes`. The fields `stored` and `memory` stay
 * zero. Returns -EIO if the record is malformed. */
int record_decode(struct span bytes, struct record *out);

/* The fields of a record that scans need. record_peek reads them without decoding the rest. */
struct record_outline {
	struct span key;
	uint64_t ino;
	uint64_t size;
	int64_t time_ns;
	uint64_t created_main;
	uint32_t mode;
	uint32_t uid;
	uint32_t nlink;
	/* The total size of the key, extended attributes and data inside the record. */
	uint32_t inline_bytes;
	/* The size of the extended attributes if they are stored in blocks, or else 0. */
	uint32_t xattr_block_bytes;
	uint8_t flags;
};
int record_peek(struct span bytes, struct record_outline *out);
/* Returns true if the record's content or extended attributes are stored in blocks. */
bool record_has_blocks(const struct record_outline *r);
/* Appends the record with RECORD_HOLLOW, and without its content, size and extended attributes.
 * Returns -EIO if the record is malformed. */
int record_make_hollow(struct span bytes, struct writer *out);
/* Appends the record without its revision's message. Returns -EIO if the record is malformed. */
int record_drop_message(struct span bytes, struct writer *out);

#endif
