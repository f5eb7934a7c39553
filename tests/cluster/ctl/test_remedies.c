/* Runs the commands that messages propose, as they are printed. Remedies that need mirrors, tokens
 * or several members are tested where these are. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#define MOUNT_OPTIONS "timeout=30s,writeback_idle=0"

static struct cluster *c;

/* Runs a function of remedies.sh, with the free ports $port1 and $port2. */
static void run_shell_function(const char *name)
{
	assert_int_equal(file_write(path("%s/remedy.sh", c->dir), SCRIPT_REMEDY), 0);
	script_says(c, path("port1=%d port2=%d; %s", free_port(), free_port(), name), "");
}

static int stop_all(void **state)
{
	if (c)
		run_shell_function("stop_all_nodes");
	c = NULL;
	return cluster_teardown(state);
}

static void commands_suggested_by_usage_errors_work(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void commands_suggested_by_undo_and_publish_work(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void the_suggested_command_resumes_a_stopped_rollout(void **state)
{
	(void)state;
	c = cluster_up(2, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void commands_suggested_for_private_and_hidden_files_work(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void the_command_suggested_by_doctor_unmounts_a_kept_mount(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void commands_suggested_by_startup_errors_work(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void the_suggested_member_add_commands_work(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void commands_suggested_by_doctor_for_mounts_disks_and_ports_work(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void suggested_commands_reach_their_own_cluster_from_another_mount(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void commands_suggested_by_adopt_work_for_any_path(void **state)
{
	(void)state;
	c = cluster_up(2, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void doctor_names_a_revision_only_if_no_other_can_be_the_cause(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

static void backup_lists_nightly_files_and_refuses_other_subcommands(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	run_shell_function(__func__);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, stop_all)
	const struct CMUnitTest tests[] = {
		STORY(commands_suggested_by_usage_errors_work),
		STORY(commands_suggested_by_undo_and_publish_work),
		STORY(the_suggested_command_resumes_a_stopped_rollout),
		STORY(commands_suggested_for_private_and_hidden_files_work),
		STORY(the_command_suggested_by_doctor_unmounts_a_kept_mount),
		STORY(commands_suggested_by_startup_errors_work),
		STORY(the_suggested_member_add_commands_work),
		STORY(commands_suggested_by_doctor_for_mounts_disks_and_ports_work),
		STORY(suggested_commands_reach_their_own_cluster_from_another_mount),
		STORY(commands_suggested_by_adopt_work_for_any_path),
		STORY(doctor_names_a_revision_only_if_no_other_can_be_the_cause),
		STORY(backup_lists_nightly_files_and_refuses_other_subcommands),
	};
	script_use("tests/cluster/ctl/remedies.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
