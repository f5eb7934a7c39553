/* Tests the chain of hooks around a request, and the hooks that limit and count requests. */
#include "store/endpoint/hooks.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static char trail[256]; /* "+NAME " for each before(), and "-NAME " for each after(). */

struct note {
	const char *name;
	int answer;
};

static void trail_add(const char *what, const char *name)
{
	size_t at = strlen(trail);
	snprintf(trail + at, sizeof(trail) - at, "%s%s ", what, name);
}

static int note_before(void *ctx, struct hook_call *call)
{
	const struct note *n = ctx;

	(void)call;
	trail_add("+", n->name);
	return n->answer;
}

static void note_after(void *ctx, const struct hook_call *call)
{
	const struct note *n = ctx;

	(void)call;
	trail_add("-", n->name);
}

/* Returns a hook that records its calls in `trail`, and whose before() returns n->answer. */
static struct hook noting(struct note *n)
{
	return (struct hook){.before = note_before, .after = note_after, .ctx = n};
}

static void hooks_run_in_order_before_and_in_reverse_after(void **state)
{
	(void)state;
	struct note a = {"a", 0}, b = {"b", 0}, c = {"c", 0};
	struct hooks hooks = {0};
	struct hook_call call = {.type = REQUEST_GET};

	trail[0] = '\0';
	hooks_add(&hooks, noting(&a));
	hooks_add(&hooks, noting(&b));
	hooks_add(&hooks, noting(&c));
	assert_int_equal(hooks_before(&hooks, &call), 0);
	hooks_after(&hooks, &call);
	assert_string_equal(trail, "+a +b +c -c -b -a ");
}

/* The refusing hook itself gets no after() call. */
static void refusing_hook_stops_the_chain_and_unwinds_earlier_hooks(void **state)
{
	(void)state;
	struct note a = {"a", 0}, b = {"b", -EBUSY}, c = {"c", 0};
	struct hooks hooks = {0};
	struct hook_call call = {.type = REQUEST_GET};

	trail[0] = '\0';
	hooks_add(&hooks, noting(&a));
	hooks_add(&hooks, noting(&b));
	hooks_add(&hooks, noting(&c));
	assert_int_equal(hooks_before(&hooks, &call), -EBUSY);
	hooks_after(&hooks, &call);
	assert_string_equal(trail, "+a +b -a ");
}

/* hooks_after for the refused call must not free a slot. */
static void limit_hook_refuses_requests_beyond_in_flight_max(void **state)
{
	(void)state;
	struct hook_limit limit = {.in_flight_max = 2, .bytes_max = 1000};
	struct hooks hooks = {0};
	struct hook_call calls[3] = {
		{.request_bytes = 10}, {.request_bytes = 10}, {.request_bytes = 10}};

	hooks_add(&hooks, hook_limit(&limit));
	assert_int_equal(hooks_before(&hooks, &calls[0]), 0);
	assert_int_equal(hooks_before(&hooks, &calls[1]), 0);
	assert_int_equal(hooks_before(&hooks, &calls[2]), -EBUSY);
	hooks_after(&hooks, &calls[2]);
	assert_int_equal(limit.in_flight, 2);
	hooks_after(&hooks, &calls[0]);
	assert_int_equal(hooks_before(&hooks, &calls[2]), 0);
}

static void watches_have_a_limit_of_their_own(void **state)
{
	(void)state;
	struct hooks hooks = {.count = 0};
	struct hook_limit limit = {.in_flight_max = 1, .bytes_max = 100, .watches_max = 2};
	struct hook_call watches[3] = {
		{.type = REQUEST_WATCH}, {.type = REQUEST_WATCH}, {.type = REQUEST_WATCH}};
	struct hook_call get = {.type = REQUEST_GET};

	hooks_add(&hooks, hook_limit(&limit));
	assert_int_equal(hooks_before(&hooks, &watches[0]), 0);
	assert_int_equal(hooks_before(&hooks, &watches[1]), 0);
	assert_int_equal(hooks_before(&hooks, &watches[2]), -EBUSY);
	hooks_after(&hooks, &watches[2]);
	assert_int_equal(hooks_before(&hooks, &get), 0);
	hooks_after(&hooks, &watches[0]);
	assert_int_equal(hooks_before(&hooks, &watches[2]), 0);
	hooks_after(&hooks, &get);
	hooks_after(&hooks, &watches[1]);
	hooks_after(&hooks, &watches[2]);
	assert_int_equal(limit.watches, 0);
	assert_int_equal(limit.in_flight, 0);
}

