/* Tests that only the cluster ends a lock, and only if another machine wants it.
 *
 * The outages of the first two tests last 4 seconds. LOCK_OUTAGE_SECONDS sets another length, and
 * also selects the default mount options.
 *
 * All locks of a mount belong to one lease, which expires after lock_ttl= without a renewal. An
 * expired lease keeps its locks until another machine asks for one. The holder is the "victim"
 * (victim.h). victim_up_on_hosts() starts three nodes in network namespaces, so that victim_link()
 * can cut one off; its second argument has options for the victim alone. fsync(2) tells whether a
 * lock is still held: it gives 0, EIO if the lock is lost, or ETIMEDOUT. */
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

enum restart_cause { BY_STOP, BY_CRASH };
enum { VICTIM, OTHER }; /* the nodes of victim_path() and other_node_path() */

/* No timer publishes an open file, and elections are quick. */
#define FAST "writeback_idle=0,heartbeat=40ms,election=200ms"
/* The daemon logs these words when it discards written data. */
#define DROPPED " is dropped, because "
#define USER 1234

/* Makes a file that holds "old", and opens it on the victim. */
static int old_file(const char *name)
{
	assert_int_equal(file_write(other_node_path(name), "old"), 0);
	assert_int_equal(chmod(other_node_path(name), 0666), 0);
	cluster_settle(victim.cluster);
	return must_open(victim_path(name), O_RDWR);
}

static int locked_file(const char *name)
{
	int fd = old_file(name);

	assert_int_equal(negative_errno(flock(fd, LOCK_EX)), 0);
	return fd;
}

/* Takes an fcntl(2) lock of the whole file without waiting. Returns 0 or a negative errno. */
static int lock_range(int fd, short type)
{
	return negative_errno(fcntl(fd, F_SETLK, &(struct flock){.l_type = type}));
}

static int take_lock(int fd)
{
	return negative_errno(flock(fd, LOCK_EX));
}

static bool is_free(void *fd)
{
	return flock(*(int *)fd, LOCK_EX | LOCK_NB) == 0;
}

/* Returns the lines of `tallyctl lease list` on the second node, without the heading. */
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
	return negative_errno(fsync(*(int *)fd)) != -ETIMEDOUT;
}

/* Waits until the victim has reached the cluster. Returns what it then says of the lock. */
static int fsync_when_connected(int fd)
{
	assert_true(wait_until(is_answered, &fd, CLUSTER_WAIT_MS));
	return negative_errno(fsync(fd));
}

/* The victim must still have the lock of "f". The other node is refused, and a write under the lock
 * is published. Closes `fd`. */
static void assert_held(int fd)
{
	assert_int_equal(fsync_when_connected(fd), 0);
	int rival = must_open(other_node_path("f"), O_RDONLY);
	assert_int_equal(negative_errno(flock(rival, LOCK_EX | LOCK_NB)), -EWOULDBLOCK);
	close(rival);
	assert_int_equal(pwrite(fd, "new", 3, 0), 3);
	assert_int_equal(negative_errno(close(fd)), 0);
	assert_true(file_is(other_node_path("f"), "new"));
	assert_int_equal(victim_log_count("has lost its lock"), 0);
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
		victim_link(i, LINK_DOWN);
	let_outage_last(seconds);
	assert_int_equal(negative_errno(fsync(fd)), -ETIMEDOUT);
	for (int i = 0; i < 3; i++)
		victim_link(i, LINK_UP);
	assert_int_equal(fsync_when_connected(fd), 0);
	cluster_settle(victim.cluster);
	assert_held(fd);
	note("the lock has outlasted %u s without a majority", seconds);
}

/* The victim is cut off until its lease has expired, but nobody asks for its files. Afterwards it
 * has both locks, and the write that it made meanwhile is published. */
