/* Tests that an install into an adopted copy survives being killed at any point. Each test runs
 * the function of its name in copy_crash.sh. */
#include "tests/lib/script.h"

static void killed_install_leaves_the_whole_old_or_new_tree(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void killed_rollback_leaves_the_whole_old_tree(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void half_written_mount_point_is_restored_after_a_crash(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void edit_of_a_mount_point_is_not_mistaken_for_a_torn_write(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void deletions_and_wider_modes_wait_for_the_sync(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void unadopt_removes_a_damaged_state_directory(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(killed_install_leaves_the_whole_old_or_new_tree),
		TEST(killed_rollback_leaves_the_whole_old_tree),
		TEST(half_written_mount_point_is_restored_after_a_crash),
		TEST(edit_of_a_mount_point_is_not_mistaken_for_a_torn_write),
		TEST(deletions_and_wider_modes_wait_for_the_sync),
		TEST(unadopt_removes_a_damaged_state_directory),
	};

	script_use("tests/cluster/ctl/copy_crash.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
