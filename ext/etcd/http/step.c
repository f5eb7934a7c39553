/* Suspends a call until a step completes: a read barrier, a Raft command, or the next turn of the
 * event loop. Calls share barriers. A burst is a run of back-to-back reads on one connection, which
 * a read lease may serve without asking the leader. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "ext/etcd/http/internal.h"

#include <stdlib.h>
#include <sys/param.h>

static void step_begin(struct call *call, int step, void (*then)(struct etcd_call *call))
{
	ASSERT(call->step == STEP_NONE);
	call->step = step;
	call->step_began_ns = call->server->now_ns;
	call->then = then;
}

/* Resumes a call after its step, and records the step's timing for burst detection. */
static void step_end(struct call *call)
{
	burst_note(&call->connection->burst, call->step_began_ns, call->server->now_ns);
	call->step = STEP_NONE;
	call_wake(call);
	if (call->then && !call->finished)
		call->then(&call->public);
}

void etcd_call_barrier(struct etcd_call *public, void (*then)(struct etcd_call *call))
{
	struct call *call = call_of(public);

	step_begin(call, STEP_BARRIER, then);
	TAILQ_INSERT_TAIL(&call->server->barrier_wanted, call, barrier_link);
}

/* Resumes the calls that shared a completed barrier, or fails them all with its error. */
static void barrier_continue(struct etcd_task *task)
{
	struct shared_barrier *b = CONTAINER_OF(task, struct shared_barrier, task);
	enum etcd_error error = store_readable(b->server->service.store) != 0
					? ETCD_CORRUPT
					: etcd_error_from_errno(b->op.result.error);

	for (struct call *call; (call = TAILQ_FIRST(&b->calls));) {
		TAILQ_REMOVE(&b->calls, call, barrier_link);
		if (error)
			etcd_call_finish(&call->public, error);
		step_end(call);
		limits_enforce_memory(b->server);
	}
	LIST_REMOVE(b, link);
	free(b);
}

static void barrier_done(struct store_op *op)
{
	struct shared_barrier *b = CONTAINER_OF(op, struct shared_barrier, op);

	etcd_post(&b->server->service, &b->task);
}

/* Starts one read barrier for all of `calls`, and empties that list. `burst_ns` is the start of
 * their burst, which permits a read lease, or 0. */
static void barrier_start(struct http_server *s, struct call_list *calls, int64_t burst_ns)
{
	if (TAILQ_EMPTY(calls))
		return;
	struct shared_barrier *b = xmalloc(sizeof(*b));
	*b = (struct shared_barrier){
		.op.done = barrier_done, .task.run = barrier_continue, .server = s};
	b->op.burst_ns = burst_ns;
	TAILQ_INIT(&b->calls);
	TAILQ_CONCAT(&b->calls, calls, barrier_link);
	LIST_INSERT_HEAD(&s->barriers, b, link);
	store_leased_barrier(s->service.store, &b->op);
}

/* Starts one barrier for the waiting calls, and with consistency=leased another for bursts. */
void step_start_barrier(struct http_server *s)
{
	struct call_list in_burst = TAILQ_HEAD_INITIALIZER(in_burst);
	struct call *next = TAILQ_FIRST(&s->barrier_wanted);
	int64_t newest_ns = 0; /* A lease that serves the newest burst serves all. */

	while (next && store_settings(s->service.store)->leased) {
		struct call *call = next;
		next = TAILQ_NEXT(call, barrier_link);
		int64_t burst_ns =
			burst_read(&call->connection->burst, call->step_began_ns, s->now_ns);
		if (burst_ns == 0)
			continue;
		s->in_burst = true;
		newest_ns = MAX(newest_ns, burst_ns);
		TAILQ_REMOVE(&s->barrier_wanted, call, barrier_link);
		TAILQ_INSERT_TAIL(&in_burst, call, barrier_link);
	}
	barrier_start(s, &in_burst, newest_ns);
	barrier_start(s, &s->barrier_wanted, 0);
}

static void submitted_continue(struct etcd_task *task)
{
	struct call *call = CONTAINER_OF(task, struct call, step_task);
	/* The command's result is copied, because the method's callback may submit another command,
	 * which overwrites call->op. */
	struct command_result result = call->op.result;

	step_end(call);
	call->then_result(&call->public, &result);
	writer_free(&result.reply);
}

static void submitted_done(struct store_op *op)
{
	struct call *call = CONTAINER_OF(op, struct call, op);

	etcd_post(&call->server->service, &call->step_task);
}

/* Suspends a call, and returns the operation that the caller must start. `then` gets its result. */
struct store_op *etcd_call_await(struct etcd_call *public,
				 void (*then)(struct etcd_call *call,
					      const struct command_result *result))
{
	struct call *call = call_of(public);

	step_begin(call, STEP_COMMAND, NULL);
	call->then_result = then;
	call->step_task.run = submitted_continue;
	call->op = (struct store_op){.done = submitted_done};
	return &call->op;
}

void etcd_call_submit(struct etcd_call *call, const struct command *command,
		      void (*then)(struct etcd_call *call, const struct command_result *result))
{
	store_submit(call->service->store, command, etcd_call_await(call, then));
}

struct batch_op {
	struct store_op op;
	struct call *call;
};

static void batch_continue(struct etcd_task *task)
{
	struct call *call = CONTAINER_OF(task, struct call, step_task);

	step_end(call);
	for (uint32_t i = 0; i < call->batch_count; i++) {
		call->then_result(&call->public, &call->batch[i].op.result);
		writer_free(&call->batch[i].op.result.reply);
	}
	free(call->batch);
	call->batch_count = 0;
}

static void batch_op_done(struct store_op *op)
{
	struct call *call = CONTAINER_OF(op, struct batch_op, op)->call;

	if (--call->batch_left == 0)
		etcd_post(&call->server->service, &call->step_task);
}

void etcd_call_submit_all(struct etcd_call *public, const struct command *commands, uint32_t count,
			  void (*then)(struct etcd_call *call, const struct command_result *result))
{
	struct call *call = call_of(public);

	etcd_call_await(public, then);
	call->step_task.run = batch_continue;
	call->batch = xcalloc(count, sizeof(*call->batch));
	call->batch_left = call->batch_count = count;
	for (uint32_t i = 0; i < count; i++) {
		call->batch[i] = (struct batch_op){.op.done = batch_op_done, .call = call};
		store_submit(public->service->store, &commands[i], &call->batch[i].op);
	}
}

static void yield_continue(struct etcd_task *task)
{
	step_end(CONTAINER_OF(task, struct call, step_task));
}

void etcd_call_yield(struct etcd_call *public, void (*then)(struct etcd_call *call))
{
	struct call *call = call_of(public);

	step_begin(call, STEP_YIELD, then);
	call->step_task.run = yield_continue;
	etcd_post(public->service, &call->step_task);
}

void step_cancel_all(struct http_server *s)
{
	struct shared_barrier *b;
	struct conn *c;
	struct call *call;

	LIST_FOREACH(b, &s->barriers, link)
	{
		store_interrupt(s->service.store, &b->op, s->now_ns);
	}
	TAILQ_FOREACH(c, &s->connections[CONNECTION_CLOSED].list, state_link)
	{
		TAILQ_FOREACH(call, &c->calls, connection_link)
		{
			for (uint32_t i = 0; i < call->batch_count; i++)
				store_interrupt(s->service.store, &call->batch[i].op, s->now_ns);
			if (call->step == STEP_COMMAND && call->batch_count == 0)
				store_interrupt(s->service.store, &call->op, s->now_ns);
		}
	}
}
