/* Tests what an operator asks in an incident: locks, doctor on a terminal, and a stopped node.
 *
 * Most steps are in test_incident.sh. SCRIPT_OF_THIS_TEST runs the function there that has the
 * test's name. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

enum { N1, N2 }; /* Node indexes. */

/* Writes the functions of SCRIPT_REMEDY to the file that test_incident.sh sources. */
static struct cluster *with_helpers(struct cluster *c)
{
	assert_int_equal(file_write(path("%s/remedy.sh", c->dir), SCRIPT_REMEDY), 0);
	return c;
}

static struct cluster *cluster_with_helpers(int count, const char *options)
{
	return with_helpers(cluster_up(count, options));
}

static struct cluster *directory_with_helpers(void)
{
	skip_unless_mounts_work();
	return with_helpers(cluster_new(1, DEFAULT_OPTIONS));
}

/* The listing makes sure that both nodes have joined before n2 stops. */
static void status_leave_doctor_and_locks_report_a_stopped_member(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_helpers(2, "timeout=30s");
	assert_script_succeeds(c, "ls $m1 $m2");
	assert_int_equal(node_terminate(c, N2), 0);
	SCRIPT_OF_THIS_TEST(c);
}

/* Runs the shell function of this name, with a free port in $port. */
static void leave_removes_the_configuration_of_a_crashed_node(void **state)
{
	(void)state;
	assert_script_prints(directory_with_helpers(),
			     formatted("port=%d; %s", free_port(), __func__), "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(status_leave_doctor_and_locks_report_a_stopped_member),
		STORY(leave_removes_the_configuration_of_a_crashed_node),
	};
	shell_setup_add((struct shell_setup){.name = "cluster_with_helpers",
					     .start = cluster_with_helpers});
	shell_setup_add((struct shell_setup){.name = "directory_with_helpers",
					     .start_fixed = directory_with_helpers});
	return RUN_SHELL_AND_C_TESTS(tests);
}
