/* held_state.c: the state machine of a held save, and its accessors. A held save is a copy of a
 * file's changes that the cluster stores at close(2), but hides until the last close. */
#include "fs/inode/held_state.h"

#include "base/assertion.h"
#include "base/log.h"
#include "fs/inode/inode.h"

#define TO(state) (1u << HELD_##state)

/* Each outcome of a command leads back to OPEN or CLOSED, and a save ends only from there. */
static const struct {
	const char *name;
	unsigned moves;
} states[HELD_STATES] = {
	[HELD_NONE] = {"none", TO(STORING)},
	[HELD_STORING] = {"storing", TO(OPEN) | TO(STORING_CLOSED)},
	[HELD_OPEN] = {"open", TO(NONE) | TO(STORING) | TO(COMMITTING) | TO(CLOSED)},
	[HELD_COMMITTING] = {"committing", TO(OPEN) | TO(COMMITTING_CLOSED)},
	[HELD_STORING_CLOSED] = {"storing-closed", TO(CLOSED)},
	[HELD_CLOSED] = {"closed", TO(NONE) | TO(COMMITTING_CLOSED)},
	[HELD_COMMITTING_CLOSED] = {"committing-closed", TO(CLOSED)},
};

bool held_save_may_move(enum held_state from, enum held_state to)
{
	return states[from].moves & 1u << to;
}

const char *held_state_name(enum held_state state)
{
	return states[state].name;
}

void held_save_move(struct inode *n, enum held_state to)
{
	ASSERT(held_save_may_move(n->held.state, to));
	log_debug("held save of inode %llu: %s to %s", (unsigned long long)n->ino,
		  states[n->held.state].name, states[to].name);
	n->held.state = to;
}

bool held_save_exists(const struct inode *n)
{
	return n->held.state != HELD_NONE;
}

bool held_save_is_storing(const struct inode *n)
{
	return n->held.state == HELD_STORING || n->held.state == HELD_STORING_CLOSED;
}

bool held_save_is_committing(const struct inode *n)
{
	return n->held.state == HELD_COMMITTING || n->held.state == HELD_COMMITTING_CLOSED;
}

bool held_save_is_closed(const struct inode *n)
{
	return n->held.state >= HELD_STORING_CLOSED;
}

const struct handle *held_save_handle(const struct inode *n)
{
	return n->held.by;
}

bool held_save_is_current(const struct inode *n)
{
	return held_save_exists(n) && !n->held.changed;
}

bool held_save_is_cut_short(const struct inode *n)
{
	return n->held.cut_short;
}

bool held_save_has_parts(const struct inode *n)
{
	return n->held.parts > 0;
}

uint64_t held_save_number(const struct inode *n)
{
	return n->held.number;
}

uint64_t held_save_revision(const struct inode *n)
{
	return n->held.revision;
}

bool held_save_omits_content(const struct inode *n)
{
	return n->held.only_marks || (held_save_is_committing(n) && held_save_has_parts(n));
}

struct request *held_save_next(const struct inode *n)
{
	return n->held.next;
}
