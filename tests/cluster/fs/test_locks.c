/* Tests flock(2) and fcntl(2) locks across nodes. A lock has one holder at a time, and is granted
 * in order. A write by a holder that has lost its lock never commits.
 *
 * Most tests open one file on each of three nodes, as fds[N1] to fds[N3]. All locks of a mount
 * belong to one lease, which ends if the mount can't renew it for lock_ttl=. writeback_idle=0, the
 * old name of writeback_idle=0, turns off the timer that publishes open files. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* node indexes */
enum lock_call { WITH_FLOCK, WITH_FCNTL };

static int open_on(const struct cluster *c, int node, const char *name, int flags)
{
	int fd = open(path("%s/%s", c->nodes[node].mount, name), flags | O_CLOEXEC, 0644);
	if (fd < 0)
		cluster_fail("%s cannot be opened on n%d: %s", name, node + 1, strerror(errno));
	return fd;
}

/* Locks or unlocks a byte range. Returns 0 or a negative errno. */
static int lock_range(int fd, int command, short type, off_t start, off_t size)
{
	struct flock l = {.l_type = type, .l_whence = SEEK_SET, .l_start = start, .l_len = size};
	return fcntl(fd, command, &l) == 0 ? 0 : -errno;
}

static int try_flock(int fd, int operation)
{
	return flock(fd, operation) == 0 ? 0 : -errno;
}

/* Creates a file that holds "0", and opens it on each of three nodes. */
static void open_on_each_node(struct cluster *c, const char *name, int fds[3])
{
	assert_int_equal(file_write(path("%s/%s", c->nodes[N1].mount, name), "0"), 0);
	cluster_settle(c);
	for (int i = 0; i < 3; i++)
		fds[i] = open_on(c, i, name, O_RDWR);
}

static void close_all(int fds[3])
{
	for (int i = 0; i < 3; i++)
		close(fds[i]);
}

/* --- a thread that waits for a lock --- */

/* A thread that blocks until it has a write lock. `order` is 0 until its call returns, and then
 * counts from 1. */
struct waiter {
	pthread_t thread;
	_Atomic pid_t tid;
	int fd;
	int command; /* the fcntl(2) command, or 0 for flock(2) */
	off_t start;
	off_t size;
	int result;
	double at; /* when the lock was granted */
	_Atomic int order;
};

static _Atomic int granted_so_far;

static void *wait_for_lock(void *ctx)
{
	struct waiter *w = ctx;
	w->tid = gettid();
	w->result = w->command ? lock_range(w->fd, w->command, F_WRLCK, w->start, w->size)
			       : try_flock(w->fd, LOCK_EX);
	w->at = now_seconds();
	w->order = granted_so_far + 1;
	granted_so_far++;
	return NULL;
}

static void waiter_start_range(struct waiter *w, int fd, int command, off_t start, off_t size)
{
	*w = (struct waiter){.fd = fd, .command = command, .start = start, .size = size};
	assert_int_equal(pthread_create(&w->thread, NULL, wait_for_lock, w), 0);
}

static void waiter_start(struct waiter *w, int fd, enum lock_call call)
{
	waiter_start_range(w, fd, call == WITH_FCNTL ? F_SETLKW : 0, 0, 0);
}

static void waiter_join(struct waiter *w)
{
	struct timespec until;
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += CLUSTER_WAIT_MS / 1000;
	if (pthread_timedjoin_np(w->thread, NULL, &until) != 0)
		cluster_fail("a lock was not granted within %d ms", CLUSTER_WAIT_MS);
}

/* True once an exclusive waiter is queued behind a shared lock. Another shared lock is then
 * refused, because requests never overtake each other. */
static bool is_queued(void *ctx)
{
	int fd = *(int *)ctx;
	int rc = try_flock(fd, LOCK_SH | LOCK_NB);
	if (rc == 0)
		try_flock(fd, LOCK_UN);
	return rc == -EWOULDBLOCK;
}

/* --- the tests --- */

static void flock_allows_one_writer_or_many_readers_across_nodes(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int fds[3];
	open_on_each_node(c, "f", fds);
	assert_int_equal(try_flock(fds[N1], LOCK_SH | LOCK_NB), 0);
	assert_int_equal(try_flock(fds[N2], LOCK_SH | LOCK_NB), 0);
	assert_int_equal(try_flock(fds[N3], LOCK_EX | LOCK_NB), -EWOULDBLOCK);
	assert_int_equal(try_flock(fds[N1], LOCK_EX | LOCK_NB), -EWOULDBLOCK);
	assert_int_equal(try_flock(fds[N2], LOCK_UN), 0);
	assert_int_equal(try_flock(fds[N1], LOCK_EX | LOCK_NB), 0);
	assert_int_equal(try_flock(fds[N2], LOCK_SH | LOCK_NB), -EWOULDBLOCK);
	/* A second open by the same process is a different holder. fcntl(2) locks are independent
	 * of flock(2) locks. */
	int again = open_on(c, N1, "f", O_RDWR);
	assert_int_equal(try_flock(again, LOCK_SH | LOCK_NB), -EWOULDBLOCK);
	assert_int_equal(lock_range(fds[N2], F_SETLK, F_WRLCK, /*start=*/0, /*size=*/0), 0);
	close(fds[N1]);
	assert_int_equal(try_flock(again, LOCK_EX), 0);
	close(again);
	assert_int_equal(try_flock(fds[N3], LOCK_EX), 0);
	close(fds[N2]);
	close(fds[N3]);
}

