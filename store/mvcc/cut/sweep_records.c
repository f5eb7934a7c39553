/* sweep_records.c: the phases of a sweep (sweep.h) that read and delete records.
 *
 * A record is "dropped" if its key's cut ends after its lifetime, as if that key alone had been
 * compacted. If all records of a revision can go, the revision is simply missing. Otherwise a few
 * dropped ones stay "hollow": they lose their content and leave the index, but still tell who made
 * the revision and why, that it is incomplete, and where a file was renamed to or from. */
#include "store/mvcc/cut/sweep.h"

#include "base/alloc.h"
#include "base/numbers.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* A step ends after the revision in which it reaches one of these limits. */
#define VISITS_MAX 4096u
#define CHANGES_MAX 1024u
#define INDEX_REMOVALS_MAX 128u

/* What the index and the table say about a record. */
struct lifetime {
	struct index_node *node;
	uint64_t floor; /* The end of its key's cut, or 0. */
	uint64_t end;   /* The revision of its key's next record, or UINT64_MAX. */
	bool dropped;
};

/* Returns -EIO if the index lacks the record, which shows that LMDB is damaged. */
static int lifetime_of(struct mvcc *m, const struct sweep_pass *p, struct rev rev,
		       const struct record_outline *r, struct lifetime *out)
{
	struct mark one;
	size_t count = 0;
	*out = (struct lifetime){.floor = cuts_floor(&p->table, r->key),
				 .end = UINT64_MAX,
				 .dropped = r->flags & RECORD_HOLLOW};
	if (out->dropped || (rev.main >= out->floor && !(r->flags & RECORD_TOUCH)))
		return 0;
	mvcc_lock_shared(m);
	out->node = index_find(&m->index, r->key);
	const struct mark *marks = out->node ? index_marks(out->node, &one, &count) : NULL;
	const size_t at = BISECT(i, count, marks[i].main < rev.main);
	const bool found = at < count && marks[at].main == rev.main;
	if (at + 1 < count)
		out->end = marks[at + 1].main;
	mvcc_unlock_shared(m);
	out->dropped = r->flags & RECORD_TOMBSTONE ? rev.main < out->floor : out->end <= out->floor;
	return found ? 0 : -EIO;
}

/* The records of the revision that a scan is reading. */
struct revision {
	uint64_t main;
	size_t first;           /* The position of its first record in pass.batch. */
	size_t dropped;         /* The number of its dropped records. */
	bool stays;             /* It has a record that must stay. */
	bool has_visible_touch; /* One of its records with RECORD_TOUCH must stay. */
};

struct record_scan {
	struct mvcc *m;
	struct sweep_pass *p;
	MDB_txn *txn;
	unsigned visits;
	struct revision revision;
};

/* Runs `fn` from pass.record_at on. Returns SCAN_BATCH_FULL if more records follow. */
static int scan_records(struct record_scan *s, int (*fn)(void *ctx, struct rev rev, struct span))
{
	int result = backend_begin(s->m->backend, &s->txn);
	if (result)
		return result;
	result = backend_scan_records(s->m->backend, s->txn, s->p->record_at, fn, s);
	/* LMDB has no further revision, so an empty record ends the last one that was read. */
	if (result == SCAN_CONTINUE && s->revision.main > 0)
		result = fn(s, (struct rev){s->revision.main + 1, 0}, (struct span){0});
	backend_end(s->m->backend, s->txn);
	return result;
}

/* --- Listing the records that read blocks --- */

static int visit_reader(void *ctx, struct rev rev, struct span bytes)
{
	struct record_scan *s = ctx;
	struct sweep_pass *p = s->p;
	struct record_outline r;
	struct lifetime life;
	p->record_at = rev;
	if (++s->visits == VISITS_MAX)
		return SCAN_BATCH_FULL;
	int error = record_peek(bytes, &r);
	if (error || !record_has_blocks(&r) || (error = lifetime_of(s->m, p, rev, &r, &life)) ||
	    life.dropped)
		return error;
	ARRAY_RESERVE(p->readers, p->readers_capacity, p->readers_count + 1);
	p->readers[p->readers_count++] = (struct block_reader){r.ino, rev.main};
	return SCAN_CONTINUE;
}

