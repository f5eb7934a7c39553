/* Tests what a copy holds back after an accident or a conflict, and what it lets through. Each test
 * runs the function of its name in copy_holds.sh. */
#include "tests/lib/script.h"

#include <stdio.h>
#include <unistd.h>

static void emptied_file_holds_back_only_itself(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void advice_names_a_long_path_in_full(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void replaced_directory_is_not_published_until_it_is_settled(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void reinstall_is_noticed_without_a_record_of_the_directories(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void reinstall_is_noticed_without_birth_times(void **state)
{
	(void)state;
	if (access("/dev/loop-control", W_OK) < 0) {
		printf("# skip: no loop devices\n");
		skip();
	}
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void overlay_copy_up_and_remount_are_no_reinstall(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void forced_pull_settles_its_files_although_others_conflict(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void forced_pull_is_loaded_after_the_other_conflicts_have_gone(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void displaced_files_keep_their_directories_and_modes(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void missing_account_does_not_stop_publishing(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void pass_lists_at_most_twenty_installed_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void git_directory_is_left_alone_on_both_sides(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void conflict_after_a_reinstall_advises_to_restore_the_directory(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void certbot_cannot_undo_an_incoming_change(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void forced_pull_restores_a_directory_that_was_purged_during_a_pass(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void ordinary_user_cannot_pose_as_certbot(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void emptied_file_is_named_if_it_fails_the_test(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(emptied_file_holds_back_only_itself),
		TEST(advice_names_a_long_path_in_full),
		TEST(forced_pull_restores_a_directory_that_was_purged_during_a_pass),
		TEST(certbot_cannot_undo_an_incoming_change),
		TEST(conflict_after_a_reinstall_advises_to_restore_the_directory),
		TEST(replaced_directory_is_not_published_until_it_is_settled),
		TEST(reinstall_is_noticed_without_a_record_of_the_directories),
		TEST(reinstall_is_noticed_without_birth_times),
		TEST(overlay_copy_up_and_remount_are_no_reinstall),
		TEST(forced_pull_settles_its_files_although_others_conflict),
		TEST(forced_pull_is_loaded_after_the_other_conflicts_have_gone),
		TEST(displaced_files_keep_their_directories_and_modes),
		TEST(missing_account_does_not_stop_publishing),
		TEST(pass_lists_at_most_twenty_installed_files),
		TEST(git_directory_is_left_alone_on_both_sides),
		TEST(ordinary_user_cannot_pose_as_certbot),
		TEST(emptied_file_is_named_if_it_fails_the_test),
	};

	script_use("tests/cluster/ctl/copy_holds.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
