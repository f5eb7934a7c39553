/* clock_skew.h: what time the members say it is, so that one wrong clock decides nothing.
 *
 * Each node asks every other member for its time once a second, and takes half of the round trip
 * off. It keeps the answers as distances from its own monotonic clock: a jump of its own wall clock
 * then shows at once, and the clock of a member that went away still counts.
 *
 * Pure logic; the format of a PEER_CLOCK frame stands in clock_skew.c. Private to store/. */
#ifndef TALLY_STORE_MONITOR_CLOCK_SKEW_H
#define TALLY_STORE_MONITOR_CLOCK_SKEW_H

#include "base/codec.h"
#include "raft/raft.h"
#include "store/monitor/peers.h"
#include "store/mvcc/mvcc.h"

#include <pthread.h>
#include <stdatomic.h>

/* A clock that is further off than this is wrong. Clocks that NTP keeps differ by milliseconds, and
 * those that nobody sets by some seconds a day. */
#define CLOCKS_APART_NS INT64_C(300000000000)

/* A question, or the answer to one. */
struct clocks_note {
	int64_t asked_ns; /* the asker's monotonic clock when it asked */
	int64_t wall_ns;  /* the clock of the member that answers; 0: this is the question */
};

struct clocks_member {
	uint64_t id;      /* 0: the place is free */
	int64_t ahead_ns; /* its wall clock less this node's monotonic one */
};

/* The clocks of the others. A zeroed one is empty and ready. */
struct clocks {
	struct clocks_member members[RAFT_MEMBERS_MAX];
};

/* This node's clocks. */
struct clocks_now {
	int64_t mono_ns;
	int64_t wall_ns;
};

void clocks_encode(struct writer *w, const struct clocks_note *note);
/* -EBADMSG if malformed. */
int clocks_decode(struct span frame, struct clocks_note *out);

/* A member has answered. An answer that took longer than a second tells too little, and is
 * ignored. */
void clocks_hear(struct clocks *c, uint64_t from, const struct clocks_note *answer,
		 int64_t mono_ns);
/* The others are forgotten. */
void clocks_keep(struct clocks *c, const struct raft_members *members);
/* The clock of a member that has answered; false: none has. */
bool clocks_of(const struct clocks *c, uint64_t id, int64_t mono_ns, int64_t *wall_ns);

/* Of the clocks of the voters and this node, a majority says that it is *least_ns or later, and a
 * majority that it is *most_ns or earlier. One wrong clock of three moves neither by more than the
 * others differ. False: less than a majority has been heard. */
bool clocks_agree(const struct clocks *c, const struct raft_members *members, uint64_t self,
		  struct clocks_now now, int64_t *least_ns, int64_t *most_ns);
/* The time for what happens now: this node's own clock if it agrees with the others, whose time is
 * known only to half a round trip. Else `agreed_ns`. */
int64_t clocks_date(int64_t agreed_ns, int64_t own_ns);

/* The monitor measures the other members' clocks, and checks this node's clock against them. Its
 * functions run on the loop thread, unless their comment names another thread. */
struct clock_monitor {
	const struct peers *peers;
	struct mvcc *mvcc;
	uint32_t
		heartbeat_ms; /* While a result is uncertain, the check repeats at this interval. */
	struct clocks clocks;
	int64_t due_ns; /* The monotonic time of the next check. */
	bool doubted;   /* The last check found this node's clock wrong. */
	_Atomic int64_t
		error_ns; /* How far ahead this node's clock is, or 0 if it counts as right. */
	pthread_mutex_t *status_mutex; /* The node's status mutex, which protects `published`. */
	struct clocks published;       /* A copy of `clocks` for other threads. */
};

/* Reads this node's monotonic clock and wall clock. Any thread may call it. */
struct clocks_now timekeeping_now(void);
/* Checks this node's clock and asks the other members for their time, if a check is due. */
void timekeeping_run(struct clock_monitor *m, int64_t now_ns);
/* Handles a PEER_CLOCK frame: answers a request, or records an answer. */
void timekeeping_heard(struct clock_monitor *m, uint64_t from, struct span payload);
/* Calls clocks_agree with the current members and the current time. */
bool timekeeping_agree(struct clock_monitor *m, int64_t *least_ns, int64_t *most_ns);
/* Writes the cluster's time into an encoded command. Returns false if the command is malformed, or
 * if no majority has reported its time yet. */
bool timekeeping_date(struct clock_monitor *m, struct span command);
/* Writes a health message and returns true if this node's clock is wrong. Any thread may call it. */
bool timekeeping_health(struct clock_monitor *m, char *out, size_t size);

#endif