static int order_readers(const void *a, const void *b)
{
	const struct block_reader *x = a, *y = b;
	return x->ino != y->ino ? compare_u64(&x->ino, &y->ino) : compare_u64(&x->main, &y->main);
}

int sweep_find_readers(struct mvcc *m, struct sweep_pass *p)
{
	const int result = scan_records(&(struct record_scan){.m = m, .p = p}, visit_reader);
	if (result != SCAN_CONTINUE)
		return MIN(result, 0);
	if (p->readers_count > 0)
		qsort(p->readers, p->readers_count, sizeof *p->readers, order_readers);
	p->record_at = (struct rev){0, 0};
	p->phase = SWEEP_FIND_BLOCKS;
	return 0;
}

/* --- Choosing the records to delete --- */

/* Returns true if the whole revision can go. Otherwise each temporary file would leave two
 * revisions behind for ever, because of the records that update the times of its directory.
 *
 * Such a record can go if it is current only while the directory can't be listed anyway. The first
 * revision of a cut stays, so that a search by time never ends up before the cut. */
static bool revision_goes(const struct sweep_pass *p, const struct revision *v)
{
	return !v->stays && v->dropped > 0 && !v->has_visible_touch &&
	       !bsearch(&v->main, p->beginnings, p->table.count, sizeof v->main, compare_u64);
}

/* A file that a remaining record of a revision has, or replaces under its key. */
struct linked_file {
	uint64_t ino;
	bool has_hollow[2]; /* A hollow record stays for it: [0] a put, and [1] a deletion. */
};

struct linking {
	const struct record_scan *s;
	size_t next; /* The position in pass.batch that the scan of the revision has reached. */
	struct linked_file *files;
	size_t count, capacity;
};

/* Gets the inode number in the key's record before `main`, or 0. */
static int previous_inode(const struct record_scan *s, struct span key, uint64_t main,
			  uint64_t *out)
{
	struct record_outline r = {0};
	struct index_view view;
	struct span bytes;
	mvcc_lock_shared(s->m);
	const struct index_node *n = index_find(&s->m->index, key);
	const bool found = n && index_view_at(n, main - 1, &view);
	mvcc_unlock_shared(s->m);
	int error =
		found ? backend_find_record(s->m->backend, s->txn, mark_rev(view.mark), &bytes) : 0;
	if (found && !error)
		error = record_peek(bytes, &r);
	*out = r.ino;
	return error;
}

/* Lists the inodes that a record outside the batch, which stays, has and replaces. */
static int link_record(void *ctx, struct rev rev, struct span bytes)
{
	struct linking *l = ctx;
	const struct sweep_pass *p = l->s->p;
	struct record_outline r;
	uint64_t previous;
	if (rev.main != l->s->revision.main)
		return SCAN_STOP;
	if (l->next < p->batch_count && p->batch[l->next].rev.sub == rev.sub) {
		l->next++;
		return SCAN_CONTINUE;
	}
	int error = record_peek(bytes, &r);
	if (error || (error = previous_inode(l->s, r.key, rev.main, &previous)))
		return error;
	ARRAY_RESERVE(l->files, l->capacity, l->count + 2);
	l->files[l->count++] = (struct linked_file){.ino = r.ino};
	l->files[l->count++] = (struct linked_file){.ino = previous};
	return SCAN_CONTINUE;
}

/* Lets the dropped records of a revision that stays go, unless they are needed as hollow ones.
 * Otherwise one remaining record could keep thousands of them for ever. Compaction needs those of
 * linked files, to tell a renamed file from a deleted one. */
static int thin_out_revision(const struct record_scan *s)
{
	struct sweep_pass *p = s->p;
	struct linking l = {.s = s, .next = s->revision.first};
	const int result = backend_scan_records(s->m->backend, s->txn,
						(struct rev){s->revision.main, 0}, link_record, &l);
	bool has_hollow_record = false;
	if (l.count > 0)
		qsort(l.files, l.count, sizeof *l.files, compare_u64);
	for (size_t i = s->revision.first; i < p->batch_count && result >= 0; i++) {
		struct swept_record *r = &p->batch[i];
		if (!r->dropped)
			continue;
		const size_t at = BISECT(k, l.count, l.files[k].ino < r->ino);
		bool *has = at < l.count && l.files[at].ino == r->ino
				    ? &l.files[at].has_hollow[r->deletion]
				    : NULL;
		if (r->rev.sub > 0 && (has_hollow_record || r->touch) && (!has || *has))
			r->fate = FATE_GOES;
		if (has)
			*has = true;
		has_hollow_record |= !r->touch;
	}
	free(l.files);
	return MIN(result, 0);
}

