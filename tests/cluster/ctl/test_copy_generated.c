/* Tests that the service of a copy slows down when its own commands write to the copy. Each
 * test runs the function of its name in copy_generated.sh. */
#include "tests/lib/script.h"

static void generated_file_is_published_less_and_less_often(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void generated_file_is_reverted_less_and_less_often(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void test_command_that_writes_to_the_copy_runs_less_and_less_often(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(generated_file_is_published_less_and_less_often),
		TEST(generated_file_is_reverted_less_and_less_often),
		TEST(test_command_that_writes_to_the_copy_runs_less_and_less_often),
	};

	script_use("tests/cluster/ctl/copy_generated.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
