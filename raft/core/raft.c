/* raft.c: creates a member, dispatches its messages, and reports its status. Numbers like 4.1 cite
 * the Raft thesis. A "pair" is a cluster of two members. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "raft/core/core.h"

#include <errno.h>
#include <stdlib.h>

/* A member drops messages whose term is too far ahead, and doubles the allowed distance while it
 * has no leader. This constant caps the doublings, so one message raises the term by at most
 * 2^60. */
#define TERM_DOUBLINGS_MAX 28u

static bool config_valid(const struct raft_config *c)
{
	if (c->id == 0 || !c->members || !members_valid(c->members))
		return false;
	if (c->heartbeat_ms == 0 || c->heartbeat_ms >= c->election_ms || c->inflight_max == 0)
		return false;
	if (c->log_first == 0 || (c->log_first == 1 && c->log_base_term != 0) ||
	    c->log_base_term > c->hard.term)
		return false;
	return c->applied >= c->log_first - 1;
}

int raft_new(const struct raft_config *config, struct raft **out)
{
	if (!config_valid(config))
		return -EINVAL;
	struct raft *r = xcalloc(1, sizeof(*r));
	r->id = config->id;
	r->election_ms = config->election_ms;
	r->heartbeat_ms = config->heartbeat_ms;
	r->pace_ms = config->pace_ms;
	r->abandon_ms = config->abandon_ms;
	r->inflight_max = config->inflight_max;
	r->cache_bytes_max = config->cache_bytes_max;
	r->uncommitted_bytes_max = config->uncommitted_bytes_max;
	r->random = config->seed;
	r->now_ms = config->now_ms;
	r->term = r->durable_term = config->hard.term;
	r->vote = r->durable_vote = config->hard.vote;
	r->commit_hint = r->saved_commit =
		config->hard.commit > config->applied ? config->hard.commit : config->applied;
	r->applied = config->applied;
	r->read_last = r->read_done = r->read_asked = r->read_id_base = config->read_id_base;
	/* Do not vote yet: before a restart, this member may have promised so for a read lease. */
	core_promise(r);
	log_view_init(&r->log, config->log_first, config->log_base_term);
	r->commit = r->listed = r->stored = r->log.last; /* raft_restore loads the entries. */
	configuration_begin(r, config->applied, config->members);
	r->members_changed = false; /* The caller knows the first configuration. */
	core_reset_election(r);
	*out = r;
	return 0;
}

void raft_free(struct raft *r)
{
	if (!r)
		return;
	configuration_free(r);
	log_view_free(&r->log);
	core_queues_free(r);
	free(r->saves);
	free(r);
}

/* Loads the next entry of the durable log at startup. Returns -EINVAL if it does not fit there. */
int raft_restore(struct raft *r, const struct raft_entry *entry)
{
	struct raft_members members;
	bool config = entry->type == RAFT_ENTRY_CONFIG;
	ASSERT(r->save_number == 0);
	if (entry->index != r->log.last + 1 || entry->term < log_view_last_term(&r->log) ||
	    entry->term == 0 || entry->term > r->term || entry->type > RAFT_ENTRY_CONFIG)
		return -EINVAL;
	if (config && !configuration_decode(entry, &members))
		return -EINVAL;
	log_view_append(&r->log, entry->term, entry->type, entry->data, entry->size);
	r->listed = r->stored = r->log.last;
	if (r->commit_hint >= r->log.last)
		r->commit = r->log.last; /* It was committed before the restart. */
	if (config && entry->index > r->applied)
		configuration_push(r, entry->index, &members);
	configuration_settle(r);
	log_view_evict(&r->log, r->applied, r->cache_bytes_max);
	return 0;
}

/* Runs when a read lease or a promise not to vote has expired. Retries what it was blocking: the
 * leader's commit, or a candidate's vote for itself. */
static void retry_after_lease(struct raft *r)
{
	core_vote_stored(r);
	if (r->role == RAFT_LEADER && core_advance_commit(r))
		r->flush = true;
}