/* Decides on the revision's records in the batch, and removes those that don't change. */
static int end_revision(struct record_scan *s)
{
	struct sweep_pass *p = s->p;
	const bool goes = revision_goes(p, &s->revision);
	const int error = !goes && s->revision.dropped > 1 ? thin_out_revision(s) : 0;
	size_t kept = s->revision.first;
	for (size_t i = kept; i < p->batch_count; i++) {
		struct swept_record r = p->batch[i];
		r.fate = goes ? FATE_GOES : r.fate;
		if (r.fate != FATE_STAYS)
			p->batch[kept++] = r;
	}
	p->batch_count = kept;
	return error;
}

static int add_record(struct record_scan *s, struct rev rev, const struct record_outline *r)
{
	const uint64_t compacted = s->m->committer.compaction.done;
	struct sweep_pass *p = s->p;
	struct revision *v = &s->revision;
	struct lifetime life;
	const int error = lifetime_of(s->m, p, rev, r, &life);
	if (error)
		return error;
	if (life.dropped) {
		v->dropped++;
	} else if (r->flags & RECORD_TOUCH && rev.main > MAX(life.floor, compacted)) {
		v->has_visible_touch |= v->stays || !cuts_hide_entries_during(&p->table, r->key,
									      rev.main, life.end);
	} else {
		v->stays = true;
		return 0;
	}
	/* Compaction has already taken the revisions before `compacted` apart. */
	const enum record_fate fate = !life.dropped          ? FATE_STAYS
				      : rev.main < compacted ? FATE_GOES
				      : life.node            ? FATE_HOLLOW
							     : FATE_STAYS;
	ARRAY_RESERVE(p->batch, p->batch_capacity, p->batch_count + 1);
	p->batch[p->batch_count++] = (struct swept_record){.rev = rev,
							   .node = life.node,
							   .ino = r->ino,
							   .fate = fate,
							   .dropped = life.dropped,
							   .deletion = r->flags & RECORD_TOMBSTONE,
							   .touch = r->flags & RECORD_TOUCH};
	return 0;
}

static int visit_record(void *ctx, struct rev rev, struct span bytes)
{
	struct record_scan *s = ctx;
	struct sweep_pass *p = s->p;
	struct record_outline r;
	if (rev.main != s->revision.main) {
		const int error = end_revision(s);
		if (error)
			return error;
		s->revision = (struct revision){.main = rev.main, .first = p->batch_count};
		p->record_at = rev;
		if (rev.main >= p->table.until || bytes.size == 0)
			return SCAN_STOP;
		if (s->visits >= VISITS_MAX || p->batch_count >= CHANGES_MAX)
			return SCAN_BATCH_FULL;
	}
	s->visits++;
	const int error = record_peek(bytes, &r);
	return error ? error : add_record(s, rev, &r);
}

/* --- Deleting them --- */

static int order_by_node(const void *a, const void *b)
{
	const struct swept_record *x = a, *y = b;
	if (x->node != y->node)
		return (uintptr_t)x->node < (uintptr_t)y->node ? -1 : 1;
	return compare_u64(&x->rev.main, &y->rev.main);
}

/* The index goes first, so that a reader never finds a revision there that LMDB lacks. */
static void remove_from_index(struct mvcc *m, struct sweep_pass *p)
{
	uint64_t mains[INDEX_REMOVALS_MAX];
	qsort(p->batch, p->batch_count, sizeof *p->batch, order_by_node);
	for (size_t i = 0; i < p->batch_count;) {
		struct index_node *node = p->batch[i].node;
		size_t count = 0;
		while (i < p->batch_count && p->batch[i].node == node && count < INDEX_REMOVALS_MAX)
			mains[count++] = p->batch[i++].rev.main;
		if (!node)
			continue;
		pthread_rwlock_wrlock(&m->lock);
		index_remove_revisions(&m->index, node, mains, count);
		pthread_rwlock_unlock(&m->lock);
	}
}

