/* Tries the ordinary ways to save a file (ways_to_save.sh) in each state that can refuse a save.
 * Exit status 0 must mean that the file is saved, and a failure must leave the old content.
 *
 * `try_all MOUNT` tries each way on a file of its own, `accepted` prints the ways that have exited
 * with 0, and `judge` those whose file does not match their status. n1 leads at the start.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - cluster_settle waits until all nodes have applied everything and are idle.
 * - node_pause sends SIGSTOP.
 * - With degraded=serial, a node without a quorum or a working disk reads its own replica instead
 *   of failing.
 * - keep_mount= keeps the mount while its daemon restarts.
 * - disk_fill takes all free space with the file DATA/ballast. */
#include "tests/lib/cluster.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <limits.h>
#include <stdlib.h>

#define NO_MISMATCH ""
#define NONE_ACCEPTED "\n"
#define ALL_EXIT_WITH_0 "0\n"

enum { N1, N2, N3 };

static struct cluster *c;

static void assert_prints(const char *script, const char *out)
{
	char file[PATH_MAX];

	assert_non_null(realpath("tests/cluster/replication/ways_to_save.sh", file));
	assert_script_prints(c, formatted(". '%s'; %s", file, script), out);
}

static void start(void)
{
	cluster_start(c);
	assert_prints("prepare; ctl1 move-leader n1 >/dev/null", "");
	cluster_settle(c);
}

static void start_on_small_disks(int members, const char *options)
{
	skip_unless_mounts_work();
	c = cluster_new(members, options);
	for (int i = 0; i < c->count; i++)
		disk_mount(c->nodes[i].data, /*megabytes=*/40);
	start();
}

static void up_with_disk_delays(int members, const char *options)
{
	skip_unless_mounts_work();
	c = cluster_new(members, options);
	disks_allow_delays(c);
	start();
}

/* A disk that is measured while it fills can be "nearly full", and still take writes. */
static void fill_disk_of(int node)
{
	node_pause(c, node);
	disk_fill(c->nodes[node].data);
	node_resume(c, node);
}

/* Frees the disks, and requires that `broken` lists the ways that have broken their promise. */
static void assert_files_match_statuses(const char *state, const char *broken)
{
	struct run_result r;

	/* btrfs reports freed space only after a commit. */
	assert_prints("for d in $d1 ${d2:-} ${d3:-}; do rm -f $d/ballast; sync -f $d; done", "");
	for (int i = 0; i < c->count; i++)
		node_await_health(c, i, "ok");
	cluster_settle(c);
	assert_prints("judge", broken);
	script_run(c, &r, "paste -s -d ' ' table");
	note("%s: %s", state, r.out);
	run_result_free(&r);
}

static void full_member_refuses_every_way_to_save(void **state)
{
	(void)state;
	start_on_small_disks(3, "timeout=30s");
	fill_disk_of(N3);
	node_await_health(c, N3, "n3 refuses");
	assert_prints("try_all $m3; accepted", NONE_ACCEPTED);
	assert_script_fails(c, "bash -c \": >$m3/cp\"", /*status=*/1, "No space left");
	assert_files_match_statuses("this member is full", NO_MISMATCH);
}

/* The new daemon has not heard of the other disks yet. */
static void restarted_full_member_refuses_every_way_to_save(void **state)
{
	(void)state;
	start_on_small_disks(3, "timeout=30s,keep_mount=5m");
	fill_disk_of(N3);
	node_await_health(c, N3, "n3 refuses");
	node_pause(c, N1);
	node_pause(c, N2);
	assert_int_equal(node_terminate(c, N3), 0);
	node_spawn(c, N3);
	assert_prints("(try_all $m3; touch tried) >/dev/null 2>&1 &", "");
	node_resume(c, N1);
	node_resume(c, N2);
	assert_prints("until [ -e tried ]; do sleep 0.05; done; accepted", NONE_ACCEPTED);
	assert_files_match_statuses("just restarted, and full", NO_MISMATCH);
}

static void restarted_healthy_member_accepts_every_way_to_save(void **state)
{
	(void)state;
	start_on_small_disks(3, "timeout=30s,keep_mount=5m");
	fill_disk_of(N3);
	node_await_health(c, N2, "n3 is full");
	assert_int_equal(node_terminate(c, N2), 0);
	node_spawn(c, N2);
	assert_prints("try_all $m2; cat status.* | sort -u", ALL_EXIT_WITH_0);
	assert_files_match_statuses("just restarted", NO_MISMATCH);
}

/* Removing n2 is refused too, because the full n3 would then be needed for every write. */
static void saves_are_refused_with_one_member_full_and_one_down(void **state)
{
	(void)state;
	start_on_small_disks(3, "timeout=30s");
	fill_disk_of(N3);
	node_await_health(c, N1, "n3 is full");
	assert_script_fails(c, "ctl1 member remove n2", /*status=*/1, "n3");
	node_kill(c, N2);
	node_await_health(c, N1, "no quorum has free space");
	assert_prints("try_all $m1; accepted", NONE_ACCEPTED);
	node_start(c, N2);
	assert_files_match_statuses("one is full and one down", NO_MISMATCH);
}

/* Deleting must work here, so the new file of install(1) must be admitted too. install deletes its
 * target first. Likewise, spare1 and spare2 may be written again after their deletion, but no third
 * file. */
