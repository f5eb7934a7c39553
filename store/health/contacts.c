/* contacts.c: picks a better leader: one that reaches more members, or is nearer to a majority. A
 * contact is a member with which frames pass in both directions. A witness is a member without a
 * mount. Members tell each other about these facts in notes.
 *
 * The payload of a PEER_CONTACTS frame, a note:
 *
 *	u32  offer_us: the sender's commit latency if it were the leader, or 0 if it should not lead
 *	u8   1 if the sender is a witness, else 0
 *	u8   1 if the sender receives the addressee's frames, else 0
 *	u8   the number of the sender's contacts */
#include "store/health/contacts.h"

#include <string.h>
#include <sys/param.h>

enum { NOTE_BYTES = 7 };

static struct contact *contacts_find(struct contacts *c, uint64_t id)
{
	for (uint32_t i = 0; id != 0 && i < RAFT_MEMBERS_MAX; i++)
		if (c->of[i].id == id)
			return &c->of[i];
	return NULL;
}

void contacts_set_members(struct contacts *c, const struct raft_status *status)
{
	struct contact next[RAFT_MEMBERS_MAX] = {{0}};
	for (uint32_t i = 0; i < status->members_count; i++) {
		uint64_t id = status->members[i].id;
		const struct contact *known = contacts_find(c, id);
		if (id != status->id)
			next[i] = known ? *known : (struct contact){.id = id};
	}
	memcpy(c->of, next, sizeof(next));
}

void contacts_handle_note(struct contacts *c, uint64_t from, struct span payload)
{
	struct reader r = reader_over(payload.data, payload.size);
	struct contact *member = contacts_find(c, from);
	if (!member || payload.size < NOTE_BYTES)
		return;
	member->offer_us = reader_u32(&r);
	member->witness = reader_u8(&r) == 1;
	uint8_t hears_us = reader_u8(&r), count = reader_u8(&r);
	if (hears_us > 1 || count >= RAFT_MEMBERS_MAX)
		return;
	member->hears_us = hears_us;
	member->count = count;
}

static bool contact_is_heard(const struct contacts *c, const struct contact *member, int64_t now_ns)
{
	return liveness_ever_heard(c->heard, member->id) &&
	       liveness_ago_ns(c->heard, member->id, now_ns) < CONTACTS_SILENCE_NS;
}

static bool contact_is_mutual(const struct contacts *c, const struct contact *member,
			      int64_t now_ns)
{
	return member->hears_us && contact_is_heard(c, member, now_ns);
}

static uint8_t contacts_count(const struct contacts *c, int64_t now_ns)
{
	uint8_t count = 0;
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
		count += contact_is_mutual(c, &c->of[i], now_ns);
	return count;
}

bool contacts_reaches_more(struct contacts *c, uint64_t id, int64_t now_ns)
{
	const struct contact *member = contacts_find(c, id);
	return member && member->count > contacts_count(c, now_ns);
}

/* A member that can't lead or store entries says so by reporting no contacts. */
bool contacts_is_unfit(struct contacts *c, uint64_t id)
{
	const struct contact *member = contacts_find(c, id);
	return member && member->hears_us && member->count == 0;
}

void contacts_take_round_trip(struct contacts *c, uint64_t from, int64_t trip_ns)
{
	struct contact *member = contacts_find(c, from);
	if (!member || trip_ns < 0)
		return;
	round_trip_add(&member->trip, trip_ns);
	member->trip_queued = c->self.sends_bulk;
}

uint32_t contacts_round_trip_us(struct contacts *c, uint64_t id, int64_t now_ns)
{
	const struct contact *member = contacts_find(c, id);
	return member && contact_is_mutual(c, member, now_ns) ? member->trip.median_us : 0;
}

void contacts_encode_note(const struct contacts *c, const struct contact *to, bool fit,
			  int64_t now_ns, struct writer *out)
{
	uint64_t offer_us = c->majority_us + UINT64_C(1000) * c->self.disk_delay_ms;
	bool offers = c->majority_us != 0 && !c->self.unhealthy && now_ns >= c->return_ns;
	writer_u32(out, offers && offer_us <= UINT32_MAX ? (uint32_t)offer_us : 0);
	writer_u8(out, c->witness);
	writer_u8(out, contact_is_heard(c, to, now_ns));
	writer_u8(out, fit ? contacts_count(c, now_ns) : 0);
}

/* Updates c->majority_us, the median round trip to a majority. Returns a low estimate of the part
 * that is due to the network: the shortest round trip, minus jitter and scheduling delays. */
