/* Tests that a user who causes slow or endless invalidations of pages does not stop root.
 *
 * An invalidation tells the kernel to drop a file's cached pages. A library that the daemon
 * preloads (tests/cluster/stalled_invalidation.c) stalls one if it finds the FIFO DATA.gate. It
 * deletes the FIFO, and waits until the test closes its end. */
#include "tests/lib/files.h"
#include "tests/lib/notifications.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

static struct cluster *c;
static int users_file;
static int gate; /* Closing this descriptor lets the stalled invalidation go on. */
static pthread_t root;
static _Atomic bool root_succeeded;

static const char *at(const char *name)
{
	return path("%s/%s", c->nodes[0].mount, name);
}

static bool is_gone(void *name)
{
	return access(name, F_OK) != 0;
}

/* Makes the user cause one more invalidation, by a write that is refused. The stalled invalidation
 * then ends, and the new one stalls. */
static void stall_next_invalidation(void)
{
	const char *name = path("%s.gate", c->nodes[0].data);
	int previous = gate;

	assert_int_equal(mkfifo(name, 0600), 0);
	gate = open(name, O_RDWR | O_CLOEXEC);
	assert_int_equal(pwrite(users_file, "x", 1, (off_t)1 << 40), -1);
	close(previous);
	assert_true(wait_until(is_gone, (void *)name, CLUSTER_WAIT_MS));
}

/* Starts one node, and stalls an invalidation of the file "user". Then runs `call_of_root` in a
 * thread. */
static void stall_invalidation_and_run_as_root(void *(*call_of_root)(void *unused))
{
	gate = users_file = -1;
	root_succeeded = false;
	c = cluster_up_with_gate(1, "allow_other");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(file_write(at("root"), "1"), 0);
	assert_int_equal(file_write(at("user"), "1"), 0);
	assert_int_equal(chmod(at("user"), 0666), 0);
	setfsuid(54321);
	users_file = open(at("user"), O_RDWR | O_CLOEXEC);
	setfsuid(0);
	assert_true(users_file >= 0);
	stall_next_invalidation();
	assert_int_equal(pthread_create(&root, NULL, call_of_root, NULL), 0);
}

static int teardown(void **state)
{
	close(gate);
	if (root)
		pthread_join(root, NULL);
	root = 0;
	close(users_file);
	return cluster_teardown(state);
}

static void *lock_own_file(void *unused)
{
	int fd = open(at("root"), O_RDWR | O_CLOEXEC);

	root_succeeded = flock(fd, LOCK_EX) == 0 && flock(fd, LOCK_UN) == 0;
	close(fd);
	return unused;
}

static bool has_succeeded(void *unused)
{
	(void)unused;
	return root_succeeded;
}

static void a_slow_invalidation_delays_no_lock_of_another_file(void **state)
{
	(void)state;
	stall_invalidation_and_run_as_root(lock_own_file);
	assert_true(wait_until(has_succeeded, NULL, CLUSTER_WAIT_MS));
}

static void *read_users_file(void *unused)
{
	root_succeeded = file_is(at("user"), "1");
	return unused;
}

/* Each invalidation ends only when the next is queued. Root's read of that file must still finish
 * before the deadline. */
static void endless_invalidations_starve_no_reader(void **state)
{
	(void)state;
	stall_invalidation_and_run_as_root(read_users_file);
	for (double end = now_seconds() + CLUSTER_WAIT_MS / 1000; !root_succeeded;) {
		assert_true(now_seconds() < end);
		stall_next_invalidation();
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_slow_invalidation_delays_no_lock_of_another_file,
					  teardown),
		cmocka_unit_test_teardown(endless_invalidations_starve_no_reader, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
