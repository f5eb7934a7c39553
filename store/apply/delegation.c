/* delegation.c: replays the delegations in a log of version 0.3.0, which no later version issues.
 * The rules must stay exactly those of that version, or members would diverge.
 *
 * A delegation reserves all free names below a directory for one user of one node, the holder, for
 * three seconds. Meanwhile apply skips each command whose result could depend on those names. The
 * holder then releases the delegation, and the skipped command is in the log a second time. */
#include "store/apply/commands.h"

#include <errno.h>
#include <stdio.h>

/* A command's time lags the newest revision's by less than this, unless clocks were set back. */
#define SET_BACK_NS INT64_C(5000000000)

int64_t delegation_time(const struct plan *p, const struct command *c)
{
	const int64_t time_ns = plan_time(p, c);
	return time_ns - c->time_ns > SET_BACK_NS ? c->time_ns : time_ns;
}

static bool keys_overlap(struct span a, struct span b)
{
	return span_equal(a, b) || key_is_below(a, b) || key_is_below(b, a);
}

static bool is_holder(const struct reservation *r, const struct command *c)
{
	return r->origin == c->id.origin && r->epoch == c->id.epoch && r->uid == c->uid;
}

/* Returns true if another user or node may have an uncommitted new file below c->key. */
static bool others_may_create(struct plan *p, const struct command *c)
{
	for (uint32_t slot = 0; slot < p->reservations->end; slot++) {
		const struct reservation *r = &p->reservations->slots[slot];
		if (r->key.data && !is_holder(r, c) && keys_overlap(r->key, c->key) &&
		    plan_slot_is_live(p, slot))
			return true;
	}
	for (uint32_t i = 0; i < p->holds->count; i++) {
		const struct hold_entry *h = p->holds->entries[i];
		if (h->id.origin != c->id.origin && hold_creates(h))
			return true;
	}
	return false;
}

int apply_delegate(struct plan *p, const struct command *c)
{
	struct change *dir;
	int err = plan_at(p, c->key, &dir);
	if (err < 0)
		return err;
	if (!dir->live || !change_is_dir(dir) || dir->record.ino != c->ino)
		return -ESTALE;
	if (c->uid != 0 && c->uid != dir->record.uid)
		return -EPERM;
	return others_may_create(p, c) ? -EBUSY : plan_add_reservation(p, c);
}

static bool may_move_directory(struct plan *p, const struct command *c)
{
	struct change *from;
	return c->rename.flags & RENAME_EXCHANGE || plan_at(p, c->key, &from) < 0 ||
	       change_is_dir(from);
}

/* The commands of tallyctl ignore reservations, so they never conflict. */
static bool conflicts(struct plan *p, const struct reservation *r, const struct command *c)
{
	const bool overlaps = keys_overlap(c->key, r->key);
	switch (c->type) {
	case COMMAND_KV:
		return c->key.size == 0 || overlaps;
	case COMMAND_RENAME:
		return (overlaps || keys_overlap(c->key2, r->key)) &&
		       (!is_holder(r, c) || may_move_directory(p, c));
	case COMMAND_WRITE:
		return !write_by_ino(c) && overlaps && !is_holder(r, c);
	case COMMAND_RESERVE:
	case COMMAND_MKDIR:
	case COMMAND_MKNOD:
	case COMMAND_SYMLINK:
	case COMMAND_LINK:
	case COMMAND_RMDIR:
		return c->key.size > 0 && overlaps && !is_holder(r, c);
	default:
		return false;
	}
}

bool delegation_blocks(struct plan *p, const struct command *c)
{
	for (uint32_t slot = 0; slot < p->reservations->end; slot++) {
		const struct reservation *r = &p->reservations->slots[slot];
		if (r->delegation && conflicts(p, r, c) &&
		    reservation_is_live(r, p->dedup, delegation_time(p, c)))
			return !p->broken;
	}
	return false;
}
