/* Stores orphan blocks, which belong to files that have no record yet, as during the upload of a
 * directory tree. The caller must keep the compact revision from passing the revision of such a
 * block, because an older block without a record counts as garbage (backend/erased.h). */
#include "base/assertion.h"
#include "store/mvcc/internal.h"

#include <errno.h>

/* The block is stored under the current revision, not the next one. Otherwise a snapshot could
 * contain a block that is newer than the snapshot's revision, which is invalid. */
void mvcc_put_orphan_block(struct mvcc *m, uint64_t ino, uint32_t block, struct span data)
{
	ASSERT(mvcc_is_writer(m));
	ASSERT(data.size <= MVCC_BLOCK_BYTES);
	const struct block_id id = {.ino = ino, .block = block, .main = m->state.revision};
	m->state.hash =
		hash_block(m->state.hash, &id, buffer_put_block(m->active, &id, data, NULL));
}

void mvcc_drop_orphan_blocks(struct mvcc *m, uint64_t from, uint64_t end)
{
	ASSERT(mvcc_is_writer(m));
	if (from == end) /* [from, end) are inode numbers. */
		return;
	writer_u64(&m->active->dropped, from);
	writer_u64(&m->active->dropped, end);
}

static int find_orphan_block(struct mvcc *m, MDB_txn *txn, uint64_t ino, uint32_t block)
{
	const struct block_id id = {.ino = ino, .block = block, .main = m->state.revision};
	uint64_t main;
	if (buffer_find_block_main(m->active, &id, &main) ||
	    (m->committing && buffer_find_block_main(m->committing, &id, &main)))
		return 0;
	return backend_find_block_main(m->backend, txn, &id, &main);
}

/* Blocks are stored in order without gaps, so a binary search finds the first missing one. */
int mvcc_count_orphan_blocks(struct mvcc *m, uint64_t ino, uint32_t most, uint32_t *out)
{
	uint32_t least = 0;
	MDB_txn *txn = NULL;
	mvcc_lock_shared(m);
	int error = backend_begin(m->backend, &txn);
	while (!error && least < most) {
		uint32_t middle = least + (most - least) / 2;
		int found = find_orphan_block(m, txn, ino, middle);
		if (found == 0)
			least = middle + 1;
		else if (found == -ENOENT)
			most = middle;
		else
			error = found;
	}
	if (txn)
		backend_end(m->backend, txn);
	mvcc_unlock_shared(m);
	if (!error)
		*out = least;
	return error;
}
