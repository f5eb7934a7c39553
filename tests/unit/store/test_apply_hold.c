/* Tests that a user's held save reserves all the space that its publication can need.
 *
 * "Publication" is the HOLD_END command that makes the save visible. It must not fail for lack of
 * space, because the writer's close(2) has already succeeded. A save records the bytes that it may
 * store (`cost`), and the live data that it may add (`growth`).
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * last_outcome has the result of the last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/tables/hold.h"

enum { SAVE_ID = 1, TRUNCATE_TO_ZERO = 0 };

#define MIB (UINT64_C(1) << 20)
#define QUOTA (16 * MIB)
#define USER 1000u
#define NO_TRUNCATE COMMAND_NO_TRUNCATE

static const uint8_t zeros[MIB];

/* Applies a command that does not wait for held saves, with the limits of a store of QUOTA
 * bytes. */
static int run_as(struct world *w, uint32_t uid, struct command c)
{
	c.settled = true;
	c.checks.budget = (struct command_budget){.live_max = QUOTA,
						  .revision_max = MIB / 2,
						  .written_max = apply_written(w->a) + QUOTA};
	w->uid = uid;
	return apply_command(w, c);
}

#define AS(w, uid, ...) run_as(w, uid, (struct command){__VA_ARGS__})

static void put_size(struct world *w, const char *key, size_t size)
{
	assert_int_equal(
		AS(w, ROOT_UID, .type = COMMAND_PUT, .key = text(key), .value = {zeros, size}), 0);
}

static int add_link(struct world *w, uint32_t uid, int number)
{
	char name[16];
	snprintf(name, sizeof(name), "d/%d", number);
	return AS(w, uid, .type = COMMAND_LINK, .ino = record_of(w, "d/f").ino, .key = text(name));
}

static int append(struct world *w, uint32_t uid, size_t size)
{
	const struct command_range range = {0, {zeros, size}};
	return AS(w, uid, .type = COMMAND_WRITE, .ino = record_of(w, "d/f").ino,
		  .write.truncate_to = NO_TRUNCATE, .write.flags = WRITE_APPEND,
		  .write.ranges = &range, .write.ranges_count = 1);
}

/* Returns a command that holds a save of d/f under `number`. The save has no data yet. */
static struct command save_of(struct world *w, uint64_t number, uint64_t truncate_to)
{
	const struct record r = record_of(w, "d/f");
	return (struct command){.type = COMMAND_WRITE,
				.ino = r.ino,
				.write.base = r.modified.main,
				.write.base_size = r.size,
				.write.truncate_to = truncate_to,
				.write.flags = WRITE_HOLD | WRITE_NAMES_HOLD,
				.hold.id.number = number};
}

/* USER holds a save of d/f that writes "y" at `offset`. */
static int hold_one_byte_save(struct world *w, uint64_t number, uint64_t truncate_to,
			      uint64_t offset)
{
	const struct command_range range = {offset, text("y")};
	struct command c = save_of(w, number, truncate_to);
	c.write.ranges = &range;
	c.write.ranges_count = 1;
	return run_as(w, USER, c);
}

static uint64_t live_bytes(struct world *w)
{
	struct mvcc_stats stats;
	mvcc_stats(w->m, &stats);
	return stats.live_bytes;
}

/* Root uses up the quota, and the store restarts. The one held save must be published all the same,
 * and take no more than it has reserved. Its "y" must then be at `offset` of `key`. */
static void assert_publishes_within_reserve(struct world *w, const char *key, uint64_t offset)
{
	size_t size;
	for (uint64_t bytes = 0; bytes <= QUOTA; bytes += MIB)
		put_size(w, "flood", MIB);
	restart_store(w);
	const struct hold_entry save = *apply_holds(w->a)->entries[0];
	uint64_t written = apply_written(w->a), live = live_bytes(w);
	assert_int_equal(
		APPLY(w, .type = COMMAND_HOLD_END, .hold.id = save.id, .hold.commits = true), 0);
	assert_in_range(apply_written(w->a), written + 1, written + save.cost);
	assert_in_range(live_bytes(w), 0, live + save.growth);
	char *content = content_at(w, key, LATEST_REVISION, &size);
	assert_true(size > offset && content[offset] == 'y');
	free(content);
}

/* The save makes the file as large as a record can hold, and each hard link has its own record. */
static void held_save_is_published_after_its_file_gains_hard_links(void **state)
{
	struct world *w = *state;
	put_size(w, "d/f", /*size=*/1);
	assert_int_equal(hold_one_byte_save(w, SAVE_ID, NO_TRUNCATE, MVCC_INLINE_MAX - 1), 0);
	for (int i = 0; i < 100; i++)
		assert_int_equal(add_link(w, i % 2 ? USER : 0, i), 0);
	assert_publishes_within_reserve(w, "d/99", MVCC_INLINE_MAX - 1);
}

/* The new path has nearly the maximum length, and the record contains the path. */
static void held_save_is_published_after_a_rename_to_a_long_path(void **state)
{
	struct world *w = *state;
	char key[MVCC_KEY_MAX + 1] = "";
	put_size(w, "d/f", /*size=*/1);
	assert_int_equal(hold_one_byte_save(w, SAVE_ID, TRUNCATE_TO_ZERO, /*offset=*/0), 0);
	for (size_t i = 0; i < 4010; i++)
		key[i] = i % 200 == 199 ? '/' : 'x';
	put_size(w, key, /*size=*/1);
	assert_int_equal(
		AS(w, ROOT_UID, .type = COMMAND_RENAME, .key = text("d/f"), .key2 = text(key)), 0);
	assert_publishes_within_reserve(w, key, /*offset=*/0);
}

