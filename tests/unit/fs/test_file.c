/* Tests struct file: one version of a file, the writes to it, and how they become the next
 * version.
 *
 * Each test gets a new store, `struct world` (apply_store.h). put_file() and APPLY() apply commands
 * to it directly, as if another machine had sent them, and text() makes a span of a string. A
 * writeback has three steps: file_freeze sets the pending changes aside, their command is applied,
 * and file_writeback_done ends it. After a failure, file_thaw makes them pending again. */
#include "tests/unit/fixtures/apply_store.h"

#include "base/clock.h"
#include "fs/inode/file.h"
#include "store/apply/content.h"
#include "store/store.h"

#include <stdint.h>

#define ROOT 0u
#define USER 1000u

_Static_assert(STORE_FILE_BYTES_MAX == CONTENT_BYTES_MAX, "write(2) refuses what apply would");

/* Opens the current version of the file that `key` names. */
static void file_open(struct world *w, struct file *f, const char *key)
{
	struct record r = {0};
	*f = (struct file){0};
	assert_int_equal(mvcc_get(w->m, text(key), LATEST_REVISION, &r), 0);
	file_init(f, &r, LATEST_REVISION);
	assert_int_equal(file_load_record(f, w->m), 0);
	record_done(&r);
}

static void write_text_at(struct file *f, uint64_t offset, const char *data)
{
	assert_int_equal(file_write_at(f, data, strlen(data), &offset, AT_OFFSET, ROOT), 0);
}

/* Appends as root. The data must land at the offset `expected_at`. */
static void append(struct file *f, const char *data, uint64_t expected_at)
{
	uint64_t at = 0;
	assert_int_equal(file_write_at(f, data, strlen(data), &at, AT_END, ROOT), 0);
	assert_int_equal(at, expected_at);
}

static void assert_local_content(struct world *w, const struct file *f, const char *expected)
{
	char buffer[64] = "";
	assert_int_equal(file_read_at(f, w->m, 0, buffer, sizeof(buffer) - 1), strlen(expected));
	assert_string_equal(buffer, expected);
	assert_int_equal(file_size(f), strlen(expected));
}

/* Applies the file's frozen writes to the store, as a writeback would. */
static void apply_frozen_writes(struct world *w, const struct file *f)
{
	struct command c = {
		.type = COMMAND_WRITE, .ino = (uint64_t)f->st.st_ino, .time_ns = clock_wall_ns()};
	file_command(f, &c);
	assert_int_equal(apply_command(w, c), 0);
	free((void *)c.write.ranges);
}

static void finish_writeback(struct world *w, struct file *f)
{
	struct record r = {0};
	assert_int_equal(mvcc_get_stored(w->m, w->last_outcome.result.attr.stored, &r), 0);
	file_writeback_done(f, &r);
}

static void write_back(struct world *w, struct file *f)
{
	file_freeze(f);
	apply_frozen_writes(w, f);
	finish_writeback(w, f);
}

static void buffered_writes_are_visible_locally_and_make_one_version(void **state)
{
	struct world *w = *state;
	struct file f;
	put_file(w, "f", "0123456789");
	file_open(w, &f, "f");
	assert_false(file_pending(&f));
	write_text_at(&f, /*offset=*/2, "ab");
	assert_int_equal(file_truncate(&f, 6, ROOT), 0);
	append(&f, "end", 6);
	assert_local_content(w, &f, "01ab45end");
	assert_content(w, "f", "0123456789");
	assert_true(file_pending(&f));
	write_back(w, &f);
	assert_false(file_pending(&f));
	assert_local_content(w, &f, "01ab45end");
	assert_content(w, "f", "01ab45end");
	assert_int_equal(record_of(w, "f").version, 2);
	file_done(&f);
}

static void a_write_during_a_writeback_goes_into_the_next_writeback(void **state)
{
	struct world *w = *state;
	struct file f;
	put_file(w, "f", "old");
	file_open(w, &f, "f");
	write_text_at(&f, /*offset=*/0, "one");
	file_freeze(&f);
	write_text_at(&f, /*offset=*/2, "two");
	apply_frozen_writes(w, &f);
	assert_local_content(w, &f, "ontwo");
	assert_content(w, "f", "one");
	finish_writeback(w, &f);
	assert_local_content(w, &f, "ontwo");
	assert_true(file_pending(&f));
	write_back(w, &f);
	assert_content(w, "f", "ontwo");
	file_done(&f);
}

