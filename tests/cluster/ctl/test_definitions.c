/* Tests the definitions of copies with adopt, unadopt and join, on loopback. Each test runs the
 * function of its name in definitions.sh. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdlib.h>

/* Provides a directory and ports. The script starts the nodes itself. */
static struct cluster *three_empty_machines(void)
{
	cluster_require();
	for (char machine = 'a'; machine <= 'c'; machine++) {
		setenv(path("RAFT_PORT_%c", machine), path("%d", free_port()), 1);
		setenv(path("CLIENT_PORT_%c", machine), path("%d", free_port()), 1);
	}
	return cluster_new(1, NULL);
}

static void command_runs_only_after_root_has_agreed(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

static void changed_option_is_reported_until_each_member_takes_it(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

static void old_copies_define_themselves_and_keep_their_options(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

static void replacement_gets_the_copies_and_variants_of_the_dead_member(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

static void join_adopts_only_the_paths_that_it_has_shown(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

static void join_retries_a_copy_whose_test_needs_another(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

static void unadopt_needs_no_quorum_and_the_last_one_deletes_the_definition(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

static void killed_adopt_is_finished_by_repeating_it(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

static void killed_join_is_finished_by_repeating_it(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(three_empty_machines());
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(command_runs_only_after_root_has_agreed),
		TEST(changed_option_is_reported_until_each_member_takes_it),
		TEST(old_copies_define_themselves_and_keep_their_options),
		TEST(replacement_gets_the_copies_and_variants_of_the_dead_member),
		TEST(join_adopts_only_the_paths_that_it_has_shown),
		TEST(join_retries_a_copy_whose_test_needs_another),
		TEST(unadopt_needs_no_quorum_and_the_last_one_deletes_the_definition),
		TEST(killed_adopt_is_finished_by_repeating_it),
		TEST(killed_join_is_finished_by_repeating_it),
	};

	script_use("tests/cluster/ctl/definitions.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
