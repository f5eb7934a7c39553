/* run.h: runs a program as a user would, and captures its output. Any thread may call these
 * functions, and none of them fails a test. */
#ifndef TALLY_TESTS_LIB_RUN_H
#define TALLY_TESTS_LIB_RUN_H

#include <stdbool.h>
#include <stddef.h>

struct run_result {
	/* The exit status, or 128 + n after signal n. It is -1 if the program timed out and was
	 * killed. */
	int status;
	double seconds; /* The elapsed time. */
	char *out;      /* Standard output, NUL-terminated. */
	size_t out_size;
	char *err; /* Standard error, NUL-terminated. */
	size_t err_size;
};

/* Runs the NULL-terminated argv with `input` on stdin, for at most limit_ms. argv[0] is looked up
 * in PATH. Free the result with run_result_free. */
void run_command(struct run_result *r, const char *const argv[], const void *input,
		 size_t input_size, int limit_ms);
/* Like run_command, but runs `sh -c script` for at most 30 s. The script is a printf format. */
void run_shell(struct run_result *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
void run_result_free(struct run_result *r);

/* Starts a program without waiting, and appends its stdout and stderr to the file `log`. The
 * program is killed when the calling thread exits. Returns the pid or a negative errno. If the test
 * program fails, tests/scripts/run.sh keeps the log. */
int run_spawn(const char *const argv[], const char *log);
/* Waits at most limit_ms for a child. If the child has ended, returns true and sets `status` as in
 * struct run_result. */
bool await_child_exit(int pid, int limit_ms, int *status);

/* Calls condition(ctx) every few milliseconds until it is true or limit_ms has passed. Returns the
 * last result. */
bool wait_until(bool (*condition)(void *ctx), void *ctx, int limit_ms);
/* Returns the monotonic clock in seconds. */
double now_seconds(void);
/* A condition for wait_until. `deadline` points to a double, which is a value of now_seconds. */
bool time_has_passed(void *deadline);
/* Prints a line that the test runner shows in its report. */
void note(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
