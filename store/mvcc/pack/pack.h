/* pack.h: stores a block that has become history as a delta against the block that replaced it.
 *
 * Packing is local to a node. It changes no key in LMDB, and no result of a read. README.md gives
 * the reasons, and entry.h the format. These rules keep every readable block readable:
 *
 * - A block is packed only after it was replaced, and against a base that was current then. So
 *   compaction has no reason to delete a base while a readable revision needs the packed block.
 * - An open file outlives its revision. Compaction spares the bases that such a file needs.
 * - A cut can delete a base. Its sweep first unpacks the blocks that need it.
 * - A base is plain when it is chosen, so chains have no cycles.
 * - A mirror stores blocks ahead of their revision (copy.h), so a base may not be visible yet. No
 *   such block is deleted, and after a crash the mirror stores it again with the same content.
 *
 * Errors are as in mvcc.h. */
#ifndef TALLY_STORE_MVCC_PACK_PACK_H
#define TALLY_STORE_MVCC_PACK_PACK_H

#include "store/mvcc/pack/cache.h"

/* The limit for the weight of a chain. A delta weighs 1, plus 1 for each full PACK_WEIGHT_BYTES. */
#define PACK_CHAIN_MAX 64u
#define PACK_WEIGHT_BYTES 1024u
/* This block number holds a file's chain note (entry.h). */
#define PACK_NOTE_BLOCK UINT32_MAX

/* --- Reading. Any thread may call these functions. --- */

/* Works like backend_find_block, for plain and packed blocks. *out may point into `memory`, and is
 * then valid until `memory` is used again. A damaged or missing base gives -EIO. Unless `slot` is
 * NULL, a packed block is looked up there, as are its bases, and the result is kept there. */
int pack_read(struct backend *b, MDB_txn *txn, const struct block_id *id,
	      const struct pack_slot *slot, struct writer *memory, struct span *out);
/* Returns true if an entry of the `blocks` database is a packed block with a correct checksum. */
bool pack_is_valid(struct span key, struct span value);

/* Returns true if a stored block is a delta, and then gets its base. */
bool pack_base_of(struct backend *b, MDB_txn *txn, const struct stored_block *block,
		  struct block_id *out);

/* --- Finding the successors of deleted files. Only the apply thread calls these functions. --- */

/* Notes a large file that `r` deletes or replaces, with its successor. Call it before `r` enters
 * the index. pack_end_command checks whether the file has another hard link. */
void pack_note_record(struct mvcc *m, const struct record *r);
/* Adds the noted files that are gone to the write buffer. Call it after a command's last record. */
void pack_end_command(struct mvcc *m);

/* --- Only the thread that writes to LMDB may call the functions below. --- */

/* Packs the blocks that a write buffer has replaced, in one transaction. Call it right after the
 * commit of that buffer, before any compaction. Blocks stay unpacked if space is short. An error
 * means that the disk has failed. */
int pack_replaced(struct backend *b, const struct buffer *changes);
/* Stores the blocks of all current files plainly. Salvage needs this, because the loss of a record
 * makes an older version current again. */
int pack_restore_current(struct backend *b);
/* Stores these blocks plainly, in one transaction. Returns -EAGAIN if the disk is full. */
int pack_unpack(struct backend *b, const struct stored_block *blocks, size_t count);

/* The blocks that open files need as bases. A zeroed set is empty. */
struct pack_bases {
	void *tree;
};
/* Rebuilds the set for the versions that are pinned now and older than `compact_rev`. When such a
 * pin with a base is released, committer_unpinned runs. */
int pack_bases_find(struct mvcc *m, uint64_t compact_rev, struct pack_bases *bases);
bool pack_bases_has(const struct pack_bases *bases, const struct block_id *id);
void pack_bases_free(struct pack_bases *bases);

#endif
