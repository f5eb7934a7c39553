/* Tests the procedures of the manual. A script in tests/system does the work. */
#include "tests/lib/script.h"

static void procedures_of_the_manual_work_as_written(void **state)
{
	(void)state;
	assert_system_test_passes("tests/system/operations.py");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(procedures_of_the_manual_work_as_written,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
