/* Tests the commands that create, remove and rename files and directories.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * put_file also creates missing directories. last_outcome has the result of the last command. */
#include "tests/unit/fixtures/apply_store.h"

static int run_on_key(struct world *w, uint8_t type, const char *key)
{
	return APPLY(w, .type = type, .key = text(key));
}

static int rename_to(struct world *w, const char *from, const char *to)
{
	return rename_with_flags(w, from, to, NO_FLAGS);
}

/* A missing parent gives -ENOENT, and a file in its place -ENOTDIR. */
static void parent_must_exist_and_be_a_directory(void **state)
{
	struct world *w = *state;
	put_file(w, "file", "x");
	static const uint8_t makers[] = {COMMAND_MKDIR, COMMAND_MKNOD};
	for (size_t i = 0; i < sizeof(makers); i++) {
		assert_int_equal(run_on_key(w, makers[i], "no/child"), -ENOENT);
		assert_int_equal(run_on_key(w, makers[i], "file/child"), -ENOTDIR);
		assert_int_equal(run_on_key(w, makers[i], "file/deep/child"), -ENOTDIR);
	}
	static const uint8_t removers[] = {COMMAND_RMDIR, COMMAND_UNLINK, COMMAND_DELETE,
					   COMMAND_SETATTR};
	for (size_t i = 0; i < sizeof(removers); i++) {
		assert_int_equal(run_on_key(w, removers[i], "no"), -ENOENT);
		assert_int_equal(run_on_key(w, removers[i], "no/child"), -ENOENT);
		assert_int_equal(run_on_key(w, removers[i], "file/child"), -ENOTDIR);
	}
	assert_int_equal(w->last_outcome.result.attr.ino, 0);
}

static void creating_an_existing_name_fails_with_eexist(void **state)
{
	struct world *w = *state;
	make_dir(w, "d");
	put_file(w, "f", "x");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(make_dir(w, "d"), -EEXIST);
	assert_int_equal(make_dir(w, "f"), -EEXIST);
	assert_int_equal(run_on_key(w, COMMAND_MKNOD, "d"), -EEXIST);
	assert_int_equal(APPLY(w, .type = COMMAND_SYMLINK, .key = text("f"), .key2 = text("t")),
			 -EEXIST);
	assert_int_equal(w->last_outcome.result.revision, before);
	assert_int_equal(mvcc_revision(w->m), before);
}

/* RECORD_TOUCH marks a record in which only a directory's times and link count have changed. */
static void mkdir_sets_attributes_and_updates_the_parent(void **state)
{
	struct world *w = *state;
	w->uid = 5;
	w->gid = 6;
	assert_int_equal(APPLY(w, .type = COMMAND_MKDIR, .key = text("d"), .mode = 0750,
			       .time_ns = 100 * SECOND),
			 0);
	struct record d = record_of(w, "d");
	struct record root = record_of(w, "");
	assert_int_equal(d.mode, S_IFDIR | 0750);
	assert_int_equal(d.nlink, 2);
	assert_int_equal(d.uid, 5);
	assert_int_equal(d.gid, 6);
	assert_int_equal(d.version, 1);
	assert_int_equal(d.created.main, mvcc_revision(w->m));
	assert_int_equal(d.modified.sub, d.stored.sub);
	assert_int_equal(d.mtime_ns, 100 * SECOND);
	assert_int_equal(w->last_outcome.result.attr.ino, d.ino);
	assert_int_equal(root.nlink, 3);
	assert_int_equal(root.mtime_ns, 100 * SECOND);
	assert_int_equal(root.flags, RECORD_TOUCH);
	assert_int_equal(root.stored.main, d.stored.main);
	assert_int_equal(run_on_key(w, COMMAND_RMDIR, "d"), 0);
	assert_int_equal(record_of(w, "").nlink, 2);
}

/* A chmod of the directory itself does count as a version. */
static void creating_a_child_changes_directory_mtime_but_not_its_version(void **state)
{
	struct world *w = *state;
	make_dir(w, "d");
	struct record before = record_of(w, "d");
	put_file(w, "d/f", "x");
	struct record after = record_of(w, "d");
	assert_int_equal(after.version, before.version);
	assert_int_equal(after.modified.main, before.modified.main);
	assert_true(after.mtime_ns > before.mtime_ns);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("d"), .set.mask = SET_MODE,
			       .mode = 0700),
			 0);
	after = record_of(w, "d");
	assert_int_equal(after.flags, RECORD_ATTRIBUTES);
	assert_int_equal(after.version, before.version + 1);
}

