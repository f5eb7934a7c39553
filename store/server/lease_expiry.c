/* lease_expiry.c: the leader ends the leases that have run out (lease.h). A write like any other,
 * but that nobody waits for. */
#include "store/server/lease_expiry.h"

#include "base/log.h"
#include "store/state/draft.h"

#include <errno.h>
#include <stdlib.h>

#define TICK_NS INT64_C(100000000)
/* In a tick, and on their way: a thousand leases that end at once hold nothing else up. */
#define AT_ONCE 64u
#define ON_THEIR_WAY_MAX 256u

struct ending {
	struct store_op op; /* first: done() casts back */
	struct lease_expiry *expiry;
	uint64_t id;
	bool undoes; /* it comes from expiry_undo */
};

static void on_ended(struct store_op *op)
{
	struct ending *e = (struct ending *)op;
	if (op->result.error == -ENOSPC && !atomic_exchange(&e->expiry->undo_waits, true))
		log_warn("the undo of an unconfirmed publish waits for disk space: make room, or "
			 "confirm the publish");
	else if (op->result.error == 0 && e->undoes)
		atomic_store(&e->expiry->undo_waits, false);
	if (op->result.error == 0 && op->result.abandoned)
		log_warn("revision %llu was not confirmed, and cannot be undone: a file is above "
			 "its path, or history is damaged",
			 (unsigned long long)op->result.abandoned);
	else if (op->result.error == 0 && op->result.undone)
		log_warn("revision %llu was not confirmed in time, and is undone",
			 (unsigned long long)op->result.undone);
	else if (op->result.error == 0 && leases_look(e->expiry->leases, e->id, 0, &(uint32_t){0},
						      &(int64_t){0}, NULL) == -ENOENT)
		log_info("lease %016llx has run out: %llu keys deleted", (unsigned long long)e->id,
			 (unsigned long long)op->result.count);
	atomic_fetch_sub(&e->expiry->endings, 1);
	free(e);
}

static void end(struct lease_expiry *expiry, const struct lease_due *due)
{
	struct command c = {.type = COMMAND_LEASE_REVOKE,
			    .truncate_to = COMMAND_NO_TRUNCATE,
			    .lease = due->id,
			    .renewals = due->renewals};
	struct ending *e = calloc(1, sizeof(*e));
	if (!e)
		abort();
	c.author = (struct author){.known = true, .uid = AUTHOR_NOBODY};
	e->expiry = expiry;
	e->id = due->id;
	e->undoes = due->renewals == 0;
	e->op.done = on_ended;
	atomic_fetch_add(&expiry->endings, 1);
	expiry->submitter.submit(expiry->submitter.ctx, &c, &e->op);
}

/* A new leader gives each lease its whole time again, which must not put an undo off. An undo that
 * takes several commands goes on here, too. */
static void expiry_undo(struct lease_expiry *expiry, int64_t now_ns)
{
	struct drafts drafts;
	int64_t least_ns, most_ns;
	if ((atomic_load(&expiry->undo_waits) && now_ns < expiry->undo_again_ns) ||
	    !timekeeping_agree(expiry->clocks, &least_ns, &most_ns))
		return;
	expiry->undo_again_ns = now_ns + LEASE_AGAIN_NS;
	draft_cache_get(apply_drafts(expiry->apply), &drafts);
	if (drafts.count == 0)
		atomic_store(&expiry->undo_waits, false);
	for (uint32_t i = 0; i < drafts.count; i++)
		if (drafts.all[i].undo_ns != 0 && drafts.all[i].undo_ns <= least_ns)
			end(expiry, &(struct lease_due){.id = drafts.all[i].lease});
}

void expiry_run(struct lease_expiry *expiry, const struct raft_status *status, int64_t now_ns)
{
	struct lease_due due[AT_ONCE];
	if (now_ns < expiry->due_ns)
		return;
	expiry->due_ns = now_ns + TICK_NS;
	uint32_t on_their_way = atomic_load(&expiry->endings);
	uint32_t room = on_their_way < ON_THEIR_WAY_MAX ? ON_THEIR_WAY_MAX - on_their_way : 0;
	uint32_t count =
		leases_tick(expiry->leases, now_ns, status->term, status->role == RAFT_LEADER, due,
			    room < AT_ONCE ? room : AT_ONCE);
	for (uint32_t i = 0; i < count; i++)
		end(expiry, &due[i]);
	if (status->role == RAFT_LEADER && on_their_way + count == 0 && leases_any(expiry->leases))
		expiry_undo(expiry, now_ns);
}

int64_t expiry_deadline_ns(struct lease_expiry *expiry)
{
	return leases_any(expiry->leases) ? expiry->due_ns : INT64_MAX;
}
