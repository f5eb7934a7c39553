/* Tests that the daemon's memory stays bounded, whatever a reader keeps open or looks up. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define USER 1000
#define DESCRIPTORS 16000

static int descriptors[DESCRIPTORS];

/* Starts one node. Skips the test under a sanitizer, because sanitizers retain freed memory. */
static struct cluster *measured_cluster(void)
{
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
	skip();
#endif
	struct cluster *c = cluster_up(1, "allow_other");
	assert_int_equal(chdir(c->nodes[0].mount), 0);
	return c;
}

static long memory_mib(const struct cluster *c)
{
	char status[4096];
	assert_true(file_read(path("/proc/%d/status", c->nodes[0].pid), status, sizeof(status)) >
		    0);
	return strtol(strstr(status, "RssAnon:") + strlen("RssAnon:"), NULL, 10) >> 10;
}

static void allow_descriptors(void)
{
	struct rlimit limit;
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
	limit.rlim_cur = limit.rlim_max;
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
	if (limit.rlim_max < DESCRIPTORS + 100)
		skip();
}

static void close_all(int count)
{
	while (count > 0)
		close(descriptors[--count]);
}

/* A listing takes 25 kB, so keeping one for each of 2,000 descriptors would take 50 MB. */
static void open_directories_do_not_keep_their_listings_in_memory(void **state)
{
	(void)state;
	char entries[512];
	allow_descriptors();
	struct cluster *c = measured_cluster();
	for (int i = 0; i < 100; i++)
		assert_int_equal(mkdir(formatted("%0250d", i), 0755), 0);
	long before = memory_mib(c);
	for (int i = 0; i < 2000; i++) {
		descriptors[i] = open(".", O_RDONLY | O_CLOEXEC);
		assert_true(getdents64(descriptors[i], entries, sizeof(entries)) > 0);
	}
	long after = memory_mib(c);
	close_all(2000);
	assert_in_range(after, 0, before + 20);
}

/* Each open @metrics holds its text in memory. One user reaches a limit, which must not affect
 * another user or root. */
static void open_control_files_are_limited_per_user(void **state)
{
	(void)state;
	int count = 0;
	allow_descriptors();
	struct cluster *c = cluster_up(1, "allow_other");
	assert_int_equal(chdir(c->nodes[0].mount), 0);
	setfsuid(USER);
	while (count < DESCRIPTORS &&
	       (descriptors[count] = open("@metrics", O_RDONLY | O_CLOEXEC)) >= 0)
		count++;
	int error = errno;
	setfsuid(USER + 1);
	int other = try_open("@metrics", O_RDONLY);
	setfsuid(0);
	int root = try_open("@metrics", O_RDONLY);
	close_all(count);
	assert_in_range(count, 1000, DESCRIPTORS - 1);
	assert_int_equal(error, ENFILE);
	assert_int_equal(other, 0);
	assert_int_equal(root, 0);
}

/* Each name at each revision is an inode with a key of 3,800 bytes: 190 MiB for all of them. The
 * test looks up 200 names at each of 200 revisions, and the daemon must make the kernel forget
 * some. */
static void lookups_of_many_old_versions_take_bounded_memory(void **state)
{
	(void)state;
	struct stat st;
	linux_require(LINUX_PRUNE);
	struct cluster *c = measured_cluster();
	for (int i = 0; i < 15; i++) {
		assert_int_equal(mkdir(formatted("%0255d", 0), 0755), 0);
		assert_int_equal(chdir(formatted("%0255d", 0)), 0);
	}
	for (int i = 0; i < 400; i++)
		assert_int_equal(mkdir(formatted("%d", i), 0755), 0);
	int newest = (int)node_status_number(c, /*node=*/0, "revision");
	long before = memory_mib(c);
	for (int i = 0; i < 200 * 200; i++) {
		char name[32];
		snprintf(name, sizeof(name), "%d@%d", i % 200, newest - i / 200);
		assert_int_equal(stat(name, &st), 0);
	}
	note("%ld MiB more", memory_mib(c) - before);
	assert_in_range(memory_mib(c), 0, before + 160);
}

static bool uses_little_memory(void *cluster)
{
	return memory_mib(cluster) <= 30;
}

/* The daemon buffers 40 MiB of writes, and must then shrink to at most 30 MiB. */
static void memory_is_released_after_large_writes(void **state)
{
	(void)state;
	static char content[30 << 20];
	struct cluster *c = measured_cluster();
	memset(content, 'x', sizeof(content));
	assert_int_equal(file_put("large", O_TRUNC, content, sizeof(content)), 0);
	assert_int_equal(file_put("smaller", O_TRUNC, content, sizeof(content) / 3), 0);
	assert_true(wait_until(uses_little_memory, c, CLUSTER_WAIT_MS));
	note("%ld MiB", memory_mib(c));
}

static int leave(void **state)
{
	assert_int_equal(chdir("/"), 0);
	return cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(open_directories_do_not_keep_their_listings_in_memory,
					  leave),
		cmocka_unit_test_teardown(open_control_files_are_limited_per_user, leave),
		cmocka_unit_test_teardown(lookups_of_many_old_versions_take_bounded_memory, leave),
		cmocka_unit_test_teardown(memory_is_released_after_large_writes, leave),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
