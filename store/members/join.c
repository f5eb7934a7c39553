/* join.c: sends and answers join requests, for nodes that need a member id or have no leader. An
 * initial member (from cluster=) derives its id from its name. Any other node is admitted by the
 * leader, and its id is its incarnation, the random ID of its data directory. A node that
 * `needs_slot` asks for that admission. */
#include "base/assertion.h"
#include "store/members/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* An answer to a node that is already a member needs no challenge nonce. This value in that field
 * says instead that the answer's configuration is committed. */
#define ANSWER_COMMITTED 1

static void send_join_answer(struct membership *m, const struct join_request *asked,
			     struct join_answer *a);

/* --- sending requests --- */

static void request_join_at(struct membership *m, const char *address, uint64_t id)
{
	if (address[0] && strcmp(address, m->identity->address) != 0)
		m->callbacks.send_to(m->callbacks.ctx, address, id, span_of_writer(&m->payload));
}

static void request_join_from(struct membership *m, const struct members *t)
{
	for (uint32_t i = 0; i < t->count; i++)
		request_join_at(m, membership_address_of(m, t->table[i].id, &t->table[i].who),
				t->table[i].id);
}

void membership_make_request(const struct membership *m, struct join_request *out)
{
	const struct identity *me = m->identity;
	struct raft_status status;
	join_make_request(&m->join, out);
	out->cluster_id = me->cluster_id;
	out->id = me->id;
	out->last = me->last;
	memcpy(out->data, me->data, sizeof(out->data));
	if (!m->raft)
		return;
	raft_status(m->raft, &status);
	out->last = (struct last_change){
		.cluster_id = me->cluster_id,
		.at = {raft_term_at(m->raft, status.log_last), status.log_last},
		.time_ns = LAST_CHANGE_UNKNOWN};
}

void membership_ask_all(struct membership *m)
{
	const struct identity *me = m->identity;
	const struct members *known = m->gossiped.version > m->now.version ? &m->gossiped : &m->now;
	struct join_request a;
	membership_make_request(m, &a);
	/* A member gets its answers where it listens now. A node without an id names the address
	 * under which it wants to be admitted. */
	const char *here = me->id && m->callbacks.listens_at
				   ? m->callbacks.listens_at(m->callbacks.ctx)
				   : NULL;
	if (here || me->moved)
		snprintf(a.who.address, sizeof(a.who.address), "%s", here ? here : me->address);
	writer_clear(&m->payload);
	join_request_encode(&a, &m->payload);
	request_join_from(m, known);
	request_join_at(m, m->elsewhere.who.address, m->elsewhere.id);
	m->elsewhere = (struct identity_peer){0};
	/* A match by name would not do, because a member's address may have changed. */
	for (uint32_t i = 0; i < me->first_count; i++)
		if (!members_has_address(known, me->first[i].address))
			request_join_at(m, me->first[i].address,
					members_initial_id(me->first[i].name));
	for (uint32_t i = 0; known->count == 0 && i < me->peers_count; i++)
		request_join_at(m, me->peers[i].who.address, me->peers[i].id);
}

static bool answers_are_due(const struct membership *m)
{
	return m->now_ns - m->began_ns >= m->election_ns / 2;
}

/* Writes this node's new identity to disk, and then starts to use it. After a failure nothing has
 * changed, and the next answer to a join request causes a retry. */
static void adopt_identity(struct membership *m, const struct identity *wanted)
{
	ASSERT(m->identity->id == 0);
	ASSERT(wanted->id != 0);
	ASSERT(wanted->cluster_id != 0);
	/* With this flag, identity_persist would succeed without writing DATA/node. */
	ASSERT(!wanted->notes.lost);
	m->persist_error = m->callbacks.keep(m->callbacks.ctx, wanted);
	if (m->persist_error < 0)
		return;
	*m->identity = *wanted;
	membership_set_links(m);
}

