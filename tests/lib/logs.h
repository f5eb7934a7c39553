/* logs.h: appends to a log file on a mount, rotates it, and follows it with tail(1).
 *
 * The file is "log" in the test's directory (shape.h). Writes go through here(), and tail reads
 * through there(). Only one tail runs at a time. These functions fail the running test on errors,
 * so only the main thread may call them. */
#ifndef TALLY_TESTS_LIB_LOGS_H
#define TALLY_TESTS_LIB_LOGS_H

#define LOGS_WAIT_MS 20000

void log_append(const char *text);
/* Runs logrotate(8) with the configuration lines `how`. The last three logs are retained. */
void log_rotate(const char *how);

/* Starts `tail option -n lines`. */
void tail_begin(const char *option, const char *lines);
/* Waits until tail has the log open at this offset. */
void tail_wait_at(int offset);
/* Ends tail with SIGTERM, and returns its exit status. Returns 0 if no tail is running. */
int tail_end(void);
/* The teardown for tests that start tail. */
int tail_teardown(void **state);
/* Waits until tail's output, including its diagnostics, is exactly `text`. */
void tail_expect(const char *text);
/* Builds an expected output: `before`, then tail's diagnostic `what` about the log, then
 * `after`. */
const char *tail_said(const char *before, const char *what, const char *after);
/* Like tail_expect, but ignores diagnostics. Their wording after a rotation depends on timing. */
void tail_expect_lines(const char *text);
/* Asserts that tail's output, including its diagnostics, contains `what`. */
void tail_expect_said(const char *what);

#endif