static void a_partitioned_holder_times_out_but_keeps_an_uncontended_lock(void **state)
{
	(void)state;
	unsigned seconds = up_for_outage();
	int clean = locked_file("f"), dirty = locked_file("dirty"), late = old_file("late");
	victim_link(VICTIM, LINK_DOWN);
	let_outage_last(seconds);
	assert_true(wait_until(a_lease_is_expired, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(write_text(dirty, "new"), 0);
	assert_int_equal(negative_errno(fsync(clean)), -ETIMEDOUT);
	assert_int_equal(negative_errno(fsync(dirty)), -ETIMEDOUT);
	assert_int_equal(negative_errno(flock(late, LOCK_EX | LOCK_NB)), -ETIMEDOUT);
	victim_link(VICTIM, LINK_UP);
	assert_held(clean);
	assert_int_equal(negative_errno(close(dirty)), 0);
	assert_true(file_is(other_node_path("dirty"), "new"));
	assert_int_equal(take_lock(late), 0);
	close(late);
	assert_int_equal(victim_log_count(DROPPED), 0);
	note("the lock has outlasted %u s of being cut off", seconds);
}

/* Returns how often the threads of the victim's daemon have left a processor, read or written. A
 * thread that spins keeps its processor, but each command wakes the store through an eventfd. */
static long wake_ups(void)
{
	const char *sum = "awk '/ctxt_switches|^sysc/ { n += $2 } END { print n }'";
	const char *proc = path("/proc/%d", victim.cluster->nodes[0].pid);

	return strtol(
		victim_shell(VICTIM, formatted("cat %s/task/*/status %s/io | %s", proc, proc, sum)),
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

static struct blocked_call *call_in_thread(int (*function)(int), int fd)
{
	return blocked_call_start(
		(struct blocked_call){CALL_FUNCTION, .function = function, .flags = fd});
}

static bool has_returned(void *call)
{
	return ((struct blocked_call *)call)->returned;
}

/* Waits for the call in its thread, and returns its result. */
static int result_of(struct blocked_call *call)
{
	if (!wait_until(has_returned, call, CLUSTER_WAIT_MS))
		cluster_fail("a waiter never gets its lock");
	return blocked_call_join(call);
}

/* The victim is cut off, and releases four locks that the other node waits for: by an unlock or a
 * close, each with and without a write. The lease can't expire here, so only the unlocks can end
 * the waits. Each waiter returns the first byte that it reads under the lock: 'o' of "old" or 'n'
 * of "new". */
static void an_unlock_during_a_partition_is_applied_after_its_writes(void **state)
{
	const char *names[] = {"clean", "dirty", "released", "closed"};
	struct blocked_call *waiters[4];
	int held[4], next[4];

	(void)state;
	victim_up_on_hosts(FAST ",lock_ttl=1h", "timeout=2s");
	for (int i = 0; i < 4; i++) {
		held[i] = old_file(names[i]);
		assert_int_equal(i < 3 ? take_lock(held[i]) : lock_range(held[i], F_WRLCK), 0);
		next[i] = must_open(other_node_path(names[i]), O_RDWR);
		waiters[i] = call_in_thread(i < 3 ? first_byte_under_flock : first_byte_under_fcntl,
					    next[i]);
	}
	victim_link(VICTIM, LINK_DOWN);
	assert_int_equal(write_text(held[1], "new") || write_text(held[3], "new"), 0);
	assert_int_equal(negative_errno(close(held[3])), -ETIMEDOUT);
	assert_int_equal(negative_errno(flock(held[0], LOCK_UN)), 0);
	assert_int_equal(negative_errno(flock(held[1], LOCK_UN)), 0);
	assert_int_equal(negative_errno(close(held[2])), 0);
	/* Commands fail at once by now. A retry without a pause would wake threads all the time. */
	long before = wake_ups();
	double began = now_seconds();
	let_outage_last(/*seconds=*/1);
	long rate = (long)((double)(wake_ups() - before) / (now_seconds() - began));
	note("%ld wake-ups a second with four unlocks to retry", rate);
	assert_in_range(rate, 1, 2000);
	victim_link(VICTIM, LINK_UP);
	assert_int_equal(result_of(waiters[0]), 'o');
	assert_int_equal(result_of(waiters[1]), 'n');
	assert_int_equal(result_of(waiters[2]), 'o');
	/* A close that has timed out may lose its bytes. They must not arrive after the unlock. */
	int seen = result_of(waiters[3]);
	assert_int_equal(close(held[0]) || close(held[1]), 0);
	assert_true(file_is(victim_path("closed"), seen == 'n' ? "new" : "old"));
	assert_true(file_is(other_node_path("closed"), seen == 'n' ? "new" : "old"));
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

/* The victim waits for a lock, and is paused until its lease expires, which removes it from the
 * queue. In the second round it also holds another lock, which it must keep. The waiter must get
 * the lock after the holder's write, and so read the 'n' of "new". */
static void a_lock_waiter_queues_again_after_its_daemon_was_paused(void **state)
{
	(void)state;
	victim_cluster_up(3, FAST ",lock_ttl=2s,timeout=30s");
	for (int has_other = 0; has_other < 2; has_other++) {
		const char *name = path("wanted%d", has_other);
		int fd = old_file(name), holder = must_open(other_node_path(name), O_RDWR);
		int other = has_other ? locked_file("f") : -1;
		int probe = must_open(other_node_path(name), O_RDONLY);
		assert_int_equal(negative_errno(flock(holder, LOCK_SH)), 0);
		struct blocked_call *waiter = call_in_thread(first_byte_under_flock, fd);
		assert_true(wait_until(is_queued, &probe, CLUSTER_WAIT_MS));
		node_pause(victim.cluster, VICTIM);
		assert_true(wait_until(has_left_the_queue, &probe, CLUSTER_WAIT_MS));
		node_resume(victim.cluster, VICTIM);
		assert_true(wait_until(is_queued, &probe, CLUSTER_WAIT_MS));
		assert_int_equal(write_text(holder, "new") || close(holder), 0);
		assert_int_equal(result_of(waiter), 'n');
		close(fd);
		close(probe);
		if (has_other)
			assert_held(other);
	}
}

static struct blocked_call *standby;

static bool is_queued_or_has_returned(void *probe)
{
	return standby->returned || is_queued(probe);
}

/* The paused victim is granted the lock, and loses it again to the first holder when its lease
 * expires. The large files make the victim apply the grant long before the end of its lease. The
 * waiter must queue again, and so read the 'n' of "new". */
static void a_paused_waiter_ignores_a_grant_that_has_expired(void **state)
{
	static char filler[100000];

	(void)state;
	victim_cluster_up(3, FAST ",lock_ttl=2s,timeout=30s");
	int fd = old_file("f"), holder = must_open(other_node_path("f"), O_RDWR);
	int probe = must_open(other_node_path("f"), O_RDONLY);
	assert_int_equal(negative_errno(flock(holder, LOCK_SH)), 0);
	standby = call_in_thread(first_byte_under_flock, fd);
	assert_true(wait_until(is_queued, &probe, CLUSTER_WAIT_MS));
	node_pause(victim.cluster, VICTIM);
	assert_int_equal(negative_errno(flock(holder, LOCK_UN)), 0);
	for (int i = 0; i < 40; i++)
		assert_int_equal(
			file_put(other_node_path("large"), O_TRUNC, filler, sizeof(filler)), 0);
	assert_int_equal(negative_errno(flock(holder, LOCK_SH)), 0);
	node_resume(victim.cluster, VICTIM);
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
	return negative_errno(fcntl(fd, F_SETLKW, &(struct flock){.l_type = F_WRLCK}));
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

/* The holder's daemon is paused beyond lock_ttl=. A user on the other node then asks for the file
 * in one of four ways. That succeeds, and the holder gets EIO. */
static void any_users_conflicting_request_revokes_an_expired_lock(void **state)
{
	int (*const ways[])(int) = {by_request, by_waiting, by_getlk, by_mapping};

	(void)state;
	victim_cluster_up(3, FAST ",timeout=30s");
	victim_restart("lock_ttl=1s");
	for (int i = 0; i < 4; i++) {
		const char *name = path("f%d", i);
		int fd = old_file(name), rival = must_open(other_node_path(name), O_RDWR);
		/* A page that changes under a read lock makes the file shared memory. */
		char *map = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
		assert_int_equal(lock_range(fd, F_WRLCK), 0);
		map[0] = 'O';
		assert_int_equal(lock_range(fd, F_RDLCK), 0);
		node_pause(victim.cluster, VICTIM);
		if (ways[i] != by_waiting)
			assert_true(wait_until(a_lease_is_expired, NULL, CLUSTER_WAIT_MS));
		setfsuid(USER);
		int result = ways[i](rival);
		setfsuid(0);
		node_resume(victim.cluster, VICTIM);
		assert_int_equal(result, 0);
		assert_int_equal(fsync_when_connected(fd), -EIO);
		munmap(map, 3);
		close(fd);
		close(rival);
	}
}

/* --- Restarts --- */

/* The victim locks two files, is cut off, closes "left", and restarts. So the first daemon leaves
 * the lock of a closed file in the cluster. Once connected, the next daemon must release that lock,
 * and keep the other. */
static void assert_lock_survives_partitioned_restart(const char *options, enum restart_cause cause)
{
	victim_up_on_hosts(FAST ",lock_ttl=2s", formatted("timeout=2s,%s", options));
	int fd = locked_file("f"), left = locked_file("left");
	/* The store commits lazily, and a crash would set it back to before the locks. */
	victim_restart(formatted("timeout=2s,%s", options));
	int rival = must_open(other_node_path("left"), O_RDONLY);
	victim_link(VICTIM, LINK_DOWN);
	assert_int_equal(negative_errno(close(left)), 0);
	if (cause == BY_CRASH)
		victim_kill();
	else
		assert_int_equal(node_terminate(victim.cluster, VICTIM), 0);
	victim_start();
	assert_true(wait_until(a_lease_is_expired, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(negative_errno(fsync(fd)), -ETIMEDOUT);
	victim_link(VICTIM, LINK_UP);
	assert_int_equal(fsync_when_connected(fd), 0);
	assert_true(wait_until(is_free, &rival, CLUSTER_WAIT_MS));
	close(rival);
	assert_held(fd);
}

static void a_restart_while_cut_off_keeps_the_lock(void **state)
{
	(void)state;
	assert_lock_survives_partitioned_restart("keep_mount=30s", BY_STOP);
}

static void a_serial_mount_keeps_the_lock_through_a_crash_while_cut_off(void **state)
{
	(void)state;
	assert_lock_survives_partitioned_restart("keep_mount=2s,consistency=serial", BY_CRASH);
}

/* The next daemon's store lacks the newest lock, and can't learn of it without the cluster. That
 * lock is closed while the victim is cut off, and must still become free afterwards. */
static void a_lock_taken_just_before_a_crash_is_released_by_close(void **state)
{
	const char *options = "timeout=2s,keep_mount=2s,consistency=serial";

	(void)state;
	victim_up_on_hosts(FAST ",lock_ttl=2s", options);
	int fd = locked_file("f"), newest = old_file("newest");
	int rival = must_open(other_node_path("newest"), O_RDONLY);
	victim_restart(options);
	assert_int_equal(take_lock(newest), 0);
	victim_kill();
	victim_link(VICTIM, LINK_DOWN);
	victim_start();
	close(newest);
	victim_link(VICTIM, LINK_UP);
	fsync_when_connected(fd);
	assert_true(wait_until(is_free, &rival, CLUSTER_WAIT_MS));
	close(rival);
	close(fd);
}

/* --- Idle leases --- */

/* A mount gives up its lock lease once it has no locks. Saves that began under a lock must still
 * succeed. */
static void an_idle_lease_is_revoked_but_fails_no_save(void **state)
{
	(void)state;
	victim_cluster_up(3, FAST ",lock_ttl=1s,timeout=1s");
	int lock = locked_file("lock"), pending = old_file("pending");
	close(old_file("held"));
	int held = must_open(victim_path("held"), O_WRONLY | O_TRUNC);
	assert_int_equal(close(dup(held)), 0);
	assert_int_equal(write_text(pending, "new") || write_text(held, "new"), 0);
	assert_int_equal(close(dup(held)) || close(lock), 0);
	/* The cluster has stored the held save with the lease, so that lease is not idle yet. */
	assert_false(wait_until(no_lease_is_left, NULL, /*limit_ms=*/2000));
	assert_true(file_is(other_node_path("held"), "old"));
	assert_int_equal(negative_errno(close(held)), 0);
	assert_true(wait_until(no_lease_is_left, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(negative_errno(close(pending)), 0);
	assert_true(file_is(other_node_path("held"), "new") &&
		    file_is(other_node_path("pending"), "new"));
	assert_int_equal(victim_log_count(DROPPED), 0);
}

#define TEST(body) cmocka_unit_test_teardown(body, victim_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_holder_keeps_its_lock_without_a_majority),
		TEST(a_partitioned_holder_times_out_but_keeps_an_uncontended_lock),
		TEST(an_unlock_during_a_partition_is_applied_after_its_writes),
		TEST(a_lock_waiter_queues_again_after_its_daemon_was_paused),
		TEST(a_paused_waiter_ignores_a_grant_that_has_expired),
		TEST(any_users_conflicting_request_revokes_an_expired_lock),
		TEST(a_restart_while_cut_off_keeps_the_lock),
		TEST(a_serial_mount_keeps_the_lock_through_a_crash_while_cut_off),
		TEST(a_lock_taken_just_before_a_crash_is_released_by_close),
		TEST(an_idle_lease_is_revoked_but_fails_no_save),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
