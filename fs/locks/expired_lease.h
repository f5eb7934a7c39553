/* expired_lease.h: ends another machine's expired lease whose locks are in the way.
 *
 * An expired lease keeps its locks until another machine wants one (store/machine/state/lease.h).
 * A lock command ends such a lease by itself. F_GETLK and open(2) only look at the lock table, so
 * they must end it first. */
#ifndef TALLY_FS_LOCKS_EXPIRED_LEASE_H
#define TALLY_FS_LOCKS_EXPIRED_LEASE_H

#include "fs/fuse/request.h"

/* Returns false and does nothing unless `lease` is an expired lease of another mount. Otherwise it
 * revokes the lease, and calls `next`. With the result 0, the lease has ended or its mount has
 * revived it, and the caller must look at the locks again. `lease` may be 0. */
bool expired_lease_revoke(struct request *rq, uint64_t lease, request_step *next);

#endif