/* User 5 owns the sticky directory "d", and user 6 owns "d/f" and "d/sub". There, user 7 may remove
 * or replace only "d/mine". "e" is an ordinary directory. */
static void sticky_directory_lets_only_owners_remove_or_rename(void **state)
{
	struct world *w = *state;
	make_dir(w, "d");
	make_dir(w, "e");
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("d"),
			       .set.mask = SET_MODE | SET_UID, .mode = 01777, .set.uid = 5),
			 0);
	w->uid = 6;
	put_file(w, "d/f", "x");
	put_file(w, "e/f", "x");
	make_dir(w, "d/sub");
	w->uid = 7;
	put_file(w, "d/mine", "x");
	put_file(w, "e/mine", "x");
	assert_int_equal(run_on_key(w, COMMAND_UNLINK, "d/f"), -EPERM);
	assert_int_equal(run_on_key(w, COMMAND_UNLINK, "d/none"), -ENOENT);
	assert_int_equal(run_on_key(w, COMMAND_RMDIR, "d/sub"), -EPERM);
	assert_int_equal(rename_to(w, "d/f", "d/g"), -EPERM);
	assert_int_equal(rename_to(w, "d/f", "e/g"), -EPERM);
	assert_int_equal(rename_to(w, "d/mine", "d/f"), -EPERM);
	assert_int_equal(rename_to(w, "e/mine", "d/f"), -EPERM);
	assert_int_equal(rename_with_flags(w, "d/mine", "d/f", RENAME_EXCHANGE), -EPERM);
	assert_int_equal(rename_to(w, "e/f", "d/mine"), 0);
	assert_int_equal(run_on_key(w, COMMAND_UNLINK, "e/mine"), 0);
	w->uid = 6;
	assert_int_equal(run_on_key(w, COMMAND_UNLINK, "d/f"), 0);
	w->uid = 5;
	assert_int_equal(run_on_key(w, COMMAND_UNLINK, "d/mine"), 0);
	w->uid = 0;
	assert_int_equal(run_on_key(w, COMMAND_RMDIR, "d/sub"), 0);
}

/* A subdirectory also inherits the set-group-ID bit, but a file does not. */
static void children_of_a_setgid_directory_inherit_its_group(void **state)
{
	struct world *w = *state;
	w->gid = 30;
	assert_int_equal(APPLY(w, .type = COMMAND_MKDIR, .key = text("d"), .mode = 02775), 0);
	w->gid = 40;
	make_dir(w, "d/sub");
	run_on_key(w, COMMAND_MKNOD, "d/f");
	assert_int_equal(record_of(w, "d/sub").gid, 30);
	assert_int_equal(record_of(w, "d/sub").mode, S_IFDIR | 02755);
	assert_int_equal(record_of(w, "d/f").gid, 30);
	assert_int_equal(record_of(w, "d/f").mode & S_ISGID, 0);
}

/* A command with an earlier or equal time gets the previous time plus 1 ns. The failed rmdir does
 * not advance the time. */
static void times_never_run_backwards(void **state)
{
	struct world *w = *state;
	APPLY(w, .type = COMMAND_MKDIR, .key = text("a"), .time_ns = 50 * SECOND);
	APPLY(w, .type = COMMAND_MKDIR, .key = text("b"), .time_ns = 10 * SECOND);
	APPLY(w, .type = COMMAND_MKDIR, .key = text("c"), .time_ns = 50 * SECOND);
	assert_int_equal(record_of(w, "b").mtime_ns, 50 * SECOND + 1);
	assert_int_equal(record_of(w, "c").mtime_ns, 50 * SECOND + 2);
	APPLY(w, .type = COMMAND_RMDIR, .key = text("none"), .time_ns = 90 * SECOND);
	APPLY(w, .type = COMMAND_MKDIR, .key = text("d"), .time_ns = 60 * SECOND);
	assert_int_equal(record_of(w, "d").mtime_ns, 60 * SECOND);
}

