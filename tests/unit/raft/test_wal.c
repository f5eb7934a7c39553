/* Tests the write-ahead log through its public interface: saved data is still there after the log
 * is reopened.
 *
 * The hard state is Raft's term, vote and commit index. The epoch counts the opens of the log. The
 * base term is that of the entry before the first. A frame is what one save writes. A segment's
 * name has its first index from the tenth character on, in hex.
 *
 * The fixture (fixtures/wal.h) is a log in its own directory, with segments of 16 KiB unless a test
 * sets segment_bytes. Test entries have data that follows from their index and term.
 * assert_log_entries checks those from `from` up to, but not including, `end`. */
#include "tests/unit/fixtures/wal.h"
#include "tests/lib/shorthand.h"

static void a_new_log_is_empty_and_counts_its_first_boot(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	assert_int_equal(wal_epoch(f->wal), 1);
	assert_int_equal(wal_first(f->wal), 1);
	assert_int_equal(wal_last(f->wal), 0);
	assert_int_equal(wal_base_term(f->wal), 0);
	assert_int_equal(wal_last_term(f->wal), 0);
	assert_int_equal(wal_hard_state(f->wal).term, 0);
	assert_int_equal(wal_bytes(f->wal), SMALL_SEGMENT);
	assert_int_equal(
		wal_read(f->wal, /*lo=*/1, /*hi=*/2, /*bytes_max=*/100, fixture_check_entry, NULL),
		-ERANGE);
}

static void entries_and_the_hard_state_survive_a_restart(void **state)
{
	struct fixture *f = *state;
	uint8_t buffer[3][64];
	struct raft_entry e[3];
	struct raft_hard_state hard = {.term = 5, .vote = 2, .commit = 2};

	open_wal(f);
	for (uint32_t i = 0; i < 3; i++)
		e[i] = make_test_entry(i + 1, /*term=*/5, buffer[i], i * 30);
	assert_int_equal(wal_save(f->wal, &hard, e, 3), 0);
	assert_log_entries(f, /*from=*/1, /*end=*/4, /*term=*/5);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), 3);
	assert_int_equal(wal_last_term(f->wal), 5);
	assert_int_equal(wal_hard_state(f->wal).term, 5);
	assert_int_equal(wal_hard_state(f->wal).vote, 2);
	assert_int_equal(wal_hard_state(f->wal).commit, 2);
	assert_log_entries(f, /*from=*/1, /*end=*/4, /*term=*/5);
}

static void each_wal_open_increments_the_epoch(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	for (uint64_t boot = 2; boot < 200; boot++) {
		reopen_wal(f);
		assert_int_equal(wal_epoch(f->wal), boot);
	}
}

static void a_later_hard_state_replaces_an_earlier_one(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	for (uint64_t term = 1; term <= 500; term++)
		assert_int_equal(wal_save(f->wal,
					  &(struct raft_hard_state){.term = term, .vote = term % 3},
					  /*entries=*/NULL, 0),
				 0);
	reopen_wal(f);
	assert_int_equal(wal_hard_state(f->wal).term, 500);
	assert_int_equal(wal_hard_state(f->wal).vote, 500 % 3);
}

static void an_entry_at_or_below_the_last_replaces_the_tail(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	for (uint64_t i = 1; i <= 10; i++)
		save_entry(f, i, /*term=*/1, /*size=*/50);
	save_entry(f, /*index=*/6, /*term=*/2, /*size=*/70);
	assert_int_equal(wal_last(f->wal), 6);
	assert_int_equal(wal_last_term(f->wal), 2);
	assert_int_equal(
		wal_read(f->wal, /*lo=*/7, /*hi=*/8, /*bytes_max=*/100, fixture_check_entry, NULL),
		-ERANGE);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), 6);
	assert_log_entries(f, /*from=*/1, /*end=*/6, /*term=*/1);
	assert_log_entries(f, /*from=*/6, /*end=*/7, /*term=*/2);
}

