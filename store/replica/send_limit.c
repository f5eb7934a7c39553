/* send_limit.c: adapts the limit on content in flight, and orders the writes that wait for it. */
#include "store/replica/send_limit.h"

#include "base/assertion.h"
#include "base/clock.h"

#include <sys/param.h>

/* Content may delay each round trip by this much. A save takes about four round trips. */
#define QUEUE_NS (150 * NS_PER_MS)
/* The link may have become slower or busier during a pause, so the limit then starts low again. */
#define IDLE_NS NS_PER_S
/* A latency above the base moves the base by this part of the difference. */
#define BASE_RISE_PART 8
/* A link with this limit carries the largest log entry within about QUEUE_NS. */
#define FAST_BYTES (384u << 10)

void send_limit_init(struct send_limit *l, int64_t timeout_ns)
{
	*l = (struct send_limit){.bytes_max = SEND_LIMIT_BYTES_INITIAL,
				 .latency_ns_max = timeout_ns / 2};
	TAILQ_INIT(&l->waiting);
}

/* Inserts `op` in the order of the starts. It goes first among equals, so a new flow is next. */
static void insert(struct send_limit *l, struct store_op *op)
{
	struct store_op *before = TAILQ_LAST(&l->waiting, send_queue);
	while (before && before->turn.start >= op->turn.start)
		before = TAILQ_PREV(before, send_queue, turn.link);
	if (before)
		TAILQ_INSERT_AFTER(&l->waiting, before, op, turn.link);
	else
		TAILQ_INSERT_HEAD(&l->waiting, op, turn.link);
	op->turn.waits = true;
}

/* Returns the flow of a write: its user, and the base-4 logarithm of its size. It is never 0. */
static uint64_t flow_of(uint32_t uid, uint64_t content_bytes)
{
	ASSERT(content_bytes > SEND_LIMIT_SMALL_BYTES);
	return (uint64_t)uid << 8 | (uint64_t)(63 - __builtin_clzll(content_bytes)) / 2;
}

void send_limit_add(struct send_limit *l, struct store_op *op, uint32_t uid, uint64_t content_bytes,
		    int64_t now_ns)
{
	const uint64_t flow = flow_of(uid, content_bytes);
	const struct store_op *last = TAILQ_LAST(&l->waiting, send_queue);

	if (!last && l->bytes == 0 && now_ns - l->progress_ns > IDLE_NS)
		l->bytes_max = MIN(l->bytes_max, SEND_LIMIT_BYTES_INITIAL);
	while (last && last->turn.flow != flow)
		last = TAILQ_PREV(last, send_queue, turn.link);
	const uint64_t start = MAX(l->position, last ? last->turn.end : 0);
	op->turn = (struct store_turn){.flow = flow, .start = start, .end = start + content_bytes};
	op->turn.content_bytes = content_bytes;
	insert(l, op);
}

void send_limit_add_part(struct send_limit *l, struct store_op *op, struct store_op *write)
{
	ASSERT(write->turn.flow != 0 && !write->turn.waits && write->turn.bytes == 0);
	op->turn = write->turn;
	if (op != write)
		write->turn.start += op->bytes.size;
	insert(l, op);
}

bool send_limit_allows(const struct send_limit *l, const struct store_op *op)
{
	return l->bytes == 0 || l->bytes + op->bytes.size <= l->bytes_max;
}

bool send_limit_is_tight(const struct send_limit *l)
{
	return l->bytes_max < SEND_LIMIT_BYTES_INITIAL ||
	       (l->bytes_max < FAST_BYTES && l->bytes > 0);
}

void send_limit_grant(struct send_limit *l, struct store_op *op)
{
	ASSERT(op->turn.waits);
	send_limit_remove(l, op);
	op->turn.bytes = op->bytes.size;
	l->bytes += op->turn.bytes;
	op->turn.bytes_in_flight = l->bytes;
	l->position = op->turn.start + op->turn.bytes;
}

/* Estimates the latency without a queue. A command that was behind any member's content can only
 * lower the estimate. Otherwise each member would regard the others' queue as distance, and add its
 * own. A chunk gives a first estimate, and small commands follow a change, such as a new leader. */
static void measure_base(struct send_limit *l, const struct store_op *op, int64_t latency_ns,
			 int64_t content_ns)
{
	const bool was_alone = content_ns < op->sent_ns;

	if (latency_ns < l->base_ns ||
	    (was_alone && l->base_ns == 0 && op->turn.bytes < 2 * SEND_LIMIT_BYTES_MIN))
		l->base_ns = latency_ns;
	else if (was_alone && op->turn.bytes == 0)
		l->base_ns += (latency_ns - l->base_ns) / BASE_RISE_PART;
}

/* The bytes that were in flight with the command took its latency to arrive. From that rate follows
 * how many bytes fit into the allowed latency. The base counts twice, because an entry may have to
 * wait for the disk to finish an earlier sync. The limit at most doubles per round trip. */
void send_limit_measure(struct send_limit *l, const struct store_op *op, int64_t now_ns,
			int64_t content_ns)
{
	const struct store_turn *t = &op->turn;
	const int64_t latency_ns = now_ns - op->sent_ns;
	/* The latency of a command that has waited for a held save says nothing about the link. */
	const bool is_sample = op->sent_ns != 0 && latency_ns > 0 && !op->blocked;

	if (is_sample)
		measure_base(l, op, latency_ns, content_ns);
	if (t->bytes > 0)
		l->progress_ns = now_ns;
	if (t->bytes == 0 || !is_sample)
		return;
	const int64_t allowed_ns = MIN(2 * l->base_ns + QUEUE_NS, l->latency_ns_max);
	const double fitting = (double)t->bytes_in_flight * (double)allowed_ns / (double)latency_ns;
	const uint64_t bytes =
		(uint64_t)MAX(MIN(fitting, SEND_LIMIT_BYTES_MAX), SEND_LIMIT_BYTES_MIN);
	/* Beyond its initial value, the limit grows only while it is in use, because a slow link
	 * may let a short burst pass at a much higher rate. */
	const bool may_grow =
		l->bytes_max < SEND_LIMIT_BYTES_INITIAL || 2 * t->bytes_in_flight >= l->bytes_max;
	if (latency_ns > allowed_ns)
		l->bytes_max = MIN(l->bytes_max, bytes);
	else if (bytes > l->bytes_max && may_grow)
		l->bytes_max = MIN(l->bytes_max + t->bytes, bytes);
}

void send_limit_remove(struct send_limit *l, struct store_op *op)
{
	if (op->turn.waits)
		TAILQ_REMOVE(&l->waiting, op, turn.link);
	ASSERT(l->bytes >= op->turn.bytes);
	l->bytes -= op->turn.bytes;
	op->turn.waits = false;
	op->turn.bytes = 0;
}
