/* Tests tallyctl edit, and what conflicts and outages mean for local edits. The scripts are in
 * edit.sh. */
#include "tests/lib/script.h"

#define OPTIONS "timeout=30s,writeback_idle=0"

static void edit_publishes_only_its_file_and_keeps_mode_and_owner(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void edit_creates_files_and_follows_variants(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void edit_creates_no_file_that_needs_other_permissions(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void edit_refuses_local_files_and_hard_links(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void failed_edit_changes_nothing_and_keeps_the_text_private(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void edit_conflicts_only_with_a_change_of_the_same_file(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void edit_leaves_an_unpublished_edit_alone(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void edit_exits_with_4_if_this_machine_rejects_the_change(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void edit_on_a_terminal_offers_another_try_and_asks_for_the_reason(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void conflicts_and_forced_publishes_name_the_other_change(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void forced_pull_restores_the_last_good_files_without_a_quorum_or_node(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, OPTIONS);

	script_says(c, "adopt_app", "");
	assert_int_equal(node_end(c, 1), 0);
	script_says(c, "discard_edit_offline", "");
	assert_int_equal(node_end(c, 0), 0);
	script_says(c, "discard_edit_offline", "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(edit_publishes_only_its_file_and_keeps_mode_and_owner),
		TEST(edit_creates_files_and_follows_variants),
		TEST(edit_creates_no_file_that_needs_other_permissions),
		TEST(edit_refuses_local_files_and_hard_links),
		TEST(failed_edit_changes_nothing_and_keeps_the_text_private),
		TEST(edit_conflicts_only_with_a_change_of_the_same_file),
		TEST(edit_leaves_an_unpublished_edit_alone),
		TEST(edit_exits_with_4_if_this_machine_rejects_the_change),
		TEST(edit_on_a_terminal_offers_another_try_and_asks_for_the_reason),
		TEST(conflicts_and_forced_publishes_name_the_other_change),
		TEST(forced_pull_restores_the_last_good_files_without_a_quorum_or_node),
	};

	script_use("tests/cluster/ctl/edit.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
