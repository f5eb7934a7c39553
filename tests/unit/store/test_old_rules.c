/* Tests the rules by which the commands of 0.2.0 (bare) and 0.3.0 (format 4) are replayed, where
 * they differ from today's only in a race between machines. test_old_data.c covers the other rules,
 * with logs that those releases wrote. */
#include "tests/unit/fixtures/apply_store.h"

#define APPLY_4(w, ...) APPLY(w, .format = MVCC_FORMAT_CHECKS, __VA_ARGS__)
#define OTHER_ORIGIN 2u

static void format_4_does_not_follow_a_renamed_directory(void **state)
{
	struct world *w = *state;

	assert_int_equal(make_dir(w, "old"), 0);
	const uint64_t dir = record_of(w, "old").ino;
	assert_int_equal(rename_with_flags(w, "old", "new", NO_FLAGS), 0);
	assert_int_equal(APPLY_4(w, .type = COMMAND_MKDIR, .key = text("old/d"), .dir_ino = dir),
			 -ESTALE);
	assert_int_equal(APPLY(w, .type = COMMAND_MKDIR, .key = text("old/d"), .dir_ino = dir), 0);
}

static void format_4_reserves_a_name_under_any_id(void **state)
{
	struct world *w = *state;

	assert_int_equal(APPLY_4(w, .type = COMMAND_RESERVE, .key = text("f"), .reserve.id = 77),
			 0);
	assert_int_equal(APPLY_4(w, .type = COMMAND_MKDIR, .key = text("f")), -EEXIST);
	assert_int_equal(APPLY_4(w, .type = COMMAND_RESERVE, .reserve.id = 77), 0);
	assert_int_equal(APPLY_4(w, .type = COMMAND_MKDIR, .key = text("f")), 0);
}

/* Delegates the new directory "d" at the time 100 s. */
static void delegate(struct world *w)
{
	assert_int_equal(make_dir(w, "d"), 0);
	assert_int_equal(APPLY_4(w, .type = COMMAND_DELEGATE, .key = text("d"),
				 .ino = record_of(w, "d").ino, .time_ns = 100 * SECOND),
			 0);
}

/* Each call sends the same command of another node again. */
static void other_node_creates(struct world *w, uint32_t format, int64_t time_ns)
{
	struct writer bytes = {0};

	command_encode(&bytes, &(struct command){.type = COMMAND_MKDIR,
						 .id = {OTHER_ORIGIN, 1, 1, 1},
						 .format = format,
						 .time_ns = time_ns,
						 .key = text("d/other")});
	apply_bytes(w, span_of_writer(&bytes));
	writer_free(&bytes);
}

static void a_delegation_skips_another_nodes_create_for_three_seconds(void **state)
{
	struct world *w = *state;

	delegate(w);
	restart_store(w);
	other_node_creates(w, MVCC_FORMAT_CHECKS, 102 * SECOND);
	assert_false(key_exists(w, "d/other"));
	assert_int_equal(
		APPLY_4(w, .type = COMMAND_MKDIR, .key = text("d/own"), .time_ns = 102 * SECOND),
		0);
	other_node_creates(w, MVCC_FORMAT_CHECKS, 103 * SECOND);
	assert_true(key_exists(w, "d/other"));
}

static void a_delegation_does_not_affect_later_formats(void **state)
{
	struct world *w = *state;

	delegate(w);
	other_node_creates(w, MVCC_FORMAT_10, 101 * SECOND);
	assert_true(key_exists(w, "d/other"));
}

/* From format 5 on, a WRITE without data yields to a save that its writer has not seen. */
static void format_4_empties_a_file_despite_a_later_save(void **state)
{
	struct world *w = *state;

	assert_int_equal(put_file(w, "f", "seen"), 0);
	struct command empty = {.type = COMMAND_WRITE,
				.ino = record_of(w, "f").ino,
				.write = {.truncate_to = 0, .base = mvcc_revision(w->m)}};
	assert_int_equal(put_file(w, "f", "later"), 0);
	assert_int_equal(apply_command(w, empty), 0);
	assert_content(w, "f", "later");
	empty.format = MVCC_FORMAT_CHECKS;
	assert_int_equal(apply_command(w, empty), 0);
	assert_content(w, "f", "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(format_4_does_not_follow_a_renamed_directory),
		STORY(format_4_reserves_a_name_under_any_id),
		STORY(a_delegation_skips_another_nodes_create_for_three_seconds),
		STORY(a_delegation_does_not_affect_later_formats),
		STORY(format_4_empties_a_file_despite_a_later_save),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
