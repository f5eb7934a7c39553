/* Tests what happens to a log and a store that a node has set aside.
 *
 * A node sets damaged data aside as wal.damaged and store.damaged, and fetches a copy from the
 * others. set_aside_judge runs when it is admitted again. If the cluster may lack some of that
 * data, it moves to store.kept.N. `alone`, `shared` and `unrecorded` are what the node's old
 * identity says about who voted. `proved` and `unproved` say whether the cluster has the data's
 * last change. */
#include "store/datadir.h"
#include "store/recovery/set_aside.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <cmocka.h>

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static const struct identity alone = {.voting = VOTING_ALONE}, shared = {.voting = VOTING_SHARED},
			     unrecorded = {.voting = VOTING_UNRECORDED};
static const struct identity proved = {.cluster_has_last_change = true}, unproved;
static char data[128];

static const char *in_data(const char *name)
{
	return path("%s/%s", data, name);
}

/* Creates a log and a store, each with one file that holds `text`. */
static void write_data(const char *text)
{
	assert_int_equal(mkdir(in_data("wal"), 0700), 0);
	assert_int_equal(mkdir(in_data("store"), 0700), 0);
	assert_int_equal(file_write(in_data("wal/f"), text), 0);
	assert_int_equal(file_write(in_data("store/f"), text), 0);
}

static int setup(void **state)
{
	(void)state;
	snprintf(data, sizeof(data), "%s/tallyfs-aside-XXXXXX",
		 getenv("TMPDIR") ? getenv("TMPDIR") : "/tmp");
	assert_non_null(mkdtemp(data));
	assert_int_equal(file_write(in_data("node"), "old id"), 0);
	write_data("first");
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	dir_remove(data);
	return 0;
}

static void replaceable_data_stays_with_its_identity_until_it_is_dropped(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(data), 0);
	assert_int_equal(set_aside_judge(&shared, &proved, data), 0);
	assert_int_equal(datadir_write_file(data, "node", span_of_string("new id")), 0);
	assert_true(file_is(in_data("store.damaged/f"), "first"));
	assert_true(file_is(in_data("node.damaged"), "old id"));
	datadir_drop_aside(data);
	assert_false(datadir_has_aside(data));
	assert_false(datadir_has(data, "node.damaged"));
	assert_false(datadir_has(data, "store.kept.1"));
}

static void data_is_kept_if_the_cluster_lacks_its_last_change(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(data), 0);
	assert_int_equal(set_aside_judge(&shared, &unproved, data), 0);
	assert_int_equal(datadir_write_file(data, "node", span_of_string("new id")), 0);
	assert_true(file_is(in_data("store.kept.1/store/f"), "first"));
	assert_true(file_is(in_data("store.kept.1/wal/f"), "first"));
	assert_true(file_is(in_data("store.kept.1/node"), "old id"));
}

static void data_is_kept_if_the_voters_are_unknown(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(data), 0);
	assert_int_equal(set_aside_judge(&unrecorded, &proved, data), 0);
	assert_true(file_is(in_data("store.kept.1/store/f"), "first"));
}

/* The new copy is damaged too, before it is complete. */
static void replaceable_data_is_kept_with_its_identity_if_more_is_set_aside(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(data), 0);
	assert_int_equal(set_aside_judge(&shared, &proved, data), 0);
	assert_int_equal(datadir_write_file(data, "node", span_of_string("new id")), 0);
	write_data("second");
	assert_int_equal(set_aside_data(data), 0);
	assert_true(file_is(in_data("store.kept.1/store/f"), "first"));
	assert_true(file_is(in_data("store.kept.1/node"), "old id"));
	assert_true(file_is(in_data("store.damaged/f"), "second"));
	assert_false(datadir_has(data, "node.damaged"));
}

static void store_that_the_waiting_node_has_used_takes_the_place_of_the_old_one(void **state)
{
	(void)state;
	assert_int_equal(mkdir(in_data("store.empty"), 0700), 0);
	assert_int_equal(file_write(in_data("store.empty/f"), "empty"), 0);
	assert_int_equal(set_aside_data(data), 0);
	assert_true(file_is(in_data("store.damaged/f"), "first"));
	assert_true(file_is(in_data("store/f"), "empty"));
}

static void second_set_aside_of_an_only_voter_overwrites_nothing(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(data), 0);
	write_data("second");
	assert_int_equal(set_aside_data(data), 0);
	assert_int_equal(set_aside_judge(&alone, &proved, data), 0);
	assert_true(file_is(in_data("store.kept.1/wal/f"), "first"));
	assert_true(file_is(in_data("store.kept.1/store/f"), "first"));
	assert_true(file_is(in_data("store.kept.2/wal/f"), "second"));
	assert_true(file_is(in_data("store.kept.2/store/f"), "second"));
}

/* A crash has moved the log, but not yet the store. */
static void interrupted_move_is_completed_in_the_same_directory(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(data), 0);
	assert_int_equal(mkdir(in_data("store.kept.1"), 0700), 0);
	assert_int_equal(rename(in_data("wal.damaged"), in_data("store.kept.1/wal")), 0);
	assert_int_equal(datadir_settle(data), 0);
	assert_int_equal(set_aside_judge(&alone, &proved, data), 0);
	assert_true(file_is(in_data("store.kept.1/wal/f"), "first"));
	assert_true(file_is(in_data("store.kept.1/store/f"), "first"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(replaceable_data_stays_with_its_identity_until_it_is_dropped),
		TEST(data_is_kept_if_the_cluster_lacks_its_last_change),
		TEST(data_is_kept_if_the_voters_are_unknown),
		TEST(replaceable_data_is_kept_with_its_identity_if_more_is_set_aside),
		TEST(store_that_the_waiting_node_has_used_takes_the_place_of_the_old_one),
		TEST(second_set_aside_of_an_only_voter_overwrites_nothing),
		TEST(interrupted_move_is_completed_in_the_same_directory),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
