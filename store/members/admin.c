/* admin.c: forwards membership changes and leadership transfers (admin requests, member_request.h)
 * to the leader, and returns their results. Bytes after the end of a message are ignored. */
#include "base/assertion.h"
#include "store/members/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { STATE_NEW, STATE_BEGUN };

static void finish_admin_request(struct membership *m, struct store_op *op, int error,
				 const char *why)
{
	struct store_op **at = &m->ops;
	while (*at && *at != op)
		at = &(*at)->next;
	ASSERT(*at == op);
	*at = op->next;
	writer_free(&op->bytes);
	op->sequence = 0;
	op->result = (struct command_result){.error = error};
	writer_raw(&op->result.reply, why, strlen(why));
	op->done(op);
}

void membership_end_requests(struct membership *m, int error, const char *why)
{
	while (m->ops)
		finish_admin_request(m, m->ops, error, why);
}

void membership_drop(struct membership *m)
{
	membership_end_requests(m, -EINTR, "interrupted; the change may still take effect");
}

void membership_submit(struct membership *m, struct store_op *op)
{
	op->request_id = ++m->number;
	op->challenge = 0;
	op->state = STATE_NEW;
	op->resend_ns = 0;
	op->next = m->ops;
	m->ops = op;
}

/* --- requests --- */

static void send_result(struct membership *m, uint64_t to, uint64_t number, int error,
			const char *why)
{
	writer_clear(&m->payload);
	writer_u8(&m->payload, RESULT);
	writer_u64(&m->payload, number);
	writer_u32(&m->payload, (uint32_t)error);
	writer_string(&m->payload, why);
	m->callbacks.send(m->callbacks.ctx, to, PEER_MEMBERS, span_of_writer(&m->payload));
}

static void send_challenge(struct membership *m, uint64_t to, uint64_t number, uint64_t challenge)
{
	writer_clear(&m->payload);
	writer_u8(&m->payload, CHALLENGE);
	writer_u64(&m->payload, number);
	writer_u64(&m->payload, challenge);
	m->callbacks.send(m->callbacks.ctx, to, PEER_MEMBERS, span_of_writer(&m->payload));
}

/* Returns `status` with `recent` set only for members that answer and can store entries. */
struct raft_status membership_usable(const struct membership *m, const struct raft_status *status)
{
	struct raft_status usable = *status;
	for (uint32_t i = 0; m->callbacks.is_usable && i < status->members_count; i++)
		usable.members[i].recent = m->callbacks.is_usable(
			m->callbacks.ctx, &status->members[i], status->commit);
	return usable;
}

uint64_t membership_successor(const struct membership *m)
{
	struct raft_status status;
	raft_status(m->raft, &status);
	status = membership_usable(m, &status);
	return members_successor(&status);
}

/* Executes a request with the current state of the cluster. `from` and `number` identify it, and
 * `begun` means that a leader has already started on it. Returns -EINPROGRESS until it is done. */
static int execute_on_leader(struct membership *m, const struct raft_status *status, uint64_t from,
			     uint64_t number, bool begun, const struct member_request *q, char *why)
{
	struct member_judge *j = &m->judge;
	j->raft = m->raft;
	j->status = status;
	j->now = &m->now;
	j->committed = membership_is_committed(m);
	j->now_ns = m->now_ns;
	j->look = membership_probe_address;
	j->look_ctx = m;
	j->usable = membership_usable(m, status);
	return member_request_step(j, from, number, begun, q, why);
}

/* Executes a forwarded request on the leader, or first demands a nonce that prevents replays. */
void membership_handle_request(struct membership *m, uint64_t from, struct reader *r)
{
	struct member_request q;
	struct raft_status status;
	char why[MEMBER_WHY_BYTES];
	uint64_t number = reader_u64(r);
	uint8_t begun = reader_u8(r);
	uint64_t echoed = reader_u64(r);
	uint64_t challenge = membership_challenge(m, from ^ number);
	if (!m->raft || member_request_decode(r, &q) < 0 || r->failed || begun > 1 ||
	    q.type == MEMBER_DOWN)
		return;
	raft_status(m->raft, &status);
	if (status.role == RAFT_LEADER && echoed != challenge)
		send_challenge(m, from, number, challenge);
	else if (status.role == RAFT_LEADER)
		send_result(m, from, number,
			    execute_on_leader(m, &status, from, number, begun == 1, &q, why), why);
}

