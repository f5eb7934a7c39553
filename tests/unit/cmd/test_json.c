/* Tests the JSON types of a node's status, and the form of times. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "cmd/tallyctl/json.h"

static void assert_converts(const char *text, const char *expected)
{
	json_t *status = ctl_status_json(span_of_string(text));
	char json[128] = "";

	json_dumpb(status, json, sizeof(json) - 1, JSON_COMPACT);
	assert_string_equal(json, expected);
	json_decref(status);
}

/* Each line of @status becomes a number, a string or an array by its name alone. An unknown field
 * is a string. "none" is an empty list of members, but a valid path. */
static void type_of_a_status_field_does_not_depend_on_its_value(void **state)
{
	(void)state;
	assert_converts("revision: 1798817184021853", "{\"revision\":1798817184021853}");
	assert_converts("revision: 9007199254740993", "{\"revision\":9007199254740993}");
	assert_converts("revision: true", "{\"revision\":null}");
	assert_converts("id: 1798817184021853", "{\"id\":\"1798817184021853\"}");
	assert_converts("name: 123\nfuture: 1\n", "{\"name\":\"123\",\"future\":\"1\"}");
	assert_converts("unconfirmed: 7", "{\"unconfirmed\":[7]}");
	assert_converts("unconfirmed: 7 9", "{\"unconfirmed\":[7,9]}");
	assert_converts("paths: none", "{\"paths\":[\"none\"]}");
	assert_converts("paths: a\\ b c", "{\"paths\":[\"a\\\\ b\",\"c\"]}");
	assert_converts("silent: 123", "{\"silent\":[\"123\"]}");
	assert_converts("silent: none", "{\"silent\":[]}");
}

/* The argument is one nanosecond before 1970. */
static void time_before_1970_has_a_positive_fraction(void **state)
{
	json_t *time = ctl_json_time(-1);

	(void)state;
	assert_string_equal(json_string_value(time), "1969-12-31T23:59:59.999999999Z");
	json_decref(time);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(type_of_a_status_field_does_not_depend_on_its_value),
		cmocka_unit_test(time_before_1970_has_a_positive_fraction),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
