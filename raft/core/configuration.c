/* configuration.c: tracks the membership configurations in the Raft log, changes them, and computes
 * their majorities. A joint configuration needs a majority of both the new and the old ("outgoing")
 * voters. A "departing" member was removed, but may not know that yet. A "pair" is a cluster of two
 * members. Numbers like 4.1 cite the Raft thesis. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "raft/core/core.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

bool configuration_decode(const struct raft_entry *e, struct raft_members *out)
{
	return raft_members_decode((struct span){e->data, e->size}, out) == 0 &&
	       out->voters_count > 0;
}

const struct raft_members *raft_members_now(const struct raft *r)
{
	return &r->configurations[r->configurations_count - 1].members;
}

static uint64_t configuration_index(const struct raft *r)
{
	return r->configurations[r->configurations_count - 1].index;
}

/* --- Deriving each member's replication state from the configuration --- */

static struct inflight *new_ring(const struct raft *r)
{
	return xcalloc(r->inflight_max, sizeof(struct inflight));
}

/* Returns a member's replication state (struct progress), which is created if the member is new.
 * The returned copy takes ownership of the ring buffer of unacknowledged appends. */
static struct progress take_progress(struct raft *r, uint64_t id)
{
	struct progress *old = core_member(r, id);
	if (!old) {
		struct progress fresh = {.id = id, .inflight = new_ring(r), .heard_ms = r->now_ms};
		core_probe(&fresh, r->log.last + 1);
		r->stored_by_all = 0; /* No entry is known to be on all members any more. */
		return fresh;
	}
	struct progress kept = *old;
	old->inflight = NULL;
	return kept;
}

/* On a leader, copies the replication state of removed members to the array `next`, so that they
 * can be told of their removal. Returns the new length of `next`. */
static uint32_t keep_departing(struct raft *r, struct progress *next, uint32_t count)
{
	for (uint32_t i = 0; i < r->members_count && count < MEMBER_SLOTS_MAX; i++) {
		struct progress *p = &r->members[i];
		if (!p->inflight || r->role != RAFT_LEADER)
			continue; /* take_progress has cleared `inflight` of those that stay. */
		next[count] = *p;
		next[count].voter = next[count].outgoing = false;
		next[count].departed_ms = p->departing ? p->departed_ms : r->now_ms;
		next[count++].departing = true;
		p->inflight = NULL;
	}
	return count;
}

/* Rebuilds the array of replication states after a configuration change. It has one slot per
 * member, and one for this node even if it is no member. */
static void derive_progress(struct raft *r)
{
	const struct raft_members *m = raft_members_now(r);
	struct progress next[MEMBER_SLOTS_MAX];
	uint64_t ids[3 * RAFT_MEMBERS_MAX + 1];
	uint32_t count = members_ids(m, ids);
	if (!raft_members_has(m, r->id))
		ids[count++] = r->id;
	for (uint32_t i = 0; i < count; i++) {
		next[i] = take_progress(r, ids[i]);
		next[i].voter = next[i].outgoing = next[i].departing = false;
		if (ids[i] == r->id)
			r->self = i;
	}
	count = keep_departing(r, next, count);
	for (uint32_t i = 0; i < r->members_count; i++)
		free(r->members[i].inflight);
	memcpy(r->members, next, count * sizeof(*next));
	r->members_count = count;
	for (uint32_t i = 0; i < m->voters_count; i++)
		core_member(r, m->voters[i])->voter = true;
	for (uint32_t i = 0; i < m->outgoing_count; i++)
		core_member(r, m->outgoing[i])->outgoing = true;
	ASSERT(r->members[r->self].id == r->id);
	r->members_changed = true;
}

/* Makes the leader forget removed members that were told of their removal, or have timed out. */
void configuration_dismiss(struct raft *r)
{
	const uint64_t known_by_ms = (uint64_t)DEPARTURE_ELECTIONS_MAX * r->election_ms,
		       index = configuration_index(r);
	uint32_t kept = 0;
	for (uint32_t i = 0; i < r->members_count; i++) {
		const struct progress *p = &r->members[i];
		bool knows = index <= r->commit && p->commit_sent >= index;
		/* Keep a member that may have committed ahead of the leader, as reads check it. */
		if (p->departing && !early_commit_possible(r, p, 0) &&
		    (knows || r->now_ms - p->departed_ms >= known_by_ms)) {
			free(p->inflight);
			continue;
		}
		if (i == r->self)
			r->self = kept;
		r->members[kept++] = *p;
	}
	r->members_count = kept;
	ASSERT(r->members[r->self].id == r->id);
}

/* --- The stack of membership configurations in the log --- */

static void push_configuration(struct raft *r, uint64_t index, const struct raft_members *members)
{
	/* Copy first, because `members` may point into the array that realloc may move. */
	const struct raft_members m = *members;
	ASSERT(members_valid(&m));
	ARRAY_RESERVE(r->configurations, r->configurations_capacity, r->configurations_count + 1);
	struct configuration *c = &r->configurations[r->configurations_count++];
	*c = (struct configuration){.index = index, .members = m};
	writer_raw(&c->context, m.context, m.context_size);
	c->members.context = c->context.data;
}

