/* early_commit.c: lets a follower commit its own write without waiting to hear of the commit.
 * raft/core/DESIGN.md explains why this is safe.
 *
 * 1. A follower forwards a command, and the leader appends and sends it as usual.
 * 2. After its own sync, the leader announces that index, if it and the follower are a majority.
 * 3. After its own sync, the follower commits.
 *
 * So a follower can be ahead of the leader's commit index, up to the index that was announced. */
#include "raft/core/core.h"

/* --- The leader's side --- */

void raft_forwarded(struct raft *r, uint64_t id)
{
	struct progress *p = core_member(r, id);
	if (p && r->role == RAFT_LEADER)
		p->forwarded = r->log.last;
}

/* Returns true if a member other than `p` holds a read lease. That member may be the leader. */
static bool early_commit_passes_a_lease(const struct raft *r, const struct progress *p)
{
	for (uint32_t i = 0; i < r->members_count; i++)
		if (&r->members[i] != p && r->now_ms < r->members[i].lease_end_ms)
			return true;
	return false;
}

void early_commit_announce(struct raft *r)
{
	if (!core_term_committed(r) || !configuration_committed(r))
		return;
	for (uint32_t i = 0; i < r->members_count; i++) {
		struct progress *p = &r->members[i];
		uint64_t index = least(r->stored, p->forwarded);
		if (i == r->self || index <= greatest(r->commit, p->announced) ||
		    !configuration_majority_with(r, p) || early_commit_passes_a_lease(r, p))
			continue;
		p->announced = index;
		r->announced = greatest(r->announced, index);
		core_send(r, (struct raft_message){.type = RAFT_HEARTBEAT,
						   .to = p->id,
						   .log_index = index,
						   .commit = least(p->match, r->commit)});
	}
}

uint64_t early_commit_bound(const struct raft *r)
{
	return greatest(r->commit, r->announced);
}

/* Returns true if `p`, whose durable index is `stored` (0: unknown), may have committed ahead. */
bool early_commit_possible(const struct raft *r, const struct progress *p, uint64_t stored)
{
	return p->announced > r->commit && (stored == 0 || stored > r->commit);
}

/* --- The follower's side --- */

void early_commit_follow(struct raft *r)
{
	uint64_t index = least(r->leader_stored, r->stored);
	/* Only an entry of this term is known to equal the leader's entry at that index. */
	if (index > r->commit && log_view_term(&r->log, index) == r->term &&
	    configuration_committed(r))
		core_commit_to(r, index);
}
