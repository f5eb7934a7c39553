/* Tests tail -f on a file that another node appends to, truncates, renames and deletes. It also
 * tests what fstat(2) shows meanwhile.
 *
 * Most tests run on one and on three nodes, linearizable and serial (shape.h). log_append() writes
 * to the file "log" on the first node, here(). tail follows it on the last node, there(), which
 * scripts call $THERE. tail_expect() waits until tail's whole output is the given text, and
 * tail_said() puts a diagnostic between two texts (logs.h). */
#include "tests/lib/files.h"
#include "tests/lib/logs.h"
#include "tests/lib/run.h"
#include "tests/lib/shape.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LAST_10_LINES "10"
#define LAST_LINE "1"
#define FROM_THE_END "0"
#define LONG_LINE_SIZE ((int)sizeof(LONG_LINE) - 1)
#define LONG_LINE "one line that is longer than what comes later\n"

/* --- tail -f --- */

static void tail_f_prints_what_is_appended(void **state)
{
	(void)state;
	enter_new_test_dir("tail-f");
	log_append("one\n");
	settle_if_serial();
	tail_begin("-f", LAST_10_LINES);
	tail_expect("one\n");
	log_append("two\n");
	tail_expect("one\ntwo\n");
	log_append("three\nfour\n");
	log_append("five");
	tail_expect("one\ntwo\nthree\nfour\nfive");
	log_append("\n");
	tail_expect("one\ntwo\nthree\nfour\nfive\n");
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

/* Runs a second tail, while the first one polls a few more times. With --pid, the second tail
 * prints the file before it ends, however late it starts. */
static void assert_second_tail_prints(const char *text)
{
	assert_shell_prints("(sleep 0.2 & tail -s 0.02 -f --pid $! $THERE/log && wait)", text);
}

/* On another machine, tail keeps the version that it has open, even while the new content grows. A
 * new open reads the new content. */
static void remote_tail_f_keeps_its_version_of_a_truncated_file(void **state)
{
	(void)state;
	enter_new_test_dir("tail-remote");
	log_append(LONG_LINE);
	settle_if_serial();
	tail_begin("-f", LAST_10_LINES);
	tail_expect(LONG_LINE);
	assert_int_equal(file_write(here("log"), "new\n"), 0);
	log_append("newer\n");
	assert_file_on_both_nodes("log", "new\nnewer\n");
	assert_second_tail_prints("new\nnewer\n");
	tail_expect(LONG_LINE);
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

/* tail sees a truncation only on the writer's own node. */
static void tail_f_says_that_the_file_was_truncated(void **state)
{
	(void)state;
	enter_new_test_dir("tail-cut");
	log_append(LONG_LINE);
	tail_begin("-f", LAST_10_LINES);
	tail_expect(LONG_LINE);
	assert_int_equal(file_write(here("log"), "new\n"), 0);
	tail_expect(tail_said(LONG_LINE, "file truncated", "new\n"));
	log_append("newer\n");
	tail_expect(tail_said(LONG_LINE, "file truncated", "new\nnewer\n"));
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

/* tail has read nothing when the file grows. It never reads the old content before the file
 * shrinks. */
static void tail_f_that_began_at_the_end_says_that_the_file_was_truncated(void **state)
{
	(void)state;
	enter_new_test_dir("tail-end");
	log_append(LONG_LINE);
	settle_if_serial();
	tail_begin("-f", FROM_THE_END);
	tail_wait_at(LONG_LINE_SIZE);
	log_append("two\n");
	tail_expect("two\n");
	assert_int_equal(file_write(here("log"), "new\n"), 0);
	tail_expect(tail_said("two\n", "file truncated", "new\n"));
	log_append("newer\n");
	tail_expect(tail_said("two\n", "file truncated", "new\nnewer\n"));
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

/* tail reads only the last line of a large file, which is then truncated before any append. */
static void tail_f_reports_the_truncation_of_a_large_file(void **state)
{
	static char large[100000];
	(void)state;
	enter_new_test_dir("tail-large");
	memset(large, 'x', sizeof(large) - 1);
	for (size_t i = 99; i < sizeof(large) - 1; i += 100)
		large[i] = '\n';
	memcpy(large + sizeof(large) - 6, "\nlast\n", 6);
	assert_int_equal(file_put(here("log"), O_TRUNC, large, sizeof(large)), 0);
	settle_if_serial();
	tail_begin("-f", LAST_LINE);
	tail_expect("last\n");
	assert_int_equal(file_write(here("log"), "new\n"), 0);
	tail_expect(tail_said("last\n", "file truncated", "new\n"));
	log_append("newer\n");
	tail_expect(tail_said("last\n", "file truncated", "new\nnewer\n"));
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

/* tail -f follows the file through a rename, and prints nothing after the file is deleted. */
static void tail_f_follows_its_file_through_rename_and_unlink(void **state)
{
	(void)state;
	enter_new_test_dir("tail-renamed");
	log_append("one\n");
	settle_if_serial();
	tail_begin("-f", LAST_10_LINES);
	tail_expect("one\n");
	assert_int_equal(rename(here("log"), here("log.1")), 0);
	assert_int_equal(file_append(here("log.1"), "two\n"), 0);
	tail_expect("one\ntwo\n");
	log_append("of another file\n");
	assert_int_equal(file_append(here("log.1"), "three\n"), 0);
	tail_expect("one\ntwo\nthree\n");
	assert_int_equal(unlink(here("log.1")), 0);
	settle_if_serial();
	log_append("of another file\n");
	settle_if_serial();
	assert_second_tail_prints("of another file\nof another file\n");
	tail_expect("one\ntwo\nthree\n");
	assert_int_equal(tail_end(), 128 + SIGTERM);
}

/* --- fstat of what has changed elsewhere --- */

struct shown {
	int fd;
	struct stat st;
};

static bool is_shown(void *ctx)
{
	const struct shown *want = ctx;
	struct stat st;

	return fstat(want->fd, &st) != 0 ||
	       (st.st_ino == want->st.st_ino && st.st_size == want->st.st_size &&
		st.st_mode == want->st.st_mode && st.st_nlink == want->st.st_nlink);
}

/* fstat(2) must show these attributes: at once on the machine that changed them, and soon on
 * others. No call may fail meanwhile. */
static void assert_fstat(int fd, ino_t ino, off_t size, mode_t mode, nlink_t links)
{
	struct shown want = {
		fd, {.st_ino = ino, .st_size = size, .st_mode = S_IFREG | mode, .st_nlink = links}};
	struct stat st;

	if (shape_cluster()->count > 1 ? wait_until(is_shown, &want, LOGS_WAIT_MS)
				       : is_shown(&want))
		assert_int_equal(fstat(fd, &st), 0);
	else if (fstat(fd, &st) == 0)
		cluster_fail("fstat shows inode %llu size %lld mode %o links %lu",
			     (unsigned long long)st.st_ino, (long long)st.st_size, st.st_mode,
			     (unsigned long)st.st_nlink);
}

static bool has_no_name(void *ctx)
{
	const int *fd = ctx;
	struct stat st;

	return fstat(*fd, &st) == 0 && st.st_nlink == 0;
}

/* The descriptor is open on the last node. It must stay with its file while the first node appends
 * to it, renames it, reuses its old name, and finally renames another file over it. */
static void fstat_tracks_remote_append_chmod_rename_and_replacement(void **state)
{
	struct stat st, named;
	char text[16];
	(void)state;
	enter_new_test_dir("fstat");
	log_append("one\n");
	assert_int_equal(chmod(here("log"), 0600), 0);
	settle_if_serial();
	int fd = open(there("log"), O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(fstat(fd, &st), 0);
	ino_t ino = st.st_ino;
	log_append("two\n");
	settle_if_serial();
	assert_fstat(fd, ino, /*size=*/8, 0600, /*links=*/1);
	assert_int_equal(file_write(here("log.new"), "another\n"), 0);
	assert_int_equal(rename(here("log"), here("log.1")), 0);
	assert_int_equal(chmod(here("log.1"), 0640), 0);
	settle_if_serial();
	assert_fstat(fd, ino, /*size=*/8, 0640, /*links=*/1);
	assert_int_equal(fchmod(fd, 0644), 0);
	assert_fstat(fd, ino, /*size=*/8, 0644, /*links=*/1);
	assert_int_equal(rename(here("log.new"), here("log")), 0);
	settle_if_serial();
	assert_fstat(fd, ino, /*size=*/8, 0644, /*links=*/1);
	assert_int_equal(stat(there("log"), &named), 0);
	assert_int_not_equal(named.st_ino, ino);
	assert_int_equal(rename(here("log"), here("log.1")), 0);
	settle_if_serial();
	/* A deleted file is shown as it was opened. */
	assert_true(shape_cluster()->count > 1 ? wait_until(has_no_name, &fd, LOGS_WAIT_MS)
					       : has_no_name(&fd));
	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(st.st_ino, ino);
	assert_int_equal(stat(there("log.1"), &st), 0);
	assert_int_equal(st.st_ino, named.st_ino);
	assert_int_equal(pread(fd, text, 4, 0), 4);
	assert_memory_equal(text, "one\n", 4);
	close(fd);
}

#define TEST(f) cmocka_unit_test_teardown(f, tail_teardown)

int main(void)
{
	const struct CMUnitTest local[] = {
		TEST(tail_f_says_that_the_file_was_truncated),
		TEST(tail_f_that_began_at_the_end_says_that_the_file_was_truncated),
		TEST(tail_f_reports_the_truncation_of_a_large_file),
	};
	const struct CMUnitTest remote[] = {
		TEST(remote_tail_f_keeps_its_version_of_a_truncated_file),
	};
	const struct CMUnitTest tests[] = {
		TEST(tail_f_prints_what_is_appended),
		TEST(tail_f_follows_its_file_through_rename_and_unlink),
		TEST(fstat_tracks_remote_append_chmod_rename_and_replacement),
	};
	return shape_run(tests, sizeof(tests) / sizeof(*tests)) +
	       shape_run_on(/*nodes=*/1, local, sizeof(local) / sizeof(*local)) +
	       shape_run_on(/*nodes=*/3, remote, sizeof(remote) / sizeof(*remote));
}
