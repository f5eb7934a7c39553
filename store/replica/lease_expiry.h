/* lease_expiry.h: lets leases expire, and undoes each `tallyctl publish --confirm` that was not
 * confirmed in time.
 *
 * The loop thread calls these functions. Only the leader proposes commands. */
#ifndef TALLY_STORE_REPLICA_LEASE_EXPIRY_H
#define TALLY_STORE_REPLICA_LEASE_EXPIRY_H

#include "store/apply/apply.h"
#include "store/health/clock_skew.h"
#include "store/retention/submitter.h"
#include "store/tables/lease.h"

struct lease_expiry {
	struct leases *leases;
	struct apply *apply;
	struct clock_monitor *clocks;
	struct submitter submitter;
	int64_t due_ns;         /* The monotonic time at which the leases are checked next. */
	atomic_bool undo_waits; /* The undo of a publish has failed for lack of disk space. */
	int64_t undo_again_ns;  /* The monotonic time at which a failed undo is retried. */
	atomic_uint endings;    /* The number of revoke commands in flight. */
};

/* Proposes the expiry of the leases whose timers have run out, if a check is due. */
void lease_expiry_tick(struct lease_expiry *expiry, const struct raft_status *status,
		       int64_t now_ns);
/* Returns when lease_expiry_tick must be called next, or INT64_MAX if there are no leases. */
int64_t lease_expiry_deadline_ns(struct lease_expiry *expiry);

#endif
