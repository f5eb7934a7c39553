/* Tests what tallyctl, health and the metrics say in each state of a pair, and that each wrong use
 * of `member down` gets one line and changes nothing.
 *
 * A pair has no quorum with one member down. `member down OTHER --force` makes the survivor the
 * only voter ("forces" it), and with the option handover, a member that stops cleanly gives up its
 * vote. If both are forced, their histories diverge: a split brain. The shell functions are in
 * two_machines.sh: is_whole means that n1 is healthy and not alone, and `says PATTERN COMMAND`
 * searches tallyctl's output on n1.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - mirror_sync waits until a mirror has every write.
 * - node_pause sends SIGSTOP. */
#include "tests/lib/cluster.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <stdlib.h>

enum { N1, N2, N3 };

/* Starts a healthy pair, with "old" in the file f. */
static struct cluster *pair_up(const char *options)
{
	struct cluster *c = cluster_up(2, options);
	assert_script_prints(c, "eventually is_whole; ctl1 put f old >/dev/null", "");
	return c;
}

/* Runs `member down` on n1, which must refuse, and keep each member's role. */
static void assert_down_refused(struct cluster *c, const char *arguments, const char *words)
{
	assert_script_prints(c, "roles >before", "");
	assert_script_fails(c, formatted("ctl1 member down %s", arguments), EXIT_FAILURE, words);
	assert_script_prints(c, "roles | diff before -", "");
}

static void member_down_is_refused_with_three_members(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	node_kill(c, N2);
	node_kill(c, N3);
	assert_down_refused(c, "n2 --force", "only for a cluster of two");
}

static void member_down_is_refused_while_the_partner_works(void **state)
{
	(void)state;
	struct cluster *c = pair_up(DEFAULT_OPTIONS);
	assert_down_refused(c, "n2 --force", "n2 still works: stop it first");
	assert_script_prints(c, "echo new >$m2/f; cat $m1/f", "new\n");
}

static void member_down_needs_the_partners_name_and_force(void **state)
{
	(void)state;
	struct cluster *c = pair_up(DEFAULT_OPTIONS);
	node_kill(c, N2);
	assert_down_refused(c, "n1 --force", "can only continue without n2");
	assert_down_refused(c, "n7 --force", "can only continue without n2");
	assert_down_refused(c, "n2", "add --force");
	node_await_health(c, N1, "start n2, or see: tallyctl member down n2");
	assert_script_prints(c, "eventually says '^Down: no majority' status; expect_no_quorum",
			     "");
}

/* n1 hands over, and n2 writes alone before it dies. Forcing n1 would lose that write. */
static void member_down_is_refused_on_the_member_with_older_data(void **state)
{
	(void)state;
	struct cluster *c = pair_up("handover");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "echo new >$m2/f", "");
	node_kill(c, N2);
	node_start(c, N1);
	node_await_health(c, N1, "waiting for n2, which may have newer files");
	assert_down_refused(c, "n2 --force", "n2 had the only vote");
	node_start(c, N2);
	assert_script_prints(c, "eventually is_whole; cat $m1/f", "new\n");
}

static void member_down_is_refused_on_a_removed_member(void **state)
{
	(void)state;
	struct cluster *c = pair_up(DEFAULT_OPTIONS);
	node_kill(c, N1);
	assert_script_succeeds(c, "ctl2 member down n1 --force; ctl2 member remove n1");
	/* After a restart, n2 no longer sends the removal, so n1's log still shows a pair. */
	assert_int_equal(node_terminate(c, N2), 0);
	node_start(c, N2);
	node_start(c, N1);
	node_await_health(c, N1, "removed from the cluster");
	assert_down_refused(c, "n2 --force", "this node was removed");
}

/* n1 is the only voter, but after its crash it waits for n2, which might have been forced
 * meanwhile. The added n3 never runs. */
static void member_down_of_a_third_member_does_not_end_the_wait_for_the_partner(void **state)
{
	(void)state;
	struct cluster *c = pair_up("handover");
	assert_int_equal(node_terminate(c, N2), 0);
	assert_script_succeeds(c, "ctl1 member add n3 127.0.0.1:1");
	node_kill(c, N1);
	node_start(c, N1);
	node_await_health(c, N1, "member down n2");
	assert_down_refused(c, "n3 --force", "can only continue without n2");
	assert_script_succeeds(c, "ctl1 member down n2 --force; echo new >$m1/f");
}

