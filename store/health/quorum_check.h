/* quorum_check.h: decides whether this node can still reach a majority of the voters.
 *
 * Members without a leader keep requesting votes, and all send hashes once a second. So a voter is
 * unreachable if it is silent for QUORUM_CHECK_SILENCE_NS plus an election timeout. Only listening
 * time counts: while this process is paused, frames arrive but are not read. Only the loop thread
 * uses this module. */
#ifndef TALLY_STORE_HEALTH_QUORUM_CHECK_H
#define TALLY_STORE_HEALTH_QUORUM_CHECK_H

#include "raft/raft.h"

#define QUORUM_CHECK_SILENCE_NS INT64_C(1000000000)
/* A joint configuration has up to this many voters. */
#define QUORUM_CHECK_VOTERS_MAX (2 * RAFT_MEMBERS_MAX)
/* A longer gap between two loop iterations means that the process was paused, because the loop
 * sleeps for a second at most. */
#define QUORUM_CHECK_PAUSE_NS INT64_C(1200000000)

struct quorum_check {
	int64_t now_ns; /* The monotonic time of the last quorum_check_tick. */
	/* The total time for which this node has been reading frames, without pauses of the
	 * process. paused_ns and heard_ns use this clock. */
	int64_t listened_ns;
	/* The total listening time (listened_ns) at the moment when this process last resumed after
	 * being paused. */
	int64_t paused_ns;
	/* The node started, or went on after a pause, at this monotonic time. */
	int64_t resumed_ns;
	struct {
		uint64_t id;
		int64_t heard_ns;
		int64_t at_ns; /* The member was last heard at this monotonic time. */
	} of[QUORUM_CHECK_VOTERS_MAX];
};

/* Advances the listening time and detects pauses. The loop calls it before it reads frames. */
void quorum_check_tick(struct quorum_check *r, int64_t now_ns);
/* Records a frame that proves that a member is running. */
void quorum_check_record(struct quorum_check *r, uint64_t id);
/* Returns whether this node, counting itself, reaches no majority. Returns false if `m` has no
 * voters. */
bool quorum_check_lost(const struct quorum_check *r, const struct raft_members *m, uint64_t self,
		       uint32_t election_ms);
/* Returns whether this node has heard from no majority for `timeout_ns`, and for at least
 * QUORUM_CHECK_SILENCE_NS. The time counts from the node's start or last pause at the earliest. If
 * `m` has no voters, hearing from `strangers` other nodes, whichever they are, counts as a
 * majority. */
bool quorum_check_timed_out(const struct quorum_check *r, const struct raft_members *m,
			    uint64_t self, uint32_t strangers, int64_t timeout_ns);
/* Restarts the period without a majority after which quorum_check_timed_out returns true. A new
 * node calls it when the cluster has formed, and the members have their ids. */
void quorum_check_restart(struct quorum_check *r);

#endif
