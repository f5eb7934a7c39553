/* probe.c: finds out which node listens at the address of a new or moved member.
 *
 * A node that already belongs to a cluster would never join. So the leader probes the address
 * before it adds the member, and afterwards until the member responds. */
#include "store/members/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define NOBODY_NS (500 * MS)
#define SILENT_NS (1500 * MS)
#define CLAIM_NS (3 * GOSSIP_NS)
#define KEEP_CURRENT "keep the one whose files are current (compare revision in @status)"

/* Returns the probe with this id. A new probe replaces the oldest one. */
static struct probe *probe_of(struct membership *m, uint64_t id)
{
	struct probe *oldest = &m->probes[0];
	for (uint32_t i = 0; i < PROBES_MAX; i++) {
		if (m->probes[i].id == id)
			return &m->probes[i];
		if (m->probes[i].began_ns < oldest->began_ns)
			oldest = &m->probes[i];
	}
	*oldest = (struct probe){.id = id, .began_ns = m->now_ns, .reached_ns = m->now_ns};
	return oldest;
}

enum probed { NOT_YET_ADDED, ALREADY_ADDED };

/* Asks the node at `address` who it is, with a join request whose `incarnation` is the probe's id.
 * Here `needs_slot` tells the node that it was already added as a member. */
static void send_probe(struct membership *m, struct probe *g, const char *address, enum probed node)
{
	const struct member *self = members_find(&m->now, m->identity->id);
	struct join_request a = {.incarnation = g->id,
				 .cluster_id = m->identity->cluster_id,
				 .id = m->identity->id,
				 .needs_slot = node == ALREADY_ADDED};
	if (!self)
		return;
	a.who = self->who;
	if (m->identity->moved)
		memcpy(a.who.address, m->identity->address, sizeof(a.who.address));
	writer_clear(&m->payload);
	join_request_encode(&a, &m->payload);
	g->reached = m->callbacks.send_to(m->callbacks.ctx, address, g->id,
					  span_of_writer(&m->payload)) == 0;
	if (g->reached)
		g->reached_ns = m->now_ns;
}

/* Judges the node that has answered at the new address of a member. It must be that member, and
 * not a clone that runs beside the member. */
static int verify_moved_member(struct membership *m, const struct member_request *q,
			       const struct probe *g, char why[MEMBER_WHY_BYTES])
{
	const struct member *who = members_named(&m->now, q->who.name);
	const struct raft_progress *p = members_progress(m->judge.status, who->id);
	bool foreign = g->cluster_id != 0 && g->cluster_id != m->identity->cluster_id;
	bool alive = who->id == m->identity->id || (p && p->recent);
	if (foreign || strcmp(g->name, who->who.name) != 0) {
		snprintf(why, MEMBER_WHY_BYTES, "%s is the address of %s%s", q->who.address,
			 g->name, foreign ? ", a node of another cluster" : "");
		return -EEXIST;
	}
	if (!alive || m->callbacks.is_current_boot(m->callbacks.ctx, who->id, g->epoch))
		return 0;
	/* The member still seems to run at its old address. But a member that has just stopped
	 * counts as alive for one more election timeout, so the leader waits before it reports a
	 * clone. */
	if (m->now_ns - g->began_ns < m->election_ns + NOBODY_NS)
		return -EINPROGRESS;
	snprintf(why, MEMBER_WHY_BYTES,
		 "%s still runs elsewhere, so the node at %s is a clone: stop one of the two",
		 who->who.name, q->who.address);
	return -EEXIST;
}

/* Checks who listens at a new address. Returns 0 to allow the change, or -EINPROGRESS to wait. */
int membership_probe_address(void *ctx, const struct member_request *q, char why[MEMBER_WHY_BYTES])
{
	struct membership *m = ctx;
	struct probe *g = probe_of(m, q->id);
	int64_t waited_ns = m->now_ns - g->began_ns;
	if (g->answered && q->type == MEMBER_UPDATE)
		return verify_moved_member(m, q, g, why);
	if (g->answered && g->cluster_id == 0)
		return 0;
	if (g->answered) {
		bool ours = g->cluster_id == m->identity->cluster_id;
		snprintf(why, MEMBER_WHY_BYTES, "%s at %s has data from %s", q->who.name,
			 q->who.address,
			 ours ? "an earlier membership in this cluster: stop it, move its data "
				"directory away, and run this command again"
			      : "another cluster: " KEEP_CURRENT);
		return -EEXIST;
	}
	if (g->reached && waited_ns >= SILENT_NS) {
		snprintf(
			why, MEMBER_WHY_BYTES,
			"the node at %s does not answer: it needs the same secret= as this cluster",
			q->who.address);
		return -EHOSTUNREACH;
	}
	/* No node listens at the address. A member may be added before it is started. */
	if (!g->reached && m->now_ns - g->reached_ns >= NOBODY_NS)
		return 0;
	send_probe(m, g, q->who.address, NOT_YET_ADDED);
	return -EINPROGRESS;
}

bool membership_note_probe(struct membership *m, const struct join_answer *a, uint64_t epoch)
{
	for (uint32_t i = 0; i < PROBES_MAX; i++) {
		struct probe *g = &m->probes[i];
		if (g->id != a->asked)
			continue;
		g->answered = true;
		g->cluster_id = a->cluster_id;
		g->epoch = epoch;
		memcpy(g->name, a->name, sizeof(g->name));
		return true;
	}
	return false;
}

/* Probes the members that don't answer, and notes one that is in another cluster as `stray`. */
void membership_probe_silent(struct membership *m, const struct raft_status *status)
{
	m->stray.name[0] = '\0';
	for (uint32_t i = 0; i < status->members_count; i++) {
		const struct raft_progress *p = &status->members[i];
		const struct member *one = members_find(&m->now, p->id);
		if (!one || p->id == m->identity->id || p->recent ||
		    (p->match > 0 && !raft_is_only_voter(m->raft)))
			continue;
		struct probe *g = probe_of(m, p->id);
		send_probe(m, g, one->who.address, ALREADY_ADDED);
		if (g->answered && g->cluster_id != 0 && g->cluster_id != m->identity->cluster_id)
			m->stray = one->who;
	}
}

/* Notes that another cluster's leader has added this node as its member (send_probe). */
void membership_note_claim(struct membership *m, const struct join_request *a)
{
	if (!a->needs_slot || m->identity->id == 0)
		return;
	m->claimant = a->who;
	m->claimed_ns = m->now_ns;
}

bool membership_is_split(const struct membership *m)
{
	return m->stray.name[0] || (m->claimant.name[0] && m->now_ns - m->claimed_ns < CLAIM_NS);
}

/* Warns that this node and another member belong to different clusters. Both nodes print the same
 * advice, because either cluster may have the only current files, as after `tallyctl recover`. */
void membership_probe_health(const struct membership *m, char *out, size_t size)
{
	const struct store_member *other = m->stray.name[0] ? &m->stray : &m->claimant;
	if (membership_is_split(m))
		snprintf(out, size,
			 "this node and %s at %s belong to different clusters: " KEEP_CURRENT,
			 other->name, other->address);
}
