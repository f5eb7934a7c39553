/* Tries the ordinary ways to save a file (ways_to_save.sh) in each state that can refuse a save.
 * Exit status 0 must mean that the file is saved, and a failure must leave the old content. */
#include "tests/lib/cluster.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <limits.h>
#include <stdlib.h>

enum { N1, N2, N3 };

static struct cluster *c;

static void says(const char *script, const char *out)
{
	char file[PATH_MAX];

	assert_non_null(realpath("tests/cluster/replication/ways_to_save.sh", file));
	script_says(c, path(". '%s'; %s", file, script), out);
}

static void start(void)
{
	cluster_start(c);
	says("prepare; ctl1 move-leader n1 >/dev/null", "");
	cluster_settle(c);
}

static void up(int members, const char *options)
{
	cluster_require();
	c = cluster_new(members, options);
	for (int i = 0; i < c->count; i++)
		disk_mount(c->nodes[i].data, 40);
	start();
}

static void up_with_disk_delays(int members, const char *options)
{
	cluster_require();
	c = cluster_new(members, options);
	disks_allow_delays(c);
	start();
}

/* A disk that is measured while it fills can be "nearly full", and still take writes. */
static void fill(int node)
{
	node_stop(c, node);
	disk_fill(c->nodes[node].data);
	node_continue(c, node);
}

/* Frees the disks, and requires that `broken` lists the ways that have broken their promise. */
static void judge(const char *state, const char *broken)
{
	struct run_result r;

	/* btrfs reports freed space only after a commit. */
	says("for d in $d1 ${d2:-} ${d3:-}; do rm -f $d/ballast; sync -f $d; done", "");
	for (int i = 0; i < c->count; i++)
		node_await_health(c, i, "ok");
	cluster_settle(c);
	says("judge", broken);
	script_run(c, &r, "paste -s -d ' ' table");
	note("%s: %s", state, r.out);
	run_done(&r);
}

static void on_a_full_member(void **state)
{
	(void)state;
	up(3, "timeout=30s");
	fill(2);
	node_await_health(c, 2, "n3 refuses");
	says("try_all $m3; accepted", "\n");
	script_refuses(c, "bash -c \": >$m3/cp\"", 1, "No space left");
	judge("this member is full", "");
}

/* The new daemon has not heard of the other disks yet. */
static void on_a_full_member_that_has_just_restarted(void **state)
{
	(void)state;
	up(3, "timeout=30s,keep_mount=5m");
	fill(2);
	node_await_health(c, 2, "n3 refuses");
	node_stop(c, 0);
	node_stop(c, 1);
	assert_int_equal(node_end(c, 2), 0);
	node_spawn(c, 2);
	says("(try_all $m3; touch tried) >/dev/null 2>&1 &", "");
	node_continue(c, 0);
	node_continue(c, 1);
	says("until [ -e tried ]; do sleep 0.05; done; accepted", "\n");
	judge("just restarted, and full", "");
}

static void on_a_healthy_member_that_has_just_restarted(void **state)
{
	(void)state;
	up(3, "timeout=30s,keep_mount=5m");
	fill(2);
	node_await_health(c, 1, "n3 is full");
	assert_int_equal(node_end(c, 1), 0);
	node_spawn(c, 1);
	says("try_all $m2; cat status.* | sort -u", "0\n");
	judge("just restarted", "");
}

static void with_one_member_full_and_one_down(void **state)
{
	(void)state;
	up(3, "timeout=30s");
	fill(2);
	node_await_health(c, 0, "n3 is full");
	script_refuses(c, "ctl1 member remove n2", 1, "n3");
	node_kill(c, 1);
	node_await_health(c, 0, "no quorum has free space");
	says("try_all $m1; accepted", "\n");
	node_start(c, 1);
	judge("one is full and one down", "");
}

