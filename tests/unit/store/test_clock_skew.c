/* Tests how a node estimates the cluster's time from the clocks that other members report. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "store/node/monitor/clock_skew.h"

#define SECOND INT64_C(1000000000)
#define DAY (86400 * SECOND)
#define DATE (20000 * DAY)

static const struct raft_members three = {.voters = {1, 2, 3}, .voters_count = 3};
static const struct clocks_now now = {.mono_ns = 100 * SECOND, .wall_ns = DATE};

/* Records that the clock of member `id` is `ahead_ns` ahead of DATE. */
static void hear(struct clocks *c, uint64_t id, int64_t ahead_ns)
{
	clocks_record(c, id, &(struct clocks_note){now.mono_ns, DATE + ahead_ns}, now.mono_ns);
}

static void assert_agree(const struct clocks *c, const struct raft_members *members,
			 struct clocks_now at, int64_t least, int64_t most)
{
	int64_t least_ns, most_ns;
	assert_true(clocks_agree(c, members, 1, at, &least_ns, &most_ns));
	assert_int_equal(least_ns - DATE, least);
	assert_int_equal(most_ns - DATE, most);
}

static void half_of_the_round_trip_is_taken_off(void **state)
{
	struct clocks c = {0};
	int64_t wall_ns;
	(void)state;
	clocks_record(&c, 2, &(struct clocks_note){100 * SECOND, DATE}, 100 * SECOND + 600);
	assert_true(clocks_of(&c, 2, 100 * SECOND + 600, &wall_ns));
	assert_int_equal(wall_ns, DATE + 300);
	/* The estimate advances with this node's monotonic clock. */
	assert_true(clocks_of(&c, 2, 110 * SECOND, &wall_ns));
	assert_int_equal(wall_ns, DATE + 10 * SECOND - 300);
}

static void an_answer_that_was_long_on_its_way_is_ignored(void **state)
{
	struct clocks c = {0};
	int64_t wall_ns;
	(void)state;
	clocks_record(&c, 2, &(struct clocks_note){98 * SECOND, DATE}, 100 * SECOND);
	clocks_record(&c, 2, &(struct clocks_note){101 * SECOND, DATE}, 100 * SECOND);
	assert_false(clocks_of(&c, 2, 100 * SECOND, &wall_ns));
}

static void one_wrong_clock_of_three_decides_nothing(void **state)
{
	const int64_t wrong[] = {30 * DAY, -30 * DAY};
	(void)state;
	for (int i = 0; i < 2; i++) {
		struct clocks c = {0};
		hear(&c, 2, 5);
		hear(&c, 3, wrong[i]);
		assert_agree(&c, &three, now, i ? 0 : 5, i ? 0 : 5);
		/* Now this node's own clock is the wrong one. */
		hear(&c, 3, 7);
		const struct clocks_now own = {now.mono_ns, DATE + wrong[i]};
		assert_agree(&c, &three, own, i ? 5 : 7, i ? 5 : 7);
	}
}

static void of_two_clocks_none_is_outvoted(void **state)
{
	const struct raft_members two = {.voters = {1, 2}, .voters_count = 2};
	struct clocks c = {0};
	(void)state;
	hear(&c, 2, DAY);
	assert_agree(&c, &two, now, 0, DAY);
	/* The third member has not reported its clock. */
	assert_agree(&c, &three, now, 0, DAY);
	hear(&c, 2, -DAY);
	assert_agree(&c, &three, now, -DAY, 0);
}

static void a_learner_does_not_bow_to_a_single_voter(void **state)
{
	const struct raft_members one = {
		.voters = {2}, .voters_count = 1, .learners = {1}, .learners_count = 1};
	struct clocks c = {0};
	(void)state;
	hear(&c, 2, DAY);
	assert_agree(&c, &one, now, 0, DAY);
}

static void nothing_is_known_before_a_majority_was_heard(void **state)
{
	const struct raft_members alone = {.voters = {1}, .voters_count = 1};
	struct clocks c = {0};
	int64_t least_ns, most_ns;
	(void)state;
	assert_agree(&c, &alone, now, 0, 0);
	assert_false(clocks_agree(&c, &three, 1, now, &least_ns, &most_ns));
	hear(&c, 9, 0);
	assert_false(clocks_agree(&c, &three, 1, now, &least_ns, &most_ns));
	hear(&c, 3, 0);
	assert_true(clocks_agree(&c, &three, 1, now, &least_ns, &most_ns));
}

static void who_left_is_forgotten(void **state)
{
	struct clocks c = {0};
	int64_t wall_ns;
	(void)state;
	/* The table has as many slots as a configuration has members. */
	for (uint64_t id = 2; id < 2 + RAFT_MEMBERS_MAX + 3; id++)
		hear(&c, id, 0);
	clocks_retain(&c, &three);
	assert_true(clocks_of(&c, 3, 0, &wall_ns));
	assert_false(clocks_of(&c, 4, 0, &wall_ns));
	hear(&c, 40, 0);
	assert_true(clocks_of(&c, 40, 0, &wall_ns));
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
	w.data[7] = 0x80;
	assert_int_equal(clocks_decode((struct span){w.data, w.size}, &got), -EBADMSG);
	writer_free(&w);
}

/* A user may read the clock after a write. The write must be visible as of that time. */
static void a_clock_that_agrees_with_the_others_is_more_exact_than_what_they_say(void **state)
{
	(void)state;
	assert_int_equal(clocks_timestamp(DATE, DATE - 400000000), DATE - 400000000);
	assert_int_equal(clocks_timestamp(DATE, DATE + 600000000), DATE);
	assert_int_equal(clocks_timestamp(DATE, DATE - 600000000), DATE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(half_of_the_round_trip_is_taken_off),
		cmocka_unit_test(an_answer_that_was_long_on_its_way_is_ignored),
		cmocka_unit_test(one_wrong_clock_of_three_decides_nothing),
		cmocka_unit_test(of_two_clocks_none_is_outvoted),
		cmocka_unit_test(a_learner_does_not_bow_to_a_single_voter),
		cmocka_unit_test(nothing_is_known_before_a_majority_was_heard),
		cmocka_unit_test(who_left_is_forgotten),
		cmocka_unit_test(
			a_clock_that_agrees_with_the_others_is_more_exact_than_what_they_say),
		cmocka_unit_test(notes_are_decoded_as_they_were_encoded),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
