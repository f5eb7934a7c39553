/* Tests that a lost lock fences its file on the machine that held it, and that a read lock ends
 * with its process.
 *
 * A lock is lost when the lease of its mount ends, which the tests cause with `tallyctl lease
 * revoke`. "Fenced" means that changes to the file then fail with EIO until the lock is released,
 * because the next holder may own the file by now. N1 holds the lock. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* node indexes */

/* No timer publishes an open file, and the lease never expires by itself. */
#define OPTIONS "writeback_idle=0,lock_ttl=1h"
#define USER 1234

static const char *at(const struct cluster *c, int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

static int open_ok(const char *name, int flags)
{
	int fd = open(name, flags | O_CLOEXEC, 0644);
	assert_true(fd >= 0);
	return fd;
}

static int result_of(ssize_t result)
{
	return result < 0 ? -errno : 0;
}

/* Locks the whole file with this fcntl(2) command. Returns 0 or a negative errno. */
static int lock_all(int fd, int command, short type)
{
	return result_of(fcntl(fd, command, &(struct flock){.l_type = type}));
}

/* Revokes the only lease of the cluster, which is the lease of the locks. */
static void revoke_lock_lease(const struct cluster *c)
{
	struct run_result list, r;
	tallyctl(c, N1, &list, "lease", "list", NULL);
	const char *line = list.out ? strchr(list.out, '\n') : NULL;
	assert_non_null(line);
	tallyctl(c, N1, &r, "lease", "revoke", formatted("%.16s", line + 1), NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	run_result_free(&list);
}

/* The file "f" holds "old". The first node locks it through a read-only descriptor. */
static int lock_file(const struct cluster *c)
{
	assert_int_equal(file_write(at(c, N1, "f"), "old"), 0);
	assert_int_equal(mkdir(at(c, N1, "sub"), 0755), 0);
	int fd = file_lock_outside_job(at(c, N1, "f"), O_RDONLY);
	assert_true(fd >= 0);
	return fd;
}

/* Asserts that N1 can neither write nor replace "f". */
static void assert_fenced(const struct cluster *c)
{
	const char *f = at(c, N1, "f"), *tmp = at(c, N1, "sub/tmp");
	assert_int_equal(file_write(tmp, "other directories are not fenced"), 0);
	assert_int_equal(file_write(f, "late"), -EIO);
	assert_int_equal(file_append(f, "late"), -EIO);
	assert_int_equal(file_put(f, 0, "late", 4), -EIO);
	assert_int_equal(result_of(rename(tmp, f)), -EIO);
}

static void every_change_to_a_file_fails_after_its_lock_is_lost(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, OPTIONS);
	const char *f = at(c, N1, "f");
	int locked = lock_file(c), other = open_ok(f, O_RDWR);
	char *map = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, other, 0);
	assert_ptr_not_equal(map, MAP_FAILED);
	assert_int_equal(link(f, at(c, N1, "sub/link")), 0);
	revoke_lock_lease(c);
	assert_fenced(c);
	assert_int_equal(file_write(at(c, N1, "sub/link"), "late"), -EIO);
	assert_int_equal(result_of(truncate(f, 1)), -EIO);
	assert_int_equal(result_of(ftruncate(other, 1)), -EIO);
	assert_int_equal(result_of(fallocate(other, 0, 0, 100)), -EIO);
	assert_int_equal(result_of(unlink(f)), -EIO);
	assert_int_equal(result_of(rename(f, at(c, N1, "sub/away"))), -EIO);
	assert_int_equal(
		result_of(renameat2(AT_FDCWD, at(c, N1, "sub/tmp"), AT_FDCWD, f, RENAME_EXCHANGE)),
		-EIO);
	map[0] = 'X';
	assert_int_equal(result_of(msync(map, 3, MS_SYNC)), -EIO);
	munmap(map, 3);
	close(other);
	assert_true(file_is(f, "old"));
	/* The kernel reports the last close a moment after close(2) has returned. */
	close(locked);
	cluster_settle(c);
	assert_int_equal(file_write(f, "next"), 0);
}

