/* Tests the publish of a copy that is interrupted before it knows whether it has committed. The
 * tests without steps in C are in test_copy_in_doubt.sh.
 *
 * Each test ends by running the shell function of its own name (__func__), which has the steps. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"
#include "tests/lib/wall_clock.h"

/* The script sets the clock of n1, which wall_clocks allows. */
static void abandoned_publish_keeps_its_timer_only_if_it_has_committed(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, DEFAULT_OPTIONS);

	wall_clocks(c);
	cluster_start(c);
	assert_script_prints(c, formatted("%s%s", SCRIPT_REMEDY, __func__), "");
}

static void disk_failure_during_a_publish_reports_an_unknown_outcome(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);

	assert_script_prints(c, formatted("node_pid=%d; %s", c->nodes[0].pid, __func__), "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(abandoned_publish_keeps_its_timer_only_if_it_has_committed),
		TEST(disk_failure_during_a_publish_reports_an_unknown_outcome),
	};

	return RUN_SHELL_AND_C_TESTS(tests);
}
