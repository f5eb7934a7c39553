/* election.c: roles, pre-votes, votes, election timers and leadership transfer. Numbers like 9.6
 * cite the Raft thesis. While a read lease lasts, voters have "promised" not to vote. `leader_gone`
 * is set from the exit of the leader's process until the early pre-vote that follows has ended. */
#include "base/assertion.h"
#include "raft/core/core.h"

#include <errno.h>

/* All followers notice a leader's exit together, so they campaign this far apart, ordered by id. */
#define STAGGER_MS 10

/* Returns the next number of the splitmix64 generator (Steele, Lea, Flood 2014). */
static uint64_t next_random(struct raft *r)
{
	uint64_t z = r->random += 0x9e3779b97f4a7c15u;
	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
	return z ^ (z >> 31);
}

void core_reset_election(struct raft *r)
{
	r->timeout_ms = r->election_ms + next_random(r) % r->election_ms;
	r->election_due_ms = r->now_ms + r->timeout_ms;
}

/* Switches the role, and resets the votes, the election timer and the reads in progress. */
static void enter_role(struct raft *r, enum raft_role role, uint64_t leader)
{
	ASSERT((role == RAFT_LEADER) == (leader == r->id));
	if (r->role == RAFT_LEADER)
		r->deposed_ms = r->now_ms;
	r->leader_gone &= r->role == RAFT_FOLLOWER && role == RAFT_PRECANDIDATE;
	r->role = role;
	r->leader = leader;
	core_note_leader(r);
	r->transfer_to = 0;
	r->leader_stored = 0;
	r->heartbeat_wanted = false;
	for (uint32_t i = 0; i < r->members_count; i++)
		r->members[i].vote = VOTE_NONE;
	core_reset_election(r);
	core_read_reset(r);
}

void core_become_follower(struct raft *r, uint64_t term, uint64_t leader)
{
	ASSERT(term >= r->term);
	if (term > r->term) {
		r->term = term;
		r->vote = 0;
		r->hard_changed = true;
	}
	r->transfer_campaign = false;
	enter_role(r, RAFT_FOLLOWER, leader);
}

bool core_hears_leader(const struct raft *r)
{
	return r->role == RAFT_LEADER ||
	       (r->leader != 0 && !r->leader_gone && r->now_ms - r->heard_ms < r->election_ms);
}

static bool own_vote_stored(const struct raft *r)
{
	return r->durable_term == r->term && r->durable_vote == r->id;
}

/* Returns the interval at which a candidate repeats its vote requests. Voters drop these requests
 * while a read lease lasts, so a long interval would delay a leadership transfer. */
static uint32_t resend_ms(const struct raft *r)
{
	return r->heartbeat_ms < RAFT_PROMISE_MS / 5 ? r->heartbeat_ms : RAFT_PROMISE_MS / 5;
}

/* Sends a vote or pre-vote request to each voter that has not answered yet. */
static void ask_votes(struct raft *r)
{
	ASSERT(r->role == RAFT_PRECANDIDATE || r->role == RAFT_CANDIDATE);
	bool pre = r->role == RAFT_PRECANDIDATE;
	struct raft_message m = {
		.type = pre ? RAFT_PREVOTE : RAFT_VOTE,
		.transfer = r->transfer_campaign,
		.term = pre ? r->term + 1 : r->term,
		.log_index = r->log.last,
		.log_term = log_view_last_term(&r->log),
	};
	for (uint32_t i = 0; i < r->members_count; i++) {
		const struct progress *p = &r->members[i];
		if (i == r->self || !(p->voter || p->outgoing) || p->vote != VOTE_NONE)
			continue;
		m.to = p->id;
		core_send(r, m);
	}
	r->resend_due_ms = r->now_ms + resend_ms(r);
}

/* Why an election starts: no leader is heard, or the leader hands over (RAFT_TIMEOUT_NOW). */
enum campaign_type { CAMPAIGN_ELECTION, CAMPAIGN_TRANSFER };

/* Starts an election in a new term. The node's own vote counts only once it is durable. */
static void become_candidate(struct raft *r, enum campaign_type cause)
{
	ASSERT(r->role != RAFT_LEADER);
	enter_role(r, RAFT_CANDIDATE, 0);
	r->transfer_campaign = cause == CAMPAIGN_TRANSFER;
	/* Allow extra time, because voters may withhold their votes until read leases expire. */
	if (r->transfer_campaign)
		r->election_due_ms += RAFT_PROMISE_MS;
	r->counters.elections++;
	r->term++;
	r->vote = r->id;
	r->hard_changed = true;
	ask_votes(r);
}

