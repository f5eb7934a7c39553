/* writeback_state.c: the state machine that sends a file's changes to the cluster (writeback).
 * Writebacks are numbered, and `generation` is the last one sent. A lease is that of a file lock,
 * which the changes need to commit. Orphans are uncommitted changes of closed handles. */
#include "fs/inode/writeback_state.h"

#include "base/assertion.h"
#include "base/log.h"
#include "fs/inode/inode.h"

#define TO(state) (1u << WRITEBACK_##state)

/* A move to CLEAN follows a success, a drop or the removal of the file. */
static const struct {
	const char *name;
	unsigned moves;
} states[WRITEBACK_STATES] = {
	[WRITEBACK_CLEAN] = {"clean", TO(DIRTY)},
	[WRITEBACK_DIRTY] = {"dirty", TO(CLEAN) | TO(FAILED) | TO(RETRY) | TO(SENDING)},
	[WRITEBACK_FAILED] = {"failed", TO(CLEAN) | TO(DIRTY) | TO(RETRY) | TO(SENDING)},
	[WRITEBACK_RETRY] = {"retry", TO(CLEAN) | TO(DIRTY) | TO(FAILED) | TO(SENDING_RETRY)},
	[WRITEBACK_SENDING] = {"sending",
			       TO(DIRTY) | TO(SENDING_FAILED) | TO(SENDING_RETRY) | TO(ABANDONED)},
	[WRITEBACK_SENDING_FAILED] = {"sending-failed",
				      TO(FAILED) | TO(SENDING) | TO(SENDING_RETRY) | TO(ABANDONED)},
	[WRITEBACK_SENDING_RETRY] = {"sending-retry",
				     TO(RETRY) | TO(SENDING_FAILED) | TO(ABANDONED)},
	[WRITEBACK_ABANDONED] = {"abandoned", TO(FAILED)},
};

bool writeback_may_move(enum writeback_state from, enum writeback_state to)
{
	return states[from].moves & 1u << to;
}

const char *writeback_state_name(enum writeback_state state)
{
	return states[state].name;
}

void writeback_move(struct inodes *t, struct inode *n, enum writeback_state to)
{
	enum writeback_state from = n->writeback.state;

	if (from == to)
		return;
	ASSERT(writeback_may_move(from, to));
	log_debug("writeback of inode %llu: %s to %s", (unsigned long long)n->ino,
		  states[from].name, states[to].name);
	n->writeback.state = to;
	if (from == WRITEBACK_CLEAN)
		inode_mark_changed(t, n);
	else if (to == WRITEBACK_CLEAN)
		inode_clear_changed(t, n);
}

enum writeback_state writeback_state_of(const struct inode *n)
{
	return n->writeback.state;
}

bool writeback_in_flight(const struct inode *n)
{
	return n->writeback.state >= WRITEBACK_SENDING;
}

bool writeback_has_failed(const struct inode *n)
{
	enum writeback_state state = n->writeback.state;

	return state == WRITEBACK_FAILED || state == WRITEBACK_SENDING_FAILED;
}

bool writeback_is_retried(const struct inode *n)
{
	enum writeback_state state = n->writeback.state;

	return state == WRITEBACK_RETRY || state == WRITEBACK_SENDING_RETRY;
}

bool writeback_has_orphans(const struct inode *n)
{
	return !writeback_is_committed(n, n->writeback.orphaned);
}

uint64_t writeback_next(const struct inode *n)
{
	return n->writeback.generation + 1;
}

bool writeback_was_sent(const struct inode *n, uint64_t number)
{
	return number <= n->writeback.generation;
}

bool writeback_is_committed(const struct inode *n, uint64_t number)
{
	return number <= n->writeback.committed;
}

int64_t writeback_emptied_ns(const struct inode *n)
{
	return n->writeback.save.emptied_ns;
}

uint64_t writeback_lease(const struct inode *n)
{
	return n->writeback.save.lease;
}

uint32_t writeback_user(const struct inode *n)
{
	return n->writeback.save.uid;
}

bool writeback_is_under_lock(const struct inode *n)
{
	return n->writeback.under_lock && (writeback_lease(n) || writeback_sent_lease(n));
}

uint64_t writeback_fenced_by(const struct inode *n)
{
	return n->writeback.fenced_by;
}

void writeback_set_lease(struct inode *n, struct write_fence fence)
{
	n->writeback.fenced_by = fence.fenced_by;
	n->writeback.save.lease = fence.lease;
	n->writeback.under_lock = fence.under_lock;
}

uint64_t writeback_sent_lease(const struct inode *n)
{
	return writeback_in_flight(n) ? n->writeback.sent_lease : 0;
}
