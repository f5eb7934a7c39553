/* Tests how tallyctl describes the report of a copy. */
#include "ext/mirror/inventory/copy_walk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

static void advice_to_start_a_copy_is_not_given_for_a_machine_that_is_down(void **state)
{
	struct copy_walk at = {
		.machine = "n2",
		.copy = {.path = "app", .outcome = COPY_REPORT_STOPPED, .message = "start it"}};

	(void)state;
	assert_string_equal(copy_walk_describe(&at), "n2: app: stopped: start it");
	at.silent = true;
	assert_string_equal(copy_walk_describe(&at),
			    "n2: app: stopped: the machine does not answer");
	at.copy = (struct copy_report){.path = "app", .outcome = COPY_REPORT_OK, .revision = 5};
	assert_string_equal(copy_walk_describe(&at),
			    "n2: app: ok at revision 5: the machine does not answer");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(advice_to_start_a_copy_is_not_given_for_a_machine_that_is_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
