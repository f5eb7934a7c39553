/* compact.c: deletes history below the compact revision (compact.h). A "pass" scans all old
 * records, and its "victims" are those to delete. A "prune" is the task of deleting one file's
 * blocks that are obsolete at a bound revision. It spares blocks that an open file has "pinned",
 * and the "bases" that their deltas need. The progress is stored in LMDB in this little-endian
 * format:
 *
 *   u64  the compact revision of the pass
 *   u64  the main revision of the next record, or UINT64_MAX if the pass has finished
 *   u32  the sub-revision of the next record
 *   u32  the number of files whose obsolete blocks were pinned
 *        for each such file: u64 ino, u64 bound (struct prune) */
#include "store/mvcc/compact.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/backend/erased.h"
#include "store/mvcc/internal.h"
#include "base/numbers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* The number of records that compaction examines under one acquisition of the store's lock. */
#define CHUNK_RECORDS 128u
#define VISITS_MAX 4096u
/* The most blocks that one transaction deletes, which is 16 MiB. */
#define BLOCKS_MAX 512u
#define BLOCK_VISITS_MAX 16384u
#define INDEX_REMOVALS_MAX 128u
/* After a pass over this many records, their pages leave the resident set. */
#define LARGE_PASS_RECORDS 65536u
#define ENDED UINT64_MAX
/* This bit is set in a prune's revision bound if the inode was deleted at that revision. All blocks
 * up to the bound can then go. Later blocks can exist, because a file can be moved back into a
 * mirror's paths (copy.h). */
#define INODE_GONE (UINT64_C(1) << 63)

static void prunes_append(struct prunes *p, struct prune item)
{
	ARRAY_RESERVE(p->items, p->capacity, p->count + 1);
	p->items[p->count++] = item;
}

/* Queues a file for pruning, or raises its bound if it is queued already. */
static void prunes_add(struct prunes *p, struct prune item)
{
	for (size_t i = p->count; i-- > 0;) {
		if (p->items[i].ino != item.ino)
			continue;
		if (p->items[i].bound < item.bound)
			p->items[i].bound = item.bound;
		return;
	}
	prunes_append(p, item);
}

void compaction_free(struct compaction *c)
{
	free(c->prunes.items);
	free(c->deferred.items);
	free(c->moved);
	pack_bases_free(&c->bases);
}

/* --- Storing and loading the compaction progress --- */

/* Encodes the progress in the format above. Between passes, it names the last finished pass. */
static void compaction_encode(const struct compaction *c, struct writer *w)
{
	bool ended = c->compact_rev == 0 || c->over;
	writer_u64(w, c->compact_rev > 0 ? c->compact_rev : c->done);
	writer_u64(w, ended ? ENDED : c->at.main);
	writer_u32(w, ended ? 0 : c->at.sub);
	writer_u32(w, (uint32_t)c->deferred.count);
	for (size_t i = 0; i < c->deferred.count; i++) {
		writer_u64(w, c->deferred.items[i].ino);
		writer_u64(w, c->deferred.items[i].bound);
	}
}

static int compaction_decode(struct span bytes, struct compaction *c)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	uint64_t compact_rev = reader_u64(&r);
	struct rev at = {.main = reader_u64(&r)};
	at.sub = reader_u32(&r);
	uint32_t count = reader_u32(&r);
	if (reader_left(&r) != (uint64_t)count * 16u) /* Two u64 per file. */
		return -EBADMSG;
	for (uint32_t i = 0; i < count; i++) {
		struct prune item = {.ino = reader_u64(&r)};
		item.bound = reader_u64(&r);
		prunes_add(&c->deferred, item);
	}
	if (!reader_done(&r))
		return -EBADMSG;
	c->done = at.main == ENDED ? compact_rev : 0;
	c->compact_rev = at.main == ENDED ? 0 : compact_rev;
	c->at = at;
	return 0;
}

