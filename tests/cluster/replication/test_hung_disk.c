/* Tests what a cluster reports, and what keeps working, while a member's disk completes no sync.
 * test_ways_to_save.c has the saves that begin during that time.
 *
 * In a pair, every commit needs both disks. disk_delay_syncs with 0 ends the hang.
 *
 * - In scripts, $m1 is the mount of node n1, and ctl1 runs tallyctl on it. Likewise for n2 and so
 *   on.
 * - assert_script_prints requires success and exactly the given output.
 * - cluster_settle waits until all nodes have applied everything and are idle.
 * - With degraded=serial, a node without a quorum or a working disk reads its own replica instead
 *   of failing. */
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { N1, N2, N3 };

/* Starts a cluster that n1 leads, with the file f. Scripts find etcd's API at $e1, $e2 and $e3. */
static struct cluster *start_cluster(int members, const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(members, formatted("election=3s,etcd_tls=off,%s", options));

	for (int i = 0; i < members; i++) {
		const char *address = formatted("127.0.0.1:%d", free_port());
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "etcd=%s", address);
		setenv(path("e%d", i + 1), address, 1);
	}
	disks_allow_delays(c);
	cluster_start(c);
	assert_script_succeeds(c, "echo old >$m1/f; ctl1 move-leader n1");
	cluster_settle(c);
	return c;
}

/* Lets the disk of n2 hang, until a first write has timed out. */
static void stall_commits(struct cluster *c)
{
	disk_delay_syncs(c, N2, DISK_HANGS_MS);
	assert_script_fails(c, "mkdir $m1/first", 1, "timed out");
}

static void resume_commits(struct cluster *c)
{
	disk_delay_syncs(c, N2, /*ms=*/0);
	node_await_health(c, N1, "ok");
}

/* The probes are @status, @metrics, tallyctl status and doctor, and etcd's /health. */
static void every_probe_reports_stalled_commits(void **state)
{
	(void)state;
	const char *etcd_health = "curl -s -o /dev/null -w '%{http_code}' $e1/health";
	struct cluster *c = start_cluster(2, "timeout=5s");

	stall_commits(c);
	assert_script_prints(c, "grep -c '^health: commits have stalled' $m1/@status", "1\n");
	assert_script_prints(c, "grep ^tallyfs_healthy $m1/@metrics", "tallyfs_healthy 0\n");
	assert_script_prints(c, "ctl1 status >said || echo $?; head -n 1 said",
			     "3\nDown: no majority stores writes, so changes are refused.\n");
	assert_script_prints(c, "ctl1 doctor 2>&1 | grep -c '^fault.*majority'", "1\n");
	assert_script_prints(c, etcd_health, "503");
	resume_commits(c);
	assert_script_prints(c, etcd_health, "200");
	assert_script_succeeds(c, "until ctl1 status; do sleep 0.1; done");
}

/* Once the stall is known, n1 refuses changes before they reach the log, so none may appear after
 * it. Reads keep working. */
static void changes_refused_during_a_stall_never_take_effect(void **state)
{
	(void)state;
	struct cluster *c = start_cluster(2, "timeout=5s");

	stall_commits(c);
	assert_script_fails(c, "chmod +x $m1/f", /*status=*/1, "timed out");
	assert_script_fails(c, "mv $m1/f $m1/g", /*status=*/1, "timed out");
	assert_script_fails(c, "ctl1 put f new", /*status=*/3, "");
	assert_int_equal(truncate(path("%s/f", c->nodes[N1].mount), 0), -1);
	assert_int_equal(errno, ETIMEDOUT);
	assert_script_prints(c, "cat $m1/f $m2/f", "old\nold\n");
	resume_commits(c);
	assert_script_prints(c, "mkdir $m1/later; test ! -x $m2/f; cat $m2/f", "old\n");
}

/* A write to a file that was open before the stall is buffered, and saved afterwards. */
static void open_log_loses_no_line_during_a_stall(void **state)
{
	(void)state;
	struct cluster *c = start_cluster(2, "timeout=5s");
	int log = open(path("%s/f", c->nodes[N1].mount), O_WRONLY | O_APPEND | O_CLOEXEC);

	stall_commits(c);
	assert_int_equal(write(log, "line\n", 5), 5);
	resume_commits(c);
	assert_int_equal(close(log), 0);
	assert_script_prints(c, "cat $m2/f", "old\nline\n");
}

