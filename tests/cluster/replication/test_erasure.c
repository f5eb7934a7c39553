/* Tests that `tallyctl compact now PATH` takes a secret out of all data directories and new
 * backups, without any further write.
 *
 * The shell functions are in erasure.sh. leak_secrets writes secrets into web/env and web/big,
 * remove_secrets overwrites them, and erase_secrets cuts the history of both. is_clean searches the
 * raw bytes of a directory for them. web/conf must keep its history.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - cluster_settle waits until all nodes have applied everything and are idle. */
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

enum { N1, N2, N3, N4, N5 }; /* Node indexes. */

/* Also writes the revision that has the secrets into the file "leaked". */
static void leak_secrets(struct cluster *c)
{
	assert_script_prints(c, "leak_secrets", "");
	cluster_settle(c);
	assert_script_prints(
		c, formatted("echo %d >leaked", (int)node_status_number(c, N1, "revision")), "");
}

/* n3 is off during the erasure, and n2 crashes directly after it. The others erase their logs too,
 * so n3 needs a snapshot. */
static void members_erase_a_secret_although_one_crashes_and_one_is_off(void **state)
{
	struct cluster *c = cluster_up(3, "timeout=30s");

	(void)state;
	leak_secrets(c);
	assert_script_prints(c, "has_both_secrets $d1 $d2 $d3", "");
	assert_int_equal(node_terminate(c, N3), 0);
	/* This stands for a snapshot whose transfer broke off. */
	assert_script_prints(c, "cp -r $d3/store $d2/store.new; remove_secrets; erase_secrets", "");
	node_kill(c, N2);
	node_start(c, N2);
	assert_script_prints(c, "eventually is_clean $d1 $d2", "");
	node_start(c, N3);
	assert_script_prints(c, "eventually is_clean $d3; grep -q 'installed a snapshot' log3", "");
	assert_script_prints(c, "for m in $m1 $m2 $m3; do has_only_the_other_history $m; done", "");
}

static void a_new_backup_and_a_recovery_keep_the_cuts_but_not_the_secret(void **state)
{
	struct cluster *c = cluster_up(1, "timeout=30s");

	(void)state;
	leak_secrets(c);
	/* A stream is not compressed, so a search would find the secret in it. */
	assert_script_succeeds(c,
			       "remove_secrets; erase_secrets; ctl1 snapshot save - >snap 2>said");
	node_kill(c, N1);
	assert_script_succeeds(c, "$ctl recover $d1 --yes 2>&1");
	node_start(c, N1);
	assert_script_prints(c, "has_only_the_other_history $m1; eventually is_clean $d1", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_succeeds(c, "rm -r $d1; $ctl snapshot restore snap $d1; is_clean snap $d1");
	node_start(c, N1);
	assert_script_prints(c, "has_only_the_other_history $m1", "");
	/* The new cluster erases too, across the gap in its revisions. */
	assert_script_prints(c, "echo SMALL-SECRET >$m1/web/env; echo fixed >$m1/web/env", "");
	assert_script_prints(
		c, "erase_secrets; eventually is_clean $d1; has_only_the_other_history $m1", "");
}

/* The table of cuts is damaged first in its value, and then in its key "ucuts". recover can't know
 * which history was erased, so it must keep none. */
static void a_salvage_that_loses_the_cuts_gives_up_all_history(void **state)
{
	static const char *const damages[] = {"s/ucuts../ucuts!!/gs", "s/ucuts/ucutt/g"};

	for (size_t i = 0; i < 2; i++) {
		struct cluster *c = cluster_up(1, "timeout=30s");
		leak_secrets(c);
		assert_script_prints(c, "remove_secrets; erase_secrets; eventually is_clean $d1",
				     "");
		assert_int_equal(node_terminate(c, N1), 0);
		assert_script_prints(c, formatted("damage_cuts '%s'", damages[i]), "");
		node_start(c, N1);
		assert_script_prints(c, "has_no_history", "");
		cluster_teardown(state);
	}
}

/* fill_the_table makes cuts until the cluster refuses another. That largest table must reach n3 in
 * a snapshot, and fit a backup. */
static void a_full_table_of_cuts_is_sent_and_restored(void **state)
{
	struct cluster *c = cluster_up(3, "timeout=30s");

	(void)state;
	leak_secrets(c);
	assert_int_equal(node_terminate(c, N3), 0);
	assert_script_prints(
		c, "remove_secrets; erase_secrets; fill_the_table; eventually is_clean $d1 $d2",
		"");
	node_start(c, N3);
	assert_script_prints(c, "has_the_last_cut $m3; grep -q 'installed a snapshot' log3", "");
	assert_script_succeeds(
		c, "ctl3 snapshot save snap 2>&1; $ctl snapshot restore snap restored 2>&1");
}

/* The member n1 and the mirror n2 keep the secret web/big open. The script has the steps. */
static void an_open_version_is_erased_when_it_is_closed(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, "timeout=30s");

	(void)state;
	mirror_up(c, mirror_key_file(c, N1, "site --only web"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	leak_secrets(c);
	SCRIPT_OF_THIS_TEST(c);
}

/* n2 feeds n3. n4 is off, but has all revisions. n5 lacks some, so it must jump. */
static void mirrors_erase_a_secret_although_they_crash_or_are_off(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, "timeout=30s");
	const char *key = mirror_key_file(c, N1, "site --only web");

	(void)state;
	mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	mirror_up(c, mirror_key_file(c, N2, "site/leaf --only web"), /*upstreams=*/"2",
		  DEFAULT_OPTIONS);
	mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	leak_secrets(c);
	assert_script_prints(c, "has_both_secrets $d2 $d3 $d4 $d5", "");
	node_kill(c, N5);
	assert_script_prints(c, "remove_secrets", "");
	cluster_settle(c);
	node_kill(c, N4);
	assert_script_prints(c, "erase_secrets; eventually is_clean $d2/journal", "");
	node_kill(c, N2);
	node_start(c, N2);
	node_start(c, N4);
	node_start(c, N5);
	assert_script_prints(c, "eventually is_clean $d1 $d2 $d3 $d4 $d5", "");
	assert_script_prints(c, "has_the_current_files $m2 $m3 $m4 $m5", "");
	assert_int_equal(node_status_number(c, N4, "jumps"), 0);
	assert_int_equal(node_status_number(c, N5, "jumps"), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
		TEST(members_erase_a_secret_although_one_crashes_and_one_is_off),
		TEST(a_new_backup_and_a_recovery_keep_the_cuts_but_not_the_secret),
		TEST(a_salvage_that_loses_the_cuts_gives_up_all_history),
		TEST(a_full_table_of_cuts_is_sent_and_restored),
		TEST(an_open_version_is_erased_when_it_is_closed),
		TEST(mirrors_erase_a_secret_although_they_crash_or_are_off),
	};
	script_use("tests/cluster/replication/erasure.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
