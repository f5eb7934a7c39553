/* pair.c: lets one member of a cluster of two continue alone. The other becomes a learner, and the
 * leader promotes it again like any new member. A stopping member hands its vote over; after a
 * crash, `member down --force` (a "force") takes it. A greeting is the other's first hello
 * (rollback_guard.c) since this node started. */
#include "base/shell_word.h"
#include "store/members/internal.h"

#include <errno.h>
#include <stdio.h>

/* Two forces on copies of one disk should not reach similar terms. */
#define FORCE_SKIP_TERMS_RANGE 1000000u
#define REFUSE(...) (snprintf(why, MEMBER_WHY_BYTES, __VA_ARGS__), -EPERM)

/* Returns the other member if the cluster has exactly two, and both are meant to vote. */
static const struct member *partner(const struct membership *m)
{
	const struct member *t = m->now.table;
	if (m->now.count != 2 || !(t[0].flags & t[1].flags & MEMBER_VOTES) ||
	    !members_find(&m->now, m->identity->id))
		return NULL;
	return &t[t[0].id == m->identity->id];
}

static bool answers(const struct membership *m, uint64_t id)
{
	return m->callbacks.answers && m->callbacks.answers(m->callbacks.ctx, id);
}

/* Returns false if the member reports a full or hung disk. The latter counts only while it lags, so
 * this pretends that it lacks entry 1. */
static bool can_store(const struct membership *m, uint64_t id)
{
	const struct raft_progress behind = {.id = id, .recent = true};
	return !m->callbacks.is_usable || m->callbacks.is_usable(m->callbacks.ctx, &behind, 1);
}

static enum greeting greeting(const struct membership *m, uint64_t id)
{
	return m->callbacks.greeting ? m->callbacks.greeting(m->callbacks.ctx, id)
				     : GREETING_KNOWS_PAIRS;
}

/* Returns true for another member that is meant to vote, and whose machine has joined. */
static bool is_due_to_vote(const struct membership *m, const struct member *one)
{
	return one->id != m->identity->id && (one->flags & MEMBER_VOTES) &&
	       members_has_joined(&m->now, one);
}

bool membership_is_alone(const struct membership *m)
{
	for (uint32_t i = 0; i < m->now.count; i++)
		if (is_due_to_vote(m, &m->now.table[i]))
			return m->raft && raft_is_only_voter(m->raft);
	return false;
}

/* Returns the member whose greeting a restarted only voter awaits, because it may have been forced
 * meanwhile, or NULL. This does not use partner(), as a third member may have been added. */
const struct member *membership_awaited(const struct membership *m)
{
	const struct force_marks *marks = &m->identity->forced;
	if (m->released || !raft_is_only_voter(m->raft))
		return NULL;
	for (uint32_t i = 0; i < m->now.count; i++) {
		const struct member *one = &m->now.table[i];
		/* A member that has set its data aside sends no hello, but it may still show that
		 * it has not worked since this node was last forced. */
		const bool is_behind = marks->count > 0 &&
				       membership_waits_since_before(
					       m, one->who.name, marks->at[marks->count - 1].term);
		if (is_due_to_vote(m, one) && greeting(m, one->id) == GREETING_NONE && !is_behind)
			return one;
	}
	return NULL;
}

void membership_hold(struct membership *m)
{
	m->released = !membership_awaited(m);
	if (m->released)
		raft_release(m->raft);
	else
		raft_hold(m->raft);
}

/* Tells Raft that this node stops, and returns true, if the partner can take its vote now. */
bool membership_offer_vote(struct membership *m)
{
	const struct member *other = partner(m);
	if (!other || !answers(m, other->id) || !can_store(m, other->id) ||
	    greeting(m, other->id) != GREETING_KNOWS_PAIRS)
		return false;
	raft_leave(m->raft);
	return true;
}

/* Decides a hand-over that the partner can't take now: wait, or fail if this node still votes. */
int membership_hand_over_result(const struct membership *m, const struct raft_status *status,
				int64_t submitted_ns)
{
	const struct member *other = partner(m);
	if (!other)
		return -ENOENT;
	if (answers(m, other->id)) {
		/* A partner that has just started or still catches up may soon take the vote. */
		if (raft_is_only_voter(m->raft) || m->now_ns - submitted_ns < MEMBER_WATCH_NS)
			return -EINPROGRESS;
	}
	return status->learner ? 0 : -EHOSTUNREACH;
}

