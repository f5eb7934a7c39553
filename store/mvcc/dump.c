/* Produces a snapshot stream, chunk by chunk, from one LMDB read transaction. The stream starts
 * with a manifest, which has the store's counters and the number of entries. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/dump_chunk.h"
#include "store/mvcc/backend/erased.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

struct mvcc_dump {
	struct backend *backend;
	MDB_txn *txn;
	struct writer manifest;
	struct state state;
	struct erased erased;
	struct writer pinned; /* The cut blocks that only open files keep. */
	uint64_t file_bytes;  /* The size of the LMDB file when the dump was opened. */
};

/* Returns true for entries that only await compaction, and for the store's internal metadata. */
static bool is_left_out(const struct mvcc_dump *d, enum backend_database which, struct span key)
{
	const uint8_t *k = key.data;
	if (which == BACKEND_RECORDS && key.size == RECORD_KEY_BYTES)
		return erased_has_record(&d->erased,
					 (struct rev){backend_key_u64(k), backend_key_u32(k + 8)});
	if (which == BACKEND_BLOCKS && key.size == BLOCK_KEY_BYTES) {
		const struct block_id id = {.ino = backend_key_u64(k),
					    .block = backend_key_u32(k + 8),
					    .main = backend_key_u64(k + 12)};
		return erased_has_block(&d->erased, &id) || sweep_pinned_has(&d->pinned, &id);
	}
	return which == BACKEND_METAS && *k != 'u'; /* 'u' marks the values of mvcc_put_meta. */
}

struct discounting {
	const struct mvcc_dump *dump;
	enum backend_database which;
	struct dump_manifest *manifest;
};

/* Subtracts an entry that the stream omits from the manifest's totals. Databases count from 1. */
static int discount_left_out(void *ctx, struct span key, struct span value)
{
	struct discounting *c = ctx;
	if (is_left_out(c->dump, c->which, key)) {
		c->manifest->entries[c->which - 1]--;
		c->manifest->bytes -= MIN(value.size, c->manifest->bytes);
	}
	return 0;
}

/* Counts the entries and bytes that the stream will have. `compacted` is the compact revision of a
 * compaction pass that had finished before the dump began. */
static int fill_manifest(struct mvcc_dump *d, uint64_t compacted, struct dump_manifest *m)
{
	int error = backend_find_internal(d->backend, d->txn, META_STATE, &m->state);
	if (!error && state_decode(m->state, &d->state))
		error = -EIO;
	d->erased = (struct erased){.backend = d->backend,
				    .txn = d->txn,
				    .compact_rev = d->state.compact_revision,
				    .with_records = compacted < d->state.compact_revision};
	if (!error)
		error = erased_find(&d->erased);
	for (unsigned i = 0; i < DUMP_DATABASES && !error; i++) {
		struct discounting c = {d, BACKEND_RECORDS + i, m};
		uint64_t bytes = 0;
		error = backend_size(d->backend, d->txn, c.which, &m->entries[i], &bytes);
		m->bytes += bytes;
		if (!error)
			error = backend_walk(d->backend, d->txn, c.which, (struct span){NULL, 0},
					     discount_left_out, &c);
	}
	return error;
}

static void encode_manifest(struct mvcc_dump *d, struct dump_manifest *m)
{
	struct writer state = {0};
	state_encode(&d->state, &state);
	m->state = span_of_writer(&state);
	dump_manifest_encode(m, &d->manifest);
	writer_free(&state);
}