/* The last two arguments of lock_range() are the start and the length. Length 0 has no end. */
static void fcntl_byte_ranges_conflict_across_nodes(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "consistency=serial");
	int fds[3];
	open_on_each_node(c, "f", fds);
	assert_int_equal(lock_range(fds[N1], F_SETLK, F_WRLCK, /*start=*/0, /*size=*/100), 0);
	assert_int_equal(lock_range(fds[N2], F_SETLK, F_WRLCK, /*start=*/100, /*size=*/0), 0);
	assert_int_equal(lock_range(fds[N3], F_SETLK, F_RDLCK, /*start=*/99, /*size=*/1), -EAGAIN);
	assert_int_equal(lock_range(fds[N1], F_SETLK, F_UNLCK, /*start=*/40, /*size=*/20), 0);
	assert_int_equal(lock_range(fds[N3], F_SETLK, F_WRLCK, /*start=*/40, /*size=*/20), 0);
	assert_int_equal(lock_range(fds[N3], F_SETLK, F_WRLCK, /*start=*/39, /*size=*/1), -EAGAIN);
	assert_int_equal(lock_range(fds[N1], F_SETLK, F_RDLCK, /*start=*/0, /*size=*/40), 0);
	assert_int_equal(lock_range(fds[N2], F_SETLK, F_RDLCK, /*start=*/0, /*size=*/40), 0);
	struct flock l = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = 45, .l_len = 100};
	assert_int_equal(fcntl(fds[N1], F_GETLK, &l), 0);
	assert_int_equal(l.l_type, F_WRLCK);
	assert_int_equal(l.l_start, 40);
	assert_int_equal(l.l_len, 20);
	/* Closing any descriptor of the file releases the process's locks on that mount. */
	close(open_on(c, N3, "f", O_RDWR));
	assert_int_equal(lock_range(fds[N1], F_SETLK, F_WRLCK, /*start=*/40, /*size=*/60), 0);
	close_all(fds);
	int fd = open_on(c, N2, "f", O_RDWR);
	assert_int_equal(lock_range(fd, F_SETLK, F_WRLCK, /*start=*/0, /*size=*/0), 0);
	close(fd);
}

static bool a_waiter_has_returned(void *ctx)
{
	(void)ctx;
	return granted_so_far > 0;
}

/* N1 locks file a and N2 locks file b. Then each waits for the other's file. */
static void a_deadlock_across_nodes_gives_edeadlk(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	struct waiter w[2];
	int a[3], b[3];
	open_on_each_node(c, "a", a);
	open_on_each_node(c, "b", b);
	granted_so_far = 0;
	assert_int_equal(lock_range(a[0], F_SETLK, F_WRLCK, /*start=*/0, /*size=*/0), 0);
	assert_int_equal(lock_range(b[1], F_SETLK, F_WRLCK, /*start=*/0, /*size=*/0), 0);
	waiter_start(&w[0], b[0], WITH_FCNTL);
	waiter_start(&w[1], a[1], WITH_FCNTL);
	assert_true(wait_until(a_waiter_has_returned, NULL, CLUSTER_WAIT_MS));
	/* The later request completes the cycle and fails. Its owner then releases its lock. */
	int refused = w[0].order == 1 ? 0 : 1;
	waiter_join(&w[refused]);
	assert_int_equal(w[refused].result, -EDEADLK);
	assert_int_equal(
		lock_range(refused == 0 ? a[0] : b[1], F_SETLK, F_UNLCK, /*start=*/0, /*size=*/0),
		0);
	waiter_join(&w[!refused]);
	assert_int_equal(w[!refused].result, 0);
	close_all(a);
	close_all(b);
}

struct byte {
	int fd;
	off_t at;
};

/* True if the byte is locked, or if a request waits for it. */
static bool is_wanted(void *ctx)
{
	const struct byte *b = ctx;
	int rc = lock_range(b->fd, F_OFD_SETLK, F_RDLCK, b->at, 1);
	if (rc == 0)
		lock_range(b->fd, F_OFD_SETLK, F_UNLCK, b->at, 1);
	return rc == -EAGAIN;
}

/* `a` locks byte 0 and `b` byte 10, and then each waits for the other's byte. This is no deadlock,
 * because any thread may release the lock of an open file description. */
