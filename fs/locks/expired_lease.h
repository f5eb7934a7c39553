/* expired_lease.h: revokes another machine's expired lease when its locks are in the way.
 *
 * An expired lease keeps its locks until another machine wants one (store/tables/lease.h). A
 * lock command revokes such a lease automatically. F_GETLK and open(2) only read the lock table, so
 * they must revoke it explicitly. */
#ifndef TALLY_FS_LOCKS_EXPIRED_LEASE_H
#define TALLY_FS_LOCKS_EXPIRED_LEASE_H

#include "fs/fuse/request.h"

/* Returns false and does nothing unless `lease` is an expired lease of another mount. Otherwise it
 * revokes the lease, and calls `next`. If `next` gets 0, the lease is gone or its mount has just
 * renewed it, so check the locks again. `lease` may be 0. */
bool expired_lease_revoke(struct request *rq, uint64_t lease, request_step *next);

#endif
