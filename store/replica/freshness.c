/* freshness.c: a member was current when it heard a commit index that it has since applied.
 *
 * Raft lowers the commit index in a heartbeat to what the receiver has stored, so a member that
 * lacks entries would seem current. The leader therefore sets `reject` in such a message. Raft
 * itself reads that flag only in replies. */
#include "store/replica/freshness.h"

static bool is_from_leader(const struct raft_message *m)
{
	return m->type == RAFT_APPEND || m->type == RAFT_HEARTBEAT;
}

/* An index that is still pending stays, or a member that always lags would never reach one. */
static void note_commit(struct freshness *f, uint64_t commit, int64_t now_ns)
{
	if (f->pending_ns && commit > f->index)
		return;
	f->pending_ns = now_ns;
	f->index = commit;
}

void freshness_stamp(struct raft_message *m, uint64_t commit)
{
	if (is_from_leader(m))
		m->reject = m->commit < commit;
}

void freshness_receive(struct freshness *f, const struct raft_message *m, int64_t now_ns)
{
	if (is_from_leader(m) || m->type == RAFT_HEARTBEAT_REPLY || m->type == RAFT_APPEND_REPLY)
		f->contact_ns = now_ns;
	if (is_from_leader(m) && !m->reject)
		note_commit(f, m->commit, now_ns);
}

/* Returns true on a leader that a majority has answered within the election timeout. */
static bool leads_quorum(const struct raft_status *raft)
{
	uint32_t voters = 0, recent = 0;

	for (uint32_t i = 0; i < raft->members_count; i++) {
		voters += raft->members[i].voter;
		recent += raft->members[i].voter && raft->members[i].recent;
	}
	return recent > voters / 2;
}

void freshness_update(struct freshness *f, const struct raft_status *raft, uint64_t applied,
		      int64_t now_ns)
{
	if (leads_quorum(raft))
		note_commit(f, raft->commit, now_ns);
	if (f->pending_ns && applied >= f->index) {
		f->current_ns = f->pending_ns;
		f->pending_ns = 0;
	}
}
