/* Tests the publish of a copy that is interrupted before it knows whether it has committed. Each
 * test runs the function of its name in copy_in_doubt.sh. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"
#include "tests/lib/wall_clock.h"

static void edit_after_an_unrecorded_publish_is_kept(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void pull_cancels_an_abandoned_publish(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void abandoned_publish_keeps_its_timer_only_if_it_has_committed(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(3, NULL);

	wall_clocks(c);
	cluster_start(c);
	script_says(c, path("%s%s", SCRIPT_REMEDY, __func__), "");
}

static void publish_that_commits_during_its_cancellation_is_undone(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void disk_failure_during_a_publish_reports_an_unknown_outcome(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, NULL);

	script_says(c, path("node_pid=%d; %s", c->nodes[0].pid, __func__), "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(edit_after_an_unrecorded_publish_is_kept),
		TEST(pull_cancels_an_abandoned_publish),
		TEST(abandoned_publish_keeps_its_timer_only_if_it_has_committed),
		TEST(publish_that_commits_during_its_cancellation_is_undone),
		TEST(disk_failure_during_a_publish_reports_an_unknown_outcome),
	};

	script_use("tests/cluster/ctl/copy_in_doubt.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