static void a_cycle_of_ofd_locks_gives_no_edeadlk(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	struct waiter w[2];
	for (int posix = 0; posix < 2; posix++) {
		/* Use a new file, because the locks of the previous round are released some time
		 * after close(2). */
		const char *f = posix ? "posix" : "ofd";
		int a = open_on(c, N1, f, O_RDWR | O_CREAT), b = open_on(c, N1, f, O_RDWR),
		    other = open_on(c, N1, f, O_RDWR);
		assert_int_equal(lock_range(a, F_OFD_SETLK, F_WRLCK, /*start=*/0, /*size=*/1), 0);
		assert_int_equal(lock_range(b, posix ? F_SETLK : F_OFD_SETLK, F_WRLCK, /*start=*/10,
					    /*size=*/1),
				 0);
		waiter_start_range(&w[0], a, F_OFD_SETLKW, /*start=*/10, /*size=*/2);
		assert_true(wait_until(is_wanted, &(struct byte){other, 11}, CLUSTER_WAIT_MS));
		waiter_start_range(&w[1], b, posix ? F_SETLKW : F_OFD_SETLKW, /*start=*/0,
				   /*size=*/2);
		assert_true(wait_until(is_wanted, &(struct byte){other, 1}, CLUSTER_WAIT_MS));
		assert_int_equal(lock_range(a, F_OFD_SETLK, F_UNLCK, /*start=*/0, /*size=*/1), 0);
		waiter_join(&w[1]);
		assert_int_equal(w[1].result, 0);
		assert_int_equal(lock_range(b, posix ? F_SETLK : F_OFD_SETLK, F_UNLCK, /*start=*/0,
					    /*size=*/0),
				 0);
		waiter_join(&w[0]);
		assert_int_equal(w[0].result, 0);
		close(a);
		close(b);
		close(other);
	}
}

/* N1 holds the lock. N3 asks first and N2 second, and they must get it in that order. */
static void lock_waiters_are_served_in_fifo_order(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=1s");
	struct waiter w[2];
	int fds[3];
	open_on_each_node(c, "f", fds);
	int probe = open_on(c, N1, "f", O_RDWR);
	granted_so_far = 0;
	assert_int_equal(try_flock(fds[N1], LOCK_SH), 0);
	waiter_start(&w[0], fds[N3], WITH_FLOCK);
	assert_true(wait_until(is_queued, &probe, CLUSTER_WAIT_MS));
	waiter_start(&w[1], fds[N2], WITH_FLOCK);
	/* Wait for longer than timeout=, which does not limit the wait for a lock. */
	struct timespec pause = {.tv_sec = 1, .tv_nsec = 500000000};
	nanosleep(&pause, NULL);
	assert_int_equal(granted_so_far, 0);
	double released = now_seconds();
	assert_int_equal(try_flock(fds[N1], LOCK_UN), 0);
	waiter_join(&w[0]);
	assert_int_equal(w[0].result, 0);
	assert_int_equal(granted_so_far, 1);
	assert_int_equal(try_flock(fds[N3], LOCK_UN), 0);
	waiter_join(&w[1]);
	assert_int_equal(w[1].result, 0);
	assert_int_equal(w[1].order, 2);
	note("a waiter had the lock %.1f ms after it was given back", 1000 * (w[0].at - released));
	close(probe);
	close_all(fds);
}

static void on_alarm(int number)
{
	(void)number;
}

/* Raises SIGALRM every `ms` milliseconds, or stops it if `ms` is 0. A single signal could arrive
 * before the call that it must interrupt. */
static void alarm_every(int ms)
{
	const struct timeval time = {.tv_usec = ms * 1000};
	assert_int_equal(setitimer(ITIMER_REAL, &(struct itimerval){time, time}, NULL), 0);
}

static void a_waiter_can_be_interrupted(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	struct sigaction action = {.sa_handler = on_alarm};
	int fds[3];
	open_on_each_node(c, "f", fds);
	assert_int_equal(try_flock(fds[N1], LOCK_EX), 0);
	assert_int_equal(sigaction(SIGALRM, &action, NULL), 0);
	assert_int_equal(lock_range(fds[N3], F_SETLK, F_WRLCK, /*start=*/0, /*size=*/0), 0);
	alarm_every(300);
	int whole_result = try_flock(fds[N2], LOCK_EX);
	int range_result = lock_range(fds[N2], F_SETLKW, F_WRLCK, /*start=*/0, /*size=*/0);
	alarm_every(0);
	assert_int_equal(whole_result, -EINTR);
	assert_int_equal(range_result, -EINTR);
	/* The interrupted request has left the queue, so the next request is granted at once. */
	assert_int_equal(try_flock(fds[N1], LOCK_UN), 0);
	assert_int_equal(try_flock(fds[N3], LOCK_EX | LOCK_NB), 0);
	/* This child is killed while it waits. */
	int pid = fork();
	if (pid == 0) {
		try_flock(fds[N2], LOCK_EX);
		_exit(0);
	}
	struct timespec pause = {.tv_nsec = 200000000};
	nanosleep(&pause, NULL);
	kill(pid, SIGKILL);
	int status;
	assert_true(await_child_exit(pid, /*limit_ms=*/5000, &status));
	assert_int_equal(status, 128 + SIGKILL);
	close_all(fds);
}

