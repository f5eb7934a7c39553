/* Tests init, join, leave and backup on loopback, without namespaces or systemd. Each test runs
 * the function of its name in setup_loopback.sh. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdlib.h>

/* Provides a directory and ports. The script starts the nodes itself. */
static struct cluster *two_empty_machines(void)
{
	cluster_require();
	for (char machine = 'a'; machine <= 'b'; machine++) {
		setenv(path("RAFT_PORT_%c", machine), path("%d", free_port()), 1);
		setenv(path("CLIENT_PORT_%c", machine), path("%d", free_port()), 1);
	}
	return cluster_new(1, NULL);
}

static void init_join_and_adopt_share_a_file_between_two_machines(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void init_imports_the_files_in_the_mount_point_unless_it_fails(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void init_gives_each_cluster_its_own_private_key(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void init_founds_no_second_cluster_after_the_data_is_lost(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void options_of_a_node_in_fstab_are_not_changed_elsewhere(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void join_takes_the_options_of_the_cluster_and_keeps_local_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void failed_join_leaves_no_member_and_no_key(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void leave_removes_the_member_and_its_key_and_keeps_its_data(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void leave_of_the_only_member_keeps_the_key_with_the_data(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void init_from_a_backup_restores_files_key_and_options(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

static void backup_refuses_a_destination_in_the_mount(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(two_empty_machines());
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(init_join_and_adopt_share_a_file_between_two_machines),
		TEST(init_imports_the_files_in_the_mount_point_unless_it_fails),
		TEST(init_gives_each_cluster_its_own_private_key),
		TEST(init_founds_no_second_cluster_after_the_data_is_lost),
		TEST(options_of_a_node_in_fstab_are_not_changed_elsewhere),
		TEST(join_takes_the_options_of_the_cluster_and_keeps_local_files),
		TEST(failed_join_leaves_no_member_and_no_key),
		TEST(leave_removes_the_member_and_its_key_and_keeps_its_data),
		TEST(leave_of_the_only_member_keeps_the_key_with_the_data),
		TEST(init_from_a_backup_restores_files_key_and_options),
		TEST(backup_refuses_a_destination_in_the_mount),
	};

	script_use("tests/cluster/ctl/setup_loopback.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