struct erased_search {
	struct erased erased;
	struct prunes *found;
	uint64_t last_ino; /* The file that was last added to `found`. */
};

/* Queues a prune for a file when the scan finds its first block that no readable revision needs. */
static int queue_erased_block(void *ctx, const struct stored_block *b)
{
	struct erased_search *s = ctx;
	const uint64_t ino = b->id.ino, rev = s->erased.compact_rev;
	if (ino <= s->last_ino || !erased_has_block(&s->erased, &b->id))
		return 0;
	const bool gone = erased_has_inode(&s->erased, ino);
	prunes_append(s->found, (struct prune){ino, gone ? INODE_GONE | (rev - 1) : rev});
	s->last_ino = ino;
	return 0;
}

/* Queues the files with blocks that no readable revision needs. Snapshots from 0.5.0 included
 * pinned blocks, which a normal pass never finds, because no record refers to them. They can
 * survive a short time on 0.6.0. Errors are ignored, and only stop this search. */
static void find_erased_blocks(struct mvcc *m, MDB_txn *txn)
{
	struct erased_search s = {.erased = {.backend = m->backend,
					     .txn = txn,
					     .compact_rev = m->state.compact_revision},
				  .found = &m->committer.compaction.deferred};
	if (erased_find(&s.erased) == 0)
		backend_scan_blocks(m->backend, txn, &(struct block_id){0}, queue_erased_block, &s);
	erased_done(&s.erased);
}

int compaction_load(struct mvcc *m)
{
	struct compaction *c = &m->committer.compaction;
	struct span progress;
	MDB_txn *txn;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	error = backend_find_internal(m->backend, txn, META_PROGRESS, &progress);
	if (!error)
		error = compaction_decode(progress, c);
	else if (error == -ENOENT)
		error = 0;
	if (!error && !m->sparse && m->origin_index > 0) /* A member loaded from a snapshot. */
		find_erased_blocks(m, txn);
	backend_end(m->backend, txn);
	c->committed = m->state.compact_revision;
	atomic_store(&c->released, c->deferred.count > 0); /* No pin survives a restart. */
	atomic_store(&m->compacted, c->done);
	return error;
}

void compaction_raise(struct compaction *c, uint64_t compact_rev)
{
	ASSERT(compact_rev >= c->committed);
	c->committed = compact_rev;
}

bool compaction_runs(const struct compaction *c)
{
	return c->compact_rev > 0 || c->prunes.count > 0;
}

bool compaction_pending(const struct compaction *c)
{
	return compaction_runs(c) || c->committed > c->done || atomic_load(&c->released);
}

/* --- Choosing the records to delete --- */

struct candidate {
	struct rev rev;
	struct record_outline outline;
	struct index_node *node;
	/* The revision of the next newer record of the same key, if that is at or below the compact
	 * revision. Otherwise next.main is 0. */
	struct rev next;
	bool obsolete;
	bool alive; /* True if the record's inode still exists at the current revision. */
};

struct chunk {
	const struct compaction *c;
	struct candidate items[CHUNK_RECORDS];
	size_t count;
	bool over;
};

/* Adds one scanned record to the chunk. Stops if it is full or the pass is over. */
static int add_record(void *ctx, struct rev rev, struct span bytes)
{
	struct chunk *k = ctx;
	ASSERT(k->count < CHUNK_RECORDS);
	struct candidate *item = &k->items[k->count];
	/* No checksum covers the LMDB key. A damaged one must not make the scan visit a record
	 * twice. */
	if (k->count > 0 ? !rev_less(item[-1].rev, rev) : rev_less(rev, k->c->at))
		return -EIO;
	if (rev.main > k->c->compact_rev) {
		k->over = true;
		return SCAN_STOP;
	}
	*item = (struct candidate){.rev = rev};
	int error = record_peek(bytes, &item->outline);
	if (error)
		return error;
	return ++k->count == CHUNK_RECORDS;
}

