/* clock_skew.h: finds the time that a majority agrees on, so that one wrong clock has no effect.
 *
 * Once a second, each node asks every other member for its time, and corrects for half of the round
 * trip. It stores the answers as offsets from its own monotonic clock. A jump of its own wall clock
 * is then obvious, and the clock of an absent member still counts. */
#ifndef TALLY_STORE_HEALTH_CLOCK_SKEW_H
#define TALLY_STORE_HEALTH_CLOCK_SKEW_H

#include "base/codec.h"
#include "raft/raft.h"
#include "store/health/peers.h"
#include "store/mvcc/mvcc.h"

#include <pthread.h>
#include <stdatomic.h>

/* A clock that is off by more than five minutes counts as wrong. Even a clock without NTP drifts
 * only seconds per day. */
#define CLOCKS_APART_NS INT64_C(300000000000)

/* A request for a member's time, or the answer to that request. */
struct clocks_note {
	int64_t asked_ns; /* The requester's monotonic clock when it sent the request. */
	int64_t wall_ns;  /* The wall clock of the member that answers, or 0 in a request. */
};

struct clocks_member {
	uint64_t id;      /* The id of the member, or 0 if the slot is free. */
	int64_t ahead_ns; /* The member's wall clock minus this node's monotonic clock. */
};

/* The clock offsets of the other members. A zeroed struct is an empty table. */
struct clocks {
	struct clocks_member members[RAFT_MEMBERS_MAX];
};

/* One reading of this node's monotonic clock and wall clock. */
struct clocks_now {
	int64_t mono_ns;
	int64_t wall_ns;
};

void clocks_encode(struct writer *w, const struct clocks_note *note);
/* Decodes a PEER_CLOCK payload. Returns -EBADMSG if it is malformed. */
int clocks_decode(struct span frame, struct clocks_note *out);

/* Records a member's time. An answer that took more than a second is too imprecise, and is
 * ignored. */
void clocks_record(struct clocks *c, uint64_t from, const struct clocks_note *answer,
		   int64_t mono_ns);
/* Forgets the clocks of nodes that are not in `members`. */
void clocks_retain(struct clocks *c, const struct raft_members *members);
/* Estimates a member's wall clock at `mono_ns`. Returns false if the member has never answered. */
bool clocks_of(const struct clocks *c, uint64_t id, int64_t mono_ns, int64_t *wall_ns);

/* Computes bounds for the time from the clocks of the voters and this node. A majority of the
 * clocks shows *least_ns or later, and a majority shows *most_ns or earlier. Returns false if fewer
 * than a majority have answered. */
bool clocks_agree(const struct clocks *c, const struct raft_members *members, uint64_t self,
		  struct clocks_now now, int64_t *least_ns, int64_t *most_ns);
/* Returns the timestamp for a new command. This node's clock is more precise, so it is used if it
 * is within half a second of the majority's time, `agreed_ns`. */
int64_t clocks_timestamp(int64_t agreed_ns, int64_t own_ns);

/* The clock monitor measures the other members' clocks, and checks this node's clock against them.
 * Its functions run on the loop thread, unless their comment names another thread. */
struct clock_monitor {
	const struct peers *peers;
	struct mvcc *mvcc;
	/* While it is uncertain whether this node's clock is right, the check repeats at this
	 * interval. */
	uint32_t heartbeat_ms;
	struct clocks clocks;
	int64_t due_ns; /* The monotonic time at which this node's clock is checked next. */
	bool doubted;   /* The last check found this node's clock wrong. */
	/* How far this node's clock is ahead of the majority's time, or 0 if it counts as right. */
	_Atomic int64_t error_ns;
	pthread_mutex_t *status_mutex; /* The node's status mutex, which protects `published`. */
	/* A copy of the members' clock offsets (`clocks`) for other threads. */
	struct clocks published;
};

/* Reads this node's monotonic clock and wall clock. Any thread may call it. */
struct clocks_now clocks_read(void);
/* Checks this node's clock and asks the other members for their time, if a check is due. */
void clock_monitor_tick(struct clock_monitor *m, int64_t now_ns);
/* Handles a PEER_CLOCK frame: answers a request, or records an answer. Returns the round trip of an
 * answer in nanoseconds, and otherwise a negative number. */
int64_t clock_monitor_receive(struct clock_monitor *m, uint64_t from, struct span payload);
/* Computes the earliest and latest current time that a majority of the voters supports, as
 * clocks_agree does. */
bool clock_monitor_agree(struct clock_monitor *m, int64_t *least_ns, int64_t *most_ns);
/* Writes the cluster's time into an encoded command. Returns false if the command is malformed, or
 * if no majority has reported its time yet. */
bool clock_monitor_stamp(struct clock_monitor *m, struct span command);
/* Writes a health message and returns true if this node's clock is wrong. Thread-safe. */
bool clock_monitor_health(struct clock_monitor *m, char *out, size_t size);

#endif
