/* entry.h: the format of a packed block. Only the files of this folder include this header.
 *
 * A packed block keeps its LMDB key, which ends in the CRC32C of its content. A value that matches
 * this CRC is plain. Any other value must have this format, with little-endian integers:
 *
 *   u8    weight    of the heaviest chain that leads to the base through this block; 0 without base
 *   u64   ino       of the base, which has the same block number; 0 without base
 *   u64   main      the revision of the base; 0 without base
 *         delta     as in base/delta.h
 *   u32   checksum  as backend_put_checked writes it
 *
 * The weight tells how long the chain is when the base gets packed in turn. Within one file, the
 * version before the base has that weight. A file that holds bases for another file gets a chain
 * note instead. This is a plain block with the number PACK_NOTE_BLOCK, and one byte: the highest
 * weight that has reached the file. It applies to the blocks that are not newer than the note. */
#ifndef TALLY_STORE_MVCC_PACK_ENTRY_H
#define TALLY_STORE_MVCC_PACK_ENTRY_H

#include "store/mvcc/pack/pack.h"

#define PACKED_HEAD_BYTES 17u
#define PACKED_OVERHEAD_BYTES (PACKED_HEAD_BYTES + 4u)
/* The largest packed value of a block with this much content. Less gain does not pay. */
#define PACKED_BYTES_MAX(content_bytes) ((content_bytes) / 4 * 3)

struct packed {
	uint8_t weight;
	struct block_id base; /* base.main is 0 if the block is only compressed. */
	struct span delta;
};

bool entry_is_plain(const struct block_entry *e);
/* Returns false if the entry is plain or damaged. out->delta points into the entry. */
bool entry_decode(const struct block_entry *e, struct packed *out);
/* Appends the value of a packed block with this LMDB key. */
void entry_encode(const struct packed *p, const uint8_t *key, struct writer *w);
/* Finds the base of a packed block. Returns -ENOENT if exactly that version is missing. */
int entry_find_base(struct backend *b, MDB_txn *txn, const struct packed *p,
		    struct block_entry *out);

#endif