/* Returns the position of `rev` in a key's revision list, or `count` if the list lacks it. */
static size_t revision_position(const struct mark *marks, size_t count, struct rev rev)
{
	size_t at = BISECT(i, count, rev_less(mark_rev(marks[i]), rev));
	return at < count && !rev_less(rev, mark_rev(marks[at])) ? at : count;
}

/* Decides from the in-memory index whether compaction deletes a record. Returns -EIO if the index
 * lacks the record, which shows that LMDB is damaged. The caller holds the store's lock. */
static int examine_record(const struct mvcc *m, uint64_t compact_rev, struct candidate *item)
{
	struct mark one;
	size_t count;
	if (item->outline.flags & RECORD_HOLLOW) { /* A cut has taken it out of the index. */
		item->obsolete = item->rev.main < compact_rev;
		return 0;
	}
	item->node = index_find(&m->index, item->outline.key);
	if (!item->node)
		return -EIO;
	const struct mark *marks = index_marks(item->node, &one, &count);
	size_t next = revision_position(marks, count, item->rev) + 1;
	if (next > count)
		return -EIO;
	if (next < count && marks[next].main <= compact_rev)
		item->next = mark_rev(marks[next]);
	item->obsolete = item->next.main > 0 ||
			 ((item->outline.flags & RECORD_TOMBSTONE) && item->rev.main < compact_rev);
	item->alive = ino_index_find(&m->index.inodes, item->outline.ino) != NULL;
	return 0;
}

/* --- Telling a deleted file from a renamed one --- */

/* Collects the inodes for which the revision c->moved_main stored a record other than a
 * tombstone. */
static int note_moved(void *ctx, struct rev rev, struct span bytes)
{
	struct compaction *c = ctx;
	struct record_outline r;
	if (rev.main != c->moved_main)
		return 1;
	int error = record_peek(bytes, &r);
	if (error || r.flags & RECORD_TOMBSTONE)
		return error;
	ARRAY_RESERVE(c->moved, c->moved_capacity, c->moved_count + 1);
	c->moved[c->moved_count++] = r.ino;
	return 0;
}

/* Tells a renamed file from a deleted one, when its key has vanished at the revision `main`. Sets
 * *out to true if that revision also stored a record of the inode, other than a tombstone. That
 * revision still has all its records, because compaction deletes in order of revision. */
static int inode_has_record_at(struct mvcc *m, MDB_txn *txn, uint64_t main, uint64_t ino, bool *out)
{
	struct compaction *c = &m->committer.compaction;
	if (c->moved_main != main) {
		c->moved_main = main;
		c->moved_count = 0;
		int error =
			backend_scan_records(m->backend, txn, (struct rev){main, 0}, note_moved, c);
		if (error < 0) {
			c->moved_main = 0;
			return error;
		}
		if (c->moved_count > 1)
			qsort(c->moved, c->moved_count, sizeof *c->moved, compare_u64);
	}
	*out = c->moved_count > 0 &&
	       bsearch(&ino, c->moved, c->moved_count, sizeof ino, compare_u64);
	return 0;
}

/* Queues the blocks that become obsolete with the record `j`. If the file no longer exists, the
 * key's next record shows whether it was changed, renamed or deleted then. */
static int queue_prune(struct mvcc *m, MDB_txn *txn, const struct candidate *j)
{
	ASSERT(j->next.main > 0);
	struct compaction *c = &m->committer.compaction;
	uint64_t ino = j->outline.ino;
	struct record_outline next;
	struct span bytes;
	bool moved;
	if (j->alive) {
		uint64_t *pruned = &c->pruned[ino % COMPACT_PRUNED]; /* Avoids queuing it again. */
		if (*pruned != ino)
			prunes_add(&c->prunes, (struct prune){ino, c->compact_rev});
		*pruned = ino;
		return 0;
	}
	int error = backend_find_record(m->backend, txn, j->next, &bytes);
	if (!error)
		error = record_peek(bytes, &next);
	if (error)
		return error == -ENOENT ? -EIO : error;
	if (!(next.flags & RECORD_TOMBSTONE) && next.ino == ino) {
		prunes_add(&c->prunes, (struct prune){ino, j->next.main});
		return 0;
	}
	error = inode_has_record_at(m, txn, j->next.main, ino, &moved);
	if (!error && !moved)
		prunes_add(&c->prunes, (struct prune){ino, INODE_GONE | j->next.main});
	return error;
}

