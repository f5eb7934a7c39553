/* forward.h: the payload of a PEER_PROPOSE frame, in which a follower forwards commands to the
 * leader.
 *
 * The network can delay a frame for minutes. So each command carries an expiry time on the leader's
 * monotonic clock. The leader writes that clock into its appends and heartbeats. A follower's
 * estimate of the clock is never ahead, however late those messages arrive.
 *
 * This module does no I/O. forward.c describes the format. */
#ifndef TALLY_STORE_REPLICA_FORWARD_H
#define TALLY_STORE_REPLICA_FORWARD_H

#include "raft/raft.h"

/* A follower's estimate of the leader's monotonic clock. A zeroed struct holds no estimate. */
struct forward_clock {
	uint64_t term; /* The Raft term of the leader whose clock is estimated. */
	/* The leader's clock is ahead of this node's clock by at least this much. */
	int64_t ahead_ns;
};

/* Writes the leader's clock into an append or a heartbeat. Other messages stay as they are. */
void forward_clock_stamp(struct raft_message *m, int64_t now_ns);
/* Takes the leader's clock from a message that has just arrived, if the message has one. The
 * message must not be of a past term. */
void forward_clock_note(struct forward_clock *clock, const struct raft_message *m, int64_t now_ns);

/* Adds a command to a frame for the leader of `term`. `expires_ns` is a time on this node's clock.
 * If no append or heartbeat of this leader has arrived yet, the command does not expire. */
void forward_add(struct writer *frame, const struct forward_clock *clock, uint64_t term,
		 struct span command, int64_t expires_ns);
/* The leader of `term` calls `take` for each command of a frame that has not expired, until `take`
 * returns false. The commands are borrowed from `frame`. */
void forward_each(struct span frame, uint64_t term, int64_t now_ns,
		  bool (*take)(void *ctx, struct span command), void *ctx);

#endif
