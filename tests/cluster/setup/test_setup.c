/* Tests tallyctl init, token, join and leave. tests/system/setup.py does the work. */
#include "tests/lib/script.h"

static void init_join_and_leave_work_across_network_namespaces(void **state)
{
	(void)state;
	assert_system_test_passes("tests/system/setup.py");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(init_join_and_leave_work_across_network_namespaces,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
