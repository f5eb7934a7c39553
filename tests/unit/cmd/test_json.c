/* Tests which values of a node's status become numbers in JSON. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "cmd/tallyctl/json.h"

static void exact_numbers_stay_numbers_and_ids_stay_strings(void **state)
{
	static const char text[] = "revision: 1798817184021853\n"
				   "largest: 9007199254740992\n"
				   "inexact: 9007199254740993\n"
				   "longer: 10000000000000000\n"
				   "id: 1798817184021853\n"
				   "cluster_id: 1798817184021853\n";
	static const char *const strings[] = {"inexact", "longer", "id", "cluster_id"};
	json_t *status = ctl_status_json((struct span){text, sizeof(text) - 1});

	(void)state;
	assert_int_equal(json_integer_value(json_object_get(status, "revision")), 1798817184021853);
	assert_int_equal(json_integer_value(json_object_get(status, "largest")), INT64_C(1) << 53);
	for (size_t i = 0; i < sizeof(strings) / sizeof(strings[0]); i++)
		assert_true(json_is_string(json_object_get(status, strings[i])));
	json_decref(status);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(exact_numbers_stay_numbers_and_ids_stay_strings),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
