/* Tests the passes of `tallyctl pull`. The stories are the functions of copy.sh. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"
#include "tests/lib/wall_clock.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* Returns the script that plays a story, or skips the test if it can't run here. */
static const char *story_script(const char *call)
{
	static char script[PATH_MAX + 64];
	char file[PATH_MAX];

	cluster_require();
	if (geteuid() != 0)
		skip();
	assert_non_null(realpath("tests/cluster/ctl/copy.sh", file));
	snprintf(script, sizeof(script), ". '%s'; %s", file, call);
	return script;
}

static void story_with(int members, const char *options, const char *call, const char *out)
{
	const char *script = story_script(call);

	script_says(cluster_up(members, options), script, out);
}

static void story(int members, const char *call, const char *out)
{
	story_with(members, NULL, call, out);
}

static void a_kill_at_each_sync_leaves_the_old_or_the_new_tree(void **state)
{
	(void)state;
	story(1, "kills true", "1 new\n");
}

static void a_kill_at_each_sync_of_the_way_back_leaves_the_old_tree(void **state)
{
	(void)state;
	story(1, "kills false", "0 old\n");
}

static void a_half_written_mount_point_is_restored(void **state)
{
	(void)state;
	story(1, "torn_mount_point", "new app\n");
}

static void many_files_are_synced_together_before_any_is_renamed(void **state)
{
	(void)state;
	story(1, "batches",
	      "failed: 4 fchmod 2 syncfs\n"
	      "failed: 4 fchmod 2 syncfs\n"
	      "4 fchmod 2 syncfs 4 rename 2 syncfs\n"
	      "1 fchmod 1 fsync 1 rename\n");
}

static void an_edit_of_a_mount_point_is_not_taken_for_a_torn_write(void **state)
{
	(void)state;
	story(1, "edited_mount_point", "a b c old old mine\n");
}

static void a_rollback_survives_failed_syncs_and_lost_temporary_files(void **state)
{
	(void)state;
	story(1, "faulty_rollbacks", "old old old old 0\nold old old old 1\nold old old old 0\n");
}

static void a_rollback_needs_space_for_only_one_file(void **state)
{
	(void)state;
	story(1, "rollback_on_a_full_disk", "old old old 0\n");
}

static void deletions_and_wider_modes_wait_for_the_sync(void **state)
{
	(void)state;
	story(1, "early_changes", "a b c d e gone 700 700\na b c d e moved 755 700\n");
}

static void only_a_mount_point_is_written_in_place(void **state)
{
	(void)state;
	story(1, "busy_temporary", "old old old\n");
}

static void a_full_disk_leaves_the_old_tree(void **state)
{
	(void)state;
	story(1, "full_disk", "");
}

static void a_user_who_races_with_links_reaches_nothing_outside(void **state)
{
	(void)state;
	story(1, "racing_user", "");
}

static void the_test_is_private_and_a_failure_brings_the_old_files_back(void **state)
{
	(void)state;
	story(1, "failures", "new old new old 71:72 0:0\n");
}

static void local_edits_stay_and_unfit_sources_change_nothing(void **state)
{
	(void)state;
	story(1, "edits", "a b x y mine own\n");
}

static void an_idle_copy_writes_nothing(void **state)
{
	(void)state;
	story(1, "idle", "");
}

static void a_failure_stops_a_roll_and_a_conflict_does_not(void **state)
{
	(void)state;
	story(2, "roll", "bad 1 1\n");
}

static void no_acl_or_group_makes_the_file_of_a_user_roots(void **state)
{
	(void)state;
	story(1, "writers", "acl\nowner\ngroup\n1\n");
}

static void no_local_file_is_lost_when_its_directory_becomes_a_link(void **state)
{
	(void)state;
	story(1, "in_the_way", "backup mine\n");
}

static void no_edit_is_lost_during_an_install(void **state)
{
	(void)state;
	story(1, "late_edit 1 true", "a b old mine\n");
}

static void no_edit_is_lost_on_the_way_back(void **state)
{
	(void)state;
	story(1, "late_edit 3 false", "a b old mine\n");
}

static void no_publish_deletes_files_that_the_copy_never_had(void **state)
{
	(void)state;
	story(1, "first_publish", "mine theirs mine theirs\n");
}

static void no_pass_takes_back_the_publish_that_it_has_waited_for(void **state)
{
	(void)state;
	story(1, "pass_behind_publish", "2 2 2\n");
}

static void no_user_gains_access_because_an_acl_stays_behind(void **state)
{
	(void)state;
	story(1, "local_acls", "its ACL\nits ACL\n600\n");
}

