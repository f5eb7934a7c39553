/* item.h: the records and blocks in an answer of the feed. item.c has the format.
 *
 * An answer to FEED_FOLLOW has an ITEM_REVISION for each revision that concerns the mirror, and
 * then the revision's records. An answer to FEED_JUMP lists all keys in byte order. Each key is an
 * ITEM_RECORD, or an ITEM_SAME if the mirror has that record already.
 *
 * The blocks of a file follow its record, in rising order. A block is left out if the mirror's
 * version of the file has it. A file with several names has its blocks under only one of them.
 *
 * Any thread may call these functions. */
#ifndef TALLY_EXT_MIRROR_FEED_ITEM_H
#define TALLY_EXT_MIRROR_FEED_ITEM_H

#include "store/command/paths.h"

/* The error for a mirror's data that is damaged, or differs from its upstream's. */
#define FEED_DATA_MISMATCH (-EILSEQ)

enum item_type {
	ITEM_REVISION = 1, /* A revision begins. */
	ITEM_RECORD = 2,   /* A key gets a new record, or a tombstone. */
	ITEM_BLOCK = 3,    /* A block of the last record. Empty data stands for a hole. */
	ITEM_SAME = 4,     /* The mirror has this key's record and blocks already. */
	ITEM_DELTA = 5,    /* Can take the place of an ITEM_BLOCK (deltas.h). */
	ITEM_MESSAGE = 6   /* The message of the current revision, if the mirror asks. */
};

struct item {
	uint8_t type; /* An enum item_type. */
	/* The record of ITEM_RECORD, without sub-revisions. ITEM_SAME sets only its key. */
	struct record record;
	/* In an answer to FEED_JUMP, the checksum of the file (item_digest). In ITEM_DELTA, the
	 * CRC32C of the unpacked block. */
	uint32_t digest;
	uint32_t block;
	uint64_t base_ino; /* The inode number of the file that ITEM_DELTA builds on. */
	/* The bytes of ITEM_BLOCK, ITEM_DELTA or ITEM_MESSAGE, or the author of ITEM_REVISION. */
	struct span data;
	uint64_t revision;
	int64_t time_ns;
};

void item_encode(struct writer *w, const struct item *i);
/* Decodes the next item, whose spans point into the reader's input. Returns false if the item is
 * malformed, or has a record that a mirror with these paths must not store. */
bool item_decode(struct reader *r, const struct mirror_paths *paths, struct item *out);

/* Returns a record as a mirror with these paths sees it. An ancestor directory of the paths keeps
 * its owner, mode and ACL, but nothing that reveals its other children. The result borrows from `r`
 * and from `scratch`. */
struct record item_view(const struct mirror_paths *paths, const struct record *r,
			struct writer *scratch);

enum digest_mode { DIGEST_TRUST_BLOCKS, DIGEST_VERIFY_BLOCKS };
/* Computes the checksum of a record and its blocks, which is the same on all nodes. `view` comes
 * from item_view. DIGEST_VERIFY_BLOCKS reads each block, and a damaged one gives -EIO. */
int item_digest(struct mvcc *m, const struct record *view, enum digest_mode mode, uint32_t *out);
/* These two functions compute the checksum of item_digest step by step: first over the record, and
 * then over the CRC32C of each block. */
uint32_t item_digest_begin(const struct record *view);
uint32_t item_digest_add(uint32_t digest, uint32_t block_crc);

#endif