/* n1 works alone after n2's handover. After a crash it waits for n2 instead, which might have been
 * forced meanwhile. */
static void a_member_is_reported_as_alone_until_its_partner_returns(void **state)
{
	(void)state;
	struct cluster *c = pair_up("handover");
	assert_int_equal(node_terminate(c, N2), 0);
	assert_script_prints(c, "expect_alone", "");
	assert_script_fails(c, "ctl1 leave", EXIT_FAILURE, "tallyctl member remove n2");

	node_kill(c, N1);
	node_start(c, N1);
	node_await_health(c, N1, "start n2, or see: tallyctl member down n2");
	assert_script_prints(c, "expect_no_quorum", "");
	node_start(c, N2);
	assert_script_prints(c, "eventually is_whole", "");
}

/* Each member is forced while the other can't answer. Then they meet. */
static void a_split_brain_is_reported_as_down_on_both_members(void **state)
{
	(void)state;
	struct cluster *c = pair_up(DEFAULT_OPTIONS);
	node_kill(c, N2);
	assert_script_succeeds(c, "ctl1 member down n2 --force");
	node_pause(c, N1);
	node_start(c, N2);
	assert_script_succeeds(c, "ctl2 member down n1 --force");
	node_resume(c, N1);
	node_await_health(c, N1, "split brain");
	node_await_health(c, N2, "split brain");
	assert_script_prints(c, "expect_split_brain ctl1; expect_split_brain ctl2", "");
}

/* n2's side of the split writes "lost", which an adopted copy of f installs. After n2 is wiped, the
 * copy must change to "kept", although both sides have used the same revision numbers. */
static void a_copy_is_compared_again_after_a_split_brain(void **state)
{
	(void)state;
	struct cluster *c = pair_up(DEFAULT_OPTIONS);
	node_kill(c, N2);
	assert_script_succeeds(c, "ctl1 member down n2 --force; ctl1 put f kept");
	node_pause(c, N1);
	node_start(c, N2);
	assert_script_succeeds(
		c, "ctl2 member down n1 --force; ctl2 put f lost; follow_and_edit_f_on_n2");
	node_kill(c, N2);
	assert_script_prints(c, "eventually grep -q waiting log; rm -r $d2/*", "");
	node_resume(c, N1);
	node_start(c, N2);
	assert_script_prints(c, "eventually grep -qx kept f; kill $(cat follower)", "");
}

/* Splits a pair, lets each side make some changes, and discards those of n2. The third node is a
 * mirror that has followed n2. */
static struct cluster *split_and_repair_with_mirror(int kept_changes, int lost_changes)
{
	struct cluster *c = mirrors_cluster(/*members=*/2, DEFAULT_OPTIONS);
	const char *key = mirror_key_file(c, N1, "web");

	node_terminate(c, mirror_up(c, key, /*upstreams=*/"2", DEFAULT_OPTIONS));
	node_kill(c, N2);
	assert_script_succeeds(
		c, formatted("ctl1 member down n2 --force; put_times ctl1 %d kept", kept_changes));
	node_pause(c, N1);
	node_start(c, N2);
	assert_script_succeeds(
		c, formatted("ctl2 member down n1 --force; put_times ctl2 %d lost", lost_changes));
	node_start(c, N3);
	assert_script_prints(c, "eventually grep -sqx lost $m3/f", "");
	mirror_sync(c, N3);
	node_kill(c, N2);
	assert_script_prints(c, "rm -r $d2/*", "");
	node_resume(c, N1);
	node_start(c, N2);
	return c;
}

/* The mirror has a change of n2's discarded history, at a revision that the cluster has passed. */
static void status_names_a_mirror_that_has_discarded_changes(void **state)
{
	(void)state;
	struct cluster *c = split_and_repair_with_mirror(/*kept_changes=*/5, /*lost_changes=*/1);
	assert_script_prints(c, "expect_mirror_needs_reset", "");
	assert_script_prints(c, "ctl3 mirror reset >/dev/null; eventually is_whole; cat $m3/f",
			     "kept");
}

