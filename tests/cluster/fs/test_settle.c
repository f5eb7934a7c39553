/* Tests the metric tallyfs_settled, and so cluster_settle, on which most other tests rely. The
 * daemons always run with delays here. Each test changes something on n1, settles, and then looks
 * once at what only background work can have brought about.
 *
 * TEST_LAG_MS, which main() sets, delays each daemon's background threads. So these tests fail if
 * cluster_settle returns too early. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2 }; /* node indexes */

#define ROUNDS 10

static struct cluster *c;

static void start_cluster(const char *options)
{
	skip_unless_preload_works();
	c = cluster_shared(2, options);
}

static const char *at(int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

static void settle_waits_for_dentry_invalidation(void **state)
{
	(void)state;
	start_cluster("consistency=serial");
	for (int i = 1; i <= ROUNDS; i++) {
		struct stat st;
		assert_int_equal(file_write(at(N1, "new"), formatted("%*s", i, "")), 0);
		assert_int_equal(rename(at(N1, "new"), at(N1, "f")), 0);
		cluster_settle(c);
		assert_int_equal(stat(at(N2, "f"), &st), 0);
		assert_int_equal(st.st_size, i);
	}
}

static void settle_waits_for_page_invalidation(void **state)
{
	(void)state;
	start_cluster("consistency=serial");
	assert_int_equal(file_write(at(N1, "log"), "x"), 0);
	cluster_settle(c);
	int fd = open(at(N2, "log"), O_RDONLY | O_CLOEXEC), current = 0;
	char *map = mmap(NULL, ROUNDS + 1, PROT_READ, MAP_SHARED, fd, 0);
	assert_true(map != MAP_FAILED);
	for (int i = 1; i <= ROUNDS && map[0] == 'x'; i++) {
		assert_int_equal(file_append(at(N1, "log"), "y"), 0);
		cluster_settle(c);
		current += map[i] == 'y';
	}
	munmap(map, ROUNDS + 1);
	close(fd);
	assert_int_equal(current, ROUNDS);
}

static void settle_waits_until_renamed_directories_have_their_new_path(void **state)
{
	char link[PATH_MAX];
	int moved = 0;
	(void)state;
	start_cluster("consistency=serial");
	assert_int_equal(mkdir(at(N2, "0"), 0755), 0);
	int fd = open(at(N2, "0"), O_PATH | O_CLOEXEC);
	cluster_settle(c);
	for (int i = 1; i <= ROUNDS; i++) {
		assert_int_equal(rename(at(N1, formatted("%d", i - 1)), at(N1, formatted("%d", i))),
				 0);
		cluster_settle(c);
		memset(link, 0, sizeof(link));
		assert_true(readlink(path("/proc/self/fd/%d", fd), link, sizeof(link) - 1) > 0);
		moved += strcmp(link, at(N2, formatted("%d", i))) == 0;
	}
	close(fd);
	assert_int_equal(moved, ROUNDS);
}

/* close(2) does not wait for the RELEASE, which is what ends a flock. */
static void settle_waits_for_the_release_of_closed_files(void **state)
{
	int granted = 0;
	(void)state;
	start_cluster("consistency=serial");
	assert_int_equal(file_write(at(N1, "f"), "-"), 0);
	cluster_settle(c);
	for (int i = 0; i < 2 * ROUNDS; i++) {
		int fd = open(at(i % 2, "f"), O_RDWR | O_CLOEXEC);
		granted += flock(fd, LOCK_EX | LOCK_NB) == 0;
		close(fd);
		cluster_settle(c);
	}
	assert_int_equal(granted, 2 * ROUNDS);
}

static void settle_waits_for_inotify_events(void **state)
{
	char events[4096];
	int raised = 0;
	(void)state;
	start_cluster("inotify");
	int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	assert_true(inotify_add_watch(fd, c->nodes[N2].mount, IN_CREATE) >= 0);
	for (int i = 0; i < ROUNDS; i++) {
		assert_int_equal(mkdir(at(N1, formatted("%d", i)), 0755), 0);
		cluster_settle(c);
		raised += read(fd, events, sizeof(events)) > 0;
	}
	close(fd);
	assert_int_equal(raised, ROUNDS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(settle_waits_for_dentry_invalidation, cluster_leave),
		cmocka_unit_test_teardown(settle_waits_for_page_invalidation, cluster_leave),
		cmocka_unit_test_teardown(
			settle_waits_until_renamed_directories_have_their_new_path, cluster_leave),
		cmocka_unit_test_teardown(settle_waits_for_the_release_of_closed_files,
					  cluster_leave),
		cmocka_unit_test_teardown(settle_waits_for_inotify_events, cluster_leave),
	};
	setenv("TEST_LAG_MS", "50", 1);
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