/* Picks the obsolete records of a chunk as victims, and queues their files for pruning. */
static int examine_chunk(struct mvcc *m, MDB_txn *txn, struct chunk *k)
{
	struct compaction *c = &m->committer.compaction;
	int error = 0;
	mvcc_lock_shared(m);
	for (size_t i = 0; i < k->count && !error; i++)
		error = examine_record(m, c->compact_rev, &k->items[i]);
	mvcc_unlock_shared(m);
	for (size_t i = 0; i < k->count && !error; i++) {
		const struct candidate *item = &k->items[i];
		c->at = (struct rev){item->rev.main, item->rev.sub + 1};
		c->visited++;
		if (!item->obsolete)
			continue;
		ASSERT(c->victims_count < COMPACT_VICTIMS_MAX);
		c->victims[c->victims_count++] = (struct victim){item->rev, item->node};
		if (!record_has_blocks(&item->outline))
			continue;
		error = queue_prune(m, txn, item);
		/* A cut may have deleted the file's later records, which would have led to its
		 * remaining blocks. A sweep finds those. */
		m->committer.sweep.again |= m->committer.sweep.committed_until > item->rev.main;
	}
	return error;
}

/* Scans records for compaction until the list of records to delete is full, VISITS_MAX records were
 * examined, or the pass is complete. */
static int scan_for_obsolete(struct mvcc *m)
{
	struct compaction *c = &m->committer.compaction;
	ASSERT(c->compact_rev <= c->committed);
	uint64_t visits_end = c->visited + VISITS_MAX;
	MDB_txn *txn;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	while (!error && !c->over && c->visited < visits_end &&
	       c->victims_count + CHUNK_RECORDS <= COMPACT_VICTIMS_MAX) {
		struct chunk k = {.c = c};
		error = backend_scan_records(m->backend, txn, c->at, add_record, &k);
		if (error >= 0)
			error = examine_chunk(m, txn, &k);
		c->over = k.over || k.count < CHUNK_RECORDS;
	}
	backend_end(m->backend, txn);
	return error;
}

/* --- Deleting obsolete blocks --- */

struct pruning {
	struct mvcc *m;
	struct compaction *c;
	struct prune task;
	/* The block version that the scan saw last. Whether it is deleted depends on whether a
	 * newer version follows it. id.main is 0 if there is none. */
	struct stored_block last;
	struct stored_block to_delete[BLOCKS_MAX];
	size_t to_delete_count;
	uint64_t visits;
	bool full;
};

/* Decides whether compaction deletes one version of a file block (p->last). `end` is the revision
 * that overwrote it, or UINT64_MAX if it is the block's newest version. */
static void examine_block(struct pruning *p, uint64_t end)
{
	struct compaction *c = p->c;
	const struct stored_block *b = &p->last;
	const uint64_t bound = p->task.bound & ~INODE_GONE;
	ASSERT(b->id.ino == p->task.ino);
	ASSERT(p->to_delete_count < BLOCKS_MAX);
	bool needed = b->id.main > bound || (!(p->task.bound & INODE_GONE) && end > bound);
	/* A hole that hides no older version of the block is redundant, because a missing block
	 * also reads as zeros. */
	bool redundant = b->hole && !c->to.older_kept && b->id.main <= bound;
	/* An open file protects only its content blocks from compaction. Blocks of extended
	 * attributes need no protection, because the reader already has a copy of them. */
	bool content = b->id.block < XATTR_BLOCK_FIRST;
	if (b->id.block == PACK_NOTE_BLOCK) {
		/* This pseudo-block describes delta chains. Keep it while they are readable. */
		needed = b->id.main > bound || c->to.has_base;
	} else if (pack_bases_has(&c->bases, &b->id)) {
		c->to.has_base = needed = true;
	} else if (redundant) {
		needed = false;
	} else if (!needed && content && pins_between(&p->m->pins, b->id.ino, b->id.main, end)) {
		c->to.exempt = true; /* Only a pin keeps it, so end_prune defers the file. */
		needed = true;
	}
	if (needed)
		c->to.older_kept = true;
	else
		p->to_delete[p->to_delete_count++] = *b;
}

