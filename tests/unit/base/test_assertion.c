/* Tests what a failed assertion says. NDEBUG must not change that. */
#define NDEBUG
#include "base/assertion.h"

#include "base/log.h"
#include "tests/lib/files.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

/* `two` is an argument so that the compiler can't decide the assertions. */
static _Noreturn void break_an_invariant(int log_fd, int two)
{
	signal(SIGABRT, SIG_DFL);
	setrlimit(RLIMIT_CORE, &(struct rlimit){0});
	dup2(log_fd, STDERR_FILENO);
	log_setup("n2", LOG_LEVEL_ERROR, LOG_TO_STDERR);
	assertion_note_term(7);
	assertion_note_index(1234);
	ASSERT(two == 2);
	ASSERT(two == 3);
	_exit(0);
}
enum { FAILING_LINE = __LINE__ - 3 };

/* The comparison skips the timestamp at the start of the line. */
static void failed_assertion_logs_location_node_term_and_index(void **state)
{
	char said[512] = "";
	int ends[2], status;

	(void)state;
	assert_int_equal(pipe(ends), 0);
	pid_t child = fork();
	if (child == 0)
		break_an_invariant(ends[1], 2);
	close(ends[1]);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
	assert_true(read(ends[0], said, sizeof(said) - 1) > 0);
	close(ends[0]);
	assert_string_equal(
		strchr(said, ' '),
		formatted(" n2 error: Assertion failed at %s:%d, in term 7 at index 1234: "
			  "two == 3; this is a bug in tallyfs\n",
			  __FILE__, FAILING_LINE));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(failed_assertion_logs_location_node_term_and_index)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
