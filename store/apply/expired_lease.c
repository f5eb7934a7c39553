/* expired_lease.c: lets an expired lease keep its file locks until another lease needs them.
 * Linux's NFS server treats its silent clients like this, and calls them courtesy clients.
 *
 * An expired lease has no keys, no draft and no waiters, and it blocks no waiter. So any command
 * can end it: that makes no revision, needs no space, and grants no other lock. */
#include "store/apply/commands.h"
#include "store/tables/draft.h"

#include <errno.h>
#include <stdlib.h>

/* Returns true if `lease`, whose time has run out, may stay as an expired lease. */
bool expired_lease_keeps_locks(struct plan *p, uint64_t lease)
{
	return leases_may_linger(p->leases, lease) && locks_uncontended(p->locks, lease) &&
	       !draft_cache_has(p->drafts, lease);
}

/* Adds an expired lease to those to revoke, except the requester's own, which the request
 * revives. */
static void add_if_expired(struct plan *p, const struct lock *want, uint64_t lease,
			   struct lease_set *ended)
{
	if (lease != want->lease && leases_expired(p->leases, lease))
		lease_set_add(ended, lease);
}

/* Returns the verdict of locks_check for a LOCK, as if the leases that it adds to `ended` were
 * gone: the expired ones that conflict, and more of them while the table is full (-ENOLCK). */
int expired_lease_check_lock(struct plan *p, const struct command *c, struct lease_set *ended)
{
	const struct lock *want = &c->locking.lock;
	bool waits = c->locking.flags & LOCK_WAITS;
	struct lease_set holders = {0};
	locks_conflicting_leases(p->locks, want, &holders);
	for (uint32_t i = 0; i < holders.count; i++)
		add_if_expired(p, want, holders.ids[i], ended);
	free(holders.ids);
	int verdict = locks_check(p->locks, want, waits, ended);
	for (uint64_t lease = 0;
	     verdict == -ENOLCK && (lease = locks_next_lease(p->locks, lease));) {
		add_if_expired(p, want, lease, ended);
		verdict = locks_check(p->locks, want, waits, ended);
	}
	return verdict;
}

/* Returns true if there is room for a new lease, if need be by planning to end an expired one. */
bool expired_lease_find_slot(struct plan *p)
{
	if (!leases_full(p->leases))
		return true;
	uint64_t lease = leases_first_expired(p->leases);
	if (lease != 0)
		lease_set_add(&p->ended, lease);
	return lease != 0;
}

bool expired_lease_may_be_revoked(struct plan *p, const struct command *c)
{
	struct lease_set ended = {0};
	if (c->type == COMMAND_LEASE_GRANT)
		return leases_full(p->leases) && leases_first_expired(p->leases) != 0;
	bool ends = c->type == COMMAND_LOCK && expired_lease_check_lock(p, c, &ended) >= 0 &&
		    ended.count > 0;
	free(ended.ids);
	return ends;
}

void plan_commit_expired_leases(struct plan *p)
{
	for (uint32_t i = 0; i < p->ended.count; i++) {
		leases_revoke(p->leases, p->m, p->ended.ids[i]);
		locks_end_lease(p->locks, p->m, p->ended.ids[i]);
	}
	if (p->expires != 0) {
		leases_expire(p->leases, p->m, p->expires);
		locks_drop_waiters(p->locks, p->m, p->expires);
	}
}
