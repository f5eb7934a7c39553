/* Hooks run before each client request, which they may refuse, and in reverse order after it. The
 * three hooks here limit, log and count requests. */
#include "store/endpoint/hooks.h"

#include "base/assertion.h"
#include "base/log.h"

#include <errno.h>

void hooks_add(struct hooks *h, struct hook hook)
{
	ASSERT(h->count < HOOKS_MAX);
	h->chain[h->count++] = hook;
}

int hooks_before(const struct hooks *h, struct hook_call *call)
{
	for (call->passed = 0; call->passed < h->count; call->passed++) {
		const struct hook *hook = &h->chain[call->passed];
		int rc = hook->before ? hook->before(hook->ctx, call) : 0;
		if (rc)
			return rc;
	}
	return 0;
}

void hooks_after(const struct hooks *h, struct hook_call *call)
{
	while (call->passed > 0) {
		const struct hook *hook = &h->chain[--call->passed];
		if (hook->after)
			hook->after(hook->ctx, call);
	}
}

/* Refuses a request if too many are in flight. Long waits (watches) have a separate limit. */
static int limit_before(void *ctx, struct hook_call *call)
{
	struct hook_limit *l = ctx;

	if (call->type == REQUEST_WATCH || call->waits) {
		if (l->watches >= l->watches_max)
			return -EBUSY;
		l->watches++;
		return 0;
	}
	if (l->in_flight >= l->in_flight_max)
		return -EBUSY;
	/* The limit on bytes in flight does not apply if no other request is in flight. The
	 * request's handler still rejects an oversized request. */
	if (l->in_flight > 0 && l->bytes + call->request_bytes > l->bytes_max)
		return -EBUSY;
	l->in_flight++;
	l->bytes += call->request_bytes;
	return 0;
}

static void limit_after(void *ctx, const struct hook_call *call)
{
	struct hook_limit *l = ctx;

	if (call->type == REQUEST_WATCH || call->waits) {
		ASSERT(l->watches > 0);
		l->watches--;
		return;
	}
	ASSERT(l->in_flight > 0 && l->bytes >= call->request_bytes);
	l->in_flight--;
	l->bytes -= call->request_bytes;
}

struct hook hook_limit(struct hook_limit *l)
{
	return (struct hook){.before = limit_before, .after = limit_after, .ctx = l};
}

static void trace_after(void *ctx, const struct hook_call *call)
{
	(void)ctx;
	log_debug("client %s: %zu bytes in, %zu out, error %d, %lld us",
		  call->name ? call->name : request_type_name(call->type), call->request_bytes,
		  call->response_bytes, -call->error,
		  (long long)(call->ended_ns - call->began_ns) / 1000);
}

struct hook hook_trace(void)
{
	return (struct hook){.after = trace_after};
}

static void counter_add(_Atomic uint64_t *counter, uint64_t n)
{
	atomic_fetch_add_explicit(counter, n, memory_order_relaxed);
}

/* Adds a finished request to the metrics. Latency buckets are powers of two, in microseconds. */
static void count_after(void *ctx, const struct hook_call *call)
{
	struct hook_counters *counters = ctx;
	struct hook_counter *c =
		&counters->types[call->type < REQUEST_TYPES || call->name ? call->type : 0];
	uint64_t us = (uint64_t)(call->ended_ns - call->began_ns) / 1000;
	unsigned bucket = us ? 64u - (unsigned)__builtin_clzll(us) : 0;

	counter_add(&c->requests, 1);
	if (call->error)
		counter_add(&c->errors, 1);
	counter_add(&c->request_bytes, call->request_bytes);
	counter_add(&c->response_bytes, call->response_bytes);
	counter_add(&c->latency_us_sum, us);
	counter_add(&c->latency[bucket < HOOK_LATENCIES ? bucket : HOOK_LATENCIES - 1], 1);
}

struct hook hook_count(struct hook_counters *counters)
{
	return (struct hook){.after = count_after, .ctx = counters};
}
