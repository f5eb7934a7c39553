/* hash.h: a running hash of all changes to the store, which detects replicas that have diverged.
 *
 * The hash chains each record, block, metadata value, staged chunk and compact revision in apply
 * order. Nodes that applied the same entries have the same hash, whatever each has physically
 * deleted. Data enters the hash through its CRC32C, which LMDB's entries need anyway. So a
 * difference is missed with a probability of 2^-32. */
#ifndef TALLY_STORE_MVCC_HASH_H
#define TALLY_STORE_MVCC_HASH_H

#include "store/mvcc/buffer.h"

struct hash_point {
	uint64_t index;
	uint64_t hash;
};

/* The store remembers its hash for each of the last HASH_RECENT log entries, and for samples of
 * older entries. A zeroed struct hash_points is empty. */
#define HASH_RECENT 1024u
#define HASH_COARSE 64u
struct hash_points {
	struct hash_point recent[HASH_RECENT];
	/* The store's hashes at recent log indexes that are multiples of MVCC_HASH_STEP. */
	struct hash_point coarse[HASH_COARSE];
	/* The store's hashes at log indexes that are multiples of the larger MVCC_HASH_STRIDE,
	 * which reach further back. */
	struct hash_point coarser[HASH_COARSE];
};

void hash_points_add(struct hash_points *p, struct hash_point point);
/* Looks up the store's hash at a log index, in three rings of increasingly sparse samples. Returns
 * -ENOENT if that hash is not remembered. */
int hash_points_find(const struct hash_points *p, uint64_t index, uint64_t *out);

uint64_t hash_record(uint64_t hash, const struct buffer_record *r);
uint64_t hash_block(uint64_t hash, const struct block_id *id, uint32_t crc);
uint64_t hash_meta(uint64_t hash, struct span name, struct span value);
uint64_t hash_stage(uint64_t hash, const struct stage_id *id, uint32_t chunk, struct span data);
uint64_t hash_stage_drop(uint64_t hash, const struct stage_id *id);
uint64_t hash_compact_revision(uint64_t hash, uint64_t compact_rev);

#endif
