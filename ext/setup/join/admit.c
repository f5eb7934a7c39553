/* Makes the membership changes for `tallyctl join`: adds the new machine as a Raft learner, and
 * removes it again if its setup fails. These functions block, and run on the join's own thread. A
 * token's terms are its public fields. In *done, `added` means that a learner was (or is to be)
 * added, and `displaced` that the replaced member was moved to an unused port. */
#include "ext/setup/join/admit.h"

#include "base/clock.h"
#include "base/random.h"
#include "ext/mirror/tables/registry.h"
#include "store/command/blocking_op.h"
#include "store/members/member_request.h"
#include "store/health/report.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK_MS 100
/* The port of the discard service, on which no node listens. A dead member is moved to this port to
 * free its address for a new machine. */
#define UNUSED_PORT 9
/* A member that has just died still counts as up for a while. So `join --replace` waits this long
 * for the old member to count as down. */
#define DOWN_WAIT_NS (OVERVIEW_DOWN_NS + NS_PER_S)

/* Runs the membership change `q`, or the command `c`, or a read barrier if both are NULL, and waits
 * for the result. On failure, `why` gets the reason. */
static int run_and_wait(struct store *s, const struct member_request *q, const struct command *c,
			char why[JOIN_WHY_BYTES])
{
	struct blocking_op w;
	const struct writer *reply = &w.op.result.reply;

	blocking_op_init(&w);
	if (q)
		store_member_request(s, q, &w.op);
	else if (c)
		store_submit(s, c, &w.op);
	else
		store_barrier(s, &w.op);
	blocking_op_wait(&w, INT64_MAX);
	if (w.op.result.error && reply->size > 0)
		snprintf(why, JOIN_WHY_BYTES, "%.*s", (int)reply->size, (const char *)reply->data);
	else if (w.op.result.error)
		snprintf(why, JOIN_WHY_BYTES,
			 "the cluster has no majority now: see tallyctl status");
	writer_free(&w.op.result.reply);
	return w.op.result.error;
}

static int remove_member(struct store *s, const char *name, char why[JOIN_WHY_BYTES])
{
	struct member_request q = {.type = MEMBER_REMOVE};

	snprintf(q.target, sizeof(q.target), "%s", name);
	return run_and_wait(s, &q, NULL, why);
}

static int move_member(struct store *s, const char *name, const char *address,
		       char why[JOIN_WHY_BYTES])
{
	struct member_request q = {.type = MEMBER_UPDATE, .id = random_nonzero()};

	snprintf(q.target, sizeof(q.target), "%s", name);
	snprintf(q.who.name, sizeof(q.who.name), "%s", name);
	snprintf(q.who.address, sizeof(q.who.address), "%s", address);
	return run_and_wait(s, &q, NULL, why);
}

/* Moves a dead member to an unused port of its host, because no two members may share an address.
 * Unlike a removal, this can be undone. */
static int displace_member(struct store *s, const struct store_member *m, char why[JOIN_WHY_BYTES])
{
	char address[STORE_ADDRESS_MAX];

	snprintf(address, sizeof(address), "%.*s:%d", (int)(strrchr(m->address, ':') - m->address),
		 m->address, UNUSED_PORT);
	return move_member(s, m->name, address, why);
}

static const struct overview_member *find_member(const struct overview *v, const char *name)
{
	for (unsigned i = 0; i < v->count; i++)
		if (strcmp(v->members[i].who.name, name) == 0)
			return &v->members[i];
	return NULL;
}

/* Waits briefly for a member to count as down, and returns the last overview. */
static struct overview *await_down(struct store *s, const char *name)
{
	const int64_t deadline_ns = clock_mono_ns() + DOWN_WAIT_NS;

	for (;; poll(NULL, 0, CHECK_MS)) {
		struct overview *v = store_overview(s);
		const struct overview_member *m = find_member(v, name);
		if (!m || !overview_is_up(m) || clock_mono_ns() >= deadline_ns)
			return v;
		free(v);
	}
}

/* Prepares `join --replace`. If the new machine has the old member's name, it takes that member
 * over, and moves it to its own address. If it has only its address, the old member is moved to an
 * unused port. *done records the changes for admit_undo. */
