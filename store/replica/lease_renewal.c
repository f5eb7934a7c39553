/* lease_renewal.c: renews a client's lease, or reads its remaining time, by asking the leader,
 * whose timer decides. Neither needs a log entry, unless the lease has already expired.
 *
 * The payload of a PEER_LEASE frame is:
 *
 *   u8   flags         FRAME_ANSWER and FRAME_RENEWS; other bits are invalid
 *   u64  lease         the id of the lease
 *   u64  read_id       the id of the asking node's barrier, unique across the node's restarts
 *   u64  term          in an answer, the leader's term; else 0
 *   u64  remaining_ns  in an answer, the time until the lease expires; else 0
 *
 * The leader keeps no state for a question. A repeated question only prolongs the lease. */
#include "store/replica/lease_renewal.h"

#include "base/clock.h"

#include <errno.h>

#define ASK_AGAIN_NS INT64_C(100000000)

enum { FRAME_ANSWER = 1, FRAME_RENEWS = 2 };

struct lease_frame {
	bool is_answer;
	bool renews;
	uint64_t lease;
	uint64_t read_id;
	uint64_t term;
	int64_t remaining_ns;
};

/* The context of one pass over the lease renewals and queries that wait for the leader's answer. */
struct pass {
	struct lease_renewal *renewal;
	struct raft_status status;
	int64_t now_ns;
	struct lease_frame answer;
};

static void renewal_send(const struct lease_renewal *r, uint64_t to, const struct lease_frame *f)
{
	struct writer w = {0};
	writer_u8(&w, (f->is_answer ? FRAME_ANSWER : 0) | (f->renews ? FRAME_RENEWS : 0));
	writer_u64(&w, f->lease);
	writer_u64(&w, f->read_id);
	writer_u64(&w, f->term);
	writer_u64(&w, (uint64_t)f->remaining_ns);
	peers_send(r->peers, to, PEER_LEASE, span_of_writer(&w));
	writer_free(&w);
}

static bool renewal_decode(struct span payload, struct lease_frame *f)
{
	struct reader in = reader_over(payload.data, payload.size);
	uint8_t flags = reader_u8(&in);
	f->is_answer = flags & FRAME_ANSWER;
	f->renews = flags & FRAME_RENEWS;
	f->lease = reader_u64(&in);
	f->read_id = reader_u64(&in);
	f->term = reader_u64(&in);
	f->remaining_ns = (int64_t)reader_u64(&in);
	return reader_done(&in) && flags <= (FRAME_ANSWER | FRAME_RENEWS) && f->remaining_ns >= 0 &&
	       f->remaining_ns / NS_PER_S <= LEASE_TTL_S_MAX;
}

/* Returns true if this node is the leader, and has applied all entries of earlier terms. */
static bool renewal_may_answer(struct lease_renewal *r, const struct raft_status *status)
{
	if (status->role != RAFT_LEADER)
		return false;
	if (r->led_term != status->term) {
		r->led_term = status->term;
		r->inherited_index = status->log_last;
	}
	return mvcc_applied(r->mvcc) >= r->inherited_index;
}

/* On the leader, renews or looks up the lease that a message asks about, and turns the message into
 * the answer. Returns false if this node cannot answer now. */
static bool renewal_answer(struct lease_renewal *r, const struct raft_status *status,
			   struct lease_frame *f)
{
	int64_t now_ns = clock_mono_ns();
	if (!renewal_may_answer(r, status) ||
	    (f->renews && !leases_prolong(r->leases, f->lease, now_ns)))
		return false;
	f->is_answer = true;
	f->term = status->term;
	return leases_get(r->leases, f->lease, now_ns, &(uint32_t){0}, &f->remaining_ns, NULL) == 0;
}

/* Fills in the result from this node's lease table, with the TTL in `count`. Returns false if the
 * lease is gone, which is an error only for a renewal. */
static bool renewal_set_result(const struct lease_renewal *r, struct store_op *op)
{
	uint32_t ttl_s = 0;
	int error = leases_get(r->leases, op->lease, 0, &ttl_s, &(int64_t){0}, NULL);
	op->result = (struct command_result){.error = op->renews ? error : 0,
					     .revision = mvcc_revision(r->mvcc),
					     .count = ttl_s,
					     .lease = op->lease};
	return error == 0;
}

/* Turns a renewal into the command that revives its expired lease (inflight_take_lease_ops). */
static void renewal_revive(struct store_op *op)
{
	const struct command c = {.type = COMMAND_LEASE_KEEPALIVE,
				  .format = MVCC_FORMAT_7,
				  .clock_ns = clock_wall_ns(),
				  .lease.id = op->lease};
	command_encode(&op->bytes, &c);
}

/* Sends a waiting lease renewal or query to the leader, if it is time to send or repeat it. Returns
 * true if the operation is finished. */
static bool renewal_ask(void *ctx, struct store_op *op)
{
	struct pass *pass = ctx;
	struct lease_renewal *r = pass->renewal;
	struct lease_frame f = {
		.renews = op->renews, .lease = op->lease, .read_id = op->request_id};
	if (op->renews && leases_expired(r->leases, op->lease)) {
		renewal_revive(op);
		/* The loop must run again immediately, to send the command. */
		op->resend_ns = pass->now_ns;
	} else if (pass->now_ns >= op->resend_ns) {
		if (!renewal_set_result(r, op) || renewal_answer(r, &pass->status, &f))
			return true;
		if (pass->status.leader != 0 && pass->status.role != RAFT_LEADER)
			renewal_send(r, pass->status.leader, &f);
		op->resend_ns = pass->now_ns + ASK_AGAIN_NS;
	}
	if (r->due_ns == 0 || op->resend_ns < r->due_ns)
		r->due_ns = op->resend_ns;
	return false;
}

void lease_renewal_run(struct lease_renewal *r, int64_t now_ns)
{
	struct pass pass = {.renewal = r, .now_ns = now_ns};
	raft_status(r->peers->raft, &pass.status);
	/* A new leader may renew leases only after it has applied all entries of earlier terms.
	 * This call records where they end, before the log grows. */
	renewal_may_answer(r, &pass.status);
	r->due_ns = 0;
	inflight_finish(inflight_take_lease_ops(r->pending, renewal_ask, &pass));
}

/* If the leader's answer in `ctx` is for `op`, sets the result of `op` and returns true. */
static bool renewal_is_answered(void *ctx, struct store_op *op)
{
	const struct pass *pass = ctx;
	const struct lease_frame *f = &pass->answer;
	if (op->lease != f->lease || op->request_id != f->read_id || op->renews != f->renews)
		return false;
	renewal_set_result(pass->renewal, op);
	return true;
}

void lease_renewal_frame(struct lease_renewal *r, uint64_t from, struct span payload)
{
	struct pass pass = {.renewal = r};
	struct lease_frame *f = &pass.answer;
	if (!renewal_decode(payload, f))
		return;
	raft_status(r->peers->raft, &pass.status);
	if (!f->is_answer) {
		if (renewal_answer(r, &pass.status, f))
			renewal_send(r, from, f);
		return;
	}
	/* An answer from an earlier term may come from a leader that was deposed before the
	 * barrier. */
	if (f->term != pass.status.term || pass.status.role == RAFT_LEADER)
		return;
	leases_set_expiry(r->leases, f->lease, clock_mono_ns() + f->remaining_ns);
	inflight_finish(inflight_take_lease_ops(r->pending, renewal_is_answered, &pass));
}