/* Uses flock(1) as scripts do. The first contender creates the lock file. */
static void assert_flock_serializes_increments(struct cluster *c, const char *counter)
{
	int pids[6], each = scaled_count(15);
	assert_int_equal(file_write(path("%s/%s", c->nodes[N1].mount, counter), "0"), 0);
	for (int i = 0; i < 6; i++) {
		const char *m = c->nodes[i % 3].mount;
		const char *script =
			formatted("for i in $(seq %d); do flock %s/%s.lock sh -c 'n=$(cat "
				  "%s/%s) && echo $((n+1)) >%s/%s' || exit 1; done",
				  each, m, counter, m, counter, m, counter);
		const char *const argv[] = {"sh", "-c", script, NULL};
		pids[i] = run_spawn(argv, path("%s/contender%d", c->dir, i));
		assert_true(pids[i] > 0);
	}
	for (int i = 0; i < 6; i++) {
		int status = -1;
		if (!await_child_exit(pids[i], 2 * CLUSTER_WAIT_MS, &status) || status != 0)
			cluster_fail("contender %d ended with %d: %s", i, status,
				     file_load(path("%s/contender%d", c->dir, i), &(size_t){0}));
	}
	assert_int_equal(try_flock(open_on(c, N2, path("%s.lock", counter), O_RDWR), LOCK_EX), 0);
	if (!file_is(path("%s/%s", c->nodes[N2].mount, counter), formatted("%d\n", 6 * each)))
		cluster_fail("%d increments came to %s", 6 * each,
			     file_load(path("%s/%s", c->nodes[N2].mount, counter), &(size_t){0}));
}

static void flock_command_is_a_mutex_across_nodes(void **state)
{
	(void)state;
	assert_flock_serializes_increments(cluster_up(3, DEFAULT_OPTIONS), "counter");
}

/* Increments a counter under a lock, through one descriptor that stays open throughout. One child
 * per node runs this function. Returns 0, or a number for the step that failed. */
static int count_up(const char *file, int times)
{
	char text[32];
	int fd = open(file, O_RDWR | O_CLOEXEC);
	for (int i = 0; i < times; i++) {
		if (fd < 0 || lock_range(fd, F_SETLKW, F_WRLCK, 0, 0))
			return 1;
		ssize_t got = pread(fd, text, sizeof(text) - 1, 0);
		if (got <= 0)
			return 2;
		text[got] = '\0';
		int size = snprintf(text, sizeof(text), "%d\n", (int)strtol(text, NULL, 10) + 1);
		if (pwrite(fd, text, (size_t)size, 0) != size ||
		    lock_range(fd, F_SETLK, F_UNLCK, 0, 0))
			return 3;
	}
	return close(fd) ? 4 : 0;
}

static void flock_command_is_a_mutex_on_serial_mounts(void **state)
{
	(void)state;
	assert_flock_serializes_increments(cluster_up(3, "consistency=serial"), "counter");
}

/* Many processes create the same lock file at once. A process that loses the race opens the
 * existing file. */
static void concurrent_creators_of_a_lock_file_all_succeed(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *script =
		formatted("cd %s && for i in $(seq %d); do for k in 1 2 3 4 5 6; do flock "
			  "l$i true || echo no >>%s/no & done; wait; done",
			  c->nodes[N1].mount, scaled_count(40), c->dir);
	struct run_result r;
	run_shell(&r, "%s", script);
	assert_int_equal(r.status, 0);
	if (r.err_size > 0 || access(path("%s/no", c->dir), F_OK) == 0)
		cluster_fail("%s", r.err);
	run_result_free(&r);
}

/* One child on each node increments a counter under a lock, and never reopens the file. */
static void a_lock_refreshes_an_open_descriptor_on_a_serial_mount(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "consistency=serial");
	int pids[3], each = scaled_count(60);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "0\n"), 0);
	cluster_settle(c);
	for (int i = 0; i < 3; i++) {
		const char *file = path("%s/f", c->nodes[i].mount);
		if ((pids[i] = fork()) == 0)
			_exit(count_up(file, each));
	}
	for (int i = 0; i < 3; i++) {
		int status = -1;
		assert_true(await_child_exit(pids[i], 2 * CLUSTER_WAIT_MS, &status));
		assert_int_equal(status, 0);
	}
	cluster_settle(c);
	assert_true(file_is(path("%s/f", c->nodes[N2].mount), formatted("%d\n", 3 * each)));
}

/* With a TTL of an hour, only the stop of N1 can free the lock for N2. */
static void a_clean_shutdown_releases_locks_immediately(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "lock_ttl=1h");
	struct waiter w;
	int fds[3];
	open_on_each_node(c, "f", fds);
	assert_int_equal(try_flock(fds[N1], LOCK_EX), 0);
	waiter_start(&w, fds[N2], WITH_FLOCK);
	assert_int_equal(node_terminate(c, N1), 0);
	waiter_join(&w);
	assert_int_equal(w.result, 0);
	close_all(fds);
}

/* Returns the node's current Raft term. */
static unsigned long term_at(const struct cluster *c, int node)
{
	size_t size;
	char *status = file_load(path("%s/@status", c->nodes[node].mount), &size);
	assert_non_null(status);
	const char *term = strstr(status, "\nterm: ");
	assert_non_null(term);
	unsigned long number = strtoul(term + 7, NULL, 10);
	free(status);
	return number;
}

/* Kills a lock holder and checks when the next waiter gets the lock. The holder's last renewal is
 * at most a third of the TTL old. Each new leader restarts the full TTL. `round` picks the holder,
 * and the result is the wait in seconds. */
