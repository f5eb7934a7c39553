/* A node that joins, or has lost its data, has nothing to show yet: whether that is over, and how
 * far it is. */
#include "store/server/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void caught_up(struct store_op *op)
{
	struct store *s = (struct store *)((char *)op - offsetof(struct store, complete_op));
	if (op->result.error == 0)
		atomic_store(&s->complete, true);
	atomic_store(&s->completing, false);
}

/* A node that was stopped while it joined holds the beginning of the history only. A node that was
 * removed since has a later configuration. */
static bool catch_up_was_cut_short(struct store *s)
{
	struct writer bytes = {0};
	struct raft_members raft;
	struct members applied;
	bool early = s->identity.admitted && standing_members(s, &bytes, &raft) == 0 &&
		     members_decode(&raft, &applied) == 0 &&
		     applied.version < s->identity.admitted &&
		     !members_find(&applied, s->identity.id);
	writer_free(&bytes);
	return early;
}

void catch_up_begin(struct store *s)
{
	const struct identity *me = &s->identity;
	s->joins = me->lost ||
		   (me->id != 0 && !s->alone && !identity_is_first(me) && wal_last(s->wal) == 0);
	atomic_store(&s->complete,
		     s->alone || (mvcc_applied(s->mvcc) > 0 && !catch_up_was_cut_short(s)));
}

void catch_up_run(struct store *s, const struct raft_status *status, int64_t now_ns)
{
	if (atomic_load(&s->complete) || status->leader == 0 ||
	    atomic_exchange(&s->completing, true))
		return;
	s->complete_op = (struct store_op){.done = caught_up};
	pending_add_read(s->pending, &s->complete_op, now_ns);
}

bool catch_up_describe(struct store *s, const struct raft_status *raft, char *out, size_t size)
{
	uint64_t taken = 0, total = 0;
	if (atomic_load(&s->takes_part))
		snapshots_taken(s->snapshots, &taken, &total);
	if (total > 0)
		snprintf(out, size, "catching up: %" PRIu64 " %% of %.1f MB copied",
			 taken < total ? taken * 100 / total : 100, (double)total / 1e6);
	else if (!store_complete(s))
		snprintf(out, size, "catching up: %" PRIu64 " of %" PRIu64 " log entries applied",
			 mvcc_applied(s->mvcc), raft->log_last);
	return total > 0 || !store_complete(s);
}

bool store_complete(struct store *s)
{
	return atomic_load(&s->complete);
}

void store_progress(struct store *s, struct store_progress *out)
{
	struct peer_stats net = {0};
	struct store_status status;
	uint64_t taken = 0, total = 0;
	store_status(s, &status);
	if (s->net)
		peer_net_stats(s->net, &net);
	if (atomic_load(&s->takes_part))
		snapshots_taken(s->snapshots, &taken, &total);
	*out = (struct store_progress){
		.complete = store_complete(s), .joins = s->joins, .heard = net.received > 0};
	out->unchecked =
		atomic_load(&s->boot_unchecked) && atomic_load(&s->boot_verdict) != BOOTS_CLONE;
	memcpy(out->health, status.health, sizeof(out->health));
	pthread_mutex_lock(&s->status_mutex);
	out->begins = s->shown.begins;
	out->elects = !s->joins && atomic_load(&s->takes_part) && s->status.leader == 0;
	out->moved = s->shown.id + s->status.leader + status.applied_index + taken;
	pthread_mutex_unlock(&s->status_mutex);
}
