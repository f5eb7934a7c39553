/* roster.c: records in DATA/node who the other members are, and whether one of them votes. A node
 * whose store is unreadable must still know whom to ask for a copy, and whether its own data may be
 * the only copy of some changes. A mark is the log position at which `member down --force` (a
 * force) made this node the only voter. */
#include "store/members/internal.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define RETRY_NS (10000 * MS)

/* A failure does not stop the node, which must keep working on a full disk. */
static void save_roster(struct membership *m)
{
	m->roster_unsaved = m->callbacks.keep(m->callbacks.ctx, m->identity) < 0;
	if (m->roster_unsaved)
		m->record_ns = m->now_ns + RETRY_NS;
}

/* Lists the other members that have joined. Returns true if the list has changed. */
static bool update_peers(struct membership *m)
{
	struct identity *me = m->identity;
	uint32_t count = 0;
	bool changed = false;
	/* The initial members are listed already. With peers, 0.8.0 would not start from them. */
	for (uint32_t i = 0; m->now.version > 0 && i < m->now.count; i++) {
		const struct member *one = &m->now.table[i];
		const char *address = membership_address_of(m, one->id, &one->who);
		if (one->id == me->id || !address[0] || !members_has_joined(&m->now, one))
			continue;
		struct identity_peer *peer = &me->peers[count++];
		changed |= peer->id != one->id || strcmp(peer->who.address, address) != 0;
		*peer = (struct identity_peer){one->id, one->who};
		snprintf(peer->who.address, sizeof(peer->who.address), "%s", address);
	}
	changed |= count != me->peers_count;
	me->peers_count = count;
	return changed;
}

/* A node counts as the only voter from the start of a hand-over, until a promotion is committed.
 * The marks of its forces stay until the absent member votes too, even if a third one has joined.
 * Returns true if either has changed. */
static bool update_voting(struct membership *m)
{
	struct identity *me = m->identity;
	const struct raft_members *now = raft_members_now(m->raft);
	const enum identity_voting was = me->voting;
	const uint32_t marks = me->forced.count;
	if (now->voters_count == 1 && now->voters[0] == me->id) {
		me->voting = VOTING_ALONE;
	} else if (membership_is_committed(m)) {
		me->voting = VOTING_SHARED;
		me->forced.count = now->learners_count > 0 ? marks : 0;
	}
	return me->voting != was || me->forced.count != marks;
}

void membership_roster_changed(struct membership *m)
{
	struct raft_status status;
	if (!m->raft)
		return;
	raft_status(m->raft, &status);
	m->record_index = status.log_last;
	m->record_ns = m->now_ns;
}

/* Updates DATA/node when due. That blocks, so the log must first show that the disk works. */
void membership_record_roster(struct membership *m, const struct raft_status *status)
{
	if (m->now_ns < m->record_ns || status->stored < MIN(m->record_index, status->log_last))
		return;
	m->record_ns = INT64_MAX;
	const bool is_standalone = m->now.version == 0 && m->now.count == 1;
	/* A new member replays old configurations, which lack it. */
	if (is_standalone || !members_find(&m->now, m->identity->id))
		return;
	const bool has_new_peers = update_peers(m), has_new_voting = update_voting(m);
	if (has_new_peers || has_new_voting || m->roster_unsaved)
		save_roster(m);
}

void membership_record_force(struct membership *m, struct log_position mark, enum greeting greeting)
{
	struct force_marks marks = membership_forced(m);
	/* A restore is most likely before the first force, or before one of the latest. */
	if (marks.count == FORCE_MARKS_MAX)
		memmove(&marks.at[1], &marks.at[2], (--marks.count - 1) * sizeof(*marks.at));
	marks.unheard = (marks.count > 0 && marks.unheard) || greeting == GREETING_NONE;
	marks.at[marks.count++] = mark;
	m->identity->voting = VOTING_ALONE;
	m->identity->forced = marks;
	save_roster(m);
}
