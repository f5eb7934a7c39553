/* A hello is the payload of a PEER_JOIN, which version 0.2.0 ignores. Integers are little-endian.
 *
 *   u8 JOIN_HELLO, u8 flags (1 asks for an answer, 2 the receiver is a clone)
 *   u64 each, in the order of struct hello: cluster_id to commit.index
 *   bytes address: a u32 length, then so many
 *
 * A hello is valid if `from` and `epoch` are not 0, and no byte is left over.
 *
 * A hello can be lost, late or replayed. A node believes a record about itself only if the hello
 * names its present boot, which is random. What the record says stays true for that whole boot. */
#include "store/cluster/boots.h"

#include "raft/wal/wal.h"
#include "store/cluster/bootstrap.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define MS INT64_C(1000000)
#define HELLO_NS (500 * MS)
/* An unfinished handshake is repeated this often, for HURRY_NS after a boot of either side. */
#define HELLO_SOON_NS (25 * MS)
#define HURRY_NS (2000 * MS)
#define GRACE_NS_MAX (2000 * MS)
/* For so many grace periods after its start, a node also respects uncommitted entries of others. */
#define CAUTIOUS_GRACES 4

enum { FLAG_ASKS = 1, FLAG_CLONE = 2 };

/* What one member remembers about another. */
struct boot_record {
	uint64_t epoch;              /* Frames of this boot are accepted. 0: none yet. */
	struct boots_position acked; /* The member has acknowledged this term and index. */
	uint64_t applied;            /* The member has applied the log up to this index. */
};

struct hello {
	uint8_t flags;
	uint64_t cluster_id;
	uint64_t from;
	uint64_t to;
	uint64_t epoch;
	uint64_t serial;           /* Each hello of a boot has a higher one. */
	uint64_t heard_epoch;      /* The sender has last heard this boot of the receiver. */
	uint64_t heard_serial;     /* This is the highest serial that it has heard of that boot. */
	uint64_t passed_epoch;     /* The sender has passed the record sent by this boot. */
	struct boot_record record; /* The sender remembers this about the receiver. */
	struct boots_state state;  /* The sender holds this. The term is not sent. */
	char address[PEER_ADDRESS_BYTES];
};

struct boot_peer {
	uint64_t id; /* 0: the slot is free. */
	struct boot_record record;
	uint64_t heard_epoch;
	uint64_t heard_serial;
	uint64_t passed_epoch;
	bool accepts_self; /* The member has said that it accepts this node's boot. */
	int64_t used_ns;   /* The slot was last needed at this time. */
	int64_t hurry_until_ns;
	int64_t asked_ns;
	/* Another boot than the accepted one was heard. It is a restart, or a clone. */
	uint64_t rival_epoch;
	uint64_t rival_serial; /* This node's serial when it first heard the rival. */
	char rival_address[PEER_ADDRESS_BYTES];
};

struct boots {
	struct boots_config config;
	struct boot_peer peers[PEER_MEMBERS_MAX];
	uint64_t serial;
	int64_t began_ns;
	int64_t grace_ns;
	int64_t due_ns;
	bool checked;
	struct boots_position commit; /* No member has reported a later committed entry. */
	struct boots_position last;   /* No member has reported a later entry. */
	enum boots_verdict verdict;
	uint64_t witness;
	struct writer payload;
};

/* --- the wire format --- */

#define HELLO_NUMBERS(h)                                                                           \
	{                                                                                          \
		&(h)->cluster_id, &(h)->from, &(h)->to, &(h)->epoch, &(h)->serial,                 \
			&(h)->heard_epoch, &(h)->heard_serial, &(h)->passed_epoch,                 \
			&(h)->record.epoch, &(h)->record.acked.term, &(h)->record.acked.index,     \
			&(h)->record.applied, &(h)->state.applied, &(h)->state.last.term,          \
			&(h)->state.last.index, &(h)->state.commit.term, &(h)->state.commit.index  \
	}

static void hello_encode(const struct hello *h, struct writer *w)
{
	const uint64_t *const numbers[] = HELLO_NUMBERS(h);
	writer_u8(w, JOIN_HELLO);
	writer_u8(w, h->flags);
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		writer_u64(w, *numbers[i]);
	writer_string(w, h->address);
}

static bool hello_decode(struct span bytes, struct hello *h)
{
	uint64_t *const numbers[] = HELLO_NUMBERS(h);
	struct reader r = reader_over(bytes.data, bytes.size);
	if (reader_u8(&r) != JOIN_HELLO)
		return false;
	h->flags = reader_u8(&r);
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		*numbers[i] = reader_u64(&r);
	return reader_text(&r, h->address, sizeof(h->address)) && reader_done(&r) && h->from != 0 &&
	       h->epoch != 0;
}

/* --- the table --- */

struct boots *boots_new(const struct boots_config *config, int64_t now_ns)
{
	struct boots *b = calloc(1, sizeof(*b));
	if (!b)
		abort();
	b->config = *config;
	b->began_ns = b->due_ns = now_ns;
	b->grace_ns = MIN(config->election_ms * MS, GRACE_NS_MAX);
	return b;
}

