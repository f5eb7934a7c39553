/* Tests resetting the log after a snapshot. Nothing of the old log remains visible, and a crash
 * during the reset leaves either the old log or the new one.
 *
 * A reset writes the new segment as next.tmp, renames it, and then removes the old segments.
 *
 * The fixture (fixtures/wal.h) is a log in its own directory, with segments of 16 KiB unless a test
 * sets segment_bytes. Test entries have data that follows from their index and term.
 * assert_log_entries checks those from `from` up to, but not including, `end`. */
#include "tests/unit/fixtures/wal.h"
#include "tests/lib/shorthand.h"

#define FILES_MAX 32

/* A copy of the segment files in the log's directory. */
struct image {
	int count;
	char names[FILES_MAX][64];
	uint8_t *data[FILES_MAX];
	size_t sizes[FILES_MAX];
};

static void copy_segments(const struct fixture *f, struct image *out)
{
	out->count = list_wal_segments(f, out->names, FILES_MAX);
	for (int i = 0; i < out->count; i++) {
		char path[400];
		struct stat st;
		snprintf(path, sizeof(path), "%s/%s", f->dir, out->names[i]);
		int fd = open(path, O_RDONLY);
		assert_true(fd >= 0 && fstat(fd, &st) == 0);
		out->sizes[i] = (size_t)st.st_size;
		out->data[i] = malloc(out->sizes[i]);
		assert_int_equal(read(fd, out->data[i], out->sizes[i]), st.st_size);
		close(fd);
	}
}

static void put_file(const struct fixture *f, const char *name, const uint8_t *data, size_t size)
{
	char path[400];
	snprintf(path, sizeof(path), "%s/%s", f->dir, name);
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, data, size), size);
	close(fd);
}

static void remove_segments(const struct fixture *f)
{
	char names[FILES_MAX][64], path[400];
	int count = list_wal_segments(f, names, FILES_MAX);
	for (int i = 0; i < count; i++) {
		snprintf(path, sizeof(path), "%s/%.63s", f->dir, names[i]);
		assert_int_equal(unlink(path), 0);
	}
}

static void free_image(struct image *m)
{
	for (int i = 0; i < m->count; i++)
		free(m->data[i]);
}

static void save_many(struct fixture *f, uint64_t from, uint64_t to, uint64_t term)
{
	for (uint64_t i = from; i <= to; i++)
		save_entry(f, i, term, /*size=*/3000);
}

static void save_vote(struct fixture *f, uint64_t term, uint64_t who)
{
	struct raft_hard_state hard = {.term = term, .vote = who, .commit = 1};
	assert_int_equal(wal_save(f->wal, &hard, NULL, 0), 0);
}

/* The log must hold no entry, and continue after this one. The vote for member 3 in term 7, which
 * the callers have saved, must survive. */
static void assert_log_empty_after(struct fixture *f, uint64_t index, uint64_t term)
{
	assert_int_equal(wal_first(f->wal), index + 1);
	assert_int_equal(wal_last(f->wal), index);
	assert_int_equal(wal_base_term(f->wal), term);
	assert_int_equal(wal_last_term(f->wal), term);
	assert_int_equal(
		wal_read(f->wal, index, index + 1, /*bytes_max=*/100, fixture_check_entry, NULL),
		-ERANGE);
	assert_int_equal(
		wal_read(f->wal, /*lo=*/1, /*hi=*/2, /*bytes_max=*/100, fixture_check_entry, NULL),
		-ERANGE);
	assert_int_equal(wal_hard_state(f->wal).term, 7);
	assert_int_equal(wal_hard_state(f->wal).vote, 3);
}

static void wal_reset_restarts_the_log_after_the_snapshot(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	save_many(f, /*from=*/1, /*to=*/20, /*term=*/5);
	save_vote(f, /*term=*/7, /*who=*/3);
	uint64_t epoch = wal_epoch(f->wal);
	assert_log_entries(f, /*from=*/1, /*end=*/21, /*term=*/5);
	assert_int_equal(wal_reset(f->wal, /*index=*/1000, /*term=*/6), 0);
	assert_log_empty_after(f, /*index=*/1000, /*term=*/6);
	save_many(f, /*from=*/1001, /*to=*/1020, /*term=*/7);
	assert_log_entries(f, /*from=*/1001, /*end=*/1021, /*term=*/7);
	reopen_wal(f);
	assert_int_equal(wal_epoch(f->wal), epoch + 1);
	assert_int_equal(wal_first(f->wal), 1001);
	assert_int_equal(wal_hard_state(f->wal).vote, 3);
	assert_int_equal(wal_hard_state(f->wal).commit, 1000);
	assert_log_entries(f, /*from=*/1001, /*end=*/1021, /*term=*/7);
}

static void resetting_an_empty_log_leaves_one_segment(void **state)
{
	struct fixture *f = *state;
	char names[FILES_MAX][64];
	open_wal(f);
	save_vote(f, /*term=*/7, /*who=*/3);
	assert_int_equal(wal_reset(f->wal, /*index=*/41, /*term=*/2), 0);
	assert_log_empty_after(f, /*index=*/41, /*term=*/2);
	reopen_wal(f);
	assert_log_empty_after(f, /*index=*/41, /*term=*/2);
	assert_int_equal(list_wal_segments(f, names, FILES_MAX), 1);
	assert_int_equal(wal_reset(f->wal, /*index=*/50, /*term=*/6), 0);
	assert_int_equal(wal_reset(f->wal, /*index=*/60, /*term=*/7), 0);
	reopen_wal(f);
	assert_log_empty_after(f, /*index=*/60, /*term=*/7);
	assert_int_equal(list_wal_segments(f, names, FILES_MAX), 1);
}

