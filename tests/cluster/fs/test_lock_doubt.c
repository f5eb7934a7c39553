/* Tests that only the cluster ends a lock, and only if another machine wants it.
 *
 * The outages of the first two tests last 4 seconds. LOCK_OUTAGE_SECONDS sets another length, and
 * also selects the default mount options. */
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define FAST "publish_idle=0,heartbeat=40ms,election=200ms"
#define DROPPED " is dropped, because "
#define USER 1234

/* Makes a file that holds "old", and opens it on the victim. */
static int old_file(const char *name)
{
	assert_int_equal(file_write(on_other(name), "old"), 0);
	assert_int_equal(chmod(on_other(name), 0666), 0);
	cluster_settle(victim.cluster);
	return must_open(on_victim(name), O_RDWR);
}

static int locked_file(const char *name)
{
	int fd = old_file(name);

	assert_int_equal(errno_of(flock(fd, LOCK_EX)), 0);
	return fd;
}

static int lock_range(int fd, short type)
{
	return errno_of(fcntl(fd, F_SETLK, &(struct flock){.l_type = type}));
}

static int take_lock(int fd)
{
	return errno_of(flock(fd, LOCK_EX));
}

static bool is_free(void *fd)
{
	return flock(*(int *)fd, LOCK_EX | LOCK_NB) == 0;
}

/* The leases are those that the second node knows. */
static const char *leases(void)
{
	return victim_shell(1 % victim.cluster->count, "$ctl --timeout 30s lease list | sed 1d");
}

static bool a_lease_is_expired(void *ctx)
{
	(void)ctx;
	return strstr(leases(), "expired") != NULL;
}

static bool no_lease_is_left(void *ctx)
{
	(void)ctx;
	return !*leases();
}

static bool is_answered(void *fd)
{
	return errno_of(fsync(*(int *)fd)) != -ETIMEDOUT;
}

/* Waits until the victim has reached the cluster. Returns what it then says of the lock. */
static int ask(int fd)
{
	assert_true(wait_until(is_answered, &fd, CLUSTER_WAIT_MS));
	return errno_of(fsync(fd));
}

/* The victim must still have the lock of "f". */
static void expect_held(int fd)
{
	assert_int_equal(ask(fd), 0);
	int rival = must_open(on_other("f"), O_RDONLY);
	assert_int_equal(errno_of(flock(rival, LOCK_EX | LOCK_NB)), -EWOULDBLOCK);
	close(rival);
	assert_int_equal(pwrite(fd, "new", 3, 0), 3);
	assert_int_equal(errno_of(close(fd)), 0);
	assert_true(file_is(on_other("f"), "new"));
	assert_int_equal(victim_logged("has lost its lock"), 0);
}

/* --- Outages --- */

/* The time that passes is the fault itself. */
static void let_outage_last(unsigned seconds)
{
	nanosleep(&(struct timespec){.tv_sec = seconds}, NULL);
}

/* Starts the cluster, and returns the seconds that its outage must last. */
static unsigned up_for_outage(void)
{
	const char *given = getenv("LOCK_OUTAGE_SECONDS");

	victim_up_on_hosts(given ? "" : FAST ",lock_ttl=2s", given ? "" : "timeout=2s");
	return given ? (unsigned)strtoul(given, NULL, 10) : 4;
}

static void a_holder_keeps_its_lock_without_a_majority(void **state)
{
	(void)state;
	unsigned seconds = up_for_outage();
	int fd = locked_file("f");
	for (int i = 0; i < 3; i++)
		victim_link(i, false);
	let_outage_last(seconds);
	assert_int_equal(errno_of(fsync(fd)), -ETIMEDOUT);
	for (int i = 0; i < 3; i++)
		victim_link(i, true);
	assert_int_equal(ask(fd), 0);
	cluster_settle(victim.cluster);
	expect_held(fd);
	note("the lock has outlasted %u s without a majority", seconds);
}

