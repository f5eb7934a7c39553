/* Tests an adopted copy against busy processes. Each run interleaves differently. Each test runs
 * the function of its name in copy_races.sh. */
#include "tests/lib/script.h"

static void user_who_swaps_in_symlinks_reaches_nothing_outside_the_copy(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void huge_deep_and_busy_local_files_block_no_install(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(user_who_swaps_in_symlinks_reaches_nothing_outside_the_copy),
		TEST(huge_deep_and_busy_local_files_block_no_install),
	};

	script_use("tests/cluster/ctl/copy_races.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
