/* Tests tallyctl export with the real git. */
#include "tests/lib/cluster.h"
#include "tests/lib/script.h"

/* A slow machine must neither fail a write nor split it into two revisions. */
#define MOUNT_OPTIONS "allow_other,timeout=30s,writeback_idle=0"

static void run_script(void **name)
{
	script_says(cluster_up(2, MOUNT_OPTIONS), *name, "");
}

#define SCRIPT_TEST(name)                                                                          \
	{                                                                                          \
#name, run_script, NULL, cluster_teardown, (char[])                                \
		{                                                                                  \
#name                                                                      \
		}                                                                                  \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCRIPT_TEST(a_commit_has_the_author_time_message_and_revision_of_its_save),
		SCRIPT_TEST(a_later_export_from_another_member_repeats_the_commits),
		SCRIPT_TEST(a_save_that_is_still_being_written_does_not_change_earlier_commits),
		SCRIPT_TEST(odd_names_and_large_files_arrive_unchanged),
		SCRIPT_TEST(renames_links_and_changes_of_type_give_the_right_trees),
		SCRIPT_TEST(files_that_git_cannot_hold_are_left_out_and_named),
		SCRIPT_TEST(after_a_compaction_the_first_commit_is_the_oldest_tree),
		SCRIPT_TEST(a_cut_file_enters_with_its_oldest_version_and_is_named),
		SCRIPT_TEST(git_rejects_a_stream_that_is_incomplete),
		SCRIPT_TEST(a_history_of_many_pages_is_exported_in_order),
		SCRIPT_TEST(export_refuses_other_users_and_unknown_paths),
	};
	script_use("tests/cluster/ctl/export.sh");
	return cmocka_run_group_tests_name("export", tests, NULL, NULL);
}
