/* member_request.c: encodes membership changes and leadership transfers (admin requests), and
 * executes them on the leader, whose state is the `judge`. The sender repeats a request while it
 * gets -EINPROGRESS. A usable member answers and can store entries. A pair is a cluster of two.
 *
 * Integers are little-endian, and `bytes` is a u32 length followed by the data.
 *
 *   u8 type, u8 flags (1 votes, 2 force), u64 id, bytes target (<= 127),
 *   bytes name (<= STORE_NAME_MAX - 1), bytes address (<= 127)
 *
 * A valid request has a known type. MEMBER_ADD needs an id, an address, and a name of printable
 * characters without blanks or any of "=/,:@". The other types need a target.
 * MEMBER_UPDATE also needs an id and an address. Only MEMBER_DOWN can be forced. */
#include "store/members/member_request.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { FLAG_VOTES = 1, FLAG_FORCE = 2 };

void member_request_encode(const struct member_request *q, struct writer *w)
{
	writer_u8(w, q->type);
	writer_u8(w, (q->votes ? FLAG_VOTES : 0) | (q->force ? FLAG_FORCE : 0));
	writer_u64(w, q->id);
	writer_string(w, q->target);
	writer_string(w, q->who.name);
	writer_string(w, q->who.address);
}

static bool is_word(const char *s, const char *without)
{
	if (!*s)
		return false;
	for (; *s; s++)
		if (*s <= ' ' || *s > '~' || strchr(without, *s))
			return false;
	return true;
}

bool member_request_valid(const struct member_request *q)
{
	bool has_address = is_word(q->who.address, "=/,@") && strchr(q->who.address, ':');
	if (q->type == MEMBER_ADD)
		return q->id != 0 && is_word(q->who.name, "=/,:@") && has_address;
	if (q->type == MEMBER_UPDATE)
		return q->id != 0 && is_word(q->target, "") && has_address;
	return q->type >= MEMBER_PROMOTE && q->type <= MEMBER_DOWN && is_word(q->target, "");
}

int member_request_decode(struct reader *r, struct member_request *out)
{
	struct member_request q = {.type = reader_u8(r)};
	const uint8_t flags = reader_u8(r);
	const uint8_t allowed = q.type == MEMBER_DOWN ? FLAG_FORCE : FLAG_VOTES;
	q.votes = flags & FLAG_VOTES;
	q.force = flags & FLAG_FORCE;
	q.id = reader_u64(r);
	if (!reader_text(r, q.target, sizeof(q.target)) ||
	    !reader_text(r, q.who.name, sizeof(q.who.name)) ||
	    !reader_text(r, q.who.address, sizeof(q.who.address)) || (flags & ~allowed) ||
	    !member_request_valid(&q))
		return -EBADMSG;
	*out = q;
	return 0;
}

bool member_request_needs_quorum(struct span bytes)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct member_request q;
	return member_request_decode(&r, &q) < 0 || q.type != MEMBER_DOWN;
}

static int refuse_change(char *why, int error, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	vsnprintf(why, MEMBER_WHY_BYTES, format, args);
	va_end(args);
	return error;
}

static struct member_asked *find_begun_request(struct member_judge *j, uint64_t from,
					       uint64_t number)
{
	for (uint32_t i = 0; i < MEMBER_ASKED_MAX; i++)
		if (j->asked[i].from == from && j->asked[i].number == number)
			return &j->asked[i];
	return NULL;
}

static void remember_request(struct member_judge *j, uint64_t from, uint64_t number)
{
	struct member_asked *a = find_begun_request(j, from, number);
	if (!a)
		a = &j->asked[j->asked_next++ % MEMBER_ASKED_MAX];
	*a = (struct member_asked){from, number, j->now_ns};
}

static bool is_usable(const struct member_judge *j, uint64_t id)
{
	const struct raft_progress *p = members_progress(&j->usable, id);
	return p && p->recent;
}

/* Returns a voter other than `except` that answers, but can't store new entries, or NULL. */
static const struct member *find_unusable_voter(const struct member_judge *j, uint64_t except)
{
	for (uint32_t i = 0; i < j->status->members_count; i++) {
		const struct raft_progress *p = &j->status->members[i];
		if (p->voter && p->recent && p->id != except && !is_usable(j, p->id))
			return members_find(j->now, p->id);
	}
	return NULL;
}

/* Returns true while a request is so new (again_ns) that a problem may still go away. */
static bool is_young(const struct member_judge *j, const struct member_asked *seen)
{
	return !seen || j->now_ns < seen->at_ns + j->again_ns;
}

/* Refuses a request because `who` can't store new entries. It may have just started or recovered,
 * so the sender is told to retry until again_ns after the request was first seen. */