static void rmdir_and_unlink_refuse_the_wrong_file_type(void **state)
{
	struct world *w = *state;
	make_dir(w, "d");
	put_file(w, "d/f", "x");
	assert_int_equal(run_on_key(w, COMMAND_RMDIR, "d/f"), -ENOTDIR);
	assert_int_equal(run_on_key(w, COMMAND_UNLINK, "d"), -EISDIR);
	assert_int_equal(run_on_key(w, COMMAND_RMDIR, "d"), -ENOTEMPTY);
	assert_int_equal(run_on_key(w, COMMAND_DELETE, "d"), -ENOTEMPTY);
	assert_int_equal(run_on_key(w, COMMAND_UNLINK, "d/f"), 0);
	assert_false(key_exists(w, "d/f"));
	assert_int_equal(run_on_key(w, COMMAND_RMDIR, "d"), 0);
	assert_false(key_exists(w, "d"));
}

/* Only a device keeps its rdev. mknod makes neither directories nor symlinks, and a FIFO has no
 * content to write. */
static void symlinks_fifos_and_devices_can_be_created(void **state)
{
	struct world *w = *state;
	struct record r = {0};
	assert_int_equal(
		APPLY(w, .type = COMMAND_SYMLINK, .key = text("l"), .key2 = text("../target")), 0);
	assert_int_equal(mvcc_get(w->m, text("l"), LATEST_REVISION, &r), 0);
	assert_int_equal(r.mode, S_IFLNK | 0777);
	assert_int_equal(r.size, 9);
	assert_memory_equal(r.data.data, "../target", 9);
	record_done(&r);
	assert_int_equal(APPLY(w, .type = COMMAND_MKNOD, .key = text("c"), .mode = S_IFCHR | 0600,
			       .create.rdev = 0x501),
			 0);
	assert_int_equal(record_of(w, "c").rdev, 0x501);
	assert_int_equal(APPLY(w, .type = COMMAND_MKNOD, .key = text("p"), .mode = S_IFIFO | 0600,
			       .create.rdev = 9),
			 0);
	assert_int_equal(record_of(w, "p").rdev, 0);
	assert_int_equal(APPLY(w, .type = COMMAND_MKNOD, .key = text("x"), .mode = S_IFDIR),
			 -EPERM);
	assert_int_equal(APPLY(w, .type = COMMAND_MKNOD, .key = text("x"), .mode = S_IFLNK),
			 -EINVAL);
	assert_int_equal(write_at(w, "p", NO_FLAGS, /*offset=*/0, "x"), -EINVAL);
}

/* Versions count per name, so the new name starts at version 1. */
static void rename_keeps_the_inode_and_replaces_the_target(void **state)
{
	struct world *w = *state;
	put_file(w, "a", "new");
	put_file(w, "b", "old");
	struct record a = record_of(w, "a");
	assert_int_equal(rename_to(w, "a", "b"), 0);
	struct record b = record_of(w, "b");
	assert_false(key_exists(w, "a"));
	assert_content(w, "b", "new");
	assert_int_equal(b.ino, a.ino);
	assert_int_equal(b.version, 1);
	assert_int_equal(b.created.main, mvcc_revision(w->m));
	assert_int_equal(b.mtime_ns, a.mtime_ns);
	assert_true(b.ctime_ns > a.ctime_ns);
	assert_int_equal(w->last_outcome.result.attr.ino, a.ino);
	char key[MVCC_KEY_MAX];
	assert_int_equal(mvcc_key_of(w->m, a.ino, key), 1);
	assert_int_equal(key[0], 'b');
}

static void renamed_large_file_keeps_its_content_and_history(void **state)
{
	struct world *w = *state;
	char *big = malloc(100001);
	size_t size;
	memset(big, 'x', 100000);
	big[100000] = 0;
	put_file(w, "a", big);
	assert_int_equal(rename_to(w, "a", "b"), 0);
	char *got = content_at(w, "b", LATEST_REVISION, &size);
	assert_string_equal(got, big);
	free(got);
	got = content_at(w, "a", mvcc_revision(w->m) - 1, &size);
	assert_string_equal(got, big);
	free(got);
	free(big);
}