static void later_entries_of_one_save_replace_its_earlier_ones(void **state)
{
	struct fixture *f = *state;
	uint8_t buffer[4][16];
	open_wal(f);
	struct raft_entry e[] = {make_test_entry(/*index=*/1, /*term=*/1, buffer[0], 16),
				 make_test_entry(/*index=*/2, /*term=*/1, buffer[1], 16),
				 make_test_entry(/*index=*/1, /*term=*/2, buffer[2], 16),
				 make_test_entry(/*index=*/2, /*term=*/2, buffer[3], 16)};
	assert_int_equal(wal_save(f->wal, /*hard=*/NULL, e, 4), 0);
	assert_log_entries(f, /*from=*/1, /*end=*/3, /*term=*/2);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), 2);
	assert_log_entries(f, /*from=*/1, /*end=*/3, /*term=*/2);
}

static void entries_can_be_read_across_many_segments(void **state)
{
	struct fixture *f = *state;
	char names[64][64];
	open_wal(f);
	for (uint64_t i = 1; i <= 300; i++)
		save_entry(f, i, 1 + i / 100, 1 + (uint32_t)(i * 37 % 900));
	assert_true(list_wal_segments(f, names, /*names_max=*/64) > 10);
	assert_log_entries(f, /*from=*/1, /*end=*/301, ANY_TERM);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), 300);
	assert_int_equal(wal_last_term(f->wal), 4);
	assert_log_entries(f, /*from=*/1, /*end=*/301, ANY_TERM);
	assert_log_entries(f, /*from=*/123, /*end=*/124, /*term=*/2);
}

static void a_frame_larger_than_a_segment_gets_one_of_its_own(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	save_entry(f, /*index=*/1, /*term=*/1, /*size=*/10);
	save_entry(f, /*index=*/2, /*term=*/1, RAFT_ENTRY_BYTES_MAX);
	save_entry(f, /*index=*/3, /*term=*/1, /*size=*/10);
	assert_log_entries(f, /*from=*/1, /*end=*/4, /*term=*/1);
	reopen_wal(f);
	assert_log_entries(f, /*from=*/1, /*end=*/4, /*term=*/1);
	save_entry(f, /*index=*/4, /*term=*/1, /*size=*/10);
	assert_log_entries(f, /*from=*/4, /*end=*/5, /*term=*/1);
}

/* segment_bytes 0 selects the default size. */
static void a_save_of_many_megabytes_is_kept_whole(void **state)
{
	struct fixture *f = *state;
	enum { COUNT = 25, SIZE = 400 << 10 };
	uint8_t *buffer = malloc((size_t)COUNT * SIZE);
	struct raft_entry e[COUNT];
	f->segment_bytes = 0;
	open_wal(f);
	for (uint32_t i = 0; i < COUNT; i++)
		e[i] = make_test_entry(i + 1, /*term=*/3, buffer + (size_t)i * SIZE, SIZE);
	assert_int_equal(wal_save(f->wal, /*hard=*/NULL, e, COUNT), 0);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), COUNT);
	assert_log_entries(f, /*from=*/1, COUNT + 1, /*term=*/3);
	free(buffer);
}

static int check_zeros(void *ctx, const struct raft_entry *entry)
{
	const uint8_t *data = entry->data;
	assert_int_equal(entry->size, *(uint32_t *)ctx);
	for (uint32_t i = 0; i < entry->size; i++)
		assert_int_equal(data[i], 0);
	return 0;
}

/* After large frames, the next segment is not filled with zeros in advance. */
static void small_entries_after_large_ones_survive_a_reopen(void **state)
{
	static uint8_t buffer[300u << 10];
	struct fixture *f = *state;
	uint64_t index = 1;
	f->segment_bytes = 1u << 20;
	open_wal(f);
	for (; index <= 4; index++) {
		struct raft_entry large =
			make_test_entry(index, /*term=*/1, buffer, sizeof(buffer));
		assert_int_equal(wal_save(f->wal, /*hard=*/NULL, &large, 1), 0);
	}
	for (; index < 100; index++)
		save_entry(f, index, /*term=*/1, /*size=*/100);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), index - 1);
	assert_log_entries(f, /*from=*/1, index, /*term=*/1);
}