static int refuse_unusable(const struct member_judge *j, const struct member_asked *seen,
			   const struct member *who, const char *consequence, char *why)
{
	if (is_young(j, seen))
		return -EINPROGRESS;
	return refuse_change(why, -EPERM,
			     "%s cannot keep up or has a full disk, so %s: see its health",
			     who->who.name, consequence);
}

/* Proposes the configuration `next`. Returns -EINPROGRESS on success and for temporary errors,
 * so that the sender repeats the request. */
static int propose_change(struct member_judge *j, const struct members *next,
			  const struct member *who, char *why)
{
	struct writer context = {0};
	struct raft_members raft = members_raft(next, &context);
	int rc = raft_change(j->raft, &raft);
	writer_free(&context);
	const struct raft_progress *p = who ? members_progress(j->status, who->id) : NULL;
	if (rc == 0 || rc == -EBUSY || rc == -EAGAIN || rc == -ENOBUFS)
		return -EINPROGRESS;
	if (rc == -ESTALE)
		return refuse_change(why, rc,
				     "%s has not caught up: it %s, and holds the log up to %" PRIu64
				     " of %" PRIu64,
				     who->who.name, p && p->recent ? "answers" : "does not answer",
				     p ? p->match : 0, j->status->log_last);
	return refuse_change(why, rc, "%s", strerror(-rc));
}

/* Adds a member as a learner, unless its name or address is taken, or the probe of its address
 * (j->look) fails. A repeated request finds its own id in the table, and only awaits the commit. */
static int execute_add(struct member_judge *j, const struct member_request *q, char *why)
{
	struct members next;
	for (uint32_t i = 0; i < j->now->count; i++) {
		const struct member *one = &j->now->table[i];
		if (!members_find(j->now, one->id))
			continue;
		if (one->added == q->id)
			return j->committed ? 0 : -EINPROGRESS;
		if (strcmp(one->who.name, q->who.name) == 0)
			return refuse_change(why, -EEXIST, "%s is already a member, at %s",
					     one->who.name, one->who.address);
		if (strcmp(one->who.address, q->who.address) == 0)
			return refuse_change(why, -EEXIST, "%s is the address of %s",
					     q->who.address, one->who.name);
		if (one->id == j->status->id && one->who.address[0] == '\0')
			return refuse_change(why, -EINVAL,
					     "%s is not listening on the network: start it with "
					     "listen=HOST:PORT",
					     one->who.name);
	}
	int rc = members_add(j->now, q->id, &q->who, q->votes ? MEMBER_VOTES : MEMBER_STAYS_LEARNER,
			     &next);
	if (rc == -ENOSPC)
		return refuse_change(why, rc, "the cluster already has the maximum of %d members",
				     STORE_MEMBERS_MAX);
	if (rc == 0)
		rc = j->look(j->look_ctx, q, why);
	else
		rc = -EINPROGRESS;
	return rc < 0 ? rc : propose_change(j, &next, NULL, why);
}

/* Changes a member's address, after probing the new one. -EINPROGRESS means "ask again". */
static int execute_update(struct member_judge *j, const struct member_request *q,
			  const struct member *who, char *why)
{
	struct members next;
	struct member_request named = *q;
	memcpy(named.who.name, who->who.name, sizeof(named.who.name));
	int rc = members_move(j->now, &named.who, 1, &next);
	if (rc == -EALREADY)
		return j->committed ? 0 : -EINPROGRESS;
	if (rc == -EEXIST)
		return refuse_change(why, rc, "%s is the address of another member",
				     q->who.address);
	rc = rc < 0 ? -EINPROGRESS : j->look(j->look_ctx, &named, why);
	return rc < 0 ? rc : propose_change(j, &next, NULL, why);
}

/* Makes a learner a voter. `begun` marks a repeated request, which may have succeeded already. */
static int execute_promote(struct member_judge *j, const struct member_asked *seen, bool begun,
			   const struct member *who, char *why)
{
	const struct raft_progress *p = members_progress(j->status, who->id);
	struct members next;
	if (members_is_voter(j->now, who->id) && !begun)
		return refuse_change(why, -EEXIST, "%s is already a voter", who->who.name);
	if (members_is_voter(j->now, who->id))
		return j->committed ? 0 : -EINPROGRESS;
	if (p && p->recent && !is_usable(j, who->id))
		return refuse_unusable(j, seen, who, "it must not vote", why);
	/* Under load, a learner that keeps up is still behind at many moments. */
	if (p && p->recent && !p->caught_up && is_young(j, seen))
		return -EINPROGRESS;
	return members_promote(j->now, who->id, &next) < 0 ? -EINPROGRESS
							   : propose_change(j, &next, who, why);
}

