/* Tests the retention rules: how much history is compacted, and when. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "store/node/server/retention.h"

#define SECOND INT64_C(1000000000)

static void by_number_all_but_the_newest_go(void **state)
{
	const struct retention_rules rules = {.retain_revisions = 10000};
	struct retention_view v = {.now_ns = 100 * SECOND, .revision = 10000};
	struct retention r = {0};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.revision = 25000;
	assert_int_equal(retention_due(&r, &rules, &v), 15000);
	v.compact_rev = v.compacted = 15000;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
}

static void few_revisions_wait_for_more_or_for_a_while(void **state)
{
	const struct retention_rules rules = {.retain_revisions = 10000};
	struct retention_view v = {.now_ns = 100 * SECOND,
				   .revision = 25999,
				   .compact_rev = 15000,
				   .compacted = 15000};
	struct retention r = {.last_ns = 99 * SECOND};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.revision = 26000;
	assert_int_equal(retention_due(&r, &rules, &v), 16000);
	v.compact_rev = v.compacted = 16000;
	v.revision = 26001;
	v.now_ns = 699 * SECOND;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.now_ns = 700 * SECOND;
	assert_int_equal(retention_due(&r, &rules, &v), 16001);
}

static void a_short_history_is_compacted_in_a_pause_or_after_100_revisions(void **state)
{
	const struct retention_rules rules = {.retain_revisions = 20};
	struct retention_view v = {.now_ns = 100 * SECOND, .revision = 1020, .compact_rev = 1000};
	struct retention r = {.last_ns = 100 * SECOND};
	(void)state;
	for (; v.revision < 1120; v.revision++, v.now_ns += SECOND)
		assert_int_equal(retention_due(&r, &rules, &v), 0);
	assert_int_equal(retention_due(&r, &rules, &v), 1100);
	v.compact_rev = 1100;
	v.revision = 1125;
	v.now_ns = 300 * SECOND;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.now_ns = 305 * SECOND;
	assert_int_equal(retention_due(&r, &rules, &v), 1105);
}

static void of_a_long_history_a_hundredth_is_worth_it(void **state)
{
	const struct retention_rules rules = {.retain_revisions = 1000000};
	struct retention_view v = {
		.now_ns = 100 * SECOND, .revision = 1009000, .compact_rev = 1, .compacted = 1};
	struct retention r = {.last_ns = 99 * SECOND};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.revision = 1011000;
	assert_int_equal(retention_due(&r, &rules, &v), 11000);
}

static void by_age_what_is_older_goes(void **state)
{
	const struct retention_rules rules = {.retain_ns = 7 * SECOND};
	struct retention_view v = {.now_ns = 100 * SECOND, .revision = 5000, .by_age = 0};
	struct retention r = {0};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	/* Revision 1 created the root directory, so nothing is older. */
	v.by_age = 1;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.by_age = 4000;
	assert_int_equal(retention_due(&r, &rules, &v), 4000);
}

static void near_the_quota_the_oldest_history_yields_step_by_step(void **state)
{
	const struct retention_rules rules = {.retain_ns = 7 * SECOND, .quota = 8000};
	struct retention_view v = {.now_ns = SECOND,
				   .revision = 9000,
				   .compact_rev = 1000,
				   .compacted = 1000,
				   .used_bytes = 7000};
	struct retention r = {.last_ns = SECOND};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.used_bytes = 7001;
	assert_true(retention_is_tight(&rules, &v));
	assert_int_equal(retention_due(&r, &rules, &v), 2000);
	/* Until that history is deleted, the size in use is no basis for another decision. */
	v.compact_rev = 2000;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.compacted = 2000;
	v.used_bytes = 8001;
	assert_int_equal(retention_due(&r, &rules, &v), 2000 + 3500);
}

static void when_no_history_is_left_there_is_nothing_to_do(void **state)
{
	const struct retention_rules rules = {.retain_ns = 7 * SECOND, .quota = 8000};
	struct retention_view v = {.now_ns = SECOND,
				   .revision = 9000,
				   .compact_rev = 9000,
				   .compacted = 9000,
				   .used_bytes = 9999};
	struct retention r = {0};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), 0);
	v.revision = 9003; /* Even a short history is compacted. */
	assert_int_equal(retention_due(&r, &rules, &v), 9001);
}

static void a_shortage_ends_with_its_cause(void **state)
{
	const int64_t day = 86400 * SECOND;
	const struct retention_rules week = {.retain_ns = 7 * day, .quota = 800};
	const struct retention_history cut = {.wall_ns = 100 * day,
					      .age_ns = day,
					      .revision = 90,
					      .compact_rev = 50,
					      .capacity = 800,
					      .early = {50, 100 * day, 800, 800}};
	struct retention_history h = cut;
	(void)state;
	assert_true(retention_falls_short(&week, &h));
	assert_false(retention_falls_short(&(struct retention_rules){7 * day, 0, 801}, &h));
	assert_false(retention_falls_short(&(struct retention_rules){day, 0, 800}, &h));
	assert_true(retention_falls_short(&(struct retention_rules){0, 41, 800}, &h));
	assert_false(retention_falls_short(&(struct retention_rules){0, 40, 800}, &h));
	h.compact_rev = 51;
	assert_false(retention_falls_short(&week, &h));
	/* A disk was the limit. */
	h = cut;
	h.early.limit = 400;
	h.capacity = 450;
	assert_true(retention_falls_short(&week, &h));
	h.capacity = 800;
	assert_false(retention_falls_short(&week, &h));
	/* Two days without an early compaction end the load, unless the history is long. */
	h = cut;
	h.wall_ns += 2 * day;
	h.age_ns += 2 * day;
	assert_false(retention_falls_short(&week, &h));
	h.age_ns = 20 * day;
	assert_true(retention_falls_short(&(struct retention_rules){30 * day, 0, 800}, &h));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(by_number_all_but_the_newest_go),
		cmocka_unit_test(few_revisions_wait_for_more_or_for_a_while),
		cmocka_unit_test(of_a_long_history_a_hundredth_is_worth_it),
		cmocka_unit_test(a_short_history_is_compacted_in_a_pause_or_after_100_revisions),
		cmocka_unit_test(by_age_what_is_older_goes),
		cmocka_unit_test(near_the_quota_the_oldest_history_yields_step_by_step),
		cmocka_unit_test(when_no_history_is_left_there_is_nothing_to_do),
		cmocka_unit_test(a_shortage_ends_with_its_cause),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