/* The mirror has more revisions of n2's discarded history than the cluster has of its own. */
static void status_names_a_mirror_that_is_ahead_of_the_cluster(void **state)
{
	(void)state;
	struct cluster *c = split_and_repair_with_mirror(/*kept_changes=*/1, /*lost_changes=*/5);
	assert_script_prints(c, "expect_mirror_needs_reset", "");
	assert_script_prints(c, "ctl3 mirror reset >/dev/null; eventually is_whole; cat $m3/f",
			     "kept");
}

/* Handover works only with exactly two members. doctor must say so while n3 is listed, and each
 * daemon must log it once, although the members change again. */
static void a_third_member_without_a_vote_is_reported_to_turn_handover_off(void **state)
{
	(void)state;
	struct cluster *c = pair_up("handover");
	const char *count =
		formatted("grep -c 'handover is off.*member remove n3' %s %s | cut -d: -f2",
			  c->nodes[N1].log, c->nodes[N2].log);

	assert_script_succeeds(c, "ctl1 member add n3 127.0.0.1:1");
	assert_script_prints(c, "eventually says '^warning +options +handover is off.* n3 ' doctor",
			     "");
	assert_script_succeeds(c, "ctl1 member update n3 127.0.0.1:2; ctl2 member remove n3");
	assert_script_prints(c, "eventually is_whole; ! says 'handover is off' doctor", "");
	assert_script_prints(c, count, "1\n1\n");
}

/* Leaves f as "work" on n1, which was restored and forced, and as "newer" on n2. n1 goes back to an
 * older copy of its data directory, so it lacks n2's write. */
static struct cluster *pair_with_a_forced_old_disk(void)
{
	struct cluster *c = pair_up(NULL);
	node_pause(c, N1);
	assert_script_prints(c, "mkdir image; cp -a $d1/node $d1/wal $d1/store image", "");
	node_resume(c, N1);
	assert_script_succeeds(c, "ctl2 put f newer");
	assert_int_equal(node_terminate(c, N2), 0);
	node_kill(c, N1);
	assert_script_prints(c, "rm -r $d1/*; mv image/* $d1", "");
	node_start(c, N1);
	assert_script_succeeds(c, "ctl1 member down n2 --force; ctl1 put f work");
	node_start(c, N2);
	node_await_health(c, N1, "split brain");
	node_await_health(c, N2, "split brain");
	return c;
}

/* As above, but both crash right after the write, so n2 has usually not recorded its commit. It
 * then rejoins by itself. Either way, the write must survive, and status must say that it is at
 * risk. */
static void force_on_an_old_disk_keeps_the_last_second_of_the_partner(void **state)
{
	(void)state;
	struct cluster *c = pair_up(NULL);
	node_pause(c, N1);
	assert_script_prints(c, "mkdir image; cp -a $d1/node $d1/wal $d1/store image", "");
	node_resume(c, N1);
	assert_script_succeeds(c, "ctl2 put f last-second");
	node_kill(c, N2);
	node_kill(c, N1);
	assert_script_prints(c, "rm -r $d1/*; mv image/* $d1", "");
	node_start(c, N1);
	assert_script_succeeds(c, "ctl1 member down n2 --force; ctl1 put f work");
	node_spawn(c, N2);
	assert_script_succeeds(c, "eventually has_settled_with_a_split_brain");
	assert_int_equal(node_terminate(c, N2), 0);
	assert_script_succeeds(c, "data=$d2/store.kept.1; [ -d $data ] || data=$d2\n"
				  "$ctl recover $data --force >said 2>&1\n"
				  "grep -q last-second $data/store/data.mdb");
}

/* The operator resolves the split by wiping n2. */
static void a_restored_and_forced_member_keeps_its_work(void **state)
{
	(void)state;
	struct cluster *c = pair_with_a_forced_old_disk();
	assert_script_prints(c, "expect_split_brain ctl1; expect_split_brain ctl2; cat $m1/f",
			     "work");
	node_kill(c, N2);
	assert_script_prints(c, "rm -r $d2/*", "");
	node_start(c, N2);
	assert_script_prints(c, "eventually is_whole; cat $m2/f", "work");
}

/* The operator resolves the split by wiping n1. */
static void the_partner_of_a_restored_and_forced_member_can_be_kept(void **state)
{
	(void)state;
	struct cluster *c = pair_with_a_forced_old_disk();
	node_kill(c, N1);
	assert_script_succeeds(c, "rm -r $d1/*; ctl2 member down n1 --force");
	node_start(c, N1);
	assert_script_prints(c, "eventually is_whole; cat $m1/f", "newer");
}