static void a_failed_writeback_is_merged_under_later_changes(void **state)
{
	struct world *w = *state;
	struct file f;
	struct attr_change a = {.mask = SET_MODE, .mode = 0600},
			   b = {.mask = SET_MODE, .mode = 0640};
	put_file(w, "f", "old");
	file_open(w, &f, "f");
	append(&f, "+one", 3);
	file_set_attr(&f, &a);
	file_freeze(&f);
	append(&f, "+two", 7);
	file_set_attr(&f, &b);
	file_thaw(&f);
	assert_local_content(w, &f, "old+one+two");
	write_back(w, &f);
	assert_content(w, "f", "old+one+two");
	assert_int_equal(record_of(w, "f").mode & 07777, 0640);
	assert_int_equal(record_of(w, "f").version, 2);
	file_done(&f);
}

/* Both buffers have many separate ranges, and one command can't hold them all. So writes must be
 * refused early enough that the two still fit together when the writeback fails. */
static void a_failed_writeback_drops_no_accepted_write(void **state)
{
	struct world *w = *state;
	struct file f;
	uint64_t at, accepted = 0;
	put_file(w, "f", "");
	file_open(w, &f, "f");
	for (uint32_t i = 0; i < COMMAND_RANGES_MAX + 10; i++) {
		if (i == COMMAND_RANGES_MAX / 2) {
			assert_int_equal(file_write_at(&f, "t", 1, &at, AT_END, ROOT), 0);
			file_freeze(&f);
		}
		at = 4 * (uint64_t)i;
		int error = file_write_at(&f, "x", 1, &at, AT_OFFSET, ROOT);
		assert_true(error == 0 || error == -EFBIG);
		accepted = error ? accepted : at + 1;
	}
	assert_true(accepted > 4 * (COMMAND_RANGES_MAX - 10));
	file_thaw(&f);
	assert_int_equal(file_size(&f), accepted);
	file_done(&f);
}

static void stat_is_the_same_before_and_after_a_writeback(void **state)
{
	struct world *w = *state;
	struct file f;
	struct stat here, there;
	struct attr_change owner = {.mask = SET_UID, .uid = USER};
	uint64_t at = 0;
	put_file(w, "f", "old");
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_MODE,
			       .mode = 04755),
			 0);
	file_open(w, &f, "f");
	assert_int_equal(file_write_at(&f, "new", 3, &at, AT_OFFSET, USER), 0);
	file_set_attr(&f, &owner);
	file_stat(&f, &here);
	/* A write to an executable clears its set-user-ID bit. */
	assert_int_equal(here.st_mode, S_IFREG | 0755);
	assert_int_equal(here.st_uid, USER);
	write_back(w, &f);
	file_stat(&f, &there);
	assert_memory_equal(&here, &there, sizeof(here));
	file_done(&f);
}

/* The command identifies the file by inode number, so a rename does not matter. */
static void a_truncation_spares_what_others_append_meanwhile(void **state)
{
	struct world *w = *state;
	struct file f;
	put_file(w, "f", "old");
	file_open(w, &f, "f");
	assert_int_equal(file_truncate(&f, 0, ROOT), 0);
	write_text_at(&f, /*offset=*/0, "new");
	assert_int_equal(rename_with_flags(w, "f", "g", NO_FLAGS), 0);
	assert_int_equal(write_at(w, "g", WRITE_APPEND, /*offset=*/0, "line"), 0);
	write_back(w, &f);
	assert_content(w, "g", "newline");
	assert_local_content(w, &f, "newline");
	file_done(&f);
}

/* Creates a set-user-ID program that `owner` owns and `writer` writes. Asserts that the mode before
 * writeback equals the stored mode, and returns that mode. */
