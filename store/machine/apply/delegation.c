/* delegation.c: honours the delegations of members that run 0.3.0, during a rolling upgrade. No
 * later version asks for one. This file goes in 0.5, with all other code that names delegations.
 * Until then it must decide exactly as 0.3.0 does, or the members' stores would diverge.
 *
 * A delegation reserves all free names below a directory for one user of one node. That node then
 * decides O_EXCL creates there without a command.
 *
 * The cluster does not know which names the node has given out. So apply skips each command whose
 * result could depend on those names. The holder skips the same entry, and takes it as a recall: it
 * reserves its open names singly, and releases the delegation. The skipped command is resent. */
#include "store/machine/apply/commands.h"

#include <errno.h>
#include <stdio.h>

/* The leader's stamp on a command lags the newest revision by less, unless clocks were set back. */
#define SET_BACK_NS INT64_C(5000000000)

/* Revision times stand still after the clocks were set back. A silent holder would then block its
 * directory until the clocks have caught up, so the leader's stamp counts instead. */
int64_t plan_delegation_time(const struct plan *p, const struct command *c)
{
	int64_t time_ns = plan_time(p, c);
	return time_ns - c->time_ns > SET_BACK_NS ? c->time_ns : time_ns;
}

static bool is_at_or_below(struct span key, struct span dir)
{
	return span_equal(key, dir) || key_is_below(key, dir);
}

/* Returns true if the keys are equal, or if one key lies below the other. */
static bool keys_overlap(struct span a, struct span b)
{
	return is_at_or_below(a, b) || key_is_below(b, a);
}

static bool is_holder(const struct reservation *r, const struct command *c)
{
	return r->origin == c->id.origin && r->epoch == c->id.epoch && r->uid == c->uid;
}

/* Returns true if another user or node may have an uncommitted new file below the directory to
 * delegate. The requesting node would mistake the name of such a file for a free name. */
static bool others_may_create(struct plan *p, const struct command *c)
{
	for (uint32_t slot = 0; slot < p->reservations->end; slot++) {
		const struct reservation *r = &p->reservations->slots[slot];
		if (r->key.data && !is_holder(r, c) && keys_overlap(r->key, c->key) &&
		    plan_reservation_is_live(p, r))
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

/* Returns true if the command's result depends on whether a name is reserved for an O_EXCL create.
 * The commands of tallyctl ignore reservations, so they never wait for a delegation to end. */
static bool respects_reservations(const struct command *c)
{
	switch (c->type) {
	case COMMAND_WRITE:
		return !write_by_ino(c);
	case COMMAND_RESERVE:
		return c->key.size > 0;
	case COMMAND_MKDIR:
	case COMMAND_MKNOD:
	case COMMAND_SYMLINK:
	case COMMAND_LINK:
	case COMMAND_RMDIR:
	case COMMAND_RENAME:
	case COMMAND_KV:
		return true;
	default:
		return false;
	}
}

/* Returns true if the command may rename a directory. That could move uncommitted files out of a
 * delegated tree, or other users' reserved names into one. */
static bool may_move_directory(struct plan *p, const struct command *c)
{
	struct change *from;
	if (c->type != COMMAND_RENAME)
		return false;
	return c->rename.flags & RENAME_EXCHANGE || plan_at(p, c->key, &from) < 0 ||
	       change_is_dir(from);
}

static bool conflicts(struct plan *p, const struct reservation *r, const struct command *c)
{
	/* A transaction of etcd's API can create any name below its root, which may be empty. */
	if (c->type == COMMAND_KV)
		return c->key.size == 0 || keys_overlap(c->key, r->key);
	bool touches = keys_overlap(c->key, r->key) ||
		       (c->type == COMMAND_RENAME && keys_overlap(c->key2, r->key));
	return touches && (!is_holder(r, c) || may_move_directory(p, c));
}

bool plan_meets_delegation(struct plan *p, const struct command *c)
{
	if (!respects_reservations(c))
		return false;
	for (uint32_t slot = 0; slot < p->reservations->end; slot++) {
		const struct reservation *r = &p->reservations->slots[slot];
		if (r->delegation && conflicts(p, r, c) &&
		    reservation_is_live(r, p->dedup, plan_delegation_time(p, c)))
			return true;
	}
	return false;
}
