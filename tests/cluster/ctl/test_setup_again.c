/* Tests --foreground and a repeated set-up. tests/system/setup_again.py does the work. */
#include "tests/lib/script.h"

static void a_set_up_is_repeated_and_stays_in_the_foreground(void **state)
{
	(void)state;
	script_system("tests/system/setup_again.py");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_set_up_is_repeated_and_stays_in_the_foreground,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
