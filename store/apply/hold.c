/* hold.c: plans the commands that store, extend or publish a held save: a write that is durable but
 * not yet visible, because its file may still be open (store/tables/hold.h). Each command
 * that adds data to it is a "part". A WRITE with WRITE_AS_HELD publishes the save without adding to
 * it.
 *
 * A WRITE with WRITE_HOLD is planned like a normal WRITE, so it fails with the same errors. Then
 * the plan is dropped, and the command itself is stored. hold_room.c reserves the space for its
 * publication. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/apply/commands.h"
#include "store/apply/content.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* After this many parts, the writing node must resend all the data in one command. */
#define PARTS_MAX 1024u

/* Builds in p->hold.forced the WRITE that publishes a held save on its writer's behalf. Returns
 * false if the save creates a file whose path is no longer valid. */
static bool hold_build_write(struct plan *p)
{
	struct plan_hold *ph = &p->hold;
	struct command *c = &ph->forced;
	*c = ph->entry->command;
	c->write.flags = (c->write.flags & ~(uint32_t)WRITE_HOLD) | WRITE_AS_HELD;
	c->hold.parts = ph->entry->parts;
	if (!hold_creates(ph->entry))
		return true;
	/* From format 5 on, the new file keeps its inode number, so that its writer finds it. */
	if (command_is_before_format_5(c))
		c->ino = 0;
	int size = hold_key(ph->entry, p->m, p->ino_key);
	c->key = (struct span){p->ino_key, (size_t)MAX(size, 0)};
	return size > 0;
}

/* Sets p->hold.entry to the held save that `c` names, if any. Returns the command to plan: `c`, or
 * the stored WRITE if `c` is a HOLD_END that publishes it. */
const struct command *plan_hold_begin(struct plan *p, const struct command *c)
{
	struct plan_hold *ph = &p->hold;
	struct hold_id id = c->hold.id;
	if (id.number == 0)
		return c;
	if (id.origin == 0) /* The save is the issuing node's own. */
		id = (struct hold_id){c->id.origin, c->id.epoch, id.number};
	ph->entry = hold_find(p->holds, &id);
	if (c->type != COMMAND_HOLD_END || !ph->entry)
		return c;
	/* This command ends a held save because its writing node seemed dead. If that node has
	 * added data to the save since, the node is alive, and the command does nothing. */
	if (c->hold.index != 0 && c->hold.index != ph->entry->index)
		ph->entry = NULL;
	bool publishes = ph->entry && c->hold.commits && ph->entry->parts > 0;
	return publishes && hold_build_write(p) ? &ph->forced : c;
}

/* Reached only if the save is not published. plan_commit_hold then drops it. */
int apply_hold_end(struct plan *p, const struct command *c)
{
	(void)c;
	p->done = p->hold.entry != NULL;
	return 0;
}

bool plan_hold_was_ended(const struct plan *p, const struct command *c)
{
	return c->write.flags & WRITE_AS_HELD && c->hold.parts > 0 && !p->hold.entry;
}

bool plan_hold_was_checked(const struct plan *p, const struct command *c)
{
	return c->write.flags & WRITE_AS_HELD && c->hold.parts > 0 && p->hold.entry;
}

/* Puts the byte ranges of the save's earlier parts in front of the command's own ranges in `e`. */
static int hold_prepend(struct plan *p, struct edit *e)
{
	struct plan_hold *ph = &p->hold;
	uint32_t count = 0, total = ph->entry->ranges;
	if (hold_read(ph->entry, p->m, &ph->content) < 0)
		return plan_check_read(p, -EIO); /* A missing chunk is a local failure too. */
	ph->joined = xcalloc((size_t)total + e->count + 1, sizeof(*ph->joined));
	for (struct reader r = reader_over(ph->content.data, ph->content.size);
	     reader_left(&r) > 0;) {
		struct command_range *part;
		uint32_t more;
		if (command_ranges_decode(&r, &part, &more) < 0)
			return -EIO;
		for (uint32_t i = 0; i < more && count < total; i++)
			ph->joined[count++] = part[i];
		free(part);
	}
	for (uint32_t i = 0; i < e->count; i++)
		ph->joined[count++] = e->ranges[i];
	e->ranges = ph->joined;
	e->count = count;
	return 0;
}

/* Notes the ranges in `e` as the save's next part. If `c` publishes the save, adds those of the
 * earlier parts to `e`. -ERANGE makes the writing node resend all data in one command. */
int plan_hold_ranges(struct plan *p, const struct command *c, struct edit *e)
{
	struct plan_hold *ph = &p->hold;
	const struct hold_entry *h = ph->entry;
	ph->part = (struct hold_part){.command = c, .ranges = e->ranges, .ranges_count = e->count};
	if (c->hold.parts == 0)
		return 0;
	if (!h || h->parts != c->hold.parts || h->ranges + e->count > COMMAND_RANGES_MAX)
		return -ERANGE;
	if (c->write.flags & WRITE_HOLD)
		return h->parts < PARTS_MAX ? 0 : -ERANGE;
	return hold_prepend(p, e);
}

void plan_commit_hold(struct plan *p, const struct command *c, int error, uint64_t index)
{
	struct plan_hold *ph = &p->hold;
	if (error == 0)
		plan_commit_hold_room(p, c);
	if (command_holds(c) && error == 0) {
		ASSERT(ph->part.command == c);
		ph->part.index = index;
		hold_store(p->holds, p->m, &ph->part);
	} else if (ph->entry && (error == 0 || c->type == COMMAND_HOLD_END)) {
		hold_drop(p->holds, p->m, ph->entry);
	}
}

void plan_reset_hold(struct plan *p)
{
	struct plan_hold *ph = &p->hold;
	writer_free(&ph->content);
	free(ph->joined);
	ph->joined = NULL;
	ph->entry = NULL;
}
