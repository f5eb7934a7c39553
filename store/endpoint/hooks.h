/*
 * hooks.h: a chain of interceptors that runs before and after each client request.
 *
 * The before() callbacks run in order. If a callback returns an error, the chain stops and the
 * client gets this error. When the response is ready, the after() callbacks run in reverse order,
 * but only for the hooks that let the request pass.
 *
 * One thread runs a chain. Any thread may read the counters.
 */
#ifndef TALLY_STORE_ENDPOINT_HOOKS_H
#define TALLY_STORE_ENDPOINT_HOOKS_H

#include "store/protocol/protocol.h"

#include <stdatomic.h>
#include <stdint.h>

/* The facts about one request that the hooks can see. */
struct hook_call {
	uint8_t type; /* An enum request_type, or 0 if the request is malformed. */
	/* The name of the method, for a call of etcd's API. Such calls have type numbers from
	 * REQUEST_TYPES on. */
	const char *name;
	/* True for a streaming call of etcd's API. It counts against the limit for WATCH
	 * requests. */
	bool waits;
	size_t request_bytes;
	size_t response_bytes; /* The size of the response. It is valid only in after(). */
	int64_t began_ns;      /* The monotonic time at which the request arrived. */
	int64_t ended_ns; /* The monotonic time of the response. It is valid only in after(). */
	int error;        /* The error in the response, or 0. It is valid only in after(). */
	/*
	 * The number of hooks whose before() callback has let this request pass. Only these hooks
	 * get an after() call.
	 */
	unsigned passed;
};

struct hook {
	/*
	 * Returns 0 to let the request pass, or a negative errno. A NULL callback lets all requests
	 * pass.
	 */
	int (*before)(void *ctx, struct hook_call *call);
	void (*after)(void *ctx, const struct hook_call *call);
	void *ctx;
};

#define HOOKS_MAX 8
struct hooks {
	struct hook chain[HOOKS_MAX];
	unsigned count;
};

void hooks_add(struct hooks *h, struct hook hook);
/* Runs the before() callbacks until one fails, and counts in call->passed those that did not. */
int hooks_before(const struct hooks *h, struct hook_call *call);
/* Runs the after() callbacks. The caller must first set `error`, `ended_ns` and
 * `response_bytes`. */
void hooks_after(const struct hooks *h, struct hook_call *call);

/*
 * The limit hook bounds the number and total size of the requests in flight. It rejects further
 * requests with -EBUSY.
 */
struct hook_limit {
	unsigned in_flight_max;
	size_t bytes_max;
	/*
	 * The limit on WATCH requests in flight. They are limited separately from other requests,
	 * because they only wait.
	 */
	unsigned watches_max;
	unsigned watches;
	unsigned in_flight;
	size_t bytes;
};
struct hook hook_limit(struct hook_limit *l);

/* The trace hook writes a line into the debug log for each request. */
struct hook hook_trace(void);

/*
 * The count hook keeps counters for each request type. latency[i] counts the requests that took
 * from 2^(i-1) up to 2^i microseconds. The last bucket also counts all slower requests.
 */
#define HOOK_LATENCIES 24
#define HOOK_TYPES (REQUEST_TYPES + 48)
struct hook_counter {
	/* The name of the method, if these counters are for a call of etcd's API. Otherwise
	 * NULL. */
	_Atomic(const char *) name;
	_Atomic uint64_t requests;
	_Atomic uint64_t errors;
	_Atomic uint64_t request_bytes;
	_Atomic uint64_t response_bytes;
	_Atomic uint64_t latency_us_sum;
	_Atomic uint64_t latency[HOOK_LATENCIES];
};
struct hook_counters {
	struct hook_counter types[HOOK_TYPES];
};
struct hook hook_count(struct hook_counters *counters);

#endif
