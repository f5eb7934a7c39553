/* Loads a snapshot stream into a new store, chunk by chunk.
 *
 * Each transaction also stores the progress of the load, under the key "lload" in `metas`:
 *
 *   u16      format    1
 *   bytes    name      the name of the stream, which must match for a load to resume
 *   bytes    manifest  must also match for a load to resume
 *   u8       complete  1 once the load has finished
 *   u64 x 2            the numbers of chunks and bytes received
 *   u64 x 4            the numbers of records, blocks, metas and stages received
 *   u32      sum       the CRC32C of the chunks received
 *            position  as in dump_chunk.c
 *
 * A finished load also stores the state, and the key "lorigin". That key holds the snapshot's log
 * index and term, each as a u64. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/dir_sync.h"
#include "base/error.h"
#include "store/mvcc/dump_chunk.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LOAD_FORMAT 1u
#define LOAD_META "lload"
#define ORIGIN_META "lorigin"
#define NAME_BYTES_MAX 64u
/* A load commits and syncs after this many bytes, which bounds what a crash can lose. */
#define COMMIT_BYTES (2u << 20)

struct mvcc_load {
	struct backend backend;
	char *dir;
	uint64_t cluster_id;
	bool (*keep)(struct span meta); /* Filters the metadata of another cluster, or is NULL. */
	struct writer name;
	struct writer manifest_bytes;
	/* The decoded form of manifest_bytes, into which it points. */
	struct dump_manifest manifest;
	MDB_txn *txn; /* The open LMDB write transaction, or NULL. */
	size_t uncommitted;
	struct load_progress progress;
	bool complete;
	/* The negative errno of a failed write, or 0. No chunks are accepted afterwards. */
	int error;
};

static void progress_encode(const struct mvcc_load *l, struct writer *w)
{
	const struct load_progress *p = &l->progress;
	writer_u16(w, LOAD_FORMAT);
	writer_bytes(w, l->name.data, l->name.size);
	writer_bytes(w, l->manifest_bytes.data, l->manifest_bytes.size);
	writer_u8(w, l->complete);
	writer_u64(w, p->chunks);
	writer_u64(w, p->bytes);
	for (unsigned i = 0; i < DUMP_DATABASES; i++)
		writer_u64(w, p->entries[i]);
	writer_u32(w, p->sum);
	dump_position_encode(&p->at, w);
}

/* Restores from LMDB how far an interrupted snapshot load had come. Returns false if the progress
 * is malformed or belongs to another stream. */
static bool progress_decode(struct mvcc_load *l, struct span bytes)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct load_progress p = {0};
	if (reader_u16(&r) != LOAD_FORMAT)
		reader_fail(&r);
	struct span name = reader_bytes(&r, NAME_BYTES_MAX);
	struct span manifest = reader_bytes(&r, DUMP_MANIFEST_BYTES_MAX);
	bool complete = reader_u8(&r) == 1;
	p.chunks = reader_u64(&r);
	p.bytes = reader_u64(&r);
	for (unsigned i = 0; i < DUMP_DATABASES; i++)
		p.entries[i] = reader_u64(&r);
	p.sum = reader_u32(&r);
	dump_position_decode(&r, &p.at);
	if (!reader_done(&r) || !span_equal(name, span_of_writer(&l->name)) ||
	    !span_equal(manifest, span_of_writer(&l->manifest_bytes)))
		return false;
	l->progress = p;
	l->complete = complete;
	return true;
}

static int put_progress(struct mvcc_load *l)
{
	struct writer w = {0};
	progress_encode(l, &w);
	int error = backend_fill_internal(&l->backend, l->txn, LOAD_META, span_of_writer(&w));
	writer_free(&w);
	return error;
}

/* Commits the chunks loaded so far, together with the position at which to resume. */
static int load_commit(struct mvcc_load *l)
{
	if (!l->txn)
		return 0;
	int error = put_progress(l);
	if (error)
		backend_fill_abort(l->txn);
	else
		error = backend_fill_commit(l->txn);
	l->txn = NULL;
	l->uncommitted = 0;
	return error;
}