static mode_t mode_of_program(struct world *w, const char *key, uint32_t owner, uint32_t writer)
{
	const struct record r = {.ino = 77, .mode = S_IFREG | 04755, .uid = owner, .nlink = 1};
	struct command c = {.type = COMMAND_WRITE,
			    .key = text(key),
			    .write.flags = WRITE_CREATE | WRITE_NUMBERED};
	struct file f = {0};
	struct stat st;
	uint64_t at = 0;
	file_init(&f, &r, LATEST_REVISION);
	assert_int_equal(file_write_at(&f, "code", 4, &at, AT_OFFSET, writer), 0);
	file_stat(&f, &st);
	file_freeze(&f);
	file_command(&f, &c);
	w->uid = owner;
	assert_int_equal(apply_command(w, c), 0);
	free((void *)c.write.ranges);
	assert_int_equal(record_of(w, key).mode, st.st_mode);
	file_done(&f);
	return st.st_mode & 07777;
}

/* The last two arguments are the file's owner and its writer. */
static void a_new_file_keeps_setuid_only_if_root_wrote_it(void **state)
{
	assert_int_equal(mode_of_program(*state, "a", ROOT, ROOT), 04755);
	assert_int_equal(mode_of_program(*state, "b", USER, ROOT), 04755);
	assert_int_equal(mode_of_program(*state, "c", ROOT, USER), 0755);
	assert_int_equal(mode_of_program(*state, "d", USER, USER), 0755);
}

static void a_truncation_to_the_same_size_is_a_change(void **state)
{
	struct world *w = *state;
	struct file f;
	struct stat before, after;
	put_file(w, "f", "");
	file_open(w, &f, "f");
	file_stat(&f, &before);
	assert_int_equal(file_truncate(&f, 0, ROOT), 0);
	file_stat(&f, &after);
	assert_true(attr_time_ns(after.st_mtim) > attr_time_ns(before.st_mtim));
	assert_true(file_pending(&f));
	assert_false(file_has_data(&f));
	file_done(&f);
}

/* Offers the store's newest version to the open file. Returns 1 if the file switches to it. */
static int switch_to_newest(struct world *w, struct file *f, const char *key)
{
	struct record r = {0};
	assert_int_equal(mvcc_get(w->m, text(key), LATEST_REVISION, &r), 0);
	int taken = file_take_over(f, w->m, &r);
	record_done(&r);
	return taken;
}

static void an_open_file_switches_version_on_append_but_not_on_rewrite(void **state)
{
	struct world *w = *state;
	struct file f;
	put_file(w, "f", "line\n");
	file_open(w, &f, "f");
	assert_int_equal(write_at(w, "f", WRITE_APPEND, /*offset=*/0, "more\n"), 0);
	assert_int_equal(switch_to_newest(w, &f, "f"), 1);
	assert_local_content(w, &f, "line\nmore\n");
	assert_int_equal(rename_with_flags(w, "f", "g", NO_FLAGS), 0);
	assert_int_equal(switch_to_newest(w, &f, "g"), 1);
	put_file(w, "g", "another text");
	assert_int_equal(switch_to_newest(w, &f, "g"), 0);
	assert_local_content(w, &f, "line\nmore\n");
	file_done(&f);
}

/* The truncation removes only the content that it has seen, so the later line stays. */
static void a_remote_append_survives_a_buffered_truncation(void **state)
{
	struct world *w = *state;
	struct file f;
	put_file(w, "f", "line\n");
	file_open(w, &f, "f");
	assert_int_equal(file_truncate(&f, 0, ROOT), 0);
	assert_int_equal(write_at(w, "f", WRITE_APPEND, /*offset=*/0, "more\n"), 0);
	assert_int_equal(switch_to_newest(w, &f, "f"), 0);
	write_back(w, &f);
	assert_local_content(w, &f, "more\n");
	assert_content(w, "f", "more\n");
	file_done(&f);
}

static void truncating_an_empty_file_keeps_a_concurrent_put(void **state)
{
	struct world *w = *state;
	struct file f;
	put_file(w, "f", "");
	file_open(w, &f, "f");
	assert_int_equal(file_truncate(&f, 0, ROOT), 0);
	put_file(w, "f", "text");
	write_back(w, &f);
	assert_content(w, "f", "text");
	file_done(&f);
}