/* The save now has to extend the file to 1 MiB again. */
static void held_save_is_published_after_its_file_was_emptied(void **state)
{
	struct world *w = *state;
	put_size(w, "d/f", MIB);
	assert_int_equal(hold_one_byte_save(w, SAVE_ID, NO_TRUNCATE, MIB - 1), 0);
	put_size(w, "d/f", /*size=*/0);
	assert_publishes_within_reserve(w, "d/f", MIB - 1);
}

/* The save's truncation keeps bytes that were appended meanwhile, so it has to store them again. */
static void held_save_is_published_after_another_user_appended(void **state)
{
	struct world *w = *state;
	put_size(w, "d/f", /*size=*/1);
	assert_int_equal(hold_one_byte_save(w, SAVE_ID, TRUNCATE_TO_ZERO, /*offset=*/0), 0);
	assert_int_equal(append(w, USER + 1, MIB), 0);
	assert_publishes_within_reserve(w, "d/f", /*offset=*/0);
	assert_int_equal(record_of(w, "d/f").size, 1 + MIB);
}

/* A save can arrive in several commands, called parts. The second part here sets only the mtime. */
static void held_save_keeps_its_reserved_space_after_a_part_without_data(void **state)
{
	struct world *w = *state;
	put_size(w, "d/f", /*size=*/1);
	assert_int_equal(hold_one_byte_save(w, SAVE_ID, TRUNCATE_TO_ZERO, MIB), 0);
	struct command times = save_of(w, SAVE_ID, TRUNCATE_TO_ZERO);
	times.hold.parts = 1;
	times.set.mask = SET_MTIME;
	assert_int_equal(run_as(w, USER, times), 0);
	assert_publishes_within_reserve(w, "d/f", MIB);
}

static uint64_t reserved_bytes(struct world *w)
{
	const struct hold_table *t = apply_holds(w->a);
	uint64_t bytes = 0;
	for (uint32_t i = 0; i < t->count; i++)
		bytes += t->entries[i]->cost;
	return bytes;
}

/* Eight parts write the same 128 KiB, and each of them is stored. */
static void overlapping_parts_of_a_held_save_each_reserve_space(void **state)
{
	struct world *w = *state;
	const struct command_range range = {0, {zeros, MIB / 8}};
	put_size(w, "d/f", /*size=*/1);
	struct command c = save_of(w, SAVE_ID, TRUNCATE_TO_ZERO);
	c.write.ranges = &range;
	c.write.ranges_count = 1;
	for (; c.hold.parts < 8; c.hold.parts++)
		assert_int_equal(run_as(w, USER, c), 0);
	assert_true(reserved_bytes(w) >= MIB);
}

/* One user gets an eighth. A new hard link doubles the cost of the saves, so only root may add
 * one. */
static void held_saves_reserve_at_most_a_quarter_of_the_quota(void **state)
{
	struct world *w = *state;
	uint64_t number = 1;
	put_size(w, "d/f", /*size=*/1);
	while (hold_one_byte_save(w, number, TRUNCATE_TO_ZERO, /*offset=*/0) == 0)
		number++;
	assert_int_equal(w->last_outcome.result.error, -EBUSY);
	assert_in_range(reserved_bytes(w), QUOTA / 9, QUOTA / 8);
	assert_int_equal(add_link(w, USER, /*number=*/0), -ENOSPC);
	assert_int_equal(append(w, USER + 1, MIB), -ENOSPC);
	assert_int_equal(append(w, ROOT_UID, MIB), 0);
	assert_int_equal(add_link(w, ROOT_UID, /*number=*/0), 0);
	assert_int_equal(add_link(w, ROOT_UID, /*number=*/1), -ENOSPC);
	assert_in_range(reserved_bytes(w), QUOTA / 5, QUOTA / 4);
}

/* The other members still have the data and publish it, so this one must not record an error. */
static void a_member_that_has_lost_the_held_data_stops_applying(void **state)
{
	struct world *w = *state;
	struct writer bytes = {0};
	put_size(w, "d/f", /*size=*/1);
	assert_int_equal(hold_one_byte_save(w, SAVE_ID, NO_TRUNCATE, /*offset=*/0), 0);
	const struct hold_entry *save = apply_holds(w->a)->entries[0];
	mvcc_begin(w->m, ++w->index, /*term=*/1);
	mvcc_stage_drop_one(w->m, &(struct stage_id){.number = save->stage});
	mvcc_end(w->m, mvcc_last_time(w->m));
	command_encode(&bytes, &(struct command){.type = COMMAND_HOLD_END,
						 .id = {ORIGIN, w->epoch, ++w->sequence},
						 .hold.id = save->id,
						 .hold.commits = true});
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	assert_int_equal(mvcc_applied(w->m), w->index - 1);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(held_save_is_published_after_its_file_gains_hard_links),
		STORY(held_save_is_published_after_a_rename_to_a_long_path),
		STORY(held_save_is_published_after_its_file_was_emptied),
		STORY(held_save_is_published_after_another_user_appended),
		STORY(held_save_keeps_its_reserved_space_after_a_part_without_data),
		STORY(overlapping_parts_of_a_held_save_each_reserve_space),
		STORY(held_saves_reserve_at_most_a_quarter_of_the_quota),
		STORY(a_member_that_has_lost_the_held_data_stops_applying),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
