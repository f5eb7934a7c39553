/* Tests tallyctl init, token, join and leave. tests/system/setup.py does the work. */
#include "tests/lib/script.h"

static void machines_set_up_a_cluster(void **state)
{
	(void)state;
	script_system("tests/system/setup.py");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(machines_set_up_a_cluster, cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
