/* test_signals.c: a signal never drops what a program has written, whether the program dies of it
 * or catches it. test_interrupt.c has the signals in other calls.
 *
 * The writer is a child process on node 0 of three, and node 1 checks the result. Pausing nodes 1
 * and 2 makes the writer's call block. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

/* A small write fits into one log entry, and a large one is sent in chunks. */
#define SMALL 100u
#define LARGE (2u << 20)

/* An assertion for a child process, which exits with the line number as its status. */
#define MUST(call)                                                                                 \
	do {                                                                                       \
		if (!(call))                                                                       \
			_exit(__LINE__ % 128);                                                     \
	} while (0)

static struct cluster *c;
static char bytes[LARGE];

/* The tests share one cluster. No timer publishes what a close has dropped, and no wait times
 * out. */
static const char *path_on(int node, const char *name)
{
	if (!c)
		c = cluster_up(3, "timeout=60s,lock_ttl=60s,writeback_idle=0");
	return path("%s/%s", c->nodes[node].mount, name);
}

/* Asserts that nodes 0 and 1 both have the first `size` bytes of bytes[] in the file. */
static void assert_bytes(const char *name, size_t size)
{
	for (int node = 0; node < 2; node++) {
		size_t found = 0;
		char *data = file_load(path_on(node, name), &found);
		bool same = data && found == size && memcmp(data, bytes, size) == 0;
		free(data);
		if (!same)
			cluster_fail(
				"%s has %zu bytes, and lacks some of the %zu that were written",
				path_on(node, name), found, size);
	}
}

/* --- A writer in a child process --- */

struct writer_process {
	int pid;
	int go; /* The child makes its last call when it reads from this pipe. */
};

static int whole_file_lock(int fd, int command)
{
	return fcntl(fd, command, &(struct flock){.l_type = F_WRLCK});
}

static void do_nothing(int signal_number)
{
	(void)signal_number;
}

/* Starts a child that writes `size` bytes to a file of the first node, and leaves it open. With
 * O_RDWR, the child has a lock on the file. After writer_make_last_call, it exits with
 * the result of `last`. */
static struct writer_process writer_start(const char *name, int flags, size_t size,
					  int (*last)(int fd))
{
	const char *file = path_on(0, name);
	int ready[2], go[2];
	char byte;

	assert_int_equal(pipe2(ready, O_CLOEXEC) | pipe2(go, O_CLOEXEC), 0);
	int pid = fork();
	if (pid == 0) {
		signal(SIGTERM, SIG_DFL);
		sigaction(SIGALRM, &(struct sigaction){.sa_handler = do_nothing}, NULL);
		int fd = open(file, flags | O_CREAT, 0644);
		MUST(close(go[1]) == 0 && (!(flags & O_RDWR) || whole_file_lock(fd, F_SETLK) == 0));
		MUST(write(fd, bytes, size) == (ssize_t)size && write(ready[1], "", 1) == 1);
		MUST(read(go[0], &byte, 1) == 1);
		_exit(last(fd));
	}
	close(ready[1]);
	assert_int_equal(read(ready[0], &byte, 1), 1);
	close(ready[0]);
	close(go[0]);
	return (struct writer_process){pid, go[1]};
}

static void writer_make_last_call(struct writer_process w)
{
	assert_int_equal(write(w.go, "", 1), 1);
}

static void assert_exit(int pid, int expected)
{
	int status = -1;

	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_int_equal(status, expected);
}

static void assert_writer_exits(struct writer_process w, int status)
{
	assert_exit(w.pid, status);
	close(w.go);
}

struct call {
	int pid;
	long number;
};

static bool is_in_call(void *ctx)
{
	const struct call *call = ctx;
	char text[256];
	long number;

	return file_read(path("/proc/%d/syscall", call->pid), text, sizeof(text)) > 0 &&
	       sscanf(text, "%ld", &number) == 1 && number == call->number;
}

/* Waits until the process is blocked in the system call with that number. */
static void await_call(int pid, long number)
{
	assert_true(wait_until(is_in_call, &(struct call){pid, number}, CLUSTER_WAIT_MS));
}

static void stop_majority(void)
{
	node_pause(c, 1);
	node_pause(c, 2);
}

static void continue_majority(void)
{
	node_resume(c, 1);
	node_resume(c, 2);
}

/* --- Programs that die --- */

/* Tries each way to open a file with a small and a large write. The child is killed before it
 * closes the file. */
static void a_killed_writer_loses_nothing(void **state)
{
	static const int ways[] = {O_WRONLY, O_WRONLY | O_TRUNC, O_WRONLY | O_APPEND,
				   O_WRONLY | O_EXCL, O_RDWR};

	(void)state;
	for (unsigned i = 0; i < 2 * sizeof(ways) / sizeof(*ways); i++) {
		const char *name = path("killed%u", i);
		const int flags = ways[i / 2], signal_number = i % 3 ? SIGKILL : SIGTERM;
		const size_t size = i % 2 ? LARGE : SMALL;
		if (!(flags & O_EXCL))
			assert_int_equal(file_write(path_on(/*node=*/0, name),
						    flags & O_APPEND ? "" : "old"),
					 0);
		struct writer_process w = writer_start(name, flags, size, NULL);
		kill(w.pid, signal_number);
		assert_writer_exits(w, 128 + signal_number);
		assert_bytes(name, size);
	}
}