/* Deleting must work here, so the new file of install(1) must be admitted too. */
static void with_a_full_majority(void **state)
{
	(void)state;
	up(2, "timeout=30s");
	/* A deletion from before the disk was full must admit no save. */
	says("echo old | tee $m1/spare1 $m1/early >$m1/spare2; rm $m1/early", "");
	fill(1);
	node_await_health(c, 0, "n2 can store only 0 KiB");
	says("try_all $m1; accepted", "install\n");
	says("rm $m1/spare1 $m1/spare2; tee -a $m1/append <new >said 2>&1 && exit 1\n"
	     "cp new $m1/spare1; cp new $m1/spare2; ! cp new $m1/spare3 2>said",
	     "");
	judge("the majority is full", "");
}

/* Files of each size fill the quota, until less is left than rounding adds to a save. As on a local
 * disk, install(1) deletes its target before it learns that the new file does not fit. */
static void at_the_quota(void **state)
{
	(void)state;
	up(1, "quota=1M");
	/* 2,000 bytes take a page of 4 KiB, and about 2,500 bytes are free. */
	says("{ head -c 2000 /dev/zero | tr '\\0' '#'; echo; echo new; } >new\n"
	     "for i in 1 2 3 4 5 6 7 8 9; do echo >$m1/fill-gap$i; done\n"
	     "for size in 100000 5000 1; do\n"
	     "  head -c $size /dev/zero >piece\n"
	     "  while i=$((i + 1)) && cp piece $m1/fill$i; do :; done\n"
	     "done 2>/dev/null\n"
	     "rm $m1/fill-gap*; try_all $m1; accepted; rm $m1/fill*",
	     "\n");
	judge("the quota is reached", "install: status 1, and missing\n");
}

static void without_a_quorum(void **state)
{
	(void)state;
	up(2, "timeout=1s,degraded=serial");
	node_kill(c, 1);
	node_await_health(c, 0, "no leader");
	says("try_all $m1; accepted", "\n");
	node_start(c, 1);
	judge("no quorum", "");
}

/* Lets the disk of node `hung` hang, and requires that node `writer` refuses each way. The script
 * continues directly after the first write has timed out, as one that checks nothing would. */
static void assert_hung_disk_refuses_all(int hung, int writer, const char *state)
{
	disk_delay_syncs(c, hung, DISK_HANGS_MS);
	says(path("m=$m%d; mkdir $m/first 2>said && exit 1; try_all $m; accepted", writer + 1),
	     "\n");
	says(path("cat $m%d/cp", writer + 1), "old\n");
	disk_delay_syncs(c, hung, 0);
	for (int i = 0; i < c->count; i++)
		if (c->nodes[i].pid == 0)
			node_start(c, i);
	judge(state, "");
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

static void hung_disk_outside_the_quorum_refuses_only_its_own_members_saves(void **state)
{
	(void)state;
	up_with_disk_delays(3, "election=3s,timeout=3s");
	disk_delay_syncs(c, N3, DISK_HANGS_MS);
	says("mkdir $m1/first", "");
	node_await_health(c, N3, "disk has stalled");
	says("try_all $m3; accepted", "\n");
	says("try_all $m2; cat status.* | sort -u", "0\n");
	disk_delay_syncs(c, N3, 0);
	judge("three members, one hangs", "");
}

static void slow_disk_refuses_nothing(void **state)
{
	(void)state;
	up_with_disk_delays(2, "election=3s");
	disk_delay_syncs(c, N2, 400);
	says("try_all $m1; cat status.* | sort -u", "0\n");
	disk_delay_syncs(c, N2, 0);
	judge("a needed disk is slow", "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(on_a_full_member),
		STORY(on_a_full_member_that_has_just_restarted),
		STORY(on_a_healthy_member_that_has_just_restarted),
		STORY(with_one_member_full_and_one_down),
		STORY(with_a_full_majority),
		STORY(at_the_quota),
		STORY(without_a_quorum),
		STORY(leader_of_two_refuses_saves_while_the_followers_disk_hangs),
		STORY(serial_follower_of_two_refuses_saves_while_the_leaders_disk_hangs),
		STORY(three_members_refuse_saves_with_one_disk_hung_and_one_down),
		STORY(hung_disk_outside_the_quorum_refuses_only_its_own_members_saves),
		STORY(slow_disk_refuses_nothing),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
