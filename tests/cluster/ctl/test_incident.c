/* Tests what an operator asks in an incident: locks, doctor on a terminal, and a stopped node. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

enum { N1, N2 }; /* Node indexes. */

/* Writes the functions of SCRIPT_REMEDY to the file that incident.sh sources. */
static struct cluster *with_helpers(struct cluster *c)
{
	assert_int_equal(file_write(path("%s/remedy.sh", c->dir), SCRIPT_REMEDY), 0);
	return c;
}
static void tallyctl_locks_lists_holders_and_waiters(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(with_helpers(cluster_up(2, "timeout=30s")));
}

static void status_leave_doctor_and_locks_report_a_stopped_member(void **state)
{
	(void)state;
	struct cluster *c = with_helpers(cluster_up(2, "timeout=30s"));
	script_says(c, "ls $m1 $m2", NULL);
	assert_int_equal(node_end(c, N2), 0);
	SCRIPT_OF_THIS_TEST(c);
}

static void leave_asks_for_confirmation_on_the_only_member(void **state)
{
	(void)state;
	cluster_require();
	SCRIPT_OF_THIS_TEST(with_helpers(cluster_new(1, "")));
}

static void tallyctl_finds_a_stopped_node_in_fstab_if_it_is_the_only_one(void **state)
{
	(void)state;
	cluster_require();
	SCRIPT_OF_THIS_TEST(with_helpers(cluster_new(1, "")));
}

static void leave_removes_the_configuration_of_a_crashed_node(void **state)
{
	(void)state;
	cluster_require();
	script_says(with_helpers(cluster_new(1, "")), path("port=%d; %s", free_port(), __func__),
		    "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(tallyctl_locks_lists_holders_and_waiters),
		STORY(status_leave_doctor_and_locks_report_a_stopped_member),
		STORY(leave_asks_for_confirmation_on_the_only_member),
		STORY(tallyctl_finds_a_stopped_node_in_fstab_if_it_is_the_only_one),
		STORY(leave_removes_the_configuration_of_a_crashed_node),
	};
	script_use("tests/cluster/ctl/incident.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