/* Starts a pre-vote (9.6): asks whether it could win, without raising the term. */
static void become_precandidate(struct raft *r)
{
	enter_role(r, RAFT_PRECANDIDATE, 0);
	r->transfer_campaign = false;
	r->members[r->self].vote = VOTE_GRANTED;
	ask_votes(r);
}

static void become_leader(struct raft *r)
{
	ASSERT(r->role == RAFT_CANDIDATE);
	ASSERT(r->vote == r->id);
	enter_role(r, RAFT_LEADER, r->id);
	r->transfer_campaign = false;
	core_begin_leading(r);
}

/* Acts on the votes so far. A won pre-vote starts the real election, and a lost one ends it. */
static void count_votes(struct raft *r)
{
	enum quorum_outcome outcome = configuration_outcome(r);
	if (outcome == QUORUM_LOST)
		core_become_follower(r, r->term, 0);
	else if (outcome == QUORUM_WON && r->role == RAFT_PRECANDIDATE)
		become_candidate(r, CAMPAIGN_ELECTION);
	else if (outcome == QUORUM_WON)
		become_leader(r);
}

/* Counts a candidate's own vote, once that is durable and no promise not to vote remains. */
void core_vote_stored(struct raft *r)
{
	if (r->role != RAFT_CANDIDATE || !own_vote_stored(r) || core_promised(r) ||
	    r->members[r->self].vote == VOTE_GRANTED)
		return;
	r->members[r->self].vote = VOTE_GRANTED;
	count_votes(r);
}

static void campaign(struct raft *r)
{
	if (core_only_voter(r))
		become_candidate(r, CAMPAIGN_ELECTION);
	else
		become_precandidate(r);
}

/* Runs the timers of a non-leader: starts an election, or repeats unanswered vote requests. */
void core_election_tick(struct raft *r)
{
	bool immediately = core_only_voter(r) && r->role == RAFT_FOLLOWER;
	if (!configuration_eligible(r) || r->held) {
		/* After raft_hold, or as a learner, it only forgets a silent leader. */
		if (r->now_ms >= r->election_due_ms)
			core_become_follower(r, r->term, 0);
		return;
	}
	if (r->now_ms >= r->election_due_ms || immediately) {
		/* A candidate does not start another term while its own vote is not yet durable. */
		if (r->role == RAFT_CANDIDATE && !own_vote_stored(r))
			core_reset_election(r);
		else
			campaign(r);
	} else if (r->role != RAFT_FOLLOWER && r->now_ms >= r->resend_due_ms) {
		if (r->role == RAFT_PRECANDIDATE || own_vote_stored(r))
			ask_votes(r);
		else
			r->resend_due_ms = r->now_ms + resend_ms(r);
	}
}

static bool may_vote(const struct raft *r, const struct raft_message *m)
{
	if (m->type == RAFT_PREVOTE && m->term > r->term)
		return true;
	return r->vote == m->from || (r->vote == 0 && r->leader == 0);
}

/* Compares the candidate's log with this member's (3.6.1). The log with the later last term is more
 * up to date. With equal terms, the longer log is. */
static bool up_to_date(const struct raft *r, const struct raft_message *m)
{
	uint64_t last_term = log_view_last_term(&r->log);
	return m->log_term > last_term || (m->log_term == last_term && m->log_index >= r->log.last);
}

/* Returns true if this member leaves the early election to the sender of a pre-vote that it grants,
 * to avoid a split vote. Later elections don't yield, because that sender may be unable to win. */
static bool yields_to(const struct raft *r, const struct raft_message *m)
{
	return r->leader_gone &&
	       (r->role == RAFT_FOLLOWER || m->log_index > r->log.last || m->from < r->id);
}

/* Answers a vote request, even if the candidate is unknown or this member is no voter. Either
 * side's configuration may be out of date. The candidate counts only its own voters (4.1), as in
 * etcd-io/raft. */