/* Deletes a record, and stores the shorter form that its fate may ask for. Deleting first lets LMDB
 * merge nearly empty pages. Returns an LMDB code. */
static int change_record(struct backend *b, MDB_txn *txn, const struct swept_record *r,
			 uint64_t *gap_bytes)
{
	uint8_t key[RECORD_KEY_BYTES];
	struct writer shorter = {0};
	struct span bytes;
	if (backend_find_record(b, txn, r->rev, &bytes) ||
	    (r->fate == FATE_HOLLOW && record_make_hollow(bytes, &shorter)) ||
	    (r->fate == FATE_LOSES_MESSAGE && record_drop_message(bytes, &shorter)))
		return EIO;
	*gap_bytes += bytes.size < COST_PAGE_BYTES / 2 ? bytes.size - shorter.size : 0;
	backend_record_key(key, r->rev);
	int rc = mdb_del(txn, b->records, &(MDB_val){sizeof key, key}, NULL);
	if (rc == 0 && shorter.size > 0)
		rc = backend_put_record(b, txn, r->rev, span_of_writer(&shorter));
	writer_free(&shorter);
	return rc;
}

static int change_batch(struct mvcc *m, struct sweep_pass *p)
{
	uint64_t gap_bytes = 0;
	MDB_txn *txn;
	int rc = 0, error = backend_fill_begin(m->backend, &txn);
	if (error)
		return error;
	for (size_t i = 0; i < p->batch_count && rc == 0; i++)
		rc = change_record(m->backend, txn, &p->batch[i], &gap_bytes);
	error = backend_write_end(m->backend, txn, rc);
	if (!error) {
		m->committer.sweep.gap_bytes += gap_bytes;
		p->batch_count = 0;
	}
	return error;
}

/* Takes the next batch out of the index, or else changes the previous batch in LMDB. */
int sweep_records(struct mvcc *m, struct sweep_pass *p)
{
	struct record_scan s = {.m = m, .p = p, .revision.stays = true};
	if (p->batch_count > 0)
		return change_batch(m, p);
	const int result = scan_records(&s, visit_record);
	if (result < 0)
		return result;
	if (p->batch_count > 0)
		remove_from_index(m, p);
	else if (result != SCAN_BATCH_FULL)
		p->phase = SWEEP_DONE;
	return 0;
}

/* --- Removing erased messages --- */

static int visit_message(void *ctx, struct rev rev, struct span bytes)
{
	struct record_scan *s = ctx;
	struct sweep_pass *p = s->p;
	/* A mirror gets no list of messages. It has compacted its history past all of them. */
	const uint64_t floor = s->m->sparse ? s->m->committer.compaction.done : 0;
	struct record_outline r;
	p->record_at = rev;
	if (rev.main > MAX(floor, messages_last(p->table.messages)))
		return SCAN_STOP;
	if (++s->visits == VISITS_MAX || p->batch_count == CHANGES_MAX)
		return SCAN_BATCH_FULL;
	const int error = record_peek(bytes, &r);
	if (error || !(r.flags & RECORD_MESSAGE) ||
	    (rev.main > floor && !messages_have(p->table.messages, rev.main)))
		return error;
	ARRAY_RESERVE(p->batch, p->batch_capacity, p->batch_count + 1);
	p->batch[p->batch_count++] = (struct swept_record){.rev = rev, .fate = FATE_LOSES_MESSAGE};
	return SCAN_CONTINUE;
}

/* Finds the next batch of records with an erased message, or else changes the previous batch. */
int sweep_messages(struct mvcc *m, struct sweep_pass *p)
{
	if (p->batch_count > 0)
		return change_batch(m, p);
	const int result = scan_records(&(struct record_scan){.m = m, .p = p}, visit_message);
	if (result >= 0 && result != SCAN_BATCH_FULL && p->batch_count == 0) {
		p->record_at = (struct rev){0, 0};
		p->phase = SWEEP_FIND_READERS;
	}
	return MIN(result, 0);
}