/* Adopts the ids that follow from cluster= and this node's name, and records the founders. */
static void become_initial_member(struct membership *m)
{
	struct identity wanted = *m->identity;
	wanted.cluster_id = wanted.origin;
	wanted.id = members_initial_id(wanted.name);
	wanted.unused = true;
	join_record_founders(&m->join, &wanted.notes);
	adopt_identity(m, &wanted);
}

/* Adopts the identity under which the leader has admitted this node, and records its peers. */
static void become_member(struct membership *m, const struct join_answer *a)
{
	struct identity wanted = *m->identity;
	wanted.cluster_id = a->cluster_id;
	wanted.id = wanted.incarnation;
	wanted.unused = true;
	wanted.lost = false;
	wanted.cluster_has_last_change = a->has_last_change;
	wanted.former_count = 0;
	/* Only initial members keep notes of who has used each name, and this node has a new id. */
	wanted.notes = (struct join_notes){0};
	wanted.admitted = m->gossiped.version;
	wanted.voting = VOTING_SHARED;
	wanted.forced = (struct force_marks){0};
	wanted.peers_count = 0;
	for (uint32_t i = 0; i < m->gossiped.count; i++) {
		const struct member *one = &m->gossiped.table[i];
		if (one->who.address[0] && one->id != wanted.id)
			wanted.peers[wanted.peers_count++] =
				(struct identity_peer){one->id, one->who};
	}
	adopt_identity(m, &wanted);
}

/* Returns the interval between a new node's first join requests. Every new node sends requests to
 * every other new node, so the interval grows with the square of the number of nodes. */
static int64_t initial_retry_ns(const struct membership *m)
{
	int64_t count = m->identity->first_count;
	return ASK_YOUNG_NS * (1 + count * count / 32);
}

/* Runs on a node without an id: makes it an initial member if it may be one, or asks again. */
void membership_tick_fresh(struct membership *m)
{
	if (join_decide(&m->join, answers_are_due(m)) == JOIN_INITIAL) {
		become_initial_member(m);
		return;
	}
	if (m->now_ns < m->ask_ns)
		return;
	membership_ask_all(m);
	m->ask_ns = m->now_ns + (m->now_ns - m->lively_ns < YOUNG_NS
					 ? initial_retry_ns(m)
					 : MAX(ASK_NS, initial_retry_ns(m)));
}

/* Learns the cluster's members from the answer to a join request, while this node has no member id.
 * Two clusters may answer, for example after a restore. Only a leader can admit this node, so the
 * cluster whose leader answers wins. */
static void learn_members(struct membership *m, const struct join_answer *a,
			  const struct members *t)
{
	bool leads = a->challenge != 0 || a->verdict == JOIN_GRANTED;
	if (m->gossiped.count > 0 && a->cluster_id != m->gossiped_cluster) {
		if (!leads)
			return;
		m->gossiped.count = 0;
	}
	m->gossiped_cluster = a->cluster_id;
	membership_learn(m, t);
}

/* Tells an empty node that was just added, and has answered the leader's probe, to wait for
 * admission. Its cluster= option may name only other empty nodes, with which it would otherwise
 * found a second cluster. Initial members know each other, and need no such message. */
static void invite_new_member(struct membership *m, const struct join_answer *a)
{
	const struct member *one = members_find(&m->now, a->asked);
	struct join_answer out = {.verdict = JOIN_WAIT,
				  .challenge = membership_challenge(m, a->incarnation)};
	struct join_request asked = {.incarnation = a->incarnation};
	if (!one || !membership_is_committed(m) || one->id == members_initial_id(one->who.name))
		return;
	if (a->cluster_id != 0 || strcmp(one->who.name, a->name) != 0)
		return;
	asked.who = one->who;
	send_join_answer(m, &asked, &out);
}

/* Handles the answer to a probe (probe.c) or a join request. A member learns the configuration from
 * it, and a new node may get its id. `epoch` is the sender's boot epoch. */
