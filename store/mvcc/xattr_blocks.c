/* Stores large extended attributes in blocks of their inode, from version 4 of the store format on.
 *
 * A record is stored again for each hard link, each rename, and each change in a directory. A block
 * is stored only when it changes, so attributes take less space in blocks than in the record.
 * Attributes use the highest block numbers, which file content never reaches. Compaction and
 * snapshots treat these blocks like content. */
#include "base/assertion.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* Returns true if the stored block already has the content `wanted`. A missing block counts as a
 * hole, because compaction may delete holes at any time. */
static bool xattr_block_equals(struct mvcc *m, const struct block_id *id, struct span wanted)
{
	struct span stored = {0};
	MDB_txn *txn;
	if (buffer_find_block(m->active, id, &stored))
		return span_equal(stored, wanted);
	if (m->committing && buffer_find_block(m->committing, id, &stored))
		return span_equal(stored, wanted);
	/* Abort if LMDB cannot be read, since a guess could make this replica diverge. After a
	 * restart, the command is applied again from the log. */
	if (backend_begin(m->backend, &txn))
		abort_because("the store cannot be read; check the disk, and start again");
	/* A damaged block counts as different, so it is replaced. On a member, the hash check then
	 * reports a divergence. An abort would instead repeat at every start. */
	int error = backend_find_block(m->backend, txn, id, &stored);
	bool same = (!error || error == -ENOENT) && span_equal(stored, wanted);
	backend_end(m->backend, txn);
	return same;
}

/* Returns true if the xattrs are in blocks. Unused blocks become holes, which clears old ones. */
bool xattr_blocks_put(struct mvcc *m, const struct record *r)
{
	if (r->flags & RECORD_TOMBSTONE || m->state.format == FORMAT_AUTHORS)
		return false;
	bool in_blocks = r->xattrs.size > MVCC_XATTRS_INLINE_MAX;
	const struct index_node *before = ino_index_find(&m->index.inodes, r->ino);
	if (!in_blocks && !(before && before->xattrs_cost > 0))
		return false;
	/* On a mirror (`sparse`), a file can leave the mirrored paths and return. Compaction
	 * deletes its earlier blocks, so they must all be written again. */
	const bool returns = m->sparse && !before;
	struct reader in = reader_over(r->xattrs.data, in_blocks ? r->xattrs.size : 0);
	for (uint32_t i = 0; i < XATTR_BLOCKS; i++) {
		const struct block_id id = {.ino = r->ino,
					    .block = XATTR_BLOCK_FIRST + i,
					    .main = mvcc_next_revision(m)};
		const struct span data = reader_raw(&in, MIN(reader_left(&in), MVCC_BLOCK_BYTES));
		if (returns || !xattr_block_equals(m, &id, data))
			mvcc_put_block(m, id.ino, id.block, data);
	}
	ASSERT(reader_left(&in) == 0);
	return in_blocks;
}

int xattr_blocks_read(struct mvcc *m, const struct record *r, void *to)
{
	const uint64_t offset = (uint64_t)XATTR_BLOCK_FIRST * MVCC_BLOCK_BYTES;
	struct record blocks = {.key = r->key, .ino = r->ino, .stored = r->stored};
	blocks.size = offset + r->xattrs.size;
	ssize_t got = mvcc_read(m, &blocks, offset, to, r->xattrs.size);
	ASSERT(got < 0 || (size_t)got == r->xattrs.size);
	return got < 0 ? (int)got : 0;
}