static void wal_reset_also_drops_entries_after_the_snapshot(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	save_many(f, /*from=*/1, /*to=*/20, /*term=*/5);
	save_vote(f, /*term=*/7, /*who=*/3);
	assert_int_equal(wal_reset(f->wal, /*index=*/10, /*term=*/7), 0);
	assert_log_empty_after(f, /*index=*/10, /*term=*/7);
	save_many(f, /*from=*/11, /*to=*/12, /*term=*/7);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), 12);
	assert_log_entries(f, /*from=*/11, /*end=*/13, /*term=*/7);
	assert_int_equal(wal_trim(f->wal, /*index=*/12), 0);
	assert_log_entries(f, wal_first(f->wal), /*end=*/13, /*term=*/7);
}

/* The test builds that state by hand, from copies of the old and the new segments. */
static void a_crash_before_the_rename_in_wal_reset_leaves_the_old_log(void **state)
{
	struct fixture *f = *state;
	struct image old, new;
	open_wal(f);
	save_many(f, /*from=*/1, /*to=*/20, /*term=*/7);
	save_vote(f, /*term=*/7, /*who=*/3);
	copy_segments(f, &old);
	assert_int_equal(wal_reset(f->wal, /*index=*/1000, /*term=*/7), 0);
	copy_segments(f, &new);
	close_wal(f);
	assert_int_equal(new.count, 1);
	remove_segments(f);
	for (int i = 0; i < old.count; i++)
		put_file(f, old.names[i], old.data[i], old.sizes[i]);
	put_file(f, "next.tmp", new.data[0], new.sizes[0]);
	open_wal(f);
	assert_int_equal(wal_last(f->wal), 20);
	assert_log_entries(f, /*from=*/1, /*end=*/21, /*term=*/7);
	free_image(&old);
	free_image(&new);
}

/* The crash leaves any number of the old segments. The open must remove them. */
static void a_crash_after_the_rename_in_wal_reset_leaves_the_new_log(void **state)
{
	struct fixture *f = *state;
	struct image old, new, left;
	open_wal(f);
	save_many(f, /*from=*/1, /*to=*/20, /*term=*/7);
	save_vote(f, /*term=*/7, /*who=*/3);
	copy_segments(f, &old);
	assert_true(old.count > 3);
	assert_int_equal(wal_reset(f->wal, /*index=*/1000, /*term=*/6), 0);
	copy_segments(f, &new);
	close_wal(f);
	for (int gone = 0; gone <= old.count; gone++) {
		remove_segments(f);
		for (int i = gone; i < old.count; i++)
			put_file(f, old.names[i], old.data[i], old.sizes[i]);
		put_file(f, new.names[0], new.data[0], new.sizes[0]);
		open_wal(f);
		assert_log_empty_after(f, /*index=*/1000, /*term=*/6);
		copy_segments(f, &left);
		assert_int_equal(left.count, 1);
		assert_string_equal(left.names[0], new.names[0]);
		free_image(&left);
		save_many(f, /*from=*/1001, /*to=*/1001, /*term=*/7);
		reopen_wal(f);
		assert_log_entries(f, /*from=*/1001, /*end=*/1002, /*term=*/7);
		close_wal(f);
	}
	free_image(&old);
	free_image(&new);
}

/* A crash can come before the hard state with the snapshot's term is saved. The reopened log must
 * still be valid for raft. */
static void wal_reset_raises_the_hard_state_to_the_snapshots_term(void **state)
{
	struct fixture *f = *state;
	open_wal(f);
	save_many(f, /*from=*/1, /*to=*/3, /*term=*/5);
	save_vote(f, /*term=*/5, /*who=*/3);
	assert_int_equal(wal_reset(f->wal, /*index=*/1000, /*term=*/9), 0);
	reopen_wal(f);
	assert_int_equal(wal_base_term(f->wal), 9);
	assert_int_equal(wal_hard_state(f->wal).term, 9);
	assert_int_equal(wal_hard_state(f->wal).vote, 0);
}

static void a_corrupt_segment_header_after_a_reset_is_refused(void **state)
{
	struct fixture *f = *state;
	struct image m;
	open_wal(f);
	save_many(f, /*from=*/1, /*to=*/3, /*term=*/7);
	assert_int_equal(wal_reset(f->wal, /*index=*/1000, /*term=*/7), 0);
	close_wal(f);
	copy_segments(f, &m);
	for (size_t i = 0; i < 80; i++) {
		m.data[0][i] ^= 1;
		put_file(f, m.names[0], m.data[0], m.sizes[0]);
		assert_int_not_equal(try_open_wal(f, CLUSTER, NODE), 0);
		m.data[0][i] ^= 1;
	}
	free_image(&m);
}

#define story(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		story(wal_reset_restarts_the_log_after_the_snapshot),
		story(resetting_an_empty_log_leaves_one_segment),
		story(wal_reset_also_drops_entries_after_the_snapshot),
		story(a_crash_before_the_rename_in_wal_reset_leaves_the_old_log),
		story(a_crash_after_the_rename_in_wal_reset_leaves_the_new_log),
		story(wal_reset_raises_the_hard_state_to_the_snapshots_term),
		story(a_corrupt_segment_header_after_a_reset_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
