/* Builds a new store that has a single readable revision, from records in any order. The records go
 * straight to LMDB, so the memory that is needed does not grow with the store. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"
#include "base/dir_sync.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/dump.h"
#include "store/mvcc/internal.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Transactions are small, because LMDB keeps their pages allocated even after the commit. */
#define COMMIT_BYTES (256u << 10)

struct mvcc_build {
	struct backend backend;
	char *dir;
	int64_t time_ns;
	MDB_txn *txn; /* The open write transaction, or NULL. */
	size_t uncommitted;
	struct writer value;
};

int mvcc_build_open(const char *dir, int64_t time_ns, struct mvcc_build **out)
{
	int error = mvcc_load_remove(dir);
	if (error)
		return error;
	struct mvcc_build *b = xcalloc(1, sizeof *b);
	b->dir = xstrdup(dir);
	b->time_ns = time_ns;
	/* An unfinished store is never opened, so only mvcc_build_finish syncs. */
	error = backend_open_filling(&b->backend,
				     &(struct backend_config){.dir = dir, .no_sync = true}, NULL);
	if (error)
		mvcc_build_close(b);
	else
		*out = b;
	return error;
}

static int build_commit(struct mvcc_build *b)
{
	int error = backend_write_end(&b->backend, b->txn, 0);
	b->txn = NULL;
	b->uncommitted = 0;
	return error == -EAGAIN ? -ENOSPC : error;
}

static int build_put(struct mvcc_build *b, MDB_dbi dbi, struct span key, struct span value)
{
	int error = b->txn ? 0 : backend_fill_begin(&b->backend, &b->txn);
	if (!error)
		error = backend_fill_put(b->txn, dbi, key, value);
	b->uncommitted += key.size + value.size;
	return !error && b->uncommitted >= COMMIT_BYTES ? build_commit(b) : error;
}

int mvcc_build_block(struct mvcc_build *b, const struct record *r, uint32_t block, struct span data)
{
	ASSERT(data.size <= MVCC_BLOCK_BYTES);
	uint8_t key[BLOCK_KEY_BYTES];
	const struct block_id id = {.ino = r->ino, .block = block, .main = r->stored.main};
	backend_block_key(key, &id, crc32c(0, data.data, data.size));
	return build_put(b, b->backend.blocks, (struct span){key, sizeof key}, data);
}

static int build_xattr_blocks(struct mvcc_build *b, const struct record *r)
{
	struct reader in = reader_over(r->xattrs.data, r->xattrs.size);
	int error = 0;
	for (uint32_t block = XATTR_BLOCK_FIRST; !error && reader_left(&in) > 0; block++)
		error = mvcc_build_block(b, r, block,
					 reader_raw(&in, MIN(reader_left(&in), MVCC_BLOCK_BYTES)));
	return error;
}

int mvcc_build_record(struct mvcc_build *b, const struct record *r)
{
	ASSERT(r->stored.sub <= MARK_SUB);
	ASSERT(!(r->flags & (RECORD_TOMBSTONE | RECORD_XATTRS_IN_BLOCKS)));
	uint8_t key[RECORD_KEY_BYTES];
	struct record stored = *r;
	if (r->xattrs.size > MVCC_XATTRS_INLINE_MAX) {
		stored.flags |= RECORD_XATTRS_IN_BLOCKS;
		int error = build_xattr_blocks(b, r);
		if (error)
			return error;
	}
	writer_clear(&b->value);
	record_encode(&stored, writer_reserve(&b->value, record_bytes(&stored)));
	record_stamp(b->value.data, b->time_ns);
	const uint32_t crc = htobe32(crc32c(0, b->value.data, b->value.size));
	writer_raw(&b->value, &crc, sizeof crc);
	backend_record_key(key, r->stored);
	return build_put(b, b->backend.records, (struct span){key, sizeof key},
			 span_of_writer(&b->value));
}

int mvcc_build_finish(struct mvcc_build *b, uint64_t cluster_id, uint64_t revision,
		      uint64_t applied)
{
	/* A store at revision 1 is empty and lacks no history, so it gets no compact revision. */
	const struct state state = {.format = MVCC_FORMAT_CHECKS,
				    .cluster_id = cluster_id,
				    .applied = applied,
				    .revision = revision,
				    .compact_revision = revision > 1 ? revision : 0,
				    .last_time_ns = b->time_ns};
	writer_clear(&b->value);
	state_encode(&state, &b->value);
	int error = build_put(b, b->backend.metas, span_of_string(META_STATE),
			      span_of_writer(&b->value));
	if (!error && b->txn)
		error = build_commit(b);
	b->backend.no_sync = false; /* Syncing was off while the store was being built. */
	if (!error)
		error = backend_sync(&b->backend);
	return error ? error : dir_sync_entries(b->dir);
}

void mvcc_build_close(struct mvcc_build *b)
{
	if (!b)
		return;
	if (b->txn)
		backend_fill_abort(b->txn);
	backend_close(&b->backend);
	writer_free(&b->value);
	free(b->dir);
	free(b);
}