static void a_holder_that_is_cut_off_is_in_doubt_and_keeps_its_lock(void **state)
{
	(void)state;
	unsigned seconds = up_for_outage();
	int clean = locked_file("f"), dirty = locked_file("dirty"), late = old_file("late");
	victim_link(0, false);
	let_outage_last(seconds);
	assert_true(wait_until(a_lease_is_expired, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(write_text(dirty, "new"), 0);
	assert_int_equal(errno_of(fsync(clean)), -ETIMEDOUT);
	assert_int_equal(errno_of(fsync(dirty)), -ETIMEDOUT);
	assert_int_equal(errno_of(flock(late, LOCK_EX | LOCK_NB)), -ETIMEDOUT);
	victim_link(0, true);
	expect_held(clean);
	assert_int_equal(errno_of(close(dirty)), 0);
	assert_true(file_is(on_other("dirty"), "new"));
	assert_int_equal(take_lock(late), 0);
	close(late);
	assert_int_equal(victim_logged(DROPPED), 0);
	note("the lock has outlasted %u s of being cut off", seconds);
}

/* Returns how often the threads of the victim's daemon have left a processor, read or written. A
 * thread that spins keeps its processor, but each command wakes the store through an eventfd. */
static long wake_ups(void)
{
	const char *sum = "awk '/ctxt_switches|^sysc/ { n += $2 } END { print n }'";
	const char *proc = path("/proc/%d", victim.cluster->nodes[0].pid);

	return strtol(victim_shell(0, path("cat %s/task/*/status %s/io | %s", proc, proc, sum)),
		      NULL, 10);
}

/* Waits for a lock, and returns the first byte that the file has then. */
static int first_byte_under_flock(int fd)
{
	char byte;

	return flock(fd, LOCK_EX) == 0 && pread(fd, &byte, 1, 0) == 1 ? byte : -errno;
}

static int first_byte_under_fcntl(int fd)
{
	struct flock all = {.l_type = F_WRLCK};
	char byte;

	return fcntl(fd, F_SETLKW, &all) == 0 && pread(fd, &byte, 1, 0) == 1 ? byte : -errno;
}

static struct blocked_call *begin(int (*function)(int), int fd)
{
	return blocked_begin(
		(struct blocked_call){CALL_FUNCTION, .function = function, .flags = fd});
}

static bool has_returned(void *call)
{
	return ((struct blocked_call *)call)->returned;
}

static int result_of(struct blocked_call *call)
{
	if (!wait_until(has_returned, call, CLUSTER_WAIT_MS))
		cluster_fail("a waiter never gets its lock");
	return blocked_end(call);
}

/* The lease can't expire here, so only the unlocks can end the waits. */
static void an_unlock_that_timed_out_takes_effect_later_and_after_its_bytes(void **state)
{
	const char *names[] = {"clean", "dirty", "released", "closed"};
	struct blocked_call *waiters[4];
	int held[4], next[4];

	(void)state;
	victim_up_on_hosts(FAST ",lock_ttl=1h", "timeout=2s");
	for (int i = 0; i < 4; i++) {
		held[i] = old_file(names[i]);
		assert_int_equal(i < 3 ? take_lock(held[i]) : lock_range(held[i], F_WRLCK), 0);
		next[i] = must_open(on_other(names[i]), O_RDWR);
		waiters[i] =
			begin(i < 3 ? first_byte_under_flock : first_byte_under_fcntl, next[i]);
	}
	victim_link(0, false);
	assert_int_equal(write_text(held[1], "new") || write_text(held[3], "new"), 0);
	assert_int_equal(errno_of(close(held[3])), -ETIMEDOUT);
	assert_int_equal(errno_of(flock(held[0], LOCK_UN)), 0);
	assert_int_equal(errno_of(flock(held[1], LOCK_UN)), 0);
	assert_int_equal(errno_of(close(held[2])), 0);
	/* Commands fail at once by now. A retry without a pause would wake threads all the time. */
	long before = wake_ups();
	double began = now_seconds();
	let_outage_last(1);
	long rate = (long)((double)(wake_ups() - before) / (now_seconds() - began));
	note("%ld wake-ups a second with four unlocks to retry", rate);
	assert_in_range(rate, 1, 2000);
	victim_link(0, true);
	assert_int_equal(result_of(waiters[0]), 'o');
	assert_int_equal(result_of(waiters[1]), 'n');
	assert_int_equal(result_of(waiters[2]), 'o');
	/* A close that has timed out may lose its bytes. They must not arrive after the unlock. */
	int seen = result_of(waiters[3]);
	assert_int_equal(close(held[0]) || close(held[1]), 0);
	assert_true(file_is(on_victim("closed"), seen == 'n' ? "new" : "old"));
	assert_true(file_is(on_other("closed"), seen == 'n' ? "new" : "old"));
	for (int i = 0; i < 4; i++)
		close(next[i]);
}

/* --- Waiters --- */

/* Requests never overtake each other, so a shared lock is refused while the victim is queued. */
static bool is_queued(void *probe)
{
	int fd = *(int *)probe;

	return flock(fd, LOCK_SH | LOCK_NB) < 0 || flock(fd, LOCK_UN) < 0;
}

static bool has_left_the_queue(void *probe)
{
	return !is_queued(probe);
}

static void a_waiter_outlasts_an_outage_of_its_machine(void **state)
{
	(void)state;
	victim_up(3, FAST ",lock_ttl=2s,timeout=30s");
	for (int has_other = 0; has_other < 2; has_other++) {
		const char *name = path("wanted%d", has_other);
		int fd = old_file(name), holder = must_open(on_other(name), O_RDWR);
		int other = has_other ? locked_file("f") : -1;
		int probe = must_open(on_other(name), O_RDONLY);
		assert_int_equal(errno_of(flock(holder, LOCK_SH)), 0);
		struct blocked_call *waiter = begin(first_byte_under_flock, fd);
		assert_true(wait_until(is_queued, &probe, CLUSTER_WAIT_MS));
		node_stop(victim.cluster, 0);
		assert_true(wait_until(has_left_the_queue, &probe, CLUSTER_WAIT_MS));
		node_continue(victim.cluster, 0);
		assert_true(wait_until(is_queued, &probe, CLUSTER_WAIT_MS));
		assert_int_equal(write_text(holder, "new") || close(holder), 0);
		assert_int_equal(result_of(waiter), 'n');
		close(fd);
		close(probe);
		if (has_other)
			expect_held(other);
	}
}

static struct blocked_call *standby;

static bool is_queued_or_has_returned(void *probe)
{
	return standby->returned || is_queued(probe);
}

/* The large files make the victim apply the grant long before the end of its lease. */
static void a_waiter_that_was_away_takes_no_grant_that_has_ended(void **state)
{
	static char filler[100000];

	(void)state;
	victim_up(3, FAST ",lock_ttl=2s,timeout=30s");
	int fd = old_file("f"), holder = must_open(on_other("f"), O_RDWR);
	int probe = must_open(on_other("f"), O_RDONLY);
	assert_int_equal(errno_of(flock(holder, LOCK_SH)), 0);
	standby = begin(first_byte_under_flock, fd);
	assert_true(wait_until(is_queued, &probe, CLUSTER_WAIT_MS));
	node_stop(victim.cluster, 0);
	assert_int_equal(errno_of(flock(holder, LOCK_UN)), 0);
	for (int i = 0; i < 40; i++)
		assert_int_equal(file_put(on_other("large"), O_TRUNC, filler, sizeof(filler)), 0);
	assert_int_equal(errno_of(flock(holder, LOCK_SH)), 0);
	node_continue(victim.cluster, 0);
	assert_true(wait_until(is_queued_or_has_returned, &probe, CLUSTER_WAIT_MS));
	assert_int_equal(write_text(holder, "new") || close(holder), 0);
	assert_int_equal(result_of(standby), 'n');
	close(fd);
	close(probe);
}

/* --- What ends an expired lease. Each function asks on the second node. --- */

static int by_request(int fd)
{
	return lock_range(fd, F_WRLCK);
}

static int by_waiting(int fd)
{
	return errno_of(fcntl(fd, F_SETLKW, &(struct flock){.l_type = F_WRLCK}));
}

static int by_getlk(int fd)
{
	struct flock found = {.l_type = F_WRLCK};

	return fcntl(fd, F_GETLK, &found) < 0 ? -errno : found.l_type == F_UNLCK ? 0 : -EAGAIN;
}

static int by_mapping(int fd)
{
	int again = open(path("/proc/self/fd/%d", fd), O_RDWR | O_CLOEXEC);
	void *map = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, again, 0);
	int error = map == MAP_FAILED ? -errno : munmap(map, 3);

	close(again);
	return error;
}

static void each_way_of_asking_ends_an_expired_lease_even_without_privileges(void **state)
{
	int (*const ways[])(int) = {by_request, by_waiting, by_getlk, by_mapping};

	(void)state;
	victim_up(3, FAST ",timeout=30s");
	victim_restart("lock_ttl=1s");
	for (int i = 0; i < 4; i++) {
		const char *name = path("f%d", i);
		int fd = old_file(name), rival = must_open(on_other(name), O_RDWR);
		/* A page that changes under a read lock makes the file shared memory. */
		char *map = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
		assert_int_equal(lock_range(fd, F_WRLCK), 0);
		map[0] = 'O';
		assert_int_equal(lock_range(fd, F_RDLCK), 0);
		node_stop(victim.cluster, 0);
		if (ways[i] != by_waiting)
			assert_true(wait_until(a_lease_is_expired, NULL, CLUSTER_WAIT_MS));
		setfsuid(USER);
		int result = ways[i](rival);
		setfsuid(0);
		node_continue(victim.cluster, 0);
		assert_int_equal(result, 0);
		assert_int_equal(ask(fd), -EIO);
		munmap(map, 3);
		close(fd);
		close(rival);
	}
}

/* --- Restarts --- */

/* The first daemon leaves the lock of a closed file in the cluster. */
static void restart_while_cut_off(const char *options, bool crashes)
{
	victim_up_on_hosts(FAST ",lock_ttl=2s", path("timeout=2s,%s", options));
	int fd = locked_file("f"), left = locked_file("left");
	/* The store commits lazily, and a crash would set it back to before the locks. */
	victim_restart(path("timeout=2s,%s", options));
	int rival = must_open(on_other("left"), O_RDONLY);
	victim_link(0, false);
	assert_int_equal(errno_of(close(left)), 0);
	if (crashes)
		victim_kill();
	else
		assert_int_equal(node_end(victim.cluster, 0), 0);
	victim_start();
	assert_true(wait_until(a_lease_is_expired, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(errno_of(fsync(fd)), -ETIMEDOUT);
	victim_link(0, true);
	assert_int_equal(ask(fd), 0);
	assert_true(wait_until(is_free, &rival, CLUSTER_WAIT_MS));
	close(rival);
	expect_held(fd);
}

static void a_restart_while_cut_off_keeps_the_lock(void **state)
{
	(void)state;
	restart_while_cut_off("keep_mount=30s", false);
}

static void a_serial_mount_keeps_the_lock_through_a_crash_while_cut_off(void **state)
{
	(void)state;
	restart_while_cut_off("keep_mount=2s,consistency=serial", true);
}

/* The next daemon's store lacks the newest lock, and can't learn of it without the cluster. */
static void a_lock_from_just_before_a_crash_does_not_outlast_its_file(void **state)
{
	const char *options = "timeout=2s,keep_mount=2s,consistency=serial";

	(void)state;
	victim_up_on_hosts(FAST ",lock_ttl=2s", options);
	int fd = locked_file("f"), newest = old_file("newest");
	int rival = must_open(on_other("newest"), O_RDONLY);
	victim_restart(options);
	assert_int_equal(take_lock(newest), 0);
	victim_kill();
	victim_link(0, false);
	victim_start();
	close(newest);
	victim_link(0, true);
	ask(fd);
	assert_true(wait_until(is_free, &rival, CLUSTER_WAIT_MS));
	close(rival);
	close(fd);
}

/* --- Idle leases --- */

static void an_idle_lease_is_revoked_but_fails_no_save(void **state)
{
	(void)state;
	victim_up(3, FAST ",lock_ttl=1s,timeout=1s");
	int lock = locked_file("lock"), pending = old_file("pending");
	close(old_file("held"));
	int held = must_open(on_victim("held"), O_WRONLY | O_TRUNC);
	assert_int_equal(close(dup(held)), 0);
	assert_int_equal(write_text(pending, "new") || write_text(held, "new"), 0);
	assert_int_equal(close(dup(held)) || close(lock), 0);
	/* The cluster has stored the held save with the lease, so that lease is not idle yet. */
	assert_false(wait_until(no_lease_is_left, NULL, 2000));
	assert_true(file_is(on_other("held"), "old"));
	assert_int_equal(errno_of(close(held)), 0);
	assert_true(wait_until(no_lease_is_left, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(errno_of(close(pending)), 0);
	assert_true(file_is(on_other("held"), "new") && file_is(on_other("pending"), "new"));
	assert_int_equal(victim_logged(DROPPED), 0);
}

#define TEST(body) cmocka_unit_test_teardown(body, victim_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_holder_keeps_its_lock_without_a_majority),
		TEST(a_holder_that_is_cut_off_is_in_doubt_and_keeps_its_lock),
		TEST(an_unlock_that_timed_out_takes_effect_later_and_after_its_bytes),
		TEST(a_waiter_outlasts_an_outage_of_its_machine),
		TEST(a_waiter_that_was_away_takes_no_grant_that_has_ended),
		TEST(each_way_of_asking_ends_an_expired_lease_even_without_privileges),
		TEST(a_restart_while_cut_off_keeps_the_lock),
		TEST(a_serial_mount_keeps_the_lock_through_a_crash_while_cut_off),
		TEST(a_lock_from_just_before_a_crash_does_not_outlast_its_file),
		TEST(an_idle_lease_is_revoked_but_fails_no_save),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