/* Decides on the previous block version, now that its successor `b` is known. */
static int next_block(void *ctx, const struct stored_block *b)
{
	struct pruning *p = ctx;
	bool same_file = b->id.ino == p->task.ino;
	bool same_block = same_file && b->id.block == p->last.id.block;
	if (p->last.id.main > 0)
		examine_block(p, same_block ? b->id.main : UINT64_MAX);
	if (!same_block)
		p->c->to.older_kept = false;
	p->last = same_file ? *b : (struct stored_block){0};
	if (!same_file)
		return SCAN_STOP;
	bool full = p->to_delete_count == BLOCKS_MAX || ++p->visits == BLOCK_VISITS_MAX;
	return full ? SCAN_BATCH_FULL : SCAN_CONTINUE;
}

/* Finishes deleting the obsolete blocks of one file, and advances to the next file. If readers
 * still pin some of these blocks, the file is revisited when a pin is released. */
static void end_prune(struct mvcc *m, struct compaction *c, struct prune task)
{
	if (c->to.exempt || c->to.has_base)
		prunes_add(&c->deferred, task);
	if (c->to.exempt && !pins_await(&m->pins, task.ino)) /* The pins are gone already. */
		atomic_store(&c->released, true);
	c->to.exempt = c->to.has_base = c->to.older_kept = false;
	c->to.block = (struct block_id){0};
	c->to.prune++;
}

/* Collects the obsolete blocks of one file, until the file ends or the transaction is large
 * enough. */
static int prune_file(struct pruning *p, MDB_txn *txn)
{
	struct compaction *c = p->c;
	p->task = c->prunes.items[c->to.prune];
	if (c->to.block.ino == 0)
		c->to.block = (struct block_id){.ino = p->task.ino};
	ASSERT(c->to.block.ino == p->task.ino);
	/* Every readable revision keeps its blocks. */
	ASSERT((p->task.bound & ~INODE_GONE) <= mvcc_compact_revision(p->m));
	p->last = (struct stored_block){.id.block = c->to.block.block};
	int stopped = backend_scan_blocks(p->m->backend, txn, &c->to.block, next_block, p);
	if (stopped < 0)
		return stopped;
	if (stopped == SCAN_CONTINUE && p->last.id.main > 0) /* The last block has no successor. */
		examine_block(p, UINT64_MAX);
	p->full = stopped == SCAN_BATCH_FULL || p->to_delete_count == BLOCKS_MAX;
	if (stopped == SCAN_BATCH_FULL) /* Resume from this block next time. */
		c->to.block = p->last.id;
	else
		end_prune(p->m, c, p->task);
	return 0;
}

/* Deletes one transaction's worth of blocks. On a full disk, it rewinds so as to retry them. */
static int delete_obsolete_blocks(struct mvcc *m)
{
	struct compaction *c = &m->committer.compaction;
	const struct pruned_to before = c->to;
	struct pruning p = {.m = m, .c = c};
	MDB_txn *txn;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	while (!error && !p.full && c->to.prune < c->prunes.count)
		error = prune_file(&p, txn);
	backend_end(m->backend, txn);
	const struct removal blocks = {.blocks = p.to_delete, .blocks_count = p.to_delete_count};
	if (!error && p.to_delete_count > 0)
		error = backend_remove(m->backend, &blocks);
	if (error == -EAGAIN)
		c->to = before;
	return error;
}

