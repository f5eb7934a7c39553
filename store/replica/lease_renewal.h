/* lease_renewal.h: renews leases in the leader's memory, and asks the leader how long they last.
 *
 * A renewal has two steps, and writes nothing to disk:
 *
 * 1. The caller's node passes a read barrier. The barrier confirms the leader with a quorum, so any
 *    later leader is elected after the renewal began, and gives the lease its full TTL then.
 * 2. The node asks the leader to restart the lease's timer, and repeats the question until the
 *    leader agrees. If the lease disappears from the node's table first, the result is -ENOENT.
 *
 * An expired lease is replicated state. So if the node's table shows the lease as expired in
 * step 2, the renewal becomes a LEASE_KEEPALIVE in the log, and keeps its deadline.
 *
 * A leader does not answer until it has applied the entries of earlier terms, which may hold an
 * expiry. It does not renew a lease that it has decided to expire.
 *
 * Only the loop thread calls these functions, and only once Raft has started. */
#ifndef TALLY_STORE_REPLICA_LEASE_RENEWAL_H
#define TALLY_STORE_REPLICA_LEASE_RENEWAL_H

#include "store/health/peers.h"
#include "store/replica/inflight.h"
#include "store/tables/lease.h"

struct lease_renewal {
	struct leases *leases;
	struct mvcc *mvcc;
	struct inflight *pending;
	const struct peers *peers;
	uint64_t led_term; /* The last term in which this node was the leader. */
	/* The log entries from before the term `led_term` are all at or below this index. */
	uint64_t inherited_index;
	/* The monotonic time at which an unanswered lease renewal or query is sent to the leader
	 * again, or 0. */
	int64_t due_ns;
};

/* Asks the leader on behalf of the operations that have passed their barrier (inflight_add_lease).
 * Call it in each turn of the loop, and no later than at r->due_ns. */
void lease_renewal_run(struct lease_renewal *r, int64_t now_ns);
/* Handles a PEER_LEASE frame from a member. A malformed frame is ignored. */
void lease_renewal_frame(struct lease_renewal *r, uint64_t from, struct span payload);

#endif
