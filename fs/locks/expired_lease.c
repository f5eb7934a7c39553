/* expired_lease.c: revokes another mount's expired lease, which keeps its locks until someone wants
 * one. The command has the count of renewals, so that it fails if the lease was renewed since. */
#include "fs/locks/expired_lease.h"

#include "fs/locks/lock_lease.h"
#include "store/tables/lease.h"

#include <errno.h>

static void expired_lease_revoked(struct request *rq, int error)
{
	request_resume(rq, error == -ENOENT || error == -ESTALE ? 0 : error);
}

/* Returns false, without calling `next`, unless `lease` is an expired lease of another mount. */
bool expired_lease_revoke(struct request *rq, uint64_t lease, request_step *next)
{
	uint64_t renewals = lease ? leases_expired(store_leases(rq->fs->store), lease) : 0;

	if (!renewals || lease == lock_lease_current(lock_lease_of(rq->fs)))
		return false;
	struct command c = request_command(rq, COMMAND_LEASE_REVOKE);
	c.lease.id = lease;
	c.lease.renewals = renewals;
	request_push(rq, next);
	request_submit(rq, &c, expired_lease_revoked);
	return true;
}
