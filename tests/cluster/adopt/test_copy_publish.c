/* Tests publish and the history commands on the paths of an adopted copy. The tests without steps
 * in C are in test_copy_publish.sh.
 *
 * A copy's state refers to revisions of the cluster, which a restore may lose. The shell functions
 * edit a in the copy etc1/app, after a snapshot in which a and b contain "1".
 *
 * - In scripts, $m1 is the mount of node n1, and $d1 its data directory.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - writeback_idle=0 keeps a slow machine from splitting a save into two revisions. */
#include "tests/lib/shell_tests.h"

#define OPTIONS "timeout=30s,writeback_idle=0"

static void restore_snapshot(struct cluster *c)
{
	assert_int_equal(node_terminate(c, /*node=*/0), 0);
	assert_script_prints(c, "rm -r $d1; $ctl snapshot restore snap $d1 >out", "");
	node_start(c, /*node=*/0);
}

static void publish_sends_nothing_if_the_cluster_is_restored_during_its_test(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, OPTIONS);

	assert_script_prints(c, "save_snapshot_and_edit", "");
	assert_script_prints(c, "pause_publish_in_its_test", "");
	restore_snapshot(c);
	assert_script_prints(c, "resume_publish_and_expect_refusal", "");
	assert_script_prints(c, "cat $m1/app/*", "1\n1\n");
}

static void service_publishes_no_edit_from_before_a_restore(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, OPTIONS);

	assert_script_prints(c, "save_snapshot_and_edit", "");
	/* With b back, the edit of a is the only difference from the snapshot. */
	assert_script_prints(c, "cp $m1/app/a etc1/app/b", "");
	assert_script_prints(c, "sed -i 's/edits = keep/edits = publish/' state1/copies/*.conf",
			     "");
	restore_snapshot(c);
	assert_script_prints(c, "start_service_and_expect_refusal", "");
	assert_script_prints(c, "cat $m1/app/a", "1\n");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(publish_sends_nothing_if_the_cluster_is_restored_during_its_test),
		TEST(service_publishes_no_edit_from_before_a_restore),
	};

	return RUN_SHELL_AND_C_TESTS(tests);
}
