/* Tests what tallyctl doctor concludes from the members' status reports. */
#include "cmd/tallyctl/doctor/checks.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static bool finds(const struct overview *v, const char *words)
{
	struct findings f = {.list = json_array()};

	check_members(&f, v);
	char *text = json_dumps(f.list, 0);
	const bool found = strstr(text, words);
	free(text);
	json_decref(f.list);
	return found;
}

static void a_member_without_a_report_is_not_said_to_agree(void **state)
{
	static struct overview v = {
		.node = "n1",
		.count = 2,
		.members = {
			{.id = 1, .who.name = "n1", .report = {.version = "0.3.0", .health = "ok"}},
			{.id = 2, .who.name = "n2"}}};

	(void)state;
	assert_false(finds(&v, "agree on limits"));
	assert_false(finds(&v, "the same version"));
	assert_true(finds(&v, "n2 has sent no report"));
	v.members[1].report = v.members[0].report;
	assert_true(finds(&v, "agree on limits"));
	assert_true(finds(&v, "agree on the time"));
	v.members[1].clock_ahead_ns = OVERVIEW_UNKNOWN;
	assert_false(finds(&v, "agree on the time"));
	assert_true(finds(&v, "n2 has not sent its time"));
	assert_false(finds(&v, "have room"));
	assert_true(finds(&v, "the size of the disk of n2 is unknown"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_member_without_a_report_is_not_said_to_agree),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