/* The successor reads through its own descriptor, at the moment when it gets the lock. */
static void a_killed_holders_writes_commit_before_its_lock_is_released(void **state)
{
	const char *there = path_on(/*node=*/1, "locked");
	struct writer_process w = writer_start("locked", O_RDWR, LARGE, NULL);
	int successor = fork();

	(void)state;
	if (successor == 0) {
		int fd = open(there, O_RDWR);
		_exit(whole_file_lock(fd, F_SETLKW) != 0 || lseek(fd, 0, SEEK_END) != LARGE);
	}
	await_call(successor, SYS_fcntl);
	kill(w.pid, SIGKILL);
	assert_writer_exits(w, 128 + SIGKILL);
	assert_exit(successor, 0);
}

static void a_writer_that_is_killed_in_fsync_loses_nothing(void **state)
{
	(void)state;
	for (size_t size = SMALL; size; size = size == SMALL ? LARGE : 0) {
		const char *name = path("syncing%zu", size);
		struct writer_process w = writer_start(name, O_WRONLY, size, fsync);
		stop_majority();
		writer_make_last_call(w);
		await_call(w.pid, SYS_fsync);
		kill(w.pid, SIGKILL);
		continue_majority();
		assert_writer_exits(w, 128 + SIGKILL);
		assert_bytes(name, size);
	}
}

/* --- Programs that catch a signal while the cluster does not answer --- */

/* Raises SIGALRM every 0.1 s. */
static void alarm_soon(void)
{
	setitimer(ITIMER_REAL, &(struct itimerval){{0, 100000}, {0, 100000}}, NULL);
}

/* The writer stops itself after the EINTR, and never closes its file. */
static int fsync_until_signal(int fd)
{
	alarm_soon();
	MUST(fsync(fd) == -1 && errno == EINTR);
	return raise(SIGSTOP);
}

static bool is_stopped(void *pid)
{
	char text[512];

	return file_read(path("/proc/%d/stat", *(int *)pid), text, sizeof(text)) > 0 &&
	       strstr(text, ") T");
}

static bool is_large(void *name)
{
	size_t size = 0;

	free(file_load(name, &size));
	return size == LARGE;
}

static void an_interrupted_fsync_still_completes_its_writeback(void **state)
{
	struct writer_process w = writer_start("interrupted", O_WRONLY, LARGE, fsync_until_signal);

	(void)state;
	stop_majority();
	writer_make_last_call(w);
	bool interrupted = wait_until(is_stopped, &w.pid, CLUSTER_WAIT_MS);
	continue_majority();
	bool published =
		wait_until(is_large, (void *)path_on(/*node=*/1, "interrupted"), CLUSTER_WAIT_MS);
	kill(w.pid, SIGKILL);
	assert_writer_exits(w, 128 + SIGKILL);
	assert_true(interrupted && published);
	assert_bytes("interrupted", LARGE);
}

static int close_under_signals(int fd)
{
	alarm_soon();
	return close(fd) != 0;
}

static int write_under_signals(int fd)
{
	alarm_soon();
	return write(fd, bytes + SMALL, SMALL) != SMALL;
}

/* The fsync(2) begins last, so its EINTR shows that the other calls have waited long enough. */
static void a_caught_signal_fails_no_close_and_no_synchronous_write(void **state)
{
	struct writer_process closer = writer_start("closed", O_WRONLY, LARGE, close_under_signals);
	struct writer_process logger =
		writer_start("log", O_WRONLY | O_APPEND | O_DSYNC, SMALL, write_under_signals);
	struct writer_process syncer = writer_start("synced", O_WRONLY, SMALL, fsync_until_signal);

	(void)state;
	stop_majority();
	writer_make_last_call(closer);
	await_call(closer.pid, SYS_close);
	writer_make_last_call(logger);
	await_call(logger.pid, SYS_write);
	writer_make_last_call(syncer);
	bool interrupted = wait_until(is_stopped, &syncer.pid, CLUSTER_WAIT_MS);
	continue_majority();
	kill(syncer.pid, SIGKILL);
	assert_writer_exits(syncer, 128 + SIGKILL);
	assert_true(interrupted);
	assert_writer_exits(closer, /*status=*/0);
	assert_writer_exits(logger, /*status=*/0);
	assert_bytes("closed", LARGE);
	assert_bytes("log", 2 * SMALL);
	assert_bytes("synced", SMALL);
}

/* A daemon revokes the lease of its locks when it ends, and needs a majority for that. So the two
 * nodes that have taken locks end first, one after the other. */
static int end_cluster(void **state)
{
	int status = 0;

	for (int node = 0; c && node < 2; node++)
		status |= node_terminate(c, node);
	return status | cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_killed_writer_loses_nothing),
		cmocka_unit_test(a_killed_holders_writes_commit_before_its_lock_is_released),
		cmocka_unit_test(a_writer_that_is_killed_in_fsync_loses_nothing),
		cmocka_unit_test(an_interrupted_fsync_still_completes_its_writeback),
		cmocka_unit_test(a_caught_signal_fails_no_close_and_no_synchronous_write),
	};

	for (size_t i = 0; i < LARGE; i++)
		bytes[i] = (char)('a' + i % 23);
	return cmocka_run_group_tests(tests, NULL, end_cluster);
}
