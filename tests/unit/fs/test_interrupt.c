/* Tests how a caller's pending signal decides whether its FUSE request is interrupted. */
#include "fs/fuse/interrupt.h"

#include <setjmp.h>
#include <signal.h>
#include <stdbool.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

enum signal_mask { UNBLOCKED, BLOCKED };

/* Returns what interrupt_of reports for a child with `sig` pending. The child is stopped first, so
 * the signal is not delivered. The signal has the disposition `handler`. */
static enum interrupt interrupt_for_pending(int sig, void (*handler)(int), enum signal_mask mask)
{
	int ready[2];
	char byte;
	assert_int_equal(pipe(ready), 0);
	pid_t child = fork();
	if (child == 0) {
		sigset_t set;
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		sigemptyset(&set);
		sigaddset(&set, sig);
		signal(sig, handler);
		if (mask == BLOCKED)
			sigprocmask(SIG_BLOCK, &set, NULL);
		if (write(ready[1], "r", 1) == 1)
			for (;;)
				pause();
		_exit(1);
	}
	assert_int_equal(read(ready[0], &byte, 1), 1);
	int status;
	assert_int_equal(kill(child, SIGSTOP), 0);
	assert_int_equal(waitpid(child, &status, WUNTRACED), child);
	assert_int_equal(kill(child, sig), 0);
	enum interrupt answer = interrupt_of(child);
	kill(child, SIGKILL);
	waitpid(child, &status, 0);
	close(ready[0]);
	close(ready[1]);
	return answer;
}

static void handle(int sig)
{
	(void)sig;
}

static void a_terminating_signal_is_classified_as_fatal(void **state)
{
	(void)state;
	assert_int_equal(interrupt_for_pending(SIGTERM, SIG_DFL, UNBLOCKED), INTERRUPT_FATAL);
}

static void a_signal_with_a_handler_is_classified_as_caught(void **state)
{
	(void)state;
	assert_int_equal(interrupt_for_pending(SIGUSR1, handle, UNBLOCKED), INTERRUPT_CAUGHT);
	assert_int_equal(interrupt_for_pending(SIGCHLD, handle, UNBLOCKED), INTERRUPT_CAUGHT);
}

static void a_blocked_or_ignored_signal_is_classified_as_ignored(void **state)
{
	(void)state;
	assert_int_equal(interrupt_for_pending(SIGTERM, SIG_DFL, BLOCKED), INTERRUPT_IGNORED);
	assert_int_equal(interrupt_for_pending(SIGTERM, SIG_IGN, UNBLOCKED), INTERRUPT_IGNORED);
	assert_int_equal(interrupt_for_pending(SIGCHLD, SIG_DFL, BLOCKED), INTERRUPT_IGNORED);
}

/* Pid 0 is a caller in another PID namespace, and no process has the other number. */
static void an_interrupt_of_an_unknown_process_is_classified_as_fatal(void **state)
{
	(void)state;
	assert_int_equal(interrupt_of(0), INTERRUPT_FATAL);
	assert_int_equal(interrupt_of(0x7ffffff0), INTERRUPT_FATAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_terminating_signal_is_classified_as_fatal),
		cmocka_unit_test(a_signal_with_a_handler_is_classified_as_caught),
		cmocka_unit_test(a_blocked_or_ignored_signal_is_classified_as_ignored),
		cmocka_unit_test(an_interrupt_of_an_unknown_process_is_classified_as_fatal),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
