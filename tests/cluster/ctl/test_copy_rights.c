/* Tests that an adopted copy gives no user more rights, on this machine or on another. Each test
 * runs the function of its name in copy_rights.sh. */
#include "tests/lib/script.h"

static void pull_refuses_a_shared_file_that_a_user_can_write(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void pull_refuses_shared_files_below_a_directory_that_a_user_can_write(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void publish_refuses_a_file_that_only_its_acl_protects(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void owners_are_shared_and_no_file_name_forges_one(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void former_owner_of_a_directory_gets_no_later_file(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void former_owner_of_a_directory_keeps_no_acl_or_recorded_file(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void user_cannot_get_a_directory_of_root_by_renaming_it(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void service_does_not_publish_a_new_reader_of_a_secret(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void old_record_counts_again_after_an_undo_and_is_not_rewritten(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void old_record_gives_the_former_owner_of_a_directory_no_later_file(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void old_record_gives_the_former_owner_of_a_secret_no_later_file(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void mount_neither_shows_nor_changes_the_owner(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(pull_refuses_a_shared_file_that_a_user_can_write),
		TEST(pull_refuses_shared_files_below_a_directory_that_a_user_can_write),
		TEST(publish_refuses_a_file_that_only_its_acl_protects),
		TEST(owners_are_shared_and_no_file_name_forges_one),
		TEST(former_owner_of_a_directory_gets_no_later_file),
		TEST(former_owner_of_a_directory_keeps_no_acl_or_recorded_file),
		TEST(user_cannot_get_a_directory_of_root_by_renaming_it),
		TEST(service_does_not_publish_a_new_reader_of_a_secret),
		TEST(old_record_counts_again_after_an_undo_and_is_not_rewritten),
		TEST(old_record_gives_the_former_owner_of_a_directory_no_later_file),
		TEST(old_record_gives_the_former_owner_of_a_secret_no_later_file),
		TEST(mount_neither_shows_nor_changes_the_owner),
	};

	script_use("tests/cluster/ctl/copy_rights.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
