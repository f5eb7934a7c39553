/* Tests `tallyctl pull --follow`, the service that keeps an adopted copy up to date. Each test
 * runs the function of its name in copy_service.sh. */
#include "tests/lib/script.h"

static void rolling_install_stops_at_a_failure_but_not_at_a_conflict(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, NULL));
}

static void service_does_not_revert_the_publish_that_it_waited_for(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void starting_service_does_not_retry_a_failed_verification(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void service_does_not_publish_a_conflict_of_the_first_pull(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void service_does_not_revert_a_conflict_of_the_first_pull(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void unadopt_stops_the_service_and_leaves_no_state(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void only_a_person_publishes_over_a_rollback(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void status_reports_an_edit_that_the_node_has_refused(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, "quota=1M"));
}

static void reload_that_also_fails_with_the_old_files_is_not_retried(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void publish_right_after_adopt_rolling_is_rolled_out(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void paused_rollout_does_not_hold_back_the_rollback_of_confirm(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void clean_stop_in_its_turn_does_not_pause_the_rollout(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void crash_in_its_turn_pauses_the_rollout(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void status_waits_for_the_first_pass_of_a_service(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(rolling_install_stops_at_a_failure_but_not_at_a_conflict),
		TEST(service_does_not_revert_the_publish_that_it_waited_for),
		TEST(starting_service_does_not_retry_a_failed_verification),
		TEST(service_does_not_publish_a_conflict_of_the_first_pull),
		TEST(service_does_not_revert_a_conflict_of_the_first_pull),
		TEST(unadopt_stops_the_service_and_leaves_no_state),
		TEST(only_a_person_publishes_over_a_rollback),
		TEST(reload_that_also_fails_with_the_old_files_is_not_retried),
		TEST(status_reports_an_edit_that_the_node_has_refused),
		TEST(publish_right_after_adopt_rolling_is_rolled_out),
		TEST(paused_rollout_does_not_hold_back_the_rollback_of_confirm),
		TEST(clean_stop_in_its_turn_does_not_pause_the_rollout),
		TEST(crash_in_its_turn_pauses_the_rollout),
		TEST(status_waits_for_the_first_pass_of_a_service),
	};

	script_use("tests/cluster/ctl/copy_service.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
