/* Tests that an event is one line of the daemon's log, whatever characters its names contain. */
#include "base/log.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static void a_name_cannot_forge_a_line_or_control_the_terminal(void **state)
{
	char line[256] = "";
	int ends[2], saved = dup(STDERR_FILENO);

	(void)state;
	assert_int_equal(pipe(ends), 0);
	dup2(ends[1], STDERR_FILENO);
	log_warn("key %s", "\303\251\n<3>\r\033[m\302\233m\233m\342\202");
	dup2(saved, STDERR_FILENO);
	close(saved);
	close(ends[1]);
	assert_true(read(ends[0], line, sizeof(line) - 1) > 0);
	close(ends[0]);
	assert_non_null(strstr(line, "key "));
	assert_string_equal(strstr(line, "key "), "key \303\251?<3>??[m??m?m??\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_name_cannot_forge_a_line_or_control_the_terminal),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
