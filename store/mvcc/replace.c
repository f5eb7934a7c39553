/* Replaces the content of a running store with a loaded snapshot. The struct mvcc and its lock stay
 * in place, so the pointers that other threads hold remain valid. */
#include "base/assertion.h"
#include "store/mvcc/internal.h"

#define EXCHANGE(a, b)                                                                             \
	do {                                                                                       \
		__typeof__(a) exchanged_ = (a);                                                    \
		(a) = (b);                                                                         \
		(b) = exchanged_;                                                                  \
	} while (0)

struct pin_check {
	const struct mvcc *m;
	/* A read transaction on the new store, or NULL if none could be started. */
	MDB_txn *txn;
	uint64_t ino, main; /* The version that find_version looks for. */
	bool found;
};

/* Returns true if the record at `rev` belongs to the inode. A matching main revision is not enough,
 * because one command can change several files. */
static bool record_has_inode(const struct pin_check *check, struct rev rev, uint64_t ino)
{
	struct span bytes;
	struct record_outline r;
	return check->txn && !backend_find_record(check->m->backend, check->txn, rev, &bytes) &&
	       !record_peek(bytes, &r) && r.ino == ino;
}

static int find_version(void *ctx, struct rev rev, struct span bytes)
{
	struct pin_check *check = ctx;
	struct record_outline r;
	if (rev.main != check->main || record_peek(bytes, &r))
		return SCAN_STOP;
	check->found = r.ino == check->ino && record_has_blocks(&r) &&
		       record_is_visible(check->m, r.key, r.ino, rev);
	return check->found ? SCAN_STOP : SCAN_CONTINUE;
}

/* Returns true if the store loaded from a snapshot lacks a file version that a reader has open. It
 * has every version since its last cut or compaction (`whole`). Most older ones that are open were
 * current at that revision, which the index shows. Only the others need a search. */
static bool version_is_gone(void *ctx, uint64_t ino, uint64_t main)
{
	const struct pin_check *check = ctx;
	struct index_view view;
	const uint64_t whole = mvcc_whole_revision(check->m);
	if (main >= whole)
		return false;
	size_t count;
	struct index_node *const *names = ino_index_names(&check->m->index.inodes, ino, &count);
	for (size_t i = 0; i < count; i++)
		if (index_view_at(names[i], whole, &view) && view.mark.main == main &&
		    record_has_inode(check, mark_rev(view.mark), ino))
			return false;
	struct pin_check search = {check->m, check->txn, .ino = ino, .main = main};
	if (check->txn)
		backend_scan_records(check->m->backend, check->txn, (struct rev){main, 0},
				     find_version, &search);
	return !search.found;
}

/* Makes reads fail for the open file versions that the snapshot lacks. */
static void revoke_lost_pins(struct mvcc *m)
{
	struct pin_check check = {.m = m};
	if (backend_begin(m->backend, &check.txn))
		check.txn = NULL; /* Then all versions below the compact revision count as lost. */
	pins_revoke_if(&m->pins, version_is_gone, &check);
	if (check.txn)
		backend_end(m->backend, check.txn);
}

/* Swaps the data of the two stores. Their locks, threads and pins of open files stay in place. */
static void exchange_stores(struct mvcc *m, struct mvcc *with)
{
	EXCHANGE(m->backend, with->backend);
	EXCHANGE(m->index, with->index);
	EXCHANGE(m->generations[0], with->generations[0]);
	EXCHANGE(m->generations[1], with->generations[1]);
	m->active = &m->generations[0];
	m->committing = NULL;
	EXCHANGE(m->state, with->state);
	EXCHANGE(m->origin_index, with->origin_index);
	EXCHANGE(m->origin_term, with->origin_term);
	EXCHANGE(m->leaps, with->leaps);
	EXCHANGE(m->cuts, with->cuts);
	EXCHANGE(m->times, with->times);
	EXCHANGE(m->hashes, with->hashes);
	EXCHANGE(m->stages, with->stages);
	EXCHANGE(m->stages_count, with->stages_count);
	EXCHANGE(m->stages_capacity, with->stages_capacity);
	EXCHANGE(m->committer.compaction, with->committer.compaction);
	EXCHANGE(m->committer.sweep, with->committer.sweep);
}

/* Installs a snapshot while readers keep running, on the thread that writes the store. A node needs
 * this when it has fallen too far behind to catch up entry by entry. The contents of the two
 * structs are swapped under the write lock, so `with` ends up with the old data and is freed. An
 * open file stays readable if the snapshot has its version, and otherwise gets -ESTALE. */
void mvcc_replace(struct mvcc *m, struct mvcc *with)
{
	ASSERT(!mvcc_is_writer(m));
	ASSERT(!buffer_has_changes(with->active));
	ASSERT(with->state.revision >= m->state.revision);
	committer_stop(with);
	ASSERT(!with->committing);
	ASSERT(!pins_any(&with->pins));
	ASSERT(with->sparse == m->sparse);
	committer_pause(m);
	pthread_rwlock_wrlock(&m->lock);
	exchange_stores(m, with);
	atomic_fetch_add(&m->replacements, 1);
	/* Make the snapshot's compact revision visible before revoking the open file versions that
	 * the snapshot lacks. A reader that opens such a version afterwards then sees that it is
	 * compacted, and fails by itself (get.c). */
	atomic_store(&m->directories_revision, m->state.revision);
	mvcc_publish(m);
	atomic_store(&m->durable, m->state.applied);
	atomic_store(&m->compacted, atomic_load(&with->compacted));
	atomic_store(&m->used_bytes, atomic_load(&with->used_bytes));
	atomic_store(&m->copy_on_write, atomic_load(&with->copy_on_write));
	atomic_store(&m->staged_bytes, atomic_load(&with->staged_bytes));
	revoke_lost_pins(m);
	pthread_rwlock_unlock(&m->lock);
	atomic_store(&m->damaged, false);
	committer_resume(m);
	/* The replaced store's LMDB environment stays open until the last reader is done. */
	backend_retire(with->backend);
	mvcc_free_memory(with);
}
