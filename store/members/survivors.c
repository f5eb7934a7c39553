/* survivors.c: finds out whether a quorum is still possible after members have lost their data, and
 * which member has come furthest if it is not.
 *
 * Nodes without a leader send join requests to all members, and each request says how far its
 * sender's data reaches. A member whose data is lost or damaged never votes, because it may have
 * forgotten a vote or an entry. Only the operator's `tallyctl recover` continues without a quorum.
 * The recovered node then adds the members that were waiting with it. */
#include "base/shell_word.h"
#include "store/members/internal.h"

#include <stdio.h>
#include <string.h>

/* A request counts for this long. Its sender repeats it ten times as often. */
#define SURVIVOR_NS (2000 * MS)
#define ADVICE                                                                                     \
	"no quorum is possible, because the data of %s is damaged or lost; %s%s has come "         \
	"furthest, so run there: `tallyctl recover %s`"

void membership_note_survivor(struct membership *m, const struct join_request *a)
{
	struct survivor *s = &m->survivors[0];
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		if (strcmp(m->survivors[i].asked.who.name, a->who.name) == 0) {
			s = &m->survivors[i];
			break;
		}
		if (m->survivors[i].at_ns < s->at_ns)
			s = &m->survivors[i];
	}
	*s = (struct survivor){*a, m->now_ns};
}

/* Returns the recent request of the node with this name, or NULL. */
static const struct join_request *request_of(const struct membership *m, const char *name)
{
	for (const struct survivor *s = m->survivors; s < m->survivors + STORE_MEMBERS_MAX; s++)
		if (strcmp(s->asked.who.name, name) == 0)
			return m->now_ns - s->at_ns <= SURVIVOR_NS ? &s->asked : NULL;
	return NULL;
}

static bool has_lost_data(const struct join_request *a)
{
	return a && a->id == 0 && a->needs_slot;
}

bool membership_is_wiped(const struct membership *m, const char *name)
{
	return has_lost_data(request_of(m, name));
}

bool membership_waits_since_before(const struct membership *m, const char *name, uint64_t term)
{
	const struct join_request *a = request_of(m, name);
	return has_lost_data(a) && a->last.cluster_id == m->identity->cluster_id &&
	       a->last.time_ns != LAST_CHANGE_UNKNOWN && a->last.at.term < term;
}

/* Lists the voters. A node that has lost its data may not know which members vote, and then lists
 * all that DATA/node names. Returns their number. */
static uint32_t list_voters(const struct membership *m, const char *names[STORE_MEMBERS_MAX + 1])
{
	const struct members *known = m->raft ? &m->now : &m->gossiped;
	const struct identity *me = m->identity;
	uint32_t count = 0;
	for (uint32_t i = 0; i < known->count; i++)
		if (members_is_voter(known, known->table[i].id))
			names[count++] = known->table[i].who.name;
	if (known->count > 0)
		return count;
	names[count++] = me->name;
	if (me->voting == VOTING_ALONE)
		return count;
	for (uint32_t i = 0; i < me->peers_count; i++)
		names[count++] = me->peers[i].who.name;
	for (uint32_t i = 0; me->peers_count == 0 && i < me->first_count; i++)
		if (strcmp(me->first[i].name, me->name) != 0)
			names[count++] = me->first[i].name;
	return count;
}

uint32_t membership_count_wiped(const struct membership *m, char *names, size_t size)
{
	const char *voters[STORE_MEMBERS_MAX + 1];
	const uint32_t voters_count = list_voters(m, voters);
	uint32_t count = 0;
	size_t at = 0;
	names[0] = '\0';
	for (uint32_t i = 0; i < voters_count; i++) {
		const bool is_self = strcmp(voters[i], m->identity->name) == 0;
		if (is_self ? !m->identity->lost : !membership_is_wiped(m, voters[i]))
			continue;
		count++;
		if (at < size)
			at += (size_t)snprintf(names + at, size - at, "%s%s", at > 0 ? ", " : "",
					       voters[i]);
	}
	return count;
}

/* A member of 0.9.0 does not say how far its log reaches. */
static bool is_sound_without_position(const struct join_request *a)
{
	return a->id != 0 && a->last.cluster_id == 0;
}

/* Returns true if `a` is the better node to recover. A sound member reports the end of its log, and
 * a damaged one its last change. So a sound member wins if it has that change. A store that lacks
 * pages can lack any file, which is worse than lacking the last changes. */