/* Returns the log positions of past forces, without those that no log entry has followed. */
struct force_marks membership_forced(const struct membership *m)
{
	struct force_marks marks = m->identity->forced;
	struct raft_status status;
	raft_status(m->raft, &status);
	while (marks.count > 0 &&
	       raft_term_at(m->raft, status.log_last) < marks.at[marks.count - 1].term)
		marks.count--;
	return marks;
}

/* Begins a history that the partner cannot mistake for its own, in case this disk is an old copy.
 * The mark is written before any entry of that history. */
static void mark_force(struct membership *m, const struct member *other)
{
	struct raft_status status;
	const uint64_t random = membership_challenge(m, m->identity->id);
	raft_skip_terms(m->raft, FORCE_SKIP_TERMS_MIN + random % FORCE_SKIP_TERMS_RANGE);
	raft_status(m->raft, &status);
	membership_record_force(
		m, (struct log_position){.term = status.term, .index = status.log_last},
		greeting(m, other->id));
}

/* Makes this node the only voter if it is not yet, and ends its wait for a hello. */
static void continue_without(struct membership *m, const struct member *other)
{
	struct members next;
	if (m->callbacks.forced)
		m->callbacks.forced(m->callbacks.ctx, other->who.name);
	mark_force(m, other);
	m->released = true;
	membership_hold(m);
	if (raft_is_only_voter(m->raft))
		return;
	members_demote(&m->now, other->id, &next);
	const struct raft_members raft = members_raft(&next, &m->context);
	raft_go_alone(m->raft, &raft);
}

/* Advances `member down`. Returns 0 once this node works alone, -EINPROGRESS, or -EPERM. */
int membership_down(struct membership *m, const struct raft_status *status,
		    const struct member_request *q, int64_t submitted_ns, char *why)
{
	const struct member *other = partner(m);
	const struct member *named = members_by_name_or_id(&m->now, q->target);
	const struct member *awaited = membership_awaited(m);
	/* Its own log may still show a pair, but the other member is known to have continued. */
	if (m->removed)
		return REFUSE("this node was removed from the cluster: see tallyctl help replace");
	/* A third member may have been added while this node was alone. */
	if (raft_is_only_voter(m->raft) && named && named->id != m->identity->id &&
	    (named->flags & MEMBER_VOTES))
		other = awaited ? awaited : named;
	if (!other)
		return REFUSE("this is only for a cluster of two: see tallyctl help lost-majority");
	const char *name = other->who.name;
	if (named != other)
		return REFUSE("this node can only continue without %s", name);
	if (!q->force)
		return REFUSE("if %s has continued alone too, the files will differ for good; add "
			      "--force if you know that it has not",
			      name);
	if (raft_is_only_voter(m->raft)) {
		if (!m->released)
			continue_without(m, other);
		const bool commits = status->role == RAFT_LEADER &&
				     raft_term_at(m->raft, status->commit) == status->term;
		return commits && membership_is_committed(m) ? 0 : -EINPROGRESS;
	}
	/* The partner may have just crashed, or call itself unfit because it has just joined. */
	if (answers(m, other->id) && m->now_ns - submitted_ns < MEMBER_WATCH_NS)
		return -EINPROGRESS;
	if (answers(m, other->id) && can_store(m, other->id))
		return REFUSE("%s still works: stop it first", name);
	if (!raft_may_go_alone(m->raft))
		return REFUSE("%s had the only vote, and may have changes that this node lacks: "
			      "start it, or see tallyctl help lost-majority",
			      name);
	continue_without(m, other);
	return -EINPROGRESS;
}

bool membership_pair_health(const struct membership *m, const struct raft_status *status, char *out,
			    size_t size)
{
	const struct member *awaited = membership_awaited(m);
	const struct member *other = awaited ? awaited : partner(m);
	if (!awaited &&
	    (!other || answers(m, other->id) || raft_is_only_voter(m->raft) || status->leader != 0))
		return false;
	const char *name = other->who.name;
	const bool may_continue = awaited || raft_may_go_alone(m->raft);
	const bool wiped = membership_is_wiped(m, name);
	if (wiped && !may_continue)
		return false; /* Only `recover` helps, as in a larger cluster. */
	if (wiped)
		snprintf(out, size, "no leader: %s lost its data; see: tallyctl member down %s",
			 name, shell_word(name).text);
	else if (may_continue)
		snprintf(out, size,
			 "no leader: a majority of the 2 members does not answer; start %s, or "
			 "see: tallyctl member down %s",
			 name, shell_word(name).text);
	else
		snprintf(out, size, "no leader: waiting for %s, which may have newer files", name);
	return true;
}
