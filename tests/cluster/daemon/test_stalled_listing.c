/* Tests a program that keeps a directory locked, because it lists it into memory that faults
 * slowly. The daemon's threads that need this lock then block in the kernel
 * (docs/security-details.md). */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/userfaultfd.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

static struct {
	int faults; /* The userfaultfd, or -1. Closing it lets the listing go on. */
	int directory;
	void *page;
	pthread_t thread;
} listing = {.faults = -1};

static void *list(void *unused)
{
	getdents64(listing.directory, listing.page, (size_t)getpagesize());
	return unused;
}

static void stall_listing(const char *directory)
{
	size_t size = (size_t)getpagesize();
	struct uffdio_api api = {.api = UFFD_API};
	int faults = (int)syscall(SYS_userfaultfd, O_CLOEXEC | O_NONBLOCK);

	if (faults < 0) {
		note("userfaultfd(2) is not available");
		skip();
	}
	listing.page = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	struct uffdio_register range = {.range = {(uintptr_t)listing.page, size},
					.mode = UFFDIO_REGISTER_MODE_MISSING};
	assert_int_equal(ioctl(faults, UFFDIO_API, &api), 0);
	assert_int_equal(ioctl(faults, UFFDIO_REGISTER, &range), 0);
	listing.directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_int_equal(pthread_create(&listing.thread, NULL, list, NULL), 0);
	listing.faults = faults;
	assert_int_equal(poll(&(struct pollfd){.fd = faults, .events = POLLIN}, 1, CLUSTER_WAIT_MS),
			 1);
}

static void end_listing(void)
{
	if (listing.faults < 0)
		return;
	close(listing.faults);
	listing.faults = -1;
	pthread_join(listing.thread, NULL);
	close(listing.directory);
	munmap(listing.page, (size_t)getpagesize());
}

static int teardown(void **state)
{
	end_listing();
	return cluster_teardown(state);
}

/* Returns whether a thread of the process *ctx has this text in its /proc/PID/task/TID/stat. */
static bool has_thread(const int *pid, const char *text)
{
	DIR *threads = opendir(path("/proc/%d/task", *pid));
	char line[512];
	bool found = false;

	for (struct dirent *e; threads && !found && (e = readdir(threads));)
		found = file_read(path("/proc/%d/task/%s/stat", *pid, e->d_name), line,
				  sizeof(line)) > 0 &&
			strstr(line, text);
	if (threads)
		closedir(threads);
	return found;
}

static bool expiry_is_blocked(void *pid)
{
	return has_thread(pid, "(names) D");
}

static bool has_exited(void *pid)
{
	return has_thread(pid, "(tallyfs) Z");
}

/* Starts a cluster, and blocks the thread with which the first node expires names. */
static struct cluster *cluster_with_blocked_expiry(const char *options)
{
	struct cluster *c = cluster_up(3, options);
	const char *here = c->nodes[0].mount, *there = c->nodes[1].mount;

	assert_int_equal(mkdir(path("%s/stalled", here), 0755), 0);
	assert_int_equal(mkdir(path("%s/stalled/sub", here), 0755), 0);
	stall_listing(path("%s/stalled", here));
	assert_int_equal(rmdir(path("%s/stalled/sub", there)), 0);
	assert_true(wait_until(expiry_is_blocked, &c->nodes[0].pid, CLUSTER_WAIT_MS));
	return c;
}

static void opens_in_other_directories_stay_linearizable(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_blocked_expiry("stat=cached");
	const char *here = c->nodes[0].mount, *there = c->nodes[1].mount;

	for (int i = 0; i < 5; i++) {
		assert_int_equal(mkdir(path("%s/d", there), 0755), 0);
		assert_int_equal(file_write(path("%s/d/f", there), "first"), 0);
		assert_true(file_is(path("%s/d/f", here), "first"));
		assert_int_equal(file_write(path("%s/d/new", there), "second"), 0);
		assert_int_equal(rename(path("%s/d/new", there), path("%s/d/f", there)), 0);
		assert_true(file_is(path("%s/d/f", here), "second"));
		assert_int_equal(rename(path("%s/d", there), path("%s/old%d", there, i)), 0);
		assert_int_equal(try_open(path("%s/d/f", here), O_RDONLY), -ENOENT);
	}
}

static void the_node_can_be_stopped_and_started(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_blocked_expiry("inotify");
	const char *name = path("%s/f", c->nodes[0].mount);
	int old = c->nodes[0].pid, status = -1;
	struct statfs st;

	assert_int_equal(file_write(name, "kept"), 0);
	kill(old, SIGTERM);
	assert_true(wait_until(has_exited, &old, CLUSTER_WAIT_MS));
	/* Programs that still use the old mount get an error, and do not hang. */
	assert_int_equal(fstatfs(listing.directory, &st), -1);
	assert_true(errno == ENOTCONN || errno == ECONNABORTED);
	c->nodes[0].pid = 0;
	node_start(c, 0);
	assert_true(file_is(name, "kept"));
	end_listing();
	assert_true(run_wait(old, CLUSTER_END_MS, &status));
	assert_int_equal(status, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(opens_in_other_directories_stay_linearizable, teardown),
		cmocka_unit_test_teardown(the_node_can_be_stopped_and_started, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
