/* Tests signals that arrive during a call. A program that catches them notices nothing while the
 * cluster answers. Its call is interrupted when the cluster does not answer. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

/* A call that is interrupted must return within this time, which is far below timeout=. */
#define PROMPT_MS 3000

static volatile sig_atomic_t alarms;

static void count_alarm(int sig)
{
	(void)sig;
	alarms++;
}

/* Starts a timer whose handler restarts calls, as git does to show its progress. */
static void set_timer(int first_us, int every_us)
{
	struct sigaction action = {.sa_handler = count_alarm, .sa_flags = SA_RESTART};
	const struct itimerval timer = {{0, every_us}, {0, first_us}};
	alarms = 0;
	sigaction(SIGALRM, &action, NULL);
	setitimer(ITIMER_REAL, &timer, NULL);
}

/* An assertion for a child process. On failure, the child exits with the line number as its
 * status. */
#define MUST(call)                                                                                 \
	do {                                                                                       \
		if (!(call))                                                                       \
			_exit(__LINE__);                                                           \
	} while (0)

/* Runs in a child. Makes a dozen kinds of calls in `dir`, and exits if one fails. */
static void make_many_calls(const char *dir, int round)
{
	char a[256], b[256];
	struct stat st;
	snprintf(a, sizeof(a), "%s/a%d", dir, round);
	snprintf(b, sizeof(b), "%s/b%d", dir, round);
	MUST(mkdir(a, 0755) == 0 && rename(a, b) == 0 && chmod(b, 0700) == 0 && rmdir(b) == 0);
	MUST(file_write(a, "one") == 0 && file_append(a, "two") == 0 && file_is(a, "onetwo"));
	MUST(symlink(a, b) == 0 && unlink(b) == 0 && truncate(a, 3) == 0 && stat(a, &st) == 0 &&
	     st.st_size == 3);
	MUST(file_put(b, O_EXCL, "x", 1) == 0 && rename(b, a) == 0 && unlink(a) == 0);
}

/* The child gets SIGALRM every 500 microseconds. It exits with 0 if all its calls succeed, and at
 * least 25 signals have arrived. */
