/* Tests how the outcome of each `tallyctl on-change` reaches the operator.
 *
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - mirror_sync waits until a mirror has every write.
 * - node_pause sends SIGSTOP. */
#include "tests/lib/mirrors.h"
#include "tests/lib/shell_tests.h"

enum { N1, N2, N3 }; /* Node indexes. */

/* n1 and n2 are members. The mirror n3 follows n2, and n4 follows n3. */
static void a_failed_test_on_a_second_level_mirror_is_reported_everywhere(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/2, /*options=*/"");

	(void)state;
	mirror_sync(c, mirror_up(c, mirror_key_file(c, N1, "site"), /*upstreams=*/"2",
				 DEFAULT_OPTIONS));
	mirror_sync(c, mirror_up(c, mirror_key_file(c, N1, "site/web"), /*upstreams=*/"3",
				 DEFAULT_OPTIONS));
	SCRIPT_OF_THIS_TEST(c);
}

/* n1 restarts while n3 is down, so it has never had a report of n3. */
static void publish_wait_reports_a_member_that_was_down_before_a_restart(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/3, /*options=*/"");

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
	struct cluster *c = mirrors_cluster(/*members=*/3, /*options=*/"");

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
