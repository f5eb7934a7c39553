/* Tests the estimate of how much more data fits on the members' disks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "raft/wal/wal.h"
#include "store/node/monitor/disk_space.h"

#define MIB (UINT64_C(1) << 20)
#define SECOND INT64_C(1000000000)

static void a_part_of_a_disk_is_held_back_for_the_log_and_for_deleting(void **state)
{
	struct disk_measurement d = {.size = 100 * MIB, .free = 90 * MIB, .log = 10 * MIB};
	(void)state;
	uint64_t left = disk_space_of(&d).left;
	assert_in_range(left, 60 * MIB, 80 * MIB);
	/* Growth of the log within its share makes no difference. */
	d.free -= 5 * MIB;
	d.log += 5 * MIB;
	assert_int_equal(disk_space_of(&d).left, left);
	/* Pages that LMDB can reuse count as free. Data that is not yet written counts as used. */
	d.reusable = 7 * MIB;
	assert_int_equal(disk_space_of(&d).left, left + 7 * MIB);
	d.buffered = 7 * MIB;
	assert_int_equal(disk_space_of(&d).left, left);
	/* Rewrites of files may use a part of the reserve, but not all of it. */
	assert_in_range(disk_space_of(&d).spare - left, 2 * MIB, 6 * MIB);
	d.free = d.reusable = 0;
	assert_int_equal(disk_space_of(&d).left, 0);
}

static void room_is_kept_for_deleting_every_key(void **state)
{
	struct disk_measurement d = {.size = 96 * MIB, .free = 60 * MIB};
	uint64_t spare = disk_space_of(&d).spare;
	(void)state;
	d.deleting = 9 * MIB;
	assert_int_equal(disk_space_of(&d).spare, spare - 9 * MIB);
}

static void a_full_log_stops_writes_unless_it_is_about_to_be_trimmed(void **state)
{
	struct disk_measurement d = {
		.size = 96 * MIB, .reusable = 40 * MIB, .log = 18 * MIB, .log_full = true};
	(void)state;
	assert_int_equal(disk_space_of(&d).spare, 0);
	d.log = 21 * MIB;
	assert_true(disk_space_of(&d).spare > 30 * MIB);
}

static void a_long_log_matters_only_on_a_disk_with_little_room(void **state)
{
	(void)state;
	assert_false(disk_log_is_long(
		&(struct disk_measurement){.size = 96 * MIB, .free = 40 * MIB, .log = 18 * MIB}));
	assert_true(disk_log_is_long(
		&(struct disk_measurement){.size = 96 * MIB, .free = 40 * MIB, .log = 21 * MIB}));
	assert_true(disk_log_is_long(
		&(struct disk_measurement){.size = 96 * MIB, .free = 5 * MIB, .log = 12 * MIB}));
	assert_false(disk_log_is_long(&(struct disk_measurement){
		.size = 9000 * MIB, .free = 5000 * MIB, .log = 900 * MIB}));
}

static void a_disk_on_which_something_waits_for_room_has_none(void **state)
{
	const struct disk_measurement d = {.size = 1000 * MIB, .free = 900 * MIB, .full = true};
	(void)state;
	assert_int_equal(disk_space_of(&d).left, 0);
}

static void segments_of_the_log_are_smaller_on_a_small_disk(void **state)
{
	(void)state;
	assert_int_equal(disk_segment_bytes(10 * MIB), MIB);
	assert_int_equal(disk_segment_bytes(96 * MIB), 3 * MIB);
	assert_int_equal(disk_segment_bytes(1000000 * MIB), WAL_SEGMENT_BYTES);
}

static void the_member_with_the_least_room_counts_as_long_as_it_is_heard(void **state)
{
	struct disk_table r = {0};
	(void)state;
	assert_null(disk_table_fullest(&r, SECOND));
	disk_table_record(&r, 1, (struct free_space){.left = 500}, SECOND);
	disk_table_record(&r, 2, (struct free_space){.left = 300}, SECOND);
	disk_table_record(&r, 3, (struct free_space){.left = 400}, 2 * SECOND);
	assert_int_equal(disk_table_fullest(&r, 2 * SECOND)->id, 2);
	disk_table_record(&r, 2, (struct free_space){.left = 600}, 3 * SECOND);
	assert_int_equal(disk_table_fullest(&r, 3 * SECOND)->id, 3);
	disk_table_record(&r, 1, (struct free_space){.left = 500}, SECOND + DISK_FORGET_NS);
	assert_int_equal(disk_table_fullest(&r, 2 * SECOND + DISK_FORGET_NS)->id, 1);
	/* Of two full disks, the fullest is the one with less spare space. */
	disk_table_record(&r, 1, (struct free_space){.left = 0, .spare = 9},
			  2 * SECOND + DISK_FORGET_NS);
	disk_table_record(&r, 2, (struct free_space){.left = 0}, 2 * SECOND + DISK_FORGET_NS);
	assert_int_equal(disk_table_fullest(&r, 2 * SECOND + DISK_FORGET_NS)->id, 2);
}