void boots_free(struct boots *b)
{
	if (b)
		writer_free(&b->payload);
	free(b);
}

static bool is_behind(struct boots_position a, struct boots_position b)
{
	return a.term < b.term || (a.term == b.term && a.index < b.index);
}

static void advance(struct boots_position *known, struct boots_position seen)
{
	if (is_behind(*known, seen))
		*known = seen;
}

/* Returns PEER_MEMBERS_MAX for a node that has no slot. */
static size_t slot_of(const struct boots *b, uint64_t id)
{
	size_t i = 0;
	while (i < PEER_MEMBERS_MAX && b->peers[i].id != id)
		i++;
	return i;
}

/* A new node takes the slot that was unused for the longest time. Each tick uses the members'. */
static struct boot_peer *peer_of(struct boots *b, uint64_t id, int64_t now_ns)
{
	size_t slot = slot_of(b, id);
	if (slot == PEER_MEMBERS_MAX) {
		slot = 0;
		for (size_t i = 1; i < PEER_MEMBERS_MAX; i++)
			if (b->peers[i].used_ns < b->peers[slot].used_ns)
				slot = i;
		b->peers[slot] = (struct boot_peer){.id = id,
						    .hurry_until_ns = now_ns + HURRY_NS,
						    .asked_ns = now_ns - HELLO_NS};
	}
	b->peers[slot].used_ns = now_ns;
	return &b->peers[slot];
}

/* --- sending --- */

/* With FLAG_CLONE, the hello goes to the rival instead of the member. */
static void send_hello(struct boots *b, const struct boot_peer *p, uint8_t flags)
{
	const struct boots_config *c = &b->config;
	struct hello h = {.flags = flags,
			  .cluster_id = c->cluster_id,
			  .from = c->self,
			  .to = p->id,
			  .epoch = c->epoch,
			  .serial = ++b->serial,
			  .heard_epoch = flags & FLAG_CLONE ? p->rival_epoch : p->heard_epoch,
			  .heard_serial = p->heard_serial,
			  .passed_epoch = p->passed_epoch,
			  .record = p->record};
	c->state(c->ctx, &h.state);
	snprintf(h.address, sizeof(h.address), "%s", c->address(c->ctx));
	writer_clear(&b->payload);
	hello_encode(&h, &b->payload);
	c->send(c->ctx, p->id, flags & FLAG_CLONE ? p->rival_address : NULL,
		(struct span){b->payload.data, b->payload.size});
}

static bool is_settled(const struct boot_peer *p)
{
	return p->accepts_self && p->record.epoch == p->heard_epoch;
}

static void greet(struct boots *b, struct boot_peer *p, int64_t now_ns)
{
	int64_t pause_ns = !is_settled(p) && now_ns < p->hurry_until_ns ? HELLO_SOON_NS : HELLO_NS;
	if (now_ns - p->asked_ns >= pause_ns) {
		send_hello(b, p, is_settled(p) ? 0 : FLAG_ASKS);
		p->asked_ns = now_ns;
	}
	b->due_ns = MIN(b->due_ns, p->asked_ns + pause_ns);
}

/* Returns true if each of these members has answered. */
static bool greet_all(struct boots *b, const uint64_t *ids, uint32_t count, int64_t now_ns)
{
	bool answered = true;
	for (uint32_t i = 0; i < count; i++) {
		if (ids[i] == b->config.self)
			continue;
		struct boot_peer *p = peer_of(b, ids[i], now_ns);
		greet(b, p, now_ns);
		answered &= p->passed_epoch != 0;
	}
	return answered;
}

void boots_tick(struct boots *b, const struct raft_members *members, int64_t now_ns)
{
	b->due_ns = now_ns + HELLO_NS;
	if (b->verdict != BOOTS_OK)
		return;
	bool answered = greet_all(b, members->voters, members->voters_count, now_ns);
	answered &= greet_all(b, members->outgoing, members->outgoing_count, now_ns);
	greet_all(b, members->learners, members->learners_count, now_ns);
	b->checked |= answered || now_ns - b->began_ns >= b->grace_ns;
	if (!b->checked)
		b->due_ns = MIN(b->due_ns, b->began_ns + b->grace_ns);
}

int64_t boots_deadline_ns(const struct boots *b)
{
	return b->due_ns;
}

/* --- receiving --- */

/* Compares this node with the sender's record about it. A later term may have cut the log, but
 * never below an applied entry. */
static enum boots_verdict judge_self(const struct boots *b, const struct hello *h)
{
	struct boots_state now;
	b->config.state(b->config.ctx, &now);
	if (h->flags & FLAG_CLONE)
		return BOOTS_CLONE;
	if (wal_epoch_conflicts(b->config.epoch, h->record.epoch))
		return BOOTS_REPEATED;
	if (h->heard_serial > b->serial)
		return BOOTS_REWOUND;
	if (is_behind((struct boots_position){now.term, now.last.index}, h->record.acked) ||
	    now.last.index < h->record.applied)
		return BOOTS_FORGOTTEN;
	return BOOTS_OK;
}