static void drop_oldest_configuration(struct raft *r)
{
	writer_free(&r->configurations[0].context);
	r->configurations_count--;
	memmove(r->configurations, r->configurations + 1,
		r->configurations_count * sizeof(*r->configurations));
}

void configuration_begin(struct raft *r, uint64_t index, const struct raft_members *m)
{
	push_configuration(r, index, m);
	while (r->configurations_count > 1)
		drop_oldest_configuration(r);
	derive_progress(r);
}

void configuration_push(struct raft *r, uint64_t index, const struct raft_members *m)
{
	ASSERT(index == r->log.last);
	ASSERT(index > configuration_index(r));
	push_configuration(r, index, m);
	derive_progress(r);
}

void configuration_truncate(struct raft *r, uint64_t from)
{
	ASSERT(r->configurations[0].index < from);
	if (configuration_index(r) < from)
		return;
	while (configuration_index(r) >= from)
		writer_free(&r->configurations[--r->configurations_count].context);
	derive_progress(r);
}

void configuration_settle(struct raft *r)
{
	while (r->configurations_count > 1 && r->configurations[1].index <= r->commit)
		drop_oldest_configuration(r);
}

void configuration_free(struct raft *r)
{
	for (size_t i = 0; i < r->configurations_count; i++)
		writer_free(&r->configurations[i].context);
	free(r->configurations);
	for (uint32_t i = 0; i < r->members_count; i++)
		free(r->members[i].inflight);
}

/* --- Computing majorities of voters --- */

/* A joint configuration needs a majority of both sets. Any other has only VOTERS_NEW. */
enum voter_set { VOTERS_NEW, VOTERS_OUTGOING };

static uint32_t voters_count(const struct raft *r, enum voter_set set)
{
	const struct raft_members *now = raft_members_now(r);
	return set == VOTERS_OUTGOING ? now->outgoing_count : now->voters_count;
}

/* Returns the highest of `values` that a majority of the new, or the outgoing, voters reaches. */
static uint64_t majority_value(const struct raft *r, const uint64_t *values, enum voter_set set)
{
	uint64_t of[RAFT_MEMBERS_MAX];
	uint32_t count = 0;
	for (uint32_t i = 0; i < r->members_count; i++)
		if (set == VOTERS_OUTGOING ? r->members[i].outgoing : r->members[i].voter)
			of[count++] = values[i];
	ASSERT(count == voters_count(r, set));
	return count > 0 ? quorum_reached(of, count) : 0;
}

uint64_t configuration_reached(const struct raft *r, const uint64_t *values)
{
	uint64_t reached = majority_value(r, values, VOTERS_NEW);
	if (!members_joint(raft_members_now(r)))
		return reached;
	uint64_t outgoing = majority_value(r, values, VOTERS_OUTGOING);
	return outgoing < reached ? outgoing : reached;
}

bool configuration_majority_with(const struct raft *r, const struct progress *p)
{
	uint64_t agrees[MEMBER_SLOTS_MAX];
	for (uint32_t i = 0; i < r->members_count; i++)
		agrees[i] = i == r->self || &r->members[i] == p;
	return configuration_reached(r, agrees) != 0;
}

/* Counts the votes of the new voters, or of the outgoing ones. */
static enum quorum_outcome outcome_of(const struct raft *r, enum voter_set set)
{
	enum quorum_vote of[RAFT_MEMBERS_MAX];
	uint32_t count = 0;
	for (uint32_t i = 0; i < r->members_count; i++)
		if (set == VOTERS_OUTGOING ? r->members[i].outgoing : r->members[i].voter)
			of[count++] = r->members[i].vote;
	ASSERT(count == voters_count(r, set));
	return quorum_count_votes(of, count);
}

enum quorum_outcome configuration_outcome(const struct raft *r)
{
	enum quorum_outcome outcome = outcome_of(r, VOTERS_NEW);
	if (!members_joint(raft_members_now(r)) || outcome == QUORUM_LOST)
		return outcome;
	enum quorum_outcome outgoing = outcome_of(r, VOTERS_OUTGOING);
	return outgoing == QUORUM_WON ? outcome : outgoing;
}

bool configuration_eligible(const struct raft *r)
{
	for (size_t i = 0; i < r->configurations_count; i++)
		if (members_has_voter(&r->configurations[i].members, r->id))
			return true;
	return false;
}

/* --- Changing the membership --- */