static void files_come_back_with_their_xattrs_and_set_id_bits(void **state)
{
	(void)state;
	story(1, "extras", "644\n");
}

static void no_user_may_write_a_directory_above_the_shared_files(void **state)
{
	(void)state;
	story(1, "parents",
	      "/: users other than root\na: users other than root\n"
	      "a/b: users other than root\nowner\n");
}

static void a_start_retries_no_failed_verification(void **state)
{
	(void)state;
	story(1, "restart", "bad\n");
}

static void the_service_publishes_no_conflict_of_the_first_pass(void **state)
{
	(void)state;
	story(1, "first_conflict publish", "a mine\n");
}

static void the_service_reverts_no_conflict_of_the_first_pass(void **state)
{
	(void)state;
	story(1, "first_conflict revert", "a mine\n");
}

static void an_ended_copy_stays_ended(void **state)
{
	(void)state;
	story(1, "ended", "");
}

static void a_missing_node_is_no_usage_error(void **state)
{
	(void)state;
	story(1, "no_node", "3\n3\n");
}

static void a_malformed_options_file_gives_one_line_and_changes_nothing(void **state)
{
	(void)state;
	story(1, "bad_options", "1 1 1\n1 1 1\n1 1 1\n1 1 1\n");
}

static void owners_travel_and_no_name_forges_one(void **state)
{
	(void)state;
	story(1, "owners", "xxxxx yy\nno-such-user\n");
}

static void a_user_who_loses_a_directory_gets_no_later_file(void **state)
{
	(void)state;
	story(1, "lost_directory", "early:0 kept:4321 late:0\n");
}

static void unadopt_removes_a_damaged_state(void **state)
{
	(void)state;
	story(1, "damaged_state", "copies\n");
}

static void diff_without_a_path_leads_to_the_local_edits(void **state)
{
	(void)state;
	story(1, "bare_diff", "1\n-old\n+new\n");
}

static void a_bad_file_is_rolled_back_though_it_was_here_first(void **state)
{
	(void)state;
	story(1, "same_bad_edit", "good good good\n");
}

static void a_draft_that_breaks_the_reload_is_moved_aside(void **state)
{
	(void)state;
	story(1, "loaded_draft", "draft draft good\ngood good good 1\ngood news\n");
}

static void edits_are_reverted_while_the_shared_files_fail(void **state)
{
	(void)state;
	story(1, "revert_during_failure", "");
}

static void huge_deep_and_busy_files_block_no_change(void **state)
{
	(void)state;
	story(1, "stubborn_files", "");
}

static void a_former_owner_keeps_no_acl_and_no_line(void **state)
{
	(void)state;
	story(1, "former_owner", "0\n");
}

static void only_root_publishes_a_new_reader_of_a_secret(void **state)
{
	(void)state;
	story(1, "taken_secret",
	      "/home/gone root:root\n/home/key root:root\n/tls.key 4321:root\n"
	      "/home/gone 4321:root\n");
}

static void nothing_keeps_a_harmful_draft_loaded(void **state)
{
	(void)state;
	story(1, "hard_rescues",
	      "good good good\ngood good good\ngood good good\nconf large local new2 other\n"
	      "good good good\n");
}

static void a_unit_that_a_draft_has_stopped_is_started_again(void **state)
{
	(void)state;
	story(1, "rescued_unit", "good good good\n");
}

static void a_revert_loads_only_the_last_good_files(void **state)
{
	(void)state;
	story(1, "revert_after_publish", "good good\n");
}

static void status_says_that_the_node_has_refused_an_edit(void **state)
{
	(void)state;
	story_with(1, "quota=1M", "refused_by_the_node", "");
}

static void an_edit_after_an_unrecorded_publish_is_kept(void **state)
{
	(void)state;
	story(1, "unrecorded_publish", "1\n");
}

static void an_abandoned_publish_is_cancelled(void **state)
{
	(void)state;
	story(1, "abandoned_publish", "found 0 leases\nlate\nlate\nsecond\n/new daemon:root\n");
}

static void an_abandoned_publish_keeps_its_timer_only_if_it_has_committed(void **state)
{
	(void)state;
	const char *script =
		path("%s%s", SCRIPT_REMEDY, story_script("abandoned_publish_with_timer"));
	struct cluster *c = cluster_new(3, NULL);

	wall_clocks(c);
	cluster_start(c);
	script_says(c, script, "found 0 leases\nrisky\nfound 1 leases\nfound 1 leases\n");
}

static void a_commit_during_its_cancellation_is_undone_completely(void **state)
{
	(void)state;
	story(1, "commit_while_cancelling", "found 0 leases\nsmall\n");
}

