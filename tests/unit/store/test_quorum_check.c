/* Tests when a node may report that it cannot reach a majority. */
#include "store/health/quorum_check.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { NOBODY, N1, N2, N3, N4, N5, N6, N7, N8 }; /* Member ids. N1 runs the check. */

#define MS INT64_C(1000000)
#define ELECTION_MS 500
/* The check notices a silence that is longer than this. */
#define SILENCE_MS 1500

static const struct raft_members three = {.voters = {1, 2, 3}, .voters_count = 3};

/* Runs for `ms` in steps of 50 ms. In each step, members `one` and `other` send a message. An id of
 * 0 means no member. */
static void hear_for_ms(struct quorum_check *r, int ms, uint64_t one, uint64_t other)
{
	for (; ms > 0; ms -= 50) {
		quorum_check_tick(r, r->now_ns + 50 * MS);
		if (one)
			quorum_check_record(r, one);
		if (other)
			quorum_check_record(r, other);
	}
}

static bool quorum_lost(const struct quorum_check *r, const struct raft_members *m)
{
	return quorum_check_lost(r, m, /*self=*/1, ELECTION_MS);
}

/* This node is N1 of the voters N1 to N3. N4 is not a member. */
static void quorum_is_lost_after_a_majority_is_silent_for_too_long(void **state)
{
	struct quorum_check r = {0};

	(void)state;
	quorum_check_tick(&r, 5000 * MS);
	assert_false(quorum_lost(&r, &three));
	hear_for_ms(&r, /*ms=*/5000, N2, N3);
	hear_for_ms(&r, /*ms=*/5000, N2, NOBODY);
	assert_false(quorum_lost(&r, &three));
	hear_for_ms(&r, SILENCE_MS - 50, NOBODY, NOBODY);
	assert_false(quorum_lost(&r, &three));
	hear_for_ms(&r, /*ms=*/50, NOBODY, NOBODY);
	assert_true(quorum_lost(&r, &three));
	hear_for_ms(&r, /*ms=*/5000, N4, NOBODY);
	assert_true(quorum_lost(&r, &three));
	hear_for_ms(&r, /*ms=*/50, N3, NOBODY);
	assert_false(quorum_lost(&r, &three));
}

/* The first gap of one second is an idle loop, not a pause. */
static void a_local_pause_does_not_count_as_lost_quorum(void **state)
{
	struct quorum_check r = {0};

	(void)state;
	hear_for_ms(&r, /*ms=*/5000, N2, N3);
	quorum_check_tick(&r, r.now_ns + 1000 * MS);
	assert_false(quorum_lost(&r, &three));
	hear_for_ms(&r, /*ms=*/5000, NOBODY, NOBODY);
	assert_true(quorum_lost(&r, &three));
	/* The node itself was paused for a minute. The majority may be reachable again by now. */
	quorum_check_tick(&r, r.now_ns + 60000 * MS);
	assert_false(quorum_lost(&r, &three));
	hear_for_ms(&r, SILENCE_MS, NOBODY, NOBODY);
	assert_true(quorum_lost(&r, &three));
}

/* N2 is only among the new voters, and N4 only among the outgoing ones. */
static void quorum_needs_both_majorities_of_a_joint_configuration(void **state)
{
	const struct raft_members joint = {
		.voters = {1, 2, 3}, .voters_count = 3, .outgoing = {1, 4, 5}, .outgoing_count = 3};
	struct quorum_check r = {0};

	(void)state;
	hear_for_ms(&r, /*ms=*/5000, N2, N4);
	assert_false(quorum_lost(&r, &joint));
	hear_for_ms(&r, /*ms=*/5000, N2, N3);
	assert_true(quorum_lost(&r, &joint));
	hear_for_ms(&r, /*ms=*/5000, N4, N5);
	assert_true(quorum_lost(&r, &joint));
}

