/* Tests how the daemon starts, runs in the background and exits. It keeps all data across a clean
 * exit and a kill.
 *
 * In scripts, $m1 is the mount of node n1, and $d1 its data directory. assert_script_prints
 * requires success and exactly the given output. cluster_leader also waits for an election. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* The indexes of the nodes. */

static void assert_has_files(const struct cluster *c, int files)
{
	for (int i = 0; i < files; i++)
		if (!file_is(path("%s/d/f%d", c->nodes[N1].mount, i), formatted("value %d\n", i)))
			cluster_fail("f%d is not as it was written", i);
}

static void write_files(const struct cluster *c, int files)
{
	assert_int_equal(mkdir(path("%s/d", c->nodes[N1].mount), 0755), 0);
	for (int i = 0; i < files; i++)
		assert_int_equal(file_write(path("%s/d/f%d", c->nodes[N1].mount, i),
					    formatted("value %d\n", i)),
				 0);
}

static void clean_restart_keeps_all_files_and_the_revision(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	write_files(c, 200);
	uint64_t revision = node_status_number(c, N1, "revision");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_false(mount_answers(c->nodes[N1].mount));
	node_start(c, N1);
	assert_has_files(c, 200);
	assert_int_equal(node_status_number(c, N1, "revision"), revision);
}

static void restart_after_sigkill_keeps_all_closed_files(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	write_files(c, 200);
	node_kill(c, N1);
	assert_int_equal(try_open(path("%s/d/f0", c->nodes[N1].mount), O_RDONLY), -ENOTCONN);
	node_start(c, N1);
	assert_has_files(c, 200);
	node_kill(c, N1);
	node_start(c, N1);
	assert_has_files(c, 200);
}

/* The patch overwrites a few bytes in the middle. Both versions must be right after the restart. */
static void large_file_survives_sigkill_and_a_clean_restart(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "timeout=30s");
	const char *patch = "printf changed | dd bs=1 seek=10000000 conv=notrunc status=none";

	assert_script_prints(
		c, "head -c 20000000 /dev/urandom >src; cp src $m1/big; cmp src $m1/big", "");
	node_kill(c, N1);
	node_start(c, N1);
	assert_script_prints(c, "cmp src $m1/big", "");
	assert_script_prints(c, formatted("%s of=$m1/big", patch), "");
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	assert_script_prints(c, "cmp src $m1/big@-1", "");
	assert_script_prints(c, formatted("%s of=src; cmp src $m1/big", patch), "");
}

static bool nothing_runs(void *ctx)
{
	return find_daemon_by_argument(ctx) == 0;
}

/* The daemon must unpin the versions of open files before it closes the store. */
static void daemon_exits_cleanly_while_a_large_file_is_open(void **state)
{
	(void)state;
	static char large[1 << 20];
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	char byte;
	memset(large, 'x', sizeof(large));
	assert_int_equal(
		file_put(path("%s/large", c->nodes[N1].mount), O_TRUNC, large, sizeof(large)), 0);
	int fd = open(path("%s/large", c->nodes[N1].mount), O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(read(fd, &byte, 1), 1);
	assert_int_equal(node_terminate(c, N1), 0);
	close(fd);
	node_start(c, N1);
	assert_int_equal(try_open(path("%s/large", c->nodes[N1].mount), O_RDONLY), 0);
}

/* Without -f, tallyfs returns once the mount works. The second round must find the file of the
 * first. */
static void daemon_detaches_once_mounted_and_exits_when_unmounted(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, DEFAULT_OPTIONS);
	struct run_result r;
	const char *const start[] = {tallyfs_binary(), c->nodes[N1].data, c->nodes[N1].mount, NULL};
	const char *const end[] = {"fusermount3", "-u", c->nodes[N1].mount, NULL};
	for (int round = 0; round < 2; round++) {
		run_command(&r, start, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
		assert_string_equal(r.err, "");
		assert_string_equal(r.out, "");
		assert_int_equal(r.status, 0);
		run_result_free(&r);
		assert_true(mount_answers(c->nodes[N1].mount));
		if (round == 0)
			assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "x"), 0);
		assert_true(file_is(path("%s/f", c->nodes[N1].mount), "x"));
		run_command(&r, end, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
		assert_int_equal(r.status, 0);
		run_result_free(&r);
		assert_true(wait_until(nothing_runs, c->nodes[N1].data, CLUSTER_END_MS));
		assert_false(mount_answers(c->nodes[N1].mount));
	}
}

static int shell_status(const char *script)
{
	struct run_result r;
	const char *const argv[] = {"sh", "-c", script, NULL};
	run_command(&r, argv, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	int status = r.status;
	run_result_free(&r);
	return status;
}

/* With descriptors 0 to 2 closed, the daemon's files would get those numbers, and its messages
 * would land in them. */
static void closed_standard_streams_are_not_taken_for_the_stores_files(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, DEFAULT_OPTIONS);
	char lock[256] = "";
	unsigned high, low;
	int pid, size = 0;
	char *data = c->nodes[N1].data, *mount = c->nodes[N1].mount;
	assert_int_equal(shell_status(formatted("%s %s %s <&- >&-", tallyfs_binary(), data, mount)),
			 0);
	assert_true(mount_answers(mount));
	assert_int_equal(file_write(path("%s/f", mount), "x"), 0);
	assert_int_equal(shell_status(formatted("fusermount3 -u %s", mount)), 0);
	assert_true(wait_until(nothing_runs, data, CLUSTER_END_MS));
	assert_int_equal(
		shell_status(formatted("%s %s %s <&- >&- 2>&-", tallyfs_binary(), data, mount)), 0);
	assert_true(file_is(path("%s/f", mount), "x"));
	assert_int_equal(shell_status(formatted("fusermount3 -u %s", mount)), 0);
	assert_true(wait_until(nothing_runs, data, CLUSTER_END_MS));
	/* The lock file holds one line about the daemon, and none of the daemon's output. */
	assert_true(file_read(path("%s/lock", data), lock, sizeof(lock)) > 0);
	assert_int_equal(sscanf(lock, "%d %u:%u %n", &pid, &high, &low, &size), 3);
	assert_string_equal(lock + size, formatted("%s\n", data));
}