/* Begins a save as `{ a; b; } > f` does. The close of `a` times out, and stays in the log. */
static int begin_save_that_times_out(struct cluster *c, const char *name)
{
	const int fd = open(path("%s/%s", c->nodes[N1].mount, name),
			    O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);

	assert_int_equal(close(dup(fd)), 0);
	assert_int_equal(write(fd, "a\n", 2), 2);
	disk_delay_syncs(c, N2, DISK_HANGS_MS);
	assert_int_equal(close(dup(fd)) == 0 ? 0 : errno, ETIMEDOUT);
	return fd;
}

static bool has_logged_a_drop(void *cluster)
{
	const struct cluster *c = cluster;
	char *log = file_load(c->nodes[N1].log, &(size_t){0});
	const bool found = log && strstr(log, "is dropped");

	free(log);
	return found;
}

/* Writes the second part, whose close times out too. Lets the first part commit afterwards. */
static void drop_rest_of_save(struct cluster *c, int fd)
{
	assert_int_equal(write(fd, "b\n", 2), 2);
	assert_int_equal(close(fd) == 0 ? 0 : errno, ETIMEDOUT);
	assert_true(wait_until(has_logged_a_drop, c, CLUSTER_WAIT_MS));
	resume_commits(c);
	cluster_settle(c);
}

/* The save has failed as a whole, so its first part must stay invisible when it commits. */
static void first_part_of_a_dropped_save_replaces_no_file_after_a_stall(void **state)
{
	(void)state;
	struct cluster *c = start_cluster(2, "timeout=3s");

	drop_rest_of_save(c, begin_save_that_times_out(c, "f"));
	assert_script_prints(c, "cat $m1/f $m2/f", "old\nold\n");
}

static void first_part_of_a_dropped_save_creates_no_file_after_a_stall(void **state)
{
	(void)state;
	struct cluster *c = start_cluster(2, "timeout=3s");

	drop_rest_of_save(c, begin_save_that_times_out(c, "new"));
	assert_script_prints(c, "ls $m1; ls $m2", "f\nf\n");
}

/* The command in the log holds the whole content, so it may take effect although close(2) has timed
 * out. */
static void complete_save_that_timed_out_is_published_after_a_stall(void **state)
{
	(void)state;
	struct cluster *c = start_cluster(2, "timeout=3s");
	const int fd = begin_save_that_times_out(c, "f");

	assert_int_equal(close(fd) == 0 ? 0 : errno, ETIMEDOUT);
	resume_commits(c);
	cluster_settle(c);
	assert_script_prints(c, "cat $m1/f $m2/f", "a\na\n");
}

static bool watch_has_printed(const struct cluster *c, const char *words)
{
	char *text = file_load(path("%s/watch", c->dir), &(size_t){0});
	bool found = text && strstr(text, words);

	free(text);
	return found;
}

static bool watch_has_begun(void *c)
{
	return watch_has_printed(c, "old");
}

static bool watch_has_seen_the_change(void *c)
{
	return watch_has_printed(c, "changed");
}

/* n3 applies what the others have committed, so its watch continues while its disk hangs. It must
 * end only when n3 gets no more entries. */
static void etcd_watch_ends_only_when_its_hung_member_falls_behind(void **state)
{
	(void)state;
	struct cluster *c = start_cluster(3, "timeout=30s,degraded=serial");
	const char *const watch[] = {
		"sh", "-c", "exec timeout 120 etcdctl --endpoints $e3 watch --rev 1 f", NULL};
	const int pid = run_spawn(watch, path("%s/watch", c->dir));
	int status;

	assert_true(wait_until(watch_has_begun, c, CLUSTER_WAIT_MS));
	disk_delay_syncs(c, N3, DISK_HANGS_MS);
	assert_script_prints(c, "mkdir $m1/first", "");
	node_await_health(c, N3, "disk has stalled");
	assert_false(await_child_exit(pid, /*limit_ms=*/2000, &status));
	assert_script_prints(c, "echo changed >$m1/f", "");
	assert_true(wait_until(watch_has_seen_the_change, c, CLUSTER_WAIT_MS));

	/* The leader sends a follower only a few megabytes that it has not acknowledged. */
	assert_script_prints(c, "head -c 8M /dev/urandom >$m1/large", "");
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_true(watch_has_printed(c, "no leader"));
	disk_delay_syncs(c, N3, /*ms=*/0);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(every_probe_reports_stalled_commits),
		STORY(changes_refused_during_a_stall_never_take_effect),
		STORY(open_log_loses_no_line_during_a_stall),
		STORY(first_part_of_a_dropped_save_replaces_no_file_after_a_stall),
		STORY(first_part_of_a_dropped_save_creates_no_file_after_a_stall),
		STORY(complete_save_that_timed_out_is_published_after_a_stall),
		STORY(etcd_watch_ends_only_when_its_hung_member_falls_behind),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
