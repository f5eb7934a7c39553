/* Tests struct file: one version of a file, the writes to it, and how they become the next
 * version. */
#include "tests/unit/fixtures/apply_store.h"

#include "base/clock.h"
#include "fs/inode/file.h"

#include <stdint.h>

#define USER 1000u

/* Opens the current version of the file that `key` names. */
static void file_open(struct world *w, struct file *f, const char *key)
{
	struct record r = {0};
	*f = (struct file){0};
	assert_int_equal(mvcc_get(w->m, text(key), 0, &r), 0);
	file_init(f, &r, 0);
	assert_int_equal(file_load_record(f, w->m), 0);
	record_done(&r);
}

static void add(struct file *f, uint64_t offset, const char *data)
{
	assert_int_equal(file_write_at(f, data, strlen(data), &offset, false, 0), 0);
}

static void append(struct file *f, const char *data, uint64_t expected_at)
{
	uint64_t at = 0;
	assert_int_equal(file_write_at(f, data, strlen(data), &at, true, 0), 0);
	assert_int_equal(at, expected_at);
}

static void assert_shows(struct world *w, const struct file *f, const char *expected)
{
	char buffer[64] = "";
	assert_int_equal(file_read_at(f, w->m, 0, buffer, sizeof(buffer) - 1), strlen(expected));
	assert_string_equal(buffer, expected);
	assert_int_equal(file_size(f), strlen(expected));
}

/* Applies the file's frozen writes to the store, as a writeback would. */
static void send(struct world *w, const struct file *f)
{
	struct command c = {
		.type = COMMAND_WRITE, .ino = (uint64_t)f->st.st_ino, .time_ns = clock_wall_ns()};
	file_command(f, &c);
	assert_int_equal(run(w, c), 0);
	free((void *)c.write.ranges);
}

static void arrive(struct world *w, struct file *f)
{
	struct record r = {0};
	assert_int_equal(mvcc_get_stored(w->m, w->out.result.attr.stored, &r), 0);
	file_writeback_done(f, &r);
}

static void writes_back(struct world *w, struct file *f)
{
	file_freeze(f);
	send(w, f);
	arrive(w, f);
}

static void what_is_written_is_seen_here_and_published_as_one_version(void **state)
{
	struct world *w = *state;
	struct file f;
	put(w, "f", "0123456789");
	file_open(w, &f, "f");
	assert_false(file_pending(&f));
	add(&f, 2, "ab");
	assert_int_equal(file_truncate(&f, 6, 0), 0);
	append(&f, "end", 6);
	assert_shows(w, &f, "01ab45end");
	assert_content(w, "f", "0123456789");
	assert_true(file_pending(&f));
	writes_back(w, &f);
	assert_false(file_pending(&f));
	assert_shows(w, &f, "01ab45end");
	assert_content(w, "f", "01ab45end");
	assert_int_equal(stat_of(w, "f").version, 2);
	file_done(&f);
}

static void what_is_written_during_a_publication_is_the_next_one(void **state)
{
	struct world *w = *state;
	struct file f;
	put(w, "f", "old");
	file_open(w, &f, "f");
	add(&f, 0, "one");
	file_freeze(&f);
	add(&f, 2, "two");
	send(w, &f);
	assert_shows(w, &f, "ontwo");
	assert_content(w, "f", "one");
	arrive(w, &f);
	assert_shows(w, &f, "ontwo");
	assert_true(file_pending(&f));
	writes_back(w, &f);
	assert_content(w, "f", "ontwo");
	file_done(&f);
}

static void what_was_not_published_stays_below_what_came_after(void **state)
{
	struct world *w = *state;
	struct file f;
	struct attr_change a = {.mask = SET_MODE, .mode = 0600},
			   b = {.mask = SET_MODE, .mode = 0640};
	put(w, "f", "old");
	file_open(w, &f, "f");
	append(&f, "+one", 3);
	file_set_attr(&f, &a);
	file_freeze(&f);
	append(&f, "+two", 7);
	file_set_attr(&f, &b);
	file_thaw(&f);
	assert_shows(w, &f, "old+one+two");
	writes_back(w, &f);
	assert_content(w, "f", "old+one+two");
	assert_int_equal(stat_of(w, "f").mode & 07777, 0640);
	assert_int_equal(stat_of(w, "f").version, 2);
	file_done(&f);
}

