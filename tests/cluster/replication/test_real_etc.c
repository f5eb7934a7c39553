/* Tests the main job on real input: three members take a copy of this machine's /etc through cp -a,
 * while the leader is killed or its disk hangs. They also take it through publish, and then lose
 * power together.
 *
 * assert_script_prints requires success and exactly the given output. cluster_settle waits until
 * all nodes have applied everything and are idle. */
#include "ext/keep_mount/keeper.h"
#include "tests/lib/disks.h"
#include "tests/lib/faults.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdio.h>

/* The fault begins at this revision. Even the /etc of a minimal system makes hundreds more. */
#define FAULT_REVISION 50
#define COPY_LIMIT_MS (8 * CLUSTER_WAIT_MS)
#define EDITS 100
#define DISK_MEGABYTES 1024

static bool copy_has_begun(void *cluster)
{
	return node_status_number(cluster, /*node=*/0, "revision") >= FAULT_REVISION;
}

/* Starts cp -a on the node `writer`, and returns its pid once it has copied the first files. */
static int begin_copy(struct cluster *c, int writer)
{
	/* The real /etc could change during the test, so a local copy is the original. */
	assert_script_prints(c, "cp -a /etc original", "");
	const char *const cp[] = {"cp", "-a", path("%s/original", c->dir),
				  path("%s/etc", c->nodes[writer].mount), NULL};
	const int pid = run_spawn(cp, path("%s/cp.log", c->dir));

	assert_true(wait_until(copy_has_begun, c, CLUSTER_WAIT_MS));
	return pid;
}

static void assert_copy_still_runs_and_succeeds(struct cluster *c, int pid)
{
	int status;

	assert_false(await_child_exit(pid, 0, &status));
	assert_true(await_child_exit(pid, COPY_LIMIT_MS, &status));
	assert_int_equal(status, 0);
	assert_true(file_is(path("%s/cp.log", c->dir), ""));
}

static void assert_all_members_have_the_original(struct cluster *c)
{
	cluster_settle(c);
	assert_script_prints(c, "assert_all_trees_equal_the_original", "");
	assert_script_prints(c, "assert_history_is_equal_complete_and_readable", "");
	note("%d revisions", (int)node_status_number(c, /*node=*/0, "revision"));
}

/* cp writes through a follower, and must notice nothing. */
static void a_real_etc_survives_the_death_of_the_leader(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=30s,acl");
	const int leader = cluster_leader(c);
	const int pid = begin_copy(c, (leader + 1) % 3);

	node_kill(c, leader);
	assert_copy_still_runs_and_succeeds(c, pid);
	node_start(c, leader);
	assert_all_members_have_the_original(c);
}

/* cp writes through a follower, and must finish while the old leader's disk still hangs. */
static void a_real_etc_survives_a_hang_of_the_leaders_disk(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=30s,acl");
	disks_allow_delays(c);
	cluster_start(c);
	const int leader = cluster_leader(c);
	const int pid = begin_copy(c, (leader + 1) % 3);

	disk_delay_syncs(c, leader, DISK_HANGS_MS);
	assert_copy_still_runs_and_succeeds(c, pid);
	node_await_health(c, leader, "disk has stalled");
	disk_delay_syncs(c, leader, /*ms=*/0);
	assert_all_members_have_the_original(c);
}

/* All daemons stop before the first one dies, so that none can react to the loss of another. */
static void cut_power_of_all(struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		node_pause(c, i);
	for (int i = 0; i < c->count; i++) {
		const char *unsynced = path("%s/unsynced", c->nodes[i].data);
		node_kill(c, i);
		keeper_end(c->nodes[i].data);
		assert_int_equal(file_write(unsynced, "lost"), 0);
		faults_lose_unsynced(c, i);
		assert_false(file_is(unsynced, "lost"));
	}
}

static void note_size_of_original(const struct cluster *c)
{
	struct run_result r;

	script_run(c, &r, "print_size_of_original");
	note("%s", r.out);
	run_result_free(&r);
}

/* The disks are ext4 on loop devices. The power fails right after the last acknowledgement. */
static void a_published_etc_keeps_every_revision_through_a_power_cut_of_all(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=30s");
	const char *missing = faults_disks(c, DISK_MEGABYTES);
	if (missing) {
		printf("# skip: %s\n", missing);
		skip();
	}
	cluster_start(c);
	const int empty = (int)node_status_number(c, /*node=*/0, "revision");
	const int last = empty + 1 + EDITS;
	assert_script_prints(c, formatted("publish_copy_of_etc %d", empty + 1), "");
	note_size_of_original(c);
	for (int revision = empty + 2; revision <= last; revision++)
		assert_script_prints(c, formatted("edit_as_revision %d", revision), "");

	cut_power_of_all(c);
	const double power_returns = now_seconds();
	cluster_start(c);
	cluster_settle(c);
	note("all members are back after %.1f s", now_seconds() - power_returns);

	for (int i = 0; i < c->count; i++)
		assert_int_equal(node_status_number(c, i, "revision"), last);
	for (int revision = empty + 1; revision <= last; revision++)
		assert_script_prints(c, formatted("assert_all_members_show %d", revision), "");
	assert_script_prints(c, "! grep -E 'damaged|truncated' log?", "");
	assert_script_prints(
		c, formatted("edit_as_revision %d; assert_all_members_show %d", last + 1, last + 1),
		"");
	note("%d revisions compared on each member", last - empty);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_real_etc_survives_the_death_of_the_leader,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_real_etc_survives_a_hang_of_the_leaders_disk,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			a_published_etc_keeps_every_revision_through_a_power_cut_of_all,
			cluster_teardown),
	};
	script_use("tests/cluster/replication/real_etc.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
