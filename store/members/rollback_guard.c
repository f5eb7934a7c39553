/* rollback_guard.c: the hello messages by which members detect that a node was rolled back to a
 * snapshot, or cloned. A boot is one run of a node, and its epoch identifies it. A node was
 * "forced" if `member down --force` made it the only voter of a pair, a cluster of two. A "fork" or
 * "split" means that each of the two has changes that the other lacks.
 *
 * A hello is the payload of a PEER_JOIN. Integers are little-endian.
 *
 *   u8     JOIN_HELLO
 *   u8     flags: 1 requests an answer, 2 tells the receiver that it is a clone, 4 the sender votes
 *          and the receiver does not, 8 always set, because 0.9.0 drops a hello without it,
 *          16 the sender was forced, and lacks changes of the receiver, 32 those changes may
 *          be uncommitted, so the receiver should keep them and rejoin
 *   u64    each field of struct hello from cluster_id to state.commit.index, in order
 *   bytes  address: a u32 length, then the text
 *
 * A hello is valid if `from` and `epoch` are not 0. Later bytes are ignored.
 *
 * A hello can be lost, late or replayed. Each hello carries the sender's record of what the
 * receiver has made durable. The receiver believes this record only if the hello names its present
 * epoch, the random ID of its current run (boot). What the record says stays true for that whole
 * boot. */
#include "store/members/rollback_guard.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "raft/wal/wal.h"
#include "store/members/bootstrap.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define MS INT64_C(1000000)
#define HELLO_NS (500 * MS)
/* For HURRY_NS after either node starts, an unfinished handshake is retried at this interval. */
#define HELLO_SOON_NS (25 * MS)
#define HURRY_NS (2000 * MS)
/* A split brain is reported for this long after a hello has shown it. */
#define SPLIT_NS (4 * HELLO_NS)
#define GRACE_NS_MAX (2000 * MS)
/* Shortly after its start, this node refuses to vote for a candidate that lacks any log entry that
 * a member has reported, even an uncommitted one. This lasts for this many grace periods. A grace
 * period is one election timeout, at most GRACE_NS_MAX. */
#define CAUTIOUS_GRACES 4

enum {
	FLAG_ASKS = 1,
	FLAG_CLONE = 2,
	FLAG_WITHOUT_YOU = 4,
	FLAG_KNOWS_PAIRS = 8,
	FLAG_FORKED = 16,
	FLAG_DOUBTFUL = 32
};

/* What one member remembers about another, so that it can detect a rollback of that member. */
struct boot_record {
	/* Only messages with this epoch are accepted from the member. It is 0 if none is yet. */
	uint64_t epoch;
	struct log_position acked; /* The member has acknowledged this term and index. */
	uint64_t applied;          /* The member has applied the log up to this index. */
};

struct hello {
	uint8_t flags;
	uint64_t cluster_id;
	uint64_t from;
	uint64_t to;
	uint64_t epoch;
	/* A sequence number, which rises until the sender restarts. */
	uint64_t serial;
	/* The receiver's epoch in the last hello that the sender got from the receiver. */
	uint64_t heard_epoch;
	/* The highest serial that the sender has seen in the receiver's hellos of that epoch. */
	uint64_t heard_serial;
	/* The sender confirms that it was not rolled back, judging by the receiver's record of it.
	 * The value is the receiver's epoch that supplied that record. */
	uint64_t passed_epoch;
	/* What the sender remembers about the receiver. The receiver compares this with its own
	 * state to detect a rollback. */
	struct boot_record record;
	/* The state of the sender's log. `term`, `only_voter` and `forced` are not sent. */
	struct rollback_guard_state state;
	char address[PEER_ADDRESS_BYTES];
};

struct boot_peer {
	uint64_t id; /* The member's id, or 0 if the slot is free. */
	struct boot_record record;
	uint64_t heard_epoch;
	uint64_t heard_serial;
	uint64_t passed_epoch;
	uint64_t forked_epoch; /* The last boot of the member that has shown a fork, or 0. */
	/* If that boot has shown only doubtful entries: the first hello that says so, or 0. */
	uint64_t doubtful_serial;
	/* True if the member has said that it accepts messages from this node's current run. */
	bool accepts_self;
	enum greeting greeting;
	int64_t used_ns; /* The time when this entry of the peer table was last used. */
	int64_t hurry_until_ns;
	int64_t asked_ns;
	/* The ID (epoch) of a second run of the member, whose messages are not accepted yet. The
	 * member has either restarted or been cloned. */
	uint64_t rival_epoch;
	/* The serial of this node's last hello when a second process with the member's id appeared.
	 * If the first process answers a later hello, the second is a clone. */
	uint64_t rival_serial;
	char rival_address[PEER_ADDRESS_BYTES];
};

