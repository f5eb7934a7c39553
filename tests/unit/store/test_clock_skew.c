/* Tests how a node estimates the cluster's time from the clocks that other members report.
 *
 * This node is member 1, and its clock shows DATE unless a test says otherwise. A note is {this
 * node's monotonic time when it asked, the other member's wall clock}. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "store/health/clock_skew.h"

#define SECOND INT64_C(1000000000)
#define DAY (86400 * SECOND)
#define DATE (20000 * DAY)

static const struct raft_members three = {.voters = {1, 2, 3}, .voters_count = 3};
static const struct clocks_now now = {.mono_ns = 100 * SECOND, .wall_ns = DATE};

/* Records that the clock of member `id` is `ahead_ns` ahead of DATE. */
static void report_clock(struct clocks *c, uint64_t id, int64_t ahead_ns)
{
	clocks_record(c, id, &(struct clocks_note){now.mono_ns, DATE + ahead_ns}, now.mono_ns);
}

/* Asserts that a majority of the clocks shows DATE + least or later, and a majority DATE + most or
 * earlier. `at` has this node's own clocks. */
static void assert_offset_range(const struct clocks *c, const struct raft_members *members,
				struct clocks_now at, int64_t least, int64_t most)
{
	int64_t least_ns, most_ns;
	assert_true(clocks_agree(c, members, /*self=*/1, at, &least_ns, &most_ns));
	assert_int_equal(least_ns - DATE, least);
	assert_int_equal(most_ns - DATE, most);
}

/* The answer arrives after 600 ns, so it is taken to be 300 ns old. */
static void clock_estimate_corrects_for_half_the_round_trip(void **state)
{
	struct clocks c = {0};
	int64_t wall_ns;
	(void)state;
	clocks_record(&c, /*id=*/2, &(struct clocks_note){100 * SECOND, DATE}, 100 * SECOND + 600);
	assert_true(clocks_of(&c, /*id=*/2, 100 * SECOND + 600, &wall_ns));
	assert_int_equal(wall_ns, DATE + 300);
	/* The estimate advances with this node's monotonic clock. */
	assert_true(clocks_of(&c, /*id=*/2, 110 * SECOND, &wall_ns));
	assert_int_equal(wall_ns, DATE + 10 * SECOND - 300);
}

/* The round trips are 2 s and -1 s. The limit is one second. */
static void clock_report_with_a_long_or_negative_round_trip_is_ignored(void **state)
{
	struct clocks c = {0};
	int64_t wall_ns;
	(void)state;
	clocks_record(&c, /*id=*/2, &(struct clocks_note){98 * SECOND, DATE},
		      /*mono_ns=*/100 * SECOND);
	clocks_record(&c, /*id=*/2, &(struct clocks_note){101 * SECOND, DATE},
		      /*mono_ns=*/100 * SECOND);
	assert_false(clocks_of(&c, /*id=*/2, 100 * SECOND, &wall_ns));
}

/* The result is the middle one of the three clocks. */
static void one_wrong_clock_of_three_is_outvoted(void **state)
{
	const int64_t wrong[] = {30 * DAY, -30 * DAY};
	(void)state;
	for (int i = 0; i < 2; i++) {
		struct clocks c = {0};
		report_clock(&c, /*id=*/2, /*ahead_ns=*/5);
		report_clock(&c, /*id=*/3, wrong[i]);
		assert_offset_range(&c, &three, now, i ? 0 : 5, i ? 0 : 5);
		/* Now this node's own clock is the wrong one. */
		report_clock(&c, /*id=*/3, /*ahead_ns=*/7);
		const struct clocks_now own = {now.mono_ns, DATE + wrong[i]};
		assert_offset_range(&c, &three, own, i ? 5 : 7, i ? 5 : 7);
	}
}

static void two_disagreeing_clocks_give_a_range_that_spans_both(void **state)
{
	const struct raft_members two = {.voters = {1, 2}, .voters_count = 2};
	struct clocks c = {0};
	(void)state;
	report_clock(&c, /*id=*/2, DAY);
	assert_offset_range(&c, &two, now, /*least=*/0, DAY);
	/* The third member has not reported its clock. */
	assert_offset_range(&c, &three, now, /*least=*/0, DAY);
	report_clock(&c, /*id=*/2, -DAY);
	assert_offset_range(&c, &three, now, -DAY, /*most=*/0);
}