static int prepare_replacement(struct store *s, const struct overview *v,
			       const struct admit_request *q, struct join_changes *done,
			       char why[JOIN_WHY_BYTES])
{
	const struct overview_member *old = find_member(v, q->replaces);
	bool same_name = strcmp(q->replaces, q->who.name) == 0;
	if (!old && same_name)
		return 0;
	if (!old || overview_is_up(old)) {
		snprintf(why, JOIN_WHY_BYTES, "--replace %s: %s", q->replaces,
			 old ? "that member is still running; stop it, or run tallyctl leave there"
			     : "no such member");
		return old ? -EBUSY : -ENOENT;
	}
	for (unsigned i = 0; i < v->count; i++) {
		const struct store_member *m = &v->members[i].who;
		/* A third member has the new machine's name or address, so the leader will refuse
		 * the join. The member to replace is then left unchanged. */
		if (m != &old->who &&
		    (!strcmp(m->name, q->who.name) || !strcmp(m->address, q->who.address)))
			return 0;
	}
	done->added = !same_name;
	if (same_name && strcmp(old->who.address, q->who.address) != 0)
		return move_member(s, q->who.name, q->who.address, why);
	done->displaced = !same_name && strcmp(old->who.address, q->who.address) == 0;
	return done->displaced ? displace_member(s, &old->who, why) : 0;
}

/* Formats the voters as NAME=ADDRESS/..., without the member that is being replaced. */
static void list_voters(struct store *s, const struct admit_request *q, char *out, size_t size)
{
	struct overview *v = store_overview(s);
	size_t used = 0;

	for (unsigned i = 0; i < v->count && used < size; i++) {
		const struct store_member *m = &v->members[i].who;
		if (v->members[i].voter && strcmp(m->name, q->replaces) != 0)
			used += (size_t)snprintf(out + used, size - used, "%s%s=%s",
						 used ? "/" : "", m->name, m->address);
	}
	free(v);
}

static int explain_token(int error, char why[JOIN_WHY_BYTES])
{
	if (error == -ENOENT)
		snprintf(why, JOIN_WHY_BYTES,
			 "the token was revoked or used: run tallyctl token on a member");
	else if (error && !why[0])
		snprintf(why, JOIN_WHY_BYTES, "the token can't be checked: %s", strerror(-error));
	return error;
}

/* Consumes a single-use token: storing an empty record deletes it, or fails with -ENOENT. */
int admit_use_token(struct store *s, const struct token_terms *terms, char why[JOIN_WHY_BYTES])
{
	char name[TOKEN_RECORD_NAME_BYTES];
	struct command c;

	registry_command(&c, &(struct registry_record){.name = token_record_name(terms, name)});
	return explain_token(run_and_wait(s, NULL, &c, why), why);
}

int admit_learner(struct store *s, const struct token_terms *terms, const struct admit_request *q,
		  struct join_changes *done, struct admit_reply *out)
{
	const struct member_request add = {
		.type = MEMBER_ADD, .id = random_nonzero(), .who = q->who};
	char *why = out->refusal;

	*done = (struct join_changes){.added = true};
	if (!member_request_valid(&add)) {
		snprintf(why, JOIN_WHY_BYTES, "not a valid node name and HOST:PORT");
		return -EINVAL;
	}
	bool once = false;                            /* True for a single-use token. */
	int error = run_and_wait(s, NULL, NULL, why); /* A read barrier, to see new tokens. */
	if (!error)
		error = explain_token(token_check_record(store_mvcc(s), terms, &once), why);
	if (!error && q->replaces[0]) {
		struct overview *v = await_down(s, q->replaces);
		error = prepare_replacement(s, v, q, done, why);
		free(v);
	}
	done->added &= !error;
	if (done->added && (error = run_and_wait(s, &add, NULL, why)) == -EEXIST)
		snprintf(why + strlen(why), JOIN_WHY_BYTES - strlen(why),
			 ": give another --name or --address, or --replace it if it is gone");
	/* An addition that has timed out may still take effect, and must be undone too. */
	done->added &= error == 0 || error == -ETIMEDOUT;
	/* Of two machines with a single-use token, only one can delete its record. */
	if (!error && once)
		error = admit_use_token(s, terms, why);
	if (error)
		admit_undo(s, q, done);
	if (!error)
		list_voters(s, q, out->voters, sizeof(out->voters));
	return error;
}

/* Removes the learner of a failed join, unless it has become a voter or has another address. */
static int remove_learner(struct store *s, const struct admit_request *q, char why[JOIN_WHY_BYTES])
{
	struct overview *v = store_overview(s);
	const struct overview_member *m = find_member(v, q->who.name);
	const bool stays = m && (m->voter || strcmp(m->who.address, q->who.address) != 0);

	free(v);
	if (stays)
		return -EEXIST;
	int error = remove_member(s, q->who.name, why);
	return error == -ENOENT ? 0 : error;
}

int admit_undo(struct store *s, const struct admit_request *q, const struct join_changes *done)
{
	char why[JOIN_WHY_BYTES];
	int error = done->added ? remove_learner(s, q, why) : 0;

	/* The replaced member gets its address back. The leader refuses that while the new node
	 * still runs there, which is harmless: another `join --replace` still works. */
	if (!error && done->displaced)
		move_member(s, q->replaces, q->who.address, why);
	return error;
}