struct rollback_guard {
	struct rollback_guard_config config;
	struct boot_peer peers[PEER_MEMBERS_MAX];
	uint64_t serial;
	int64_t began_ns;
	int64_t grace_ns;
	int64_t due_ns;
	bool checked;
	int64_t split_until_ns;
	uint64_t shared_serial;     /* The last hello that was sent while another member voted. */
	struct log_position commit; /* The latest committed entry that any member has reported. */
	struct log_position last;   /* The latest log entry that any member has reported. */
	enum rollback_guard_verdict verdict;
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
	return reader_text(&r, h->address, sizeof(h->address)) && h->from != 0 && h->epoch != 0;
}

/* --- the table of peers --- */

struct rollback_guard *rollback_guard_new(const struct rollback_guard_config *config,
					  int64_t now_ns)
{
	struct rollback_guard *b = xcalloc(1, sizeof(*b));
	b->config = *config;
	b->began_ns = b->due_ns = now_ns;
	b->grace_ns = MIN(config->election_ms * MS, GRACE_NS_MAX);
	return b;
}

void rollback_guard_free(struct rollback_guard *b)
{
	if (b)
		writer_free(&b->payload);
	free(b);
}

static bool position_before(struct log_position a, struct log_position b)
{
	return a.term < b.term || (a.term == b.term && a.index < b.index);
}

static void advance_position(struct log_position *known, struct log_position seen)
{
	if (position_before(*known, seen))
		*known = seen;
}

/* Returns the index of a node in b->peers, or PEER_MEMBERS_MAX if the node has no slot. */
static size_t boot_slot_of(const struct rollback_guard *b, uint64_t id)
{
	size_t i = 0;
	while (i < PEER_MEMBERS_MAX && b->peers[i].id != id)
		i++;
	return i;
}

/* Returns a node's entry in the peer table. An unknown node replaces the least recently used entry.
 * Each tick uses the entries of all current members, so those are never replaced. */
