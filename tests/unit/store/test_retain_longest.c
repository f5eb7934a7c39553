/* Tests which retain= applies while the members differ.
 *
 * The leader deletes history for all members, so it must keep what any of them asks for. retain= is
 * an age or a count of revisions. The default is a week with `extra`: older history stays too,
 * within a budget of space.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/retention/retain_longest.h"

#define DAY (86400 * SECOND)
#define NOW (20000 * DAY)

static const struct retain_option by_default = {.ns = 7 * DAY, .extra = true};
static const struct retain_option week = {.ns = 7 * DAY}, month = {.ns = 30 * DAY};
static const struct retain_option unlimited = {0};
static const struct peers peers = {.self = 1};

/* Returns the monitor of member 1 of a pair. Member 2 has reported `theirs`, unless it is NULL. */
static struct report_monitor *pair(const struct retain_option *theirs)
{
	static struct report_monitor monitor;

	monitor = (struct report_monitor){
		.peers = &peers,
		.reported_to = {.raft = {.voters = {1, 2}, .voters_count = 2},
				.table = {{.id = 1}, {.id = 2}},
				.count = 2}};
	if (!theirs)
		return &monitor;
	monitor.reporters[0].id = 2;
	member_report_set_options(&monitor.reporters[0].report,
				  &(struct store_config){.retain_ns = theirs->ns,
							 .retain_revisions = theirs->revisions,
							 .retain_extra = theirs->extra});
	return &monitor;
}

static void assert_retains(struct retain_option actual, struct retain_option expected)
{
	assert_int_equal(actual.ns, expected.ns);
	assert_int_equal(actual.revisions, expected.revisions);
	assert_int_equal(actual.extra, expected.extra);
}

/* Checks the result for either member as the leader. */
static void assert_longest(struct world *w, struct retain_option a, struct retain_option b,
			   struct retain_option expected)
{
	assert_retains(retain_longest(a, pair(&b), w->m, NOW, SECOND), expected);
	assert_retains(retain_longest(b, pair(&a), w->m, NOW, SECOND), expected);
}

static void the_longer_age_applies(void **state)
{
	const struct retain_option minutes = {.ns = 90 * 60 * SECOND}, ms = {.ns = SECOND / 2};

	assert_longest(*state, week, month, month);
	assert_longest(*state, minutes, ms, minutes);
}

static void the_default_outlasts_any_age_and_budgets_only_what_is_older(void **state)
{
	assert_longest(*state, by_default, week, by_default);
	assert_longest(*state, by_default, month, (struct retain_option){30 * DAY, .extra = true});
}

/* The store has one revision per day. Neither 20 revisions nor the default covers the other, so
 * nothing is deleted then. */
static void a_count_and_an_age_are_compared_by_what_they_keep(void **state)
{
	struct world *w = *state;
	const struct retain_option few = {.revisions = 3}, many = {.revisions = 20};

	for (int days = 30; days > 0; days--)
		assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("f"), .value = text("v"),
				       .time_ns = NOW - days * DAY),
				 0);
	assert_int_equal(mvcc_flush(w->m), 0);
	assert_longest(w, few, many, many);
	assert_longest(w, few, week, week);
	assert_longest(w, many, week, many);
	assert_longest(w, few, by_default, by_default);
	assert_longest(w, many, by_default, unlimited);
}

/* The silent member gets 300 s to start, or 3 s if this node has the default, which deletes
 * little. */
static void a_member_that_has_not_reported_delays_deletion_only_for_a_while(void **state)
{
	struct world *w = *state;

	assert_retains(
		retain_longest(week, pair(/*theirs=*/NULL), w->m, NOW, /*uptime_ns=*/299 * SECOND),
		unlimited);
	assert_retains(
		retain_longest(week, pair(/*theirs=*/NULL), w->m, NOW, /*uptime_ns=*/300 * SECOND),
		week);
	assert_retains(retain_longest(by_default, pair(/*theirs=*/NULL), w->m, NOW, SECOND),
		       unlimited);
	assert_retains(retain_longest(by_default, pair(/*theirs=*/NULL), w->m, NOW,
				      /*uptime_ns=*/3 * SECOND),
		       by_default);
}

static void the_last_report_of_a_member_that_is_down_counts_until_it_is_removed(void **state)
{
	struct world *w = *state;
	struct report_monitor *reports = pair(&month);

	assert_retains(retain_longest(week, reports, w->m, NOW, /*uptime_ns=*/100 * DAY), month);
	reports->reported_to.raft.voters_count = 1;
	assert_retains(retain_longest(week, reports, w->m, NOW, /*uptime_ns=*/100 * DAY), week);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_longer_age_applies),
		TEST(the_default_outlasts_any_age_and_budgets_only_what_is_older),
		TEST(a_count_and_an_age_are_compared_by_what_they_keep),
		TEST(a_member_that_has_not_reported_delays_deletion_only_for_a_while),
		TEST(the_last_report_of_a_member_that_is_down_counts_until_it_is_removed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
