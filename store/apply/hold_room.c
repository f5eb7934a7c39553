/* hold_room.c: reserves space ("room") for publishing a held save, which is a write that is durable
 * but not yet visible. `cost` is the bytes it will store, and `growth` its addition to the live
 * data.
 *
 * close(2) has reported success for a held save, so its publication must not fail for lack of
 * space. But other machines can make the publication larger: they can rename, shrink, fill or link
 * the file. So a save reserves the most that its file can need with its current link count.
 * Only a link or an append can raise that amount, and such a command must pay for the rise.
 *
 * Nothing is reserved for the holes that a truncation stores. They take 1/800 of the live data
 * that they replace. */
#include "store/apply/commands.h"
#include "store/mvcc/cost.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <sys/param.h>

/* Held saves may together take 1/4 of the quota, in addition to the live data. */
#define QUOTA_PART 4u

/* Sums up the held saves of all users, and of `uid`, except the one that the command names. */
struct hold_usage plan_hold_usage(const struct plan *p, uint32_t uid)
{
	struct hold_usage u = {0};
	for (uint32_t i = 0; i < p->holds->count; i++) {
		const struct hold_entry *h = p->holds->entries[i];
		bool own = h->command.uid == uid;
		if (h == p->hold.entry)
			continue;
		u.all = (struct hold_sums){u.all.count + 1, u.all.bytes + h->bytes,
					   u.all.growth + h->growth, u.all.cost + h->cost};
		if (own)
			u.own = (struct hold_sums){u.own.count + 1, u.own.bytes + h->bytes,
						   u.own.growth + h->growth, u.own.cost + h->cost};
	}
	return u;
}

/* Returns the space for the largest record that one name of a file can have. */
static uint64_t hold_name_max(void)
{
	return cost_of_record(MVCC_KEY_MAX + MVCC_XATTRS_INLINE_MAX + MVCC_INLINE_MAX);
}

/* Returns the most that the WRITE `c` can store, or add to the live data, whatever happens to its
 * file's paths, content and attributes. `r` is the file's record after the write. */
static uint64_t hold_worst_case(const struct command *c, const struct record *r)
{
	/* A new file also needs the record of its directory, and a tombstone for its deletion. */
	uint64_t names = MAX(r->nlink, 1) + (write_by_ino(c) ? 0 : 2);
	/* Unless the write empties the file, other writers can fill up its last block. */
	uint64_t content = c->write.truncate_to == 0
				   ? cost_of_content(r)
				   : cost_of_blocks(roundup(r->size, MVCC_BLOCK_BYTES));
	/* A new mode changes the ACL, and so stores all extended attributes again. */
	uint64_t xattrs =
		c->set.mask & SET_MODE ? cost_of_blocks(MVCC_XATTRS_MAX) : cost_of_xattrs(r);
	return names * hold_name_max() + content + xattrs;
}

/* Returns the space that a held save reserves once the WRITE `c` is added to it. Root's saves
 * (which have no per-user limit) and placeholders (WRITE_MARK, no data) reserve only their present
 * need. */
static struct hold_room hold_room_of(const struct plan *p, const struct command *c)
{
	const struct plan_cost *now = &p->cost;
	uint64_t worst = hold_worst_case(c, &p->target->record);
	struct hold_room earlier = {0}, room = {worst, worst};
	if (c->hold.parts > 0)
		earlier = (struct hold_room){p->hold.entry->cost, p->hold.entry->growth};
	if (c->uid == 0 || c->write.flags & WRITE_MARK)
		room = (struct hold_room){MIN(worst, earlier.cost + now->records + now->blocks),
					  (uint64_t)MAX(now->growth, 0)};
	/* The plan has only the newest part of the save, which may not reach the file's end. */
	return (struct hold_room){MAX(room.cost, earlier.cost), MAX(room.growth, earlier.growth)};
}

static uint64_t hold_bytes_max(const struct command *c)
{
	uint64_t live_max = c->checks.budget.live_max;
	return live_max > 0 ? MIN(HOLD_BYTES_MAX, live_max / QUOTA_PART) : HOLD_BYTES_MAX;
}

