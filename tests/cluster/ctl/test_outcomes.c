/* Tests the exit status of publish, undo, rollback and edit in each outcome, and their grammar.
 * Each test runs the function of its name in outcomes.sh. */
#include "tests/lib/script.h"

#define OPTIONS "timeout=30s"

static void status_says_whether_a_change_is_committed_and_in_effect(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void status_1_means_that_nothing_has_changed(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void status_3_means_that_the_outcome_is_unknown(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void member_that_is_down_fails_only_an_explicit_wait(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void confirm_command_comes_first_and_the_wait_takes_half_the_time(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void publish_of_two_copies_tests_both_before_it_commits(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void old_forms_of_publish_show_the_new_ones(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void terminal_shows_what_a_command_waits_for(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void publish_in_a_command_does_not_wait_for_its_own_copy(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void status_does_not_call_a_hung_copy_in_sync(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

static void status_prints_a_failure_with_different_numbers_once(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(3, OPTIONS));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(status_says_whether_a_change_is_committed_and_in_effect),
		TEST(status_1_means_that_nothing_has_changed),
		TEST(status_3_means_that_the_outcome_is_unknown),
		TEST(member_that_is_down_fails_only_an_explicit_wait),
		TEST(confirm_command_comes_first_and_the_wait_takes_half_the_time),
		TEST(publish_of_two_copies_tests_both_before_it_commits),
		TEST(old_forms_of_publish_show_the_new_ones),
		TEST(terminal_shows_what_a_command_waits_for),
		TEST(publish_in_a_command_does_not_wait_for_its_own_copy),
		TEST(status_does_not_call_a_hung_copy_in_sync),
		TEST(status_prints_a_failure_with_different_numbers_once),
	};

	script_use("tests/cluster/ctl/outcomes.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
