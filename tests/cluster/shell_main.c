/* The main function of each program that has a test_NAME.sh, but no test_NAME.c. */
#include "tests/lib/shell_tests.h"

int main(void)
{
	return shell_tests_run(NULL, 0);
}