static void sigint_stops_the_daemon_cleanly(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	int status = -1;
	assert_int_equal(kill(c->nodes[N1].pid, SIGINT), 0);
	assert_true(await_child_exit(c->nodes[N1].pid, CLUSTER_END_MS, &status));
	c->nodes[N1].pid = 0;
	assert_int_equal(status, 0);
	assert_false(mount_answers(c->nodes[N1].mount));
}

static void a_read_only_mount_refuses_writes(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "x"), 0);
	assert_int_equal(node_terminate(c, N1), 0);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "ro");
	node_start(c, N1);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "x"));
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "y"), -EROFS);
	assert_int_equal(file_write(path("%s/g", c->nodes[N1].mount), "y"), -EROFS);
	assert_int_equal(unlink(path("%s/f", c->nodes[N1].mount)) < 0 ? errno : 0, EROFS);
	assert_int_equal(mkdir(path("%s/d", c->nodes[N1].mount), 0755) < 0 ? errno : 0, EROFS);
}

static void a_node_without_a_mount_stores_and_answers(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, DEFAULT_OPTIONS);
	struct run_result r;
	c->nodes[N3].nomount = true;
	cluster_start(c);
	assert_int_equal(file_write(path("%s/config", c->nodes[N1].mount), "kept\n"), 0);
	tallyctl(c, N3, &r, "get", "config", NULL);
	assert_int_equal(r.status, 0);
	assert_non_null(strstr(r.out, "kept"));
	run_result_free(&r);
	/* The third node votes, so the cluster survives the loss of one of the other two. */
	node_kill(c, N2);
	cluster_leader(c);
	assert_int_equal(file_write(path("%s/config", c->nodes[N1].mount), "still\n"), 0);
	tallyctl(c, N3, &r, "get", "config", NULL);
	assert_non_null(strstr(r.out, "still"));
	run_result_free(&r);
}

static bool a_mounted_node_leads(void *ctx)
{
	return cluster_leader(ctx) != N3;
}

/* A witness is a member without a mount, here n3. It is made the leader, which takes one term
 * unless it led already. A further term shows that it has handed over. */
static void a_witness_hands_the_lead_to_a_member_with_a_mount(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, DEFAULT_OPTIONS);
	struct run_result r;
	c->nodes[N3].nomount = true;
	cluster_start(c);
	uint64_t term = node_status_number(c, N1, "term") + (cluster_leader(c) != N3);
	tallyctl(c, N3, &r, "move-leader", "n3", NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	assert_int_equal(file_write(path("%s/config", c->nodes[N1].mount), "kept\n"), 0);
	assert_true(wait_until(a_mounted_node_leads, c, CLUSTER_WAIT_MS));
	assert_true(node_status_number(c, N1, "term") > term);
}

static void version_and_help_options_print_name_and_usage(void **state)
{
	(void)state;
	struct run_result r;
	const char *const version[] = {tallyfs_binary(), "-V", NULL};
	const char *const help[] = {tallyfs_binary(), "-h", NULL};
	run_command(&r, version, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	assert_int_equal(r.status, 0);
	assert_non_null(strstr(r.out, "tallyfs"));
	run_result_free(&r);
	run_command(&r, help, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	assert_int_equal(r.status, 0);
	assert_non_null(strstr(r.out, "DATA MOUNTPOINT"));
	run_result_free(&r);
}

/* The socket would be open to all users between bind(2) and chmod(2). */
static void node_file_and_socket_are_private_whatever_the_umask(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, DEFAULT_OPTIONS);
	mode_t before = umask(0);
	node_spawn(c, N1);
	umask(before);
	node_await_mount(c, N1);
	assert_script_prints(c, "find $d1/node $d1/ctl -perm /077", "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(clean_restart_keeps_all_files_and_the_revision),
		STORY(restart_after_sigkill_keeps_all_closed_files),
		STORY(large_file_survives_sigkill_and_a_clean_restart),
		STORY(daemon_exits_cleanly_while_a_large_file_is_open),
		STORY(daemon_detaches_once_mounted_and_exits_when_unmounted),
		STORY(closed_standard_streams_are_not_taken_for_the_stores_files),
		STORY(sigint_stops_the_daemon_cleanly),
		STORY(a_read_only_mount_refuses_writes),
		STORY(a_node_without_a_mount_stores_and_answers),
		STORY(a_witness_hands_the_lead_to_a_member_with_a_mount),
		STORY(version_and_help_options_print_name_and_usage),
		STORY(node_file_and_socket_are_private_whatever_the_umask),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
