/* Tests the estimate of how much more data fits on the members' disks.
 *
 * `left` is the space for new data. `left_with_reserve` adds the part of a disk's reserve that
 * overwrites may use. The Raft log's share of a small disk is about a fifth. Writes are limited by
 * the fullest disk among the majority of voters with the most free space. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <sys/statvfs.h>

#include "raft/wal/wal.h"
#include "store/health/disk_space.h"

#define MIB (UINT64_C(1) << 20)
#define SECOND INT64_C(1000000000)

static void free_space_excludes_a_reserve_for_the_log_and_for_deletes(void **state)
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
	assert_in_range(disk_space_of(&d).left_with_reserve - left, 2 * MIB, 6 * MIB);
	d.free = d.reusable = 0;
	assert_int_equal(disk_space_of(&d).left, 0);
}

static void space_is_reserved_for_deleting_every_key(void **state)
{
	struct disk_measurement d = {.size = 96 * MIB, .free = 60 * MIB};
	uint64_t left_with_reserve = disk_space_of(&d).left_with_reserve;
	(void)state;
	d.deleting = 9 * MIB;
	assert_int_equal(disk_space_of(&d).left_with_reserve, left_with_reserve - 9 * MIB);
}

/* The log has no space to grow. At 21 MiB it is beyond its share, so trimming will free space. */
static void a_full_log_stops_writes_unless_it_is_about_to_be_trimmed(void **state)
{
	struct disk_measurement d = {
		.size = 96 * MIB, .reusable = 40 * MIB, .log = 18 * MIB, .log_full = true};
	(void)state;
	assert_int_equal(disk_space_of(&d).left_with_reserve, 0);
	d.log = 21 * MIB;
	assert_true(disk_space_of(&d).left_with_reserve > 30 * MIB);
}

/* A log is long if it exceeds its share, or takes space that the disk needs soon. */
static void log_counts_as_long_only_relative_to_disk_space(void **state)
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

static void disk_marked_full_reports_no_free_space(void **state)
{
	const struct disk_measurement d = {.size = 1000 * MIB, .free = 900 * MIB, .full = true};
	(void)state;
	assert_int_equal(disk_space_of(&d).left, 0);
}

/* A segment takes a 32nd of the disk, but at least 1 MiB and at most WAL_SEGMENT_BYTES. */
static void segments_of_the_log_are_smaller_on_a_small_disk(void **state)
{
	(void)state;
	assert_int_equal(disk_segment_bytes(10 * MIB), MIB);
	assert_int_equal(disk_segment_bytes(96 * MIB), 3 * MIB);
	assert_int_equal(disk_segment_bytes(1000000 * MIB), WAL_SEGMENT_BYTES);
}

static const struct raft_members three_voters = {
	.voters = {1, 2, 3}, .voters_count = 3, .learners = {4}, .learners_count = 1};

/* Returns the member whose disk limits writes, or 0 if none has reported. */
static uint64_t limiting_id(const struct disk_table *r, const struct raft_members *members,
			    int64_t now_ns)
{
	return disk_table_limits(r, members, /*assumed=*/NULL, /*written=*/0, now_ns).fullest.id;
}

static void majority_with_the_most_free_space_sets_the_limits(void **state)
{
	const struct raft_members five_voters = {.voters = {1, 2, 3, 4, 5}, .voters_count = 5};
	const struct raft_members two_voters = {.voters = {1, 2}, .voters_count = 2};
	const int64_t later = SECOND + DISK_FORGET_NS;
	struct disk_table r = {0};
	(void)state;
	assert_int_equal(limiting_id(&r, &three_voters, SECOND), 0);
	for (uint64_t id = 1; id <= 5; id++)
		disk_table_record(&r, id, (struct free_space){.left = 100 * id}, SECOND);
	/* Neither the learner nor the former member counts. */
	assert_int_equal(limiting_id(&r, &three_voters, SECOND), 2);
	assert_int_equal(limiting_id(&r, &five_voters, SECOND), 3);
	assert_int_equal(limiting_id(&r, &two_voters, SECOND), 1);
	/* With the third voter silent, the majority needs the fullest one. */
	disk_table_record(&r, /*id=*/1, (struct free_space){.left_with_reserve = 9}, later);
	disk_table_record(&r, /*id=*/2, (struct free_space){.left = 1, .left_with_reserve = 2},
			  later);
	assert_int_equal(limiting_id(&r, &three_voters, later), 1);
	/* Of two full disks, the fullest is the one with less spare space. */
	disk_table_record(&r, /*id=*/2, (struct free_space){0}, later);
	assert_int_equal(limiting_id(&r, &three_voters, later), 2);
}