/* Returns whether the command's user may reserve `more` space for held saves. All held saves
 * together reserve at most half of what may still be stored. */
static bool hold_room_fits(struct plan *p, const struct command *c, struct hold_room more)
{
	const struct hold_usage u = plan_hold_usage(p, c->uid);
	uint64_t limit = c->checks.budget.written_max, most = hold_bytes_max(c);
	if (limit > 0)
		most = MIN(most, (limit - MIN(limit, p->ledger->written)) / 2);
	return user_share_allows(c->uid, u.own.cost, u.all.cost, most, more.cost) &&
	       (c->write.flags & WRITE_MARK || plan_budget_allows(p, c, more));
}

/* Computes the room for the save that `c` starts or extends, and checks the user's share of it. */
static int hold_admit(struct plan *p, const struct command *c)
{
	struct hold_part *part = &p->hold.part;
	const struct hold_usage u = plan_hold_usage(p, c->uid);
	struct hold_room room = hold_room_of(p, c);
	uint64_t bytes = c->hold.parts > 0 ? p->hold.entry->bytes : 0;
	for (uint32_t i = 0; i < part->ranges_count; i++)
		bytes += part->ranges[i].data.size + 12; /* 12 for the encoded offset and size. */
	/* Overlapping parts can take more space while they are held than in the file. */
	part->cost = room.cost = MAX(room.cost, bytes);
	part->growth = room.growth;
	if (!user_share_allows(c->uid, u.own.count, u.all.count, STORE_HOLDS_MAX, 1))
		return -EBUSY;
	/* This plan is not committed, so the save's room replaces the plan's own cost. */
	p->cost = (struct plan_cost){0};
	if (user_share_allows(c->uid, u.own.bytes, u.all.bytes, hold_bytes_max(c), bytes) &&
	    (c->uid == 0 || hold_room_fits(p, c, room)))
		return 0;
	/* The held save exceeds its user's share. If it has earlier parts, -ERANGE makes its node
	 * resend all the data in one command, which is smaller if the parts overlap. */
	return c->hold.parts > 0 ? -ERANGE : -EBUSY;
}

/* Returns the space that a user's held save `h` needs in addition once the command `c` is applied.
 * A link adds a name. A save that truncates stores again what others have appended meanwhile.
 * Root's appends are not counted, so that no user's save can stop them. */
static struct hold_room hold_extra_bytes(const struct plan *p, const struct command *c,
					 const struct hold_entry *h)
{
	const struct command *save = &h->command;
	if (!p->target || p->target->record.ino != save->ino || save->uid == 0 || h->parts == 0 ||
	    h == p->hold.entry || c->write.flags & (WRITE_HOLD | WRITE_AS_HELD))
		return (struct hold_room){0};
	if (c->type == COMMAND_LINK)
		return (struct hold_room){hold_name_max(), hold_name_max()};
	if (c->type != COMMAND_WRITE || c->uid == 0 ||
	    save->write.truncate_to == COMMAND_NO_TRUNCATE)
		return (struct hold_room){0};
	uint64_t cost = h->growth + cost_of_blocks(write_appended_since(save, &p->target->record));
	return (struct hold_room){.cost = cost - MIN(cost, h->cost)};
}

int plan_check_hold_room(struct plan *p, const struct command *c)
{
	struct hold_room more = {0};
	if (command_holds(c))
		return hold_admit(p, c);
	for (uint32_t i = 0; i < p->holds->count; i++) {
		const struct hold_room rise = hold_extra_bytes(p, c, p->holds->entries[i]);
		more.cost += rise.cost;
		more.growth += rise.growth;
	}
	return more.cost == 0 || hold_room_fits(p, c, more) ? 0 : -ENOSPC;
}

void plan_commit_hold_room(struct plan *p, const struct command *c)
{
	for (uint32_t i = 0; i < p->holds->count; i++) {
		struct hold_entry *h = p->holds->entries[i];
		const struct hold_room rise = hold_extra_bytes(p, c, h);
		h->cost += rise.cost;
		h->growth += rise.growth;
		if (rise.cost > 0)
			hold_persist(h, p->m);
	}
}