static void a_member_more_than_there_can_be_takes_the_place_of_the_oldest(void **state)
{
	struct disk_table r = {0};
	(void)state;
	for (uint64_t id = 1; id <= STORE_MEMBERS_MAX; id++)
		disk_table_record(&r, id, (struct free_space){.left = 100 + id},
				  SECOND + (int64_t)id);
	disk_table_record(&r, 99, (struct free_space){.left = 1000}, 2 * SECOND);
	assert_int_equal(disk_table_fullest(&r, 2 * SECOND)->id, 2);
}

static void a_former_member_does_not_count(void **state)
{
	struct disk_table r = {0};
	const struct raft_members members = {
		.voters = {2, 4}, .voters_count = 2, .learners = {5}, .learners_count = 1};
	(void)state;
	for (uint64_t id = 1; id <= 5; id++)
		disk_table_record(&r, id, (struct free_space){.left = 100 * id}, SECOND);
	disk_table_retain(&r, &members, 3);
	assert_int_equal(disk_table_fullest(&r, SECOND)->id, 2);
	disk_table_retain(&r, &(struct raft_members){.learners = {5}, .learners_count = 1}, 3);
	assert_int_equal(disk_table_fullest(&r, SECOND)->id, 3);
	disk_table_record(&r, 3, (struct free_space){.left = 1000}, SECOND);
	assert_int_equal(disk_table_fullest(&r, SECOND)->id, 5);
}

static void history_yields_to_the_smallest_disk_of_any_member(void **state)
{
	struct disk_table r = {0};
	(void)state;
	assert_true(disk_table_history_limit(&r, 40 * MIB, 0, SECOND) == UINT64_MAX);
	disk_table_record(&r, 1, (struct free_space){.left = 70000 * MIB, .size = 76000 * MIB},
			  SECOND);
	assert_true(disk_table_history_limit(&r, 40 * MIB, 0, SECOND) == UINT64_MAX);
	disk_table_record(&r, 3, (struct free_space){.left = 10 * MIB, .size = 64 * MIB}, SECOND);
	assert_int_equal(disk_table_history_limit(&r, 40 * MIB, 0, SECOND), 42 * MIB);
	assert_true(disk_table_history_limit(&r, 40 * MIB, 0, SECOND + DISK_FORGET_NS) ==
		    UINT64_MAX);
}

static void history_stays_where_it_makes_no_room(void **state)
{
	struct disk_table r = {0};
	(void)state;
	/* Other files fill a large disk. */
	disk_table_record(&r, 1, (struct free_space){.left = 0, .size = 76000 * MIB}, SECOND);
	assert_true(disk_table_history_limit(&r, 40 * MIB, 0, SECOND) == UINT64_MAX);
	/* The full large disk does not hide a small disk that has more free space. */
	disk_table_record(&r, 3, (struct free_space){.left = 10 * MIB, .size = 64 * MIB}, SECOND);
	assert_int_equal(disk_table_history_limit(&r, 40 * MIB, 0, SECOND), 42 * MIB);
	assert_true(disk_table_history_limit(&r, 7 * MIB, 0, SECOND) == UINT64_MAX);
}

static void a_member_that_still_deletes_history_asks_for_no_more(void **state)
{
	struct disk_table r = {0};
	(void)state;
	disk_table_record(&r, 3, (struct free_space){.left = 0, .size = 64 * MIB, .compacted = 99},
			  SECOND);
	assert_true(disk_table_history_limit(&r, 40 * MIB, 100, SECOND) == UINT64_MAX);
	assert_int_equal(disk_table_history_limit(&r, 40 * MIB, 99, SECOND), 40 * MIB);
}