static struct boot_peer *boot_peer_of(struct rollback_guard *b, uint64_t id, int64_t now_ns)
{
	ASSERT(id != 0);
	ASSERT(id != b->config.self);
	size_t slot = boot_slot_of(b, id);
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

/* Sends a handshake message (hello) to a member. With FLAG_CLONE, the message goes to the second
 * process that uses the member's id, and tells it that it is a clone. */
static void send_hello(struct rollback_guard *b, const struct boot_peer *p, uint8_t flags)
{
	const struct rollback_guard_config *c = &b->config;
	struct hello h = {.flags = flags | FLAG_KNOWS_PAIRS,
			  .cluster_id = c->cluster_id,
			  .from = c->self,
			  .to = p->id,
			  .epoch = c->epoch,
			  .serial = ++b->serial,
			  .heard_epoch = flags & FLAG_CLONE ? p->rival_epoch : p->heard_epoch,
			  .heard_serial = p->heard_serial,
			  .passed_epoch = p->passed_epoch,
			  .record = p->record};
	ASSERT(h.from != 0);
	ASSERT(h.epoch != 0);
	c->state(c->ctx, &h.state);
	if (!h.state.only_voter)
		b->shared_serial = h.serial;
	if (c->works_without && c->works_without(c->ctx, p->id))
		h.flags |= FLAG_WITHOUT_YOU;
	if (p->forked_epoch != 0 && p->forked_epoch == h.heard_epoch)
		h.flags |= FLAG_FORKED | (p->doubtful_serial ? FLAG_DOUBTFUL : 0);
	snprintf(h.address, sizeof(h.address), "%s", c->address(c->ctx));
	writer_clear(&b->payload);
	hello_encode(&h, &b->payload);
	c->send(c->ctx, p->id, flags & FLAG_CLONE ? p->rival_address : NULL,
		span_of_writer(&b->payload));
}

static bool handshake_done(const struct boot_peer *p)
{
	return p->accepts_self && p->record.epoch == p->heard_epoch;
}

/* Sends a hello if one is due. It asks for an answer until the handshake is complete. */
static void send_due_hello(struct rollback_guard *b, struct boot_peer *p, int64_t now_ns)
{
	int64_t pause_ns =
		!handshake_done(p) && now_ns < p->hurry_until_ns ? HELLO_SOON_NS : HELLO_NS;
	if (now_ns - p->asked_ns >= pause_ns) {
		send_hello(b, p, handshake_done(p) ? 0 : FLAG_ASKS);
		p->asked_ns = now_ns;
	}
	b->due_ns = MIN(b->due_ns, p->asked_ns + pause_ns);
}

/* Sends the hellos that are due to these members. Returns true if all of them have answered. */
static bool send_due_hellos(struct rollback_guard *b, const uint64_t *ids, uint32_t count,
			    int64_t now_ns)
{
	bool answered = true;
	for (uint32_t i = 0; i < count; i++) {
		if (ids[i] == b->config.self)
			continue;
		struct boot_peer *p = boot_peer_of(b, ids[i], now_ns);
		send_due_hello(b, p, now_ns);
		answered &= p->passed_epoch != 0;
	}
	return answered;
}

/* Sends due hellos. The startup check ends when all voters have answered, or after grace_ns. */
void rollback_guard_tick(struct rollback_guard *b, const struct raft_members *members,
			 int64_t now_ns)
{
	b->due_ns = now_ns + HELLO_NS;
	if (b->verdict != GUARD_OK)
		return;
	bool answered = send_due_hellos(b, members->voters, members->voters_count, now_ns);
	answered &= send_due_hellos(b, members->outgoing, members->outgoing_count, now_ns);
	send_due_hellos(b, members->learners, members->learners_count, now_ns);
	b->checked |= answered || now_ns - b->began_ns >= b->grace_ns;
	if (!b->checked)
		b->due_ns = MIN(b->due_ns, b->began_ns + b->grace_ns);
}

int64_t rollback_guard_deadline_ns(const struct rollback_guard *b)
{
	return b->due_ns;
}

/* --- receiving --- */

/* Checks whether this node was rolled back or cloned. Its own disk cannot show that, so the loop
 * thread compares its state with what another member remembers, in each hello that answers this
 * boot. Everything in that record was durable here before it was reported, so a crash never
 * triggers the check. A shorter log alone proves nothing: a leader of a later term may have
 * truncated it, though never below an applied entry. */
static enum rollback_guard_verdict check_own_record(const struct rollback_guard *b,
						    const struct hello *h)
{
	struct rollback_guard_state now;
	b->config.state(b->config.ctx, &now);
	if (h->flags & FLAG_CLONE)
		return GUARD_CLONE;
	if ((h->flags & FLAG_DOUBTFUL) && !now.only_voter)
		return GUARD_OVERRULED;
	if (wal_epoch_conflicts(b->config.epoch, h->record.epoch))
		return GUARD_REPEATED;
	if (h->heard_serial > b->serial)
		return GUARD_REWOUND;
	if (position_before((struct log_position){now.term, now.last.index}, h->record.acked) ||
	    now.last.index < h->record.applied)
		return GUARD_FORGOTTEN;
	/* The only voter has every committed entry, unless both members of a pair went alone. */
	if (now.only_voter && !(h->flags & FLAG_WITHOUT_YOU) &&
	    (b->config.lacks(b->config.ctx, h->state.commit) || h->state.last.term > now.term))
		return GUARD_FORGOTTEN;
	return GUARD_OK;
}

/* Returns true if a log that ends in `term` reaches `index` without knowing of a force before it. A
 * mark still shows that after this node has trimmed that part of its log. */
static bool is_beyond_a_mark(const struct force_marks *marks, uint64_t term, uint64_t index)
{
	for (uint32_t i = 0; i < marks->count; i++)
		if (term < marks->at[i].term && index > marks->at[i].index)
			return true;
	return false;
}

/* Returns true if this node was forced on an old copy of its data, so that it and the sender each
 * have changes that the other lacks. `verdict` is the result of check_own_record.
 *
 * A disk can also return to a time after a force. The sender's log then continues this node's log,
 * which its last term shows, and that is an ordinary rollback. */
static bool shows_fork(const struct rollback_guard *b, const struct hello *h,
		       enum rollback_guard_verdict verdict)
{
	struct rollback_guard_state now;
	b->config.state(b->config.ctx, &now);
	const uint64_t its_term = h->state.last.term;
	if (now.forced.count == 0 || verdict == GUARD_CLONE)
		return false;
	if (its_term >= now.last.term && its_term - now.last.term < FORCE_SKIP_TERMS_MIN)
		return false;
	return is_beyond_a_mark(&now.forced, its_term, h->state.commit.index) ||
	       (now.only_voter && verdict != GUARD_OK);
}

/* Returns true if the sender has entries that this node lacked when it was forced, and that may
 * have been acknowledged. Usually they were not, and Raft would drop them. But this disk may be an
 * old copy, and the sender records a commit up to a second late. */
static bool shows_doubtful_entries(const struct rollback_guard *b, const struct hello *h)
{
	struct rollback_guard_state now;
	b->config.state(b->config.ctx, &now);
	return now.forced.unheard &&
	       is_beyond_a_mark(&now.forced, h->state.last.term, h->state.last.index);
}

/* Detects a clone of a member, when two processes have used the same member id. After a normal
 * restart, the first process is gone before the second starts. So the second is a clone if the
 * first still answers a handshake message that was sent after the second appeared. */
static void look_for_clone(struct rollback_guard *b, struct boot_peer *p, const struct hello *h)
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

/* Notes that this node has passed the sender's rollback check, and accepts the sender's boot once
 * it has passed this node's. The record for that check is sent only to the member's configured
 * address, so passing also proves that the process listens there. */
static void accept_checked_boot(struct rollback_guard *b, struct boot_peer *p,
				const struct hello *h)
{
	p->passed_epoch = h->epoch;
	p->greeting = GREETING_KNOWS_PAIRS;
	if (h->passed_epoch == b->config.epoch && !wal_epoch_conflicts(h->epoch, p->record.epoch))
		p->record.epoch = h->epoch;
	if (h->epoch != p->record.epoch)
		return;
	p->accepts_self = h->record.epoch == b->config.epoch;
	p->record.applied = MAX(p->record.applied, h->state.applied);
}

static bool shows_split(const struct rollback_guard *b, const struct hello *h)
{
	struct rollback_guard_state now;
	b->config.state(b->config.ctx, &now);
	return now.only_voter && (h->flags & FLAG_WITHOUT_YOU);
}

/* Handles a hello. If it answers this boot, checks this node for a rollback, and stops if so. Then
 * notes the sender's boot, checks it for a clone, and replies if asked or on any change. */
static void receive_hello(struct rollback_guard *b, const struct hello *h, int64_t now_ns)
{
	struct boot_peer *p = boot_peer_of(b, h->from, now_ns);
	const struct boot_peer before = *p;
	if (h->heard_epoch == b->config.epoch) {
		const enum rollback_guard_verdict verdict = check_own_record(b, h);
		if (shows_fork(b, h, verdict)) {
			p->forked_epoch = h->epoch;
			p->doubtful_serial = 0;
		} else if (p->forked_epoch != h->epoch && p->record.epoch != h->epoch &&
			   verdict == GUARD_OK && shows_doubtful_entries(b, h)) {
			p->forked_epoch = h->epoch;
			p->doubtful_serial = b->serial + 1;
		}
		b->verdict = p->forked_epoch == h->epoch ? GUARD_OK : verdict;
		b->witness = h->from;
		if (b->verdict != GUARD_OK)
			return;
		const bool forked = p->forked_epoch == h->epoch || (h->flags & FLAG_FORKED);
		if (forked || shows_split(b, h)) {
			/* A late hello may date from before its sender handed the vote over. */
			const bool is_recent = h->heard_serial > b->shared_serial;
			/* Except in 0.9.0, a member with doubtful entries rejoins once told. */
			const bool stays = h->heard_serial >= p->doubtful_serial;
			if (forked ? stays || (h->flags & FLAG_FORKED) : is_recent)
				b->split_until_ns = now_ns + SPLIT_NS;
			p->heard_epoch = h->epoch;
			p->heard_serial = h->serial;
			p->record.epoch = 0; /* Accept no frames from the other history. */
			return;
		}
		advance_position(&b->commit, h->state.commit);
		advance_position(&b->last, h->state.last);
		accept_checked_boot(b, p, h);
	}
	if (h->epoch != p->heard_epoch)
		p->hurry_until_ns = now_ns + HURRY_NS;
	p->heard_serial = h->epoch == p->heard_epoch ? MAX(p->heard_serial, h->serial) : h->serial;
	p->heard_epoch = h->epoch;
	look_for_clone(b, p, h);
	bool news = p->heard_epoch != before.heard_epoch ||
		    p->passed_epoch != before.passed_epoch ||
		    p->record.epoch != before.record.epoch;
	/* Retry an unfinished handshake here too. A sender that missed this node's restart asks for
	 * no answer, and rollback_guard_tick covers only the members in this node's log, which may
	 * be empty or outdated. */
	if (news || (h->flags & FLAG_ASKS))
		send_hello(b, p, 0);
	else if (!handshake_done(p))
		send_due_hello(b, p, now_ns);
}

bool rollback_guard_receive(struct rollback_guard *b, struct span payload, int64_t now_ns)
{
	struct hello h = {0};
	if (!hello_decode(payload, &h))
		return false;
	/* A clone from an old machine snapshot may address this node by an earlier member id.
	 * Process its hello, but ignore its record, which is about that id. */
	if (h.to != b->config.self)
		h.heard_epoch = 0;
	if (b->verdict == GUARD_OK && h.cluster_id == b->config.cluster_id &&
	    h.from != b->config.self)
		receive_hello(b, &h, now_ns);
	return true;
}

/* --- filtering messages from other members --- */

bool rollback_guard_is_checked(const struct rollback_guard *b)
{
	return b->checked && b->verdict == GUARD_OK;
}

enum greeting rollback_guard_greeting(const struct rollback_guard *b, uint64_t id)
{
	size_t slot = boot_slot_of(b, id);
	return b->verdict == GUARD_OK && slot < PEER_MEMBERS_MAX ? b->peers[slot].greeting
								 : GREETING_NONE;
}

bool rollback_guard_is_split(const struct rollback_guard *b, int64_t now_ns)
{
	return now_ns < b->split_until_ns;
}

bool rollback_guard_accepts(const struct rollback_guard *b, uint64_t from, uint64_t epoch)
{
	size_t slot = boot_slot_of(b, from);
	return rollback_guard_is_checked(b) && slot < PEER_MEMBERS_MAX && epoch != 0 &&
	       b->peers[slot].record.epoch == epoch;
}

/* Remembers the term and index that a Raft message proves durable on its sender. Raft sends the
 * message types below only when their term, and the acknowledged entries, are durable. */
void rollback_guard_note(struct rollback_guard *b, const struct raft_message *m)
{
	bool acks = m->type == RAFT_APPEND_REPLY && !m->reject;
	bool votes = m->type == RAFT_VOTE || (m->type == RAFT_VOTE_REPLY && !m->reject);
	bool leads = m->type == RAFT_APPEND || m->type == RAFT_HEARTBEAT;
	size_t slot = boot_slot_of(b, m->from);
	if (slot < PEER_MEMBERS_MAX && (acks || votes || leads))
		advance_position(&b->peers[slot].record.acked,
				 (struct log_position){m->term, acks ? m->log_index : 0});
}

/* Returns false for a vote request whose candidate lacks log entries that other members have
 * reported. A voter whose machine was rolled back has forgotten entries, and might elect such a
 * candidate. Committed entries (b->commit) are always required. Uncommitted ones (b->last) are
 * required too, because only the rolled-back node may have known of their commit. That second check
 * ends soon after this node's start, because the member with those entries may be gone. */
bool rollback_guard_allows_vote(const struct rollback_guard *b, const struct raft_message *m,
				int64_t now_ns)
{
	const struct log_position candidate = {m->log_term, m->log_index};
	if (m->type != RAFT_PREVOTE && m->type != RAFT_VOTE)
		return true;
	if (position_before(candidate, b->commit))
		return false;
	return now_ns - b->began_ns >= CAUTIOUS_GRACES * b->grace_ns ||
	       !position_before(candidate, b->last);
}

enum rollback_guard_verdict rollback_guard_verdict(const struct rollback_guard *b,
						   uint64_t *witness)
{
	*witness = b->witness;
	return b->verdict;
}
