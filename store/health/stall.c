/* stall.c: measures how long the commit index and the applied index have stood still. */
#include "store/health/stall.h"

#include "store/health/quorum_check.h"

#include <sys/param.h>

/* A stall begins 1/50 of timeout= early. A write's timeout starts shortly before its entry reaches
 * the log, and the script that gets this timeout must find its next save refused. */
#define EARLY_PART 50
#define BEHIND_NS INT64_C(1000000000)

bool stall_quorum_lags(const struct raft_status *status)
{
	uint32_t voters = 0, up_to_date = 0;

	for (uint32_t i = 0; i < status->members_count; i++) {
		const struct raft_progress *p = &status->members[i];
		voters += p->voter;
		up_to_date += p->voter && p->recent && p->match >= status->commit;
	}
	return status->role == RAFT_LEADER && up_to_date <= voters / 2;
}

static bool awaits_commit(const struct stall_sample *s)
{
	return s->quorum_lags || s->commit < MAX(s->log_last, s->leader_commit);
}

static bool awaits_apply(const struct stall_sample *s)
{
	return s->applied < MAX(s->commit, s->leader_commit);
}

static enum stall classify(const struct stall_sample *s, int64_t commit_wait_ns, int64_t limit_ns)
{
	if (!s->has_leader)
		return STALL_NONE;
	/* A node that has just started need not wait for what the leader already knows. */
	if (s->leader_stalled && s->leader_commit >= s->commit)
		return STALL_CLUSTER;
	if (commit_wait_ns >= limit_ns)
		return s->leader_commit > s->commit ? STALL_NODE : STALL_CLUSTER;
	/* The leader soon stops sending to a hung follower, perhaps in the middle of a save. */
	return s->disk_wait_ns >= limit_ns ? STALL_NODE : STALL_NONE;
}

void stall_monitor_update(struct stall_monitor *m, const struct stall_sample *now,
			  int64_t timeout_ns, int64_t now_ns)
{
	int64_t elapsed_ns = now_ns - m->last_ns;

	/* Neither an election nor a pause of this process shows that commits will fail later. */
	if (!m->last.has_leader || elapsed_ns > QUORUM_CHECK_PAUSE_NS)
		elapsed_ns = 0;
	if (awaits_commit(&m->last) && awaits_commit(now) && now->commit == m->last.commit)
		m->commit_wait_ns += elapsed_ns;
	else
		m->commit_wait_ns = 0;
	if (awaits_apply(&m->last) && now->applied == m->last.applied)
		m->apply_wait_ns += elapsed_ns;
	else
		m->apply_wait_ns = 0;
	m->last = *now;
	m->last_ns = now_ns;
	atomic_store(&m->state,
		     classify(now, m->commit_wait_ns, timeout_ns - timeout_ns / EARLY_PART));
}

bool stall_monitor_is_behind(const struct stall_monitor *m)
{
	return m->apply_wait_ns >= BEHIND_NS;
}
