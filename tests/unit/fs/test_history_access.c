/* Tests which old versions a user may access, and what that permission check costs.
 *
 * Each test gets a new store, `struct world` (apply_store.h). put_file() and APPLY() apply commands
 * to it directly, as if another machine had sent them, and text() makes a span of a string. Root
 * owns the files, and USER asks. An old version needs permission both at its revision and today,
 * wherever the file is by now. */
#include "tests/unit/fixtures/apply_store.h"

#include "fs/virtual/history_access.h"
#include "store/mvcc/cut.h"

#include <pthread.h>
#include <stdatomic.h>

#define USER 1000

#define ROUNDS 2000

struct asker {
	struct past_reader reader;
	uint64_t revision;
	atomic_bool over;
	unsigned refused;
};

static void *keep_asking(void *arg)
{
	struct asker *a = arg;

	while (!atomic_load(&a->over))
		a->refused += !past_may_see_name(&a->reader, text("d/f"), a->revision, R_OK);
	return NULL;
}

/* If compaction hid a name, an open @watch file would miss an event. A thread keeps asking whether
 * USER may see d/f at its first revision, while the file is rewritten and compacted. */
static void compaction_hides_no_name(void **state)
{
	struct world *w = *state;
	struct asker a = {.reader = {.m = w->m, .user.uid = USER}};
	pthread_t thread;

	put_file(w, "d/f", "1");
	a.revision = mvcc_revision(w->m);
	assert_int_equal(pthread_create(&thread, NULL, keep_asking, &a), 0);
	for (int i = 0; i < ROUNDS; i++) {
		put_file(w, "d/f", "2");
		assert_int_equal(
			APPLY(w, .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m)),
			0);
	}
	atomic_store(&a.over, true);
	pthread_join(thread, NULL);
	assert_int_equal(a.refused, 0);
}

static void set_mode(struct world *w, const char *key, uint32_t mode)
{
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .ino = record_of(w, key).ino,
			       .set.mask = SET_MODE, .mode = mode),
			 0);
}

static void move(struct world *w, const char *from, const char *to, uint32_t flags)
{
	assert_int_equal(rename_with_flags(w, from, to, flags), 0);
}

static void delete_key(struct world *w, const char *key)
{
	bool dir = S_ISDIR(record_of(w, key).mode);
	assert_int_equal(APPLY(w, .type = dir ? COMMAND_RMDIR : COMMAND_UNLINK, .key = text(key)),
			 0);
}

/* Returns whether the user may have the access `want`, such as R_OK, to the key at revision
 * `rev`. */
static bool may_access(struct past_reader *p, const char *key, uint64_t rev, unsigned want)
{
	struct record r = {0};
	int error = past_read(p, text(key), rev, want, &r);
	record_done(&r);
	assert_true(error == 0 || error == -EACCES);
	return error == 0;
}

static bool may_read(struct world *w, const char *key, uint64_t rev)
{
	return may_access(&(struct past_reader){.m = w->m, .user.uid = USER}, key, rev, R_OK);
}

/* Creates a file, replacing any file at `key`, and returns the revision. */
static uint64_t create_file(struct world *w, const char *key)
{
	assert_int_equal(put_file(w, "new", "text"), 0);
	move(w, "new", key, 0);
	return mvcc_revision(w->m);
}

static void the_mode_of_a_recreated_directory_governs_old_files(void **state)
{
	struct world *w = *state;
	struct past_reader p = {.m = w->m, .user.uid = USER};
	make_dir(w, "tls");
	uint64_t then = create_file(w, "tls/key");
	delete_key(w, "tls/key");
	delete_key(w, "tls");
	put_file(w, "tls/key", "2");
	assert_true(may_read(w, "tls/key", then));
	assert_true(past_may_see_name(&p, text("tls/key"), then, R_OK));
	set_mode(w, "tls", 0700);
	assert_false(may_read(w, "tls/key", then));
	assert_false(past_may_see_name(&p, text("tls/key"), then, R_OK));
}

/* Each leave_by function moves "d/f" to "d/old" or "old/f", and puts a public file in its place. */
static void leave_by_rename(struct world *w)
{
	move(w, "d/f", "d/between", 0);
	move(w, "d/between", "d/old", 0);
	create_file(w, "d/f");
}