void raft_tick(struct raft *r, uint64_t now_ms)
{
	uint64_t slept_ms = now_ms > r->now_ms ? now_ms - r->now_ms : 0;
	bool lease_ends = now_ms >= core_lease_deadline_ms(r);
	r->now_ms += slept_ms;
	if (lease_ends)
		retry_after_lease(r);
	if (r->role == RAFT_LEADER)
		core_leader_tick(r, slept_ms);
	else
		core_election_tick(r);
	core_read_tick(r);
}

/* Returns when the next timer of this member's role expires. A leader's timers are for heartbeats,
 * batched messages (pace) and a transfer. Others have election and read retry (ask) timers. */
static uint64_t role_deadline_ms(const struct raft *r)
{
	const uint64_t hour_ms = 3600u * 1000;
	uint64_t due = r->now_ms + hour_ms;
	if (r->role == RAFT_LEADER) {
		if (r->members_count > 1)
			due = r->pace.holds ? least(r->pace.due_ms, r->heartbeat_due_ms)
					    : r->heartbeat_due_ms;
		return r->transfer_to ? least(due, r->transfer_due_ms) : due;
	}
	if (core_only_voter(r) && r->role == RAFT_FOLLOWER && !r->held)
		return r->now_ms; /* A sole voter campaigns immediately. */
	due = r->election_due_ms;
	if (r->role != RAFT_FOLLOWER)
		due = least(due, r->resend_due_ms); /* A candidate repeats its requests. */
	return r->asks_count > 0 ? least(due, r->ask_due_ms) : due;
}

uint64_t raft_deadline_ms(const struct raft *r)
{
	return r->role == RAFT_FOLLOWER ? role_deadline_ms(r)
					: least(role_deadline_ms(r), core_lease_deadline_ms(r));
}

bool core_term_committed(const struct raft *r)
{
	return log_view_term(&r->log, r->commit) == r->term;
}

struct progress *core_member(struct raft *r, uint64_t id)
{
	for (uint32_t i = 0; i < r->members_count; i++)
		if (r->members[i].id == id)
			return &r->members[i];
	return NULL;
}

bool core_is_voter(const struct raft *r)
{
	return r->members[r->self].voter || r->members[r->self].outgoing;
}

bool core_only_voter(const struct raft *r)
{
	for (uint32_t i = 0; i < r->members_count; i++)
		if (i != r->self && (r->members[i].voter || r->members[i].outgoing))
			return false;
	return core_is_voter(r);
}

bool core_replied_recently(const struct raft *r, const struct progress *p)
{
	return r->now_ms - p->heard_ms < r->election_ms;
}

/* Answers a request from an old term with the current term, so that a deposed leader steps down.
 * Replies from old terms are ignored. */
static void answer_stale(struct raft *r, const struct raft_message *m)
{
	if (m->type == RAFT_PREVOTE)
		core_send(r, (struct raft_message){
				     .type = RAFT_PREVOTE_REPLY, .to = m->from, .reject = true});
	else if (m->type == RAFT_VOTE)
		core_send(r, (struct raft_message){
				     .type = RAFT_VOTE_REPLY, .to = m->from, .reject = true});
	else if (m->type == RAFT_APPEND || m->type == RAFT_HEARTBEAT)
		core_send(r, (struct raft_message){.type = RAFT_HEARTBEAT_REPLY,
						   .to = m->from,
						   .log_index = r->log.last});
}

/* Moves this member to the message's term if that is newer. Returns false if the message must be
 * dropped. */
static bool adopt_term(struct raft *r, const struct raft_message *m)
{
	if (m->term < r->term) {
		answer_stale(r, m);
		return false;
	}
	if (m->term == r->term)
		return true;
	bool asks_vote = m->type == RAFT_PREVOTE || m->type == RAFT_VOTE;
	if (asks_vote && !m->transfer && core_hears_leader(r))
		return false; /* A candidate must not disrupt a live leader (4.2.3). */
	/* A pre-vote's term has not started yet, so it is not adopted. */
	if (m->type == RAFT_PREVOTE || (m->type == RAFT_PREVOTE_REPLY && !m->reject))
		return true;
	core_become_follower(r, m->term, 0);
	return true;
}

