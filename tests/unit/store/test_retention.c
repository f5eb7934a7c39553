/* Tests the retention rules: how much history is compacted, and when.
 *
 * The view describes the store. compact_rev is the requested compact revision, and `compacted` how
 * far the deletion has got. by_age is the newest revision that is older than retain_ns. r.last_ns
 * is the time of the last compaction. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "store/retention/retention.h"

enum { NOT_DUE }; /* Any other result of retention_due is the revision to compact to. */

#define SECOND INT64_C(1000000000)

static void retention_by_count_keeps_the_newest_revisions(void **state)
{
	const struct retention_rules rules = {.retain_revisions = 10000};
	struct retention_view v = {.now_ns = 100 * SECOND, .revision = 10000};
	struct retention r = {0};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.revision = 25000;
	assert_int_equal(retention_due(&r, &rules, &v), 15000);
	v.compact_rev = v.compacted = 15000;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
}

static void compaction_waits_for_1000_revisions_or_ten_minutes(void **state)
{
	const struct retention_rules rules = {.retain_revisions = 10000};
	struct retention_view v = {.now_ns = 100 * SECOND,
				   .revision = 25999,
				   .compact_rev = 15000,
				   .compacted = 15000};
	struct retention r = {.last_ns = 99 * SECOND};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.revision = 26000;
	assert_int_equal(retention_due(&r, &rules, &v), 16000);
	v.compact_rev = v.compacted = 16000;
	v.revision = 26001;
	v.now_ns = 699 * SECOND;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.now_ns = 700 * SECOND;
	assert_int_equal(retention_due(&r, &rules, &v), 16001);
}

/* The pause is 5 s without a new revision. */
static void a_short_history_is_compacted_in_a_pause_or_after_100_revisions(void **state)
{
	const struct retention_rules rules = {.retain_revisions = 20};
	struct retention_view v = {.now_ns = 100 * SECOND, .revision = 1020, .compact_rev = 1000};
	struct retention r = {.last_ns = 100 * SECOND};
	(void)state;
	for (; v.revision < 1120; v.revision++, v.now_ns += SECOND)
		assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	assert_int_equal(retention_due(&r, &rules, &v), 1100);
	v.compact_rev = 1100;
	v.revision = 1125;
	v.now_ns = 300 * SECOND;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.now_ns = 305 * SECOND;
	assert_int_equal(retention_due(&r, &rules, &v), 1105);
}

static void a_long_history_is_compacted_in_steps_of_one_percent(void **state)
{
	const struct retention_rules rules = {.retain_revisions = 1000000};
	struct retention_view v = {
		.now_ns = 100 * SECOND, .revision = 1009000, .compact_rev = 1, .compacted = 1};
	struct retention r = {.last_ns = 99 * SECOND};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.revision = 1011000;
	assert_int_equal(retention_due(&r, &rules, &v), 11000);
}

static void retention_by_age_compacts_older_revisions(void **state)
{
	const struct retention_rules rules = {.retain_ns = 7 * SECOND};
	struct retention_view v = {.now_ns = 100 * SECOND, .revision = 5000, .by_age = 0};
	struct retention r = {0};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	/* Revision 1 created the root directory, so nothing is older. */
	v.by_age = 1;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.by_age = 4000;
	assert_int_equal(retention_due(&r, &rules, &v), 4000);
}

/* Above 7/8 of the quota, an eighth of the history is compacted. Above the quota, half of it is.
 * The history is the 8000 revisions from 1000 on, and later the 7000 from 2000 on. */
static void history_is_compacted_in_steps_near_the_quota(void **state)
{
	const struct retention_rules rules = {.retain_ns = 7 * SECOND, .quota = 8000};
	struct retention_view v = {.now_ns = SECOND,
				   .revision = 9000,
				   .compact_rev = 1000,
				   .compacted = 1000,
				   .used_bytes = 7000};
	struct retention r = {.last_ns = SECOND};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.used_bytes = 7001;
	assert_true(retention_is_tight(&rules, &v));
	assert_int_equal(retention_due(&r, &rules, &v), 2000);
	/* Until that history is deleted, the size in use is no basis for another decision. */
	v.compact_rev = 2000;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.compacted = 2000;
	v.used_bytes = 8001;
	assert_int_equal(retention_due(&r, &rules, &v), 2000 + 3500);
}

static void no_compaction_is_due_over_quota_if_no_history_is_left(void **state)
{
	const struct retention_rules rules = {.retain_ns = 7 * SECOND, .quota = 8000};
	struct retention_view v = {.now_ns = SECOND,
				   .revision = 9000,
				   .compact_rev = 9000,
				   .compacted = 9000,
				   .used_bytes = 9999};
	struct retention r = {0};
	(void)state;
	assert_int_equal(retention_due(&r, &rules, &v), NOT_DUE);
	v.revision = 9003; /* Even a short history is compacted. */
	assert_int_equal(retention_due(&r, &rules, &v), 9001);
}

/* `extra` is the default without retain=. Such history is limited by cuts instead. */
static void extra_history_is_never_due(void **state)
{
	const struct retention_rules rules = {.retain_ns = SECOND, .quota = 800, .extra = true};
	const struct retention_view v = {.revision = 50, .by_age = 40, .used_bytes = 600};
	(void)state;
	assert_int_equal(retention_due(&(struct retention){0}, &rules, &v), NOT_DUE);
}

/* Lack of space has cut the history to one day, or 40 revisions. `early` records that compaction:
 * {revision, time, quota, limit}. The shortfall ends if the quota is raised, the rules ask for no
 * more than is there, or a normal compaction follows. */
static void retention_shortfall_clears_when_its_cause_is_gone(void **state)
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
	assert_false(retention_falls_short(
		&(struct retention_rules){.retain_ns = 7 * day, .quota = 801}, &h));
	assert_false(retention_falls_short(
		&(struct retention_rules){.retain_ns = day, .quota = 800}, &h));
	assert_true(retention_falls_short(
		&(struct retention_rules){.retain_revisions = 41, .quota = 800}, &h));
	assert_false(retention_falls_short(
		&(struct retention_rules){.retain_revisions = 40, .quota = 800}, &h));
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
	assert_true(retention_falls_short(
		&(struct retention_rules){.retain_ns = 30 * day, .quota = 800}, &h));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(retention_by_count_keeps_the_newest_revisions),
		cmocka_unit_test(compaction_waits_for_1000_revisions_or_ten_minutes),
		cmocka_unit_test(a_long_history_is_compacted_in_steps_of_one_percent),
		cmocka_unit_test(a_short_history_is_compacted_in_a_pause_or_after_100_revisions),
		cmocka_unit_test(retention_by_age_compacts_older_revisions),
		cmocka_unit_test(history_is_compacted_in_steps_near_the_quota),
		cmocka_unit_test(no_compaction_is_due_over_quota_if_no_history_is_left),
		cmocka_unit_test(extra_history_is_never_due),
		cmocka_unit_test(retention_shortfall_clears_when_its_cause_is_gone),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
