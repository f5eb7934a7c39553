/* lease_expiry.c: the leader ends the leases that have run out (lease.h). A write like any other,
 * but that nobody waits for. */
#include "base/log.h"
#include "store/server/internal.h"
#include "store/state/draft.h"

#include <errno.h>
#include <stdlib.h>

#define TICK_NS INT64_C(100000000)
/* In a tick, and on their way: a thousand leases that end at once hold nothing else up. */
#define AT_ONCE 64u
#define ON_THEIR_WAY_MAX 256u

struct ending {
	struct store_op op; /* first: done() casts back */
	struct store *store;
	uint64_t id;
	bool undoes; /* it comes from expiry_undo */
};

static void on_ended(struct store_op *op)
{
	struct ending *e = (struct ending *)op;
	if (op->result.error == -ENOSPC && !atomic_exchange(&e->store->undo_waits, true))
		log_warn("the undo of an unconfirmed publish waits for disk space: make room, or "
			 "confirm the publish");
	else if (op->result.error == 0 && e->undoes)
		atomic_store(&e->store->undo_waits, false);
	if (op->result.error == 0 && op->result.abandoned)
		log_warn("revision %llu was not confirmed, and cannot be undone: a file is above "
			 "its path, or history is damaged",
			 (unsigned long long)op->result.abandoned);
	else if (op->result.error == 0 && op->result.undone)
		log_warn("revision %llu was not confirmed in time, and is undone",
			 (unsigned long long)op->result.undone);
	else if (op->result.error == 0 && leases_look(e->store->leases, e->id, 0, &(uint32_t){0},
						      &(int64_t){0}, NULL) == -ENOENT)
		log_info("lease %016llx has run out: %llu keys deleted", (unsigned long long)e->id,
			 (unsigned long long)op->result.count);
	atomic_fetch_sub(&e->store->endings, 1);
	free(e);
}

static void end(struct store *s, const struct lease_due *due)
{
	struct command c = {.type = COMMAND_LEASE_REVOKE,
			    .truncate_to = COMMAND_NO_TRUNCATE,
			    .lease = due->id,
			    .renewals = due->renewals};
	struct ending *e = calloc(1, sizeof(*e));
	if (!e)
		abort();
	c.author = (struct author){.known = true, .uid = AUTHOR_NOBODY};
	e->store = s;
	e->id = due->id;
	e->undoes = due->renewals == 0;
	e->op.done = on_ended;
	atomic_fetch_add(&s->endings, 1);
	store_submit(s, &c, &e->op);
}

/* A new leader gives each lease its whole time again, which must not put an undo off. An undo that
 * takes several commands goes on here, too. */
static void expiry_undo(struct store *s, int64_t now_ns)
{
	struct drafts drafts;
	int64_t least_ns, most_ns;
	if ((atomic_load(&s->undo_waits) && now_ns < s->undo_again_ns) ||
	    !timekeeping_agree(s, &least_ns, &most_ns))
		return;
	s->undo_again_ns = now_ns + LEASE_AGAIN_NS;
	draft_cache_get(apply_drafts(s->apply), &drafts);
	if (drafts.count == 0)
		atomic_store(&s->undo_waits, false);
	for (uint32_t i = 0; i < drafts.count; i++)
		if (drafts.all[i].undo_ns != 0 && drafts.all[i].undo_ns <= least_ns)
			end(s, &(struct lease_due){.id = drafts.all[i].lease});
}

void expiry_run(struct store *s, const struct raft_status *status, int64_t now_ns)
{
	struct lease_due due[AT_ONCE];
	if (now_ns < s->expiry_ns)
		return;
	s->expiry_ns = now_ns + TICK_NS;
	uint32_t on_their_way = atomic_load(&s->endings);
	uint32_t room = on_their_way < ON_THEIR_WAY_MAX ? ON_THEIR_WAY_MAX - on_their_way : 0;
	uint32_t count = leases_tick(s->leases, now_ns, status->term, status->role == RAFT_LEADER,
				     due, room < AT_ONCE ? room : AT_ONCE);
	for (uint32_t i = 0; i < count; i++)
		end(s, &due[i]);
	if (status->role == RAFT_LEADER && on_their_way + count == 0 && leases_any(s->leases))
		expiry_undo(s, now_ns);
}

int64_t expiry_deadline_ns(struct store *s)
{
	return leases_any(s->leases) ? s->expiry_ns : INT64_MAX;
}
