/* Tests the installs and rollbacks of an adopted copy on a full or failing disk. Each test runs
 * the function of its name in copy_disk.sh. */
#include "tests/lib/script.h"

static void install_syncs_all_files_before_it_renames_any(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void rollback_survives_failed_syncs_and_lost_temporary_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void rollback_needs_space_for_only_one_file(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void ebusy_on_an_ordinary_file_causes_no_write_in_place(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void install_on_a_full_disk_leaves_the_old_tree(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void pull_without_changes_writes_nothing(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void full_state_directory_causes_no_second_reload(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void publish_is_refused_if_the_state_directory_is_full(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(install_syncs_all_files_before_it_renames_any),
		TEST(rollback_survives_failed_syncs_and_lost_temporary_files),
		TEST(rollback_needs_space_for_only_one_file),
		TEST(ebusy_on_an_ordinary_file_causes_no_write_in_place),
		TEST(install_on_a_full_disk_leaves_the_old_tree),
		TEST(pull_without_changes_writes_nothing),
		TEST(full_state_directory_causes_no_second_reload),
		TEST(publish_is_refused_if_the_state_directory_is_full),
	};

	script_use("tests/cluster/ctl/copy_disk.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