void membership_handle_answer(struct membership *m, const struct join_answer *a, uint64_t epoch)
{
	struct members t = {0};
	if (membership_note_probe(m, a, epoch)) {
		invite_new_member(m, a);
		return;
	}
	bool has_members = a->members.size > 0 && membership_read(a->members, &t) && t.count > 0;
	if (a->asked != m->identity->incarnation)
		return;
	if (m->identity->id != 0) {
		/* This node was removed from the cluster if the answering member has an equal or
		 * newer configuration that lacks this node. */
		if (has_members && a->cluster_id == m->identity->cluster_id &&
		    a->verdict == JOIN_STRANGER && t.version >= m->now.version &&
		    !members_find(&t, m->identity->id))
			m->removed = true;
		if (has_members && a->cluster_id == m->identity->cluster_id)
			membership_learn(m, &t);
		if (has_members && a->cluster_id == m->identity->cluster_id &&
		    a->challenge == ANSWER_COMMITTED)
			membership_learn_addresses(m, &t);
		return;
	}
	if (has_members)
		learn_members(m, a, &t);
	enum join_outcome outcome = join_receive(&m->join, a, answers_are_due(m));
	if (outcome == JOIN_INITIAL)
		become_initial_member(m);
	else if (outcome == JOIN_ADMITTED && m->gossiped.count > 0 &&
		 m->gossiped_cluster == a->cluster_id)
		become_member(m, a);
	/* The leader admits a node only while its configuration is committed. So the members'
	 * addresses in an admission can be trusted. */
	if (outcome == JOIN_ADMITTED && m->identity->id != 0)
		membership_learn_addresses(m, &t);
}

/* --- answering join requests --- */

/* Computes the nonce that a joining node must echo to the leader. The nonce depends on the
 * configuration, and each admission of a node changes the configuration. So a replay of an old join
 * request can't evict a member. */
uint64_t membership_challenge(const struct membership *m, uint64_t who)
{
	uint64_t z = (m->salt ^ who ^ m->now.version * 0xd6e8feb86659fd93u) + 0x9e3779b97f4a7c15u;
	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
	z ^= z >> 31;
	return z ? z : 1;
}

/* Handles the request of a node without data to replace the member `old`. Only the leader replaces
 * a member, and only if the member no longer responds under its old id. */
static enum join_verdict readmit_member(struct membership *m, const struct join_request *a,
					const struct member *old, uint64_t *challenge)
{
	struct raft_status status;
	struct members next;
	raft_status(m->raft, &status);
	if (status.role != RAFT_LEADER)
		return JOIN_WAIT;
	*challenge = membership_challenge(m, a->incarnation);
	const struct raft_progress *p = members_progress(&status, old->id);
	/* Raft counts a newly added learner as recently active, although it has never answered. So
	 * a learner counts as alive only if it has also acknowledged an entry. */
	bool alive = p && p->recent && (p->match > 0 || p->voter);
	if (old->id == m->identity->id || alive)
		return JOIN_ALIVE;
	/* A voter of a pair loses its vote only with its consent, or by `member down`. */
	if (m->now.count == 2 && m->now.raft.voters_count == 2)
		return JOIN_WAIT;
	if (a->challenge == *challenge &&
	    members_replace(&m->now, old->id, a->incarnation, a->who.address, &next) == 0)
		membership_propose(m, &next);
	return JOIN_WAIT;
}

static bool is_initial_member(const struct identity *me, const char *name)
{
	for (uint32_t i = 0; i < me->first_count; i++)
		if (strcmp(me->first[i].name, name) == 0)
			return true;
	return false;
}

/* Durably records which data directory uses an initial member's name, to detect a lost disk. */
static enum join_verdict note_incarnation(struct membership *m, const struct join_request *a)
{
	struct identity wanted = *m->identity;
	bool added;
	if (!is_initial_member(m->identity, a->who.name))
		return JOIN_DIFFERS;
	enum join_verdict verdict =
		join_notes_take(&wanted.notes, a->who.name, a->incarnation, &added);
	if (!added)
		return verdict;
	m->persist_error = m->callbacks.keep(m->callbacks.ctx, &wanted);
	if (m->persist_error < 0)
		return JOIN_WAIT;
	m->identity->notes = wanted.notes;
	return verdict;
}