static double assert_lock_passes_on_after_ttl(struct cluster *c, int round, double ttl)
{
	int leader = cluster_leader(c), holder = (leader + round) % 3;
	struct waiter w;
	int next = (holder + 1) % 3;
	bool leads = holder == leader;
	int held = open_on(c, holder, "f", O_RDWR | O_CREAT);
	int waits = open_on(c, next, "f", O_RDWR | O_CREAT);
	assert_int_equal(try_flock(held, LOCK_EX), 0);
	waiter_start(&w, waits, WITH_FLOCK);
	unsigned long term = term_at(c, next);
	double killed = now_seconds();
	node_kill(c, holder);
	waiter_join(&w);
	assert_int_equal(w.result, 0);
	double took = w.at - killed;
	if (took < (leads ? ttl : ttl * 2 / 3) ||
	    took > ttl + 0.5 + ttl * (double)(term_at(c, next) - term))
		cluster_fail("the lock of a dead holder (%s) was granted after %.2f s",
			     leads ? "leader" : "follower", took);
	close(held);
	close(waits);
	node_start(c, holder);
	return took;
}

static void a_dead_holders_lock_is_released_after_lock_ttl(void **state)
{
	(void)state;
	const char *long_run = getenv("LOCK_ROUNDS");
	int n = long_run ? (int)strtol(long_run, NULL, 10) : scaled_count(3);
	struct cluster *c = cluster_up(3, "lock_ttl=2s,heartbeat=40ms,election=200ms");
	double least = 1e9, most = 0, sum = 0;
	for (int i = 0; i < n; i++) {
		double took = assert_lock_passes_on_after_ttl(c, i, 2);
		least = took < least ? took : least;
		most = took > most ? took : most;
		sum += took;
	}
	note("%d holders killed, lock_ttl=2s: the next had the lock after %.2f to %.2f s, %.2f on "
	     "average",
	     n, least, most, sum / n);
}

static bool is_lost(void *ctx)
{
	return pwrite(*(int *)ctx, "9", 1, 0) < 0;
}

/* The holder's daemon is stopped for longer than lock_ttl=. When it continues, it has lost its
 * locks without knowing it. */
static void writes_of_a_holder_whose_lock_expired_fail_with_eio(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "lock_ttl=2s");
	int holder = (cluster_leader(c) + 1) % 3, next = (holder + 1) % 3;
	int held = 0, other;
	assert_int_equal(file_write(path("%s/f", c->nodes[holder].mount), "0"), 0);
	assert_int_equal(file_write(path("%s/idle", c->nodes[holder].mount), "0"), 0);
	int idle = open_on(c, holder, "idle", O_RDWR);
	assert_int_equal(try_flock(idle, LOCK_EX), 0);
	held = open_on(c, holder, "f", O_RDWR);
	other = open_on(c, next, "f", O_RDWR);
	assert_int_equal(try_flock(held, LOCK_EX), 0);
	assert_int_equal(pwrite(held, "1", 1, 0), 1);
	node_pause(c, holder);
	assert_int_equal(try_flock(other, LOCK_EX), 0);
	assert_int_equal(pwrite(other, "2", 1, 0), 1);
	assert_int_equal(fsync(other), 0);
	node_resume(c, holder);
	/* Even data that was written under the lock is refused, because its writeback comes too
	 * late. */
	assert_int_equal(fsync(held) == 0 ? 0 : -errno, -EIO);
	assert_true(wait_until(is_lost, &held, /*limit_ms=*/0));
	assert_int_equal(errno, EIO);
	assert_int_equal(try_flock(held, LOCK_EX | LOCK_NB), -EIO);
	assert_int_equal(try_flock(held, LOCK_UN), -EIO);
	assert_int_equal(lock_range(held, F_SETLK, F_RDLCK, /*start=*/0, /*size=*/0), -EIO);
	assert_int_equal(close(held) == 0 ? 0 : -errno, -EIO);
	assert_true(file_is(path("%s/f", c->nodes[holder].mount), "2"));
	/* A descriptor that has written nothing reports the loss too. */
	assert_int_equal(fsync(idle) == 0 ? 0 : -errno, -EIO);
	assert_int_equal(close(idle) == 0 ? 0 : -errno, -EIO);
	/* A new descriptor works normally. */
	held = open_on(c, holder, "f", O_RDWR);
	assert_int_equal(try_flock(held, LOCK_EX | LOCK_NB), -EWOULDBLOCK);
	assert_int_equal(try_flock(other, LOCK_UN), 0);
	assert_int_equal(try_flock(held, LOCK_EX), 0);
	assert_int_equal(pwrite(held, "3", 1, 0), 1);
	assert_int_equal(close(held), 0);
	close(other);
	assert_true(file_is(path("%s/f", c->nodes[next].mount), "3"));
}

/* Runs tallyctl for N1 with three arguments. It must succeed. */
static void ctl(const struct cluster *c, const char *command, const char *argument,
		const char *more)
{
	struct run_result r;
	tallyctl(c, N1, &r, command, argument, more, NULL);
	if (r.status != 0)
		cluster_fail("tallyctl %s %s: %s", command, argument, r.err);
	run_result_free(&r);
}

/* Revokes the lock lease of the only mount that holds locks. The mount learns of the loss by its
 * next request. */
