/* erased.c: finds the "erased" records and blocks: those that no readable revision needs, but that
 * compaction has not deleted from LMDB yet. Snapshots omit them. */
#include "store/mvcc/backend/erased.h"

#include "store/mvcc/index.h"
#include "base/numbers.h"

#include <stdlib.h>

/* A record at or below the compact revision. Its key points into LMDB's map. */
struct old_record {
	struct span key;
	struct rev rev;
	uint64_t ino; /* The inode number, or 0 for a tombstone. */
};

struct erased_scan {
	struct erased *erased;
	struct writer old; /* An array of struct old_record. */
};

static int order_revisions(const void *a, const void *b)
{
	const struct rev *x = a, *y = b;
	return rev_less(*y, *x) - rev_less(*x, *y);
}

static int order_old_records(const void *a, const void *b)
{
	const struct old_record *x = a, *y = b;
	int order = key_compare(x->key, y->key);
	return order ? order : order_revisions(&x->rev, &y->rev);
}

static void array_sort(struct writer *w, size_t size, int (*order)(const void *, const void *))
{
	if (w->size > 0)
		qsort(w->data, w->size / size, size, order);
}

static bool array_has(const struct writer *w, const void *item, size_t size,
		      int (*order)(const void *, const void *))
{
	return w->size > 0 && bsearch(item, w->data, w->size / size, size, order);
}

/* Collects a record that may be erased, or else notes that its inode is still needed. */
static int erased_note_record(void *ctx, struct rev rev, struct span bytes)
{
	struct erased_scan *s = ctx;
	struct record_outline r;
	int error = record_peek(bytes, &r);
	if (error || r.flags & RECORD_HOLLOW) /* A cut has deleted its content. */
		return error;
	const struct old_record one = {r.key, rev, r.flags & RECORD_TOMBSTONE ? 0 : r.ino};
	if (s->erased->with_records && rev.main <= s->erased->compact_rev)
		writer_raw(&s->old, &one, sizeof one);
	else
		writer_raw(&s->erased->inodes, &one.ino, sizeof one.ino);
	return 0;
}

/* Lists the erased records in e->records, and the inodes that are still needed in e->inodes. */
int erased_find(struct erased *e)
{
	struct erased_scan s = {.erased = e};
	if (e->compact_rev == 0)
		return 0;
	int error = backend_scan_records(e->backend, e->txn, (struct rev){0, 0}, erased_note_record,
					 &s);
	array_sort(&s.old, sizeof(struct old_record), order_old_records);
	/* Each key needs only its last record up to the compact revision, unless that is a
	 * tombstone from before that revision. */
	const struct old_record *old = (const struct old_record *)s.old.data;
	for (size_t i = 0, count = s.old.size / sizeof *old; i < count; i++) {
		bool replaced = i + 1 < count && span_equal(old[i].key, old[i + 1].key);
		if (replaced || (old[i].ino == 0 && old[i].rev.main < e->compact_rev))
			writer_raw(&e->records, &old[i].rev, sizeof old[i].rev);
		else
			writer_raw(&e->inodes, &old[i].ino, sizeof old[i].ino);
	}
	writer_free(&s.old);
	array_sort(&e->records, sizeof(struct rev), order_revisions);
	array_sort(&e->inodes, sizeof(uint64_t), compare_u64);
	return error;
}

void erased_done(struct erased *e)
{
	writer_free(&e->records);
	writer_free(&e->inodes);
}

bool erased_has_record(const struct erased *e, struct rev rev)
{
	return array_has(&e->records, &rev, sizeof rev, order_revisions);
}

bool erased_has_inode(const struct erased *e, uint64_t ino)
{
	return !array_has(&e->inodes, &ino, sizeof ino, compare_u64);
}

/* A block from before the compact revision is erased if its file has no records left, or if a newer
 * version of the block had replaced it by that revision. */
bool erased_has_block(const struct erased *e, const struct block_id *id)
{
	const struct block_id readable = {
		.ino = id->ino, .block = id->block, .main = e->compact_rev};
	uint64_t main;
	/* This also keeps blocks that were uploaded ahead of their record (orphan_blocks.c). */
	if (id->main >= e->compact_rev)
		return false;
	return erased_has_inode(e, id->ino) ||
	       (backend_find_block_main(e->backend, e->txn, &readable, &main) == 0 &&
		main > id->main);
}
