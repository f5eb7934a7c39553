/* quorum_check.h: does this node still hear a majority of the voters? Pure: the loop owns it and
 * tells it the time.
 *
 * Members without a leader ask each other for votes all the time, and each tells the others a hash
 * once a second. So a voter that is silent for REACH_SILENCE_NS and an election timeout is out of
 * reach, or does not run. Only time counts in which this node listened: after a pause of its own
 * process, what the others sent meanwhile is still unread. */
#ifndef TALLY_STORE_MONITOR_QUORUM_CHECK_H
#define TALLY_STORE_MONITOR_QUORUM_CHECK_H

#include "raft/raft.h"

#define REACH_SILENCE_NS INT64_C(1000000000)
#define REACH_VOTERS_MAX (2 * RAFT_MEMBERS_MAX) /* of a joint configuration */

struct reach {
	int64_t now_ns;      /* when reach_tick was last called */
	int64_t listened_ns; /* for so long this node has listened; what follows are such times */
	int64_t paused_ns;   /* when its process last went on after a pause */
	/* The node started, or went on after a pause, at this monotonic time. */
	int64_t resumed_ns;
	struct {
		uint64_t id;
		int64_t heard_ns;
		int64_t at_ns; /* The member was last heard at this monotonic time. */
	} of[REACH_VOTERS_MAX];
};

/* At each turn of the loop, before it takes what has arrived. */
void reach_tick(struct reach *r, int64_t now_ns);
/* Something came from this member, which proves that it takes part. */
void reach_hear(struct reach *r, uint64_t id);
/* Is no majority in reach of `self`, counting it? False without voters: this node knows of no
 * cluster. */
bool reach_lost(const struct reach *r, const struct raft_members *m, uint64_t self,
		uint32_t election_ms);
/* Returns whether no majority was heard for `timeout_ns`, and for REACH_SILENCE_NS at least. The
 * time counts from the node's start or last pause at the earliest. If `m` has no voters, any
 * `strangers` other nodes count as a majority. */
bool reach_timed_out(const struct reach *r, const struct raft_members *m, uint64_t self,
		     uint32_t strangers, int64_t timeout_ns);
/* Counts the time of reach_timed_out anew, because the members have other ids from now on. */
void reach_restart(struct reach *r);

#endif