int mvcc_dump_open(struct mvcc *m, struct mvcc_dump **out)
{
	struct mvcc_dump *d = xcalloc(1, sizeof *d);
	struct dump_manifest manifest = {0};
	mvcc_lock_shared(m);
	d->backend = m->backend;
	const uint64_t compacted = atomic_load(&m->compacted);
	int error = backend_begin(d->backend, &d->txn);
	if (!error && m->committer.sweep.pinned.size > 0)
		writer_raw(&d->pinned, m->committer.sweep.pinned.data,
			   m->committer.sweep.pinned.size);
	mvcc_unlock_shared(m);
	if (error) {
		free(d);
		return error;
	}
	d->file_bytes = backend_file_bytes(d->backend);
	error = fill_manifest(d, compacted, &manifest);
	if (error) {
		mvcc_dump_close(d);
		return error;
	}
	encode_manifest(d, &manifest);
	ASSERT(d->manifest.size <= DUMP_MANIFEST_BYTES_MAX);
	*out = d;
	return 0;
}

void mvcc_dump_close(struct mvcc_dump *d)
{
	if (!d)
		return;
	backend_release_pages(d->backend, d->txn);
	backend_end(d->backend, d->txn);
	erased_done(&d->erased);
	writer_free(&d->pinned);
	writer_free(&d->manifest);
	free(d);
}

struct span mvcc_dump_manifest(const struct mvcc_dump *d)
{
	return span_of_writer(&d->manifest);
}

/* The open transaction keeps LMDB from reusing pages. This reports the growth since it began. */
struct dump_cost mvcc_dump_cost(const struct mvcc_dump *d)
{
	MDB_envinfo info = {0};
	mdb_env_info(d->backend->env, &info);
	const uint64_t bytes = MAX(backend_file_bytes(d->backend), d->file_bytes);
	return (struct dump_cost){.commits = info.me_last_txnid - mdb_txn_id(d->txn),
				  .file_bytes = bytes,
				  .grown_bytes = bytes - d->file_bytes};
}

struct filling {
	const struct mvcc_dump *dump;
	enum backend_database which;
	struct dump_position *at;
	struct writer *out;
	size_t begin;
};

/* Returns true if the receiver of the snapshot would accept this LMDB entry as valid. */
static bool receiver_accepts(const struct filling *f, struct span key, struct span value)
{
	uint8_t database = (uint8_t)f->which;
	return dump_entry_follows(f->at, database, key) &&
	       dump_entry_is_valid(&f->dump->state, database, key, value);
}

/* Appends one entry to the chunk. Stops if it is full. Returns -EIO for a corrupt entry. */
static int dump_entry(void *ctx, struct span key, struct span value)
{
	struct filling *f = ctx;
	size_t size = f->out->size - f->begin;
	if (is_left_out(f->dump, f->which, key))
		return SCAN_CONTINUE;
	if (key.size > DUMP_KEY_MAX || value.size > CHUNK_VALUE_MAX ||
	    !receiver_accepts(f, key, value))
		return -EIO;
	if (size > 0 && size + CHUNK_ENTRY_HEAD + key.size + value.size > DUMP_CHUNK_BYTES)
		return SCAN_STOP;
	dump_chunk_add(f->out, (uint8_t)f->which, key, value);
	ASSERT(f->out->size - f->begin <= DUMP_CHUNK_BYTES_MAX);
	f->at->database = (uint8_t)f->which;
	f->at->key_size = (uint16_t)key.size;
	memcpy(f->at->key, key.data, key.size);
	return SCAN_CONTINUE;
}

/* Appends the chunk after *at, and advances *at. Returns 1 if more follows, or 0 at the end. */
int mvcc_dump_read(struct mvcc_dump *d, struct dump_position *at, struct writer *out)
{
	struct filling f = {.dump = d, .at = at, .out = out, .begin = out->size};
	unsigned from = at->database ? at->database : BACKEND_RECORDS;
	for (unsigned which = from; which <= DUMP_DATABASES; which++) {
		/* Copy the stream position at which the scan starts, because the scan's callback
		 * overwrites *at. */
		struct dump_position start = *at;
		f.which = which;
		struct span after = {start.key, start.database == which ? start.key_size : 0};
		int rc = backend_walk(d->backend, d->txn, f.which, after, dump_entry, &f);
		if (rc)
			return rc;
	}
	return 0;
}
