/* upgrade.c: decides which format this node's commands may have.
 *
 * docs/internals/store.md has the rules, under "Versions". An offer names the newest format that
 * its sender can apply. It is a PEER_HASH frame without points: u32 0, u32 the format. */
#include "store/server/internal.h"

#include <sys/param.h>

#define OFFER_EVERY_NS INT64_C(200000000)
/* After this time the sender may run an older version again. */
#define OFFER_LASTS_NS INT64_C(2000000000)

_Static_assert(MVCC_FORMAT + PEER_UPGRADES_MAX == MVCC_FORMAT_CHECKS,
	       "frames can name each format");

uint32_t store_format(struct store *s)
{
	return MAX(atomic_load(&s->format), MVCC_FORMAT);
}

static void upgrade_to(struct store *s, uint32_t format)
{
	if (format <= store_format(s))
		return;
	if (s->net)
		peer_net_upgrade(s->net, (uint8_t)(format - MVCC_FORMAT));
	atomic_store(&s->format, format);
}

static void upgrade_note_offer(struct store *s, const struct upgrade_offer *offer)
{
	struct upgrade_offer *place = s->offers, *end = s->offers + STORE_MEMBERS_MAX;
	for (struct upgrade_offer *o = s->offers; o < end && place->from != offer->from; o++)
		if (o->from == offer->from || o->at_ns < place->at_ns)
			place = o;
	*place = *offer;
}

void upgrade_frame(struct store *s, const struct peer_frame *frame, int64_t now_ns)
{
	struct reader r = reader_over(frame->payload.data, frame->payload.size);
	upgrade_to(s, MVCC_FORMAT + frame->upgrades);
	if (frame->kind != PEER_HASH || reader_u32(&r) != 0)
		return;
	const struct upgrade_offer offer = {reader_u32(&r), frame->from, now_ns};
	upgrade_note_offer(s, &offer);
}

/* The format that a member has just offered, or 0. */
static uint32_t upgrade_offered(const struct store *s, uint64_t by, int64_t now_ns)
{
	for (const struct upgrade_offer *o = s->offers; o < s->offers + STORE_MEMBERS_MAX; o++)
		if (o->from == by)
			return now_ns - o->at_ns < OFFER_LASTS_NS ? o->format : 0;
	return 0;
}

/* Sends an offer to the other members. Returns the newest format that all of them have offered, or
 * 0. A node that lacks data may not know all members. */
static uint32_t upgrade_exchange(struct store *s, int64_t now_ns)
{
	static const uint8_t offer[8] = {[4] = MVCC_FORMAT_CHECKS};
	const struct raft_members *m = raft_members_now(s->raft);
	bool settled = m->outgoing_count == 0 && raft_members_has(m, s->identity.id);
	uint32_t common = settled ? MVCC_FORMAT_CHECKS : 0;
	for (uint32_t i = 0; i < m->voters_count + m->learners_count; i++) {
		uint64_t id = i < m->voters_count ? m->voters[i] : m->learners[i - m->voters_count];
		if (id == s->identity.id)
			continue;
		if (s->net)
			peer_net_send(s->net, id, PEER_HASH, (struct span){offer, sizeof(offer)});
		uint32_t offered = store_complete(s) ? upgrade_offered(s, id, now_ns) : 0;
		common = MIN(common, offered);
	}
	return common;
}

void upgrade_begin(struct store *s)
{
	upgrade_to(s, mvcc_format(s->mvcc));
}

void upgrade_run(struct store *s, const struct raft_status *status, int64_t now_ns)
{
	if (store_format(s) == MVCC_FORMAT_CHECKS)
		return;
	if (status->role == RAFT_LEADER && status->commit == 0) {
		upgrade_to(s, MVCC_FORMAT_CHECKS);
	} else if (now_ns >= s->offer_ns) {
		s->offer_ns = now_ns + OFFER_EVERY_NS;
		upgrade_to(s, upgrade_exchange(s, now_ns));
	}
}