static void revoke_lock_lease(const struct cluster *c)
{
	struct run_result r;
	tallyctl(c, N1, &r, "lease", "list", NULL);
	const char *line = r.out ? strchr(r.out, '\n') : NULL;
	assert_non_null(line);
	/* After the heading, there must be just one id: 16 digits between two newlines. */
	assert_int_equal(strlen(line), 18);
	ctl(c, "lease", "revoke", formatted("%.16s", line + 1));
	run_result_free(&r);
}

/* A shell truncates a file when it opens it with "9>", and then requests the lock. `tallyctl put`
 * stores new content meanwhile, and the unlock must not empty the file again. */
static void a_truncation_before_flock_does_not_erase_a_later_put(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "writeback_idle=0");
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "old"), 0);
	int fd = open_on(c, N1, "f", O_WRONLY | O_TRUNC);
	assert_int_equal(try_flock(fd, LOCK_EX), 0);
	ctl(c, "put", "f", "new");
	assert_int_equal(try_flock(fd, LOCK_UN), 0);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "new"));
	close(fd);
}

/* The "x" is still buffered when tallyctl replaces the content. After the lock, the descriptor must
 * read both changes. */
static void flock_merges_buffered_writes_with_the_newest_version(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "writeback_idle=0");
	char text[8] = "";
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "0000"), 0);
	int fd = open_on(c, N1, "f", O_RDWR);
	assert_int_equal(pwrite(fd, "x", 1, 3), 1);
	ctl(c, "put", "f", "1111");
	assert_int_equal(try_flock(fd, LOCK_EX), 0);
	assert_int_equal(pread(fd, text, sizeof(text) - 1, 0), 4);
	assert_string_equal(text, "111x");
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "111x"));
}

static bool failure_is_logged(void *ctx)
{
	const struct cluster *c = ctx;
	char *log = file_load(c->nodes[N1].log, &(size_t){0});
	bool is = log && strstr(log, "could not be published");
	free(log);
	return is;
}

static bool other_is_stored(void *ctx)
{
	struct run_result r;
	tallyctl(ctx, N1, &r, "get", "other", NULL);
	bool is = r.status == 0 && strcmp(r.out, "text") == 0;
	run_result_free(&r);
	return is;
}

/* N2 removes the directory of N1's new file, so its writeback keeps failing. The idle timer must
 * still publish the file "other". */
static void a_failed_writeback_does_not_block_other_files(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "writeback_idle=20ms");
	assert_int_equal(mkdir(path("%s/d", c->nodes[N1].mount), 0755), 0);
	int fd = open_on(c, N1, "d/f", O_RDWR | O_CREAT);
	assert_int_equal(rmdir(path("%s/d", c->nodes[N2].mount)), 0);
	/* The idle timer skips a new file until its first writeback. */
	assert_int_equal(fsync(fd) == 0 ? 0 : -errno, -ENOENT);
	assert_int_equal(pwrite(fd, "new", 3, 0), 3);
	assert_true(wait_until(failure_is_logged, c, CLUSTER_WAIT_MS));
	assert_false(other_is_stored(c));
	int other = open_on(c, N1, "other", O_WRONLY | O_CREAT | O_APPEND);
	assert_int_equal(write(other, "text", 4), 4);
	assert_true(wait_until(other_is_stored, c, CLUSTER_WAIT_MS));
	close(other);
	close(fd);
}

/* Forks a child that writes once a byte arrives on `go_pipe`. The child is the last to close the
 * file. */
static int last_writer(int fd, int go_pipe, const void *data, size_t size)
{
	char go;
	int pid = fork();
	if (pid == 0)
		_exit(read(go_pipe, &go, 1) != 1 || write(fd, data, size) != (ssize_t)size);
	return pid;
}

/* The parent opens and locks the file, and the child writes to it. Neither of their closes
 * publishes the file. So the waiter on N2 must not get the lock before all 3 MiB have arrived. */
static void the_next_holder_sees_writes_made_before_the_last_close(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "writeback_idle=0");
	static char data[3 << 20];
	struct waiter w;
	int fds[3], go_pipe[2], status = -1;
	struct stat st;
	open_on_each_node(c, "f", fds);
	assert_int_equal(pipe(go_pipe), 0);
	assert_int_equal(try_flock(fds[N1], LOCK_SH), 0);
	waiter_start(&w, fds[N2], WITH_FLOCK);
	assert_true(wait_until(is_queued, &fds[N3], CLUSTER_WAIT_MS));
	int pid = last_writer(fds[N1], go_pipe[0], data, sizeof(data));
	assert_int_equal(close(fds[N1]), 0);
	assert_int_equal(write(go_pipe[1], "", 1), 1);
	waiter_join(&w);
	assert_int_equal(w.result, 0);
	assert_int_equal(fstat(fds[N2], &st), 0);
	assert_int_equal(st.st_size, sizeof(data));
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_int_equal(status, 0);
	close(fds[N2]);
	close(fds[N3]);
	close(go_pipe[0]);
	close(go_pipe[1]);
}

