/* Tests the entries (NAME@lease@TTL) that meet a fault. test_entries.sh has the other tests of
 * entries, swaps and app_group=. */
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/shell_tests.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

static int hold(const struct cluster *c, int node, const char *name)
{
	const int fd = open(path("%s/%s", c->nodes[node].mount, name),
			    O_WRONLY | O_CREAT | O_CLOEXEC, 0644);

	assert_true(fd >= 0);
	assert_int_equal(write(fd, "x", 1), 1);
	return fd;
}

static void an_unmount_deletes_the_entries_immediately(void **state)
{
	struct cluster *c = cluster_up(3, "timeout=30s");
	const int fd = hold(c, 0, "a@lease@3600");

	(void)state;
	assert_int_equal(node_terminate(c, 0), 0);
	close(fd);
	assert_script_prints(c, "ls $m2", "");
}

static void a_kept_mount_keeps_its_entries_through_a_crash(void **state)
{
	struct cluster *c = cluster_up(1, "timeout=30s,keep_mount=60s");
	const int fd = hold(c, 0, "a@lease@3600");
	const uint64_t revision = node_status_number(c, 0, "revision");

	(void)state;
	node_kill(c, 0);
	node_start(c, 0);
	assert_int_equal(fsync(fd), 0);
	assert_int_equal(node_status_number(c, 0, "revision"), revision);
	assert_script_prints(c, "rm $m1/a; eventually has $m1/a x", "");
	close(fd);
	assert_script_prints(c, "eventually gone $m1/a", "");
}

/* The second entry shows when the first would have returned. The lock is shared, so it covers only
 * its own directory. */
static void an_entry_returns_after_an_outage_unless_its_lock_is_lost(void **state)
{
	struct cluster *c = cluster_up(3, "timeout=30s,lock_ttl=2s");

	(void)state;
	assert_script_prints(c, "mkdir $m1/job; touch $m1/job/lock", "");
	const int lock = open(path("%s/job/lock", c->nodes[0].mount), O_RDONLY | O_CLOEXEC);
	assert_int_equal(flock(lock, LOCK_SH), 0);
	const int fenced = hold(c, 0, "job/a@lease@5"), other = hold(c, 0, "b@lease@5");
	node_pause(c, 0);
	assert_script_prints(
		c, "flock $m2/job/lock true; eventually gone $m2/job/a; eventually gone $m2/b", "");
	node_resume(c, 0);
	assert_script_prints(c,
			     "eventually has $m2/b x; eventually grep -q 'entry job/a .* "
			     "Input/output' log1; ls $m2/job",
			     "lock\n");
	assert_int_equal(fsync(fenced), -1);
	assert_int_equal(errno, EIO);
	close(lock);
	assert_script_prints(c, "eventually has $m2/job/a x", "");
	close(fenced);
	close(other);
}

static void a_mirror_shows_entries_but_refuses_both_names(void **state)
{
	struct cluster *c = mirrors_cluster(1, "timeout=30s");
	const int mirror = mirror_up(c, mirror_key_file(c, 0, "web"), "1", DEFAULT_OPTIONS);
	const int fd = hold(c, 0, "a@lease@3600");

	(void)state;
	mirror_sync(c, mirror);
	assert_script_prints(c,
			     "cat $m2/a; expect_failure 1 EROFS swap $m2/a $m2/b@if@0\n"
			     "expect_failure 1 EROFS on_3 \"open('$m2/b@lease@5', 'w')\"",
			     "x");
	close(fd);
	assert_script_prints(c, "eventually gone $m2/a", "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(an_unmount_deletes_the_entries_immediately),
		STORY(a_kept_mount_keeps_its_entries_through_a_crash),
		STORY(an_entry_returns_after_an_outage_unless_its_lock_is_lost),
		STORY(a_mirror_shows_entries_but_refuses_both_names),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
