/* Tests how a client picks an endpoint under each policy, and backs off from failed ones.
 *
 * The second argument of balance_pick is a mask of the endpoints that the request has already
 * tried, and should avoid. balance_started and balance_finished bracket a request. balance_ok and
 * balance_failed report its outcome. */
#include "store/client/balance.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>
#include <errno.h>

enum { ENDPOINTS = 3, AVOID_NONE = 0, AVOID_ALL = 7 };

#define PICKS 3000u
#define MS INT64_C(1000000)

static const uint32_t equal_weights[] = {1, 1, 1};

/* Makes successful requests one after another, and counts them per endpoint in `hits`. */
static void pick_many(struct balance *b, unsigned *hits, unsigned picks)
{
	for (unsigned i = 0; i < picks; i++) {
		unsigned at = balance_pick(b, AVOID_NONE, /*now_ns=*/0);
		balance_started(b, at, /*now_ns=*/0);
		balance_finished(b, at);
		balance_ok(b, at);
		hits[at]++;
	}
}

static void round_robin_gives_a_third_each(void **state)
{
	(void)state;
	struct balance b;
	unsigned hits[3] = {0};

	balance_init(&b, BALANCE_ROUND_ROBIN, equal_weights, ENDPOINTS, /*seed=*/0);
	pick_many(&b, hits, PICKS);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(hits[i], 1000);
}

static void seed_selects_the_first_round_robin_endpoint(void **state)
{
	(void)state;
	struct balance b;

	for (unsigned seed = 0; seed < 6; seed++) {
		balance_init(&b, BALANCE_ROUND_ROBIN, equal_weights, ENDPOINTS, seed);
		assert_int_equal(balance_pick(&b, AVOID_NONE, /*now_ns=*/0), seed % 3);
	}
}

static void random_gives_a_third_each_within_five_percent(void **state)
{
	(void)state;
	struct balance b;
	unsigned hits[3] = {0};

	balance_init(&b, BALANCE_RANDOM, equal_weights, ENDPOINTS, /*seed=*/42);
	pick_many(&b, hits, 10 * PICKS);
	for (unsigned i = 0; i < 3; i++)
		assert_in_range(hits[i], 9500, 10500);
}

/* "Spreads" means that no endpoint is picked three times in a row. `last` starts as no endpoint. */
static void weighted_follows_the_weights_and_spreads_them(void **state)
{
	(void)state;
	static const uint32_t weights[] = {3, 2, 1};
	struct balance b;
	unsigned hits[3] = {0};
	unsigned streak = 0;
	unsigned last = 9;

	balance_init(&b, BALANCE_WEIGHTED, weights, ENDPOINTS, /*seed=*/0);
	for (unsigned i = 0; i < PICKS; i++) {
		unsigned at = balance_pick(&b, AVOID_NONE, /*now_ns=*/0);
		streak = at == last ? streak + 1 : 1;
		last = at;
		assert_true(streak <= 2);
		hits[at]++;
	}
	assert_in_range(hits[0], 1485, 1515);
	assert_in_range(hits[1], 990, 1010);
	assert_in_range(hits[2], 495, 505);
}

static void least_connections_avoids_a_slow_endpoint(void **state)
{
	(void)state;
	struct balance b;
	unsigned hits[3] = {0};
	unsigned slow_out = 0;

	/* Two endpoints answer immediately. Endpoint 0 answers only one request in every hundred
	 * picks. */
	balance_init(&b, BALANCE_LEAST_CONNECTIONS, equal_weights, ENDPOINTS, /*seed=*/0);
	for (unsigned i = 0; i < PICKS; i++) {
		unsigned at = balance_pick(&b, AVOID_NONE, /*now_ns=*/0);
		balance_started(&b, at, /*now_ns=*/0);
		hits[at]++;
		if (at == 0)
			slow_out++;
		else
			balance_finished(&b, at);
		if (i % 100 == 99 && slow_out > 0) {
			balance_finished(&b, /*endpoint=*/0);
			slow_out--;
		}
	}
	assert_true(hits[0] < 50);
	assert_in_range(hits[1], 1400, 1550);
	assert_in_range(hits[2], 1400, 1550);
}

static void least_connections_rotates_among_equal_endpoints(void **state)
{
	(void)state;
	struct balance b;
	unsigned hits[3] = {0};

	balance_init(&b, BALANCE_LEAST_CONNECTIONS, equal_weights, ENDPOINTS, /*seed=*/0);
	pick_many(&b, hits, PICKS);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(hits[i], 1000);
}

/* After the backoff, the endpoint gets its third of the picks again. */
static void failed_endpoint_is_skipped_until_its_backoff_expires(void **state)
{
	(void)state;
	struct balance b;

	balance_init(&b, BALANCE_ROUND_ROBIN, equal_weights, ENDPOINTS, /*seed=*/0);
	balance_failed(&b, /*endpoint=*/1, /*now_ns=*/0);
	for (unsigned i = 0; i < 100; i++)
		assert_int_not_equal(balance_pick(&b, AVOID_NONE, BALANCE_BACKOFF_NS - 1), 1);
	unsigned hits = 0;
	for (unsigned i = 0; i < 99; i++)
		hits += balance_pick(&b, AVOID_NONE, BALANCE_BACKOFF_NS) == 1;
	assert_int_equal(hits, 33);
}

