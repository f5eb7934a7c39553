/* restore.c: after a salvage has dropped corrupt records, older versions become current again.
 * Their blocks may be deltas ("packed") against blocks of the lost versions, which compaction could
 * delete. So this file rewrites them in full. A sweep needs the same for the bases that it
 * deletes. */
#include "store/mvcc/index.h"
#include "store/mvcc/pack/entry.h"

struct restorer {
	struct backend *b;
	struct index index;
	struct writer memory;
};

static int restore_index(void *ctx, struct rev rev, struct span bytes)
{
	struct restorer *r = ctx;
	struct record_outline outline;
	if (rev.sub <= MARK_SUB && record_peek(bytes, &outline) == 0)
		index_put_record(&r->index, rev, &outline);
	return 0;
}

/* Rewrites a packed block in full. A block that can't be read stays as it is. */
static int restore_block(struct restorer *r, MDB_txn *txn, const struct block_id *id)
{
	uint8_t key[BLOCK_KEY_BYTES];
	struct block_entry e;
	struct packed p;
	struct span content;
	if (backend_find_block_entry(r->b, txn, id, &e) || !entry_decode(&e, &p) ||
	    pack_read(r->b, txn, id, NULL, &r->memory, &content))
		return 0;
	backend_block_key(key, &e.block.id, e.block.crc);
	return backend_fill_put(txn, r->b->blocks, (struct span){key, sizeof key}, content);
}

/* Rewrites the packed blocks of a file's newest version in full, in one transaction. */
static int restore_file(struct restorer *r, const struct index_node *n)
{
	struct mark one;
	size_t count;
	MDB_txn *txn;
	const struct mark *marks = index_marks(n, &one, &count);
	struct block_id id = {.ino = n->ino, .main = marks[count - 1].main};
	int error = backend_fill_begin(r->b, &txn);
	if (error)
		return error;
	for (; !error && (uint64_t)id.block * MVCC_BLOCK_BYTES < n->size; id.block++)
		error = restore_block(r, txn, &id);
	if (!error)
		return backend_fill_commit(txn);
	backend_fill_abort(txn);
	return error;
}

int pack_unpack(struct backend *b, const struct stored_block *blocks, size_t count)
{
	struct restorer r = {.b = b};
	MDB_txn *txn;
	int error = count > 0 ? backend_fill_begin(b, &txn) : 0;
	if (error || count == 0)
		return error;
	for (size_t i = 0; i < count && !error; i++)
		error = restore_block(&r, txn, &blocks[i].id);
	writer_free(&r.memory);
	return backend_write_end(b, txn, -error);
}

int pack_restore_current(struct backend *b)
{
	struct restorer r = {.b = b};
	const struct index_node *n;
	int error = backend_each_record(b, restore_index, &r);
	for (struct index_cursor c = index_seek(&r.index, (struct span){"", 0});
	     !error && (n = index_at(&c)); index_next(&c))
		if (index_node_live(n) && n->size > MVCC_INLINE_MAX)
			error = restore_file(&r, n);
	index_free(&r.index);
	writer_free(&r.memory);
	return error;
}
