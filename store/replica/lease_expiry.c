/* lease_expiry.c: proposes a command for each lease whose timer has run out. No caller waits for
 * these commands. */
#include "store/replica/lease_expiry.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "store/tables/draft.h"

#include <errno.h>
#include <stdlib.h>

#define TICK_NS INT64_C(100000000)
/* A tick that is this late shows that the leader was paused, and could take no renewals. */
#define PAUSE_NS INT64_C(500000000)
/* These limits on revokes per tick and in flight keep a mass expiry from delaying other writes. */
#define AT_ONCE 64u
#define REVOKES_IN_FLIGHT_MAX 256u

struct ending {
	/* `op` must be the first field, because its callback casts the pointer to struct ending. */
	struct store_op op;
	struct lease_expiry *expiry;
	uint64_t id;
	/* True if this command undoes a `tallyctl publish --confirm` that was not confirmed. */
	bool undoes;
};

/* Logs the result of a lease's expiry. That may have undone an unconfirmed `tallyctl publish`,
 * deleted the lease with its keys, or left an expired lease that still holds locks. */
static void on_ended(struct store_op *op)
{
	struct ending *e = (struct ending *)op;
	if (op->result.error == -ENOSPC && !atomic_exchange(&e->expiry->undo_waits, true))
		log_warn("the undo of an unconfirmed publish is waiting for disk space: free some, "
			 "or confirm the publish");
	else if (op->result.error == 0 && e->undoes)
		atomic_store(&e->expiry->undo_waits, false);
	if (op->result.error == 0 && op->result.abandoned)
		log_warn("revision %llu was not confirmed, and cannot be undone: a parent of its "
			 "path is now a file, or history is damaged",
			 (unsigned long long)op->result.abandoned);
	else if (op->result.error == 0 && op->result.undone)
		log_warn("revision %llu was not confirmed in time, and is undone",
			 (unsigned long long)op->result.undone);
	else if (op->result.error == 0 && leases_get(e->expiry->leases, e->id, 0, &(uint32_t){0},
						     &(int64_t){0}, NULL) == -ENOENT)
		log_debug("lease %016llx has expired: %llu keys deleted", (unsigned long long)e->id,
			  (unsigned long long)op->result.count);
	else if (op->result.error == 0 && leases_expired(e->expiry->leases, e->id))
		log_info("lease %016llx has expired, and keeps its locks until someone else "
			 "requests them",
			 (unsigned long long)e->id);
	if (op->result.undone && op->result.left_alone)
		log_warn("the undo of revision %llu skipped %llu keys because of leases",
			 (unsigned long long)op->result.undone,
			 (unsigned long long)op->result.left_alone);
	ASSERT(atomic_load(&e->expiry->endings) > 0);
	atomic_fetch_sub(&e->expiry->endings, 1);
	free(e);
}

/* Proposes the expiry or revocation of a lease, in this Raft term only. A later leader may have
 * renewed the lease, so the command must never be passed on to it. */
static void revoke_lease(struct lease_expiry *expiry, const struct lease_due *due, uint64_t term)
{
	struct command c = {.type = COMMAND_LEASE_EXPIRE,
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .lease.id = due->id,
			    .lease.renewals = due->renewals};
	struct ending *e = xcalloc(1, sizeof(*e));
	c.author = (struct author){.known = true, .uid = AUTHOR_NOBODY};
	e->expiry = expiry;
	e->id = due->id;
	/* undo_overdue_publishes passes no count of renewals. */
	e->undoes = due->renewals == 0;
	e->op.done = on_ended;
	e->op.only_in_term = term;
	atomic_fetch_add(&expiry->endings, 1);
	expiry->submitter.submit(expiry->submitter.ctx, &c, &e->op);
}

/* Undoes each unconfirmed `tallyctl publish` whose deadline has passed. Waiting for its lease to
 * expire is not enough, because a new leader restarts all lease timers. An undo that needs several
 * commands also continues here. */
static void undo_overdue_publishes(struct lease_expiry *expiry, uint64_t term, int64_t now_ns)
{
	struct drafts drafts;
	int64_t least_ns, most_ns;
	if ((atomic_load(&expiry->undo_waits) && now_ns < expiry->undo_again_ns) ||
	    !clock_monitor_agree(expiry->clocks, &least_ns, &most_ns))
		return;
	expiry->undo_again_ns = now_ns + LEASE_AGAIN_NS;
	draft_cache_get(apply_drafts(expiry->apply), &drafts);
	if (drafts.count == 0)
		atomic_store(&expiry->undo_waits, false);
	for (uint32_t i = 0; i < drafts.count; i++)
		if (drafts.all[i].undo_ns != 0 && drafts.all[i].undo_ns <= least_ns)
			revoke_lease(expiry, &(struct lease_due){.id = drafts.all[i].lease}, term);
}

void lease_expiry_tick(struct lease_expiry *expiry, const struct raft_status *status,
		       int64_t now_ns)
{
	struct lease_due due[AT_ONCE];
	if (now_ns < expiry->due_ns)
		return;
	/* The clock is read again. The caller's time can be from before an election or a grant, and
	 * a lease timer that started from it would end too early. */
	now_ns = clock_mono_ns();
	if (status->role == RAFT_LEADER && now_ns - expiry->due_ns > PAUSE_NS)
		leases_postpone(expiry->leases, now_ns, now_ns - expiry->due_ns);
	expiry->due_ns = now_ns + TICK_NS;
	uint32_t revokes_in_flight = atomic_load(&expiry->endings);
	uint32_t room = revokes_in_flight < REVOKES_IN_FLIGHT_MAX
				? REVOKES_IN_FLIGHT_MAX - revokes_in_flight
				: 0;
	uint32_t count =
		leases_tick(expiry->leases, now_ns, status->term,
			    status->role == RAFT_LEADER ? LEASES_AS_LEADER : LEASES_AS_FOLLOWER,
			    due, room < AT_ONCE ? room : AT_ONCE);
	for (uint32_t i = 0; i < count; i++)
		revoke_lease(expiry, &due[i], status->term);
	/* Only while no expiry is in flight, so that an undo is not proposed twice. */
	if (status->role == RAFT_LEADER && revokes_in_flight + count == 0 &&
	    leases_any(expiry->leases))
		undo_overdue_publishes(expiry, status->term, now_ns);
}

int64_t lease_expiry_deadline_ns(struct lease_expiry *expiry)
{
	return leases_any(expiry->leases) ? expiry->due_ns : INT64_MAX;
}
