/* Tests what members and mirrors do with data that they find damaged, above all when no other copy
 * is left.
 *
 * In scripts, $d1 is the data directory of n1, and ctl1 runs tallyctl on it. `remedy` runs the
 * command that a message proposes (script.h), and damage.sh has the other functions. */
#include "tests/lib/cluster.h"
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"
#include "tests/lib/store_file.h"

#include <unistd.h>

enum { N1, N2, N3 }; /* The indexes of the nodes. */

static const char *store_of(const struct cluster *c, int i)
{
	return path("%s/store", c->nodes[i].data);
}

static void save(const struct cluster *c, int i, const char *name, const char *text)
{
	assert_int_equal(file_write(path("%s/%s", c->nodes[i].mount, name), text), 0);
}

static bool has(const struct cluster *c, int i, const char *name, const char *text)
{
	return file_is(path("%s/%s", c->nodes[i].mount, name), text);
}

static bool data_has(const struct cluster *c, int i, const char *name)
{
	return access(path("%s/%s", c->nodes[i].data, name), F_OK) == 0;
}

/* Stops the running members, once each has all changes. */
static void stop_all(struct cluster *c)
{
	cluster_settle(c);
	for (int i = 0; i < c->count; i++)
		if (c->nodes[i].pid != 0)
			assert_int_equal(node_terminate(c, i), 0);
}

static void spawn_all(struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		node_spawn(c, i);
}

/* Leaves three running members whose stores all have the same damaged record. */
static struct cluster *cluster_with_one_record_damaged_everywhere(void)
{
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	save(c, N1, "before", "1");
	save(c, N1, "victim", "the bad sector");
	save(c, N1, "after", "2");
	stop_all(c);
	assert_script_succeeds(c, "for n in 1 2 3; do eval cp -a '$d'$n/store sound$n; done");
	for (int i = 0; i < c->count; i++)
		store_file_flip(store_of(c, i), "the bad sector");
	spawn_all(c);
	for (int i = 0; i < c->count; i++)
		assert_script_succeeds(c,
				       formatted("eventually has_code ctl%d quorum_lost", i + 1));
	return c;
}

static void one_command_of_status_brings_back_members_that_are_all_damaged(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_one_record_damaged_everywhere();
	assert_script_succeeds(c, SCRIPT_REMEDY "fails ctl3 status; grep -c 'tallyctl ' said | "
						"output_is 1; remedy 'run there: `' >told 2>&1");
	assert_script_succeeds(c, "grep -q 'damaged and lost: revision . of victim' told");
	assert_script_succeeds(c, "eventually all_are_healthy");
	assert_script_succeeds(c, "ctl1 log >told; grep -q before told && grep -q after told");
	for (int i = 0; i < c->count; i++) {
		node_await_mount(c, i);
		assert_true(has(c, i, "before", "1") && has(c, i, "after", "2"));
		assert_true(data_has(c, i, "store.kept.1/store/data.mdb"));
	}
}

/* A corrected program is simulated by correcting the files. */
static void condemned_data_stays_in_place_and_votes_again_once_it_opens(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_one_record_damaged_everywhere();
	for (int i = 0; i < c->count; i++) {
		node_terminate(c, i);
		assert_false(data_has(c, i, "store.damaged") || data_has(c, i, "wal.damaged"));
	}
	assert_script_succeeds(c, "for n in 1 2 3; do eval cp sound$n/data.mdb '$d'$n/store; done");
	cluster_start(c);
	assert_true(has(c, N2, "victim", "the bad sector"));
}

/* n1 and n2 are damaged, and n1 has missed the last save. */
static void status_names_the_member_that_has_the_last_change(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	save(c, N1, "victim", "the bad sector");
	cluster_settle(c);
	assert_int_equal(node_terminate(c, N1), 0);
	save(c, N2, "last", "1");
	stop_all(c);
	store_file_flip(store_of(c, N1), "the bad sector");
	store_file_flip(store_of(c, N2), "the bad sector");
	node_spawn(c, N1);
	node_spawn(c, N2);
	assert_script_succeeds(c, "eventually advises_to_recover $d2");
	node_spawn(c, N3); /* It has that change too, and no damage. */
	assert_script_succeeds(c, "eventually advises_to_recover $d3");
}

