/* read_poll.c: lets a follower confirm its reads in one round trip, although it and the leader are
 * no majority. raft/core/DESIGN.md explains why this is safe.
 *
 * 1. The follower asks the leader for its commit index, and polls other voters at the same time.
 * 2. Each voter that is still in this term echoes the id of the read.
 * 3. With the echoes of a majority, the leader's commit index is a read index.
 *
 * To save messages, it polls only the "chosen" voters, which answered the last full poll first. */
#include "raft/core/core.h"

/* A follower that reads chooses the fastest voters again after this time. */
#define CHOICE_MS 1000

/* --- The side of the leader and the voters --- */

/* Answers a follower that polls (m->commit is not 0) with the commit index. Returns false if that
 * index or the follower's configuration may be stale. */
bool read_poll_answer_as_leader(struct raft *r, const struct raft_message *m)
{
	bool knows_all_commits = core_term_committed(r) && early_commit_bound(r) == r->commit;
	if (m->commit == 0 || !knows_all_commits || !configuration_committed_by(r, m->commit))
		return false;
	core_send(r, (struct raft_message){.type = RAFT_POLL_REPLY,
					   .to = m->from,
					   .round = m->round,
					   .log_index = r->commit});
	return true;
}

void read_poll_answer(struct raft *r, const struct raft_message *m)
{
	core_send(r,
		  (struct raft_message){.type = RAFT_POLL_REPLY, .to = m->from, .round = m->round});
}

/* --- The follower's side --- */

/* Returns true if this member, the leader and the chosen voters are a majority. */
static bool enough_chosen(const struct raft *r)
{
	uint64_t counts[MEMBER_SLOTS_MAX];
	for (uint32_t i = 0; i < r->members_count; i++)
		counts[i] =
			i == r->self || r->members[i].id == r->leader || r->members[i].poll_chosen;
	return configuration_reached(r, counts) != 0;
}

static void drop_choice(struct raft *r)
{
	for (uint32_t i = 0; i < r->members_count; i++)
		r->members[i].poll_chosen = false;
}

void read_poll_reset(struct raft *r)
{
	r->poll = (struct read_poll){0};
	for (uint32_t i = 0; i < r->members_count; i++)
		r->members[i].poll_echoed = 0;
	drop_choice(r);
}

/* Polls the chosen voters, or periodically all. Returns true if a majority should answer. */
bool read_poll_send(struct raft *r)
{
	const struct progress *leader = core_member(r, r->leader);
	if (!leader || !configuration_committed(r) || configuration_majority_with(r, leader))
		return false;
	const bool enough = enough_chosen(r), all = r->now_ms >= r->poll.choice_due_ms;
	for (uint32_t i = 0; i < r->members_count; i++) {
		const struct progress *p = &r->members[i];
		bool wanted = all || (enough && p->poll_chosen);
		if (wanted && (p->voter || p->outgoing) && i != r->self && p != leader)
			core_send(r, (struct raft_message){.type = RAFT_POLL,
							   .to = p->id,
							   .round = r->read_last});
	}
	if (all) {
		drop_choice(r);
		r->poll.choice_read_id = r->read_last;
		r->poll.choice_due_ms = r->now_ms + CHOICE_MS;
	}
	return enough;
}

void read_poll_overdue(struct raft *r)
{
	/* If even the leader has not answered, a round would be no quicker. */
	if (r->poll.read_id > r->read_done)
		drop_choice(r);
}

/* Returns the id of the newest read that a majority has echoed. */
static uint64_t echoed_by_majority(const struct raft *r)
{
	uint64_t echoed[MEMBER_SLOTS_MAX];
	for (uint32_t i = 0; i < r->members_count; i++)
		echoed[i] = i == r->self ? r->read_last : r->members[i].poll_echoed;
	return configuration_reached(r, echoed);
}

void read_poll_handle_reply(struct raft *r, struct progress *p, const struct raft_message *m)
{
	if (r->role != RAFT_FOLLOWER || m->round <= r->read_done || m->round > r->read_last)
		return;
	p->poll_echoed = greatest(p->poll_echoed, m->round);
	if (p->id != r->leader) {
		p->poll_chosen |= m->round >= r->poll.choice_read_id && !enough_chosen(r);
	} else if (m->log_index != 0 && m->round > r->poll.read_id) {
		r->poll.read_id = m->round; /* Only the leader's echo has a commit index. */
		r->poll.index = m->log_index;
	}
	if (configuration_committed_by(r, r->poll.index))
		core_read_answered(r, least(echoed_by_majority(r), r->poll.read_id), r->poll.index);
}