static void invalid_renames_fail_with_the_posix_errors(void **state)
{
	struct world *w = *state;
	make_dir(w, "d");
	make_dir(w, "d/sub");
	make_dir(w, "e");
	put_file(w, "f", "x");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(rename_to(w, "none", "x"), -ENOENT);
	assert_int_equal(rename_to(w, "f", "none/x"), -ENOENT);
	assert_int_equal(rename_to(w, "f", "f/x"), -ENOTDIR);
	assert_int_equal(rename_to(w, "f", "d"), -EISDIR);
	assert_int_equal(rename_to(w, "d", "f"), -ENOTDIR);
	assert_int_equal(rename_to(w, "e", "d"), -ENOTEMPTY);
	assert_int_equal(rename_to(w, "d/sub", "d"), -ENOTEMPTY);
	assert_int_equal(rename_to(w, "d", "d/sub/x"), -EINVAL);
	assert_int_equal(rename_to(w, "d", "d/x"), -EINVAL);
	assert_int_equal(rename_with_flags(w, "f", "d", RENAME_NOREPLACE), -EEXIST);
	assert_int_equal(rename_with_flags(w, "f", "f", RENAME_NOREPLACE), -EEXIST);
	assert_int_equal(rename_with_flags(w, "f", "x", RENAME_EXCHANGE), -ENOENT);
	assert_int_equal(rename_with_flags(w, "d", "d/sub", RENAME_EXCHANGE), -EINVAL);
	assert_int_equal(rename_with_flags(w, "d/sub", "d", RENAME_EXCHANGE), -EINVAL);
	assert_int_equal(rename_with_flags(w, "f", "x", RENAME_NOREPLACE | RENAME_EXCHANGE),
			 -EINVAL);
	/* The flag 4 is RENAME_WHITEOUT, which is not supported. */
	assert_int_equal(rename_with_flags(w, "f", "x", 4), -EINVAL);
	assert_int_equal(rename_to(w, "f", "f"), 0);
	assert_int_equal(mvcc_revision(w->m), before);
}

/* The move replaces an empty directory. "from-not" only begins like the moved name. Each of the
 * three directories that are counted ends with one subdirectory, and so with 3 links. */
static void a_directory_moves_with_all_below_it_in_one_revision(void **state)
{
	struct world *w = *state;
	make_dir(w, "from");
	make_dir(w, "from/sub");
	make_dir(w, "to");
	make_dir(w, "to/empty");
	put_file(w, "from/sub/f", "deep");
	put_file(w, "from-not", "stays");
	struct record f = record_of(w, "from/sub/f");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(rename_to(w, "from", "to/empty"), 0);
	assert_int_equal(mvcc_revision(w->m), before + 1);
	assert_false(key_exists(w, "from"));
	assert_false(key_exists(w, "from/sub"));
	assert_false(key_exists(w, "from/sub/f"));
	assert_content(w, "to/empty/sub/f", "deep");
	assert_content(w, "from-not", "stays");
	struct record moved = record_of(w, "to/empty/sub/f");
	assert_int_equal(moved.ino, f.ino);
	assert_int_equal(moved.mtime_ns, f.mtime_ns);
	assert_int_equal(moved.version, 1);
	assert_int_equal(moved.created.main, before + 1);
	assert_int_equal(moved.modified.sub, moved.stored.sub);
	assert_int_equal(record_of(w, "").nlink, 3);
	assert_int_equal(record_of(w, "to").nlink, 3);
	assert_int_equal(record_of(w, "to/empty").nlink, 3);
	size_t size;
	char *then = content_at(w, "from/sub/f", before, &size);
	assert_string_equal(then, "deep");
	free(then);
}

static void rename_exchange_swaps_whole_subtrees(void **state)
{
	struct world *w = *state;
	put_file(w, "d/a/both", "a-both");
	put_file(w, "d/a/only-a", "1");
	put_file(w, "e/b/both", "b-both");
	put_file(w, "e/b/sub/only-b", "2");
	put_file(w, "e/file", "file");
	uint64_t ino = record_of(w, "d/a/both").ino;
	uint64_t other = record_of(w, "e/b/both").ino;
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(rename_with_flags(w, "d/a", "e/b", RENAME_EXCHANGE), 0);
	assert_int_equal(mvcc_revision(w->m), before + 1);
	assert_content(w, "e/b/both", "a-both");
	assert_content(w, "e/b/only-a", "1");
	assert_content(w, "d/a/both", "b-both");
	assert_content(w, "d/a/sub/only-b", "2");
	assert_false(key_exists(w, "d/a/only-a"));
	assert_false(key_exists(w, "e/b/sub"));
	assert_int_equal(record_of(w, "e/b/both").ino, ino);
	char key[MVCC_KEY_MAX + 1] = "";
	key[mvcc_key_of(w->m, ino, key)] = 0;
	assert_string_equal(key, "e/b/both");
	key[mvcc_key_of(w->m, other, key)] = 0;
	assert_string_equal(key, "d/a/both");
	assert_int_equal(record_of(w, "d").nlink, 3);
	/* Swapping a directory with a file moves a link from one parent to the other. */
	assert_int_equal(rename_with_flags(w, "d/a", "e/file", RENAME_EXCHANGE), 0);
	assert_content(w, "d/a", "file");
	assert_content(w, "e/file/sub/only-b", "2");
	assert_int_equal(record_of(w, "d").nlink, 2);
	assert_int_equal(record_of(w, "e").nlink, 4);
}

