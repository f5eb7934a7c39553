/* Tests the daemon's logging: it takes no stdio lock of stderr, and marks a line that it cuts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/log.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define PROMPT_S 10

static void *log_a_line(void *ctx)
{
	(void)ctx;
	log_error("a line");
	return NULL;
}

/* libfuse cancels its threads. A thread that is cancelled while it prints an error leaves the
 * stream locked. stderr is redirected into a pipe meanwhile. */
static void a_line_is_logged_while_the_stream_of_stderr_is_locked(void **state)
{
	(void)state;
	struct timespec until;
	pthread_t thread;
	int ends[2];
	char line[128] = "";

	assert_int_equal(pipe(ends), 0);
	int saved = dup(STDERR_FILENO);
	assert_int_equal(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
	flockfile(stderr);
	assert_int_equal(pthread_create(&thread, NULL, log_a_line, NULL), 0);
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += PROMPT_S;
	int late = pthread_timedjoin_np(thread, NULL, &until);
	funlockfile(stderr);
	if (late)
		pthread_join(thread, NULL);
	dup2(saved, STDERR_FILENO);
	close(saved);
	close(ends[1]);
	assert_true(read(ends[0], line, sizeof(line) - 1) > 0);
	close(ends[0]);
	assert_int_equal(late, 0);
	assert_non_null(strstr(line, "error: a line\n"));
}

/* A line may end with a path, and a part of a path could name another file. The line of 600 zeros
 * exceeds the limit. stderr is redirected into a pipe. */
static void truncated_log_line_ends_with_an_ellipsis(void **state)
{
	(void)state;
	int ends[2];
	char line[1024] = "";

	assert_int_equal(pipe(ends), 0);
	int saved = dup(STDERR_FILENO);
	assert_int_equal(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
	log_error("%0600d", 0);
	dup2(saved, STDERR_FILENO);
	close(saved);
	close(ends[1]);
	assert_true(read(ends[0], line, sizeof(line) - 1) > 0);
	close(ends[0]);
	assert_non_null(strstr(line, "000...\n"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_line_is_logged_while_the_stream_of_stderr_is_locked),
		cmocka_unit_test(truncated_log_line_ends_with_an_ellipsis),
	};
	return cmocka_run_group_tests_name("log", tests, NULL, NULL);
}
