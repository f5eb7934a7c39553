/* lock.c: applies file lock commands. It also "fences" writes: a write made under a lock fails with
 * EIO once that lock's lease has ended, because another process may hold the lock by then. p->done
 * is the count in the command's result (command.h). */
#include "base/assertion.h"
#include "store/apply/commands.h"
#include "store/tables/lock.h"

#include <errno.h>

static bool lock_lease_ended(struct plan *p, uint64_t lease)
{
	uint32_t ttl_s;
	return leases_renewals(p->leases, lease, &ttl_s) == 0;
}

/* A WRITE names the lease of its locks in lease.id, and other commands in checks.fence. */
int plan_check_fence(struct plan *p, const struct command *c)
{
	if (c->checks.fence && lock_lease_ended(p, c->checks.fence))
		return -EIO;
	return (c->write.flags & WRITE_FENCED) && lock_lease_ended(p, c->lease.id) ? -EIO : 0;
}

int apply_lock(struct plan *p, const struct command *c)
{
	if (lock_lease_ended(p, c->locking.lock.lease))
		return -EIO;
	int verdict = expired_lease_check_lock(p, c, &p->ended);
	if (verdict < 0)
		return verdict;
	p->lock = c;
	p->done = verdict == LOCK_AVAILABLE;
	return 0;
}

/* Unlocking a range can fail, as it may split a lock. Unlocking a whole file handle can't. */
int apply_unlock(struct plan *p, const struct command *c)
{
	if (lock_lease_ended(p, c->locking.lock.lease))
		return -EIO;
	p->lock = c;
	return c->locking.flags & LOCK_BY_HANDLE ? 0
						 : locks_check_release(p->locks, &c->locking.lock);
}

int apply_lock_cancel(struct plan *p, const struct command *c)
{
	if (lock_lease_ended(p, c->locking.lock.lease))
		return -EIO;
	p->lock = c;
	return 0;
}

void plan_commit_locks(struct plan *p)
{
	const struct command *c = p->lock;
	if (p->lease && command_may_revoke(p->lease->type))
		locks_end_lease(p->locks, p->m, p->lease->lease.id);
	if (!c)
		return;
	/* A lock of an ended lease would never be released. */
	ASSERT(!lock_lease_ended(p, c->locking.lock.lease));
	/* An expired lease must not gain a waiter, or a lock for which another lease waits. */
	if (c->type == COMMAND_LOCK && leases_expired(p->leases, c->locking.lock.lease))
		leases_renew(p->leases, p->m, c->locking.lock.lease);
	if (c->type == COMMAND_UNLOCK)
		p->done = locks_release(p->locks, p->m, &c->locking.lock,
					c->locking.flags & LOCK_BY_HANDLE);
	else if (c->type == COMMAND_LOCK_CANCEL)
		p->done = locks_cancel(p->locks, p->m, &c->locking.lock, c->locking.request);
	else if (p->done) /* apply_lock has granted the lock. */
		locks_take(p->locks, p->m, &c->locking.lock);
	else
		locks_wait(p->locks, p->m, &c->locking.lock, c->locking.request);
}
