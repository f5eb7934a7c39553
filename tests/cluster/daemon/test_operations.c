/* Tests the procedures of the manual, and changes of addresses. Scripts in tests/system do the
 * work. */
#include "tests/lib/script.h"

static void each_procedure_works_as_it_is_written(void **state)
{
	(void)state;
	script_system("tests/system/operations.py");
}

static void machines_change_their_addresses_and_names(void **state)
{
	(void)state;
	script_system("tests/system/addresses.py");
}

static void late_address_opens_no_port_too_widely(void **state)
{
	(void)state;
	script_system("tests/system/late_addresses.py");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(each_procedure_works_as_it_is_written, cluster_teardown),
		cmocka_unit_test_teardown(machines_change_their_addresses_and_names,
					  cluster_teardown),
		cmocka_unit_test_teardown(late_address_opens_no_port_too_widely, cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
