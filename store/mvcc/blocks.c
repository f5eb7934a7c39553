/* Stores and reads the content of files. A small file is stored in its record. A large file is
 * stored in blocks, each under the revision that changed it. A record's `hold` is its pin, which
 * keeps compaction from deleting those blocks. */
#include "base/assertion.h"
#include "base/crc32c.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <limits.h>
#include <string.h>

/* The number of file blocks that are read under one acquisition of the store's lock, and in one
 * LMDB transaction. */
#define BATCH_BLOCKS 32u

void mvcc_put_block(struct mvcc *m, uint64_t ino, uint32_t block, struct span data)
{
	ASSERT(mvcc_is_writer(m));
	ASSERT(data.size <= MVCC_BLOCK_BYTES);
	const struct block_id id = {.ino = ino, .block = block, .main = mvcc_next_revision(m)};
	m->state.hash =
		hash_block(m->state.hash, &id, buffer_put_block(m->active, &id, data, m->borrowed));
}

/* An unchanged block is not stored again, but is hashed alike, because other nodes may store it. */
void mvcc_keep_block(struct mvcc *m, uint64_t ino, uint32_t block, struct span data)
{
	ASSERT(mvcc_is_writer(m));
	const struct block_id id = {.ino = ino, .block = block, .main = mvcc_next_revision(m)};
	m->state.hash = hash_block(m->state.hash, &id, crc32c(0, data.data, data.size));
}

/* The part of a read request that falls into one block. */
struct piece {
	uint32_t block;
	size_t from; /* The offset of the requested bytes within the block. */
	size_t size;
	uint8_t *to;
};

static struct piece piece_at(uint64_t offset, uint8_t *to, size_t size)
{
	struct piece p = {.block = (uint32_t)(offset / MVCC_BLOCK_BYTES),
			  .from = offset % MVCC_BLOCK_BYTES,
			  .to = to};
	p.size = MVCC_BLOCK_BYTES - p.from < size ? MVCC_BLOCK_BYTES - p.from : size;
	return p;
}

/* Copies the requested part of a block. Bytes beyond the block's stored content read as zeros. */
static void piece_fill(const struct piece *p, struct span content)
{
	ASSERT(p->from + p->size <= MVCC_BLOCK_BYTES);
	size_t there = content.size > p->from ? content.size - p->from : 0;
	if (there > p->size)
		there = p->size;
	if (there > 0)
		memcpy(p->to, (const uint8_t *)content.data + p->from, there);
	memset(p->to + there, 0, p->size - there);
}

/* Serves the parts of a read request whose blocks are in the in-memory write buffers. Moves the
 * parts that need LMDB to the front of the array, and returns their number. */
static size_t fill_buffered(const struct mvcc *m, const struct record *r, struct piece *pieces,
			    size_t count)
{
	size_t left = 0;
	for (size_t i = 0; i < count; i++) {
		struct block_id id = {
			.ino = r->ino, .block = pieces[i].block, .main = r->stored.main};
		struct span content;
		if (buffer_find_block(m->active, &id, &content) ||
		    (m->committing && buffer_find_block(m->committing, &id, &content)))
			piece_fill(&pieces[i], content);
		else
			pieces[left++] = pieces[i];
	}
	return left;
}

/* Serves the remaining parts of a read from LMDB. A missing block is a hole, and reads as zeros. */
static int fill_stored(struct mvcc *m, struct backend *b, MDB_txn *txn, const struct record *r,
		       const struct piece *pieces, size_t count)
{
	struct writer memory = {0};
	int error = 0;
	for (size_t i = 0; i < count && !error; i++) {
		struct block_id id = {
			.ino = r->ino, .block = pieces[i].block, .main = r->stored.main};
		struct span content = {0};
		const struct pack_slot slot = pack_cache_slot(&m->unpacked, r->key, id.block);
		error = pack_read(b, txn, &id, &slot, &memory, &content);
		if (error == -ENOENT)
			error = 0;
		if (!error)
			piece_fill(&pieces[i], content);
	}
	if (memory.size > 0) /* A delta was unpacked into the cache, so free that later. */
		committer_trim_later(m);
	writer_free(&memory);
	return error;
}

/* Reads up to BATCH_BLOCKS blocks of a file. Returns the byte count or a negative errno. */
static ssize_t read_batch(struct mvcc *m, const struct record *r, uint64_t offset, uint8_t *to,
			  size_t size)
{
	struct piece pieces[BATCH_BLOCKS];
	size_t count = 0, done = 0;
	for (; count < BATCH_BLOCKS && done < size; done += pieces[count++].size)
		pieces[count] = piece_at(offset + done, to + done, size - done);

	MDB_txn *txn = NULL;
	mvcc_lock_shared(m);
	if (r->hold && pin_is_revoked(r->hold)) { /* This version's blocks may be gone. */
		mvcc_unlock_shared(m);
		return -ESTALE;
	}
	struct backend *b = m->backend;
	count = fill_buffered(m, r, pieces, count);
	int error = count > 0 ? backend_begin(b, &txn) : 0;
	mvcc_unlock_shared(m);
	if (txn) {
		error = fill_stored(m, b, txn, r, pieces, count);
		backend_end(b, txn);
	}
	return error ? error : (ssize_t)done;
}

ssize_t mvcc_read(struct mvcc *m, const struct record *r, uint64_t offset, void *buffer,
		  size_t size)
{
	if (offset >= r->size)
		return 0;
	if (size > r->size - offset)
		size = r->size - offset;
	if (size > SSIZE_MAX)
		size = SSIZE_MAX;
	if (record_inline(r)) {
		if (r->data.size < r->size)
			return -EIO;
		memcpy(buffer, (const uint8_t *)r->data.data + offset, size);
		return (ssize_t)size;
	}
	for (size_t done = 0; done < size;) {
		ssize_t n = read_batch(m, r, offset + done, (uint8_t *)buffer + done, size - done);
		if (n == -EIO)
			mvcc_note_damage(m, r->key);
		if (n < 0)
			return n;
		done += (size_t)n;
	}
	return (ssize_t)size;
}