/* Boots on one disk follow each other. So if the accepted boot answers a hello that was sent after
 * the rival was heard, both run, and the rival is a clone. */
static void look_for_clone(struct boots *b, struct boot_peer *p, const struct hello *h)
{
	if (h->epoch != p->record.epoch) {
		if (h->epoch != p->rival_epoch)
			p->rival_serial = b->serial;
		p->rival_epoch = h->epoch;
		memcpy(p->rival_address, h->address, sizeof(p->rival_address));
	} else if (p->rival_epoch != 0 && h->heard_epoch == b->config.epoch &&
		   h->heard_serial > p->rival_serial) {
		if (p->rival_epoch != h->epoch && p->rival_address[0])
			send_hello(b, p, FLAG_CLONE);
		p->rival_epoch = 0;
	}
}

/* Records go only to a member's own address. So a boot that has passed this node's record listens
 * there, and has forgotten nothing that this node knows of. */
static void take_answer(struct boots *b, struct boot_peer *p, const struct hello *h)
{
	p->passed_epoch = h->epoch;
	if (h->passed_epoch == b->config.epoch && !wal_epoch_conflicts(h->epoch, p->record.epoch))
		p->record.epoch = h->epoch;
	if (h->epoch != p->record.epoch)
		return;
	p->accepts_self = h->record.epoch == b->config.epoch;
	p->record.applied = MAX(p->record.applied, h->state.applied);
}

static void take_hello(struct boots *b, const struct hello *h, int64_t now_ns)
{
	struct boot_peer *p = peer_of(b, h->from, now_ns);
	const struct boot_peer before = *p;
	if (h->heard_epoch == b->config.epoch) {
		b->verdict = judge_self(b, h);
		b->witness = h->from;
		if (b->verdict != BOOTS_OK)
			return;
		advance(&b->commit, h->state.commit);
		advance(&b->last, h->state.last);
		take_answer(b, p, h);
	}
	if (h->epoch != p->heard_epoch)
		p->hurry_until_ns = now_ns + HURRY_NS;
	p->heard_serial = h->epoch == p->heard_epoch ? MAX(p->heard_serial, h->serial) : h->serial;
	p->heard_epoch = h->epoch;
	look_for_clone(b, p, h);
	bool news = p->heard_epoch != before.heard_epoch ||
		    p->passed_epoch != before.passed_epoch ||
		    p->record.epoch != before.record.epoch;
	if (news || (h->flags & FLAG_ASKS))
		send_hello(b, p, 0);
}

bool boots_take(struct boots *b, struct span payload, int64_t now_ns)
{
	struct hello h = {0};
	if (!hello_decode(payload, &h))
		return false;
	/* The clone of an old snapshot may know this node by an earlier id. It is heard too. */
	if (h.to != b->config.self)
		h.heard_epoch = 0;
	if (b->verdict == BOOTS_OK && h.cluster_id == b->config.cluster_id &&
	    h.from != b->config.self)
		take_hello(b, &h, now_ns);
	return true;
}

/* --- what counts --- */

bool boots_is_checked(const struct boots *b)
{
	return b->checked && b->verdict == BOOTS_OK;
}

bool boots_accepts(const struct boots *b, uint64_t from, uint64_t epoch)
{
	size_t slot = slot_of(b, from);
	return boots_is_checked(b) && slot < PEER_MEMBERS_MAX && epoch != 0 &&
	       b->peers[slot].record.epoch == epoch;
}

/* Raft sends these messages only when their term, and the acknowledged entries, are durable. */
void boots_note(struct boots *b, const struct raft_message *m)
{
	bool acks = m->type == RAFT_APPEND_REPLY && !m->reject;
	bool votes = m->type == RAFT_VOTE || (m->type == RAFT_VOTE_REPLY && !m->reject);
	bool leads = m->type == RAFT_APPEND || m->type == RAFT_HEARTBEAT;
	size_t slot = slot_of(b, m->from);
	if (slot < PEER_MEMBERS_MAX && (acks || votes || leads))
		advance(&b->peers[slot].record.acked,
			(struct boots_position){m->term, acks ? m->log_index : 0});
}

/* Raft never elects a candidate that lacks a committed entry, so the first rule changes nothing
 * unless a voter has forgotten. The second rule covers entries whose commit only the forgetful node
 * knew. It ends soon, because their holder may be gone. */
bool boots_allows(const struct boots *b, const struct raft_message *m, int64_t now_ns)
{
	const struct boots_position candidate = {m->log_term, m->log_index};
	if (m->type != RAFT_PREVOTE && m->type != RAFT_VOTE)
		return true;
	if (is_behind(candidate, b->commit))
		return false;
	return now_ns - b->began_ns >= CAUTIOUS_GRACES * b->grace_ns ||
	       !is_behind(candidate, b->last);
}

enum boots_verdict boots_verdict(const struct boots *b, uint64_t *witness)
{
	*witness = b->witness;
	return b->verdict;
}
