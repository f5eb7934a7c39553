/* Tests `tallyctl compact REV PATH`, and what the other commands do once a path has lost history.
 * The tests without steps in C are in test_cuts.sh.
 *
 * - In scripts, ctl1 runs tallyctl on node n1. Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - writeback_idle=0 keeps a slow machine from splitting a save into two revisions. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#include <stdio.h>

/* A slow machine must neither fail a write nor split it into two revisions. */
#define OPTIONS "allow_other,timeout=30s,writeback_idle=0"

/* n3 is off while the script erases the history of app/env. Once it is back, it must refuse the
 * erased revision too, which the script has left in the file "leaked". Its log must name the path,
 * and that of n1 also the user. */
static void compact_names_a_member_that_is_off(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, OPTIONS);

	assert_int_equal(node_terminate(c, /*node=*/2), 0);
	SCRIPT_OF_THIS_TEST(c);
	node_start(c, /*node=*/2);
	/* Unlike a read of an old revision, this one waits until n3 has caught up. */
	assert_script_prints(c, "ctl3 get app/env", "fixed\n");
	assert_script_prints(
		c, "expect_refusal 'history of app/env' ctl3 get app/env --rev $(cat leaked)", "");
	assert_script_prints(
		c, formatted("grep -c 'app/env .* on request of .' %s", c->nodes[0].log), "1\n");
	assert_script_prints(
		c, formatted("grep -c 'erasing the history of app/env ' %s", c->nodes[2].log),
		"1\n");
}

/* retain=N keeps the last N revisions. */
static void the_longest_retain_applies_and_doctor_names_the_difference(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, OPTIONS);

	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "retain=5");
	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "retain=30");
	cluster_start(c);
	SCRIPT_OF_THIS_TEST(c);
}

/* doctor must report the difference between retain=7d on n2, and no such option on n1. */
static void doctor_tells_the_default_from_an_explicit_week(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, OPTIONS);

	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "retain=7d");
	cluster_start(c);
	assert_script_prints(c, "eventually doctor_says 'n2 has retain=7d, but n1 has no retain='",
			     "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(compact_names_a_member_that_is_off, cluster_teardown),
		cmocka_unit_test_teardown(
			the_longest_retain_applies_and_doctor_names_the_difference,
			cluster_teardown),
		cmocka_unit_test_teardown(doctor_tells_the_default_from_an_explicit_week,
					  cluster_teardown),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
