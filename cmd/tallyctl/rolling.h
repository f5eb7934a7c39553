/*
 * rolling.h: lets the machines of `on-change --rolling` take turns, and stops all at a failure.
 *
 * All processes that watch the same path form a group. The group's state consists of leases without
 * keys. So it makes no revision and no event, and the users of a mount can't touch it.
 *
 * A machine records a stop before it runs the command, and lifts the stop after a success. So a
 * machine that dies in its turn stops the others, as a failure does. A stop holds only for the
 * revision that failed, and for earlier revisions.
 */
#ifndef TALLY_CMD_TALLYCTL_ROLLING_H
#define TALLY_CMD_TALLYCTL_ROLLING_H

#include "cmd/tallyctl/keepalive.h"
#include "store/config.h"

enum rolling_verdict {
	ROLLING_GO,     /* This process has the turn, and must call rolling_end_turn. */
	ROLLING_WAIT,   /* Another machine goes first, or the cluster has not answered. */
	ROLLING_STOPPED /* The revision has failed on a machine, or a machine died in its turn. */
};

/* The caller sets `ctl` and `path`, and zeroes the other fields. */
struct rolling {
	struct ctl *ctl;
	struct span path; /* The watched key. It is borrowed. */
	/* After ROLLING_STOPPED, the lease whose end lets the machines go on. */
	uint64_t stop;
	/* After ROLLING_STOPPED, the name of the node that failed, or an empty string. */
	char failed[STORE_NAME_MAX];
	/* The remaining fields are private to rolling.c. */
	uint32_t group; /* A hash of the cluster's ID and the path. */
	uint64_t revision;
	uint64_t suspect; /* The ID of the lease that names this node. */
	/* The monotonic time until which a machine that failed earlier may go first, or 0. */
	int64_t yield_ns;
	struct keepalive *turn;
};

/* Tries once to get the turn for `revision`, which is the newest change of the path. */
enum rolling_verdict rolling_try_turn(struct rolling *r, uint64_t cluster_id, uint64_t revision);
/*
 * Records the stop, which holds until rolling_lift_stop. Call it in the turn, before the command.
 * Returns false if the turn was lost or a signal has arrived. The command must not run then.
 */
bool rolling_record_stop(struct rolling *r);
/* Lifts the group's stops after a success. It waits for the cluster until a signal arrives. */
void rolling_lift_stop(struct rolling *r);
void rolling_end_turn(struct rolling *r);

#endif