static void a_disk_that_fails_during_a_publish_is_not_a_refusal(void **state)
{
	(void)state;
	char call[64];

	story_script("");
	struct cluster *c = cluster_up(1, NULL);
	snprintf(call, sizeof(call), "publish_on_failing_disk %d", c->nodes[0].pid);
	script_says(c, story_script(call), "status 3\nmay still take effect\n");
}

static void a_publish_that_cannot_be_recorded_is_refused(void **state)
{
	(void)state;
	story(1, "publish_with_full_state", "1\nconf\nother\n");
}

static void a_full_state_causes_no_second_reload(void **state)
{
	(void)state;
	story(1, "full_state", "good\n");
}

static void a_test_that_writes_a_file_is_not_repeated_forever(void **state)
{
	(void)state;
	story(1, "test_writes_a_file", "3\n");
}

static void likely_mistakes_get_a_message(void **state)
{
	(void)state;
	story(1, "pitfalls",
	      "no timer\ntypo: No such file\na new private file\n2\nconf key other\n");
}

static void edits_are_reverted_without_a_quorum(void **state)
{
	(void)state;
	story(2, "revert_without_quorum", "");
}

static void a_conflict_says_what_each_remedy_would_lose(void **state)
{
	(void)state;
	story(1, "conflict_messages",
	      "1\nother: not in the cluster, so pull --force would remove it\n");
}

static void several_paths_are_tested_and_installed_together(void **state)
{
	(void)state;
	story(1, "several_paths", "1\n1\n2\n2\n");
}

static void files_that_the_command_builds_are_not_published_forever(void **state)
{
	(void)state;
	story(1, "self_edits publish", "3\n");
}

static void files_that_the_command_builds_are_not_reverted_forever(void **state)
{
	(void)state;
	story(1, "self_edits revert", "3\n");
}

static void an_edit_is_published_and_corrected_without_a_command(void **state)
{
	(void)state;
	story(1, "correction", "1 bad\n");
}

static void no_user_gets_a_directory_of_root_by_renaming_it(void **state)
{
	(void)state;
	story(1, "swapped_directory", "0 700\n");
}

static void revert_is_not_blocked_and_keeps_a_limited_number_of_files(void **state)
{
	(void)state;
	story(1, "reverts", "f huge 110 100\n");
}

