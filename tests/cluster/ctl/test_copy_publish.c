/* Tests publish and the history commands on the paths of an adopted copy. The scripts are in
 * copy_publish.sh. */
#include "tests/lib/script.h"

#define OPTIONS "timeout=30s,writeback_idle=0"

static void restore_snapshot(struct cluster *c)
{
	assert_int_equal(node_end(c, 0), 0);
	script_says(c, "rm -r $d1; $ctl snapshot restore snap $d1 >out", "");
	node_start(c, 0);
}

static void publish_sends_only_the_local_edits_in_one_revision(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void publish_sends_links_and_deletions_but_no_new_private_file(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void refused_publish_makes_no_revision(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void publish_overwrites_a_change_of_another_machine_only_with_force(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void publish_and_undo_on_a_node_with_a_variant_change_only_the_variant(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void history_commands_accept_adopted_paths_unless_edits_are_at_stake(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void concurrent_publishes_of_different_files_both_succeed(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void publish_sends_nothing_if_the_cluster_is_restored_during_its_test(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, OPTIONS);

	script_says(c, "save_snapshot_and_edit", "");
	script_says(c, "pause_publish_in_its_test", "");
	restore_snapshot(c);
	script_says(c, "resume_publish_and_expect_refusal", "");
	script_says(c, "cat $m1/app/*", "1\n1\n");
}

static void service_publishes_no_edit_from_before_a_restore(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, OPTIONS);

	script_says(c, "save_snapshot_and_edit", "");
	/* With b back, the edit of a is the only difference from the snapshot. */
	script_says(c, "cp $m1/app/a etc1/app/b", "");
	script_says(c, "sed -i 's/edits = keep/edits = publish/' state1/copies/*.conf", "");
	restore_snapshot(c);
	script_says(c, "start_service_and_expect_refusal", "");
	script_says(c, "cat $m1/app/a", "1\n");
}

static void doctor_names_links_into_the_mount_and_outdated_variants(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(publish_sends_only_the_local_edits_in_one_revision),
		TEST(publish_sends_links_and_deletions_but_no_new_private_file),
		TEST(refused_publish_makes_no_revision),
		TEST(publish_overwrites_a_change_of_another_machine_only_with_force),
		TEST(publish_and_undo_on_a_node_with_a_variant_change_only_the_variant),
		TEST(doctor_names_links_into_the_mount_and_outdated_variants),
		TEST(history_commands_accept_adopted_paths_unless_edits_are_at_stake),
		TEST(concurrent_publishes_of_different_files_both_succeed),
		TEST(publish_sends_nothing_if_the_cluster_is_restored_during_its_test),
		TEST(service_publishes_no_edit_from_before_a_restore),
	};

	script_use("tests/cluster/ctl/copy_publish.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
