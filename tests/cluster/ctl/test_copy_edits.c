/* Tests that the local edits of an adopted copy are not lost, and the messages about them. Each
 * test runs the function of its name in copy_edits.sh. */
#include "tests/lib/script.h"

static void pull_keeps_local_edits_and_refuses_unsafe_shared_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void no_local_file_is_lost_when_its_directory_becomes_a_link(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void edit_during_an_install_is_kept(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void edit_during_a_rollback_is_kept(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void first_publish_deletes_no_file_that_the_copy_never_had(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void diff_without_a_path_finds_the_local_edits(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void conflict_message_says_what_each_remedy_would_lose(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void likely_mistakes_with_publish_and_adopt_are_explained(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void pull_reports_a_missing_node_as_no_answer(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void malformed_options_file_gives_one_line_and_changes_nothing(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void rollback_of_confirm_replaces_only_drafts_of_its_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void rollback_of_confirm_is_loaded_despite_another_conflict(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void earlier_rollback_of_confirm_replaces_no_draft(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void rollback_of_confirm_displaces_a_draft_that_fails_the_test(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

static void rollback_of_confirm_is_loaded_despite_a_bad_later_revision(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, NULL));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(pull_keeps_local_edits_and_refuses_unsafe_shared_files),
		TEST(no_local_file_is_lost_when_its_directory_becomes_a_link),
		TEST(edit_during_an_install_is_kept),
		TEST(edit_during_a_rollback_is_kept),
		TEST(first_publish_deletes_no_file_that_the_copy_never_had),
		TEST(rollback_of_confirm_replaces_only_drafts_of_its_files),
		TEST(rollback_of_confirm_is_loaded_despite_another_conflict),
		TEST(earlier_rollback_of_confirm_replaces_no_draft),
		TEST(diff_without_a_path_finds_the_local_edits),
		TEST(conflict_message_says_what_each_remedy_would_lose),
		TEST(likely_mistakes_with_publish_and_adopt_are_explained),
		TEST(pull_reports_a_missing_node_as_no_answer),
		TEST(malformed_options_file_gives_one_line_and_changes_nothing),
		TEST(rollback_of_confirm_displaces_a_draft_that_fails_the_test),
		TEST(rollback_of_confirm_is_loaded_despite_a_bad_later_revision),
	};

	script_use("tests/cluster/ctl/copy_edits.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
