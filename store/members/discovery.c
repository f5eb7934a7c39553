/* discovery.c: tells the transport where the members are, and sends them the configuration outside
 * the Raft log (gossip). So a member that was away or removed ("departed") learns of changes. */
#include "store/members/internal.h"

struct links {
	struct peer_member of[PEER_MEMBERS_MAX];
	uint32_t count;
};

static void link_add(struct links *l, uint64_t id, const char *address)
{
	for (uint32_t i = 0; i < l->count; i++)
		if (l->of[i].id == id)
			return;
	if (l->count < PEER_MEMBERS_MAX && address[0])
		l->of[l->count++] = (struct peer_member){id, address};
}

static void links_of(const struct membership *m, const struct members *t, struct links *l)
{
	for (uint32_t i = 0; i < t->count; i++)
		if (members_find(t, t->table[i].id))
			link_add(l, t->table[i].id,
				 membership_address_of(m, t->table[i].id, &t->table[i].who));
}

void membership_set_links(struct membership *m)
{
	struct links l = {.count = 0};
	const struct identity *me = m->identity;
	links_of(m, &m->now, &l);
	/* Keep links to the members of the last committed configuration too. Until a newer
	 * configuration is committed, a member that it removes may still become leader. This node
	 * must then receive that leader's entries, which revert the change. */
	links_of(m, &m->committed, &l);
	if (m->gossiped.version >= m->now.version)
		links_of(m, &m->gossiped, &l);
	for (uint32_t i = 0; i < DEPARTED_MAX; i++)
		if (m->departed[i].until_ns > m->now_ns)
			link_add(&l, m->departed[i].who.id, m->departed[i].who.who.address);
	for (uint32_t i = 0; m->now.count == 0 && i < me->peers_count; i++)
		link_add(&l, me->peers[i].id,
			 membership_address_of(m, me->peers[i].id, &me->peers[i].who));
	/* Connections to the members in cluster= stay until Raft has started, even if this node
	 * already has its member id. */
	for (uint32_t i = 0; !m->raft && i < me->first_count; i++)
		link_add(&l, members_initial_id(me->first[i].name), me->first[i].address);
	m->callbacks.links(m->callbacks.ctx, l.of, l.count);
}

void membership_note_departed(struct membership *m, const struct member *who)
{
	struct departed *oldest = &m->departed[0];
	for (uint32_t i = 1; i < DEPARTED_MAX; i++)
		if (m->departed[i].until_ns < oldest->until_ns)
			oldest = &m->departed[i];
	*oldest = (struct departed){*who, m->now_ns + DEPARTED_NS};
}

bool membership_read(struct span bytes, struct members *out)
{
	struct raft_members raft;
	return raft_members_decode(bytes, &raft) == 0 && members_decode(&raft, out) == 0;
}

void membership_learn(struct membership *m, const struct members *t)
{
	if (t->count == 0 || (m->gossiped.count > 0 && t->version < m->gossiped.version))
		return;
	m->gossiped = *t;
	membership_set_links(m);
}

/* Returns Raft's member table, or the gossiped one if Raft's is older and lacks this node. */
const struct members *membership_newest(const struct membership *m)
{
	return m->now.count == 0 || (m->gossiped.version > m->now.version &&
				     !members_find(&m->now, m->identity->id))
		       ? &m->gossiped
		       : &m->now;
}

/* --- gossip --- */

static void send_gossip_to(struct membership *m, uint64_t to)
{
	if (to != m->identity->id)
		m->callbacks.send(m->callbacks.ctx, to, PEER_MEMBERS, span_of_writer(&m->payload));
}

void membership_gossip(struct membership *m)
{
	struct writer bytes = {0};
	struct raft_members raft = members_raft(&m->now, &m->context);
	raft_members_encode(&bytes, &raft);
	writer_clear(&m->payload);
	writer_u8(&m->payload, GOSSIP);
	writer_u8(&m->payload, membership_is_committed(m));
	writer_bytes(&m->payload, bytes.data, bytes.size);
	writer_free(&bytes);
	for (uint32_t i = 0; i < m->now.count; i++)
		if (members_find(&m->now, m->now.table[i].id))
			send_gossip_to(m, m->now.table[i].id);
	for (uint32_t i = 0; i < DEPARTED_MAX; i++)
		if (m->departed[i].until_ns > m->now_ns)
			send_gossip_to(m, m->departed[i].who.id);
	m->gossip_ns = m->now_ns + GOSSIP_NS;
}

/* Learns from gossip. A newer committed configuration without this node means it was removed. */
void membership_handle_gossip(struct membership *m, bool committed, struct span bytes)
{
	struct members t;
	if (!membership_read(bytes, &t))
		return;
	membership_learn(m, &t);
	if (committed && m->raft)
		membership_learn_addresses(m, &t);
	if (committed && m->raft && t.version > m->now.version && m->now.count > 0 &&
	    !members_find(&t, m->identity->id))
		m->removed = true;
}
