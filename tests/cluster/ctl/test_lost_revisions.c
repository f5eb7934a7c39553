/* Tests that no path or command passes off the files of a backup as a revision that its restore has
 * lost. The tests of etcd's API are in etcd/test_etcd_data.c.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

enum { N1 }; /* Node indexes. */

/* Restores a backup of revision 3, which loses the revisions 4 to 6. */
static struct cluster *cluster_that_lost_revisions_4_to_6(void)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, DEFAULT_OPTIONS);
	assert_script_succeeds(c, "mkdir $m1/d; ctl1 put d/f kept; ctl1 snapshot save snap");
	assert_script_succeeds(c, "for i in 4 5 6; do ctl1 put d/f lost$i; done");
	assert_script_prints(c, "cat $m1/d/f@5", "lost5");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_succeeds(c, "rm -r $d1; $ctl snapshot restore snap $d1");
	node_start(c, N1);
	assert_script_succeeds(c, "ctl1 put d/f new");
	return c;
}

/* These are the mount's ways to name revision 4 or 5, for a file, a directory or a watch. */
static void paths_of_a_revision_lost_in_a_restore_fail_with_enodata(void **state)
{
	(void)state;
	static const char *const paths[] = {"d/f@4", "d/f@5",  "d/f@/5",
					    "d@5/f", "@5/d/f", "d/@5/@watch"};
	struct cluster *c = cluster_that_lost_revisions_4_to_6();
	for (size_t i = 0; i < sizeof(paths) / sizeof(*paths); i++)
		assert_script_fails(c, formatted("head -c1 $m1/%s", paths[i]), /*status=*/1,
				    "No data available");
}

/* Afterwards the current file and the one of the backup must be unchanged. */
static void commands_refuse_a_revision_lost_in_a_restore(void **state)
{
	(void)state;
	static const char *const commands[] = {
		"get d/f --rev 4",
		"get d --prefix --rev 5",
		"get d/f@5",
		"log d@5",
		"blame d/f@5",
		"show 5",
		"diff 5",
		"diff 3 5 d",
		"undo 5",
		"rollback d 5",
		"rollback --dry-run d 5",
		"compact 5",
		"compact --dry-run 5",
		"watch d --rev 5",
		"watch d@4",
	};
	struct cluster *c = cluster_that_lost_revisions_4_to_6();
	for (size_t i = 0; i < sizeof(commands) / sizeof(*commands); i++)
		assert_script_fails(c, formatted("ctl1 %s", commands[i]), /*status=*/1,
				    "has lost revision");
	assert_script_prints(c, "cat $m1/d/f $m1/d/f@3", "newkept");
}

/* The mirror n2 starts after the restore, so to it the revision is simply older than its
 * history. */
static void a_mirror_refuses_a_revision_lost_in_a_restore(void **state)
{
	(void)state;
	struct cluster *c = cluster_that_lost_revisions_4_to_6();
	mirror_up(c, mirror_key_file(c, N1, "all"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	assert_script_fails(c, "cat $m2/d/f@5", /*status=*/1, "No data available");
	assert_script_fails(c, "ctl2 get d/f --rev 5", /*status=*/1, "compacted");
}

/* d/f holds "kept" at revision 3, which the backup has, and "new" after the restore. */
static void history_from_before_a_restore_stays_usable(void **state)
{
	(void)state;
	struct cluster *c = cluster_that_lost_revisions_4_to_6();
	assert_script_prints(c, "cat $m1/d/f@-1 $m1/d/f@/3", "keptkept");
	assert_script_prints(c, "{ ctl1 diff 3 d; ctl1 diff d/f@-1; } | grep -cx -e -kept", "2\n");
	assert_script_succeeds(c, "ctl1 blame d/f; ctl1 log --all; ctl1 log -p; ctl1 show d");
	assert_script_prints(c, "ctl1 undo d/f >said 2>&1; cat $m1/d/f", "kept");
	assert_script_prints(c, "rm $m1/d/f; ctl1 rollback d 3 >said 2>&1; cat $m1/d/f", "kept");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(paths_of_a_revision_lost_in_a_restore_fail_with_enodata),
		STORY(commands_refuse_a_revision_lost_in_a_restore),
		STORY(a_mirror_refuses_a_revision_lost_in_a_restore),
		STORY(history_from_before_a_restore_stays_usable),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