/* Handles a follower's message on the leader. Any of them may let a read lease be granted. */
static void step_leader(struct raft *r, struct progress *p, const struct raft_message *m)
{
	ASSERT(m->term == r->term);
	p->heard_ms = r->now_ms;
	if (m->type == RAFT_APPEND_REPLY)
		core_handle_append_reply(r, p, m);
	else if (m->type == RAFT_HEARTBEAT_REPLY)
		core_handle_heartbeat_reply(r, p, m);
	else if (m->type == RAFT_LEASE)
		core_handle_lease(r, p, m);
	else
		core_handle_read_index(r, p, m);
	core_lease_grant(r);
}

/* Returns true if this type of message is accepted even from a sender outside the configuration.
 * This member's configuration may be out of date (4.1). */
static bool accepted_from_nonmembers(const struct raft *r, const struct raft_message *m)
{
	switch (m->type) {
	case RAFT_PREVOTE:
	case RAFT_VOTE:
	case RAFT_APPEND:
	case RAFT_HEARTBEAT:
		return true;
	case RAFT_READ_INDEX_REPLY:
	case RAFT_TIMEOUT_NOW:
		return m->from == r->leader;
	default:
		return false;
	}
}

/* Returns the replication state of a message's sender, or NULL if the sender counts as unknown. A
 * removed member counts as known only on the leader, which still has to tell it of its removal.
 * Even there it is unknown if its term is higher, so that it cannot depose the leader. */
static struct progress *sender(struct raft *r, const struct raft_message *m)
{
	struct progress *p = core_member(r, m->from);
	return p && p->departing && (r->role != RAFT_LEADER || m->term > r->term) ? NULL : p;
}

/* Returns false for an implausibly high term. Terms never fall, so one corrupt value near the
 * maximum would end all elections. The allowed distance to this member's term doubles with each
 * election timeout without a leader, so a returning member can catch up. */
static bool term_plausible(const struct raft *r, uint64_t term)
{
	uint64_t timeouts = r->role == RAFT_LEADER ? 0 : (r->now_ms - r->heard_ms) / r->election_ms;
	uint64_t ahead_max = RAFT_TERMS_AHEAD << least(timeouts, TERM_DOUBLINGS_MAX);
	return term <= r->term || term - r->term <= ahead_max;
}

static bool index_plausible(const struct raft *r, uint64_t index)
{
	return index <= r->log.last || index - r->log.last <= RAFT_ENTRIES_AHEAD;
}

static bool message_plausible(const struct raft *r, const struct raft_message *m)
{
	return term_plausible(r, m->term) && index_plausible(r, m->log_index) &&
	       index_plausible(r, m->commit);
}

/* The entry point for every message from another member, called on the server's loop thread. It
 * checks the sender and the term before it dispatches, so the handlers need not. Nothing is sent or
 * written here: handlers only change state and queue effects for raft_ready. An invalid message is
 * dropped silently, which to Raft is the same as a lost one. */
void raft_step(struct raft *r, const struct raft_message *m)
{
	struct progress *p = sender(r, m);
	if (!message_plausible(r, m))
		return;
	/* If both members of a pair were made the only voter, their histories differ. */
	if ((m->type == RAFT_APPEND || m->type == RAFT_HEARTBEAT) && core_only_voter(r))
		return;
	if (m->from == 0 || m->from == r->id || m->to != r->id || m->term == 0 ||
	    (!p && !accepted_from_nonmembers(r, m)) || !adopt_term(r, m))
		return;
	switch ((enum raft_message_type)m->type) {
	case RAFT_PREVOTE:
	case RAFT_VOTE:
		core_handle_vote(r, m);
		break;
	case RAFT_PREVOTE_REPLY:
	case RAFT_VOTE_REPLY:
		core_handle_vote_reply(r, p, m);
		break;
	case RAFT_APPEND:
		core_handle_append(r, m);
		break;
	case RAFT_HEARTBEAT:
		core_handle_heartbeat(r, m);
		break;
	case RAFT_APPEND_REPLY:
	case RAFT_HEARTBEAT_REPLY:
	case RAFT_READ_INDEX:
	case RAFT_LEASE:
		if (r->role == RAFT_LEADER)
			step_leader(r, p, m);
		break;
	case RAFT_READ_INDEX_REPLY:
		core_read_answered(r, m->round, m->log_index);
		break;
	case RAFT_POLL:
		read_poll_answer(r, m);
		break;
	case RAFT_POLL_REPLY:
		read_poll_handle_reply(r, p, m);
		break;
	case RAFT_LEASE_REPLY:
		core_handle_lease_reply(r, m);
		break;
	case RAFT_TIMEOUT_NOW:
		core_handle_timeout_now(r);
		break;
	}
}