static int64_t measure_distance_us(struct contacts *c, const struct raft_status *status,
				   int64_t now_ns)
{
	uint32_t median_us[RAFT_MEMBERS_MAX] = {0}, shortest_us[RAFT_MEMBERS_MAX] = {0};
	uint32_t voters = 0, count = 0;
	for (uint32_t i = 0; i < status->members_count; i++) {
		const struct contact *member = contacts_find(c, status->members[i].id);
		if (!status->members[i].voter)
			continue;
		voters++;
		if (!member) {
			count++; /* This node reaches itself instantly. */
		} else if (contacts_round_trip_us(c, member->id, now_ns) != 0) {
			median_us[count] = member->trip.median_us;
			shortest_us[count++] = member->trip.shortest_us;
		}
	}
	c->majority_us = round_trip_to_majority(median_us, count, voters);
	int64_t least_us = round_trip_to_majority(shortest_us, count, voters);
	int64_t jitter_us = c->majority_us - least_us;
	/* A round trip has 4 scheduling delays: two threads, in each direction. */
	return least_us - jitter_us - 4 * INT64_C(1000) * c->self.timer_delay_ms;
}

static bool is_much_nearer(const struct contact *member, int64_t distance_us)
{
	return member->offer_us != 0 &&
	       2 * (int64_t)member->offer_us + CONTACTS_MARGIN_US < distance_us;
}

/* Returns whether the member can take over from a witness or from a distant leader. It must keep up
 * with the log, so that writes wait only briefly. */
static bool can_take_over(const struct contacts *c, const struct contact *member,
			  const struct raft_progress *progress, int64_t now_ns)
{
	return !member->witness && member->count == contacts_count(c, now_ns) && progress->recent &&
	       progress->match >= c->commit && now_ns >= member->retry_ns;
}

/* Orders candidates for leader: most contacts, then non-witnesses, then nearest to a majority. */
static bool ranks_above(const struct contact *a, const struct contact *b)
{
	if (a->count != b->count)
		return a->count > b->count;
	if (a->witness != b->witness)
		return b->witness;
	return a->offer_us != 0 && (b->offer_us == 0 || a->offer_us < b->offer_us);
}

/* Returns a voter that should replace this leader now, or 0. It must have been better for
 * CONTACTS_HOLD_NS, and keep up with the log. Attempts that follow each other closely back off. */
uint64_t contacts_better_leader(struct contacts *c, const struct raft_status *status,
				int64_t now_ns)
{
	struct contact *best = NULL;
	uint8_t own = contacts_count(c, now_ns);
	int64_t distance_us = measure_distance_us(c, status, now_ns);
	bool may_move = !c->self.chosen && !status->joint;
	for (uint32_t i = 0; i < status->members_count; i++) {
		const struct raft_progress *progress = &status->members[i];
		struct contact *member = contacts_find(c, progress->id);
		if (!member)
			continue;
		if (status->leader != 0 && status->leader != status->id)
			member->retry_ns = 0;
		bool wanted = c->witness || (may_move && is_much_nearer(member, distance_us));
		/* Postpone the transfer if the last round trip may have queued behind large frames.
		 * The next one will show whether the distance is real. */
		bool waits = member->trip_queued && !c->witness && member->count <= own;
		bool better = member->count > own ||
			      (wanted && can_take_over(c, member, progress, now_ns));
		if (status->role != RAFT_LEADER || !progress->voter ||
		    !contact_is_mutual(c, member, now_ns) || !better) {
			member->better_ns = 0;
		} else if (member->better_ns == 0) {
			member->better_ns = now_ns;
			member->commit = status->commit;
		} else if (now_ns - member->better_ns >= CONTACTS_HOLD_NS &&
			   progress->match >= member->commit && !waits) {
			best = !best || ranks_above(member, best) ? member : best;
		}
	}
	c->commit = status->commit;
	if (!best || now_ns < c->attempt_ns)
		return 0;
	bool relapse = best->count > own && c->pause_ns != 0 &&
		       now_ns < c->attempt_ns + CONTACTS_RELAPSE_NS;
	c->pause_ns = relapse ? MIN(CONTACTS_BACKOFF * c->pause_ns, CONTACTS_RETRY_NS)
			      : CONTACTS_PAUSE_NS;
	c->attempt_ns = now_ns + c->pause_ns;
	best->retry_ns = now_ns + CONTACTS_RETRY_NS;
	if (best->count == own)
		c->return_ns = now_ns + CONTACTS_RETURN_NS;
	return best->id;
}

void contacts_send_notes(const struct contacts *c, const struct peers *peers, bool fit,
			 int64_t now_ns)
{
	struct writer note = {0};
	for (const struct contact *to = c->of; to < c->of + RAFT_MEMBERS_MAX; to++) {
		if (to->id == 0)
			continue;
		writer_clear(&note);
		contacts_encode_note(c, to, fit, now_ns, &note);
		peers_send(peers, to->id, PEER_CONTACTS, span_of_writer(&note));
	}
	writer_free(&note);
}
