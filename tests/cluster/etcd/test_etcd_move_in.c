/* Snapshots of etcd become data directories. tests/system/etcd_move_in.py has the steps.
 *
 * assert_script_prints requires success and exactly the given output. */
#include "tests/lib/script.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

/* Runs the scenario of $steps that *state names. Its other argument is the directory of the
 * programs. */
static void run_steps(void **state)
{
	char script[256];

	skip_unless_mounts_work();
	snprintf(script, sizeof(script), "python3 -B $steps ${ctl%%/*} %s", (const char *)*state);
	assert_script_prints(cluster_new(1, /*options=*/""), script, "");
}

#define STEPS(name, steps)                                                                         \
	{                                                                                          \
#name, run_steps, NULL, cluster_teardown, steps                                    \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {
		STEPS(etcd_import_keeps_revisions_versions_events_and_leases, "history"),
		STEPS(a_snapshot_without_keys_keeps_its_revision, "empty"),
		STEPS(etcd_import_keeps_users_passwords_and_permissions, "users"),
		STEPS(init_keeps_etcds_revision_and_other_machines_can_join, "cluster"),
		STEPS(a_node_warns_if_etcd_root_differs_from_the_import, "other_root"),
		STEPS(init_from_an_etcd_snapshot_requires_etcd_root, "no_root"),
		STEPS(init_over_local_files_does_not_list_the_keys, "local_files"),
		STEPS(etcd_import_refuses_a_damaged_file_and_leaves_nothing, "damage"),
		STEPS(etcd_import_refuses_a_small_quota_or_disk, "limits"),
		STEPS(an_interrupted_etcd_import_leaves_nothing, "interrupt"),
	};
	char steps[PATH_MAX];

	if (!realpath("tests/system/etcd_move_in.py", steps))
		return 1;
	setenv("steps", steps, 1);
	return cmocka_run_group_tests_name("etcd_move_in", tests, NULL, NULL);
}
