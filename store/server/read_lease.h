/* read_lease.h: this node's lease for reads (consistency=leased), as readers see it. Private to
 * store/.
 *
 * Raft decides who holds a lease (raft_lease). This module has the clock: it renews the lease, and
 * tells whether it has run out. The loop calls all functions but read_lease_holds. A zeroed struct
 * holds no lease. */
#ifndef TALLY_STORE_SERVER_READ_LEASE_H
#define TALLY_STORE_SERVER_READ_LEASE_H

#include "raft/raft.h"

#include <stdatomic.h>

struct read_lease {
	_Atomic int64_t end_ns; /* by clock_boot_ns */
	_Atomic uint64_t index;
	int64_t due_ns; /* of the next request, by clock_mono_ns */
	uint32_t late;  /* grants in a row that had expired when they arrived */
};

/* Asks for a lease if that is due. It counts from `boot_ns` (clock_boot_ns), which was read before
 * the time of the last raft_tick. */
void read_lease_renew(struct read_lease *l, struct raft *raft, int64_t now_ns, int64_t boot_ns);
/* Shows readers what raft_lease says. */
void read_lease_publish(struct read_lease *l, struct raft_lease lease);
/* True while the lease lasts. A read that began before this call is linearizable once *index is
 * applied. Any thread. */
bool read_lease_holds(const struct read_lease *l, uint64_t *index);

#endif
