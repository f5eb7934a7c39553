/* Tests the line that says why a call has failed. */
#include "base/error.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static void error_fail_replaces_the_message_and_error_append_extends_it(void **state)
{
	struct error why;

	(void)state;
	error_set(&why, "first");
	assert_int_equal(error_fail(&why, -EINVAL, "%d is odd", 3), -EINVAL);
	error_append(&why, "; give %s", "another");
	assert_string_equal(why.text, "3 is odd; give another");
}

/* The blanks leave space for one more character and the NUL. */
static void overlong_error_message_is_truncated(void **state)
{
	struct error why;

	(void)state;
	error_set(&why, "%*s", ERROR_BYTES - 2, "");
	error_append(&why, "ab");
	error_append(&why, "c");
	assert_string_equal(why.text + ERROR_BYTES - 2, "a");
}

static void error_functions_accept_null(void **state)
{
	(void)state;
	assert_int_equal(error_fail(NULL, -EIO, "lost"), -EIO);
	error_append(NULL, "lost too");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(error_fail_replaces_the_message_and_error_append_extends_it),
		cmocka_unit_test(overlong_error_message_is_truncated),
		cmocka_unit_test(error_functions_accept_null),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
