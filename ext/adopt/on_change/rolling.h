/* rolling.h: lets the machines of `on-change --rolling` take turns, and stops all at a failure.
 *
 * All processes that watch the same path form a group. The group's state consists of leases without
 * keys. So it makes no revision and no event, and the users of a mount can't touch it.
 *
 * A machine records a stop before it runs the command, and lifts the stop after a success. So a
 * machine that dies in its turn stops the others, as a failure does. A stop holds only for the
 * changes that the failed run could see. So only a later change of the watched files ends it. */
#ifndef TALLY_EXT_ADOPT_ON_CHANGE_ROLLING_H
#define TALLY_EXT_ADOPT_ON_CHANGE_ROLLING_H

#include "ext/adopt/on_change/keepalive.h"
#include "store/config.h"

enum rolling_verdict {
	/* This process may run the command, and must then call rolling_end_turn. */
	ROLLING_GO,
	/* This process must ask again later: another machine runs the command first, or the cluster
	 * has not answered. */
	ROLLING_WAIT,
	/* No machine may run the command for this revision, because it has failed on a machine, or
	 * a machine died while running it. */
	ROLLING_STOPPED
};

/* The caller sets `ctl` and `path`, and zeroes the other fields. */
struct rolling {
	struct ctl *ctl;
	struct span path; /* The watched key. It is borrowed. */
	/* If the caller sets this, a stop that this node has caused does not hold it back. */
	bool retries;
	uint64_t urgent; /* The caller may set this to a revision that no stop holds back. */
	/* After ROLLING_STOPPED, the ID of the lease that records the failure. Revoking it lets the
	 * machines continue. */
	uint64_t stop;
	/* After ROLLING_STOPPED, the name of the node that failed, or an empty string. */
	char failed[STORE_NAME_MAX];
	/* The remaining fields are private to rolling.c. */
	/* A hash of the cluster's ID and the watched path. Processes with the same hash take turns
	 * with each other. */
	uint32_t group;
	uint64_t revision;
	uint64_t seen; /* The revision in the stop that this process has recorded last. */
	/* The lease ID, derived from this node's name, that records that the command failed on this
	 * node. */
	uint64_t suspect;
	/* Until this monotonic time, this process lets the machine on which the command last failed
	 * run it first. It is 0 if no such wait has begun. */
	int64_t yield_ns;
	struct keepalive *turn;
};

/* Tries once to get the exclusive right to run the command (the turn) for `revision`, the newest
 * change of the watched path. */
enum rolling_verdict rolling_try_turn(struct rolling *r, uint64_t cluster_id, uint64_t revision);
/* Records a failure in advance, which stops the other machines until rolling_lift_stop. Call it
 * during this machine's turn, before the command. The stop holds for all changes up to the revision
 * `seen`. Returns false if the turn was lost or a signal has arrived. The command must not run
 * then. */
bool rolling_record_stop(struct rolling *r, uint64_t seen);
/* Removes the recorded failures after the command has succeeded, so that the other machines may run
 * it. It waits for the cluster until a signal arrives. */
void rolling_lift_stop(struct rolling *r);
void rolling_end_turn(struct rolling *r);

/* How far a stop may be ahead of the revision that was read along with it. */
#define ROLLING_STOP_AHEAD_MAX 65536u

/* Returns the newest revision that a failed run saw. Its lease `id` has only the lower 32 bits, so
 * the others come from `now`, the cluster's current revision. The last change of the watched path
 * can't supply them, because a restore may have advanced the revision far beyond it. A stop from
 * before a restore gets a number that the restore has skipped, so that the next change ends it. */
static inline uint64_t rolling_stop_revision(uint64_t id, uint64_t now)
{
	const uint64_t newest = now + ROLLING_STOP_AHEAD_MAX;
	return newest - (uint32_t)(newest - id);
}

/* The value of --ttl: how long a rollout waits for a dead machine. It is 0 for the default. */
extern uint64_t rolling_given_ttl_s;

#endif