static void a_publish_before_the_first_pass_is_loaded_and_verified(void **state)
{
	(void)state;
	story(1, "forced_first_publish", "better\n");
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_teardown(a_kill_at_each_sync_leaves_the_old_or_the_new_tree,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_kill_at_each_sync_of_the_way_back_leaves_the_old_tree,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_half_written_mount_point_is_restored, cluster_teardown),
	cmocka_unit_test_teardown(many_files_are_synced_together_before_any_is_renamed,
				  cluster_teardown),
	cmocka_unit_test_teardown(an_edit_of_a_mount_point_is_not_taken_for_a_torn_write,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_rollback_survives_failed_syncs_and_lost_temporary_files,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_rollback_needs_space_for_only_one_file, cluster_teardown),
	cmocka_unit_test_teardown(deletions_and_wider_modes_wait_for_the_sync, cluster_teardown),
	cmocka_unit_test_teardown(only_a_mount_point_is_written_in_place, cluster_teardown),
	cmocka_unit_test_teardown(a_full_disk_leaves_the_old_tree, cluster_teardown),
	cmocka_unit_test_teardown(a_user_who_races_with_links_reaches_nothing_outside,
				  cluster_teardown),
	cmocka_unit_test_teardown(the_test_is_private_and_a_failure_brings_the_old_files_back,
				  cluster_teardown),
	cmocka_unit_test_teardown(local_edits_stay_and_unfit_sources_change_nothing,
				  cluster_teardown),
	cmocka_unit_test_teardown(an_idle_copy_writes_nothing, cluster_teardown),
	cmocka_unit_test_teardown(a_failure_stops_a_roll_and_a_conflict_does_not, cluster_teardown),
	cmocka_unit_test_teardown(no_acl_or_group_makes_the_file_of_a_user_roots, cluster_teardown),
	cmocka_unit_test_teardown(no_local_file_is_lost_when_its_directory_becomes_a_link,
				  cluster_teardown),
	cmocka_unit_test_teardown(no_edit_is_lost_during_an_install, cluster_teardown),
	cmocka_unit_test_teardown(no_edit_is_lost_on_the_way_back, cluster_teardown),
	cmocka_unit_test_teardown(no_publish_deletes_files_that_the_copy_never_had,
				  cluster_teardown),
	cmocka_unit_test_teardown(no_pass_takes_back_the_publish_that_it_has_waited_for,
				  cluster_teardown),
	cmocka_unit_test_teardown(no_user_gains_access_because_an_acl_stays_behind,
				  cluster_teardown),
	cmocka_unit_test_teardown(files_come_back_with_their_xattrs_and_set_id_bits,
				  cluster_teardown),
	cmocka_unit_test_teardown(no_user_may_write_a_directory_above_the_shared_files,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_start_retries_no_failed_verification, cluster_teardown),
	cmocka_unit_test_teardown(the_service_publishes_no_conflict_of_the_first_pass,
				  cluster_teardown),
	cmocka_unit_test_teardown(the_service_reverts_no_conflict_of_the_first_pass,
				  cluster_teardown),
	cmocka_unit_test_teardown(an_ended_copy_stays_ended, cluster_teardown),
	cmocka_unit_test_teardown(a_missing_node_is_no_usage_error, cluster_teardown),
	cmocka_unit_test_teardown(a_malformed_options_file_gives_one_line_and_changes_nothing,
				  cluster_teardown),
	cmocka_unit_test_teardown(owners_travel_and_no_name_forges_one, cluster_teardown),
	cmocka_unit_test_teardown(a_user_who_loses_a_directory_gets_no_later_file,
				  cluster_teardown),
	cmocka_unit_test_teardown(unadopt_removes_a_damaged_state, cluster_teardown),
	cmocka_unit_test_teardown(edits_are_reverted_without_a_quorum, cluster_teardown),
	cmocka_unit_test_teardown(a_conflict_says_what_each_remedy_would_lose, cluster_teardown),
	cmocka_unit_test_teardown(a_bad_file_is_rolled_back_though_it_was_here_first,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_draft_that_breaks_the_reload_is_moved_aside, cluster_teardown),
	cmocka_unit_test_teardown(edits_are_reverted_while_the_shared_files_fail, cluster_teardown),
	cmocka_unit_test_teardown(huge_deep_and_busy_files_block_no_change, cluster_teardown),
	cmocka_unit_test_teardown(a_former_owner_keeps_no_acl_and_no_line, cluster_teardown),
	cmocka_unit_test_teardown(only_root_publishes_a_new_reader_of_a_secret, cluster_teardown),
	cmocka_unit_test_teardown(nothing_keeps_a_harmful_draft_loaded, cluster_teardown),
	cmocka_unit_test_teardown(a_unit_that_a_draft_has_stopped_is_started_again,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_revert_loads_only_the_last_good_files, cluster_teardown),
	cmocka_unit_test_teardown(status_says_that_the_node_has_refused_an_edit, cluster_teardown),
	cmocka_unit_test_teardown(an_edit_after_an_unrecorded_publish_is_kept, cluster_teardown),
	cmocka_unit_test_teardown(an_abandoned_publish_is_cancelled, cluster_teardown),
	cmocka_unit_test_teardown(an_abandoned_publish_keeps_its_timer_only_if_it_has_committed,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_commit_during_its_cancellation_is_undone_completely,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_disk_that_fails_during_a_publish_is_not_a_refusal,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_publish_that_cannot_be_recorded_is_refused, cluster_teardown),
	cmocka_unit_test_teardown(a_full_state_causes_no_second_reload, cluster_teardown),
	cmocka_unit_test_teardown(a_test_that_writes_a_file_is_not_repeated_forever,
				  cluster_teardown),
	cmocka_unit_test_teardown(likely_mistakes_get_a_message, cluster_teardown),
	cmocka_unit_test_teardown(diff_without_a_path_leads_to_the_local_edits, cluster_teardown),
	cmocka_unit_test_teardown(several_paths_are_tested_and_installed_together,
				  cluster_teardown),
	cmocka_unit_test_teardown(files_that_the_command_builds_are_not_published_forever,
				  cluster_teardown),
	cmocka_unit_test_teardown(files_that_the_command_builds_are_not_reverted_forever,
				  cluster_teardown),
	cmocka_unit_test_teardown(an_edit_is_published_and_corrected_without_a_command,
				  cluster_teardown),
	cmocka_unit_test_teardown(no_user_gets_a_directory_of_root_by_renaming_it,
				  cluster_teardown),
	cmocka_unit_test_teardown(revert_is_not_blocked_and_keeps_a_limited_number_of_files,
				  cluster_teardown),
	cmocka_unit_test_teardown(a_publish_before_the_first_pass_is_loaded_and_verified,
				  cluster_teardown),
};

int main(void)
{
	return cmocka_run_group_tests(tests, NULL, NULL);
}