static void leave_by_exchange(struct world *w)
{
	create_file(w, "d/old");
	move(w, "d/f", "d/old", RENAME_EXCHANGE);
}

static void leave_by_link(struct world *w)
{
	assert_int_equal(APPLY(w, .type = COMMAND_LINK, .ino = record_of(w, "d/f").ino,
			       .key = text("d/old")),
			 0);
	create_file(w, "d/f");
}

static void leave_with_directory(struct world *w)
{
	move(w, "d", "old", 0);
	put_file(w, "d/f", "2");
}

static void leave_with_exchanged_directory(struct world *w)
{
	put_file(w, "old/f", "2");
	move(w, "d", "old", RENAME_EXCHANGE);
}

static void leave_with_directory_exchanged_for_an_empty_one(struct world *w)
{
	make_dir(w, "old");
	move(w, "d", "old", RENAME_EXCHANGE);
	put_file(w, "d/f", "2");
}

/* Each way moves d/f to `file`, which is then deleted. The old version must be readable unless
 * `closed` was made private before the deletion. */
static void a_moved_and_deleted_file_is_judged_by_its_last_permissions(void **state)
{
	static const struct {
		void (*leave)(struct world *w);
		const char *file, *closed;
	} ways[] = {{leave_by_rename, "d/old", "d/old"},
		    {leave_by_exchange, "d/old", "d/old"},
		    {leave_by_link, "d/old", "d/old"},
		    {leave_with_directory, "old/f", "old"},
		    {leave_with_exchanged_directory, "old/f", "old"},
		    {leave_with_exchanged_directory, "old/f", "old/f"},
		    {leave_with_directory_exchanged_for_an_empty_one, "old/f", "old/f"}};
	struct world *w = *state;
	make_dir(w, "d");
	for (size_t i = 0; i < 2 * sizeof(ways) / sizeof(*ways); i++) {
		bool closes = i % 2;
		uint64_t then = create_file(w, "d/f");
		ways[i / 2].leave(w);
		if (closes)
			set_mode(w, ways[i / 2].closed, 0700);
		delete_key(w, ways[i / 2].file);
		if (key_exists(w, "old"))
			delete_key(w, "old");
		if (may_read(w, "d/f", then) == closes)
			fail_msg("way %zu, %s", i / 2, closes ? "closed" : "open");
	}
}

static void a_file_deleted_in_a_private_directory_has_private_history(void **state)
{
	struct world *w = *state;
	make_dir(w, "private");
	set_mode(w, "private", 0700);
	uint64_t then = create_file(w, "f");
	move(w, "f", "private/f", /*flags=*/0);
	create_file(w, "f");
	delete_key(w, "private/f");
	assert_false(may_read(w, "f", then));
}

static void an_owner_cannot_read_history_moved_to_a_private_directory(void **state)
{
	struct world *w = *state;
	make_dir(w, "private");
	create_file(w, "f");
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .ino = record_of(w, "f").ino,
			       .set.mask = SET_UID, .set.uid = USER),
			 0);
	uint64_t then = mvcc_revision(w->m);
	move(w, "f", "private/f", /*flags=*/0);
	assert_true(may_read(w, "f", then));
	set_mode(w, "private", 0700);
	assert_false(may_read(w, "f", then));
}

/* The old program stays readable, but must not run with its old bit. The kernel opens a device
 * without asking, so even finding one, with no access bits, must fail. */
static void old_setuid_programs_and_devices_are_unusable_after_chmod(void **state)
{
	struct world *w = *state;
	struct past_reader p = {.m = w->m, .user.uid = USER};
	create_file(w, "su");
	set_mode(w, "su", 04755);
	assert_int_equal(
		APPLY(w, .type = COMMAND_MKNOD, .key = text("disk"), .mode = S_IFBLK | 0666), 0);
	set_mode(w, "disk", 0666);
	uint64_t then = mvcc_revision(w->m);
	set_mode(w, "su", 0755);
	assert_true(may_access(&p, "su", then, R_OK));
	assert_false(may_access(&p, "su", then, R_OK | X_OK));
	assert_true(may_access(&p, "su", then + 1, R_OK | X_OK));
	assert_true(may_access(&p, "disk", then, 0));
	set_mode(w, "disk", 0644);
	assert_false(may_access(&p, "disk", then, 0));
}

