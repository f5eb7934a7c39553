/* Tests --foreground and a repeated set-up. tests/system/setup_again.py does the work. */
#include "tests/lib/script.h"

static void init_and_join_can_be_repeated_and_run_in_containers(void **state)
{
	(void)state;
	assert_system_test_passes("tests/system/setup_again.py");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(init_and_join_can_be_repeated_and_run_in_containers,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