/* The path below "d" has exactly the maximum length, so "dd" is one byte too long. */
static void a_move_that_would_make_a_key_too_long_is_refused(void **state)
{
	struct world *w = *state;
	char deep[MVCC_KEY_MAX + 1];
	memset(deep, 'x', sizeof(deep) - 1);
	deep[MVCC_KEY_MAX] = 0;
	memcpy(deep, "d/", 2);
	for (size_t i = 201; i < MVCC_KEY_MAX; i += 200)
		deep[i] = '/';
	assert_int_equal(put_file(w, deep, "x"), 0);
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(rename_to(w, "d", "dd"), -ENAMETOOLONG);
	assert_int_equal(mvcc_revision(w->m), before);
	assert_int_equal(rename_to(w, "d", "e"), 0);
	deep[0] = 'e';
	assert_content(w, deep, "x");
}

/* The count of 4 is two files and two directories. Afterwards the root has two subdirectories, and
 * so 4 links. */
static void recursive_delete_removes_the_subtree_but_not_similar_names(void **state)
{
	struct world *w = *state;
	static const char *const stay[] = {"nginx2/conf", "nginx.old", "nginx-x/a", "ngin"};
	for (size_t i = 0; i < 4; i++)
		put_file(w, stay[i], "1");
	put_file(w, "nginx/conf", "2");
	put_file(w, "nginx/sites/a", "3");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text("nginx")), -ENOTEMPTY);
	assert_int_equal(
		APPLY(w, .type = COMMAND_DELETE, .key = text("nginx"), .delete.recursive = true),
		0);
	assert_int_equal(w->last_outcome.result.count, 4);
	assert_int_equal(mvcc_revision(w->m), before + 1);
	assert_false(key_exists(w, "nginx") || key_exists(w, "nginx/conf") ||
		     key_exists(w, "nginx/sites"));
	for (size_t i = 0; i < 4; i++)
		assert_content(w, stay[i], "1");
	assert_int_equal(record_of(w, "").nlink, 4);
	assert_int_equal(
		APPLY(w, .type = COMMAND_DELETE, .key = text("nginx"), .delete.recursive = true),
		-ENOENT);
	assert_int_equal(
		APPLY(w, .type = COMMAND_DELETE, .key = text("ngin"), .delete.recursive = true), 0);
	assert_int_equal(w->last_outcome.result.count, 1);
	assert_content(w, "nginx2/conf", "1");
}

/* Fills `out` with every command that creates, removes or moves a name in directory `d`. `d` is the
 * inode number by which the commands find the directory. Returns their count. */
static size_t commands_in_directory(uint64_t d, struct command *out)
{
	const struct command all[] = {
		{.type = COMMAND_WRITE,
		 .key = text("d/new"),
		 .write.flags = WRITE_CREATE,
		 .dir_ino = d},
		{.type = COMMAND_WRITE, .key = text("d/f"), .write.extend_to = 9, .dir_ino = d},
		{.type = COMMAND_MKDIR, .key = text("d/new"), .dir_ino = d},
		{.type = COMMAND_MKNOD, .key = text("d/new"), .dir_ino = d},
		{.type = COMMAND_SYMLINK, .key = text("d/new"), .key2 = text("x"), .dir_ino = d},
		{.type = COMMAND_RESERVE, .key = text("d/new"), .dir_ino = d},
		{.type = COMMAND_UNLINK, .key = text("d/f"), .dir_ino = d},
		{.type = COMMAND_RMDIR, .key = text("d/sub"), .dir_ino = d},
		{.type = COMMAND_RENAME,
		 .key = text("d/f"),
		 .key2 = text("top"),
		 .dir_ino = d,
		 .dir2_ino = MVCC_ROOT_INO},
		{.type = COMMAND_RENAME,
		 .key = text("other"),
		 .key2 = text("d/f"),
		 .dir_ino = MVCC_ROOT_INO,
		 .dir2_ino = d},
	};
	memcpy(out, all, sizeof(all));
	return sizeof(all) / sizeof(all[0]);
}