/* A request above bytes_max passes if it is alone. Otherwise it could never run. */
static void limit_bounds_the_bytes_but_lets_one_large_request_through(void **state)
{
	(void)state;
	struct hook_limit limit = {.in_flight_max = 10, .bytes_max = 100};
	struct hooks hooks = {0};
	struct hook_call large = {.request_bytes = 500}, small = {.request_bytes = 1};

	hooks_add(&hooks, hook_limit(&limit));
	assert_int_equal(hooks_before(&hooks, &large), 0);
	assert_int_equal(hooks_before(&hooks, &small), -EBUSY);
	hooks_after(&hooks, &small);
	hooks_after(&hooks, &large);
	assert_int_equal(hooks_before(&hooks, &small), 0);
	assert_int_equal(limit.bytes, 1);
}

/* latency[i] counts the requests that took up to 2^i microseconds, and 5 s lands in the last
 * bucket. An unknown type counts as type 0. */
static void count_adds_up_requests_errors_bytes_and_latency_by_type(void **state)
{
	(void)state;
	struct hook_counters counters = {0};
	struct hooks hooks = {0};
	struct hook_call quick = {
		.type = REQUEST_GET, .request_bytes = 7, .response_bytes = 9, .ended_ns = 100000};
	struct hook_call failed = {
		.type = REQUEST_PUT, .error = -ETIMEDOUT, .ended_ns = INT64_C(5000000000)};
	struct hook_call unknown = {.type = 200};

	hooks_add(&hooks, hook_count(&counters));
	struct hook_call *calls[] = {&quick, &failed, &unknown};
	for (int i = 0; i < 3; i++) {
		assert_int_equal(hooks_before(&hooks, calls[i]), 0);
		hooks_after(&hooks, calls[i]);
	}
	struct hook_counter *get = &counters.types[REQUEST_GET];
	assert_int_equal(get->requests, 1);
	assert_int_equal(get->errors, 0);
	assert_int_equal(get->request_bytes, 7);
	assert_int_equal(get->response_bytes, 9);
	assert_int_equal(get->latency_us_sum, 100);
	assert_int_equal(get->latency[7], 1); /* 64 <= 100 < 128 */
	assert_int_equal(counters.types[REQUEST_PUT].errors, 1);
	assert_int_equal(counters.types[REQUEST_PUT].latency[23], 1);
	assert_int_equal(counters.types[0].requests, 1);
}

static void count_hook_counts_refusals_of_a_later_limit_hook(void **state)
{
	(void)state;
	struct hook_counters counters = {0};
	struct hook_limit limit = {.in_flight_max = 0, .bytes_max = 1};
	struct hooks hooks = {0};
	struct hook_call call = {.type = REQUEST_GET};

	hooks_add(&hooks, hook_count(&counters));
	hooks_add(&hooks, hook_limit(&limit));
	call.error = hooks_before(&hooks, &call);
	hooks_after(&hooks, &call);
	assert_int_equal(call.error, -EBUSY);
	assert_int_equal(counters.types[REQUEST_GET].requests, 1);
	assert_int_equal(counters.types[REQUEST_GET].errors, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hooks_run_in_order_before_and_in_reverse_after),
		cmocka_unit_test(refusing_hook_stops_the_chain_and_unwinds_earlier_hooks),
		cmocka_unit_test(limit_hook_refuses_requests_beyond_in_flight_max),
		cmocka_unit_test(watches_have_a_limit_of_their_own),
		cmocka_unit_test(limit_bounds_the_bytes_but_lets_one_large_request_through),
		cmocka_unit_test(count_adds_up_requests_errors_bytes_and_latency_by_type),
		cmocka_unit_test(count_hook_counts_refusals_of_a_later_limit_hook),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
