/* read_lease.h: this node's read lease, for consistency=leased.
 *
 * Raft decides which nodes hold a lease (raft_lease). This module adds the clock: it asks for a
 * lease while a burst of reads (base/burst.h) wants one, and checks for expiry. Only
 * read_lease_is_valid and read_lease_serves may be called outside the loop thread. A zeroed struct
 * holds no lease. */
#ifndef TALLY_STORE_REPLICA_READ_LEASE_H
#define TALLY_STORE_REPLICA_READ_LEASE_H

#include "raft/raft.h"

#include <stdatomic.h>

struct read_lease {
	_Atomic int64_t end_ns; /* The read lease ends when clock_boot_ns reaches this value. */
	_Atomic uint64_t index;
	/* The start of the newest burst that has read since the last request, or 0. */
	_Atomic int64_t wanted_ns;
	int64_t asked_ns; /* The clock_boot_ns of the last request. */
	/* A leaky bucket measures other nodes' write rate. It is empty at this monotonic time. */
	int64_t drained_ns;
	int64_t due_ns; /* The monotonic time of the next renewal, or 0 on an idle node. */
	uint32_t late;  /* The number of consecutive leases that had expired when they arrived. */
};

/* Requests a lease if a burst needs a new one. The lease counts from `boot_ns`, which must have
 * been read from clock_boot_ns before the last raft_tick. */
void read_lease_renew(struct read_lease *l, struct raft *raft, int64_t now_ns, int64_t boot_ns);
/* Counts a committed command of another node. No lease is requested while those are frequent. */
void read_lease_note_remote_write(struct read_lease *l, int64_t now_ns);
/* Makes the lease that Raft has granted visible to reader threads. */
void read_lease_publish(struct read_lease *l, struct raft_lease lease);
/* Returns true while the lease is valid. A read that began before this call is linearizable once
 * *index is applied. */
bool read_lease_is_valid(const struct read_lease *l, uint64_t *index);
/* Requests a lease for the burst that began at `burst_ns`, and then works like read_lease_is_valid.
 * Only a lease requested after that time counts, because an older one can look valid after the
 * machine was paused together with its clock. Returns false if `burst_ns` is 0. */
bool read_lease_serves(struct read_lease *l, int64_t burst_ns, uint64_t *index);

#endif
