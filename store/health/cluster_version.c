/* cluster_version.c: tells the other members which command format this node can apply. It raises
 * the format of this node's commands once all members can apply a newer one.
 *
 * Such a message, an offer, names the newest format that its sender can apply. It is a PEER_HASH
 * frame without hashes: u32 0, then u32 the format. */
#include "store/health/cluster_version.h"

#include <sys/param.h>

#define OFFER_EVERY_NS INT64_C(200000000)
/* A member's announcement of its newest command format expires after this time, because the member
 * may have been downgraded. */
#define OFFER_LASTS_NS INT64_C(2000000000)
/* A member sends two hellos per second. If they keep format 9 for BEHIND_NS_MAX, it is too old. */
#define HELLO_GAP_NS_MAX INT64_C(2000000000)
#define BEHIND_NS_MAX INT64_C(3000000000)

_Static_assert(MVCC_FORMAT + PEER_UPGRADES_MAX == MVCC_FORMAT_LATEST,
	       "frames can name each format");

uint32_t cluster_version_format(struct cluster_version *v)
{
	return MAX(atomic_load(&v->format), MVCC_FORMAT_OLDEST);
}

/* Raises the format of this node's commands, and marks its frames so that the others follow. */
static void upgrade_to(struct cluster_version *v, uint32_t format)
{
	if (format <= atomic_load(&v->format))
		return;
	if (v->peers->net)
		peer_net_upgrade(v->peers->net, (uint8_t)(format - MVCC_FORMAT));
	atomic_store(&v->format, format);
}

/* Stores an offer in its sender's slot, or else in the slot of the oldest offer. */
static void upgrade_note_offer(struct cluster_version *v, const struct upgrade_offer *offer)
{
	struct upgrade_offer *place = v->offers, *end = v->offers + STORE_MEMBERS_MAX;
	for (struct upgrade_offer *o = v->offers; o < end && place->from != offer->from; o++)
		if (o->from == offer->from || o->at_ns < place->at_ns)
			place = o;
	*place = *offer;
}

void cluster_version_receive(struct cluster_version *v, const struct peer_frame *frame,
			     int64_t now_ns)
{
	struct reader r = reader_over(frame->payload.data, frame->payload.size);
	upgrade_to(v, MVCC_FORMAT + frame->upgrades);
	if (frame->kind != PEER_HASH || reader_u32(&r) != 0)
		return;
	const struct upgrade_offer offer = {reader_u32(&r), frame->from, now_ns};
	upgrade_note_offer(v, &offer);
}

/* Returns the newest command format that a member has recently announced, or 0. */
static uint32_t upgrade_offered(const struct cluster_version *v, uint64_t by, int64_t now_ns)
{
	for (const struct upgrade_offer *o = v->offers; o < v->offers + STORE_MEMBERS_MAX; o++)
		if (o->from == by)
			return now_ns - o->at_ns < OFFER_LASTS_NS ? o->format : 0;
	return 0;
}

/* Announces this node's newest command format to the other members. Returns the newest format that
 * all have announced, or 0. Their announcements count only if this node has caught up, because
 * otherwise it may not know all members. */
static uint32_t upgrade_exchange(struct cluster_version *v, bool complete, int64_t now_ns)
{
	static const uint8_t offer[8] = {[4] = MVCC_FORMAT_LATEST};
	const struct raft_members *m = peers_members(v->peers);
	bool settled = m->outgoing_count == 0 && raft_members_has(m, v->peers->self);
	uint32_t common = settled ? MVCC_FORMAT_LATEST : 0;
	peers_broadcast(v->peers, PEER_HASH, (struct span){offer, sizeof(offer)});
	for (uint32_t i = 0; i < peers_count(v->peers); i++) {
		uint64_t id = peers_id(v->peers, i);
		if (id == v->peers->self)
			continue;
		uint32_t offered = complete ? upgrade_offered(v, id, now_ns) : 0;
		common = MIN(common, offered);
	}
	return common;
}

void cluster_version_open(struct cluster_version *v)
{
	upgrade_to(v, MVCC_FORMAT_OLDEST);
}

/* This version never marks a frame with less than format 10. Version 0.9.0 uses format 9 until it
 * is a member, and 0.8.0 marks nothing until then. */
enum sender_version cluster_version_of_sender(struct cluster_version *v,
					      const struct peer_frame *frame)
{
	const uint32_t format = MVCC_FORMAT + frame->upgrades;

	if (format >= MVCC_FORMAT_OLDEST)
		return SENDER_COMPATIBLE;
	if (format < MVCC_FORMAT_9)
		return SENDER_UNSUPPORTED;
	if (frame->kind != PEER_JOIN)
		return SENDER_COMPATIBLE;
	v->heard_older = true;
	return cluster_version_format(v) == MVCC_FORMAT_OLDEST ? SENDER_COMPATIBLE
							       : SENDER_PREVIOUS;
}

/* A member of 0.9.0 can still have format 9 too, but leaves it as soon as it hears this node. */
bool cluster_version_is_hello_of_0_8_0(struct cluster_version *v, const struct peer_frame *hello,
				       int64_t now_ns)
{
	if (MVCC_FORMAT + hello->upgrades >= MVCC_FORMAT_OLDEST)
		return false;
	if (v->behind.id == 0 || now_ns - v->behind.last_ns > HELLO_GAP_NS_MAX) {
		v->behind.id = hello->from;
		v->behind.first_ns = now_ns;
	}
	if (v->behind.id != hello->from)
		return false;
	v->behind.last_ns = now_ns;
	return now_ns - v->behind.first_ns >= BEHIND_NS_MAX;
}

/* A new cluster starts with the latest format, unless a node of an older version was heard. */
void cluster_version_found(struct cluster_version *v)
{
	if (!v->heard_older)
		upgrade_to(v, MVCC_FORMAT_LATEST);
}

void cluster_version_start(struct cluster_version *v, uint32_t stored_format)
{
	upgrade_to(v, stored_format);
}

void cluster_version_tick(struct cluster_version *v, struct mvcc *m, bool complete, int64_t now_ns)
{
	if (cluster_version_format(v) == MVCC_FORMAT_LATEST || now_ns < v->offer_ns)
		return;
	v->offer_ns = now_ns + OFFER_EVERY_NS;
	/* After a crash, the store reaches its format only when the log is applied again. */
	upgrade_to(v, mvcc_format(m));
	upgrade_to(v, upgrade_exchange(v, complete, now_ns));
}