/* Member 1 has free space, and hears only member 3, whose disk is full. Returns the member that
 * limits writes after such a report. */
static uint64_t limiting_member(struct disk_monitor *m, int64_t now_ns)
{
	const struct disk_table_entry self = {
		1, {.left = 100 * MIB, .left_with_reserve = 110 * MIB}, now_ns};
	disk_table_record(&m->room, self.id, self.bytes, now_ns);
	disk_monitor_receive(m, /*id=*/3, (struct free_space){0}, now_ns);
	return disk_monitor_limits(m, &three_voters, &self, now_ns).fullest.id;
}

/* For the first 3 s, this node may be the one that is cut off. So it assumes that member 2's disk
 * is like its own, and the full member 3 is no part of the majority. */
static void a_silent_voter_counts_as_down_only_after_3_seconds_of_contact(void **state)
{
	struct disk_monitor m = {0};
	(void)state;
	/* The first round is the start of the node, and the second follows an outage. */
	for (int64_t began = 100 * SECOND; began <= 200 * SECOND; began += 100 * SECOND) {
		for (int64_t elapsed = 0; elapsed <= 3 * SECOND; elapsed += SECOND)
			assert_int_equal(limiting_member(&m, began + elapsed), 1);
		assert_int_equal(limiting_member(&m, began + 4 * SECOND), 3);
	}
}

/* Member 99 pushes out member 1. Of the voters 2 and 3, the latter has less space. */
static void full_disk_table_evicts_the_oldest_report(void **state)
{
	struct disk_table r = {0};
	(void)state;
	for (uint64_t id = 1; id <= STORE_MEMBERS_MAX; id++)
		disk_table_record(&r, id, (struct free_space){.left = 100 - id},
				  SECOND + (int64_t)id);
	disk_table_record(&r, /*id=*/99, (struct free_space){.left = 1000}, 2 * SECOND);
	assert_int_equal(limiting_id(&r, &three_voters, 2 * SECOND), 3);
}

static struct store_usage all_live(uint64_t bytes)
{
	return (struct store_usage){.used = bytes, .live = bytes};
}

/* The store uses 300 MiB, and 600 are left. The limit is two fifths of that sum, unless the live
 * data needs more. */
static void history_leaves_space_for_a_snapshot(void **state)
{
	const struct free_space disk = {.left = 600 * MIB, .size = 1000 * MIB};
	(void)state;
	assert_int_equal(disk_history_limit(disk, (struct store_usage){300 * MIB, MIB}), 360 * MIB);
	assert_int_equal(disk_history_limit(disk, all_live(300 * MIB)), 400 * MIB);
}

/* A disk counts as full once `left` is 0, even if it still has its reserve. */
static void majority_is_full_only_if_most_voters_report_a_full_disk(void **state)
{
	struct disk_table r = {0};
	(void)state;
	disk_table_record(&r, /*id=*/3, (struct free_space){0}, SECOND);
	assert_false(disk_table_majority_is_full(&r, &three_voters, SECOND));
	disk_table_record(&r, /*id=*/1, (struct free_space){.left = 1}, SECOND);
	assert_false(disk_table_majority_is_full(&r, &three_voters, SECOND));
	disk_table_record(&r, /*id=*/2, (struct free_space){.left_with_reserve = 1}, SECOND);
	assert_true(disk_table_majority_is_full(&r, &three_voters, SECOND));
}

/* UINT64_MAX means no limit. The limit applies only while the voters 1 and 3 both have small disks,
 * of which the store takes more than an eighth. */
static void history_is_limited_only_if_a_majority_lacks_space(void **state)
{
	const struct free_space small = {.left = 10 * MIB, .size = 64 * MIB, .compacted = 99};
	struct disk_table r = {0};
	(void)state;
	disk_table_record(&r, /*id=*/1, (struct free_space){.size = 64 * MIB, .compacted = 99},
			  SECOND);
	disk_table_record(&r, /*id=*/4, small, SECOND);
	/* Compaction would not help a large disk that other files fill. The third voter is down. */
	disk_table_record(&r, /*id=*/2, (struct free_space){.size = 76000 * MIB}, SECOND);
	assert_true(disk_table_history_limit(&r, &three_voters, all_live(40 * MIB),
					     /*compact_rev=*/0, SECOND) == UINT64_MAX);
	disk_table_record(&r, /*id=*/3, small, SECOND);
	assert_int_equal(disk_table_history_limit(&r, &three_voters, all_live(40 * MIB),
						  /*compact_rev=*/99, SECOND),
			 42 * MIB);
	assert_true(disk_table_history_limit(&r, &three_voters, all_live(7 * MIB),
					     /*compact_rev=*/0, SECOND) == UINT64_MAX);
	/* Members that still delete history ask for no more, and silent members for none. */
	assert_true(disk_table_history_limit(&r, &three_voters, all_live(40 * MIB),
					     /*compact_rev=*/100, SECOND) == UINT64_MAX);
	assert_true(disk_table_history_limit(&r, &three_voters, all_live(40 * MIB),
					     /*compact_rev=*/0,
					     SECOND + DISK_FORGET_NS) == UINT64_MAX);
}

