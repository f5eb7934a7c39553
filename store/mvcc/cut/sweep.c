/* sweep.c: starts and ends sweeps (sweep.h), and tracks erasures. The local metadata value
 * META_SWEEP has two little-endian u64: the serial of the last table of which nothing is left to
 * delete, and the id of the last erasure that is complete.
 *
 * Each change of the table of cuts raises its "serial". An "erasure" is a cut whose bytes must also
 * leave the LMDB file, which takes a copy of the file after the sweep. A "pin" is an open file. */
#include "store/mvcc/cut/sweep.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/numbers.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#define META_SWEEP "lsweep"
/* Scattered deletions leave pages half empty, and only a copy of the file fills those. It is due
 * when the gaps may take this share of the used space, and at least GAP_BYTES_MIN. */
#define GAP_SHARE 32u
#define GAP_BYTES_MIN (256u << 10)

int sweep_load(struct mvcc *m)
{
	struct sweep *s = &m->committer.sweep;
	struct span value = {0};
	MDB_txn *txn;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	error = backend_find_internal(m->backend, txn, META_SWEEP, &value);
	struct reader r = reader_over(value.data, value.size);
	s->swept_serial = reader_u64(&r); /* Both are 0 if the value is missing. */
	s->erased = reader_u64(&r);
	backend_end(m->backend, txn);
	s->swept_erasure = s->swept_serial == m->cuts.serial ? m->cuts.erasure : s->erased;
	s->holds_erased_bytes = s->swept_erasure != s->erased;
	/* `again` is not stored, so a crash may have lost it. */
	s->again = !m->sparse && m->cuts.serial > 0 && m->state.compact_revision > 0;
	sweep_raise(s, m->cuts.serial, m->cuts.until, m->state.compact_revision);
	return error == -ENOENT ? 0 : error;
}

static int store_progress(struct mvcc *m, uint64_t serial, uint64_t erased)
{
	struct writer value = {0};
	MDB_txn *txn;
	int error = backend_fill_begin(m->backend, &txn);
	if (error)
		return error;
	writer_u64(&value, serial);
	writer_u64(&value, erased);
	const int rc = backend_put_checked(txn, m->backend->metas, META_SWEEP, strlen(META_SWEEP),
					   span_of_writer(&value));
	writer_free(&value);
	return backend_write_end(m->backend, txn, rc);
}

static void pass_free(struct sweep_pass *p)
{
	cuts_free(&p->table);
	free(p->beginnings);
	free(p->readers);
	free(p->unread);
	free(p->batch);
	*p = (struct sweep_pass){0};
}

void sweep_free(struct sweep *s)
{
	pass_free(&s->pass);
	writer_free(&s->pinned);
}

void sweep_raise(struct sweep *s, uint64_t serial, uint64_t until, uint64_t compact_rev)
{
	if (serial != s->committed_serial)
		s->committed_compact_rev = compact_rev;
	s->committed_serial = serial;
	s->committed_until = until;
}

bool sweep_pending(const struct sweep *s)
{
	return s->pass.phase != SWEEP_IDLE || s->committed_serial != s->swept_serial || s->again ||
	       s->lacks_space || (s->pinned.size > 0 && atomic_load(&s->released));
}

/* Starts a sweep with the table that LMDB has. A newer table might not survive a crash. */
static int begin_pass(struct mvcc *m, struct sweep_pass *p)
{
	struct span value;
	MDB_txn *txn;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	error = backend_find_meta(m->backend, txn, span_of_string(CUTS_META), &value);
	if (!error)
		error = cuts_decode(&p->table, value);
	backend_end(m->backend, txn);
	if (error && error != -ENOENT)
		return error;
	p->whole = MAX(p->table.until, m->committer.compaction.done);
	p->beginnings = xcalloc(p->table.count + 1, sizeof *p->beginnings);
	for (size_t i = 0; i < p->table.count; i++)
		p->beginnings[i] = p->table.items[i].from;
	qsort(p->beginnings, p->table.count, sizeof *p->beginnings, compare_u64);
	m->committer.sweep.begun_serial = p->table.serial;
	m->committer.sweep.again = m->committer.sweep.lacks_space = false;
	atomic_store(&m->committer.sweep.released, false);
	p->phase =
		p->table.erasure != m->committer.sweep.erased ? SWEEP_MESSAGES : SWEEP_FIND_READERS;
	return 0;
}

