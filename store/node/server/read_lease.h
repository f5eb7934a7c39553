/* read_lease.h: this node's read lease, for consistency=leased.
 *
 * Raft decides which nodes hold a lease (raft_lease). This module adds the clock: it renews the
 * lease, and checks for expiry. Only read_lease_holds may be called outside the loop thread. A
 * zeroed struct holds no lease. */
#ifndef TALLY_STORE_NODE_SERVER_READ_LEASE_H
#define TALLY_STORE_NODE_SERVER_READ_LEASE_H

#include "raft/raft.h"

#include <stdatomic.h>

struct read_lease {
	_Atomic int64_t end_ns; /* The read lease ends when clock_boot_ns reaches this value. */
	_Atomic uint64_t index;
	int64_t due_ns; /* The monotonic time of the next renewal. */
	uint32_t late;  /* The number of consecutive leases that had expired when they arrived. */
};

/* Requests a lease if a renewal is due. The lease counts from `boot_ns`, which must have been read
 * from clock_boot_ns before the last raft_tick. */
void read_lease_renew(struct read_lease *l, struct raft *raft, int64_t now_ns, int64_t boot_ns);
/* Makes the lease that Raft has granted visible to reader threads. */
void read_lease_publish(struct read_lease *l, struct raft_lease lease);
/* Returns true while the lease is valid. A read that began before this call is linearizable once
 * *index is applied. */
bool read_lease_holds(const struct read_lease *l, uint64_t *index);

#endif
