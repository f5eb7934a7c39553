/* Tests `--edits revert`, which undoes the local edits of an adopted copy. Each test runs the
 * function of its name in copy_revert.sh. */
#include "tests/lib/script.h"

static void revert_skips_a_huge_file_and_keeps_only_100_backups(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void revert_loads_only_the_last_good_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void edits_are_reverted_while_the_shared_files_fail_to_load(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void edits_are_reverted_without_a_quorum(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(revert_skips_a_huge_file_and_keeps_only_100_backups),
		TEST(revert_loads_only_the_last_good_files),
		TEST(edits_are_reverted_while_the_shared_files_fail_to_load),
		TEST(edits_are_reverted_without_a_quorum),
	};

	script_use("tests/cluster/ctl/copy_revert.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