/* Publishes the result of a sweep that has deleted all that it can. */
static void end_deleting(struct mvcc *m, const struct sweep_pass *p)
{
	struct sweep *s = &m->committer.sweep;
	struct writer pinned = {0};
	for (const struct unread_block *b = p->unread; b < p->unread + p->unread_count; b++) {
		if (!b->pinned)
			continue;
		writer_raw(&pinned, &b->block.id, sizeof b->block.id);
		if (pins_await_before(&m->pins, b->block.id.ino, p->whole) == 0)
			atomic_store(&s->released, true); /* The pin is gone already. */
	}
	pthread_rwlock_wrlock(&m->lock);
	/* A copy would achieve nothing if this sweep has only found the same pins again. */
	if (p->table.erasure != s->erased &&
	    (p->table.erasure != s->swept_erasure || pinned.size == 0))
		s->holds_erased_bytes = true;
	s->swept_erasure = p->table.erasure;
	writer_free(&s->pinned);
	s->pinned = pinned;
	pthread_rwlock_unlock(&m->lock);
}

int sweep_step(struct mvcc *m)
{
	static int (*const phases[])(struct mvcc * m, struct sweep_pass * p) = {
		[SWEEP_IDLE] = begin_pass,
		[SWEEP_MESSAGES] = sweep_messages,
		[SWEEP_FIND_READERS] = sweep_find_readers,
		[SWEEP_FIND_BLOCKS] = sweep_find_blocks,
		[SWEEP_UNPACK] = sweep_unpack,
		[SWEEP_BLOCKS] = sweep_blocks,
		[SWEEP_RECORDS] = sweep_records};
	struct sweep_pass *p = &m->committer.sweep.pass;
	ASSERT(p->phase != SWEEP_DONE);
	const int error = phases[p->phase](m, p);
	if (p->table.erasure != m->committer.sweep.erased) /* An erasure reads every record. */
		mvcc_release_pages(m);
	if (p->phase == SWEEP_DONE)
		end_deleting(m, p);
	/* Unpacking takes space. Start again later, so that compaction can make some meanwhile. */
	if (error == -EAGAIN && p->phase == SWEEP_UNPACK) {
		pass_free(p);
		m->committer.sweep.lacks_space = true;
	}
	return error;
}

bool sweep_wants_copy(const struct mvcc *m)
{
	const struct sweep *s = &m->committer.sweep;
	return s->holds_erased_bytes ||
	       s->gap_bytes >= MAX(atomic_load(&m->used_bytes) / GAP_SHARE, GAP_BYTES_MIN);
}

/* No pin survives a restart, so a sweep that has left pinned blocks must then run again. */
static uint64_t serial_to_store(const struct sweep *s, uint64_t serial)
{
	return s->pinned.size > 0 ? 0 : serial;
}

int sweep_note_copy(struct mvcc *m)
{
	struct sweep *s = &m->committer.sweep;
	const uint64_t erased = s->pinned.size > 0 ? s->erased : s->swept_erasure;
	const int error = erased == s->erased
				  ? 0
				  : store_progress(m, serial_to_store(s, s->swept_serial), erased);
	s->gap_bytes = 0;
	pthread_rwlock_wrlock(&m->lock);
	s->holds_erased_bytes = false;
	s->erased = erased;
	pthread_rwlock_unlock(&m->lock);
	return error;
}

int sweep_finish(struct mvcc *m)
{
	struct sweep *s = &m->committer.sweep;
	ASSERT(s->pass.phase == SWEEP_DONE);
	const int error = store_progress(m, serial_to_store(s, s->pass.table.serial), s->erased);
	pthread_rwlock_wrlock(&m->lock);
	s->swept_serial = s->pass.table.serial;
	pthread_rwlock_unlock(&m->lock);
	pass_free(&s->pass);
	return error;
}

bool sweep_pinned_has(const struct writer *pinned, const struct block_id *id)
{
	const struct block_id *all = (const struct block_id *)pinned->data;
	const size_t count = pinned->size / sizeof *all;
	const size_t at = BISECT(i, count, block_id_less(&all[i], id));
	return at < count && !block_id_less(id, &all[at]);
}

bool mvcc_sweep_is_pending(struct mvcc *m)
{
	mvcc_lock_shared(m);
	const bool pending = m->cuts.serial != m->committer.sweep.swept_serial;
	mvcc_unlock_shared(m);
	return pending;
}

struct mvcc_erasure mvcc_erasure(struct mvcc *m)
{
	const struct sweep *s = &m->committer.sweep;
	mvcc_lock_shared(m);
	const uint64_t id = m->cuts.erasure;
	const enum erasure_state state = id == s->erased          ? ERASURE_DONE
					 : id != s->swept_erasure ? ERASURE_SWEEPING
					 : s->holds_erased_bytes  ? ERASURE_COPYING
								  : ERASURE_PINNED;
	mvcc_unlock_shared(m);
	return (struct mvcc_erasure){id, state};
}