static void a_single_or_unconfigured_node_never_loses_quorum(void **state)
{
	const struct raft_members alone = {.voters = {1}, .voters_count = 1},
				  none = {.voters_count = 0};
	struct quorum_check r = {0};

	(void)state;
	hear_for_ms(&r, /*ms=*/5000, NOBODY, NOBODY);
	assert_false(quorum_lost(&r, &alone));
	assert_false(quorum_lost(&r, &none));
}

/* `strangers` is how many other nodes count as a majority while this node knows no voters. */
static bool timed_out(const struct quorum_check *r, const struct raft_members *m)
{
	return quorum_check_timed_out(r, m, N1, /*strangers=*/2, 5000 * MS);
}

/* The timeout is 5000 ms. This node is N1 of the voters N1 to N3. */
static void quorum_timeout_restarts_at_startup_contact_or_a_pause(void **state)
{
	struct quorum_check r = {0};

	(void)state;
	quorum_check_tick(&r, 100 * MS);
	hear_for_ms(&r, /*ms=*/4950, NOBODY, NOBODY);
	assert_false(timed_out(&r, &three));
	hear_for_ms(&r, /*ms=*/50, N4, NOBODY);
	assert_true(timed_out(&r, &three));
	hear_for_ms(&r, /*ms=*/50, N2, NOBODY);
	/* An idle loop sleeps for a second, which does not count as a pause. */
	for (int i = 0; i < 5; i++) {
		assert_false(timed_out(&r, &three));
		quorum_check_tick(&r, r.now_ns + 1000 * MS);
	}
	assert_true(timed_out(&r, &three));
	quorum_check_tick(&r, r.now_ns + 60000 * MS);
	hear_for_ms(&r, /*ms=*/4950, NOBODY, NOBODY);
	assert_false(timed_out(&r, &three));
	hear_for_ms(&r, /*ms=*/50, NOBODY, NOBODY);
	assert_true(timed_out(&r, &three));
}

/* The timeout is 1 s. A gap of 1.1 s is too short to count as a pause, but the node has not
 * listened during it. */
static void a_local_pause_does_not_exhaust_a_short_quorum_timeout(void **state)
{
	struct quorum_check r = {0};

	(void)state;
	hear_for_ms(&r, /*ms=*/5000, N2, N3);
	quorum_check_tick(&r, r.now_ns + 1100 * MS);
	assert_false(quorum_check_timed_out(&r, &three, N1, /*strangers=*/2, 1000 * MS));
	hear_for_ms(&r, /*ms=*/200, NOBODY, NOBODY);
	assert_true(quorum_check_timed_out(&r, &three, N1, /*strangers=*/2, 1000 * MS));
}

/* quorum_check_restart then starts the timeout again for the real voters. */
static void an_unconfigured_node_counts_any_two_peers_as_a_quorum(void **state)
{
	const struct raft_members none = {.voters_count = 0};
	struct quorum_check r = {0};

	(void)state;
	hear_for_ms(&r, /*ms=*/6000, N7, NOBODY);
	assert_true(timed_out(&r, &none));
	hear_for_ms(&r, /*ms=*/50, N8, NOBODY);
	assert_false(timed_out(&r, &none));
	quorum_check_restart(&r);
	assert_false(timed_out(&r, &three));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(quorum_is_lost_after_a_majority_is_silent_for_too_long),
		cmocka_unit_test(a_local_pause_does_not_count_as_lost_quorum),
		cmocka_unit_test(quorum_needs_both_majorities_of_a_joint_configuration),
		cmocka_unit_test(a_single_or_unconfigured_node_never_loses_quorum),
		cmocka_unit_test(quorum_timeout_restarts_at_startup_contact_or_a_pause),
		cmocka_unit_test(a_local_pause_does_not_exhaust_a_short_quorum_timeout),
		cmocka_unit_test(an_unconfigured_node_counts_any_two_peers_as_a_quorum),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