int mvcc_load_remove(const char *dir)
{
	static const char *const files[] = {"data.mdb", "lock.mdb"};
	char path[PATH_MAX];
	backend_remove_copy(dir); /* Left over from an interrupted backend_rewrite. */
	for (unsigned i = 0; i < 2; i++) {
		snprintf(path, sizeof path, "%s/%s", dir, files[i]);
		if (unlink(path) && errno != ENOENT && errno != ENOTDIR)
			return -errno;
	}
	return rmdir(dir) && errno != ENOENT ? -errno : 0;
}

/* Resumes a partial load in the directory. Returns -ENOENT if there is none for this stream. */
static int load_resume(struct mvcc_load *l)
{
	MDB_txn *txn;
	struct span stored;
	int error = backend_begin(&l->backend, &txn);
	if (error)
		return error;
	error = backend_find_internal(&l->backend, txn, LOAD_META, &stored);
	if (!error && !progress_decode(l, stored))
		error = -ENOENT;
	backend_end(&l->backend, txn);
	return error;
}

/* Opens LMDB and resumes an interrupted load, or else starts a new one in an empty store. */
static int load_begin(struct mvcc_load *l, const struct backend_config *config, struct error *why)
{
	int error = backend_open_filling(&l->backend, config, why);
	if (!error)
		error = load_resume(l);
	if (!error)
		return 0;
	/* Start over. Deleting is safe, because the snapshot can be fetched again. */
	backend_close(&l->backend);
	error = mvcc_load_remove(config->dir);
	if (error)
		return error_fail(why, error, "%s: cannot be removed: %s", config->dir,
				  strerror(-error));
	error = backend_open_filling(&l->backend, config, why);
	if (!error)
		error = backend_fill_begin(&l->backend, &l->txn);
	return error ? error : load_commit(l);
}

static void load_free(struct mvcc_load *l)
{
	backend_close(&l->backend);
	writer_free(&l->name);
	writer_free(&l->manifest_bytes);
	free(l->dir);
	free(l);
}

int mvcc_load_open(const struct mvcc_load_config *config, struct span name, struct span manifest,
		   struct mvcc_load **out, struct error *why)
{
	struct backend_config backend = {.dir = config->dir,
					 .map_bytes = config->map_bytes,
					 .cluster_id = config->cluster_id,
					 .no_sync = config->no_sync};
	struct dump_manifest m;
	if (name.size > NAME_BYTES_MAX || dump_manifest_decode(manifest, &m) ||
	    (!config->keep && m.cluster_id != config->cluster_id))
		return error_fail(
			why, -EBADMSG,
			"not a snapshot of this cluster in a format that this tallyfs knows");
	struct mvcc_load *l = xcalloc(1, sizeof *l);
	l->dir = xstrdup(config->dir);
	l->cluster_id = config->cluster_id;
	l->keep = config->keep;
	writer_raw(&l->name, name.data, name.size);
	writer_raw(&l->manifest_bytes, manifest.data, manifest.size);
	/* Decode again, so that the manifest points into our own copy of the bytes. */
	dump_manifest_decode(span_of_writer(&l->manifest_bytes), &l->manifest);
	error_set(why, "%s: cannot be written", config->dir); /* The default message. */
	int error = load_begin(l, &backend, why);
	if (error) {
		load_free(l);
		return error;
	}
	error_set(why, "%s", "");
	*out = l;
	return 0;
}

const struct load_progress *mvcc_load_progress(const struct mvcc_load *l)
{
	return &l->progress;
}

bool mvcc_load_is_complete(const struct mvcc_load *l)
{
	return l->complete;
}

/* Stores one entry. With a `keep` filter, staged chunks and rejected metadata are skipped. */
static int load_append_entry(void *ctx, uint8_t database, struct span key, struct span value)
{
	struct mvcc_load *l = ctx;
	const char *name = key.data;
	if (l->keep && database == BACKEND_STAGES)
		return 0;
	if (l->keep && database == BACKEND_METAS && !l->keep((struct span){name + 1, key.size - 1}))
		return 0;
	return backend_fill_append(&l->backend, l->txn, database, key, value);
}

/* Writes a validated snapshot chunk to LMDB. An error here means that the disk has failed. */
static int load_write_chunk(struct mvcc_load *l, struct span chunk)
{
	int error = l->txn ? 0 : backend_fill_begin(&l->backend, &l->txn);
	if (!error)
		error = dump_chunk_each(chunk, load_append_entry, l);
	l->uncommitted += chunk.size;
	if (!error && l->uncommitted >= COMMIT_BYTES)
		error = load_commit(l);
	return error;
}

