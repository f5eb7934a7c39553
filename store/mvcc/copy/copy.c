/* copy.c: reads single blocks for a mirror, and supports the mirror's own ("sparse") store. That
 * has only some paths, so its history has gaps: revisions without any record. */
#include "base/assertion.h"
#include "store/mvcc/copy.h"

#include "base/crc32c.h"
#include "store/mvcc/internal.h"
#include "store/mvcc/leap.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>

bool mvcc_is_sparse(const struct mvcc *m)
{
	return m->sparse;
}

void mvcc_now(struct mvcc *m, uint64_t *revision, int64_t *time_ns)
{
	mvcc_lock_shared(m);
	*revision = m->state.revision;
	*time_ns = m->state.last_time_ns;
	mvcc_unlock_shared(m);
}

uint64_t mvcc_stored_revision(const struct mvcc *m)
{
	return atomic_load(&m->stored_revision);
}

/* Returns the newest revision up to `revision` that has a record, or else the compact revision. */
uint64_t mvcc_last_stored(struct mvcc *m, uint64_t revision)
{
	uint64_t low = mvcc_compact_revision(m), next;
	if (revision <= low)
		return revision;
	/* After the last cut, a member has gaps only where a restore has skipped revisions. */
	if (!m->sparse && (revision = mvcc_before_gap(m, revision)) >= mvcc_whole_revision(m))
		return revision;
	/* A binary search, which tries `revision` itself first. */
	for (uint64_t high = revision, middle = high; low < high;
	     middle = high - (high - low) / 2) {
		if (mvcc_next_stored(m, middle, &next) == 0 && next != 0 && next <= high)
			low = next;
		else
			high = middle - 1;
	}
	return low;
}

uint32_t record_blocks(const struct record *r)
{
	if (!S_ISREG(r->mode) || (r->flags & RECORD_TOMBSTONE) || record_inline(r))
		return 0;
	return (uint32_t)((r->size + MVCC_BLOCK_BYTES - 1) / MVCC_BLOCK_BYTES);
}

/* Works like mvcc_get_block on one write buffer (or NULL). Returns false if it lacks the block. */
static bool get_buffered_block(const struct buffer *b, const struct block_id *id,
			       struct writer *data, struct mvcc_block *out)
{
	struct span bytes;
	if (!b || !buffer_find_block(b, id, &bytes))
		return false;
	buffer_find_block_main(b, id, &out->main);
	out->crc = crc32c(0, bytes.data, bytes.size);
	out->hole = bytes.size == 0;
	if (data && !out->hole)
		writer_raw(data, bytes.data, bytes.size);
	return true;
}

/* Works like mvcc_get_block on LMDB. A missing block is a hole, and leaves *out unchanged. */
static int get_stored_block(struct backend *b, MDB_txn *txn, const struct block_id *id,
			    struct writer *data, struct mvcc_block *out)
{
	struct stored_block found;
	struct writer memory = {0};
	struct span bytes;
	int error = backend_describe_block(b, txn, id, &found);
	if (error)
		return error == -ENOENT ? 0 : error;
	*out = (struct mvcc_block){found.id.main, found.crc, found.hole};
	if (data && !found.hole && !(error = pack_read(b, txn, id, NULL, &memory, &bytes)))
		writer_raw(data, bytes.data, bytes.size);
	writer_free(&memory);
	return error;
}

int mvcc_get_block(struct mvcc *m, const struct record *r, uint32_t block, struct writer *data,
		   struct mvcc_block *out)
{
	const struct block_id id = {.ino = r->ino, .block = block, .main = r->stored.main};
	struct mvcc_block found = {.hole = true};
	MDB_txn *txn = NULL;
	int error = 0;
	mvcc_lock_shared(m);
	struct backend *b = m->backend;
	if (r->hold && pin_is_revoked(r->hold))
		error = -ESTALE;
	else if (!get_buffered_block(m->active, &id, data, &found) &&
		 !get_buffered_block(m->committing, &id, data, &found))
		error = backend_begin(b, &txn);
	mvcc_unlock_shared(m);
	if (txn) {
		error = get_stored_block(b, txn, &id, data, &found);
		backend_end(b, txn);
	}
	if (error == -EIO)
		mvcc_note_damage(m, r->key);
	if (!error)
		*out = found;
	return error;
}

void mvcc_begin_at(struct mvcc *m, uint64_t revision)
{
	mvcc_begin(m, mvcc_applied(m) + 1, 0);
	ASSERT(m->sparse);
	ASSERT(revision > m->state.revision);
	m->writing.main = revision;
}

/* Raises the revision without storing a record, which leaves a gap in the history. */
void mvcc_skip(struct mvcc *m, uint64_t revision, int64_t time_ns)
{
	ASSERT(!mvcc_is_writer(m));
	pthread_rwlock_wrlock(&m->lock);
	ASSERT(m->sparse);
	ASSERT(revision > m->state.revision);
	m->state.revision = m->gap_end = revision;
	if (time_ns > m->state.last_time_ns)
		m->state.last_time_ns = time_ns;
	mvcc_publish(m);
	pthread_rwlock_unlock(&m->lock);
}
