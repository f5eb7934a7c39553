/* Tests log rotation. tail -F follows the name, and logrotate renames or copies and truncates,
 * while other processes append and follow.
 *
 * Each test runs on one and on three nodes, linearizable and serial (shape.h). log_append() and
 * log_rotate() work on the file "log" on the first node, here(). tail follows it on the last node,
 * there(), which scripts call $THERE. tail_expect_lines() waits until tail's whole output, without
 * diagnostics, is the given text (logs.h). */
#include "tests/lib/files.h"
#include "tests/lib/logs.h"
#include "tests/lib/run.h"
#include "tests/lib/shape.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LAST_10_LINES "10"

/* --- tail -F --- */

static void tail_F_follows_a_log_that_is_renamed_and_recreated(void **state)
{
	(void)state;
	enter_new_test_dir("tail-F");
	log_append("one\n");
	settle_if_serial();
	tail_begin("-F", LAST_10_LINES);
	tail_expect_lines("one\n");
	for (int i = 0; i < 3; i++) {
		static const char *const lines[] = {"one\na\n", "one\na\nb\n", "one\na\nb\nc\n"};
		static const char *const added[] = {"a\n", "b\n", "c\n"};
		assert_int_equal(rename(here("log"), here("log.%d", i)), 0);
		log_append(added[i]);
		tail_expect_lines(lines[i]);
	}
	tail_expect_said("new file");
	assert_int_equal(unlink(here("log")), 0);
	settle_if_serial();
	assert_int_equal(file_write(here("log.new"), "d\n"), 0);
	assert_int_equal(rename(here("log.new"), here("log")), 0);
	tail_expect_lines("one\na\nb\nc\nd\n");
	log_append("e\n");
	tail_expect_lines("one\na\nb\nc\nd\ne\n");
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

/* --- logrotate --- */

static void logrotate_renames_and_creates_and_tail_F_follows(void **state)
{
	(void)state;
	enter_new_test_dir("logrotate");
	log_append("one\n");
	assert_int_equal(chmod(here("log"), 0640), 0);
	settle_if_serial();
	tail_begin("-F", LAST_10_LINES);
	tail_expect_lines("one\n");
	/* On Debian, the user man is 6, and the group games is 60. */
	log_rotate("create 0604 man games");
	assert_file_on_both_nodes("log", "");
	assert_stat_on_both_nodes("log", "%A %u %g", "-rw----r-- 6 60");
	assert_file_on_both_nodes("log.1", "one\n");
	assert_stat_on_both_nodes("log.1", "%A %u %g", "-rw-r----- 0 0");
	log_append("two\n");
	tail_expect_lines("one\ntwo\n");
	log_rotate("create");
	log_append("three\n");
	tail_expect_lines("one\ntwo\nthree\n");
	log_rotate("create");
	assert_file_on_both_nodes("log", "");
	assert_shell_prints("cat $THERE/log.1 $THERE/log.2 $THERE/log.3", "three\ntwo\none\n");
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

static void tail_f_continues_after_logrotate_copytruncate(void **state)
{
	(void)state;
	enter_new_test_dir("copytruncate");
	log_append("one\ntwo\n");
	assert_int_equal(chmod(here("log"), 0640), 0);
	settle_if_serial();
	/* On another machine, tail keeps the version that it has open. */
	bool follows = shape_cluster()->count == 1;
	if (follows) {
		tail_begin("-f", LAST_10_LINES);
		tail_expect("one\ntwo\n");
	}
	log_rotate("copytruncate\\ncompress");
	assert_file_on_both_nodes("log", "");
	assert_stat_on_both_nodes("log", "%A %s", "-rw-r----- 0");
	settle_if_serial();
	assert_shell_prints("zcat $THERE/log.1.gz", "one\ntwo\n");
	log_append("three\n");
	assert_file_on_both_nodes("log", "three\n");
	if (!follows)
		return;
	tail_expect_lines("one\ntwo\nthree\n");
	tail_expect_said("file truncated");
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

/* --- copytruncate while a writer keeps appending through one descriptor --- */

struct writer_there {
	pthread_t thread;
	atomic_uint lines;
	atomic_bool stop;
	int error;
};

/* Appends and syncs numbered lines of 12 bytes on the last node, until it is stopped. */
static void *writer_run(void *ctx)
{
	struct writer_there *w = ctx;
	int fd = open(there("log"), O_WRONLY | O_APPEND | O_CLOEXEC);
	char line[32];

	if (fd < 0)
		w->error = errno;
	while (!w->stop && !w->error) {
		int size = snprintf(line, sizeof(line), "line %06u\n", w->lines + 1);
		if (write(fd, line, (size_t)size) != size || fsync(fd) != 0)
			w->error = errno;
		else
			w->lines++;
	}
	close(fd);
	return NULL;
}

struct lines {
	unsigned first;
	unsigned last;
};

/* Checks that all lines are whole and consecutive. Returns the first and last line numbers. */
static struct lines whole_lines(const char *name)
{
	struct lines found = {0};
	size_t size;
	char *text = file_load(name, &size);

	assert_non_null(text);
	for (const char *at = text; at < text + size; at += 12) {
		unsigned number = strncmp(at, "line ", 5) == 0 && at[11] == '\n'
					  ? (unsigned)strtoul(at + 5, NULL, 10)
					  : 0;
		if (number == 0 || (found.last && number != found.last + 1))
			cluster_fail("%s holds at %zu, after line %u: %.12s", name,
				     (size_t)(at - text), found.last, at);
		found.last = number;
		found.first = found.first ? found.first : number;
	}
	free(text);
	return found;
}

static bool has_written(void *ctx)
{
	struct writer_there *w = ctx;
	return w->error || w->lines >= 30;
}

/* True once the writer has added 30 lines since the first call of this wait. */
static bool has_written_more(void *ctx)
{
	struct writer_there *w = ctx;
	static unsigned before;
	if (!before)
		before = w->lines;
	bool more = w->error || w->lines >= before + 30;
	before = more ? 0 : before;
	return more;
}

/* Writes between the copy and the truncation are lost, as logrotate(8) says. Only a run of whole
 * lines may be missing. */
static void logrotate_truncates_under_a_writer_that_appends(void **state)
{
	struct writer_there w = {0};
	(void)state;
	enter_new_test_dir("truncated-log");
	log_append("");
	/* close(2) does not wait for the writeback of an empty file. */
	cluster_settle(shape_cluster());
	assert_int_equal(access(there("log"), F_OK), 0);
	assert_int_equal(pthread_create(&w.thread, NULL, writer_run, &w), 0);
	assert_true(wait_until(has_written, &w, LOGS_WAIT_MS));
	log_rotate("copytruncate");
	assert_true(wait_until(has_written_more, &w, LOGS_WAIT_MS));
	log_rotate("copytruncate");
	assert_true(wait_until(has_written_more, &w, LOGS_WAIT_MS));
	w.stop = true;
	pthread_join(w.thread, NULL);
	assert_int_equal(w.error, 0);
	settle_if_serial();
	struct lines oldest = whole_lines(here("log.2")), older = whole_lines(here("log.1")),
		     now = whole_lines(here("log"));
	assert_int_equal(oldest.first, 1);
	assert_true(oldest.last >= 30 && older.first > oldest.last &&
		    older.last >= older.first + 15);
	assert_true(now.first > older.last && now.last == w.lines);
	assert_stat_on_both_nodes("log", "%s", formatted("%u", 12 * (now.last - now.first + 1)));
}

#define TEST(f) cmocka_unit_test_teardown(f, tail_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(tail_F_follows_a_log_that_is_renamed_and_recreated),
		TEST(logrotate_renames_and_creates_and_tail_F_follows),
		TEST(tail_f_continues_after_logrotate_copytruncate),
		TEST(logrotate_truncates_under_a_writer_that_appends),
	};
	return shape_run(tests, sizeof(tests) / sizeof(*tests));
}