int mvcc_load_chunk(struct mvcc_load *l, struct span chunk)
{
	if (l->error)
		return l->error;
	if (l->complete || dump_chunk_check(&l->manifest, chunk, &l->progress))
		return -EBADMSG;
	l->error = load_write_chunk(l, chunk);
	return l->error;
}

static int put_origin(struct backend *b, MDB_txn *txn, uint64_t index, uint64_t term)
{
	struct writer w = {0};
	writer_u64(&w, index);
	writer_u64(&w, term);
	int error = backend_fill_internal(b, txn, ORIGIN_META, span_of_writer(&w));
	writer_free(&w);
	return error;
}

/* Stores the snapshot's counters, with this store's cluster id, and its log index and term. */
static int put_state(struct mvcc_load *l)
{
	struct writer w = {0};
	struct state state;
	int error = state_decode(l->manifest.state, &state);
	state.cluster_id = l->cluster_id;
	state_encode(&state, &w);
	if (!error)
		error = backend_fill_internal(&l->backend, l->txn, META_STATE, span_of_writer(&w));
	if (!error)
		error = put_origin(&l->backend, l->txn, l->manifest.index, l->manifest.term);
	writer_free(&w);
	return error;
}

/* Writes the store's counters, which make it usable, and then syncs everything. */
static int load_complete(struct mvcc_load *l)
{
	/* Only a store with all entries of its snapshot may get a state. */
	ASSERT(memcmp(l->progress.entries, l->manifest.entries, sizeof l->manifest.entries) == 0);
	int error = l->txn ? 0 : backend_fill_begin(&l->backend, &l->txn);
	if (!error)
		error = put_state(l);
	l->complete = !error;
	if (!error)
		error = load_commit(l);
	if (!error)
		error = backend_sync(&l->backend);
	/* Sync the directory too, because it is about to become the node's store. */
	return error || l->backend.no_sync ? error : dir_sync_entries(l->dir);
}

int mvcc_load_finish(struct mvcc_load *l, uint32_t sum)
{
	if (l->error)
		return l->error;
	if (dump_end_check(&l->manifest, &l->progress, sum))
		return -EBADMSG;
	if (!l->complete)
		l->error = load_complete(l);
	return l->error;
}

void mvcc_load_close(struct mvcc_load *l)
{
	if (!l)
		return;
	if (l->error && l->txn)
		backend_fill_abort(l->txn);
	else
		load_commit(l); /* If this fails, the chunks are just fetched again. */
	load_free(l);
}

/* Makes the store in `dir` look as if it came from a snapshot at its applied index. */
int mvcc_mark_loaded(const char *dir)
{
	struct backend b = {0};
	struct state s;
	MDB_txn *txn;
	int error = backend_peek(dir, &s, NULL);
	if (error)
		return error;
	error = backend_open_filling(&b, &(struct backend_config){.dir = dir}, NULL);
	if (!error && !(error = backend_fill_begin(&b, &txn))) {
		if ((error = put_origin(&b, txn, s.applied, s.term)))
			backend_fill_abort(txn);
		else if (!(error = backend_fill_commit(txn)))
			error = backend_sync(&b);
	}
	backend_close(&b);
	return error ? error : dir_sync_entries(dir);
}

uint64_t mvcc_applied_term(const struct mvcc *m)
{
	return m->state.term;
}

bool mvcc_origin(const struct mvcc *m, uint64_t *index, uint64_t *term)
{
	if (m->origin_index == 0)
		return false;
	*index = m->origin_index;
	*term = m->origin_term;
	return true;
}

int load_find_origin(struct mvcc *m)
{
	MDB_txn *txn;
	struct span stored;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	error = backend_find_internal(m->backend, txn, ORIGIN_META, &stored);
	if (!error) {
		struct reader r = reader_over(stored.data, stored.size);
		m->origin_index = reader_u64(&r);
		m->origin_term = reader_u64(&r);
		error = reader_done(&r) ? 0 : -EIO;
	}
	backend_end(m->backend, txn);
	return error == -ENOENT ? 0 : error;
}
