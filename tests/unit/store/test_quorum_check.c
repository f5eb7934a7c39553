/* Tests when a node may report that it cannot reach a majority. */
#include "store/node/monitor/quorum_check.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MS INT64_C(1000000)
#define ELECTION_MS 500
/* The check notices a silence that is longer than this. */
#define SILENCE_MS 1500

static const struct raft_members three = {.voters = {1, 2, 3}, .voters_count = 3};

/* Runs for `ms` in steps of 50 ms. In each step, members `one` and `other` send a message. An id of
 * 0 means no member. */
static void turns(struct quorum_check *r, int ms, uint64_t one, uint64_t other)
{
	for (; ms > 0; ms -= 50) {
		quorum_check_tick(r, r->now_ns + 50 * MS);
		if (one)
			quorum_check_record(r, one);
		if (other)
			quorum_check_record(r, other);
	}
}

static bool lost(const struct quorum_check *r, const struct raft_members *m)
{
	return quorum_check_lost(r, m, 1, ELECTION_MS);
}

static void a_majority_is_lost_once_it_was_silent_for_long_enough(void **state)
{
	struct quorum_check r = {0};

	(void)state;
	quorum_check_tick(&r, 5000 * MS);
	assert_false(lost(&r, &three));
	turns(&r, 5000, 2, 3);
	turns(&r, 5000, 2, 0);
	assert_false(lost(&r, &three));
	turns(&r, SILENCE_MS - 50, 0, 0);
	assert_false(lost(&r, &three));
	turns(&r, 50, 0, 0);
	assert_true(lost(&r, &three));
	turns(&r, 5000, 4, 0);
	assert_true(lost(&r, &three));
	turns(&r, 50, 3, 0);
	assert_false(lost(&r, &three));
}

static void a_pause_of_this_node_is_no_silence_of_the_others(void **state)
{
	struct quorum_check r = {0};

	(void)state;
	turns(&r, 5000, 2, 3);
	quorum_check_tick(&r, r.now_ns + 1000 * MS);
	assert_false(lost(&r, &three));
	turns(&r, 5000, 0, 0);
	assert_true(lost(&r, &three));
	/* The node itself was paused for a minute. The majority may be reachable again by now. */
	quorum_check_tick(&r, r.now_ns + 60000 * MS);
	assert_false(lost(&r, &three));
	turns(&r, SILENCE_MS, 0, 0);
	assert_true(lost(&r, &three));
}

static void both_majorities_of_a_joint_configuration_count(void **state)
{
	const struct raft_members joint = {
		.voters = {1, 2, 3}, .voters_count = 3, .outgoing = {1, 4, 5}, .outgoing_count = 3};
	struct quorum_check r = {0};

	(void)state;
	turns(&r, 5000, 2, 4);
	assert_false(lost(&r, &joint));
	turns(&r, 5000, 2, 3);
	assert_true(lost(&r, &joint));
	turns(&r, 5000, 4, 5);
	assert_true(lost(&r, &joint));
}

static void a_node_alone_or_without_a_cluster_has_nobody_to_lose(void **state)
{
	const struct raft_members alone = {.voters = {1}, .voters_count = 1},
				  none = {.voters_count = 0};
	struct quorum_check r = {0};

	(void)state;
	turns(&r, 5000, 0, 0);
	assert_false(lost(&r, &alone));
	assert_false(lost(&r, &none));
}

static bool timed_out(const struct quorum_check *r, const struct raft_members *m)
{
	return quorum_check_timed_out(r, m, 1, 2, 5000 * MS);
}

static void the_timeout_counts_from_the_last_majority_or_the_start_or_a_pause(void **state)
{
	struct quorum_check r = {0};

	(void)state;
	quorum_check_tick(&r, 100 * MS);
	turns(&r, 4950, 0, 0);
	assert_false(timed_out(&r, &three));
	turns(&r, 50, 4, 0);
	assert_true(timed_out(&r, &three));
	turns(&r, 50, 2, 0);
	/* An idle loop sleeps for a second, which does not count as a pause. */
	for (int i = 0; i < 5; i++) {
		assert_false(timed_out(&r, &three));
		quorum_check_tick(&r, r.now_ns + 1000 * MS);
	}
	assert_true(timed_out(&r, &three));
	quorum_check_tick(&r, r.now_ns + 60000 * MS);
	turns(&r, 4950, 0, 0);
	assert_false(timed_out(&r, &three));
	turns(&r, 50, 0, 0);
	assert_true(timed_out(&r, &three));
}

static void a_pause_as_long_as_a_short_timeout_does_not_use_it_up(void **state)
{
	struct quorum_check r = {0};

	(void)state;
	turns(&r, 5000, 2, 3);
	quorum_check_tick(&r, r.now_ns + 1100 * MS);
	assert_false(quorum_check_timed_out(&r, &three, 1, 2, 1000 * MS));
	turns(&r, 200, 0, 0);
	assert_true(quorum_check_timed_out(&r, &three, 1, 2, 1000 * MS));
}

static void a_node_without_members_counts_strangers(void **state)
{
	const struct raft_members none = {.voters_count = 0};
	struct quorum_check r = {0};

	(void)state;
	turns(&r, 6000, 7, 0);
	assert_true(timed_out(&r, &none));
	turns(&r, 50, 8, 0);
	assert_false(timed_out(&r, &none));
	quorum_check_restart(&r);
	assert_false(timed_out(&r, &three));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_majority_is_lost_once_it_was_silent_for_long_enough),
		cmocka_unit_test(a_pause_of_this_node_is_no_silence_of_the_others),
		cmocka_unit_test(both_majorities_of_a_joint_configuration_count),
		cmocka_unit_test(a_node_alone_or_without_a_cluster_has_nobody_to_lose),
		cmocka_unit_test(the_timeout_counts_from_the_last_majority_or_the_start_or_a_pause),
		cmocka_unit_test(a_pause_as_long_as_a_short_timeout_does_not_use_it_up),
		cmocka_unit_test(a_node_without_members_counts_strangers),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
