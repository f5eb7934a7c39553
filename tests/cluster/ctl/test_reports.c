/* Tests how the outcome of each `tallyctl on-change` reaches the operator. */
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

enum { N1, N2, N3 }; /* Node indexes. */

static void a_failed_test_on_a_second_level_mirror_is_reported_everywhere(void **state)
{
	struct cluster *c = mirrors_cluster(2, "");

	(void)state;
	mirror_sync(c, mirror_up(c, mirror_key_file(c, N1, "site"), "2", NULL));
	mirror_sync(c, mirror_up(c, mirror_key_file(c, N1, "site/web"), "3", NULL));
	SCRIPT_OF_THIS_TEST(c);
}

static void publish_wait_counts_a_killed_on_change_only_if_its_path_changed(void **state)
{
	struct cluster *c = mirrors_cluster(1, "");

	(void)state;
	SCRIPT_OF_THIS_TEST(c);
}

static void publish_wait_reports_edits_conflicts_and_failed_tests_of_copies(void **state)
{
	struct cluster *c = mirrors_cluster(1, "");

	(void)state;
	SCRIPT_OF_THIS_TEST(c);
}

/* strace delays the thread with which the node reads the reports. */
static void status_shows_a_running_service_once_adopt_has_returned(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(1, ""));
}

/* The node still serves the watch, but fails linearizable reads, as a full member does too. */
static void status_shows_a_copy_as_waiting_while_there_is_no_quorum(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(2, ""));
}

static void on_change_runs_its_command_after_an_outage_that_failed_a_read(void **state)
{
	struct cluster *c = mirrors_cluster(2, "");

	(void)state;
	SCRIPT_OF_THIS_TEST(c);
}

static void a_background_child_can_still_print_after_on_change_exits(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(1, ""));
}

static void publish_wait_reports_a_member_that_was_down_before_a_restart(void **state)
{
	struct cluster *c = mirrors_cluster(3, "");

	(void)state;
	assert_int_equal(node_end(c, N3), 0);
	assert_int_equal(node_end(c, N1), 0);
	node_start(c, N1);
	SCRIPT_OF_THIS_TEST(c);
}

/* The third member stands for one whose connection is still being made. It is silent for two
 * seconds, which is longer than the shortest wait of a publish. */
static void publish_waits_for_the_first_report_of_a_member(void **state)
{
	struct cluster *c = mirrors_cluster(3, "");

	(void)state;
	assert_int_equal(node_end(c, N1), 0);
	node_stop(c, N3);
	node_start(c, N1);
	SCRIPT_OF_THIS_TEST(c);
	node_continue(c, N3);
}

static void status_is_healthy_once_unadopt_has_returned(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(1, ""));
}

static void status_is_down_as_soon_as_the_majority_has_stopped(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(2, ""));
}

static void status_and_doctor_notice_a_member_that_has_just_stopped(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(3, ""));
}

static void status_says_that_a_rollback_without_a_quorum_is_overdue(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(2, ""));
}

static void publish_wait_finds_a_watcher_that_its_node_has_not_read_yet(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(2, ""));
}

static void a_copy_installs_a_publish_immediately_but_paces_a_stream(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(2, ""));
}

static void short_status_has_one_row_per_copy_and_one_message_per_problem(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(2, ""));
}

static void a_backup_on_one_member_satisfies_doctor_on_all(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(2, ""));
}

static void log_prints_a_message_once_and_fits_a_terminal(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(1, ""));
}

static void a_first_adopt_prints_at_most_five_lines(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(mirrors_cluster(1, ""));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			short_status_has_one_row_per_copy_and_one_message_per_problem,
			cluster_teardown),
		cmocka_unit_test_teardown(a_backup_on_one_member_satisfies_doctor_on_all,
					  cluster_teardown),
		cmocka_unit_test_teardown(log_prints_a_message_once_and_fits_a_terminal,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_first_adopt_prints_at_most_five_lines,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_background_child_can_still_print_after_on_change_exits,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			a_failed_test_on_a_second_level_mirror_is_reported_everywhere,
			cluster_teardown),
		cmocka_unit_test_teardown(
			publish_wait_counts_a_killed_on_change_only_if_its_path_changed,
			cluster_teardown),
		cmocka_unit_test_teardown(
			publish_wait_reports_edits_conflicts_and_failed_tests_of_copies,
			cluster_teardown),
		cmocka_unit_test_teardown(status_is_healthy_once_unadopt_has_returned,
					  cluster_teardown),
		cmocka_unit_test_teardown(status_is_down_as_soon_as_the_majority_has_stopped,
					  cluster_teardown),
		cmocka_unit_test_teardown(status_and_doctor_notice_a_member_that_has_just_stopped,
					  cluster_teardown),
		cmocka_unit_test_teardown(status_says_that_a_rollback_without_a_quorum_is_overdue,
					  cluster_teardown),
		cmocka_unit_test_teardown(status_shows_a_running_service_once_adopt_has_returned,
					  cluster_teardown),
		cmocka_unit_test_teardown(status_shows_a_copy_as_waiting_while_there_is_no_quorum,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			on_change_runs_its_command_after_an_outage_that_failed_a_read,
			cluster_teardown),
		cmocka_unit_test_teardown(
			publish_wait_reports_a_member_that_was_down_before_a_restart,
			cluster_teardown),
		cmocka_unit_test_teardown(publish_waits_for_the_first_report_of_a_member,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			publish_wait_finds_a_watcher_that_its_node_has_not_read_yet,
			cluster_teardown),
		cmocka_unit_test_teardown(a_copy_installs_a_publish_immediately_but_paces_a_stream,
					  cluster_teardown),
	};
	script_use("tests/cluster/ctl/reports.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
