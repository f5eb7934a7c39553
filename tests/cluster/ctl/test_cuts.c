/* Tests `tallyctl compact REV PATH`, and what the other commands do once a path has lost history.
 * Most tests run the function of their name in cuts.sh. */
#include "tests/lib/script.h"

#include <stdio.h>

/* A slow machine must neither fail a write nor split it into two revisions. */
#define OPTIONS "allow_other,timeout=30s,writeback_idle=0"

static void compact_with_a_path_erases_only_that_history(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void compact_with_a_path_refuses_bad_requests(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void compact_warns_of_another_name_that_keeps_the_content(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void refusals_name_the_cut_path_and_its_neighbours_still_work(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void log_and_blame_say_where_the_history_begins(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void a_search_crosses_a_cut_and_names_it(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void an_edit_of_a_copy_survives_a_cut_of_its_base(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void an_edit_is_published_after_a_cut_of_another_file_of_the_copy(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void status_shows_the_size_of_the_history(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void compact_names_a_member_that_is_off(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, OPTIONS);

	assert_int_equal(node_end(c, 2), 0);
	SCRIPT_OF_THIS_TEST(c);
	node_start(c, 2);
	script_says(c, "expect_refusal 'history of app/env' ctl3 get app/env --rev $(cat leaked)",
		    "");
}

static void the_longest_retain_applies_and_doctor_names_the_difference(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(2, OPTIONS);

	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "retain=5");
	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "retain=30");
	cluster_start(c);
	SCRIPT_OF_THIS_TEST(c);
}

static void doctor_tells_the_default_from_an_explicit_week(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(2, OPTIONS);

	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "retain=7d");
	cluster_start(c);
	script_says(c, "eventually doctor_says 'n2 has retain=7d, but n1 has no retain='", "");
}

static void doctor_warns_while_a_program_has_an_erased_file_open(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void counting_back_does_not_skip_erased_saves(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void compact_refuses_a_symbolic_link(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void blame_says_if_an_earlier_name_has_lost_its_history(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(compact_with_a_path_erases_only_that_history,
					  cluster_teardown),
		cmocka_unit_test_teardown(compact_with_a_path_refuses_bad_requests,
					  cluster_teardown),
		cmocka_unit_test_teardown(compact_warns_of_another_name_that_keeps_the_content,
					  cluster_teardown),
		cmocka_unit_test_teardown(refusals_name_the_cut_path_and_its_neighbours_still_work,
					  cluster_teardown),
		cmocka_unit_test_teardown(log_and_blame_say_where_the_history_begins,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_search_crosses_a_cut_and_names_it, cluster_teardown),
		cmocka_unit_test_teardown(an_edit_of_a_copy_survives_a_cut_of_its_base,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			an_edit_is_published_after_a_cut_of_another_file_of_the_copy,
			cluster_teardown),
		cmocka_unit_test_teardown(status_shows_the_size_of_the_history, cluster_teardown),
		cmocka_unit_test_teardown(compact_names_a_member_that_is_off, cluster_teardown),
		cmocka_unit_test_teardown(
			the_longest_retain_applies_and_doctor_names_the_difference,
			cluster_teardown),
		cmocka_unit_test_teardown(doctor_tells_the_default_from_an_explicit_week,
					  cluster_teardown),
		cmocka_unit_test_teardown(doctor_warns_while_a_program_has_an_erased_file_open,
					  cluster_teardown),
		cmocka_unit_test_teardown(counting_back_does_not_skip_erased_saves,
					  cluster_teardown),
		cmocka_unit_test_teardown(compact_refuses_a_symbolic_link, cluster_teardown),
		cmocka_unit_test_teardown(blame_says_if_an_earlier_name_has_lost_its_history,
					  cluster_teardown),
	};
	script_use("tests/cluster/ctl/cuts.sh");
	return cmocka_run_group_tests_name("cuts", tests, NULL, NULL);
}
