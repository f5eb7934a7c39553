/* membership.c: dispatches the frames and timers of the membership state machine.
 *
 * These are the payloads of PEER_MEMBERS. Integers are little-endian, and `bytes` is a u32
 * length followed by the data.
 *
 *   gossip    u8 1, u8 committed (0 or 1), bytes an encoded struct raft_members
 *   request   u8 2, u64 number, u8 begun (0 or 1), u64 challenge, a request (member_request.c)
 *   result    u8 3, u64 number, u32 error (0 or a negative errno), bytes why
 *   challenge u8 4, u64 number, u64 challenge
 *
 * The leader executes a request only if it echoes the challenge. This nonce depends on the
 * leader's boot, the sender, the request number and the configuration. So a recorded request
 * can't be replayed.
 *
 * Gossip is accepted from unknown nodes, because a member that was away does not know the
 * members added since. Gossip that is older than the known configuration is ignored. The other
 * payloads are accepted only from members. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/members/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct membership *membership_new(struct identity *identity, uint32_t election_ms, uint64_t salt,
				  const struct membership_callbacks *callbacks)
{
	struct membership *m = xcalloc(1, sizeof(*m));
	m->identity = identity;
	m->callbacks = *callbacks;
	m->election_ns = election_ms * MS;
	m->salt = salt;
	m->number = salt;
	m->judge.again_ns = 2 * m->election_ns;
	join_begin(&m->join, identity->first, identity->first_count, identity->name,
		   identity->incarnation, identity->origin);
	m->join.needs_slot = identity->lost || identity->existing;
	return m;
}

void membership_free(struct membership *m)
{
	if (!m)
		return;
	membership_end_requests(m, -ESHUTDOWN, "the node is stopping");
	writer_free(&m->payload);
	writer_free(&m->context);
	free(m);
}

/* Sets `out` to the members of cluster=, or to none if this node was admitted by a leader. */
void membership_initial(const struct identity *identity, struct members *out)
{
	if (identity->id == members_initial_id(identity->name) && identity->admitted == 0)
		members_initial(identity->first, identity->first_count, out);
	else
		*out = (struct members){0};
}

bool membership_is_committed(const struct membership *m)
{
	return m->now.raft.outgoing_count == 0 && m->committed.raft.outgoing_count == 0 &&
	       m->committed.version == m->now.version;
}

int membership_propose(struct membership *m, const struct members *next)
{
	ASSERT(next->version == m->now.version + 1);
	struct raft_members raft = members_raft(next, &m->context);
	return raft_change(m->raft, &raft);
}

/* --- inputs --- */

void membership_start(struct membership *m, struct raft *raft, const struct raft_members *committed)
{
	struct members t;
	ASSERT(m->identity->id != 0);
	m->raft = raft;
	m->leader_ns = m->now_ns;
	if (members_decode(committed, &t) == 0)
		m->committed = t;
	membership_changed(m, raft_members_now(raft));
	membership_hold(m);
	membership_learn_addresses(m, &m->committed);
}

void membership_changed(struct membership *m, const struct raft_members *in_force)
{
	struct members t;
	if (members_decode(in_force, &t) < 0)
		t = (struct members){.raft = *in_force};
	for (uint32_t i = 0; i < m->now.count; i++)
		if (members_find(&m->now, m->now.table[i].id) &&
		    !members_find(&t, m->now.table[i].id))
			membership_note_departed(m, &m->now.table[i]);
	m->now = t;
	m->gossip_ns = m->now_ns;
	membership_set_links(m);
	membership_roster_changed(m);
}

void membership_committed(struct membership *m, const struct raft_members *committed)
{
	struct members t;
	if (members_decode(committed, &t) == 0)
		m->committed = t;
	membership_learn_addresses(m, &m->committed);
	membership_roster_changed(m);
}

void membership_frame(struct membership *m, const struct peer_frame *f)
{
	struct reader r = reader_over(f->payload.data, f->payload.size);
	struct join_request asked;
	struct join_answer answered;
	if (f->kind == PEER_JOIN) {
		if (join_request_decode(f->payload, &asked) == 0)
			membership_handle_join(m, &asked);
		else if (join_answer_decode(f->payload, &answered) == 0)
			membership_handle_answer(m, &answered, f->epoch);
		return;
	}
	uint8_t what = reader_u8(&r);
	if (what == GOSSIP) {
		uint8_t committed = reader_u8(&r);
		struct span bytes = reader_bytes(&r, RAFT_ENTRY_BYTES_MAX);
		if (reader_done(&r) && committed <= 1)
			membership_handle_gossip(m, committed == 1, bytes);
	} else if (what == REQUEST && f->known) {
		membership_handle_request(m, f->from, &r);
	} else if (what == RESULT && f->known) {
		membership_handle_result(m, &r);
	} else if (what == CHALLENGE && f->known) {
		membership_handle_challenge(m, &r);
	}
}

