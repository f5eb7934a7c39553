/* stall.h: notices that nothing commits, or that this node has stopped following the leader.
 *
 * A member whose disk hangs still answers heartbeats. So Raft keeps its leader and confirms reads,
 * although no write can succeed. This monitor does not look for the cause. It only measures how
 * long an entry has been waiting, so a slow disk that still completes writes in time is no stall.
 *
 * The loop thread owns the monitor, which starts zeroed. Times are monotonic. */
#ifndef TALLY_STORE_HEALTH_STALL_H
#define TALLY_STORE_HEALTH_STALL_H

#include "raft/raft.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum stall {
	STALL_NONE,
	STALL_NODE,    /* The cluster commits entries, but this node can't keep up. */
	STALL_CLUSTER, /* There is a leader, but it can't commit. */
};

/* What this node knows at one moment. */
struct stall_sample {
	bool has_leader;
	uint64_t log_last;
	uint64_t commit;
	uint64_t applied;
	int64_t disk_wait_ns; /* How long this node's own disk has completed no log write. */
	bool quorum_lags;     /* The result of stall_quorum_lags. */
	/* These two come from the leader's last status report, and are zero on the leader. Raft
	 * tells a follower of no commit index beyond the entries that it has sent there. */
	uint64_t leader_commit;
	bool leader_stalled;
};

struct stall_monitor {
	struct stall_sample last;
	int64_t last_ns;
	int64_t commit_wait_ns;   /* How long entries have waited for the commit index to move. */
	int64_t apply_wait_ns;    /* How long committed entries have waited for apply to move. */
	_Atomic enum stall state; /* Any thread may read this. */
};

/* Returns true on a leader if the voters that answer and have all committed entries are no
 * majority. The next write would then have to wait, although the cluster may be idle now. */
bool stall_quorum_lags(const struct raft_status *status);
/* Updates m->state. A stall begins when an entry has waited for `timeout_ns`, the value of
 * timeout=, and ends with the next commit. Without a leader there is no stall, because operations
 * then wait for the election. Call it at least once a second. */
void stall_monitor_update(struct stall_monitor *m, const struct stall_sample *now,
			  int64_t timeout_ns, int64_t now_ns);
/* Returns whether this node has applied nothing for a second, although more is committed. */
bool stall_monitor_is_behind(const struct stall_monitor *m);

#endif
