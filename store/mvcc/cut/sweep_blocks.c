/* sweep_blocks.c: the phases of a sweep (sweep.h) that delete blocks.
 *
 * Blocks belong to inodes, whereas cuts are about names. So a version of a block goes only if no
 * remaining record of its inode, under any name, is from the time in which it was current.
 *
 * The store is written between the steps, but that can't make an unread block needed again. A new
 * record reads only new blocks, or those that the file's previous record has read.
 *
 * Each phase does one bounded step per call, and advances p->phase when it is done. p->whole is the
 * revision from which on nothing is cut. An old block may be a delta against a "base" block. */
#include "store/mvcc/cut/sweep.h"

#include "base/alloc.h"
#include "base/numbers.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <sys/param.h>

#define VISITS_MAX 4096u
/* The most blocks that one transaction deletes or unpacks. Unpacking these writes 4 MiB. */
#define DELETIONS_MAX 512u
#define UNPACKS_MAX 128u

/* Returns true if a remaining record of the inode has a revision in [from, end). */
static bool has_reader(const struct sweep_pass *p, uint64_t ino, uint64_t from, uint64_t end)
{
	const struct block_reader *r = p->readers;
	const size_t at = BISECT(i, p->readers_count,
				 r[i].ino < ino || (r[i].ino == ino && r[i].main < from));
	return at < p->readers_count && r[at].ino == ino && r[at].main < end;
}

struct block_scan {
	struct mvcc *m;
	struct sweep_pass *p;
	MDB_txn *txn;
	unsigned visits;
	struct stored_block
		last; /* The version that was seen last. id.ino is 0 if there is none. */
	struct stored_block deltas[UNPACKS_MAX];
	size_t deltas_count;
};

/* Runs `fn` from pass.block_at on. Returns SCAN_CONTINUE at the end of the blocks. */
static int scan_blocks(struct block_scan *s, int (*fn)(void *ctx, const struct stored_block *b))
{
	int result = backend_begin(s->m->backend, &s->txn);
	if (result)
		return result;
	const struct block_id from = s->p->block_at;
	result = backend_scan_blocks(s->m->backend, s->txn, &from, fn, s);
	backend_end(s->m->backend, s->txn);
	return result;
}

/* Lists the block s->last, which was current until the revision `end`, if no record reads it. */
static void examine_block(struct block_scan *s, uint64_t end)
{
	struct sweep_pass *p = s->p;
	const struct block_id *id = &s->last.id;
	/* A block from the whole revision on may have been uploaded ahead of its record. A hole
	 * must keep hiding an older version, because the file can grow over it again. A note
	 * describes all blocks of its file. */
	const bool needed =
		id->main >= p->whole || (s->last.hole && p->older_stays) ||
		has_reader(p, id->ino, id->block == PACK_NOTE_BLOCK ? 0 : id->main, end);
	const bool pinned = !needed && !s->last.hole && id->block < XATTR_BLOCK_FIRST &&
			    pins_between(&s->m->pins, id->ino, id->main, MIN(end, p->whole));
	p->older_stays = end != UINT64_MAX && (p->older_stays || needed || pinned);
	if (needed)
		return;
	ARRAY_RESERVE(p->unread, p->unread_capacity, p->unread_count + 1);
	p->unread[p->unread_count++] = (struct unread_block){s->last, pinned};
}

static int visit_block(void *ctx, const struct stored_block *b)
{
	struct block_scan *s = ctx;
	const bool follows = b->id.ino == s->last.id.ino && b->id.block == s->last.id.block;
	if (s->last.id.ino != 0)
		examine_block(s, follows ? b->id.main : UINT64_MAX);
	s->last = *b;
	s->p->block_at = b->id;
	return ++s->visits == VISITS_MAX ? SCAN_BATCH_FULL : SCAN_CONTINUE;
}

int sweep_find_blocks(struct mvcc *m, struct sweep_pass *p)
{
	struct block_scan s = {.m = m, .p = p};
	const int result = scan_blocks(&s, visit_block);
	if (result != SCAN_CONTINUE)
		return MIN(result, 0);
	if (s.last.id.ino != 0)
		examine_block(&s, UINT64_MAX);
	p->block_at = (struct block_id){0};
	p->phase = p->unread_count > 0 ? SWEEP_UNPACK : SWEEP_RECORDS;
	return 0;
}

static const struct unread_block *find_unread(const struct sweep_pass *p, const struct block_id *id)
{
	const size_t at = BISECT(i, p->unread_count, block_id_less(&p->unread[i].block.id, id));
	return at < p->unread_count && !block_id_less(id, &p->unread[at].block.id) ? &p->unread[at]
										   : NULL;
}

/* Collects the deltas that stay although their base is unread. It makes no difference if a pin
 * keeps that base, because snapshots omit it all the same. */
static int visit_delta(void *ctx, const struct stored_block *b)
{
	struct block_scan *s = ctx;
	const struct unread_block *unread = find_unread(s->p, &b->id);
	struct block_id base;
	s->p->block_at = b->id;
	if (++s->visits == VISITS_MAX || s->deltas_count == UNPACKS_MAX)
		return SCAN_BATCH_FULL;
	if ((!unread || unread->pinned) && pack_base_of(s->m->backend, s->txn, b, &base) &&
	    find_unread(s->p, &base))
		s->deltas[s->deltas_count++] = *b;
	return SCAN_CONTINUE;
}

int sweep_unpack(struct mvcc *m, struct sweep_pass *p)
{
	struct block_scan s = {.m = m, .p = p};
	const int result = scan_blocks(&s, visit_delta);
	const int error = result < 0 ? result : pack_unpack(m->backend, s.deltas, s.deltas_count);
	if (!error && result == SCAN_CONTINUE)
		p->phase = SWEEP_BLOCKS;
	return error;
}

int sweep_blocks(struct mvcc *m, struct sweep_pass *p)
{
	struct stored_block blocks[DELETIONS_MAX];
	struct removal what = {.blocks = blocks};
	uint64_t gap_bytes = 0;
	size_t next = p->unread_done;
	for (; next < p->unread_count && what.blocks_count < DELETIONS_MAX; next++) {
		const struct stored_block *b = &p->unread[next].block;
		if (p->unread[next].pinned)
			continue;
		blocks[what.blocks_count++] = *b;
		gap_bytes += b->bytes < COST_PAGE_BYTES / 2 ? b->bytes : 0;
	}
	const int error = what.blocks_count > 0 ? backend_remove(m->backend, &what) : 0;
	if (error)
		return error;
	m->committer.sweep.gap_bytes += gap_bytes;
	p->unread_done = next;
	if (next == p->unread_count)
		p->phase = SWEEP_RECORDS;
	return 0;
}
