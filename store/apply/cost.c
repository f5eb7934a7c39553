/* cost.c: sums up in p->cost the bytes that a command's planned changes will store, and their
 * effect on the size of the live (current) data ("growth"). A "follower" is a hard link that the
 * command updates indirectly. In a struct cost_live, `name`, `content` and `xattrs` are the bytes
 * of a key's record and of its file's blocks, and `names` is its number of hard links.
 *
 * The plan has no struct change for moved keys, recursively deleted keys, or the other hard
 * links of a file. These keys are counted during planning, and all other keys at the end. */
#include "store/apply/plan.h"
#include "store/mvcc/cost.h"

#include <errno.h>
#include <sys/param.h>

/* Rewriting a file's record reads its large extended attributes, but does not store them again. To
 * bound a command's run time, 1/16 of the bytes read counts towards the size limit of a
 * revision. */
#define READ_PART 16u

static int64_t cost_as_live_data(uint64_t record_cost)
{
	return (int64_t)MAX(record_cost, MVCC_KEY_COST);
}

/* Subtracts the record of a key that is being deleted or rewritten from the size of the live data.
 * Returns the space that the key and its file took until now. `ino` is a hint for cost_at_key. */
static struct cost_live cost_leave(struct plan *p, struct span key, uint64_t ino)
{
	const struct cost_live was = cost_at_key(p->m, key, ino);
	p->cost.growth -= (int64_t)was.name;
	p->cost.replaces |= was.ino != 0 && !was.directory;
	return was;
}

/* Subtracts a file's blocks from the live data when its only name is deleted. A publish or rollback
 * (p->drafting) may delete several hard links, so each subtracts an equal share. */
static void cost_unlink(struct plan *p, const struct cost_live *was)
{
	if (was->names == 1 || (p->drafting && was->names > 0))
		p->cost.growth -= (int64_t)((was->content + was->xattrs) / was->names);
}

/* Counts a stored tombstone. p->cost.tombstones tracks those still to come, so it falls. */
static void cost_tombstone(struct plan *p, struct span key, const struct cost_live *was)
{
	p->cost.records += cost_of_record(key.size);
	p->cost.tombstones -= (int64_t)cost_of_record(key.size);
	p->cost.freed_names += was->name;
}

static void cost_record(struct plan *p, const struct record *r, size_t key_size)
{
	uint64_t cost = cost_of_name(r, key_size);
	p->cost.records += cost;
	p->cost.growth += cost_as_live_data(cost);
	p->cost.read += cost_of_xattrs(r) / READ_PART;
}

/* Older store formats keep large extended attributes inside the record. Rewriting such a record
 * moves them into blocks, and this function adds the space for those blocks. */
static void cost_convert(struct plan *p, const struct record *r, const struct cost_live *was)
{
	uint64_t cost = was->xattrs == 0 ? cost_of_xattrs(r) : 0;
	p->cost.records += cost;
	p->cost.growth += (int64_t)cost;
}

/* Stops the planning early if the revision is too large. A held save (a write stored earlier) is
 * left to plan_check_budget, because its space may be reserved. */
static int cost_check(const struct plan *p)
{
	uint64_t most = p->hold.entry ? 0 : p->budget->revision_max;
	return most > 0 && p->cost.records + p->cost.read > most ? -ENOSPC : 0;
}

/* Counts the move of `r`, below a renamed directory, to a key of `to_size` bytes. */
int plan_cost_move(struct plan *p, const struct record *r, size_t to_size)
{
	const struct cost_live was = cost_leave(p, r->key, r->ino);
	cost_tombstone(p, r->key, &was);
	cost_record(p, r, to_size);
	cost_convert(p, r, &was);
	p->cost.tombstones += (int64_t)cost_of_record(to_size);
	p->cost.moves = true;
	return cost_check(p);
}

int plan_cost_follower(struct plan *p, const struct record *r, struct span key)
{
	cost_leave(p, key, 0);
	cost_record(p, r, key.size);
	return cost_check(p);
}

void plan_cost_deleted(struct plan *p, struct span key)
{
	const struct cost_live was = cost_leave(p, key, 0);
	cost_tombstone(p, key, &was);
	cost_unlink(p, &was);
}

/* Counts the file's new blocks, and the empty blocks (holes) that replace truncated ones. */
static void cost_content(struct plan *p, const struct change *at)
{
	const struct content *c = &at->content;
	if (!c->changed)
		return;
	uint64_t holes = at->stored_blocks - MIN(c->dead_from, at->stored_blocks);
	p->cost.holes += holes * cost_of_entry(0);
	for (uint64_t i = 0; i < c->count; i++) {
		uint64_t size = at->record.size - (c->first + i) * MVCC_BLOCK_BYTES;
		p->cost.blocks +=
			c->blocks[i].data ? cost_of_entry(MIN(size, MVCC_BLOCK_BYTES)) : 0;
	}
}

/* Counts a created or rewritten key, less what it replaces. A draft (publish or rollback) stores
 * every hard link itself, so each link counts an equal share of the file. */
static void cost_put(struct plan *p, const struct change *at)
{
	const struct record *r = &at->record;
	const struct cost_live was =
		at->absent ? (struct cost_live){0} : cost_leave(p, at->key, at->record.ino);
	const struct cost_live file = was.ino == r->ino ? was : cost_at_inode(p->m, r->ino);
	int64_t names = p->drafting && !change_is_dir(at) ? MAX(r->nlink, 1) : 1;
	uint64_t xattrs = cost_of_xattrs(r);
	cost_record(p, r, at->key.size);
	cost_content(p, at);
	/* Large xattrs lie in blocks, which are stored again only if they may have changed. */
	if (xattrs != file.xattrs || (at->xattrs.size > 0 && !at->created) || p->drafting)
		p->cost.blocks += xattrs / (uint64_t)names;
	p->cost.growth +=
		(int64_t)(cost_of_content(r) + xattrs - file.content - file.xattrs) / names;
	if (was.ino == 0)
		p->cost.tombstones += (int64_t)cost_of_record(at->key.size);
	else if (was.ino != r->ino && !p->swap) /* An exchange removes no file. */
		cost_unlink(p, &was);
}

/* Counts a deleted key. If the file is only being renamed, its blocks stay live. */
static void cost_delete(struct plan *p, const struct change *at)
{
	const struct cost_live was = cost_leave(p, at->key, at->record.ino);
	bool renamed =
		p->target && p->target->action == CHANGE_PUT && p->target->record.ino == was.ino;
	cost_tombstone(p, at->key, &was);
	if (!renamed)
		cost_unlink(p, &was);
}

void plan_cost_change(struct plan *p, const struct change *at)
{
	if (at->action == CHANGE_PUT) {
		cost_put(p, at);
	} else if (at->action == CHANGE_DELETE) {
		cost_delete(p, at);
	} else if (at->action == CHANGE_TOUCH) { /* A directory gained or lost a child. */
		uint64_t before = p->cost.records;
		const struct cost_live was = cost_leave(p, at->key, at->record.ino);
		cost_record(p, &at->record, at->key.size);
		cost_convert(p, &at->record, &was);
		p->cost.touches += p->cost.records - before;
	}
}