void membership_handle_result(struct membership *m, struct reader *r)
{
	char why[MEMBER_WHY_BYTES];
	uint64_t number = reader_u64(r);
	int error = (int32_t)reader_u32(r);
	struct span text = reader_bytes(r, sizeof(why) - 1);
	if (r->failed || error > 0)
		return;
	snprintf(why, sizeof(why), "%.*s", (int)text.size,
		 text.size > 0 ? (const char *)text.data : "");
	for (struct store_op *op = m->ops; op; op = op->next) {
		if (op->request_id != number)
			continue;
		if (error == -EINPROGRESS)
			op->state = STATE_BEGUN;
		else
			finish_admin_request(m, op, error, why);
		return;
	}
}

void membership_handle_challenge(struct membership *m, struct reader *r)
{
	uint64_t number = reader_u64(r);
	uint64_t challenge = reader_u64(r);
	if (r->failed)
		return;
	for (struct store_op *op = m->ops; op; op = op->next) {
		if (op->request_id != number || op->challenge == challenge)
			continue;
		op->challenge = challenge;
		op->resend_ns = 0;
	}
}

/* Returns true if this node can see that its own removal has succeeded, without an answer from the
 * leader. A leadership transfer needs the answer, so that the new leader learns of the choice. */
static bool admin_request_done(const struct membership *m, const struct member_request *q)
{
	if (q->type != MEMBER_REMOVE || !m->removed)
		return false;
	/* If the node has received the removal, its own configuration no longer lists it. */
	const struct member *who = members_by_name_or_id(&m->now, q->target);
	return who ? who->id == m->identity->id : strcmp(q->target, m->identity->name) == 0;
}

static void send_request(struct membership *m, struct store_op *op, uint64_t leader)
{
	writer_clear(&m->payload);
	writer_u8(&m->payload, REQUEST);
	writer_u64(&m->payload, op->request_id);
	writer_u8(&m->payload, op->state == STATE_BEGUN);
	writer_u64(&m->payload, op->challenge);
	writer_raw(&m->payload, op->bytes.data, op->bytes.size);
	m->callbacks.send(m->callbacks.ctx, leader, PEER_MEMBERS, span_of_writer(&m->payload));
	op->resend_ns = m->now_ns + RESEND_NS;
}

/* Executes a request if this node leads, or else sends it to the leader when that is due. In a
 * cluster of two, `member down` and a hand-over that no partner can take are decided locally. */
static void advance_admin_request(struct membership *m, struct store_op *op,
				  const struct raft_status *status)
{
	char why[MEMBER_WHY_BYTES] = "";
	struct member_request q;
	struct reader r = reader_over(op->bytes.data, op->bytes.size);
	int rc = -EINPROGRESS;
	if (member_request_decode(&r, &q) < 0 || !reader_done(&r)) {
		finish_admin_request(m, op, -EINVAL, "not a request");
		return;
	}
	if (q.type == MEMBER_DOWN)
		rc = membership_down(m, status, &q, op->submitted_ns, why);
	else if (q.type == MEMBER_HAND_OVER && !membership_offer_vote(m))
		rc = membership_hand_over_result(m, status, op->submitted_ns);
	else if (admin_request_done(m, &q))
		rc = 0;
	else if (status->role == RAFT_LEADER)
		rc = execute_on_leader(m, status, m->identity->id, op->request_id,
				       op->state == STATE_BEGUN, &q, why);
	else if (status->leader != 0 && m->now_ns >= op->resend_ns)
		send_request(m, op, status->leader);
	if (rc == -EINPROGRESS && status->role == RAFT_LEADER)
		op->state = STATE_BEGUN;
	if (rc != -EINPROGRESS)
		finish_admin_request(m, op, rc, why);
}

bool membership_is_chosen_leader(const struct membership *m)
{
	return m->judge.chosen;
}

void membership_run_requests(struct membership *m, const struct raft_status *status)
{
	struct store_op *next;
	/* Once another node leads, an earlier `move-leader` to this node no longer applies. */
	if (status && status->leader != 0 && status->leader != status->id)
		m->judge.chosen = false;
	for (struct store_op *op = m->ops; op; op = next) {
		next = op->next;
		if (m->now_ns >= op->deadline_ns)
			finish_admin_request(
				m, op, -ETIMEDOUT,
				"the cluster did not answer in time; the change may still take "
				"effect");
		else if (m->raft)
			advance_admin_request(m, op, status);
	}
}
