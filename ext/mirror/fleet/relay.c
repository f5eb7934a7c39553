/* Fetches a page of another member's table of mirrors, so that tallyctl needs to reach only one
 * member. A question is resent until it is answered or times out. A PEER_FLEET frame is one of:
 *
 *   question  u8 1, u64 id, u32 cursor
 *   answer    u8 2, u64 id, a page (row.c) up to the end */
#include "ext/mirror/fleet/relay.h"

#include "base/assertion.h"

#include <errno.h>
#include <sys/param.h>

#define RELAY_QUESTION 1u
#define RELAY_ANSWER 2u
#define REPEAT_NS (RELAY_TIMEOUT_NS / 3)

void relay_init(struct relay *r, const struct relay_ports *ports, uint64_t first_id)
{
	*r = (struct relay){.ports = *ports, .last_id = first_id};
	pthread_mutex_init(&r->mutex, NULL);
}

void relay_done(struct relay *r)
{
	pthread_mutex_destroy(&r->mutex);
}

static void relay_complete(struct store_op *op, int error, struct span page)
{
	op->result = (struct command_result){.error = error};
	writer_raw(&op->result.reply, page.data, page.size);
	op->done(op);
}

void relay_ask(struct relay *r, uint64_t member, uint32_t cursor, struct store_op *op,
	       int64_t now_ns)
{
	pthread_mutex_lock(&r->mutex);
	const bool busy = r->count == RELAY_QUESTIONS_MAX;
	if (!busy)
		r->questions[r->count++] =
			(struct relay_question){.op = op,
						.id = ++r->last_id,
						.member = member,
						.cursor = cursor,
						.send_ns = now_ns,
						.deadline_ns = now_ns + RELAY_TIMEOUT_NS};
	pthread_mutex_unlock(&r->mutex);
	if (busy)
		relay_complete(op, -EBUSY, (struct span){0});
}

/* Removes a pending question, and returns its operation. The last element of the array fills the
 * gap. */
static struct store_op *relay_remove(struct relay *r, unsigned index)
{
	ASSERT(index < r->count);
	struct store_op *op = r->questions[index].op;

	r->questions[index] = r->questions[--r->count];
	return op;
}

static void relay_send_question(struct relay *r, const struct relay_question *q)
{
	struct writer frame = {0};

	writer_u8(&frame, RELAY_QUESTION);
	writer_u64(&frame, q->id);
	writer_u32(&frame, q->cursor);
	r->ports.send(r->ports.ctx, q->member, span_of_writer(&frame));
	writer_free(&frame);
}

/* Completes the matching question. A late or duplicate answer matches none, and is ignored. */
static void relay_handle_answer(struct relay *r, uint64_t from, uint64_t id, struct span page)
{
	struct store_op *op = NULL;

	pthread_mutex_lock(&r->mutex);
	for (unsigned i = 0; i < r->count && !op; i++)
		if (r->questions[i].id == id && r->questions[i].member == from)
			op = relay_remove(r, i);
	pthread_mutex_unlock(&r->mutex);
	if (op)
		relay_complete(op, 0, page);
}

/* Answers a question with a page of this node's table. Returns false if that is not ready yet. */
static bool relay_answer(struct relay *r, const struct relay_question *q)
{
	struct writer frame = {0};

	writer_u8(&frame, RELAY_ANSWER);
	writer_u64(&frame, q->id);
	const size_t header = frame.size;
	r->ports.page(r->ports.ctx, q->cursor, q->send_ns, &frame);
	const struct span page = {frame.data + header, frame.size - header};
	if (page.size > 0 && q->member == RELAY_SELF)
		relay_handle_answer(r, RELAY_SELF, q->id, page);
	else if (page.size > 0)
		r->ports.send(r->ports.ctx, q->member, span_of_writer(&frame));
	writer_free(&frame);
	return page.size > 0;
}

/* Keeps a question until its page is ready. If none fits, it is dropped; its sender repeats it. */
static void relay_hold(struct relay *r, const struct relay_question *q)
{
	if (r->held_count < RELAY_QUESTIONS_MAX)
		r->held[r->held_count++] = *q;
}

/* Sends due questions and answers, and fails overdue ones. Returns when to call it again. */
int64_t relay_run(struct relay *r, int64_t now_ns)
{
	struct store_op *overdue[RELAY_QUESTIONS_MAX];
	unsigned overdue_count = 0;
	int64_t due_ns = INT64_MAX;

	if (r->count == 0 && r->held_count == 0)
		return due_ns;
	pthread_mutex_lock(&r->mutex);
	for (unsigned i = r->count; i-- > 0;) {
		struct relay_question *q = &r->questions[i];
		if (now_ns >= q->deadline_ns) {
			overdue[overdue_count++] = relay_remove(r, i);
			continue;
		}
		if (now_ns >= q->send_ns) {
			(q->member == RELAY_SELF ? relay_hold : relay_send_question)(r, q);
			q->send_ns = now_ns + REPEAT_NS;
		}
		due_ns = MIN(due_ns, MIN(q->send_ns, q->deadline_ns));
	}
	pthread_mutex_unlock(&r->mutex);
	for (unsigned i = 0; i < overdue_count; i++)
		relay_complete(overdue[i], -ETIMEDOUT, (struct span){0});
	for (unsigned i = r->held_count; i-- > 0;)
		if (relay_answer(r, &r->held[i]) || now_ns - r->held[i].send_ns > RELAY_TIMEOUT_NS)
			r->held[i] = r->held[--r->held_count];
	return due_ns;
}

void relay_frame(struct relay *r, uint64_t from, struct span payload, int64_t now_ns)
{
	struct reader in = reader_over(payload.data, payload.size);
	const uint8_t type = reader_u8(&in);
	const uint64_t id = reader_u64(&in);

	if (type == RELAY_QUESTION) {
		const struct relay_question q = {
			.id = id, .member = from, .cursor = reader_u32(&in), .send_ns = now_ns};
		if (reader_done(&in) && !relay_answer(r, &q))
			relay_hold(r, &q);
	} else if (type == RELAY_ANSWER && !in.failed) {
		relay_handle_answer(r, from, id, reader_raw(&in, reader_left(&in)));
	}
}
