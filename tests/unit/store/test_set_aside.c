/* Tests what happens to a log and a store that a node has set aside.
 *
 * A node sets damaged data aside as wal.damaged and store.damaged, and fetches a copy from the
 * others. set_aside_clear runs once it has been admitted again. If the node may have been the only
 * voter, nobody else has its data, which then moves to store.kept.N. `alone`, `shared` and
 * `unrecorded` are what the node's identity says about who voted. */
#include "store/datadir.h"
#include "store/node/recovery/set_aside.h"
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

static void data_is_deleted_if_another_member_voted(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(&shared, data), 0);
	assert_true(file_is(in_data("store.damaged/f"), "first"));
	assert_int_equal(set_aside_clear(&shared, data), 0);
	assert_false(datadir_has(data, "store.damaged"));
	assert_false(datadir_has(data, "store.kept.1"));
}

/* The data is kept before the node gets its new identity, under which it would be deleted. */
static void data_is_kept_with_its_identity_if_the_voters_are_unknown(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(&unrecorded, data), 0);
	assert_int_equal(set_aside_keep_if_unique(&unrecorded, data), 0);
	assert_int_equal(datadir_write_file(data, "node", span_of_string("new id")), 0);
	assert_int_equal(set_aside_clear(&shared, data), 0);
	assert_true(file_is(in_data("store.kept.1/store/f"), "first"));
	assert_true(file_is(in_data("store.kept.1/node"), "old id"));
}

static void second_set_aside_of_an_only_voter_overwrites_nothing(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(&alone, data), 0);
	write_data("second");
	assert_int_equal(set_aside_data(&alone, data), 0);
	assert_int_equal(set_aside_clear(&alone, data), 0);
	assert_true(file_is(in_data("store.kept.1/wal/f"), "first"));
	assert_true(file_is(in_data("store.kept.1/store/f"), "first"));
	assert_true(file_is(in_data("store.kept.2/wal/f"), "second"));
	assert_true(file_is(in_data("store.kept.2/store/f"), "second"));
}

/* A crash has moved the log, but not yet the store. */
static void interrupted_move_is_completed_in_the_same_directory(void **state)
{
	(void)state;
	assert_int_equal(set_aside_data(&alone, data), 0);
	assert_int_equal(mkdir(in_data("store.kept.1"), 0700), 0);
	assert_int_equal(rename(in_data("wal.damaged"), in_data("store.kept.1/wal")), 0);
	assert_int_equal(datadir_settle(data), 0);
	assert_int_equal(set_aside_clear(&alone, data), 0);
	assert_true(file_is(in_data("store.kept.1/wal/f"), "first"));
	assert_true(file_is(in_data("store.kept.1/store/f"), "first"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(data_is_deleted_if_another_member_voted),
		TEST(data_is_kept_with_its_identity_if_the_voters_are_unknown),
		TEST(second_set_aside_of_an_only_voter_overwrites_nothing),
		TEST(interrupted_move_is_completed_in_the_same_directory),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
