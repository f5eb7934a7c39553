/* Tests when the loop waits for more callers, so that their writes commit as a group.
 *
 * A group is full when it has `wanted` operations, which is half of those that were in flight. With
 * fewer than 8 in flight, nothing waits. due_ns is when a group is sent even if it is not full. */
#include "store/replica/group_commit.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void group_commit_does_not_wait_with_few_callers(void **state)
{
	(void)state;
	struct group_commit g = {0};
	for (int i = 0; i < 100; i++) {
		assert_true(group_commit_add(&g));
		assert_false(group_commit_waits(&g, /*in_flight=*/7, /*now_ns=*/1));
	}
}

/* With 20 callers, a group is full at 10. group_commit_add returns whether to wake the loop. */
static void group_wakes_the_loop_only_for_its_first_and_last_caller(void **state)
{
	(void)state;
	struct group_commit g = {0};
	group_commit_add(&g);
	assert_false(group_commit_waits(&g, /*in_flight=*/20, /*now_ns=*/1));
	for (int i = 1; i <= 10; i++) {
		assert_int_equal(group_commit_add(&g), i == 1 || i == 10);
		assert_int_equal(group_commit_waits(&g, /*in_flight=*/20, /*now_ns=*/1), i < 10);
	}
}

/* The group still expects the callers of the burst. After one timeout, it has adapted. */
static void lone_caller_after_a_burst_waits_only_once(void **state)
{
	(void)state;
	struct group_commit g = {.wanted = 32};
	group_commit_add(&g);
	assert_true(group_commit_waits(&g, /*in_flight=*/1, /*now_ns=*/1));
	assert_true(group_commit_waits(&g, /*in_flight=*/1, GROUP_COMMIT_MAX_NS));
	assert_false(group_commit_waits(&g, /*in_flight=*/1, 1 + GROUP_COMMIT_MAX_NS));
	assert_int_equal(g.due_ns, 0);
	group_commit_add(&g);
	assert_false(group_commit_waits(&g, /*in_flight=*/1, 1 + GROUP_COMMIT_MAX_NS));
}

/* The wait is 0.25 ms per wanted operation, but between 2 and 8 ms. */
static void a_larger_group_has_more_time_to_fill(void **state)
{
	(void)state;
	const struct {
		size_t wanted;
		int64_t ms;
	} cases[] = {{4, 2}, {8, 2}, {16, 4}, {32, 8}, {64, 8}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct group_commit g = {.wanted = cases[i].wanted};
		group_commit_add(&g);
		assert_true(group_commit_waits(&g, /*in_flight=*/1, /*now_ns=*/0));
		assert_int_equal(g.due_ns, cases[i].ms * 1000000);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(group_commit_does_not_wait_with_few_callers),
		cmocka_unit_test(group_wakes_the_loop_only_for_its_first_and_last_caller),
		cmocka_unit_test(lone_caller_after_a_burst_waits_only_once),
		cmocka_unit_test(a_larger_group_has_more_time_to_fill),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