/* Both buffers have many separate ranges, and one command can't hold them all. */
static void a_writeback_that_comes_back_drops_no_accepted_write(void **state)
{
	struct world *w = *state;
	struct file f;
	uint64_t at, accepted = 0;
	put(w, "f", "");
	file_open(w, &f, "f");
	for (uint32_t i = 0; i < COMMAND_RANGES_MAX + 10; i++) {
		if (i == COMMAND_RANGES_MAX / 2) {
			assert_int_equal(file_write_at(&f, "t", 1, &at, true, 0), 0);
			file_freeze(&f);
		}
		at = 4 * (uint64_t)i;
		int error = file_write_at(&f, "x", 1, &at, false, 0);
		assert_true(error == 0 || error == -EFBIG);
		accepted = error ? accepted : at + 1;
	}
	assert_true(accepted > 4 * (COMMAND_RANGES_MAX - 10));
	file_thaw(&f);
	assert_int_equal(file_size(&f), accepted);
	file_done(&f);
}

static void attributes_are_what_they_were_when_others_see_them(void **state)
{
	struct world *w = *state;
	struct file f;
	struct stat here, there;
	struct attr_change owner = {.mask = SET_UID, .uid = USER};
	uint64_t at = 0;
	put(w, "f", "old");
	assert_int_equal(RUN(w, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_MODE,
			     .mode = 04755),
			 0);
	file_open(w, &f, "f");
	assert_int_equal(file_write_at(&f, "new", 3, &at, false, USER), 0);
	file_set_attr(&f, &owner);
	file_stat(&f, &here);
	/* A write to an executable clears its set-user-ID bit. */
	assert_int_equal(here.st_mode, S_IFREG | 0755);
	assert_int_equal(here.st_uid, USER);
	writes_back(w, &f);
	file_stat(&f, &there);
	assert_memory_equal(&here, &there, sizeof(here));
	file_done(&f);
}

/* The command identifies the file by inode number, so a rename does not matter. */
static void a_truncation_spares_what_others_append_meanwhile(void **state)
{
	struct world *w = *state;
	struct file f;
	put(w, "f", "old");
	file_open(w, &f, "f");
	assert_int_equal(file_truncate(&f, 0, 0), 0);
	add(&f, 0, "new");
	assert_int_equal(rename_flags(w, "f", "g", 0), 0);
	assert_int_equal(write_at(w, "g", WRITE_APPEND, 0, "line"), 0);
	writes_back(w, &f);
	assert_content(w, "g", "newline");
	assert_shows(w, &f, "newline");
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
	file_init(&f, &r, 0);
	assert_int_equal(file_write_at(&f, "code", 4, &at, false, writer), 0);
	file_stat(&f, &st);
	file_freeze(&f);
	file_command(&f, &c);
	w->uid = owner;
	assert_int_equal(run(w, c), 0);
	free((void *)c.write.ranges);
	assert_int_equal(stat_of(w, key).mode, st.st_mode);
	file_done(&f);
	return st.st_mode & 07777;
}

static void a_new_program_keeps_its_privileges_if_root_alone_wrote_it(void **state)
{
	assert_int_equal(mode_of_program(*state, "a", 0, 0), 04755);
	assert_int_equal(mode_of_program(*state, "b", USER, 0), 04755);
	assert_int_equal(mode_of_program(*state, "c", 0, USER), 0755);
	assert_int_equal(mode_of_program(*state, "d", USER, USER), 0755);
}

static void a_truncation_to_the_same_size_is_a_change(void **state)
{
	struct world *w = *state;
	struct file f;
	struct stat before, after;
	put(w, "f", "");
	file_open(w, &f, "f");
	file_stat(&f, &before);
	assert_int_equal(file_truncate(&f, 0, 0), 0);
	file_stat(&f, &after);
	assert_true(attr_time_ns(after.st_mtim) > attr_time_ns(before.st_mtim));
	assert_true(file_pending(&f));
	assert_false(file_has_data(&f));
	file_done(&f);
}

/* Offers the store's newest version to the open file. Returns 1 if the file switches to it. */
static int take_over(struct world *w, struct file *f, const char *key)
{
	struct record r = {0};
	assert_int_equal(mvcc_get(w->m, text(key), 0, &r), 0);
	int taken = file_take_over(f, w->m, &r);
	record_done(&r);
	return taken;
}

static void an_open_file_goes_on_to_a_version_that_only_adds(void **state)
{
	struct world *w = *state;
	struct file f;
	put(w, "f", "line\n");
	file_open(w, &f, "f");
	assert_int_equal(write_at(w, "f", WRITE_APPEND, 0, "more\n"), 0);
	assert_int_equal(take_over(w, &f, "f"), 1);
	assert_shows(w, &f, "line\nmore\n");
	assert_int_equal(rename_flags(w, "f", "g", 0), 0);
	assert_int_equal(take_over(w, &f, "g"), 1);
	put(w, "g", "another text");
	assert_int_equal(take_over(w, &f, "g"), 0);
	assert_shows(w, &f, "line\nmore\n");
	file_done(&f);
}