/* n1 has the only copy of a write when its log is damaged. It rejoins with n2's data, but must keep
 * its own in store.kept.1, from which recover can read. */
static void damaged_data_of_an_only_voter_is_kept_and_named_by_doctor(void **state)
{
	(void)state;
	struct cluster *c = pair_up(DEFAULT_OPTIONS);
	node_kill(c, N2);
	assert_script_succeeds(c, "ctl1 member down n2 --force; ctl1 put f written-alone");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "LC_ALL=C sed -i s/tallywal/tallyWal/ $d1/wal/*.wal", "");
	node_spawn(c, N1);
	node_start(c, N2);
	node_await_health(c, N2, "n1 lost its data");
	assert_script_prints(c, "grep -q written-alone $d1/store/data.mdb", "");
	assert_script_succeeds(c, "ctl2 member down n1 --force");
	node_await_mount(c, N1);
	assert_script_prints(
		c, "eventually is_whole; expect_line \"^warning .* $d1/store.kept.1\" doctor", "");
	assert_script_prints(c, "grep -q written-alone $d1/store.kept.1/store/data.mdb", "");
	assert_script_prints(
		c, "$ctl recover $d1/store.kept.1 --yes --address 127.0.0.1:7799 >said 2>&1", "");
	assert_script_prints(c, "grep -q 'Kept data' said && ! grep 'move its data away' said", "");
}

static void doctor_warns_if_only_one_member_has_handover(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, DEFAULT_OPTIONS);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "handover");
	cluster_start(c);
	assert_script_prints(c, "eventually says '^warning +options +n2 lacks handover' doctor",
			     "");
	assert_script_prints(c, "! says '^fault +options' doctor", "");
}

static void health_names_a_partner_that_lost_its_data(void **state)
{
	(void)state;
	struct cluster *c = pair_up(DEFAULT_OPTIONS);
	node_kill(c, N2);
	assert_script_prints(c, "rm -r $d2/*", "");
	node_spawn(c, N2);
	node_await_health(c, N1, "n2 lost its data; see: tallyctl member down n2");
	assert_script_succeeds(c, "ctl1 member down n2 --force");
	node_await_mount(c, N2);
	assert_script_prints(c, "eventually is_whole; cat $m2/f", "old");
}

static void health_names_a_partner_whose_disk_hangs(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, "timeout=5s");
	disks_allow_delays(c);
	cluster_start(c);
	assert_script_prints(c, "eventually is_whole", "");
	disk_delay_syncs(c, N2, DISK_HANGS_MS);
	assert_script_fails(c, "mkdir $m1/d", EXIT_FAILURE, "timed out");
	node_await_health(c, N1, "disk of n2 hangs; repair it, or see: tallyctl member down n2");
	assert_script_succeeds(c, "ctl1 member down n2 --force; expect_alone");
	disk_delay_syncs(c, N2, /*ms=*/0);
	assert_script_prints(c, "eventually is_whole", "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(member_down_is_refused_with_three_members),
		TEST(member_down_is_refused_while_the_partner_works),
		TEST(member_down_needs_the_partners_name_and_force),
		TEST(member_down_is_refused_on_the_member_with_older_data),
		TEST(member_down_is_refused_on_a_removed_member),
		TEST(member_down_of_a_third_member_does_not_end_the_wait_for_the_partner),
		TEST(a_member_is_reported_as_alone_until_its_partner_returns),
		TEST(a_split_brain_is_reported_as_down_on_both_members),
		TEST(a_copy_is_compared_again_after_a_split_brain),
		TEST(status_names_a_mirror_that_has_discarded_changes),
		TEST(status_names_a_mirror_that_is_ahead_of_the_cluster),
		TEST(a_third_member_without_a_vote_is_reported_to_turn_handover_off),
		TEST(a_restored_and_forced_member_keeps_its_work),
		TEST(the_partner_of_a_restored_and_forced_member_can_be_kept),
		TEST(force_on_an_old_disk_keeps_the_last_second_of_the_partner),
		TEST(damaged_data_of_an_only_voter_is_kept_and_named_by_doctor),
		TEST(doctor_warns_if_only_one_member_has_handover),
		TEST(health_names_a_partner_that_lost_its_data),
		TEST(health_names_a_partner_whose_disk_hangs),
	};

	script_use("tests/cluster/ctl/two_machines.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
