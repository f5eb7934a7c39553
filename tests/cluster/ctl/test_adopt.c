/* Tests tallyctl adopt, and the messages about files that a mount hides. Each test runs the
 * function of its name in adopt.sh. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#define OPTIONS "timeout=30s,writeback_idle=0"

static void second_adopt_keeps_differing_files_until_a_forced_pull(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void only_one_of_two_concurrent_adopts_uploads_its_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(2, OPTIONS));
}

static void adopt_that_ends_in_a_conflict_keeps_its_name_and_options(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void repeated_adopt_merges_options_and_the_service_uses_them(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void dry_runs_of_adopt_and_pull_predict_and_change_nothing(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void publish_gives_a_recorded_group_no_new_write_access(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void publish_keeps_concurrent_writes_to_excluded_names(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void publish_leaves_excluded_names_and_recorded_owners_alone(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void pull_repair_rolls_back_a_crash_without_a_node_or_a_reload(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void unadopt_and_leave_keep_the_local_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void adopt_refuses_unsafe_paths_and_uploads_nothing(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, OPTIONS);
	const char *key = cluster_secret(c);

	cluster_start(c);
	script_says(c, path("key=%s; %s", key, __func__), "");
}

static void adopt_describes_units_that_do_not_simply_reload(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void unit_is_either_reloaded_or_restarted(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void recipe_that_cannot_apply_changes_nothing(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void nftables_guard_detects_tables_and_chains_of_other_programs(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void mount_warns_if_it_hides_files(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(cluster_up(1, OPTIONS));
}

static void join_prints_no_private_content_of_the_files_that_it_hides(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(2, OPTIONS);

	cluster_secret(c);
	cluster_start(c);
	script_says(c, path("port=%d; %s", free_port(), __func__), "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(second_adopt_keeps_differing_files_until_a_forced_pull),
		TEST(only_one_of_two_concurrent_adopts_uploads_its_files),
		TEST(adopt_that_ends_in_a_conflict_keeps_its_name_and_options),
		TEST(repeated_adopt_merges_options_and_the_service_uses_them),
		TEST(dry_runs_of_adopt_and_pull_predict_and_change_nothing),
		TEST(publish_gives_a_recorded_group_no_new_write_access),
		TEST(publish_keeps_concurrent_writes_to_excluded_names),
		TEST(publish_leaves_excluded_names_and_recorded_owners_alone),
		TEST(pull_repair_rolls_back_a_crash_without_a_node_or_a_reload),
		TEST(unadopt_and_leave_keep_the_local_files),
		TEST(adopt_refuses_unsafe_paths_and_uploads_nothing),
		TEST(adopt_describes_units_that_do_not_simply_reload),
		TEST(unit_is_either_reloaded_or_restarted),
		TEST(recipe_that_cannot_apply_changes_nothing),
		TEST(nftables_guard_detects_tables_and_chains_of_other_programs),
		TEST(mount_warns_if_it_hides_files),
		TEST(join_prints_no_private_content_of_the_files_that_it_hides),
	};

	script_use("tests/cluster/ctl/adopt.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
