/* Tests addresses that change or come late. Scripts in tests/system do the work. */
#include "tests/lib/script.h"

static void machines_change_their_addresses_and_names(void **state)
{
	(void)state;
	assert_system_test_passes("tests/system/addresses.py");
}

/* The machine gets its address only after the daemon has started. */
static void late_address_opens_no_port_too_widely(void **state)
{
	(void)state;
	assert_system_test_passes("tests/system/late_addresses.py");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(machines_change_their_addresses_and_names,
					  cluster_teardown),
		cmocka_unit_test_teardown(late_address_opens_no_port_too_widely, cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