void core_handle_vote(struct raft *r, const struct raft_message *m)
{
	bool has_configuration = raft_members_now(r)->voters_count > 0;
	bool granted = has_configuration && may_vote(r, m) && up_to_date(r, m);
	/* This member has promised not to vote while read leases last. So it drops the vote request
	 * for now, and the candidate repeats it. The promise will expire: this member has moved to
	 * the candidate's term, so the old leader cannot renew it. */
	if (granted && m->type == RAFT_VOTE && core_promised(r)) {
		/* Postpone this member's own election, which would disrupt the transfer. */
		if (m->transfer)
			r->election_due_ms = r->now_ms + r->timeout_ms;
		return;
	}
	struct raft_message reply = {
		.type = m->type == RAFT_PREVOTE ? RAFT_PREVOTE_REPLY : RAFT_VOTE_REPLY,
		.to = m->from,
		.reject = !granted,
		.term = granted ? m->term : r->term,
	};
	if (granted && m->type == RAFT_PREVOTE && yields_to(r, m))
		core_become_follower(r, r->term, 0);
	if (granted && m->type == RAFT_VOTE) {
		ASSERT(m->term == r->term);
		ASSERT(r->vote == 0 || r->vote == m->from);
		r->election_due_ms = r->now_ms + r->timeout_ms;
		r->hard_changed |= r->vote != m->from;
		r->vote = m->from;
	}
	core_send(r, reply);
}

void core_handle_vote_reply(struct raft *r, struct progress *p, const struct raft_message *m)
{
	bool pre = m->type == RAFT_PREVOTE_REPLY;
	if (r->role != (pre ? RAFT_PRECANDIDATE : RAFT_CANDIDATE))
		return;
	/* A granted pre-vote carries the next term. All other vote replies must carry the
	 * current term. */
	if (m->term != (pre && !m->reject ? r->term + 1 : r->term) || p->vote != VOTE_NONE)
		return;
	p->vote = m->reject ? VOTE_REJECTED : VOTE_GRANTED;
	count_votes(r);
}

void core_handle_timeout_now(struct raft *r)
{
	if ((r->role == RAFT_FOLLOWER || r->role == RAFT_PRECANDIDATE) &&
	    configuration_eligible(r) && !r->held)
		become_candidate(r, CAMPAIGN_TRANSFER);
}

void core_transfer_if_ready(struct raft *r, const struct progress *p)
{
	if (r->transfer_to == p->id && p->match == r->log.last)
		core_send(r, (struct raft_message){.type = RAFT_TIMEOUT_NOW, .to = p->id});
}

/* Returns the live voter with the longest matching log, or NULL if no other voter is live. */
static struct progress *best_transferee(struct raft *r)
{
	struct progress *best = NULL;
	for (uint32_t i = 0; i < r->members_count; i++) {
		struct progress *p = &r->members[i];
		if (i == r->self || !p->voter || !core_replied_recently(r, p))
			continue;
		if (!best || p->match > best->match)
			best = p;
	}
	return best;
}

/* Starts to hand leadership to the voter `to`, or to the most up-to-date one if `to` is 0. */
int raft_transfer(struct raft *r, uint64_t to)
{
	if (r->role != RAFT_LEADER)
		return -EAGAIN;
	struct progress *p = to ? core_member(r, to) : best_transferee(r);
	if (!p || !p->voter || p->id == r->id)
		return -ENOENT;
	r->transfer_to = p->id;
	r->transfer_due_ms = r->now_ms + r->election_ms;
	/* Send a heartbeat now, because the reply of the designated new leader shows which entries
	 * it lacks. */
	r->heartbeat_wanted = r->flush = true;
	core_transfer_if_ready(r, p);
	return 0;
}

/* A leader that is no longer a voter tells its successor to campaign now. So the cluster does
 * not wait for an election timeout (4.2.2). */
void core_retire(struct raft *r)
{
	const struct progress *p = best_transferee(r);
	if (p)
		core_send(r, (struct raft_message){.type = RAFT_TIMEOUT_NOW, .to = p->id});
	core_become_follower(r, r->term, 0);
}

void raft_leader_gone(struct raft *r)
{
	uint64_t due_ms = r->now_ms;

	if (r->role != RAFT_FOLLOWER || r->leader == 0)
		return;
	for (uint32_t i = 0; i < r->members_count; i++)
		if (r->members[i].voter && r->members[i].id != r->leader &&
		    r->members[i].id <= r->id)
			due_ms += STAGGER_MS;
	r->leader_gone = true;
	r->election_due_ms = least(r->election_due_ms, due_ms);
}

void raft_step_down(struct raft *r)
{
	if (r->role == RAFT_LEADER)
		core_become_follower(r, r->term, 0);
}