static void entries_full_of_zeros_survive_like_any_other(void **state)
{
	struct fixture *f = *state;
	uint32_t size = 5000;
	void *zeros = calloc(1, size);
	struct raft_entry e = {
		.term = 1, .index = 1, .type = RAFT_ENTRY_COMMAND, .size = size, .data = zeros};
	open_wal(f);
	assert_int_equal(wal_save(f->wal, /*hard=*/NULL, &e, 1), 0);
	assert_int_equal(
		wal_read(f->wal, /*lo=*/1, /*hi=*/2, /*bytes_max=*/100, check_zeros, &size), 0);
	reopen_wal(f);
	assert_int_equal(
		wal_read(f->wal, /*lo=*/1, /*hi=*/2, /*bytes_max=*/100, check_zeros, &size), 0);
	free(zeros);
}

/* Each entry's term equals its index. A segment holds about ten entries, so the trim stops somewhat
 * before 60. Trimmed entries count as committed. */
static void trimming_drops_whole_segments_and_remembers_the_term_before(void **state)
{
	struct fixture *f = *state;
	char names[64][64];
	open_wal(f);
	assert_int_equal(wal_save(f->wal,
				  &(struct raft_hard_state){.term = 7, .vote = 3, .commit = 0},
				  /*entries=*/NULL, 0),
			 0);
	for (uint64_t i = 1; i <= 100; i++)
		save_entry(f, i, i, /*size=*/1000);
	uint64_t before = wal_bytes(f->wal);
	assert_int_equal(wal_trim(f->wal, /*index=*/60), 0);
	uint64_t first = wal_first(f->wal);
	assert_in_range(first, 45, 60);
	assert_int_equal(wal_base_term(f->wal), first - 1);
	assert_true(wal_bytes(f->wal) < before);
	assert_int_equal(wal_bytes(f->wal),
			 (uint64_t)list_wal_segments(f, names, /*names_max=*/64) * SMALL_SEGMENT);
	assert_int_equal(
		wal_read(f->wal, first - 1, first, /*bytes_max=*/100, fixture_check_entry, NULL),
		-ERANGE);
	assert_log_entries(f, first, /*end=*/101, ANY_TERM);
	reopen_wal(f);
	assert_int_equal(wal_first(f->wal), first);
	assert_int_equal(wal_base_term(f->wal), first - 1);
	assert_int_equal(wal_hard_state(f->wal).term, 7);
	assert_int_equal(wal_hard_state(f->wal).vote, 3);
	assert_int_equal(wal_hard_state(f->wal).commit, first - 1);
	assert_int_equal(wal_epoch(f->wal), 2);
	assert_log_entries(f, first, /*end=*/101, ANY_TERM);
}

/* The result is the first index of the newest segments that fit the limit. The current segment
 * always counts. */
static void wal_first_within_returns_the_index_that_fits_a_byte_limit(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	assert_int_equal(wal_first_within(f->wal, 10 * SMALL_SEGMENT), 1);
	for (uint64_t i = 1; i <= 100; i++)
		save_entry(f, i, /*term=*/1, /*size=*/1000);
	uint64_t recent = wal_first_within(f->wal, 3 * SMALL_SEGMENT);
	assert_in_range(recent, 60, 90);
	assert_int_equal(wal_first_within(f->wal, 4 * SMALL_SEGMENT - 1), recent);
	assert_true(wal_first_within(f->wal, 4 * SMALL_SEGMENT) < recent);
	assert_true(wal_first_within(f->wal, 0) > recent);
	assert_int_equal(wal_first_within(f->wal, UINT64_MAX), 1);
	assert_int_equal(wal_trim(f->wal, recent), 0);
	assert_int_equal(wal_first(f->wal), recent);
	assert_int_equal(wal_bytes(f->wal), 3 * SMALL_SEGMENT);
}

static void trimming_everything_keeps_the_current_segment(void **state)
{
	struct fixture *f = *state;
	char names[64][64];
	open_wal(f);
	for (uint64_t i = 1; i <= 100; i++)
		save_entry(f, i, /*term=*/2, /*size=*/1000);
	assert_int_equal(wal_trim(f->wal, /*index=*/101), 0);
	assert_int_equal(list_wal_segments(f, names, /*names_max=*/64), 1);
	assert_int_equal(wal_last(f->wal), 100);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), 100);
	save_entry(f, /*index=*/101, /*term=*/2, /*size=*/1000);
	assert_log_entries(f, wal_first(f->wal), /*end=*/102, /*term=*/2);
}

