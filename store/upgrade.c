/* upgrade.c: decides when this node may issue commands of format 3, which have authors (docs/internals/store.md, "Versions").
 *
 * An offer says that its sender can apply them. It is a PEER_HASH frame without points, which older
 * versions ignore: u32 0, u32 the newest format of the sender. */
#include "store/node.h"

#define OFFER_EVERY_NS INT64_C(200000000)
/* After this time the sender may run an older version again. */
#define OFFER_LASTS_NS INT64_C(2000000000)

bool store_upgraded(struct store *s)
{
	return atomic_load(&s->upgraded);
}

static void upgrade_now(struct store *s)
{
	if (s->net)
		peer_net_upgrade(s->net);
	atomic_store(&s->upgraded, true);
}

static void upgrade_note_offer(struct store *s, uint64_t from, int64_t now_ns)
{
	struct upgrade_offer *place = s->offers;
	for (struct upgrade_offer *o = s->offers; o < s->offers + STORE_MEMBERS_MAX && place->from != from; o++)
		if (o->from == from || o->at_ns < place->at_ns)
			place = o;
	*place = (struct upgrade_offer){from, now_ns};
}

void upgrade_frame(struct store *s, const struct peer_frame *frame, int64_t now_ns)
{
	struct reader r = reader_over(frame->payload.data, frame->payload.size);
	if (frame->upgraded)
		upgrade_now(s);
	else if (frame->kind == PEER_HASH && reader_u32(&r) == 0 && reader_u32(&r) >= MVCC_FORMAT_AUTHORS)
		upgrade_note_offer(s, frame->from, now_ns);
}

static bool upgrade_is_offered(const struct store *s, uint64_t by, int64_t now_ns)
{
	for (const struct upgrade_offer *o = s->offers; o < s->offers + STORE_MEMBERS_MAX; o++)
		if (o->from == by)
			return now_ns - o->at_ns < OFFER_LASTS_NS;
	return false;
}

/* Sends an offer to the other members. True if each of them has sent one. A node that lacks data may not know all members. */
static bool upgrade_exchange(struct store *s, int64_t now_ns)
{
	static const uint8_t offer[8] = {[4] = MVCC_FORMAT_AUTHORS};
	const struct raft_members *m = raft_members_now(s->raft);
	bool all = m->outgoing_count == 0 && raft_members_has(m, s->identity.id);
	for (uint32_t i = 0; i < m->voters_count + m->learners_count; i++) {
		uint64_t id = i < m->voters_count ? m->voters[i] : m->learners[i - m->voters_count];
		if (id == s->identity.id)
			continue;
		if (s->net)
			peer_net_send(s->net, id, PEER_HASH, (struct span){offer, sizeof(offer)});
		all = all && store_complete(s) && upgrade_is_offered(s, id, now_ns);
	}
	return all;
}

void upgrade_begin(struct store *s)
{
	if (mvcc_format(s->mvcc) >= MVCC_FORMAT_AUTHORS)
		upgrade_now(s);
}

void upgrade_run(struct store *s, const struct raft_status *status, int64_t now_ns)
{
	if (store_upgraded(s))
		return;
	bool due = now_ns >= s->offer_ns, new_cluster = status->role == RAFT_LEADER && status->commit == 0;
	if (due)
		s->offer_ns = now_ns + OFFER_EVERY_NS;
	if (new_cluster || (due && upgrade_exchange(s, now_ns)))
		upgrade_now(s);
}
