/* Tests what a copy holds back after an accident or a conflict, and what it lets through. The tests
 * without steps in C are in test_copy_holds.sh.
 *
 * SCRIPT_OF_THIS_TEST runs the shell function that has the test's name. */
#include "tests/lib/shell_tests.h"

#include <stdio.h>
#include <unistd.h>

/* The steps are in test_copy_holds.sh. They need a loop device. */
static void reinstall_is_noticed_without_birth_times(void **state)
{
	(void)state;
	if (access("/dev/loop-control", W_OK) < 0) {
		printf("# skip: no loop devices\n");
		skip();
	}
	SCRIPT_OF_THIS_TEST(cluster_up(1, DEFAULT_OPTIONS));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(reinstall_is_noticed_without_birth_times),
	};

	return RUN_SHELL_AND_C_TESTS(tests);
}
