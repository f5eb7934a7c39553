/* Tests that a working directory gets its new path without any call that uses this path.
 * test_moved_dirs.c tries the kinds of moves in each mode. This program tries restarts, mounts and
 * lost events, and holds the daemon at chosen points.
 *
 * Another node renames a directory, and the daemon must then move the kernel's dentry by a LOOKUP
 * of its own. The tests in C hold the directory open on the "victim" (victim.h), and read its path
 * from /proc. SCRIPT_OF_THIS_TEST runs the function with the test's name in working_dir.sh. */
#include "tests/lib/linux.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { VICTIM, OTHER }; /* the nodes of victim_path() and other_node_path() */

/* A shell works in "site" on the second node, while the first renames it to "old" and puts another
 * directory in its place. */
static void a_cwd_follows_a_remote_rename_on_a_read_only_mount(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, "timeout=30s");
	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "ro");
	cluster_start(c);
	SCRIPT_OF_THIS_TEST(c);
}

/* The mirror misses the rename, and jumps over the compacted revisions. */
static void a_cwd_on_a_mirror_follows_a_compacted_rename(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(1, "timeout=30s");
	mirror_up(c, mirror_key_file(c, /*node=*/0, "all"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	const uint64_t jumps = node_status_number(c, 1, "jumps");
	const int pid = c->nodes[1].pid;
	assert_script_prints(c, formatted("assert_cwd_follows_compacted_rename %d", pid), "");
	mirror_await_status(c, /*node=*/1, "jumps", formatted("%d", (int)jumps + 1));
}

static int held = -1;

/* Asserts the path that the kernel has for `held`, relative to the victim's mount. */
static void assert_path_of_open_directory(const char *expected)
{
	char now[PATH_MAX] = "";

	cluster_settle(victim.cluster);
	assert_true(readlink(path("/proc/self/fd/%d", held), now, sizeof(now) - 1) > 0);
	assert_string_equal(now, victim_path(expected));
}

/* Starts three nodes, makes site/sub/f, and opens "site" on the victim as `held`. */
static void start_and_open_site(const char *options)
{
	victim_cluster_up(3, options);
	assert_int_equal(
		mkdir(other_node_path("site"), 0755) | mkdir(other_node_path("site/sub"), 0755), 0);
	assert_int_equal(file_write(other_node_path("site/sub/f"), "own"), 0);
	held = must_open(victim_path("site"), O_PATH);
}

static void move_there(const char *from, const char *to)
{
	assert_int_equal(rename(other_node_path(from), other_node_path(to)), 0);
}

static void a_kept_mount_follows_a_move_that_no_daemon_has_seen(void **state)
{
	(void)state;
	start_and_open_site("timeout=30s,keep_mount=60s");
	victim_kill();
	move_there("site", "old");
	victim_start();
	assert_path_of_open_directory("old");
}

/* The daemon is killed just before it answers the LOOKUP that would move the dentry. The next
 * daemon must finish the move. */
static void a_kept_mount_follows_after_a_crash_in_its_own_lookup(void **state)
{
	(void)state;
	start_and_open_site("timeout=30s,keep_mount=60s");
	breakpoint_set(AT_REPLYING(FUSE_LOOKUP));
	move_there("site", "old");
	breakpoint_await(AT_REPLYING(FUSE_LOOKUP));
	victim_kill_and_restart();
	assert_path_of_open_directory("old");
}

/* The daemon walks to the parent of a removed directory, to drop its dentry there. The test holds
 * that walk at its first LOOKUP, and replaces the parent meanwhile. */
static void a_removed_directory_is_dropped_although_its_parent_is_replaced(void **state)
{
	(void)state;
	start_and_open_site("timeout=30s,keep_mount=60s");
	close(held);
	held = must_open(victim_path("site/sub"), O_PATH);
	assert_int_equal(unlink(other_node_path("site/sub/f")), 0);
	/* The kernel caches no name that the daemon itself has looked up. */
	move_there("site", "old");
	assert_path_of_open_directory("old/sub");
	breakpoint_set(AT_RECEIVED(FUSE_LOOKUP));
	assert_int_equal(rmdir(other_node_path("old/sub")), 0);
	breakpoint_await(AT_RECEIVED(FUSE_LOOKUP));
	assert_int_equal(mkdir(other_node_path("next"), 0755) ||
				 mkdir(other_node_path("next/sub"), 0755),
			 0);
	move_there("next", "old");
	victim_ctl(VICTIM, "lease list"); /* The victim applies all changes before it answers. */
	breakpoint_clear(AT_RECEIVED(FUSE_LOOKUP));
	assert_path_of_open_directory("old/sub (deleted)");
}

/* A thread that waits for a reply can't be killed, and would keep /dev/fuse open for good. */
static void a_daemon_killed_in_its_own_lookup_disconnects_the_mount(void **state)
{
	(void)state;
	start_and_open_site("timeout=30s");
	breakpoint_set(AT_REPLYING_TO_ANY);
	move_there("site", "old");
	breakpoint_await(AT_REPLYING_TO_ANY);
	victim_kill();
	assert_int_equal(negative_errno(openat(held, "sub/f", O_RDONLY)), -ENOTCONN);
}

/* The mounts are made in a namespace of their own. */
static void a_remote_exchange_moves_submounts_with_their_directories(void **state)
{
	(void)state;
	linux_require(LINUX_EXPIRE_ONLY);
	struct cluster *c = cluster_up(2, "timeout=30s");
	if (geteuid() != 0)
		skip();
	SCRIPT_OF_THIS_TEST(c);
}

/* The inotify replays of many files come first, so the directories have their new paths before
 * their own replays. */
static void late_replays_keep_the_mounts_below_moved_directories(void **state)
{
	(void)state;
	linux_require(LINUX_EXPIRE_ONLY);
	if (geteuid() != 0)
		skip();
	struct cluster *c = cluster_new(2, "timeout=30s");
	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "inotify");
	cluster_start(c);
	SCRIPT_OF_THIS_TEST(c);
}

static int look_up_through_held(int flags)
{
	return negative_errno(faccessat(held, "sub", F_OK, flags));
}

/* The descriptor halts one path walk in the subdirectory, while another reader passes the first
 * inode of the directory. If that took the subdirectory along, the walk would get ESTALE again. */
static void a_walk_by_the_new_path_succeeds_while_the_old_name_expires(void **state)
{
	(void)state;
	start_and_open_site("timeout=30s");
	breakpoint_set(AT_EXPIRING);
	move_there("site", "old");
	breakpoint_await(AT_EXPIRING);
	int sub = must_open(victim_path("old/sub"), O_PATH);
	const struct blocked_call other = {CALL_FUNCTION, .function = look_up_through_held};
	assert_int_equal(blocked_call_join(blocked_call_start(other)), 0);
	int fd = openat(sub, "f", O_RDONLY | O_CLOEXEC), error = negative_errno(fd);
	breakpoint_clear(AT_EXPIRING);
	close(fd);
	close(sub);
	assert_int_equal(error, 0);
	assert_path_of_open_directory("old");
}

static int teardown(void **state)
{
	close(held);
	held = -1;
	return victim_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_cwd_follows_a_remote_rename_on_a_read_only_mount,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_cwd_on_a_mirror_follows_a_compacted_rename,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_remote_exchange_moves_submounts_with_their_directories,
					  cluster_teardown),
		cmocka_unit_test_teardown(late_replays_keep_the_mounts_below_moved_directories,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_kept_mount_follows_a_move_that_no_daemon_has_seen,
					  teardown),
		cmocka_unit_test_teardown(a_kept_mount_follows_after_a_crash_in_its_own_lookup,
					  teardown),
		cmocka_unit_test_teardown(
			a_removed_directory_is_dropped_although_its_parent_is_replaced, teardown),
		cmocka_unit_test_teardown(a_daemon_killed_in_its_own_lookup_disconnects_the_mount,
					  teardown),
		cmocka_unit_test_teardown(
			a_walk_by_the_new_path_succeeds_while_the_old_name_expires, teardown),
	};
	script_use("tests/cluster/fs/working_dir.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
