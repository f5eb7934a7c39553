/* Snapshots of etcd become data directories. tests/system/etcd_move_in.py has the steps. */
#include "tests/lib/script.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

static void run_steps(void **state)
{
	char script[256];

	cluster_require();
	snprintf(script, sizeof(script), "python3 -B $steps ${ctl%%/*} %s", (const char *)*state);
	script_says(cluster_new(1, ""), script, "");
}

#define STEPS(name, steps)                                                                         \
	{                                                                                          \
#name, run_steps, NULL, cluster_teardown, steps                                    \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {
		STEPS(revisions_versions_events_and_leases_stay, "history"),
		STEPS(a_snapshot_without_keys_keeps_its_revision, "empty"),
		STEPS(users_passwords_and_rights_stay, "users"),
		STEPS(init_takes_no_revision_and_members_and_mirrors_join, "cluster"),
		STEPS(a_node_with_another_root_warns, "other_root"),
		STEPS(init_needs_a_root_for_the_keys, "no_root"),
		STEPS(init_over_local_files_does_not_list_the_keys, "local_files"),
		STEPS(a_damaged_file_gets_one_line_and_leaves_nothing, "damage"),
		STEPS(a_small_quota_or_disk_is_refused, "limits"),
		STEPS(an_interrupt_leaves_nothing, "interrupt"),
	};
	char steps[PATH_MAX];

	if (!realpath("tests/system/etcd_move_in.py", steps))
		return 1;
	setenv("steps", steps, 1);
	return cmocka_run_group_tests_name("etcd_move_in", tests, NULL, NULL);
}
