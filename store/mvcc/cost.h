/* cost.h: estimates how many bytes a record or block takes in the LMDB file. This is its "cost",
 * which quotas count.
 *
 * The estimates follow LMDB's layout with pages of COST_PAGE_BYTES. Whether a command succeeds at
 * apply depends on them, so they must be equal on all nodes, and can change only with the format
 * version. */
#ifndef TALLY_STORE_MVCC_COST_H
#define TALLY_STORE_MVCC_COST_H

#include "store/mvcc/mvcc.h"

/* The page size of each new LMDB file, whatever the kernel's page size is. */
#define COST_PAGE_BYTES 4096u
/* Every size that this header's functions return is a multiple of this many bytes. */
#define COST_UNIT 8u

/* Returns the LMDB space for a record whose key, extended attributes and inline data total
 * `bytes`. */
uint64_t cost_of_record(uint64_t bytes);
/* Returns the LMDB space for one value, which is an encoded record or a block. Pass 0 for a
 * hole. */
uint64_t cost_of_entry(uint64_t value_bytes);
/* Returns the LMDB space for all blocks that `bytes` of data need. */
uint64_t cost_of_blocks(uint64_t bytes);

/* Returns the LMDB space for the record `r` in version 4 of the store format, under a key of
 * `key_size` bytes. Blocks are not included. */
uint64_t cost_of_name(const struct record *r, size_t key_size);
/* These functions return the LMDB space for the blocks of a record's extended attributes (in
 * version 4 of the store format) and of its content. Holes count like data. */
uint64_t cost_of_xattrs(const struct record *r);
uint64_t cost_of_content(const struct record *r);

/* The bytes that the current version of a key and its file count towards the quota. All fields are
 * 0 if the key does not exist. */
struct cost_live {
	uint64_t ino;
	uint32_t names; /* The number of hard links to the file. */
	bool directory;
	uint64_t name; /* The space for this key's record, which is at least MVCC_KEY_COST. */
	/* The space for the blocks of the extended attributes, which all hard links share. */
	uint64_t xattrs;
	/* The space for the blocks of the content, which all hard links share. */
	uint64_t content;
};
/* These functions return the bytes that the current version of a key or inode counts towards the
 * quota. Any thread may call them. */
/* The key's inode number `ino` only speeds up the search, and may be 0 or wrong. */
struct cost_live cost_at_key(struct mvcc *m, struct span key, uint64_t ino);
struct cost_live cost_at_inode(struct mvcc *m, uint64_t ino);
/* Returns the LMDB space for the records of all keys that currently exist below a directory,
 * without their blocks. Counting stops once the sum exceeds `most`. */
uint64_t cost_below(struct mvcc *m, struct span dir, uint64_t most);

#define COST_SURVEY_TOP 5u

struct cost_share {
	/* The path, which may be deleted. It is empty for a deleted file whose name is unknown. */
	struct span key;
	bool directory; /* If true, `bytes` is the sum for the files directly in this directory. */
	uint64_t bytes;
};

/* Estimates which paths take the most space, with their history. Calls `fn` for the
 * COST_SURVEY_TOP largest files, and then for as many directories below the root, largest first.
 * The share is valid only during the callback.
 *
 * The survey reads at most 16,384 records and the keys of 262,144 blocks, whatever the store holds.
 * It omits the write buffers. Any thread may call it. Errors are those of mvcc.h. */
int cost_survey(struct mvcc *m, void (*fn)(void *ctx, const struct cost_share *share), void *ctx);

#endif