/* Proposes at most one due change (a learner's promotion, or a new address), and gossips. */
static void tick_leader(struct membership *m, const struct raft_status *status)
{
	const struct member *self = members_find(&m->now, m->identity->id);
	struct members next;
	const struct raft_status usable = membership_usable(m, status);
	bool due = membership_is_committed(m) && members_next_promotion(&m->now, &usable, &next);
	/* A node that started alone has no address in the table until it listens on one. */
	if (!due && membership_is_committed(m) && self && !self->who.address[0] &&
	    m->identity->address[0])
		due = members_locate(&m->now, self->id, m->identity->address, &next) == 0;
	if (!due && membership_is_committed(m))
		due = membership_renumber_due(m, status, &next);
	if (due)
		membership_propose(m, &next);
	if (m->now_ns >= m->gossip_ns) {
		membership_gossip(m);
		membership_probe_silent(m, status);
	}
}

/* Runs when this node has had no leader for a while. It checks whether the node is still a
 * member, and gossips the configuration so that all voters know each other. */
static void tick_leaderless(struct membership *m)
{
	if (m->now_ns >= m->ask_ns) {
		membership_ask_all(m);
		m->ask_ns = m->now_ns + ASK_NS;
	}
	if (m->now_ns >= m->gossip_ns && m->now.count > 0 && !m->removed)
		membership_gossip(m);
}

static void tick_member(struct membership *m)
{
	struct raft_status status;
	membership_hold(m);
	raft_status(m->raft, &status);
	membership_record_roster(m, &status);
	if (status.leader != 0) {
		m->leader_ns = m->now_ns;
		/* Hearing from a leader shows that this node is a member, so clear the `removed`
		 * flag. The flag stays if this node's own Raft configuration lacks it, or if other
		 * nodes have reported a newer configuration. */
		m->removed &= !members_find(&m->now, m->identity->id) ||
			      m->gossiped.version > m->now.version;
	}
	if (status.role != RAFT_LEADER)
		m->stray.name[0] = '\0';
	/* Members that have lost their data must hear at once how far this one has come. */
	if (status.role == RAFT_LEADER)
		tick_leader(m, &status);
	else if (m->now_ns - m->leader_ns >= 2 * m->election_ns || membership_has_lost_quorum(m))
		tick_leaderless(m);
	membership_run_requests(m, &status);
	membership_follow_address(m);
}

void membership_tick(struct membership *m, int64_t now_ns)
{
	m->now_ns = now_ns;
	if (m->began_ns == 0) {
		m->began_ns = m->leader_ns = m->lively_ns = now_ns;
		/* Announce all members in cluster= now. A new node contacts them all, and the
		 * transport allows only a few connections to unknown nodes. */
		membership_set_links(m);
	}
	if (m->identity->id == 0) {
		membership_tick_fresh(m);
		membership_run_requests(m, NULL);
	} else if (m->raft) {
		tick_member(m);
	}
}

int64_t membership_deadline_ns(const struct membership *m)
{
	if (m->ops)
		return m->now_ns + RESEND_NS / 4;
	if (m->identity->id == 0)
		return m->ask_ns;
	return m->now_ns + ASK_NS;
}

const struct members *membership_now(const struct membership *m)
{
	return &m->now;
}

bool membership_may_bootstrap(const struct membership *m)
{
	return m->identity->id == 0 && !join_heard_cluster(&m->join);
}

bool membership_has_founded(const struct membership *m)
{
	return identity_is_initial(m->identity) && !join_heard_cluster(&m->join);
}

bool membership_is_removed(const struct membership *m)
{
	return m->removed;
}

/* Returns true if a member with a new id has taken over this node's name and address. */
bool membership_is_replaced(const struct membership *m)
{
	if (!m->removed)
		return false;
	const struct member *self = members_find(&m->now, m->identity->id);
	const struct member *successor = members_named(&m->gossiped, m->identity->name);
	return self && successor && successor->id != self->id && successor->added == self->added &&
	       strcmp(successor->who.address, self->who.address) == 0;
}