/* --- Deleting records --- */

static void remove_victims_from_index(struct mvcc *m, const struct compaction *c)
{
	for (size_t i = 0; i < c->victims_count;) {
		pthread_rwlock_wrlock(&m->lock);
		for (size_t n = 0; n < INDEX_REMOVALS_MAX && i < c->victims_count; n++, i++)
			if (c->victims[i].node)
				index_remove_oldest(&m->index, c->victims[i].node);
		pthread_rwlock_unlock(&m->lock);
	}
}

static void end_pass(struct mvcc *m, struct compaction *c)
{
	ASSERT(c->compact_rev > c->done);
	ASSERT(c->victims_count == 0);
	c->done = c->compact_rev;
	c->compact_rev = 0;
	c->visited_last = c->visited;
	if (c->visited >= LARGE_PASS_RECORDS)
		mvcc_release_pages(m);
	atomic_store(&m->compacted, c->done);
}

/* Deletes the chosen records from LMDB and from the index, and stores the progress. Their obsolete
 * blocks have been deleted already. */
static int delete_victims(struct mvcc *m)
{
	struct compaction *c = &m->committer.compaction;
	struct rev records[COMPACT_VICTIMS_MAX];
	struct writer progress = {0};
	int error = 0;
	c->changed = c->changed || c->victims_count > 0 || c->prunes.count > 0;
	ASSERT(c->to.prune == c->prunes.count);
	for (size_t i = 0; i < c->victims_count; i++) {
		records[i] = c->victims[i].rev;
		ASSERT(records[i].main <= mvcc_compact_revision(m));
	}
	if (c->victims_count > 0 || c->prunes.count > 0 || (c->changed && c->over)) {
		compaction_encode(c, &progress);
		const struct removal what = {.records = records,
					     .records_count = c->victims_count,
					     .progress = {progress.data, progress.size}};
		error = backend_remove(m->backend, &what);
		writer_free(&progress);
	}
	if (error)
		return error;
	remove_victims_from_index(m, c);
	c->victims_count = c->prunes.count = c->to.prune = 0;
	if (c->compact_rev > 0 && c->over)
		end_pass(m, c);
	return 0;
}

static void begin_pass(struct compaction *c)
{
	c->compact_rev = c->committed;
	c->at = (struct rev){0, 0};
	c->over = c->changed = false;
	c->visited = 0;
	memset(c->pruned, 0, sizeof c->pruned);
}

/* After a reader released a pin, queues the files again whose obsolete blocks compaction had to
 * skip because of pins. Files that are still pinned are skipped once more. */
static void requeue_deferred(struct compaction *c)
{
	for (size_t i = 0; i < c->deferred.count; i++)
		prunes_append(&c->prunes, c->deferred.items[i]);
	c->deferred.count = 0;
}

/* Does one bounded piece of compaction. The backend thread calls it between commits, so that a long
 * pass never holds them up. A pass repeatedly scans for obsolete records, deletes their blocks, and
 * then deletes the records. It uses only a compact revision that is already committed to LMDB.
 * Blocks that an open file has pinned are skipped, and revisited once a pin is released. */
int compaction_step(struct mvcc *m)
{
	struct compaction *c = &m->committer.compaction;
	if (c->to.prune < c->prunes.count)
		return delete_obsolete_blocks(m);
	if (c->victims_count > 0 || c->prunes.count > 0 || (c->compact_rev > 0 && c->over))
		return delete_victims(m);
	if (atomic_exchange(&c->released, false)) {
		requeue_deferred(c);
		return pack_bases_find(m, c->committed, &c->bases);
	}
	if (c->compact_rev == 0 && c->committed > c->done) {
		int error = pack_bases_find(m, c->committed, &c->bases);
		if (error)
			return error;
		begin_pass(c);
	}
	return c->compact_rev > 0 ? scan_for_obsolete(m) : 0;
}