static void backoff_doubles_up_to_the_maximum_and_resets_on_success(void **state)
{
	(void)state;
	struct balance b;
	int64_t now = 0;
	int64_t expected = BALANCE_BACKOFF_NS;

	balance_init(&b, BALANCE_ROUND_ROBIN, equal_weights, ENDPOINTS, /*seed=*/0);
	for (unsigned i = 0; i < 10; i++) {
		balance_failed(&b, /*endpoint=*/0, now);
		assert_int_equal(b.endpoints[0].until_ns - now, expected);
		now = b.endpoints[0].until_ns;
		balance_started(&b, /*endpoint=*/0, now);
		balance_finished(&b, /*endpoint=*/0);
		expected = expected * 2 < BALANCE_BACKOFF_MAX_NS ? expected * 2
								 : BALANCE_BACKOFF_MAX_NS;
	}
	balance_ok(&b, /*endpoint=*/0);
	balance_failed(&b, /*endpoint=*/0, now);
	assert_int_equal(b.endpoints[0].until_ns - now, BALANCE_BACKOFF_NS);
}

/* All 64 requests fail within the first backoff, so they must not double it. */
static void requests_that_fail_together_are_one_failure(void **state)
{
	(void)state;
	struct balance b;

	balance_init(&b, BALANCE_ROUND_ROBIN, equal_weights, ENDPOINTS, /*seed=*/0);
	for (unsigned i = 0; i < 64; i++)
		balance_failed(&b, /*endpoint=*/0, i * MS);
	assert_int_equal(b.endpoints[0].failures, 1);
}

/* After the backoff, one request probes the endpoint. The others stay away until it has
 * succeeded. */
static void only_one_request_tries_a_failed_endpoint(void **state)
{
	(void)state;
	struct balance b;
	int64_t later = BALANCE_BACKOFF_NS + MS;

	balance_init(&b, BALANCE_ROUND_ROBIN, equal_weights, ENDPOINTS, /*seed=*/0);
	balance_failed(&b, /*endpoint=*/0, /*now_ns=*/0);
	while (balance_pick(&b, AVOID_NONE, later) != 0)
		;
	balance_started(&b, /*endpoint=*/0, later);
	for (unsigned i = 0; i < 20; i++)
		assert_int_not_equal(balance_pick(&b, AVOID_NONE, later), 0);
	balance_finished(&b, /*endpoint=*/0);
	balance_ok(&b, /*endpoint=*/0);
	unsigned hits = 0;
	for (unsigned i = 0; i < 9; i++)
		hits += balance_pick(&b, AVOID_NONE, later) == 0;
	assert_int_equal(hits, 3);
}

static void if_all_endpoints_failed_the_earliest_failure_is_retried(void **state)
{
	(void)state;
	struct balance b;

	balance_init(&b, BALANCE_ROUND_ROBIN, equal_weights, ENDPOINTS, /*seed=*/0);
	balance_failed(&b, /*endpoint=*/0, /*now_ns=*/30 * MS);
	balance_failed(&b, /*endpoint=*/1, /*now_ns=*/10 * MS);
	balance_failed(&b, /*endpoint=*/2, /*now_ns=*/20 * MS);
	assert_int_equal(balance_pick(&b, AVOID_NONE, /*now_ns=*/40 * MS), 1);
	assert_int_equal(balance_pick(&b, 1u << 1, /*now_ns=*/40 * MS), 2);
	assert_int_equal(balance_pick(&b, AVOID_ALL, /*now_ns=*/40 * MS), 1);
}

static void an_avoided_endpoint_is_picked_only_if_no_other_is_left(void **state)
{
	(void)state;
	struct balance b;

	balance_init(&b, BALANCE_ROUND_ROBIN, equal_weights, ENDPOINTS, /*seed=*/0);
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(balance_pick(&b, 1u << 0 | 1u << 2, /*now_ns=*/0), 1);
	balance_failed(&b, /*endpoint=*/1, /*now_ns=*/0);
	/* Endpoint 1 has failed, but this request has not tried it yet. */
	assert_int_equal(balance_pick(&b, 1u << 0 | 1u << 2, /*now_ns=*/0), 1);
	assert_int_not_equal(balance_pick(&b, AVOID_ALL, /*now_ns=*/0), 1);
}

static void balance_policy_parse_accepts_only_known_names(void **state)
{
	(void)state;
	enum balance_policy policy = BALANCE_ROUND_ROBIN;

	assert_int_equal(balance_policy_parse("weighted", &policy), 0);
	assert_int_equal(policy, BALANCE_WEIGHTED);
	assert_int_equal(balance_policy_parse("least_connections", &policy), 0);
	assert_int_equal(policy, BALANCE_LEAST_CONNECTIONS);
	assert_int_equal(balance_policy_parse("fastest", &policy), -EINVAL);
	assert_int_equal(policy, BALANCE_LEAST_CONNECTIONS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(round_robin_gives_a_third_each),
		cmocka_unit_test(seed_selects_the_first_round_robin_endpoint),
		cmocka_unit_test(random_gives_a_third_each_within_five_percent),
		cmocka_unit_test(weighted_follows_the_weights_and_spreads_them),
		cmocka_unit_test(least_connections_avoids_a_slow_endpoint),
		cmocka_unit_test(least_connections_rotates_among_equal_endpoints),
		cmocka_unit_test(failed_endpoint_is_skipped_until_its_backoff_expires),
		cmocka_unit_test(backoff_doubles_up_to_the_maximum_and_resets_on_success),
		cmocka_unit_test(requests_that_fail_together_are_one_failure),
		cmocka_unit_test(only_one_request_tries_a_failed_endpoint),
		cmocka_unit_test(if_all_endpoints_failed_the_earliest_failure_is_retried),
		cmocka_unit_test(an_avoided_endpoint_is_picked_only_if_no_other_is_left),
		cmocka_unit_test(balance_policy_parse_accepts_only_known_names),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
