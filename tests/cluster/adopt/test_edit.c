/* Tests tallyctl edit, and what conflicts and outages mean for local edits. The tests without steps
 * in C are in test_edit.sh.
 *
 * assert_script_prints requires success and exactly the given output. writeback_idle=0 keeps a slow
 * machine from splitting a save into two revisions. */
#include "tests/lib/shell_tests.h"

#define OPTIONS "timeout=30s,writeback_idle=0"

/* discard_edit_offline edits the copy, and expects `pull --force` to undo that. It runs once with
 * n2 stopped, and once with n1 stopped too. */
static void forced_pull_restores_the_last_good_files_without_a_quorum_or_node(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, OPTIONS);

	assert_script_prints(c, "adopt_app", "");
	assert_int_equal(node_terminate(c, /*node=*/1), 0);
	assert_script_prints(c, "discard_edit_offline", "");
	assert_int_equal(node_terminate(c, /*node=*/0), 0);
	assert_script_prints(c, "discard_edit_offline", "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(forced_pull_restores_the_last_good_files_without_a_quorum_or_node),
	};

	return RUN_SHELL_AND_C_TESTS(tests);
}