/* Removes a member, unless the remaining voters could not form a working majority. */
static int execute_remove(struct member_judge *j, const struct member_asked *seen,
			  const struct member *who, char *why)
{
	const struct member *unusable = find_unusable_voter(j, who->id);
	struct members next;
	int rc = members_remove(j->now, who->id, &next);
	if (rc == -EINVAL)
		return refuse_change(why, rc, "%s is the last voter", who->who.name);
	if (rc < 0)
		return -EINPROGRESS;
	if (members_is_voter(j->now, who->id) &&
	    !members_quorum_without(j->now, who->id, j->status))
		return refuse_change(why, -EPERM,
				     "without %s, the voters that answer now would be no majority, "
				     "so all writes would fail",
				     who->who.name);
	/* To remove a member that is unusable itself makes nothing worse. */
	if (unusable && members_is_voter(j->now, who->id) && is_usable(j, who->id) &&
	    !members_quorum_without(j->now, who->id, &j->usable))
		return refuse_unusable(j, seen, unusable, "the remaining voters could not write",
				       why);
	/* A leader transfers leadership before its own removal, which avoids an outage. The
	 * sender then repeats the request to the new leader. */
	if (who->id == j->status->id) {
		rc = raft_transfer(j->raft, members_successor(&j->usable));
		return rc == 0 || rc == -EAGAIN
			       ? -EINPROGRESS
			       : refuse_change(why, rc, "no other member can take over as leader");
	}
	/* In a pair the change is joint (raft_change), so the table must still list both. It keeps
	 * its order, by which pair.c recognizes a founder. */
	if (j->now->count == 2 && j->now->raft.voters_count == 2) {
		memcpy(next.table, j->now->table, sizeof(next.table));
		next.count = j->now->count;
	}
	return propose_change(j, &next, who, why);
}

/* Takes the vote of a stopping member of a pair, once the other votes and can store entries. If it
 * is a learner already, its promotion may be imminent. One more configuration prevents that,
 * because the learner does not acknowledge it (raft_leave). */
static int execute_hand_over(struct member_judge *j, const struct member *who)
{
	const bool votes = members_is_voter(j->now, who->id);
	struct writer context = {0};
	struct members next;
	if (j->now->count != 2 || !j->committed ||
	    (votes && !members_quorum_without(j->now, who->id, &j->usable)))
		return -EINPROGRESS;
	members_demote(j->now, who->id, &next);
	const struct raft_members raft = members_raft(&next, &context);
	const int rc = raft_change(j->raft, &raft);
	writer_free(&context);
	return rc == 0 && !votes ? 0 : -EINPROGRESS;
}

/* Transfers leadership to `who`. The sender repeats the request until the new leader answers it.
 * `seen` records an earlier attempt, which is restarted after again_ns or if it was postponed. */
static int execute_move_leader(struct member_judge *j, const struct member_asked *seen,
			       const struct member *who, char *why)
{
	const struct raft_progress *p = members_progress(j->status, who->id);
	if (who->id == j->status->id) {
		j->chosen = true;
		return 0;
	}
	if (!members_is_voter(j->now, who->id))
		return refuse_change(why, -EINVAL, "%s is a learner: it cannot lead",
				     who->who.name);
	if (!p || !p->recent)
		return refuse_change(why, -EHOSTUNREACH, "%s does not answer", who->who.name);
	/* Writes wait during a transfer, so don't start one to a member that can't store them. */
	const bool begins = !seen || j->now_ns >= seen->at_ns + j->again_ns || j->postponed;
	j->postponed = !is_usable(j, who->id);
	if (j->postponed)
		return refuse_unusable(j, seen, who, "it cannot lead", why);
	if (begins)
		raft_transfer(j->raft, who->id);
	return -EINPROGRESS;
}

/* Advances the request `number` of member `from`. `begun` says that a leader has started on it. */
int member_request_step(struct member_judge *j, uint64_t from, uint64_t number, bool begun,
			const struct member_request *q, char why[MEMBER_WHY_BYTES])
{
	const struct member_asked *seen = find_begun_request(j, from, number);
	const struct member *who =
		q->type == MEMBER_ADD ? NULL : members_by_name_or_id(j->now, q->target);
	int rc;
	begun |= seen != NULL;
	why[0] = '\0';
	if (q->type == MEMBER_ADD)
		rc = execute_add(j, q, why);
	else if (!who && begun && q->type == MEMBER_REMOVE)
		rc = j->committed ? 0 : -EINPROGRESS;
	else if (!who)
		rc = refuse_change(why, -ENOENT, "%s: no such member", q->target);
	else if (q->type == MEMBER_UPDATE)
		rc = execute_update(j, q, who, why);
	else if (q->type == MEMBER_HAND_OVER)
		rc = execute_hand_over(j, who);
	else if (q->type == MEMBER_PROMOTE)
		rc = execute_promote(j, seen, begun, who, why);
	else if (q->type == MEMBER_REMOVE)
		rc = execute_remove(j, seen, who, why);
	else
		rc = execute_move_leader(j, seen, who, why);
	if (rc == -EINPROGRESS && (!seen || j->now_ns >= seen->at_ns + j->again_ns))
		remember_request(j, from, number);
	return rc;
}