static void full_majority_accepts_only_saves_that_replace_a_deleted_file(void **state)
{
	(void)state;
	start_on_small_disks(2, "timeout=30s");
	/* A deletion from before the disk was full must admit no save. */
	assert_prints("echo old | tee $m1/spare1 $m1/early >$m1/spare2; rm $m1/early", "");
	fill_disk_of(N2);
	node_await_health(c, N1, "n2 can store only 0 KiB");
	assert_prints("try_all $m1; accepted", "install\n");
	assert_prints("rm $m1/spare1 $m1/spare2; tee -a $m1/append <new >said 2>&1 && exit 1\n"
		      "cp new $m1/spare1; cp new $m1/spare2; ! cp new $m1/spare3 2>said",
		      "");
	assert_files_match_statuses("the majority is full", NO_MISMATCH);
}

/* Files of each size fill the quota, until less is left than rounding adds to a save. As on a local
 * disk, install(1) deletes its target before it learns that the new file does not fit. */
static void every_way_to_save_is_refused_at_the_quota(void **state)
{
	(void)state;
	start_on_small_disks(1, "quota=1M");
	assert_prints("fill_quota; try_all $m1; accepted; rm $m1/fill*", NONE_ACCEPTED);
	assert_files_match_statuses("the quota is reached", "install: status 1, and missing\n");
}

static void every_way_to_save_is_refused_without_a_quorum(void **state)
{
	(void)state;
	start_on_small_disks(2, "timeout=1s,degraded=serial");
	node_kill(c, N2);
	node_await_health(c, N1, "no leader");
	assert_prints("try_all $m1; accepted", NONE_ACCEPTED);
	node_start(c, N2);
	assert_files_match_statuses("no quorum", NO_MISMATCH);
}

/* Lets the disk of node `hung` hang, and requires that node `writer` refuses each way. The script
 * continues directly after the first write has timed out, as one that checks nothing would. */
static void assert_hung_disk_refuses_all(int hung, int writer, const char *state)
{
	disk_delay_syncs(c, hung, DISK_HANGS_MS);
	assert_prints(formatted("m=$m%d; mkdir $m/first 2>said && exit 1; try_all $m; accepted",
				writer + 1),
		      NONE_ACCEPTED);
	assert_prints(formatted("cat $m%d/cp", writer + 1), "old\n");
	disk_delay_syncs(c, hung, /*ms=*/0);
	for (int i = 0; i < c->count; i++)
		if (c->nodes[i].pid == 0)
			node_start(c, i);
	assert_files_match_statuses(state, NO_MISMATCH);
}

static void leader_of_two_refuses_saves_while_the_followers_disk_hangs(void **state)
{
	(void)state;
	up_with_disk_delays(2, "election=3s");
	assert_hung_disk_refuses_all(N2, N1, "two members, the follower's disk hangs");
}

static void serial_follower_of_two_refuses_saves_while_the_leaders_disk_hangs(void **state)
{
	(void)state;
	up_with_disk_delays(2, "election=3s,consistency=serial");
	assert_hung_disk_refuses_all(N1, N2, "two members, the leader's disk hangs");
}

static void three_members_refuse_saves_with_one_disk_hung_and_one_down(void **state)
{
	(void)state;
	up_with_disk_delays(3, "election=3s");
	node_kill(c, N3);
	assert_hung_disk_refuses_all(N2, N1, "three members, one hangs and one is down");
}

/* n1 and n2 are a quorum without n3. */
static void hung_disk_outside_the_quorum_refuses_only_its_own_members_saves(void **state)
{
	(void)state;
	up_with_disk_delays(3, "election=3s,timeout=3s");
	disk_delay_syncs(c, N3, DISK_HANGS_MS);
	assert_prints("mkdir $m1/first", "");
	node_await_health(c, N3, "disk has stalled");
	assert_prints("try_all $m3; accepted", NONE_ACCEPTED);
	assert_prints("try_all $m2; cat status.* | sort -u", ALL_EXIT_WITH_0);
	disk_delay_syncs(c, N3, /*ms=*/0);
	assert_files_match_statuses("three members, one hangs", NO_MISMATCH);
}

static void slow_disk_refuses_nothing(void **state)
{
	(void)state;
	up_with_disk_delays(2, "election=3s");
	disk_delay_syncs(c, N2, /*ms=*/400);
	assert_prints("try_all $m1; cat status.* | sort -u", ALL_EXIT_WITH_0);
	disk_delay_syncs(c, N2, /*ms=*/0);
	assert_files_match_statuses("a needed disk is slow", NO_MISMATCH);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(full_member_refuses_every_way_to_save),
		STORY(restarted_full_member_refuses_every_way_to_save),
		STORY(restarted_healthy_member_accepts_every_way_to_save),
		STORY(saves_are_refused_with_one_member_full_and_one_down),
		STORY(full_majority_accepts_only_saves_that_replace_a_deleted_file),
		STORY(every_way_to_save_is_refused_at_the_quota),
		STORY(every_way_to_save_is_refused_without_a_quorum),
		STORY(leader_of_two_refuses_saves_while_the_followers_disk_hangs),
		STORY(serial_follower_of_two_refuses_saves_while_the_leaders_disk_hangs),
		STORY(three_members_refuse_saves_with_one_disk_hung_and_one_down),
		STORY(hung_disk_outside_the_quorum_refuses_only_its_own_members_saves),
		STORY(slow_disk_refuses_nothing),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
