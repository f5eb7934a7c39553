/* addresses.c: keeps track of where the members are, and moves this node to its own address.
 *
 * Only a committed configuration changes an address. A member that acted on a change that is later
 * reverted could no longer reach the leader that reverts it. README.md has the whole picture. */
#include "store/members/internal.h"

#include <stdio.h>
#include <string.h>

#define FOLLOW_NS (200 * MS) /* The pause between attempts to listen at a new address. */
#define CHECK_NS (1000 * MS) /* The pause between checks of an unchanged address. */

/* Returns the address that `tallyctl renumber` gave to a member, or NULL. */
static const char *renumbered(const struct identity *me, const char *name)
{
	for (uint32_t i = 0; i < me->renumbered_count; i++)
		if (strcmp(me->renumbered[i].name, name) == 0)
			return me->renumbered[i].address;
	return NULL;
}

const char *membership_address_of(const struct membership *m, uint64_t id,
				  const struct store_member *who)
{
	const char *address = renumbered(m->identity, who->name);
	const struct member *known = members_find(&m->addresses, id);
	if (address)
		return address;
	return known && known->who.address[0] ? known->who.address : who->address;
}

/* Forgets each address from `tallyctl renumber` once the committed member table `t` has adopted it,
 * or has changed that member's address in another way. */
static void settle_renumbered(struct membership *m, const struct members *t)
{
	struct identity *me = m->identity;
	uint32_t kept = 0;
	for (uint32_t i = 0; i < me->renumbered_count; i++) {
		const struct store_member *r = &me->renumbered[i];
		const struct member *was = members_named(&m->addresses, r->name);
		const struct member *is = members_named(t, r->name);
		bool changed = was && (!is || strcmp(was->who.address, is->who.address) != 0);
		if (!changed && !(is && strcmp(is->who.address, r->address) == 0))
			me->renumbered[kept++] = *r;
	}
	m->identity_unsaved |= kept != me->renumbered_count;
	me->renumbered_count = kept;
}

void membership_learn_addresses(struct membership *m, const struct members *committed)
{
	if (committed->count == 0 ||
	    (m->addresses.count > 0 && committed->version <= m->addresses.version))
		return;
	settle_renumbered(m, committed);
	m->addresses = *committed;
	m->follow_ns = 0;
	membership_set_links(m);
}

/* Remembers where a member asks from, if that is not its known address, to contact it there. */
void membership_note_sender(struct membership *m, const struct join_request *a)
{
	const struct member *known = members_find(&m->now, a->id);
	if (known && strcmp(membership_address_of(m, a->id, &known->who), a->who.address) != 0)
		m->elsewhere = (struct identity_peer){a->id, a->who};
}

/* Listens at the address that the cluster has for this node, and saves (`keep`) any change. */
void membership_follow_address(struct membership *m)
{
	struct identity *me = m->identity;
	const struct member *self = members_find(&m->addresses, me->id);
	if (!self || m->now_ns < m->follow_ns)
		return;
	const char *address = membership_address_of(m, me->id, &self->who);
	bool differs = strcmp(address, me->address) != 0;
	/* A node without a leader checks its listening address again, because its machine may have
	 * lost or regained that address. */
	bool cut_off = m->now_ns - m->leader_ns >= 2 * m->election_ns;
	m->follow_ns = m->now_ns + (differs ? FOLLOW_NS : CHECK_NS);
	if (address[0] && (differs || cut_off) && m->callbacks.listen &&
	    m->callbacks.listen(m->callbacks.ctx, address) == 0 && differs) {
		snprintf(me->address, sizeof(me->address), "%s", address);
		me->moved = m->identity_unsaved = true;
	}
	if (m->identity_unsaved) {
		m->persist_error = m->callbacks.keep(m->callbacks.ctx, me);
		m->identity_unsaved = m->persist_error < 0;
	}
}

bool membership_renumber_due(const struct membership *m, const struct raft_status *status,
			     struct members *next)
{
	const struct identity *me = m->identity;
	struct store_member moves[STORE_MEMBERS_MAX];
	uint32_t count = 0;
	for (uint32_t i = 0; i < me->renumbered_count; i++) {
		const struct member *one = members_named(&m->now, me->renumbered[i].name);
		const struct raft_progress *p = one ? members_progress(status, one->id) : NULL;
		/* An address from `tallyctl renumber` is proposed only once the member acknowledges
		 * log entries there, which proves that the address is right. */
		if (p && (one->id == me->id || (p->recent && p->match > 0)))
			moves[count++] = me->renumbered[i];
	}
	return count > 0 && members_move(&m->now, moves, count, next) == 0;
}
