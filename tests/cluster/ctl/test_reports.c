/* Tests how the outcome of each `tallyctl on-change` reaches the operator. */
#include "tests/lib/mirrors.h"
#include "tests/lib/shell_tests.h"

enum { N1, N2, N3 }; /* Node indexes. */

static void a_failed_test_on_a_second_level_mirror_is_reported_everywhere(void **state)
{
	struct cluster *c = mirrors_cluster(2, "");

	(void)state;
	mirror_sync(c, mirror_up(c, mirror_key_file(c, N1, "site"), /*upstreams=*/"2",
				 DEFAULT_OPTIONS));
	mirror_sync(c, mirror_up(c, mirror_key_file(c, N1, "site/web"), /*upstreams=*/"3",
				 DEFAULT_OPTIONS));
	SCRIPT_OF_THIS_TEST(c);
}

static void publish_wait_reports_a_member_that_was_down_before_a_restart(void **state)
{
	struct cluster *c = mirrors_cluster(3, "");

	(void)state;
	assert_int_equal(node_terminate(c, N3), 0);
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	SCRIPT_OF_THIS_TEST(c);
}

/* The third member stands for one whose connection is still being made. It is silent for two
 * seconds, which is longer than the shortest wait of a publish. */
static void publish_waits_for_the_first_report_of_a_member(void **state)
{
	struct cluster *c = mirrors_cluster(3, "");

	(void)state;
	assert_int_equal(node_terminate(c, N1), 0);
	node_pause(c, N3);
	node_start(c, N1);
	SCRIPT_OF_THIS_TEST(c);
	node_resume(c, N3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			a_failed_test_on_a_second_level_mirror_is_reported_everywhere,
			cluster_teardown),
		cmocka_unit_test_teardown(
			publish_wait_reports_a_member_that_was_down_before_a_restart,
			cluster_teardown),
		cmocka_unit_test_teardown(publish_waits_for_the_first_report_of_a_member,
					  cluster_teardown),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
