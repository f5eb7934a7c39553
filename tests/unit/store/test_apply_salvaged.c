/* Tests commands on a salvaged store, in which a directory has lost its record but not its
 * children.
 *
 * Salvaging deletes the records that fail their checksums, so that a corrupt store can be
 * opened.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. put_file also creates missing
 * directories. */
#include "store/mvcc/copy.h"
#include "tests/unit/fixtures/apply_store.h"

/* Takes one key out of the store, and leaves all other keys as they are. */
static void drop_record(struct world *w, const char *key)
{
	mvcc_begin(w->m, ++w->index, /*term=*/1);
	mvcc_tombstone(w->m, text(key));
	mvcc_end(w->m, mvcc_last_time(w->m) + 1);
}

static void a_prefix_below_a_lost_directory_is_not_deleted(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "d/f", "v"), 0);
	drop_record(w, "d");
	assert_int_equal(delete_prefix(w, "d/"), -ENOTDIR);
	assert_int_equal(put_file(w, "d", "a file takes the name"), 0);
	assert_int_equal(delete_prefix(w, "d/"), -ENOTDIR);
	assert_true(key_exists(w, "d/f"));
}

static void commands_fail_if_the_root_record_is_lost(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "f", "v"), 0);
	drop_record(w, "");
	assert_int_equal(delete_prefix(w, "f"), -ENOTDIR);
	assert_int_equal(put_file(w, "d/g", "v"), -ENOENT);
}

static void count_d_f(void *ctx, const struct mvcc_event *e)
{
	*(int *)ctx += span_equal(e->key, text("d/f"));
}

/* The rename updates the hard link d/f, and then moves x/f onto it. Every release must store the
 * same records, so compaction has to cope with such a revision. */
static void a_rename_onto_a_lost_directory_can_store_one_key_twice(void **state)
{
	struct world *w = *state;
	int records = 0;
	assert_int_equal(put_file(w, "x/f", "v"), 0);
	assert_int_equal(make_dir(w, "d"), 0);
	uint64_t ino = record_of(w, "x/f").ino;
	assert_int_equal(APPLY(w, .type = COMMAND_LINK, .ino = ino, .key = text("d/f")), 0);
	drop_record(w, "d");
	assert_int_equal(rename_with_flags(w, "x", "d", NO_FLAGS), 0);
	struct rev from = {mvcc_revision(w->m), 0};
	assert_int_equal(mvcc_records(w->m, &from, /*records_max=*/100, count_d_f, &records), 0);
	assert_int_equal(records, 2);
	assert_content(w, "d/f", "v");
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_prefix_below_a_lost_directory_is_not_deleted),
		STORY(commands_fail_if_the_root_record_is_lost),
		STORY(a_rename_onto_a_lost_directory_can_store_one_key_twice),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
