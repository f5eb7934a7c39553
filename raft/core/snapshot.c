/* snapshot.c: requests snapshots for lagging followers, and installs received ones. */
#include "base/assertion.h"
#include "raft/core/core.h"

#include <errno.h>

/* Asks the caller of raft_ready to send `p` a snapshot, unless a transfer is already running. */
void core_need_snapshot(struct raft *r, struct progress *p)
{
	/* Do not send a snapshot to a member that is not responding. */
	if (!core_replied_recently(r, p))
		return;
	core_probe(p, r->log.last + 1);
	p->state = PROGRESS_SNAPSHOT;
	if (p->snapshot_asked)
		return;
	p->snapshot_asked = true;
	ASSERT(r->snapshot_count < RAFT_MEMBERS_MAX);
	r->snapshot[r->snapshot_count++] = p->id;
}

void raft_snapshot_over(struct raft *r, uint64_t to)
{
	struct progress *p = core_member(r, to);
	if (r->role != RAFT_LEADER || !p || !p->snapshot_asked)
		return;
	p->snapshot_asked = false;
	if (p->state != PROGRESS_SNAPSHOT)
		return;
	core_probe(p, r->log.last + 1);
	r->flush = true;
}

static bool needs_install(const struct raft *r, uint64_t index, uint64_t term)
{
	return r->role != RAFT_LEADER && index > r->commit &&
	       (index > r->log.last || log_view_term(&r->log, index) != term);
}

/* Empties the log, so that it continues after the index of an installed snapshot. Pending disk
 * writes of the old entries will not count as stored. */
static void begin_log(struct raft *r, uint64_t index, uint64_t term)
{
	ASSERT(r->role == RAFT_FOLLOWER);
	ASSERT(index > r->commit);
	log_view_free(&r->log);
	log_view_init(&r->log, index + 1, term);
	core_forget_saved(r);
	r->commit = r->applied = r->listed = r->stored = index;
	r->install = true;
	r->install_index = index;
	r->install_term = term;
}

/* Replaces the log by a snapshot that ends at `index` and `term`. Returns -EALREADY if the log
 * makes it unnecessary, and -EBUSY if the caller must retry after the next sync. */
int raft_install(struct raft *r, uint64_t index, uint64_t term, const struct raft_members *members)
{
	if (index == 0 || term == 0 || !members_valid(members) || members->voters_count == 0)
		return -EINVAL;
	if (!needs_install(r, index, term)) {
		if (r->role != RAFT_LEADER && index > r->commit)
			core_commit_to(r, index);
		return -EALREADY;
	}
	/* Raising `stored` would make applied entries look durable before the snapshot is. */
	if (r->applied > r->stored)
		return -EBUSY;
	if (term > r->term)
		core_become_follower(r, term, 0);
	else if (r->role != RAFT_FOLLOWER)
		core_become_follower(r, r->term, 0);
	begin_log(r, index, term);
	configuration_begin(r, index, members);
	if (r->leader != 0)
		core_send(r, (struct raft_message){.type = RAFT_APPEND_REPLY,
						   .to = r->leader,
						   .log_index = index});
	return 0;
}