static void what_others_appended_survives_a_truncation_here(void **state)
{
	struct world *w = *state;
	struct file f;
	put(w, "f", "line\n");
	file_open(w, &f, "f");
	assert_int_equal(file_truncate(&f, 0, 0), 0);
	assert_int_equal(write_at(w, "f", WRITE_APPEND, 0, "more\n"), 0);
	assert_int_equal(take_over(w, &f, "f"), 0);
	writes_back(w, &f);
	assert_shows(w, &f, "more\n");
	assert_content(w, "f", "more\n");
	file_done(&f);
}

static void emptying_an_empty_file_takes_nothing_from_others(void **state)
{
	struct world *w = *state;
	struct file f;
	put(w, "f", "");
	file_open(w, &f, "f");
	assert_int_equal(file_truncate(&f, 0, 0), 0);
	put(w, "f", "text");
	writes_back(w, &f);
	assert_content(w, "f", "text");
	file_done(&f);
}

static void a_version_that_was_compacted_is_not_opened(void **state)
{
	struct world *w = *state;
	struct file f = {0};
	struct record r = {0};
	put(w, "f", "old");
	assert_int_equal(mvcc_get(w->m, text("f"), 0, &r), 0);
	file_init(&f, &r, 0);
	record_done(&r);
	put(w, "f", "new");
	put(w, "f", "newer");
	assert_int_equal(RUN(w, .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m)),
			 0);
	assert_int_equal(file_load_record(&f, w->m), -ESTALE);
	file_done(&f);
}

/* The budget is 100 bytes for all users together. Root is not limited to a share. */
static void each_user_has_a_share_of_the_memory_for_what_is_not_published(void **state)
{
	struct world *w = *state;
	struct file f;
	struct budget u;
	struct budget_part other = {0};
	budget_init(&u, 100);
	put(w, "f", "");
	file_open(w, &f, "f");
	f.dirty_budget = &u;
	f.part.uid = USER;
	assert_true(budget_allows(&u, USER, 50));
	assert_false(budget_allows(&u, USER, 51));
	add(&f, 0, "0123456789012345678901234567890123456789");
	assert_true(budget_allows(&u, USER, 10));
	assert_false(budget_allows(&u, USER, 11));
	assert_true(budget_allows(&u, USER + 1, 30));
	assert_false(budget_allows(&u, USER + 1, 31));
	assert_true(budget_allows(&u, 0, 60));
	assert_false(budget_allows(&u, 0, 61));
	budget_count(&u, &other, USER + 1, 30);
	/* Another user's writes have shrunk this user's share. A request for no more memory, such
	 * as a truncation, is still allowed. */
	assert_false(budget_allows(&u, USER, 1));
	assert_true(budget_allows(&u, USER, 0));
	/* Bytes count while their writeback is in flight, but not after it has completed. */
	file_freeze(&f);
	append(&f, "x", 40);
	assert_int_equal(u.bytes, 71);
	send(w, &f);
	arrive(w, &f);
	assert_int_equal(u.bytes, 31);
	file_done(&f);
	assert_int_equal(u.bytes, 30);
	budget_count(&u, &other, 0, 0);
	assert_int_equal(u.count, 0);
	budget_done(&u);
}

/* A mirror's repair deletes the old records, so an inode that refers to one needs a successor. */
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
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(what_is_written_is_seen_here_and_published_as_one_version),
		STORY(what_is_written_during_a_publication_is_the_next_one),
		STORY(what_was_not_published_stays_below_what_came_after),
		STORY(a_writeback_that_comes_back_drops_no_accepted_write),
		STORY(a_truncation_spares_what_others_append_meanwhile),
		STORY(attributes_are_what_they_were_when_others_see_them),
		STORY(a_new_program_keeps_its_privileges_if_root_alone_wrote_it),
		STORY(a_truncation_to_the_same_size_is_a_change),
		STORY(an_open_file_goes_on_to_a_version_that_only_adds),
		STORY(what_others_appended_survives_a_truncation_here),
		STORY(emptying_an_empty_file_takes_nothing_from_others),
		STORY(a_version_that_was_compacted_is_not_opened),
		STORY(a_file_that_was_copied_again_is_a_new_version),
		STORY(each_user_has_a_share_of_the_memory_for_what_is_not_published),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