/* Creates the files that commands_in_directory uses, and returns the inode number of "d". */
static uint64_t fill_directory(struct world *w)
{
	put_file(w, "other", "o");
	put_file(w, "d/f", "x");
	make_dir(w, "d/sub");
	return record_of(w, "d").ino;
}

static void assert_all_commands_stale(struct world *w, uint64_t d)
{
	struct command all[16];
	size_t count = commands_in_directory(d, all);
	uint64_t before = mvcc_revision(w->m);
	for (size_t i = 0; i < count; i++)
		assert_int_equal(apply_without_truncate(w, all[i]), -ESTALE);
	assert_int_equal(mvcc_revision(w->m), before);
}

/* The directory is first missing, then a file, and then another directory of the same name. */
static void commands_fail_with_estale_if_their_directory_was_replaced(void **state)
{
	struct world *w = *state;
	uint64_t d = fill_directory(w);
	APPLY(w, .type = COMMAND_DELETE, .key = text("d"), .delete.recursive = true);
	assert_all_commands_stale(w, d);
	put_file(w, "d", "a file");
	assert_all_commands_stale(w, d);
	APPLY(w, .type = COMMAND_UNLINK, .key = text("d"));
	fill_directory(w);
	assert_all_commands_stale(w, d);
	assert_content(w, "d/f", "x");
}

static void commands_succeed_if_their_directory_inode_matches(void **state)
{
	struct world *w = *state;
	struct command all[16];
	size_t count = commands_in_directory(0, all);
	for (size_t i = 0; i < count; i++) {
		uint64_t d = fill_directory(w);
		commands_in_directory(d, all);
		assert_int_equal(apply_without_truncate(w, all[i]), 0);
		APPLY(w, .type = COMMAND_DELETE, .key = text("d"), .delete.recursive = true);
	}
}

/* A new directory takes the name "d", and must stay untouched. */
static void commands_follow_their_directory_across_a_rename(void **state)
{
	struct world *w = *state;
	struct command all[16];
	size_t count = commands_in_directory(0, all);
	for (size_t i = 0; i < count; i++) {
		commands_in_directory(fill_directory(w), all);
		make_dir(w, "p");
		rename_to(w, "d", "p/moved");
		fill_directory(w);
		const struct rev before = record_of(w, "d").stored;
		assert_int_equal(apply_without_truncate(w, all[i]), 0);
		assert_int_equal(record_of(w, "d").stored.main, before.main);
		assert_content(w, "d/f", "x");
		APPLY(w, .type = COMMAND_DELETE, .key = text("p"), .delete.recursive = true);
		assert_int_equal(apply_without_truncate(w, all[i]), -ESTALE);
		APPLY(w, .type = COMMAND_DELETE, .key = text("d"), .delete.recursive = true);
	}
}

static void write_by_inode_ignores_an_outdated_path(void **state)
{
	struct world *w = *state;
	put_file(w, "d/f", "x");
	uint64_t d = record_of(w, "d").ino;
	rename_to(w, "d", "e");
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("d/f"),
			       .ino = record_of(w, "e/f").ino, .dir_ino = d, .write.extend_to = 3),
			 0);
	assert_int_equal(record_of(w, "e/f").size, 3);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(parent_must_exist_and_be_a_directory),
		STORY(creating_an_existing_name_fails_with_eexist),
		STORY(mkdir_sets_attributes_and_updates_the_parent),
		STORY(creating_a_child_changes_directory_mtime_but_not_its_version),
		STORY(sticky_directory_lets_only_owners_remove_or_rename),
		STORY(children_of_a_setgid_directory_inherit_its_group),
		STORY(times_never_run_backwards),
		STORY(rmdir_and_unlink_refuse_the_wrong_file_type),
		STORY(symlinks_fifos_and_devices_can_be_created),
		STORY(rename_keeps_the_inode_and_replaces_the_target),
		STORY(renamed_large_file_keeps_its_content_and_history),
		STORY(invalid_renames_fail_with_the_posix_errors),
		STORY(a_directory_moves_with_all_below_it_in_one_revision),
		STORY(rename_exchange_swaps_whole_subtrees),
		STORY(a_move_that_would_make_a_key_too_long_is_refused),
		STORY(recursive_delete_removes_the_subtree_but_not_similar_names),
		STORY(commands_fail_with_estale_if_their_directory_was_replaced),
		STORY(commands_succeed_if_their_directory_inode_matches),
		STORY(commands_follow_their_directory_across_a_rename),
		STORY(write_by_inode_ignores_an_outdated_path),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