static void closing_a_lock_publishes_what_another_descriptor_wrote_under_it(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "writeback_idle=0");
	struct waiter w;
	int fds[3];
	struct stat st;
	open_on_each_node(c, "f", fds);
	int lock = open(path("%s/f", c->nodes[N1].mount), O_RDONLY);
	assert_int_equal(try_flock(lock, LOCK_EX), 0);
	assert_int_equal(pwrite(fds[N1], "x", 1, 99), 1);
	waiter_start(&w, fds[N2], WITH_FLOCK);
	assert_int_equal(close(lock), 0);
	waiter_join(&w);
	assert_int_equal(w.result, 0);
	assert_int_equal(fstat(fds[N2], &st), 0);
	assert_int_equal(st.st_size, 100);
	for (int i = 0; i < 3; i++)
		close(fds[i]);
}

/* The first round has a buffered write, and the second a buffered truncation. */
static void retrying_fsync_does_not_commit_writes_of_a_lost_lock(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "writeback_idle=0,lock_ttl=1h");
	const char *f = path("%s/f", c->nodes[N1].mount);
	assert_int_equal(file_write(f, "old"), 0);
	for (int cuts = 0; cuts < 2; cuts++) {
		int fd = open_on(c, N1, "f", O_RDWR);
		assert_int_equal(try_flock(fd, LOCK_EX), 0);
		assert_int_equal(cuts ? ftruncate(fd, 1) : pwrite(fd, "new", 3, 0), cuts ? 0 : 3);
		revoke_lock_lease(c);
		for (int i = 0; i < 2; i++)
			assert_int_equal(fsync(fd) == 0 ? 0 : -errno, -EIO);
		assert_int_equal(close(fd) == 0 ? 0 : -errno, -EIO);
		/* This mount shows the refused data until RELEASE says that no duplicate descriptor
		 * is left. */
		cluster_settle(c);
		assert_true(file_is(f, "old"));
		assert_int_equal(xattr_number(f, "user.tallyfs.version"), 1);
	}
}

static void a_file_can_be_written_again_after_its_lock_was_lost(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "writeback_idle=0,lock_ttl=1h");
	const char *f = path("%s/f", c->nodes[N1].mount);
	assert_int_equal(file_write(f, "old"), 0);
	int fd = open_on(c, N1, "f", O_RDWR);
	assert_int_equal(try_flock(fd, LOCK_EX), 0);
	assert_int_equal(pwrite(fd, "new", 3, 0), 3);
	revoke_lock_lease(c);
	assert_int_equal(try_flock(fd, LOCK_UN), -EIO);
	assert_int_equal(close(fd) == 0 ? 0 : -errno, -EIO);
	assert_true(file_is(f, "old"));
	assert_int_equal(file_write(f, "next"), 0);
	assert_true(file_is(f, "next"));
}

/* The read gives the new version an inode, and the lock then switches a second inode to it. The
 * close of a duplicate makes the last close a held save. */
static void a_save_under_a_lock_is_visible_through_a_second_inode(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	const char *here = path("%s/f", c->nodes[N1].mount),
		   *there = path("%s/f", c->nodes[N2].mount);
	assert_int_equal(file_write(here, "old"), 0);
	for (int i = 0; i < 20; i++) {
		int fd = open_on(c, N1, "f", O_RDWR);
		assert_int_equal(file_write(there, "two"), 0);
		assert_true(file_is(here, "two"));
		assert_int_equal(try_flock(fd, LOCK_EX) || close(dup(fd)), 0);
		assert_int_equal(pwrite(fd, "new", 3, 0), 3);
		assert_int_equal(close(fd), 0);
		assert_true(file_is(here, "new"));
	}
}

struct election {
	const struct cluster *cluster;
	bool over[3];
	int winner;
};

/* Returns true if all nodes read the same winner from the file, and that winner still runs. */
static bool winner_is_known(void *ctx)
{
	struct election *e = ctx;
	for (e->winner = 0; e->winner < 3; e->winner++) {
		bool known = !e->over[e->winner];
		for (int i = 0; i < 3 && known; i++)
			known = file_is(path("%s/primary", e->cluster->nodes[i].mount),
					formatted("%d\n", e->winner));
		if (known)
			return true;
	}
	return false;
}

/* Three nodes run flock(1) on one file, and the winner writes its number there. Each turn kills the
 * winner, and the others must not have run until then. With -F, the winner is a single process. */
static void an_election_with_flock_has_one_winner_and_then_the_next(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	struct election e = {.cluster = c};
	int pids[3], status;
	for (int i = 0; i < 3; i++) {
		const char *file = path("%s/primary", c->nodes[i].mount);
		const char *script = formatted("echo won; echo %d > %s && exec sleep 600", i, file);
		const char *const argv[] = {"flock", "-F", file, "sh", "-c", script, NULL};
		pids[i] = run_spawn(argv, path("%s/candidate%d", c->dir, i));
		assert_true(pids[i] > 0);
	}
	for (int turn = 0; turn < 3; turn++) {
		assert_true(wait_until(winner_is_known, &e, CLUSTER_WAIT_MS));
		e.over[e.winner] = true;
		for (int i = 0; i < 3; i++)
			assert_true(e.over[i] || file_is(path("%s/candidate%d", c->dir, i), ""));
		assert_int_equal(kill(pids[e.winner], SIGTERM), 0);
		assert_true(await_child_exit(pids[e.winner], CLUSTER_WAIT_MS, &status));
	}
}