static void frequent_caught_signals_fail_no_call(void **state)
{
	static const char *const modes[] = {"consistency=linearizable", "consistency=serial"};
	(void)state;
	for (size_t mode = 0; mode < sizeof(modes) / sizeof(modes[0]); mode++) {
		struct cluster *c = cluster_up(3, modes[mode]);
		int on = (cluster_leader(c) + 1) % 3, status = -1;
		int pid = fork();
		if (pid == 0) {
			set_timer(500, 500);
			for (int round = 0; round < 25; round++)
				make_many_calls(c->nodes[on].mount, round);
			_exit(alarms < 25);
		}
		assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
		assert_int_equal(status, 0);
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* Two of three nodes are paused, so a create on the first one blocks. SIGALRM arrives after 0.1 s.
 * If it is caught, the call gets EINTR after a second of grace. */
static void a_signal_interrupts_a_call_that_waits_for_a_majority(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=20s");
	const char *name = path("%s/f", c->nodes[0].mount);
	int status = -1;
	node_pause(c, 1);
	node_pause(c, 2);
	double begin = now_seconds();
	int pid = fork();
	if (pid == 0) {
		set_timer(100000, 0);
		_exit(try_open(name, O_WRONLY | O_CREAT) == -EINTR && alarms == 1 ? 0 : 1);
	}
	assert_true(await_child_exit(pid, PROMPT_MS, &status));
	assert_int_equal(status, 0);
	assert_true(now_seconds() - begin > 1.0);
	/* A fatal signal ends the call at once. */
	begin = now_seconds();
	pid = fork();
	if (pid == 0) {
		const struct itimerval timer = {{0, 0}, {0, 100000}};
		setitimer(ITIMER_REAL, &timer, NULL);
		_exit(try_open(name, O_WRONLY | O_CREAT) == 0);
	}
	assert_true(await_child_exit(pid, PROMPT_MS, &status));
	assert_int_equal(status, 128 + SIGALRM);
	assert_true(now_seconds() - begin < 1.0);
	node_resume(c, 1);
	node_resume(c, 2);
}

static void sigstop_and_sigcont_fail_no_call(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int status, stops = 0, pid = fork();

	if (pid == 0) {
		for (int round = 0; round < 25; round++)
			make_many_calls(c->nodes[0].mount, round);
		_exit(0);
	}
	for (;; stops++) {
		kill(pid, SIGSTOP);
		assert_int_equal(waitpid(pid, &status, WUNTRACED), pid);
		if (!WIFSTOPPED(status))
			break;
		kill(pid, SIGCONT);
		poll(NULL, 0, 1); /* The child gets time to enter its next call. */
	}
	assert_int_equal(status, 0);
	assert_true(stops > 0);
}

struct call {
	int pid;
	long number;
};

/* True once the process is blocked in the system call with that number. */
static bool is_in_call(void *ctx)
{
	const struct call *call = ctx;
	char text[256];
	long number;

	return file_read(path("/proc/%d/syscall", call->pid), text, sizeof(text)) > 0 &&
	       sscanf(text, "%ld", &number) == 1 && number == call->number;
}

/* Returns whether the kernel has reported an interrupt of the child's call. The child then sleeps
 * uninterruptibly, or has stopped for its tracer. */
static bool was_interrupted(void *pid)
{
	char text[512];

	return file_read(path("/proc/%d/stat", *(int *)pid), text, sizeof(text)) > 0 &&
	       (strstr(text, ") D") || strstr(text, ") t"));
}

/* Interrupts the child's call without a signal, as a debugger or the freezer does, and then kills
 * the child. The daemon reads requests in order, so it knows the call after the first save, and the
 * interrupt after the second. */
static void assert_killable_after_interrupt(struct cluster *c, int pid, long number)
{
	const char *other = path("%s/other", c->nodes[0].mount);
	int status;

	assert_true(wait_until(is_in_call, &(struct call){pid, number}, CLUSTER_WAIT_MS));
	assert_int_equal(file_write(other, "1"), 0);
	assert_int_equal(ptrace(PTRACE_SEIZE, pid, 0, 0), 0);
	assert_int_equal(ptrace(PTRACE_INTERRUPT, pid, 0, 0), 0);
	assert_true(wait_until(was_interrupted, &pid, CLUSTER_WAIT_MS));
	assert_int_equal(file_write(other, "2"), 0);
	kill(pid, SIGKILL);
	assert_true(await_child_exit(pid, CLUSTER_END_MS, &status));
	assert_int_equal(status, 128 + SIGKILL);
}

static void a_lock_waiter_can_be_killed_after_an_interrupt(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *name = path("%s/f", c->nodes[0].mount);
	int holder = open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0644);

	assert_int_equal(flock(holder, LOCK_EX), 0);
	int pid = fork();
	if (pid == 0)
		_exit(flock(open(name, O_RDONLY), LOCK_EX));
	assert_killable_after_interrupt(c, pid, SYS_flock);
	close(holder);
}

/* A read of the virtual file f@watch blocks until f changes. */
static void a_watcher_can_be_killed_after_an_interrupt(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	char line[256];

	assert_int_equal(file_write(path("%s/f", c->nodes[0].mount), "x"), 0);
	int watch = open(path("%s/f@watch", c->nodes[0].mount), O_RDONLY | O_CLOEXEC);
	int pid = fork();
	if (pid == 0)
		_exit(read(watch, line, sizeof(line)) < 0);
	close(watch);
	assert_killable_after_interrupt(c, pid, SYS_read);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(frequent_caught_signals_fail_no_call),
		TEST(a_signal_interrupts_a_call_that_waits_for_a_majority),
		TEST(sigstop_and_sigcont_fail_no_call),
		TEST(a_lock_waiter_can_be_killed_after_an_interrupt),
		TEST(a_watcher_can_be_killed_after_an_interrupt),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
