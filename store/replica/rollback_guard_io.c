/* rollback_guard_io.c: connects the check for rolled-back or cloned machines (rollback_guard.h) to
 * the network and Raft, and acts on its verdict. Members compare what they know of each other's
 * runs (boots). Setting health.disk_error takes a node that fails the check out of service. */
#include "base/clock.h"
#include "base/log.h"
#include "store/datadir.h"
#include "store/recovery/set_aside.h"
#include "store/replica/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static void guard_cb_send(void *ctx, uint64_t to, const char *address, struct span payload)
{
	struct store *s = ctx;
	if (address)
		peer_net_send_to(s->net, address, to, PEER_JOIN, payload);
	else
		peer_net_send(s->net, to, PEER_JOIN, payload);
}

static void guard_cb_state(void *ctx, struct rollback_guard_state *out)
{
	struct store *s = ctx;
	struct raft_status raft;
	raft_status(s->raft, &raft);
	*out = (struct rollback_guard_state){
		.term = raft.term,
		.only_voter = raft_is_only_voter(s->raft),
		.forced = membership_forced(s->membership),
		.applied = mvcc_logged(s->mvcc),
		.last = {raft_term_at(s->raft, raft.log_last), raft.log_last},
		.commit = {raft_term_at(s->raft, raft.commit), raft.commit}};
}

static bool guard_cb_lacks(void *ctx, struct log_position entry)
{
	struct store *s = ctx;
	struct raft_status raft;
	raft_status(s->raft, &raft);
	return entry.index >= raft.log_first && raft_term_at(s->raft, entry.index) != entry.term;
}

static bool guard_cb_works_without(void *ctx, uint64_t id)
{
	struct store *s = ctx;
	const struct members *now = membership_now(s->membership);
	/* An unfinished hand-over does not count: the other may have lost it, and gone alone. */
	return now->raft.outgoing_count == 0 && members_is_voter(now, s->identity.id) &&
	       !members_is_voter(now, id);
}

static const char *guard_cb_address(void *ctx)
{
	const struct store *s = ctx;
	return peer_net_address(s->net);
}

void loop_guard_open(struct store *s)
{
	const struct rollback_guard_config config = {.cluster_id = s->identity.cluster_id,
						     .self = s->identity.id,
						     .epoch = s->epoch,
						     .election_ms = s->config.election_ms,
						     .ctx = s,
						     .send = guard_cb_send,
						     .state = guard_cb_state,
						     .lacks = guard_cb_lacks,
						     .works_without = guard_cb_works_without,
						     .address = guard_cb_address};
	if (!s->net)
		return;
	s->guard = rollback_guard_new(&config, clock_mono_ns());
	atomic_store(&s->health.boot_unchecked, true);
}

bool loop_guard_accepts(void *ctx, uint64_t from, uint64_t epoch)
{
	struct store *s = ctx;
	if (atomic_load(&s->health.boot_verdict) != GUARD_OK)
		return false;
	return !s->guard || rollback_guard_accepts(s->guard, from, epoch);
}

/* Notes what a message proves about its sender. Returns false for an unsafe vote request. */
bool loop_guard_passes(void *ctx, const struct raft_message *m)
{
	struct store *s = ctx;
	if (!s->guard)
		return true;
	if (m->from != s->identity.id)
		rollback_guard_note(s->guard, m);
	return rollback_guard_allows_vote(s->guard, m, clock_mono_ns());
}

/* Returns the log text for what another member knows that proves this node's rollback. */
static const char *rollback_evidence_text(enum rollback_guard_verdict verdict)
{
	switch (verdict) {
	case GUARD_REPEATED:
		return "knows a later start of this node";
	case GUARD_REWOUND:
		return "has messages that this process has not sent yet";
	case GUARD_OVERRULED:
		return "was forced on data that may be an old copy";
	default:
		return "knows that this node had stored more than it has now";
	}
}

bool loop_guard_health(struct store *s, char *out, size_t size)
{
	enum rollback_guard_verdict verdict = atomic_load(&s->health.boot_verdict);
	if (verdict == GUARD_CLONE)
		snprintf(out, size,
			 "refused: this node is a clone of %s, which runs elsewhere; stop this "
			 "node, move its data directory away, and add it under a new name",
			 s->author_node);
	else if (verdict == GUARD_OVERRULED)
		snprintf(out, size,
			 "the partner may have continued without the last changes of this node; "
			 "keeping them, and asking to be readmitted");
	else if (verdict != GUARD_OK)
		snprintf(out, size,
			 "this node went back to older data, as after a rollback to a snapshot; "
			 "asking to be readmitted");
	return verdict != GUARD_OK;
}

/* Stops this node because it was rolled back or cloned. `witness` names who has shown that. */
void loop_guard_refuse(struct store *s, enum rollback_guard_verdict verdict, const char *witness)
{
	char health[STORE_HEALTH_BYTES];
	int ok = GUARD_OK, none = 0;
	if (!atomic_compare_exchange_strong(&s->health.boot_verdict, &ok, verdict))
		return;
	atomic_compare_exchange_strong(&s->health.disk_error, &none, -EIO);
	loop_guard_health(s, health, sizeof(health));
	if (verdict == GUARD_CLONE)
		log_error("%s (%s receives messages from both)", health, witness);
	else
		log_error("%s (%s %s)", health, witness, rollback_evidence_text(verdict));
	watch_hub_wake(s->watch);
	waker_wake(&s->waker);
	if (verdict != GUARD_CLONE && s->config.went_back)
		s->config.went_back(s->config.went_back_ctx);
}

void loop_guard_run(struct store *s, int64_t now_ns)
{
	uint64_t id;
	if (!s->guard || atomic_load(&s->health.boot_verdict) != GUARD_OK)
		return;
	rollback_guard_tick(s->guard, raft_members_now(s->raft), now_ns);
	enum rollback_guard_verdict verdict = rollback_guard_verdict(s->guard, &id);
	if (verdict != GUARD_OK) {
		const struct member *witness = members_find(membership_now(s->membership), id);
		loop_guard_refuse(s, verdict, witness ? witness->who.name : "another member");
	} else if (membership_is_replaced(s->membership)) {
		loop_guard_refuse(s, GUARD_REPEATED, "the list of members");
	} else if (rollback_guard_is_checked(s->guard)) {
		atomic_store(&s->health.boot_unchecked, false);
	}
}

void loop_guard_close(struct store *s)
{
	enum rollback_guard_verdict verdict = atomic_load(&s->health.boot_verdict);
	rollback_guard_free(s->guard);
	if (verdict == GUARD_OK || verdict == GUARD_CLONE)
		return;
	int rc = set_aside_data(s->config.data);
	if (rc == 0 && verdict == GUARD_OVERRULED)
		rc = datadir_mark_overruled(s->config.data);
	if (rc < 0)
		log_error("%s: cannot set the older data aside: %s; move wal/ and store/ away by "
			  "hand",
			  s->config.data, strerror(-rc));
}