static void writes_that_a_member_has_not_seen_count_against_its_disk(void **state)
{
	struct disk_table r = {0};
	(void)state;
	disk_table_record(&r, 1, (struct free_space){.spare = 50, .written = 1000}, SECOND);
	disk_table_record(&r, 2, (struct free_space){.spare = 80, .written = 900}, SECOND);
	assert_int_equal(disk_table_written_max(&r, 900, 0, SECOND, SECOND), 980);
	/* Such writes count twice: for the log and for the store. */
	assert_int_equal(disk_table_written_max(&r, 930, 0, SECOND, SECOND), 950);
	/* A member is not charged for writes that are long past. */
	assert_int_equal(disk_table_written_max(&r, 1000, 980, SECOND, SECOND), 1040);
	assert_int_equal(disk_table_written_max(&r, 1000, 1000, SECOND, SECOND), 1050);
	/* Nor is a member charged once it has been silent for the given time. */
	assert_int_equal(disk_table_written_max(&r, 1000, 0, 2 * SECOND, 2 * SECOND), 900);
	assert_int_equal(disk_table_written_max(&r, 1000, 0, 2 * SECOND, 3 * SECOND), 1050);
}

static void a_long_log_leaves_the_store_space_to_commit(void **state)
{
	struct disk_measurement d = {.size = 24 * MIB, .free = 22 * MIB, .log = 2 * MIB};
	(void)state;
	assert_in_range(disk_log_growth_max(&d), 4 * MIB, 11 * MIB);
	d = (struct disk_measurement){
		.size = 24 * MIB, .free = 11 * MIB, .log = 13 * MIB, .buffered = 11 * MIB};
	assert_int_equal(disk_log_growth_max(&d), 0);
	/* The log does not wait for a commit that is done, or for one that has failed. */
	d.flushed = true;
	assert_true(disk_log_growth_max(&d) > 0);
	d.flushed = false;
	d.full = true;
	assert_true(disk_log_growth_max(&d) > 0);
	/* A log within its share never waits, so deleting stays fast on a full disk. */
	d = (struct disk_measurement){.size = 24 * MIB, .log = 6 * MIB, .buffered = 1};
	assert_true(disk_log_growth_max(&d) > 0);
}

static void a_frame_of_another_length_is_refused(void **state)
{
	struct writer w = {0};
	struct free_space bytes = {.left = 7};
	(void)state;
	disk_space_encode(&w, (struct free_space){12345, 23456, 34567, 45678, 56789});
	assert_int_equal(disk_space_decode((struct span){w.data, w.size - 1}, &bytes), -EBADMSG);
	assert_int_equal(bytes.left, 7);
	assert_int_equal(disk_space_decode((struct span){w.data, w.size}, &bytes), 0);
	assert_int_equal(bytes.left, 12345);
	assert_int_equal(bytes.spare, 23456);
	assert_int_equal(bytes.size, 34567);
	assert_int_equal(bytes.compacted, 45678);
	assert_int_equal(bytes.written, 56789);
	/* A count of 0 is left out, as version 0.3.0 sends it. */
	writer_clear(&w);
	disk_space_encode(&w, (struct free_space){.left = 7});
	assert_int_equal(w.size, 32);
	assert_int_equal(disk_space_decode((struct span){w.data, w.size}, &bytes), 0);
	assert_int_equal(bytes.written, 0);
	writer_free(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_part_of_a_disk_is_held_back_for_the_log_and_for_deleting),
		cmocka_unit_test(room_is_kept_for_deleting_every_key),
		cmocka_unit_test(a_full_log_stops_writes_unless_it_is_about_to_be_trimmed),
		cmocka_unit_test(a_long_log_matters_only_on_a_disk_with_little_room),
		cmocka_unit_test(a_disk_on_which_something_waits_for_room_has_none),
		cmocka_unit_test(segments_of_the_log_are_smaller_on_a_small_disk),
		cmocka_unit_test(the_member_with_the_least_room_counts_as_long_as_it_is_heard),
		cmocka_unit_test(a_member_more_than_there_can_be_takes_the_place_of_the_oldest),
		cmocka_unit_test(a_former_member_does_not_count),
		cmocka_unit_test(history_yields_to_the_smallest_disk_of_any_member),
		cmocka_unit_test(history_stays_where_it_makes_no_room),
		cmocka_unit_test(a_member_that_still_deletes_history_asks_for_no_more),
		cmocka_unit_test(writes_that_a_member_has_not_seen_count_against_its_disk),
		cmocka_unit_test(a_long_log_leaves_the_store_space_to_commit),
		cmocka_unit_test(a_frame_of_another_length_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