static void a_version_that_was_compacted_is_not_opened(void **state)
{
	struct world *w = *state;
	struct file f = {0};
	struct record r = {0};
	put_file(w, "f", "old");
	assert_int_equal(mvcc_get(w->m, text("f"), /*revision=*/0, &r), 0);
	file_init(&f, &r, /*revision=*/0);
	record_done(&r);
	put_file(w, "f", "new");
	put_file(w, "f", "newer");
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m)),
			 0);
	assert_int_equal(file_load_record(&f, w->m), -ESTALE);
	file_done(&f);
}

/* The budget is 100 bytes for all users together. Root is not limited to a share. USER buffers 40
 * bytes, and another user is then charged 30. */
static void a_user_may_buffer_half_of_the_memory_that_others_leave(void **state)
{
	struct world *w = *state;
	struct file f;
	struct budget u;
	struct budget_part other = {0};
	budget_init(&u, /*bytes_max=*/100);
	put_file(w, "f", "");
	file_open(w, &f, "f");
	f.dirty_budget = &u;
	f.part.uid = USER;
	assert_true(budget_allows(&u, USER, 50));
	assert_false(budget_allows(&u, USER, 51));
	write_text_at(&f, /*offset=*/0, "0123456789012345678901234567890123456789");
	assert_true(budget_allows(&u, USER, 10));
	assert_false(budget_allows(&u, USER, 11));
	assert_true(budget_allows(&u, USER + 1, 30));
	assert_false(budget_allows(&u, USER + 1, 31));
	assert_true(budget_allows(&u, ROOT, 60));
	assert_false(budget_allows(&u, ROOT, 61));
	budget_count(&u, &other, USER + 1, 30);
	/* Another user's writes have shrunk this user's share. A request for no more memory, such
	 * as a truncation, is still allowed. */
	assert_false(budget_allows(&u, USER, 1));
	assert_true(budget_allows(&u, USER, 0));
	/* Bytes count while their writeback is in flight, but not after it has completed. */
	file_freeze(&f);
	append(&f, "x", 40);
	assert_int_equal(u.bytes, 71);
	apply_frozen_writes(w, &f);
	finish_writeback(w, &f);
	assert_int_equal(u.bytes, 31);
	file_done(&f);
	assert_int_equal(u.bytes, 30);
	budget_count(&u, &other, /*uid=*/0, 0);
	assert_int_equal(u.count, 0);
	budget_done(&u);
}

/* A mirror's repair deletes the old records, so an inode that refers to one needs a successor.
 * `stored` is the revision under which the record is kept now. Only a file's version follows it. */
static void a_file_that_was_copied_again_is_a_new_version(void **state)
{
	struct record r = {.mode = S_IFREG, .modified.main = 5, .stored.main = 5};
	(void)state;
	assert_int_equal(file_version_of(&r), 5);
	r.stored.main = 9;
	assert_int_equal(file_version_of(&r), 9);
	r.mode = S_IFDIR;
	assert_int_equal(file_version_of(&r), 5);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(buffered_writes_are_visible_locally_and_make_one_version),
		TEST(a_write_during_a_writeback_goes_into_the_next_writeback),
		TEST(a_failed_writeback_is_merged_under_later_changes),
		TEST(a_failed_writeback_drops_no_accepted_write),
		TEST(a_truncation_spares_what_others_append_meanwhile),
		TEST(stat_is_the_same_before_and_after_a_writeback),
		TEST(a_new_file_keeps_setuid_only_if_root_wrote_it),
		TEST(a_truncation_to_the_same_size_is_a_change),
		TEST(an_open_file_switches_version_on_append_but_not_on_rewrite),
		TEST(a_remote_append_survives_a_buffered_truncation),
		TEST(truncating_an_empty_file_keeps_a_concurrent_put),
		TEST(a_version_that_was_compacted_is_not_opened),
		TEST(a_file_that_was_copied_again_is_a_new_version),
		TEST(a_user_may_buffer_half_of_the_memory_that_others_leave),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