/* n1 has the first name, and reaches as far as the others, but half of its store is gone. */
static void status_prefers_a_member_whose_store_has_all_its_pages(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	save(c, N1, "victim", "the bad sector");
	assert_script_succeeds(c, "store_large_file 1M");
	stop_all(c);
	store_file_truncate(store_of(c, N1), store_file_size(store_of(c, N1)) / 2);
	store_file_flip(store_of(c, N2), "the bad sector");
	store_file_flip(store_of(c, N3), "the bad sector");
	spawn_all(c);
	assert_script_succeeds(c, "eventually advises_to_recover $d2");
}

/* Only n3's log has the last save, behind a damaged entry. n1 and n2 go back to before it. */
static void data_with_a_damaged_log_is_kept(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	save(c, N1, "old", "1");
	stop_all(c);
	assert_script_succeeds(c, "cp -a $d1 old1; cp -a $d2 old2; cp -a $d3/store old3");
	cluster_start(c);
	save(c, N1, "precious", "the last copy");
	stop_all(c);
	assert_script_succeeds(c, "rm -r $d1 $d2 $d3/store; mv old1 $d1; mv old2 $d2\n"
				  "mv old3 $d3/store; sed -i s/tallywal/tallyWal/ $d3/wal/*.wal");
	spawn_all(c);
	assert_script_succeeds(c, "eventually all_are_healthy; test -d $d3/store.kept.1/wal");
}

/* The operator has emptied n1 and n2, which have founded a cluster with the same id. It has more
 * revisions than n3's data. */
static void damaged_data_is_kept_if_the_cluster_has_another_history(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	save(c, N1, "victim", "the bad sector");
	save(c, N1, "precious", "the last copy");
	stop_all(c);
	store_file_flip(store_of(c, N3), "the bad sector");
	assert_script_succeeds(c, "rm -r $d1/* $d2/*");
	node_spawn(c, N1);
	node_start(c, N2);
	for (int i = 0; i < 10; i++)
		save(c, N2, "other", formatted("%d", i));
	node_start(c, N3);
	assert_script_succeeds(c, "eventually all_are_healthy");
	assert_script_succeeds(c, "grep -q 'the last copy' $d3/store.kept.1/store/data.mdb\n"
				  "$ctl recover $d3/store.kept.1 >told 2>&1");
}

/* Leaves n3 admitted with damaged data, while a snapshot of some seconds is on its way. */
static struct cluster *cluster_with_a_slow_replacement(void)
{
	struct cluster *c = cluster_up(3, "snapshot_rate=1M");
	save(c, N1, "victim", "the bad sector");
	assert_script_succeeds(c, "store_large_file 20M");
	stop_all(c);
	store_file_flip(store_of(c, N3), "the bad sector");
	spawn_all(c);
	assert_script_succeeds(c, "eventually test -e $d3/store.new");
	return c;
}

static void recover_uses_the_old_data_until_the_new_copy_has_arrived(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_a_slow_replacement();
	for (int i = N3; i >= N1; i--)
		node_kill(c, i);
	assert_script_succeeds(c, "$ctl recover $d3 >told 2>&1");
	node_start(c, N3);
	assert_script_succeeds(c, "cmp large $m3/large");
}

static void recover_refuses_the_empty_store_of_an_unfinished_join(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_a_slow_replacement();
	node_kill(c, N3);
	assert_script_succeeds(c, "rm -r $d3/*.damaged");
	assert_script_fails(c, "$ctl recover $d3 --force", 1, "still joining, and has no files");
}

