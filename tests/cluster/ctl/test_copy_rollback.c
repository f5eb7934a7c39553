/* Tests what a failed test, reload or verification leaves in an adopted copy. Each test runs the
 * function of its name in copy_rollback.sh. */
#include "tests/lib/script.h"

static void failed_test_or_reload_leaves_the_old_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void rollback_restores_acls_xattrs_and_set_id_bits(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void paths_of_one_copy_are_tested_and_installed_together(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void publish_before_the_first_pull_is_loaded_and_verified(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void bad_file_is_rolled_back_even_if_it_was_already_here(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void local_edit_that_breaks_the_reload_is_moved_aside(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void harmful_edit_is_removed_despite_large_files_and_signals(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void unit_that_a_local_edit_has_stopped_is_restarted(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void recovery_starts_no_disabled_unit(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void failed_unit_is_started_unless_it_is_disabled(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void edit_made_before_a_rollback_does_not_conflict_with_its_predecessor(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void daemon_reload_precedes_a_restart_and_its_rollback(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void undo_reloads_if_the_rollback_did_not_help(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void doctor_reports_an_enabled_unit_that_is_down(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void status_reports_a_unit_that_fails_after_its_reload(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void publish_that_revives_a_failed_unit_succeeds(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void doctor_reports_a_unit_that_keeps_crashing(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void wait_and_status_name_an_enabled_unit_that_has_loaded_nothing(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void change_waits_for_a_unit_that_is_about_to_start(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void wait_for_a_unit_that_is_queued_again_and_again_ends(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void conflict_is_reported_while_a_unit_is_about_to_start(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(failed_test_or_reload_leaves_the_old_files),
		TEST(rollback_restores_acls_xattrs_and_set_id_bits),
		TEST(paths_of_one_copy_are_tested_and_installed_together),
		TEST(publish_before_the_first_pull_is_loaded_and_verified),
		TEST(bad_file_is_rolled_back_even_if_it_was_already_here),
		TEST(local_edit_that_breaks_the_reload_is_moved_aside),
		TEST(edit_made_before_a_rollback_does_not_conflict_with_its_predecessor),
		TEST(failed_unit_is_started_unless_it_is_disabled),
		TEST(doctor_reports_an_enabled_unit_that_is_down),
		TEST(doctor_reports_a_unit_that_keeps_crashing),
		TEST(status_reports_a_unit_that_fails_after_its_reload),
		TEST(publish_that_revives_a_failed_unit_succeeds),
		TEST(change_waits_for_a_unit_that_is_about_to_start),
		TEST(wait_for_a_unit_that_is_queued_again_and_again_ends),
		TEST(conflict_is_reported_while_a_unit_is_about_to_start),
		TEST(wait_and_status_name_an_enabled_unit_that_has_loaded_nothing),
		TEST(recovery_starts_no_disabled_unit),
		TEST(harmful_edit_is_removed_despite_large_files_and_signals),
		TEST(unit_that_a_local_edit_has_stopped_is_restarted),
		TEST(daemon_reload_precedes_a_restart_and_its_rollback),
		TEST(undo_reloads_if_the_rollback_did_not_help),
	};

	script_use("tests/cluster/ctl/copy_rollback.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