/* `written` is the running total of all bytes ever stored, at a member's report or now. written_max
 * is the total at which the majority is full. */
static void writes_that_a_member_has_not_seen_count_against_its_disk(void **state)
{
	struct disk_table r = {0};
	(void)state;
	disk_table_record(&r, /*id=*/1,
			  (struct free_space){.left_with_reserve = 50, .written = 1000}, SECOND);
	disk_table_record(&r, /*id=*/2,
			  (struct free_space){.left_with_reserve = 80, .written = 900}, SECOND);
	assert_int_equal(
		disk_table_limits(&r, &three_voters, /*assumed=*/NULL, /*written=*/900, SECOND)
			.written_max,
		980);
	/* Such writes count twice: for the log and for the store. */
	assert_int_equal(
		disk_table_limits(&r, &three_voters, /*assumed=*/NULL, /*written=*/930, SECOND)
			.written_max,
		950);
	/* A member that lags is no part of the majority. */
	disk_table_record(&r, /*id=*/3,
			  (struct free_space){.left_with_reserve = 40, .written = 1000}, SECOND);
	assert_int_equal(
		disk_table_limits(&r, &three_voters, /*assumed=*/NULL, /*written=*/1000, SECOND)
			.written_max,
		1040);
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

/* On a slow disk, the same space would otherwise be granted at each measurement. */
static void entries_take_space_before_they_are_written_or_applied(void **state)
{
	struct disk_measurement d = {.size = 24 * MIB, .free = 12 * MIB, .log = 12 * MIB};
	(void)state;
	assert_int_equal(disk_log_growth_max(&d), 0);
	d = (struct disk_measurement){.size = 24 * MIB,
				      .free = 22 * MIB,
				      .log = 2 * MIB,
				      .queued = 10 * MIB,
				      .flushed = true};
	assert_int_equal(disk_log_growth_max(&d), 0);
}

/* Other files have taken the space that is set aside for the log. A member that has just resumed
 * does not know yet that it lags. */
static void a_backlog_cannot_take_the_logs_whole_share_at_once(void **state)
{
	const struct disk_measurement d = {
		.size = 64 * MIB, .free = 16 * MIB, .log = 2 * MIB, .flushed = true};
	(void)state;
	assert_in_range(disk_log_growth_max(&d), MIB, 4 * MIB);
}

/* No entry of a batch is applied or trimmed until all of it is written, so a batch that does not
 * fit would wait for ever. */
static void the_log_queues_no_more_than_it_can_write(void **state)
{
	struct disk_measurement d = {
		.size = 64 * MIB, .free = 4 * MIB, .reusable = 40 * MIB, .log = 4 * MIB};
	(void)state;
	assert_in_range(disk_log_growth_max(&d), MIB, 2 * MIB);
	d.queued = 4 * MIB;
	assert_int_equal(disk_log_growth_max(&d), 0);
}

/* A leader keeps up to 1 GiB of log, all of it durable, for a member that receives a snapshot. */
static void a_log_kept_for_a_snapshot_does_not_slow_a_disk_with_space(void **state)
{
	const struct disk_measurement d = {
		.size = 4096 * MIB, .free = 800 * MIB, .log = 832 * MIB, .buffered = 1};
	(void)state;
	assert_in_range(disk_log_growth_max(&d), 100 * MIB, 400 * MIB);
}

/* Only a long log makes the store commit a small change at once, instead of after 30 seconds. */
static void a_log_that_waits_for_a_commit_counts_as_long(void **state)
{
	struct disk_measurement d = {.buffered = 1};
	unsigned waiting = 0;
	(void)state;
	for (d.size = 16 * MIB; d.size <= 8192 * MIB; d.size *= 2) {
		for (d.log = 0; d.log < d.size; d.log += d.size / 64) {
			for (d.free = 0; d.free + d.log < d.size; d.free += d.size / 64) {
				if (disk_log_growth_max(&d) > 0)
					continue;
				assert_true(disk_log_is_long(&d));
				waiting++;
			}
		}
	}
	assert_true(waiting > 0);
}

static void a_backlog_leaves_freed_space_to_a_waiting_store(void **state)
{
	struct disk_measurement d = {
		.size = 24 * MIB, .free = 4 * MIB, .log = 12 * MIB, .full = true, .lags = true};
	(void)state;
	assert_int_equal(disk_log_growth_max(&d), 0);
	d.log = 2 * MIB;
	assert_in_range(disk_log_growth_max(&d), MIB, 4 * MIB);
}

/* A member that drops appends never rejects one, so a new leader would offer it no snapshot, even
 * after the operator has freed space. Its log is long because it ends in uncommitted entries. */
static void a_member_whose_snapshot_failed_still_accepts_appends(void **state)
{
	const struct disk_measurement d = {.size = 40 * MIB,
					   .free = 24 * MIB,
					   .log = 10 * MIB,
					   .snapshot_failed = true,
					   .lags = true};
	(void)state;
	assert_true(disk_log_growth_max(&d) > 0);
	assert_int_equal(disk_space_of(&d).left_with_reserve, 0);
}

static void disk_report_round_trips_and_is_refused_if_truncated(void **state)
{
	struct writer w = {0};
	struct free_space bytes = {.left = 7};
	(void)state;
	disk_space_encode(&w, (struct free_space){12345, 23456, 34567, 45678, 56789});
	assert_int_equal(disk_space_decode((struct span){w.data, w.size - 1}, &bytes), -EBADMSG);
	assert_int_equal(bytes.left, 7);
	assert_int_equal(disk_space_decode((struct span){w.data, w.size}, &bytes), 0);
	assert_int_equal(bytes.left, 12345);
	assert_int_equal(bytes.left_with_reserve, 23456);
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

/* f_bfree counts all free blocks, and f_bavail those that users may take. The 4096 blocks are one
 * segment of 16 MiB, but ext4 keeps some of f_bfree even from root. */
static void ext4_internal_reserve_does_not_count_as_space_for_a_segment(void **state)
{
	(void)state;
	struct statvfs st = {.f_frsize = 4096, .f_blocks = 250000, .f_bfree = 4096};
	assert_false(disk_fits_segment(&st, DISK_AS_ROOT));
	st.f_bfree += st.f_blocks / 20;
	assert_true(disk_fits_segment(&st, DISK_AS_ROOT));
	assert_false(disk_fits_segment(&st, DISK_AS_USER));
	st.f_bfree = st.f_bavail = 4096;
	assert_true(disk_fits_segment(&st, DISK_AS_ROOT));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(free_space_excludes_a_reserve_for_the_log_and_for_deletes),
		cmocka_unit_test(space_is_reserved_for_deleting_every_key),
		cmocka_unit_test(a_full_log_stops_writes_unless_it_is_about_to_be_trimmed),
		cmocka_unit_test(log_counts_as_long_only_relative_to_disk_space),
		cmocka_unit_test(disk_marked_full_reports_no_free_space),
		cmocka_unit_test(segments_of_the_log_are_smaller_on_a_small_disk),
		cmocka_unit_test(majority_with_the_most_free_space_sets_the_limits),
		cmocka_unit_test(a_silent_voter_counts_as_down_only_after_3_seconds_of_contact),
		cmocka_unit_test(full_disk_table_evicts_the_oldest_report),
		cmocka_unit_test(history_leaves_space_for_a_snapshot),
		cmocka_unit_test(majority_is_full_only_if_most_voters_report_a_full_disk),
		cmocka_unit_test(history_is_limited_only_if_a_majority_lacks_space),
		cmocka_unit_test(writes_that_a_member_has_not_seen_count_against_its_disk),
		cmocka_unit_test(a_long_log_leaves_the_store_space_to_commit),
		cmocka_unit_test(entries_take_space_before_they_are_written_or_applied),
		cmocka_unit_test(a_backlog_cannot_take_the_logs_whole_share_at_once),
		cmocka_unit_test(the_log_queues_no_more_than_it_can_write),
		cmocka_unit_test(a_log_kept_for_a_snapshot_does_not_slow_a_disk_with_space),
		cmocka_unit_test(a_log_that_waits_for_a_commit_counts_as_long),
		cmocka_unit_test(a_backlog_leaves_freed_space_to_a_waiting_store),
		cmocka_unit_test(a_member_whose_snapshot_failed_still_accepts_appends),
		cmocka_unit_test(ext4_internal_reserve_does_not_count_as_space_for_a_segment),
		cmocka_unit_test(disk_report_round_trips_and_is_refused_if_truncated),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
