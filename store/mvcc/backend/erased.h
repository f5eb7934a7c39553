/* erased.h: finds the entries in an LMDB commit that no readable revision needs. Private to
 * store/mvcc.
 *
 * LMDB has such entries until compaction reaches them, and while an open file pins them. The rules
 * are those of compact.h, but they need only a read transaction, and ignore pins. */
#ifndef TALLY_STORE_MVCC_BACKEND_ERASED_H
#define TALLY_STORE_MVCC_BACKEND_ERASED_H

#include "store/mvcc/backend/backend.h"

struct erased {
	/* The caller sets the first four fields, and zeroes the others. */
	struct backend *backend;
	MDB_txn *txn;
	uint64_t compact_rev;  /* The compact revision of the commit that `txn` reads. */
	bool with_records;     /* If this is false, no record counts as erased, which is faster. */
	struct writer records; /* The erased records, as a sorted array of struct rev. */
	struct writer inodes;  /* The inode numbers of all other records, as a sorted array. */
};

/* Scans the records. Returns 0 or an error of mvcc.h. Always call erased_done afterwards. */
int erased_find(struct erased *e);
void erased_done(struct erased *e);

bool erased_has_record(const struct erased *e, struct rev rev);
/* Returns true if no record of this inode remains, apart from tombstones. */
bool erased_has_inode(const struct erased *e, uint64_t ino);
bool erased_has_block(const struct erased *e, const struct block_id *id);

#endif