static void old_data_goes_first_if_the_disk_cannot_hold_both_copies(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, DEFAULT_OPTIONS);
	disk_mount(c->nodes[N3].data, /*megabytes=*/320);
	cluster_start(c);
	save(c, N1, "victim", "the bad sector");
	assert_script_succeeds(c, "store_large_file 60M");
	stop_all(c);
	store_file_flip(store_of(c, N3), "the bad sector");
	assert_script_succeeds(c, "leave_free 40000 $d3");
	spawn_all(c);
	assert_script_succeeds(c, "eventually cmp -s large $m3/large");
	assert_false(data_has(c, N3, "store.damaged") || data_has(c, N3, "store.kept.1"));
}

/* Sets the data aside as 0.9.0 did when it took a gap for a truncation. */
static void data_that_an_earlier_version_misjudged_is_used_again(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	save(c, N1, "f", "1");
	stop_all(c);
	for (int i = 0; i < c->count; i++)
		store_file_make_gap(store_of(c, i));
	assert_script_succeeds(c, "for d in $d1 $d2 $d3; do mv $d/wal $d/wal.damaged\n"
				  "mv $d/store $d/store.damaged; mkdir $d/wal; done");
	cluster_start(c);
	assert_true(has(c, N3, "f", "1"));
}

/* Returns the index of a stopped mirror with a damaged store. */
static int damaged_mirror(struct cluster *c)
{
	const int mirror = mirror_up(c, mirror_key_file(c, N1, "web"), "1", DEFAULT_OPTIONS);
	save(c, N1, "victim", "the bad sector");
	save(c, N1, "precious", "the last copy");
	mirror_sync(c, mirror);
	assert_int_equal(node_terminate(c, mirror), 0);
	store_file_flip(store_of(c, mirror), "the bad sector");
	return mirror;
}

static void mirror_deletes_its_damaged_store_only_after_it_has_a_new_copy(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(1, DEFAULT_OPTIONS);
	const int mirror = damaged_mirror(c);
	node_pause(c, N1);
	node_spawn(c, mirror);
	assert_script_succeeds(c, "eventually test -e $d2/store.empty/data.mdb\n"
				  "grep -q 'the last copy' $d2/store/data.mdb");
	node_resume(c, N1);
	node_await_mount(c, mirror);
	mirror_sync(c, mirror);
	assert_true(has(c, mirror, "victim", "the bad sector"));
	assert_script_succeeds(c, "eventually test ! -e $d2/node.damaged");
	assert_false(data_has(c, mirror, "store.damaged") || data_has(c, mirror, "store.kept.1"));
}

static void mirror_keeps_its_damaged_store_if_the_upstream_has_another_history(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(1, DEFAULT_OPTIONS);
	const int mirror = damaged_mirror(c);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_succeeds(c, "rm -r $d1/*");
	node_start(c, N1);
	mirror_configure(c, mirror, mirror_key_file(c, N1, "web"), "1", DEFAULT_OPTIONS);
	save(c, N1, "other", "1");
	node_start(c, mirror);
	mirror_sync(c, mirror);
	assert_true(has(c, mirror, "other", "1"));
	assert_script_succeeds(c, "grep -q 'the last copy' $d2/store.kept.1/store/data.mdb");
}

#define STORY(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(one_command_of_status_brings_back_members_that_are_all_damaged),
		STORY(condemned_data_stays_in_place_and_votes_again_once_it_opens),
		STORY(status_names_the_member_that_has_the_last_change),
		STORY(status_prefers_a_member_whose_store_has_all_its_pages),
		STORY(data_with_a_damaged_log_is_kept),
		STORY(damaged_data_is_kept_if_the_cluster_has_another_history),
		STORY(recover_uses_the_old_data_until_the_new_copy_has_arrived),
		STORY(recover_refuses_the_empty_store_of_an_unfinished_join),
		STORY(old_data_goes_first_if_the_disk_cannot_hold_both_copies),
		STORY(data_that_an_earlier_version_misjudged_is_used_again),
		STORY(mirror_deletes_its_damaged_store_only_after_it_has_a_new_copy),
		STORY(mirror_keeps_its_damaged_store_if_the_upstream_has_another_history),
	};
	script_use("tests/cluster/replication/damage.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