static void trimming_never_loses_the_term_before_a_replaced_tail(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	for (uint64_t i = 1; i <= 50; i++)
		save_entry(f, i, /*term=*/1, /*size=*/1000);
	/* The current segment now replaces entry 30, which was in an earlier segment. */
	for (uint64_t i = 30; i <= 33; i++)
		save_entry(f, i, /*term=*/2, /*size=*/1000);
	assert_int_equal(wal_trim(f->wal, /*index=*/33), 0);
	assert_true(wal_first(f->wal) <= 30);
	uint64_t first = wal_first(f->wal);
	assert_log_entries(f, first, /*end=*/34, ANY_TERM);
	reopen_wal(f);
	assert_int_equal(wal_first(f->wal), first);
	assert_int_equal(wal_base_term(f->wal), first == 1 ? 0 : 1);
	assert_log_entries(f, /*from=*/30, /*end=*/34, /*term=*/2);
	/* The replacing segment can be deleted once later segments hold only the entries after
	 * it. */
	for (uint64_t i = 34; i <= 90; i++)
		save_entry(f, i, /*term=*/2, /*size=*/1000);
	assert_int_equal(wal_trim(f->wal, /*index=*/80), 0);
	assert_true(wal_first(f->wal) > 40);
	assert_int_equal(wal_base_term(f->wal), 2);
}

/* A trim never removes the current segment, so wal_split_after starts a new one. It does nothing
 * for an index beyond the log. */
static void a_split_lets_a_trim_remove_the_last_entry(void **state)
{
	struct fixture *f = *state;
	char names[64][64];
	open_wal(f);
	for (uint64_t i = 1; i <= 5; i++)
		save_entry(f, i, /*term=*/2, /*size=*/1000);
	assert_int_equal(wal_split_after(f->wal, /*index=*/6), 0);
	assert_int_equal(list_wal_segments(f, names, /*names_max=*/64), 1);
	/* Only the first of these calls starts a segment, even after a restart. */
	assert_int_equal(wal_split_after(f->wal, /*index=*/5), 0);
	reopen_wal(f);
	assert_int_equal(wal_split_after(f->wal, /*index=*/5), 0);
	assert_int_equal(list_wal_segments(f, names, /*names_max=*/64), 2);
	assert_int_equal(wal_trim(f->wal, /*index=*/6), 0);
	assert_int_equal(list_wal_segments(f, names, /*names_max=*/64), 1);
	reopen_wal(f);
	assert_int_equal(wal_first(f->wal), 6);
	assert_int_equal(wal_base_term(f->wal), 2);
	save_entry(f, /*index=*/6, /*term=*/2, /*size=*/1000);
	assert_log_entries(f, /*from=*/6, /*end=*/7, /*term=*/2);
}

static void a_split_lets_a_trim_remove_replaced_entries(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	for (uint64_t i = 1; i <= 50; i++)
		save_entry(f, i, /*term=*/1, /*size=*/1000);
	/* The current segment begins after entry 30, but replaces it. */
	save_entry(f, /*index=*/30, /*term=*/2, /*size=*/10);
	assert_int_equal(wal_split_after(f->wal, /*index=*/30), 0);
	assert_int_equal(wal_trim(f->wal, /*index=*/31), 0);
	assert_int_equal(wal_bytes(f->wal), SMALL_SEGMENT);
	reopen_wal(f);
	assert_int_equal(wal_first(f->wal), 31);
	assert_int_equal(wal_last(f->wal), 30);
	assert_int_equal(wal_base_term(f->wal), 2);
}

