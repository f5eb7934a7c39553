/* cost.h: how many bytes of LMDB's file a record or a block takes.
 *
 * The figures follow LMDB's layout with pages of 4 KiB, but are constants. Apply decides by them,
 * so they must be the same on all nodes, and can change only with the format. */
#ifndef TALLY_STORE_MVCC_COST_H
#define TALLY_STORE_MVCC_COST_H

#include "store/mvcc/mvcc.h"

/* Each cost is a multiple of this. */
#define COST_UNIT 8u

/* A record with so many bytes of key, extended attributes and data in it. */
uint64_t cost_of_record(uint64_t bytes);
/* One value of LMDB: an encoded record, or a block. A hole has 0 bytes. */
uint64_t cost_of_entry(uint64_t value_bytes);
/* All blocks that so many bytes fill. */
uint64_t cost_of_blocks(uint64_t bytes);

/* What format 4 stores for `r` under a key of this size, without blocks. */
uint64_t cost_of_name(const struct record *r, size_t key_size);
/* The blocks of its extended attributes in format 4, and those of its content. Holes count. */
uint64_t cost_of_xattrs(const struct record *r);
uint64_t cost_of_content(const struct record *r);

/* What a live key or file counts towards the quota. All fields are 0 if there is none. */
struct cost_live {
	uint64_t ino;
	uint32_t names; /* of the file */
	bool directory;
	uint64_t name;    /* the record under this key: at least MVCC_KEY_COST */
	uint64_t xattrs;  /* the blocks of the extended attributes, which all names share */
	uint64_t content; /* the blocks of the content, which all names share */
};
/* Any thread. */
struct cost_live cost_at_key(struct mvcc *m, struct span key);
struct cost_live cost_at_inode(struct mvcc *m, uint64_t ino);
/* The sum of `name` over the live keys below a directory. The count stops once it exceeds
 * `most`. */
uint64_t cost_below(struct mvcc *m, struct span dir, uint64_t most);

#endif
