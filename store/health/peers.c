/* peers.c: lists the members, and sends frames to them. */
#include "store/health/peers.h"

const struct raft_members *peers_members(const struct peers *p)
{
	return raft_members_now(p->raft);
}

uint32_t peers_count(const struct peers *p)
{
	return peers_members(p)->voters_count + peers_members(p)->learners_count;
}

uint64_t peers_id(const struct peers *p, uint32_t index)
{
	const struct raft_members *m = peers_members(p);
	return index < m->voters_count ? m->voters[index] : m->learners[index - m->voters_count];
}

void peers_send(const struct peers *p, uint64_t to, enum peer_kind kind, struct span payload)
{
	if (p->net)
		peer_net_send(p->net, to, kind, payload);
}

void peers_broadcast(const struct peers *p, enum peer_kind kind, struct span payload)
{
	for (uint32_t i = 0; i < peers_count(p); i++)
		if (peers_id(p, i) != p->self)
			peers_send(p, peers_id(p, i), kind, payload);
}