/* The power is cut in the middle of a trim, which removes segments one by one. */
static void wal_open_finishes_an_interrupted_trim(void **state)
{
	struct fixture *f = *state;
	char names[64][64], path[5000];
	open_wal(f);
	for (uint64_t i = 1; i <= 50; i++)
		save_entry(f, i, /*term=*/1, /*size=*/1000);
	for (uint64_t i = 30; i <= 90; i++)
		save_entry(f, i, /*term=*/2, /*size=*/1000);
	int before = list_wal_segments(f, names, /*names_max=*/64);
	close_wal(f);
	/* The remaining log starts after entry 30, which a later segment replaced. The trim would
	 * also have removed the segments in between. */
	uint64_t begins = 0;
	for (int i = 0; begins <= 30; i++) {
		assert_true(i + 1 < before);
		snprintf(path, sizeof(path), "%s/%s", f->dir, names[i]);
		assert_int_equal(unlink(path), 0);
		begins = strtoull(names[i + 1] + 9, NULL, 16);
	}
	assert_true(begins < 50);
	open_wal(f);
	assert_true(wal_first(f->wal) > begins && wal_first(f->wal) < 60);
	assert_int_equal(wal_base_term(f->wal), 2);
	assert_int_equal(wal_last(f->wal), 90);
	assert_log_entries(f, wal_first(f->wal), /*end=*/91, /*term=*/2);
	uint64_t first = wal_first(f->wal);
	reopen_wal(f);
	assert_int_equal(wal_first(f->wal), first);
}

static int count_until(void *ctx, const struct raft_entry *entry)
{
	int *left = ctx;
	(void)entry;
	return --*left == 0 ? 77 : 0;
}

/* count_until returns 77 at the third entry. */
static void wal_read_stops_at_its_byte_limit_or_when_the_callback_asks(void **state)
{
	struct fixture *f = *state;
	struct expected x = {.next = 5};
	int left = 3;
	open_wal(f);
	for (uint64_t i = 1; i <= 20; i++)
		save_entry(f, i, /*term=*/1, /*size=*/100);
	assert_int_equal(
		wal_read(f->wal, /*lo=*/5, /*hi=*/21, /*bytes_max=*/350, fixture_check_entry, &x),
		0);
	assert_int_equal(x.count, 3);
	x = (struct expected){.next = 5};
	assert_int_equal(
		wal_read(f->wal, /*lo=*/5, /*hi=*/21, /*bytes_max=*/1, fixture_check_entry, &x), 0);
	assert_int_equal(x.count, 1);
	x = (struct expected){.next = 18};
	assert_int_equal(
		wal_read(f->wal, /*lo=*/18, /*hi=*/1000, SIZE_MAX, fixture_check_entry, &x), 0);
	assert_int_equal(x.count, 3);
	assert_int_equal(wal_read(f->wal, /*lo=*/1, /*hi=*/21, SIZE_MAX, count_until, &left), 77);
}

/* wal_prepare writes one slice of the next segment, and returns 1 while more remain. The prepared
 * segment counts in wal_bytes, so moving into it adds nothing. Its successor is left half written
 * as next.tmp. */
static void a_prepared_segment_is_used_and_a_partial_one_is_removed(void **state)
{
	struct fixture *f = *state;
	char path[320];
	f->segment_bytes = 1 << 20;
	open_wal(f);
	int slices = 0;
	while (wal_prepare(f->wal) == 1)
		slices++;
	assert_int_equal(slices, 3);
	assert_int_equal(wal_bytes(f->wal), 2 << 20);
	for (uint64_t i = 1; i <= 5; i++)
		save_entry(f, i, /*term=*/1, /*size=*/300 << 10);
	assert_int_equal(wal_bytes(f->wal), 2 << 20);
	assert_int_equal(wal_prepare(f->wal), 1);
	snprintf(path, sizeof(path), "%s/next.tmp", f->dir);
	assert_int_equal(access(path, F_OK), 0);
	reopen_wal(f);
	assert_int_equal(access(path, F_OK), -1);
	assert_log_entries(f, /*from=*/1, /*end=*/6, /*term=*/1);
}

/* The refused opens must not count as boots. */
static void a_log_of_another_cluster_or_node_is_refused(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	close_wal(f);
	assert_int_equal(try_open_wal(f, CLUSTER + 1, NODE), -EPERM);
	assert_non_null(strstr(f->why.text, "cluster 00000000000000c1"));
	assert_int_equal(try_open_wal(f, CLUSTER, NODE + 1), -EPERM);
	assert_non_null(strstr(f->why.text, "node 0000000000000011"));
	open_wal(f);
	assert_int_equal(wal_epoch(f->wal), 2);
}