#define CLUSTER_TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

/* A child locks and writes on N1, and kills itself. Right after waitpid(2), the lock must be free
 * without a wait, on each node in turn. */
static void a_killed_process_has_no_fcntl_lock_once_it_has_exited(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=30s");
	int fds[3], status;
	open_on_each_node(c, "f", fds);
	for (int i = 0; i < 12; i++) {
		pid_t child = fork();
		if (child == 0) {
			if (lock_range(fds[N1], F_SETLK, F_WRLCK, /*start=*/0, /*size=*/0) == 0 &&
			    write(fds[N1], "x", 1) == 1)
				kill(getpid(), SIGKILL);
			_exit(1);
		}
		assert_int_equal(waitpid(child, &status, 0), child);
		assert_true(WIFSIGNALED(status));
		assert_int_equal(lock_range(fds[i % 3], F_SETLK, F_WRLCK, /*start=*/0, /*size=*/0),
				 0);
		assert_int_equal(lock_range(fds[i % 3], F_SETLK, F_UNLCK, /*start=*/0, /*size=*/0),
				 0);
	}
	close_all(fds);
}

/* Returns whether the waiter is blocked in flock(2), or has returned from it. */
static bool has_asked(void *ctx)
{
	struct waiter *w = ctx;
	char call[256];

	return w->order ||
	       (file_read(path("/proc/self/task/%d/syscall", w->tid), call, sizeof(call)) > 0 &&
		strtol(call, NULL, 10) == SYS_flock);
}

/* The first request is granted after its timeout, and the mount then releases that lock. That
 * release must not take away the lock of the second request. */
static void a_lock_that_is_requested_again_after_a_timeout_is_kept(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "election=2s,timeout=1s,lock_ttl=60s");
	int fds[3], here = cluster_leader(c), there = (here + 1) % 3, third = (here + 2) % 3;
	struct waiter again;
	open_on_each_node(c, "f", fds);
	/* Another lock keeps the mount's lock lease alive. */
	int other = open_on(c, here, "g", O_RDWR | O_CREAT);
	assert_int_equal(try_flock(other, LOCK_EX), 0);
	node_pause(c, there);
	node_pause(c, third);
	assert_int_equal(try_flock(fds[here], LOCK_EX), -ETIMEDOUT);
	waiter_start(&again, fds[here], WITH_FLOCK);
	assert_true(wait_until(has_asked, &again, CLUSTER_WAIT_MS));
	node_resume(c, there);
	node_resume(c, third);
	waiter_join(&again);
	cluster_settle(c);
	if (again.result == -ETIMEDOUT)
		again.result = try_flock(fds[here], LOCK_EX);
	assert_int_equal(again.result, 0);
	assert_int_equal(try_flock(fds[there], LOCK_EX | LOCK_NB), -EWOULDBLOCK);
	close(other);
	close_all(fds);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		CLUSTER_TEST(flock_allows_one_writer_or_many_readers_across_nodes),
		CLUSTER_TEST(fcntl_byte_ranges_conflict_across_nodes),
		CLUSTER_TEST(a_deadlock_across_nodes_gives_edeadlk),
		CLUSTER_TEST(a_cycle_of_ofd_locks_gives_no_edeadlk),
		CLUSTER_TEST(lock_waiters_are_served_in_fifo_order),
		CLUSTER_TEST(a_waiter_can_be_interrupted),
		CLUSTER_TEST(a_lock_that_is_requested_again_after_a_timeout_is_kept),
		CLUSTER_TEST(flock_command_is_a_mutex_across_nodes),
		CLUSTER_TEST(flock_command_is_a_mutex_on_serial_mounts),
		CLUSTER_TEST(concurrent_creators_of_a_lock_file_all_succeed),
		CLUSTER_TEST(a_lock_refreshes_an_open_descriptor_on_a_serial_mount),
		CLUSTER_TEST(a_clean_shutdown_releases_locks_immediately),
		CLUSTER_TEST(a_dead_holders_lock_is_released_after_lock_ttl),
		CLUSTER_TEST(writes_of_a_holder_whose_lock_expired_fail_with_eio),
		CLUSTER_TEST(a_truncation_before_flock_does_not_erase_a_later_put),
		CLUSTER_TEST(flock_merges_buffered_writes_with_the_newest_version),
		CLUSTER_TEST(a_failed_writeback_does_not_block_other_files),
		CLUSTER_TEST(the_next_holder_sees_writes_made_before_the_last_close),
		CLUSTER_TEST(closing_a_lock_publishes_what_another_descriptor_wrote_under_it),
		CLUSTER_TEST(retrying_fsync_does_not_commit_writes_of_a_lost_lock),
		CLUSTER_TEST(a_file_can_be_written_again_after_its_lock_was_lost),
		CLUSTER_TEST(a_save_under_a_lock_is_visible_through_a_second_inode),
		CLUSTER_TEST(a_killed_process_has_no_fcntl_lock_once_it_has_exited),
		CLUSTER_TEST(an_election_with_flock_has_one_winner_and_then_the_next),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