/* Answers a node that is now a member, and tells it whether its old data is still needed. */
static enum join_verdict grant_join(struct membership *m, const struct join_request *a,
				    struct join_answer *out)
{
	if (!membership_is_committed(m))
		return JOIN_WAIT;
	if (a->last.cluster_id != m->identity->cluster_id || !m->callbacks.find_change)
		return JOIN_GRANTED;
	const int found = m->callbacks.find_change(m->callbacks.ctx, a->last.time_ns);
	out->has_last_change = found == 0;
	return found == -EAGAIN ? JOIN_WAIT : JOIN_GRANTED;
}

/* Answers a node without a member id. It was admitted if its incarnation is its member's id. If it
 * does not ask for admission (needs_slot), it may be an initial member that starts late. */
static enum join_verdict decide_join(struct membership *m, const struct join_request *a,
				     struct join_answer *out)
{
	const struct member *one = members_named(&m->now, a->who.name);
	if (!one && m->raft && membership_add_former(m, a))
		return JOIN_WAIT;
	if (!one) {
		m->callbacks.foreign(m->callbacks.ctx);
		return JOIN_STRANGER;
	}
	if (one->id == a->incarnation)
		return grant_join(m, a, out);
	bool is_initial = identity_is_initial(m->identity) && a->origin == m->identity->origin &&
			  one->id == members_initial_id(a->who.name);
	if (!a->needs_slot)
		return is_initial ? note_incarnation(m, a) : JOIN_RUNS;
	return readmit_member(m, a, one, &out->challenge);
}

static void send_join_answer(struct membership *m, const struct join_request *asked,
			     struct join_answer *a)
{
	struct writer raft_bytes = {0};
	a->asked = asked->incarnation;
	a->incarnation = m->identity->incarnation;
	a->cluster_id = m->identity->cluster_id;
	memcpy(a->name, m->identity->name, sizeof(a->name));
	if (m->now.count > 0) {
		struct raft_members raft = members_raft(&m->now, &m->context);
		raft_members_encode(&raft_bytes, &raft);
	}
	a->members = span_of_writer(&raft_bytes);
	writer_clear(&m->payload);
	join_answer_encode(a, &m->payload);
	writer_free(&raft_bytes);
	m->callbacks.send_to(m->callbacks.ctx, asked->who.address,
			     asked->id ? asked->id : asked->incarnation,
			     span_of_writer(&m->payload));
}

/* Another new node has appeared, so sends the next join request now, unless it is due soon. */
static void hurry_join_request(struct membership *m)
{
	if (m->ask_ns <= m->now_ns + initial_retry_ns(m))
		return;
	m->lively_ns = m->ask_ns = m->now_ns;
}

void membership_handle_join(struct membership *m, const struct join_request *a)
{
	struct join_answer out = {0};
	if (a->incarnation == m->identity->incarnation)
		return;
	membership_note_survivor(m, a);
	if (a->id != 0 && a->cluster_id != m->identity->cluster_id) {
		/* Another cluster's leader asks which cluster this node belongs to (probe.c). */
		out.verdict = JOIN_STRANGER;
		membership_note_claim(m, a);
	} else if (a->id != 0) {
		/* A member without a leader wants to know whether it has been removed. */
		if (m->now.count == 0)
			return;
		out.verdict = members_find(&m->now, a->id) || !membership_is_committed(m)
				      ? JOIN_WAIT
				      : JOIN_STRANGER;
		out.challenge = membership_is_committed(m) ? ANSWER_COMMITTED : 0;
		membership_note_sender(m, a);
	} else if (m->identity->id == 0) {
		out.verdict = (uint8_t)(a->origin == m->identity->origin ? note_incarnation(m, a)
									 : JOIN_DIFFERS);
		hurry_join_request(m);
	} else if (m->now.count > 0) {
		out.verdict = (uint8_t)decide_join(m, a, &out);
	} else {
		return;
	}
	send_join_answer(m, a, &out);
}