static void a_log_in_use_is_refused(void **state)
{
	struct fixture *f = *state;
	struct fixture other = *f;
	open_wal(f);
	assert_int_equal(try_open_wal(&other, CLUSTER, NODE), -EBUSY);
	assert_non_null(strstr(other.why.text, "in use"));
}

static void wal_open_reports_a_path_that_is_not_a_directory(void **state)
{
	struct fixture *f = *state;
	struct fixture other = {.segment_bytes = SMALL_SEGMENT};
	char names[4][64];
	open_wal(f);
	assert_int_equal(list_wal_segments(f, names, /*names_max=*/4), 1);
	snprintf(other.dir, sizeof(other.dir), "%.180s/%s", f->dir, names[0]);
	assert_int_equal(try_open_wal(&other, CLUSTER, NODE), -ENOTDIR);
	assert_non_null(strstr(other.why.text, names[0]));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

/* A directory in the place of the second segment makes the trim fail there. The oldest segment that
 * remains then begins after the last entry. The error must stick, and the new entries stay
 * readable. */
static void a_trim_that_fails_halfway_through_a_replaced_tail_is_a_disk_error(void **state)
{
	struct fixture *f = *state;
	char names[64][64], path[5000];
	open_wal(f);
	for (uint64_t i = 1; i <= 50; i++)
		save_entry(f, i, /*term=*/1, /*size=*/1000);
	for (uint64_t i = 2; i <= 6; i++)
		save_entry(f, i, /*term=*/2, /*size=*/7000);
	assert_true(list_wal_segments(f, names, /*names_max=*/64) > 4);
	assert_true(strtoull(names[1] + 9, NULL, 16) > 7);
	snprintf(path, sizeof(path), "%s/%s", f->dir, names[1]);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(mkdir(path, 0700), 0);
	int error = wal_trim(f->wal, /*index=*/6);
	assert_int_equal(rmdir(path), 0);
	assert_int_equal(error, -EISDIR);
	assert_int_equal(wal_trim(f->wal, /*index=*/2), -EISDIR);
	assert_in_range(wal_first(f->wal), 3, 6);
	assert_log_entries(f, wal_first(f->wal), /*end=*/7, /*term=*/2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_new_log_is_empty_and_counts_its_first_boot),
		TEST(entries_and_the_hard_state_survive_a_restart),
		TEST(each_wal_open_increments_the_epoch),
		TEST(a_later_hard_state_replaces_an_earlier_one),
		TEST(an_entry_at_or_below_the_last_replaces_the_tail),
		TEST(later_entries_of_one_save_replace_its_earlier_ones),
		TEST(entries_can_be_read_across_many_segments),
		TEST(a_frame_larger_than_a_segment_gets_one_of_its_own),
		TEST(a_save_of_many_megabytes_is_kept_whole),
		TEST(small_entries_after_large_ones_survive_a_reopen),
		TEST(entries_full_of_zeros_survive_like_any_other),
		TEST(trimming_drops_whole_segments_and_remembers_the_term_before),
		TEST(wal_first_within_returns_the_index_that_fits_a_byte_limit),
		TEST(trimming_everything_keeps_the_current_segment),
		TEST(trimming_never_loses_the_term_before_a_replaced_tail),
		TEST(a_split_lets_a_trim_remove_the_last_entry),
		TEST(a_split_lets_a_trim_remove_replaced_entries),
		TEST(wal_open_finishes_an_interrupted_trim),
		TEST(wal_read_stops_at_its_byte_limit_or_when_the_callback_asks),
		TEST(a_prepared_segment_is_used_and_a_partial_one_is_removed),
		TEST(a_log_of_another_cluster_or_node_is_refused),
		TEST(a_log_in_use_is_refused),
		TEST(wal_open_reports_a_path_that_is_not_a_directory),
		TEST(a_trim_that_fails_halfway_through_a_replaced_tail_is_a_disk_error),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