/* This node is the learner. With one clock against one, nobody can tell which is right. */
static void single_voter_does_not_outvote_a_learners_clock(void **state)
{
	const struct raft_members one = {
		.voters = {2}, .voters_count = 1, .learners = {1}, .learners_count = 1};
	struct clocks c = {0};
	(void)state;
	report_clock(&c, /*id=*/2, DAY);
	assert_offset_range(&c, &one, now, /*least=*/0, DAY);
}

/* Node 9 is no member, so its report does not count. */
static void cluster_time_is_unknown_until_a_majority_reports(void **state)
{
	const struct raft_members alone = {.voters = {1}, .voters_count = 1};
	struct clocks c = {0};
	int64_t least_ns, most_ns;
	(void)state;
	assert_offset_range(&c, &alone, now, /*least=*/0, /*most=*/0);
	assert_false(clocks_agree(&c, &three, /*self=*/1, now, &least_ns, &most_ns));
	report_clock(&c, /*id=*/9, /*ahead_ns=*/0);
	assert_false(clocks_agree(&c, &three, /*self=*/1, now, &least_ns, &most_ns));
	report_clock(&c, /*id=*/3, /*ahead_ns=*/0);
	assert_true(clocks_agree(&c, &three, /*self=*/1, now, &least_ns, &most_ns));
}

static void clocks_of_removed_members_are_forgotten(void **state)
{
	struct clocks c = {0};
	int64_t wall_ns;
	(void)state;
	/* The table has as many slots as a configuration has members. */
	for (uint64_t id = 2; id < 2 + RAFT_MEMBERS_MAX + 3; id++)
		report_clock(&c, id, /*ahead_ns=*/0);
	clocks_retain(&c, &three);
	assert_true(clocks_of(&c, /*id=*/3, /*mono_ns=*/0, &wall_ns));
	assert_false(clocks_of(&c, /*id=*/4, /*mono_ns=*/0, &wall_ns));
	report_clock(&c, /*id=*/40, /*ahead_ns=*/0);
	assert_true(clocks_of(&c, /*id=*/40, /*mono_ns=*/0, &wall_ns));
}

static void notes_are_decoded_as_they_were_encoded(void **state)
{
	const struct clocks_note note = {12345678901234, DATE};
	struct clocks_note got;
	struct writer w = {0};
	(void)state;
	clocks_encode(&w, &note);
	assert_int_equal(clocks_decode((struct span){w.data, w.size}, &got), 0);
	assert_memory_equal(&got, &note, sizeof(note));
	assert_int_equal(clocks_decode((struct span){w.data, w.size - 1}, &got), -EBADMSG);
	/* This makes the first time negative. */
	w.data[7] = 0x80;
	assert_int_equal(clocks_decode((struct span){w.data, w.size}, &got), -EBADMSG);
	writer_free(&w);
}

/* A user may read the clock after a write. The write must be visible as of that time. */
static void local_clock_is_used_if_within_half_a_second_of_cluster_time(void **state)
{
	(void)state;
	assert_int_equal(clocks_timestamp(DATE, DATE - 400000000), DATE - 400000000);
	assert_int_equal(clocks_timestamp(DATE, DATE + 600000000), DATE);
	assert_int_equal(clocks_timestamp(DATE, DATE - 600000000), DATE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(clock_estimate_corrects_for_half_the_round_trip),
		cmocka_unit_test(clock_report_with_a_long_or_negative_round_trip_is_ignored),
		cmocka_unit_test(one_wrong_clock_of_three_is_outvoted),
		cmocka_unit_test(two_disagreeing_clocks_give_a_range_that_spans_both),
		cmocka_unit_test(single_voter_does_not_outvote_a_learners_clock),
		cmocka_unit_test(cluster_time_is_unknown_until_a_majority_reports),
		cmocka_unit_test(clocks_of_removed_members_are_forgotten),
		cmocka_unit_test(local_clock_is_used_if_within_half_a_second_of_cluster_time),
		cmocka_unit_test(notes_are_decoded_as_they_were_encoded),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