static bool is_further(const struct join_request *a, const struct join_request *b)
{
	if (is_sound_without_position(a) != is_sound_without_position(b))
		return is_sound_without_position(a);
	if ((a->last.at.index == 0) != (b->last.at.index == 0))
		return b->last.at.index == 0;
	if (a->last.is_partial != b->last.is_partial)
		return b->last.is_partial;
	if (a->last.at.term != b->last.at.term)
		return a->last.at.term > b->last.at.term;
	if (a->last.at.index != b->last.at.index)
		return a->last.at.index > b->last.at.index;
	if (has_lost_data(a) != has_lost_data(b))
		return has_lost_data(b);
	if ((a->last.time_ns == LAST_CHANGE_UNKNOWN) != (b->last.time_ns == LAST_CHANGE_UNKNOWN))
		return b->last.time_ns == LAST_CHANGE_UNKNOWN;
	return strcmp(a->who.name, b->who.name) < 0;
}

/* Returns the request of the node whose data reaches furthest, which may be this node's `own`. */
static const struct join_request *find_furthest(const struct membership *m,
						const struct join_request *own)
{
	const struct join_request *best = own;
	for (const struct survivor *s = m->survivors; s < m->survivors + STORE_MEMBERS_MAX; s++) {
		const struct join_request *a = request_of(m, s->asked.who.name);
		if (!a)
			continue;
		const uint64_t cluster_id = a->id != 0 ? a->cluster_id : a->last.cluster_id;
		if ((!own->last.cluster_id || cluster_id == own->last.cluster_id) &&
		    is_further(a, best))
			best = a;
	}
	return best;
}

bool membership_has_lost_quorum(const struct membership *m)
{
	const char *voters[STORE_MEMBERS_MAX + 1];
	const uint32_t count = list_voters(m, voters);
	char names[1];
	const uint32_t wiped = membership_count_wiped(m, names, sizeof(names));
	/* One of two voters can continue alone. Without a configuration, learners count too. */
	const bool needs_majority = count == 2 || (!m->raft && m->gossiped.count == 0);
	return needs_majority ? wiped > count / 2 : wiped > 0 && count - wiped <= count / 2;
}

/* Returns the name of a voter whose data could not be compared, or NULL. */
static const char *find_silent(const struct membership *m)
{
	const char *voters[STORE_MEMBERS_MAX + 1];
	const uint32_t count = list_voters(m, voters);
	for (uint32_t i = 0; i < count; i++)
		if (strcmp(voters[i], m->identity->name) != 0 && !request_of(m, voters[i]))
			return voters[i];
	return NULL;
}

bool membership_describe_lost_quorum(const struct membership *m, char *out, size_t size)
{
	struct join_request own;
	char names[60], caveat[STORE_NAME_MAX + 40] = "";
	if (!membership_has_lost_quorum(m))
		return false;
	membership_make_request(m, &own);
	const struct join_request *best = find_furthest(m, &own);
	if (best->last.at.index == 0 && !is_sound_without_position(best))
		return false;
	membership_count_wiped(m, names, sizeof(names));
	const char *silent = find_silent(m);
	if (silent)
		snprintf(caveat, sizeof(caveat), "start %s if you can, or else: ", silent);
	/* A command whose path is cut off would name another directory. */
	if (!best->data[0] || (size_t)snprintf(out, size, ADVICE, names, caveat, best->who.name,
					       shell_word(best->data).text) >= size)
		snprintf(out, size, ADVICE, names, caveat, best->who.name, "DATA");
	return true;
}

bool membership_add_former(struct membership *m, const struct join_request *a)
{
	const struct identity *me = m->identity;
	struct members next;
	if (!has_lost_data(a) || a->last.cluster_id != me->former_cluster_id)
		return false;
	for (uint32_t i = 0; i < me->former_count; i++) {
		if (strcmp(me->former[i], a->who.name) != 0)
			continue;
		/* As after `member add`, the id is a placeholder until the node is admitted. */
		const uint64_t id = membership_challenge(m, a->incarnation ^ me->id);
		if (membership_is_committed(m) && !members_has_address(&m->now, a->who.address) &&
		    members_add(&m->now, id, &a->who, MEMBER_VOTES, &next) == 0)
			membership_propose(m, &next); /* This fails unless this node leads. */
		return true;
	}
	return false;
}