static void the_fence_covers_the_name_of_a_file_that_was_replaced_or_removed(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, OPTIONS);
	int locked = lock_file(c);
	revoke_lock_lease(c);
	assert_int_equal(file_write(at(c, N2, "new"), "newer"), 0);
	assert_int_equal(rename(at(c, N2, "new"), at(c, N2, "f")), 0);
	assert_fenced(c);
	assert_true(file_is(at(c, N2, "f"), "newer"));
	assert_int_equal(unlink(at(c, N2, "f")), 0);
	assert_fenced(c);
	assert_int_equal(result_of(flock(locked, LOCK_UN)), -EIO);
	assert_int_equal(file_write(at(c, N1, "f"), "next"), 0);
	close(locked);
}

/* The close of any descriptor releases an fcntl(2) lock, so the duplicate does not keep the
 * fence. */
static void closing_a_lost_fcntl_lock_lifts_its_fence(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "old"), 0);
	int locked = open_ok(at(c, N1, "f"), O_RDWR), duplicate = dup(locked);
	assert_int_equal(lock_all(locked, F_SETLK, F_WRLCK), 0);
	revoke_lock_lease(c);
	struct run_result r;
	run_shell(&r, "echo late > %s", at(c, N1, "f"));
	assert_int_not_equal(r.status, 0);
	run_result_free(&r);
	close(locked);
	assert_int_equal(file_write(at(c, N1, "f"), "next"), 0);
	close(duplicate);
}

/* "X" is buffered under the lost lock. A new holder on the same mount then writes "Y", and only
 * that byte may be published. */
static void the_next_holder_does_not_publish_writes_of_a_lost_lock(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, OPTIONS);
	const char *f = at(c, N1, "f");
	int locked = lock_file(c), writer = open_ok(f, O_WRONLY);
	assert_int_equal(pwrite(writer, "X", 1, 0), 1);
	revoke_lock_lease(c);
	int next = open_ok(f, O_RDWR);
	assert_int_equal(flock(next, LOCK_EX), 0);
	assert_int_equal(pwrite(next, "Y", 1, 2), 1);
	assert_int_equal(fsync(next), 0);
	assert_true(file_is(f, "olY"));
	close(locked);
	assert_int_equal(result_of(pwrite(writer, "X", 1, 0)), -EIO);
	assert_int_equal(result_of(close(writer)), -EIO);
	close(next);
}

static void writes_after_an_unlock_do_not_depend_on_the_lock(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "old"), 0);
	int locked = open_ok(at(c, N1, "f"), O_RDONLY);
	/* The writer gets a different inode from the lock, so releasing a read lock writes nothing
	 * back. */
	assert_int_equal(file_write(at(c, N2, "f"), "new"), 0);
	int writer = open_ok(at(c, N1, "f"), O_WRONLY);
	assert_int_equal(flock(locked, LOCK_SH), 0);
	assert_int_equal(pwrite(writer, "X", 1, 0), 1);
	assert_int_equal(flock(locked, LOCK_UN), 0);
	revoke_lock_lease(c);
	assert_int_equal(close(writer), 0);
	assert_true(file_is(at(c, N2, "f"), "Xew"));
	close(locked);
}

static void an_unlock_publishes_what_another_descriptor_wrote(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "old"), 0);
	int locked = open_ok(at(c, N1, "f"), O_RDONLY), next = open_ok(at(c, N2, "f"), O_RDONLY);
	assert_int_equal(file_write(at(c, N2, "f"), "new"), 0);
	int writer = open_ok(at(c, N1, "f"), O_WRONLY);
	assert_int_equal(flock(locked, LOCK_EX), 0);
	assert_int_equal(pwrite(writer, "X", 1, 0), 1);
	close(locked);
	cluster_settle(c);
	assert_int_equal(flock(next, LOCK_EX | LOCK_NB), 0);
	assert_true(file_is(at(c, N2, "f"), "Xew"));
	close(writer);
	close(next);
}