bool core_log_full(const struct raft *r, uint32_t size)
{
	if (r->uncommitted_bytes > 0 && r->uncommitted_bytes + size > r->uncommitted_bytes_max)
		return true;
	/* If the leader's disk is slower than the followers', committed entries pile up in memory
	 * until that disk has stored them. Proposals are refused when they take too much memory. */
	return r->log.bytes > r->cache_bytes_max + r->uncommitted_bytes_max;
}

int raft_propose(struct raft *r, const void *data, uint32_t size)
{
	if (r->role != RAFT_LEADER || r->transfer_to)
		return -EAGAIN;
	if (size > RAFT_ENTRY_BYTES_MAX)
		return -EMSGSIZE;
	if (core_log_full(r, size))
		return -ENOBUFS;
	log_view_append(&r->log, r->term, RAFT_ENTRY_COMMAND, data, size);
	r->uncommitted_bytes += size;
	r->flush = true;
	return 0;
}

void raft_trimmed(struct raft *r, uint64_t first)
{
	ASSERT(first <= raft_logged(r) + 1);
	log_view_trim(&r->log, first);
}

void core_note_leader(struct raft *r)
{
	if (r->leader == 0 || (r->leader == r->known_leader && r->term == r->known_term))
		return;
	r->known_leader = r->leader;
	r->known_term = r->term;
	r->counters.leader_changes++;
}

struct raft_counters raft_counters(const struct raft *r)
{
	return r->counters;
}

void raft_status(const struct raft *r, struct raft_status *out)
{
	*out = (struct raft_status){
		.id = r->id,
		.leader = r->leader,
		.term = r->term,
		.role = r->role,
		.commit = r->commit,
		.log_first = r->log.first,
		.log_last = r->log.last,
		.stored = r->stored,
		.everywhere = r->role == RAFT_LEADER ? core_stored_by_all(r) : r->stored_by_all,
		.learner = !core_is_voter(r),
		.joint = members_joint(raft_members_now(r)),
		.counters = r->counters,
	};
	bool leads = r->role == RAFT_LEADER;
	for (uint32_t i = 0; i < r->members_count; i++) {
		const struct progress *p = &r->members[i];
		if (!raft_members_has(raft_members_now(r), p->id))
			continue;
		ASSERT(out->members_count < RAFT_MEMBERS_MAX);
		out->members[out->members_count++] = (struct raft_progress){
			.id = p->id,
			.match = i == r->self ? r->stored
				 : leads      ? p->match
					      : 0,
			.recent = leads && (i == r->self || core_replied_recently(r, p)),
			.voter = p->voter || p->outgoing,
			.snapshot = leads && (p->state == PROGRESS_SNAPSHOT || p->snapshot_asked),
			.caught_up = leads && !p->voter && catch_up_is_done(r, p),
		};
	}
}

uint64_t raft_term_at(const struct raft *r, uint64_t index)
{
	return log_view_term(&r->log, index);
}

const char *raft_role_name(enum raft_role role)
{
	switch (role) {
	case RAFT_FOLLOWER:
		return "follower";
	case RAFT_PRECANDIDATE:
	case RAFT_CANDIDATE:
		return "candidate";
	case RAFT_LEADER:
		return "leader";
	}
	return "unknown";
}
