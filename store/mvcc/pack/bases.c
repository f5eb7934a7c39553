/* bases.c: old blocks are stored as deltas against a "base" block, which may be a delta too,
 * forming a "chain". This file finds the bases that open ("pinned") file versions need, so that
 * compaction spares them. That takes no write, so it works on a full disk too.
 *
 * The set stays valid for a whole compaction pass. A later pin is for a readable revision, and a
 * chain that grows later gets a current base. The pass keeps the bases of both anyway. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/internal.h"
#include "store/mvcc/pack/entry.h"
#include "base/numbers.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <sys/param.h>

static int by_block_id(const void *a, const void *b)
{
	const struct block_id *x = a, *y = b;
	if (x->ino != y->ino)
		return x->ino < y->ino ? -1 : 1;
	if (x->main != y->main)
		return x->main < y->main ? -1 : 1;
	return (x->block > y->block) - (x->block < y->block);
}

bool pack_bases_has(const struct pack_bases *bases, const struct block_id *id)
{
	return tfind(id, &bases->tree, by_block_id) != NULL;
}

void pack_bases_free(struct pack_bases *bases)
{
	tdestroy(bases->tree, free);
	bases->tree = NULL;
}

static void bases_add(struct pack_bases *bases, const struct block_id *id)
{
	struct block_id *copy = xmalloc(sizeof *copy);
	*copy = *id;
	if (!tsearch(copy, &bases->tree, by_block_id))
		abort_because("out of memory for the base versions of open files");
}

/* Adds the bases of one block, up to any missing or corrupt one. Sets *some if it has a base. */
static int bases_add_chain(struct pack_bases *bases, struct backend *b, MDB_txn *txn,
			   const struct block_id *id, bool *some)
{
	struct block_entry e;
	struct packed p;
	int error = backend_find_block_entry(b, txn, id, &e);
	while (!error && entry_decode(&e, &p) && p.base.main != 0) {
		*some = true;
		if (pack_bases_has(bases, &p.base))
			break;
		bases_add(bases, &p.base);
		error = entry_find_base(b, txn, &p, &e);
	}
	return error == -ENOENT || error == -EIO ? 0 : error;
}

/* A scan over the stored blocks of one file. Its cost does not grow with the number of the file's
 * open versions, or with the size of its holes. */
struct file_scan {
	struct pack_bases *bases;
	struct mvcc *m;
	MDB_txn *txn;
	uint64_t compact_rev;
	struct block_id from; /* The scan starts or resumes here. */
	struct block_id
		last; /* The version that the scan saw last. `main` is 0 if there is none. */
	bool some;    /* True if a pinned block has a base. */
};

enum { SCAN_ENDS = 1, SCAN_SKIPS };

/* Adds the chain of s->last, if a pinned revision below `end` reads that version. */
static int scan_end_version(struct file_scan *s, uint64_t end)
{
	const struct block_id id = s->last;
	s->last.main = 0;
	if (id.main == 0 || !pins_between(&s->m->pins, id.ino, id.main, MIN(end, s->compact_rev)))
		return 0;
	return bases_add_chain(s->bases, s->m->backend, s->txn, &id, &s->some);
}

/* Visits one block version, whose revision also ends the lifetime of the previous version. Returns
 * SCAN_SKIPS to restart the scan at s->from, and SCAN_ENDS after the file's content blocks. */
static int scan_block(void *ctx, const struct stored_block *b)
{
	struct file_scan *s = ctx;
	const bool content = b->id.ino == s->from.ino && b->id.block < XATTR_BLOCK_FIRST;
	const bool follows = content && b->id.block == s->last.block;
	int error = scan_end_version(s, follows ? b->id.main : UINT64_MAX);
	if (error || !content)
		return error ? error : SCAN_ENDS;
	if (b->id.main < s->compact_rev) {
		s->last = b->id;
		return 0;
	}
	/* No pin below the compact revision reads this version of the block, or a later one. */
	s->from.block = MAX(s->from.block, b->id.block) + 1;
	return s->from.block < XATTR_BLOCK_FIRST ? SCAN_SKIPS : SCAN_ENDS;
}

/* Adds the bases that the pinned versions of one file need. */
static int scan_file(struct file_scan *s, uint64_t ino)
{
	int result;
	s->from = (struct block_id){.ino = ino};
	s->some = false;
	do
		result = backend_scan_blocks(s->m->backend, s->txn, &s->from, scan_block, s);
	while (result == SCAN_SKIPS);
	/* A corrupt key (-EIO) only ends the scan early, and is not an error. */
	return result < 0 && result != -EIO ? result : scan_end_version(s, UINT64_MAX);
}

int pack_bases_find(struct mvcc *m, uint64_t compact_rev, struct pack_bases *bases)
{
	size_t count;
	MDB_txn *txn;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	uint64_t *inodes = pins_before(&m->pins, compact_rev, &count);
	pack_bases_free(bases);
	qsort(inodes, count, sizeof *inodes, compare_u64);
	struct file_scan s = {.bases = bases, .m = m, .txn = txn, .compact_rev = compact_rev};
	for (size_t i = 0, next = 0; i < count && !error; i = next) {
		while (next < count && inodes[next] == inodes[i])
			next++;
		error = scan_file(&s, inodes[i]);
		/* Rerun compaction when these pins are released, or now if one already was. */
		if (s.some && pins_await_before(&m->pins, inodes[i], compact_rev) < next - i)
			committer_unpinned(m);
	}
	free(inodes);
	backend_end(m->backend, txn);
	return error;
}