static void a_lost_lock_of_a_read_only_user_does_not_fence_others(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "old"), 0);
	assert_int_equal(chmod(c->dir, 0711) || seteuid(USER), 0);
	int locked = file_lock_outside_job(at(c, N1, "f"), O_RDONLY);
	assert_int_equal(seteuid(0), 0);
	assert_true(locked >= 0);
	revoke_lock_lease(c);
	assert_int_equal(file_write(at(c, N1, "f"), "next"), 0);
	close(locked);
}

/* A child sets a read lock through `fd` and ends. It is left as a zombie. */
static pid_t read_lock_and_exit(int fd, int command)
{
	siginfo_t info;
	pid_t child = fork();
	if (child == 0) {
		/* The close of a writable descriptor at the exit would release the lock. */
		if (close_range((unsigned)fd + 1, ~0u, 0) != 0)
			_exit(2);
		_exit(lock_all(fd, command, F_RDLCK) != 0);
	}
	assert_int_equal(waitid(P_PID, (id_t)child, &info, WEXITED | WNOWAIT), 0);
	assert_int_equal(info.si_status, 0);
	return child;
}

static bool can_be_write_locked(void *fd)
{
	return lock_all(*(int *)fd, F_SETLK, F_WRLCK) == 0;
}

/* The test keeps the descriptor open, and a reader's exit sends no FLUSH. So the daemon must notice
 * the exit itself: immediately for a local request, and eventually for a remote one. */
static void a_read_lock_is_released_when_its_process_exits(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, DEFAULT_OPTIONS);
	assert_int_equal(file_write(at(c, N1, "f"), "old"), 0);
	int reader = open_ok(at(c, N1, "f"), O_RDONLY);
	int here = open_ok(at(c, N1, "f"), O_RDWR), there = open_ok(at(c, N2, "f"), O_RDWR);
	pid_t child = read_lock_and_exit(reader, F_SETLK);
	assert_true(can_be_write_locked(&here));
	assert_int_equal(lock_all(here, F_SETLK, F_UNLCK), 0);
	waitpid(child, NULL, 0);
	waitpid(read_lock_and_exit(reader, F_SETLKW), NULL, 0);
	assert_true(wait_until(can_be_write_locked, &there, CLUSTER_WAIT_MS));
	assert_int_equal(lock_all(there, F_SETLK, F_UNLCK), 0);
	/* An OFD lock stays as long as any process has the open file description open. */
	waitpid(read_lock_and_exit(reader, F_OFD_SETLK), NULL, 0);
	assert_int_equal(lock_all(here, F_SETLK, F_WRLCK), -EAGAIN);
	close(reader);
	close(here);
	close(there);
}

static void *take_lock(void *fd)
{
	return (void *)(intptr_t)result_of(flock(*(int *)fd, LOCK_EX));
}

/* The pause is the fault itself: the first lease has expired by the time that it is granted. */
static void a_lock_waits_for_a_cluster_that_stalls_beyond_lock_ttl(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "lock_ttl=1s,timeout=60s");
	pthread_t thread;
	void *result;
	assert_int_equal(file_write(at(c, N1, "f"), "old"), 0);
	int fd = open_ok(at(c, N1, "f"), O_RDONLY);
	node_pause(c, N2);
	node_pause(c, N3);
	assert_int_equal(pthread_create(&thread, NULL, take_lock, &fd), 0);
	nanosleep(&(struct timespec){1, 500000000}, NULL);
	node_resume(c, N2);
	node_resume(c, N3);
	pthread_join(thread, &result);
	close(fd);
	assert_int_equal((intptr_t)result, 0);
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(every_change_to_a_file_fails_after_its_lock_is_lost),
		TEST(the_fence_covers_the_name_of_a_file_that_was_replaced_or_removed),
		TEST(closing_a_lost_fcntl_lock_lifts_its_fence),
		TEST(the_next_holder_does_not_publish_writes_of_a_lost_lock),
		TEST(writes_after_an_unlock_do_not_depend_on_the_lock),
		TEST(an_unlock_publishes_what_another_descriptor_wrote),
		TEST(a_lost_lock_of_a_read_only_user_does_not_fence_others),
		TEST(a_read_lock_is_released_when_its_process_exits),
		TEST(a_lock_waits_for_a_cluster_that_stalls_beyond_lock_ttl),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