void configuration_append(struct raft *r, const struct raft_members *m)
{
	struct writer w = {0};
	ASSERT(r->role == RAFT_LEADER);
	ASSERT(m->voters_count > 0);
	/* Only one change is under way at a time (4.1). */
	ASSERT(configuration_committed(r));
	raft_members_encode(&w, m);
	log_view_append(&r->log, r->term, RAFT_ENTRY_CONFIG, w.data, (uint32_t)w.size);
	r->uncommitted_bytes += w.size;
	writer_free(&w);
	configuration_push(r, r->log.last, m);
	r->flush = true;
}

bool configuration_committed(const struct raft *r)
{
	return configuration_index(r) <= r->commit;
}

bool configuration_committed_by(const struct raft *r, uint64_t index)
{
	return configuration_index(r) <= least(r->commit, index);
}

/* Once a joint configuration is committed, appends the final one, without the outgoing voters. */
void configuration_leave_joint(struct raft *r)
{
	const struct raft_members *now = raft_members_now(r);
	if (!members_joint(now) || configuration_index(r) > r->commit)
		return;
	struct raft_members next = *now;
	next.outgoing_count = 0;
	configuration_append(r, &next);
}

bool configuration_left_out(const struct raft *r)
{
	return !core_is_voter(r) && configuration_index(r) <= r->commit;
}

static bool caught_up(const struct raft *r, const struct progress *p)
{
	/* A member that has just handed its vote over never acknowledges that (raft_leave). */
	if (core_only_voter(r) && p->match < configuration_index(r))
		return false;
	return catch_up_is_done(r, p);
}

/* Returns true if the proposed configuration `next` promotes a learner that has not caught up with
 * the log. */
static bool promotes_a_laggard(struct raft *r, const struct raft_members *next)
{
	const struct raft_members *now = raft_members_now(r);
	for (uint32_t i = 0; i < next->voters_count; i++)
		if (members_has_learner(now, next->voters[i]) &&
		    !caught_up(r, core_member(r, next->voters[i])))
			return true;
	return false;
}

int raft_change(struct raft *r, const struct raft_members *next)
{
	const struct raft_members *now = raft_members_now(r);
	if (r->role != RAFT_LEADER || r->transfer_to || !core_term_committed(r))
		return -EAGAIN;
	if (members_joint(now) || configuration_index(r) > r->commit)
		return -EBUSY;
	if (members_joint(next) || !members_valid(next) || next->voters_count == 0 ||
	    members_same(now, next))
		return -EINVAL;
	struct raft_members joined = *next;
	/* Before one voter commits alone, the other's disk must say so (raft_may_go_alone). */
	const bool hands_over =
		now->voters_count == 2 && now->learners_count == 0 && next->voters_count == 1;
	if (members_voters_changed(now, next) > 1 || hands_over) {
		memcpy(joined.outgoing, now->voters, sizeof(joined.outgoing));
		joined.outgoing_count = now->voters_count; /* Use a joint configuration. */
	}
	if (!members_valid(&joined))
		return -EINVAL;
	if (promotes_a_laggard(r, next))
		return -ESTALE;
	if (core_log_full(r, RAFT_CONTEXT_BYTES_MAX))
		return -ENOBUFS;
	configuration_append(r, &joined);
	return 0;
}

/* --- Pairs --- */

bool raft_is_only_voter(const struct raft *r)
{
	return core_only_voter(r);
}

/* Returns true if this member of a pair may make itself the only voter. It must be a voter in every
 * configuration that may be in force, because uncommitted ones may yet be lost. */
bool raft_may_go_alone(const struct raft *r)
{
	uint64_t ids[3 * RAFT_MEMBERS_MAX];
	for (size_t i = 0; i < r->configurations_count; i++) {
		const struct raft_members *m = &r->configurations[i].members;
		if (members_ids(m, ids) != 2 || !members_has_new_voter(m, r->id))
			return false;
	}
	return true;
}

/* Makes this member of a pair the only voter, by appending `next` in a new term without consensus.
 * The other member cannot have led in that term, because that takes this member's vote. An ordinary
 * election follows, which waits for this entry's sync and for the end of read leases. */
void raft_go_alone(struct raft *r, const struct raft_members *next)
{
	struct writer w = {0};
	ASSERT(raft_may_go_alone(r));
	core_become_follower(r, r->term + 1, 0); /* First, as a leader has abandoned nothing. */
	core_drop_abandoned(r);
	r->vote = r->id;
	raft_members_encode(&w, next);
	log_view_append(&r->log, r->term, RAFT_ENTRY_CONFIG, w.data, (uint32_t)w.size);
	writer_free(&w);
	configuration_push(r, r->log.last, next);
	ASSERT(core_only_voter(r));
}

void raft_skip_terms(struct raft *r, uint64_t count)
{
	core_become_follower(r, r->term + count, 0);
}

/* Keeps this member from starting elections until raft_release. */
void raft_hold(struct raft *r)
{
	r->held = true;
}

void raft_release(struct raft *r)
{
	r->held = false;
}

/* Marks this member as stopping. Once it is a learner, it acknowledges no more appends. */
void raft_leave(struct raft *r)
{
	r->leaving = true;
}
