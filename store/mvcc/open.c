/* Opens and closes the store. Opening rebuilds the in-memory index from LMDB. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"
#include "base/error.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Creates the record of a new store's root directory, which is identical on every node. */
static void make_root(struct buffer *b)
{
	struct record root = {
		.modified = {1, 0},
		.created = {1, 0},
		.version = 1,
		.ino = MVCC_ROOT_INO,
		.mode = S_IFDIR | 0755,
		.nlink = 2,
	};
	void *bytes = buffer_add_record(b, root.modified, record_bytes(&root));
	record_encode(&root, bytes);
	b->records[0].crc = crc32c(0, bytes, record_bytes(&root));
}

/* Opens LMDB. A new store starts at revision 1, with only the root directory. */
static int open_backend(struct mvcc *m, const struct mvcc_config *config, struct error *why)
{
	struct backend_config backend = {.dir = config->dir,
					 .map_bytes = config->map_bytes,
					 .cluster_id = config->cluster_id,
					 .no_sync = config->no_sync};
	if (config->sparse) /* A mirror's store may come from any cluster. */
		backend.cluster_id = BACKEND_ANY_CLUSTER;
	struct state fresh = {.format = MVCC_FORMAT,
			      .cluster_id = config->cluster_id,
			      .revision = 1,
			      .next_ino = MVCC_ROOT_INO + 1};
	struct buffer first = {0};
	make_root(&first);
	int error = backend_open(m->backend, &backend, &fresh, &first, &m->state, why);
	buffer_free(&first);
	return error;
}

bool record_is_possible(const struct state *s, struct rev rev, struct span bytes,
			struct record_outline *out)
{
	return rev.main <= s->revision && rev.sub <= MARK_SUB && record_peek(bytes, out) == 0;
}

/* Adds a stored record, whose checksum is right, to the key and time indexes. */
static int index_record(void *ctx, struct rev rev, struct span bytes)
{
	struct mvcc *m = ctx;
	struct record_outline r;
	if (!record_is_possible(&m->state, rev, bytes, &r))
		return -EUCLEAN;
	index_put_record(&m->index, rev, &r);
	time_index_add(&m->times, rev.main, r.time_ns);
	return 0;
}

static void note_stage(void *ctx, const struct stage_id *id, uint32_t chunk)
{
	stage_note(ctx, id, chunk);
}

static int ignore_meta(void *ctx, struct span name, struct span value)
{
	(void)ctx, (void)name, (void)value;
	return 0;
}

/* Verifies all metadata checksums, so that corruption is reported at startup, not on first use. */
static int check_metas(struct mvcc *m)
{
	MDB_txn *txn;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	error = backend_each_meta(m->backend, txn, ignore_meta, NULL);
	backend_end(m->backend, txn);
	return error;
}

/* Loads the store's own tables. Their checksums are right, so one that is malformed is -EUCLEAN. */
static int load_own_tables(struct mvcc *m)
{
	int error = load_find_origin(m);
	if (!error)
		error = leaps_load(m);
	if (!error)
		error = cuts_load(m);
	if (!error)
		error = compaction_load(m);
	if (!error)
		error = sweep_load(m);
	return error == -EIO || error == -EBADMSG ? -EUCLEAN : error;
}

/* Rebuilds all in-memory state from LMDB. Corrupt data (-EIO) is reported as -EBADMSG. */
static int rebuild_from_lmdb(struct mvcc *m)
{
	int error = backend_each_record(m->backend, index_record, m);
	if (!error)
		error = check_metas(m);
	if (!error)
		error = backend_each_stage(m->backend, note_stage, m);
	if (!error)
		error = load_own_tables(m);
	time_index_drop(&m->times, m->state.compact_revision);
	hash_points_add(&m->hashes, (struct hash_point){m->state.applied, m->state.hash});
	return error == -EIO ? -EBADMSG : error;
}

static const char *rebuild_error_text(int error)
{
	if (error == -EUCLEAN)
		return MVCC_IMPOSSIBLE_TEXT;
	return error == -EBADMSG ? "a record is damaged" : strerror(-error);
}

/* The lock prefers writers, so that a steady stream of readers cannot starve the apply thread. */
static void lock_init(struct mvcc *m)
{
	pthread_rwlockattr_t attr;
	pthread_rwlockattr_init(&attr);
	pthread_rwlockattr_setkind_np(&attr, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
	pthread_rwlock_init(&m->lock, &attr);
	pthread_rwlockattr_destroy(&attr);
}

void mvcc_free_memory(struct mvcc *m)
{
	index_free(&m->index);
	buffer_free(&m->generations[0]);
	buffer_free(&m->generations[1]);
	compaction_free(&m->committer.compaction);
	sweep_free(&m->committer.sweep);
	cuts_free(&m->cuts);
	pins_done(&m->pins);
	pack_cache_done(&m->unpacked);
	free(m->stages);
	writer_free(&m->leaps);
	pthread_rwlock_destroy(&m->lock);
	free(m);
}

static void mvcc_free(struct mvcc *m)
{
	backend_close(m->backend);
	free(m->backend);
	stage_end_borrow(m);
	mvcc_free_memory(m);
}

void mvcc_release_pages(struct mvcc *m)
{
	MDB_txn *txn;
	mvcc_lock_shared(m);
	struct backend *b = m->backend;
	int error = backend_begin(b, &txn);
	mvcc_unlock_shared(m);
	if (error)
		return;
	backend_release_pages(b, txn);
	backend_end(b, txn);
}

int mvcc_open(const struct mvcc_config *config, struct mvcc **out, struct error *why)
{
	struct mvcc *m = xcalloc(1, sizeof *m);
	m->backend = xcalloc(1, sizeof *m->backend);
	lock_init(m);
	pins_init(&m->pins, committer_unpinned, m);
	pack_cache_init(&m->unpacked);
	m->active = &m->generations[0];
	m->sparse = config->sparse;
	int error = open_backend(m, config, why);
	if (error)
		goto out;
	error = rebuild_from_lmdb(m);
	if (error) {
		error_set(why, "%s/data.mdb: cannot be read: %s; " BACKEND_REMEDY, config->dir,
			  rebuild_error_text(error));
		goto out;
	}
	mvcc_release_pages(m); /* The scan has made most of the file resident. */
	mvcc_publish(m);
	atomic_store(&m->durable, m->state.applied);
	error = committer_start(m);
	if (error) {
		error_set(why, "%s: cannot start the commit thread: %s", config->dir,
			  strerror(-error));
		goto out;
	}
	*out = m;
	m = NULL;
out:
	if (m)
		mvcc_free(m);
	return error;
}

int mvcc_peek(const char *dir, struct mvcc_summary *out, struct error *why)
{
	struct state s;
	int error = backend_peek(dir, &s, why);
	if (!error)
		*out = (struct mvcc_summary){s.format, s.revision, s.applied};
	return error;
}

uint64_t mvcc_cluster_id(struct mvcc *m)
{
	mvcc_lock_shared(m);
	uint64_t id = m->state.cluster_id;
	mvcc_unlock_shared(m);
	return id;
}

void mvcc_adopt(struct mvcc *m, uint64_t cluster_id)
{
	ASSERT(!mvcc_is_writer(m));
	pthread_rwlock_wrlock(&m->lock);
	m->state.cluster_id = cluster_id;
	pthread_rwlock_unlock(&m->lock);
}

void mvcc_close(struct mvcc *m)
{
	mvcc_flush(m);
	committer_stop(m);
	backend_extend(m->backend);
	mvcc_free(m);
}