/* more_groups means that the list of groups is incomplete. So the user may be in the file's group,
 * which the mode 0604 shuts out. */
static void a_user_with_unknown_groups_is_denied_if_the_group_is_denied(void **state)
{
	struct world *w = *state;
	struct past_reader p = {.m = w->m, .user.uid = USER, .user.more_groups = true};
	uint64_t then = create_file(w, "f");
	assert_true(may_access(&p, "f", then, R_OK));
	set_mode(w, "f", 0604);
	assert_false(may_access(&p, "f", then, R_OK));
}

#define DEPTH 300

/* The key is a/a/.../a/f, and its top directory is renamed. p.reads counts the records that a check
 * reads, which gives up and denies access at PAST_READS_MAX. */
static void the_cost_of_an_access_check_is_linear_in_depth_and_bounded(void **state)
{
	struct world *w = *state;
	struct past_reader p = {.m = w->m, .user.uid = USER};
	char key[2 * DEPTH + 2] = "";
	for (size_t i = 0; i < DEPTH; i++)
		memcpy(key + 2 * i, "a/f", 4);
	put_file(w, key, "1");
	uint64_t then = mvcc_revision(w->m);
	move(w, "a", "b", /*flags=*/0);
	put_file(w, key, "2");
	assert_true(may_access(&p, key, then, R_OK));
	assert_in_range(p.reads, DEPTH, 6 * DEPTH);
	/* Once the directories are deleted, the check must also visit the last location of each. */
	key[0] = 'b';
	for (size_t i = DEPTH + 1; i-- > 0;) {
		key[2 * i + 1] = '\0';
		delete_key(w, key);
	}
	for (size_t i = 0; i < DEPTH; i++)
		memcpy(key + 2 * i, "a/f", 4);
	p.reads = 0;
	assert_false(may_access(&p, key, then, R_OK));
	assert_in_range(p.reads, PAST_READS_MAX, PAST_READS_MAX + 16);
}

/* Moves "d/f" to `key`, deletes it there, and cuts that name. Returns the file's last revision as
 * "d/f". */
static uint64_t leave_to_a_cut_name(struct world *w, const char *key)
{
	struct writer cuts = {0};
	const uint64_t then = mvcc_revision(w->m);
	move(w, "d/f", key, 0);
	delete_key(w, key);
	const uint64_t until = create_file(w, "d/f");
	cut_encode(&cuts,
		   &(struct cut){text(key), {key, strlen(key) + 1}, then + 1, until, CUT_BUDGET});
	assert_int_equal(APPLY(w, .type = COMMAND_CUT, .format = MVCC_FORMAT_10,
			       .value = span_of_writer(&cuts)),
			 0);
	writer_free(&cuts);
	return then;
}

/* A cut has deleted the history of the name that the file was moved to, so it may have been made
 * private there. An editor's backup name, with "~", is exempt. */
static void a_move_to_a_cut_name_denies_access_unless_that_is_a_backup(void **state)
{
	struct world *w = *state;
	make_dir(w, "d");
	create_file(w, "d/f");
	assert_false(may_read(w, "d/f", leave_to_a_cut_name(w, "d/elsewhere")));
	assert_true(may_read(w, "d/f", leave_to_a_cut_name(w, "d/f~")));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(compaction_hides_no_name),
		TEST(the_mode_of_a_recreated_directory_governs_old_files),
		TEST(a_moved_and_deleted_file_is_judged_by_its_last_permissions),
		TEST(a_file_deleted_in_a_private_directory_has_private_history),
		TEST(an_owner_cannot_read_history_moved_to_a_private_directory),
		TEST(a_move_to_a_cut_name_denies_access_unless_that_is_a_backup),
		TEST(old_setuid_programs_and_devices_are_unusable_after_chmod),
		TEST(a_user_with_unknown_groups_is_denied_if_the_group_is_denied),
		TEST(the_cost_of_an_access_check_is_linear_in_depth_and_bounded),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
