/* Tests the commands that change attributes: mode, owner, size, times and extended attributes.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * last_outcome has the result of the last command. */
#include "tests/unit/fixtures/apply_store.h"

#include <stdint.h>
#include <sys/xattr.h>

static int set_mode(struct world *w, const char *key, uint32_t mode)
{
	return APPLY(w, .type = COMMAND_SETATTR, .key = text(key), .set.mask = SET_MODE,
		     .mode = mode);
}

static int set_size(struct world *w, const char *key, uint64_t size)
{
	return APPLY(w, .type = COMMAND_SETATTR, .key = text(key), .set.mask = SET_SIZE,
		     .set.size = size);
}

/* The file type in the requested mode is ignored. */
static void a_mode_is_set_without_changing_the_type_or_the_content(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "content");
	struct record before = record_of(w, "f");
	assert_int_equal(set_mode(w, "f", S_IFDIR | 0600), 0);
	struct record after = record_of(w, "f");
	assert_int_equal(after.mode, S_IFREG | 0600);
	assert_int_equal(after.version, 2);
	assert_int_equal(after.modified.main, mvcc_revision(w->m));
	assert_int_equal(after.created.main, before.created.main);
	assert_int_equal(after.mtime_ns, before.mtime_ns);
	assert_true(after.ctime_ns > before.ctime_ns);
	assert_int_equal(w->last_outcome.result.attr.mode, S_IFREG | 0600);
	assert_content(w, "f", "content");
}

static void setattr_works_on_the_root_directory(void **state)
{
	struct world *w = *state;
	assert_int_equal(set_mode(w, "", 0711), 0);
	assert_int_equal(record_of(w, "").mode, S_IFDIR | 0711);
	assert_int_equal(record_of(w, "").ino, MVCC_ROOT_INO);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .ino = MVCC_ROOT_INO,
			       .set.mask = SET_UID, .set.uid = 3),
			 0);
	assert_int_equal(record_of(w, "").uid, 3);
}

static void setattr_size_behaves_like_truncate(void **state)
{
	struct world *w = *state;
	size_t size;
	put_file(w, "f", "abcdef");
	make_dir(w, "d");
	APPLY(w, .type = COMMAND_SYMLINK, .key = text("l"), .key2 = text("f"));
	struct record before = record_of(w, "f");
	assert_int_equal(set_size(w, "f", /*size=*/2), 0);
	assert_content(w, "f", "ab");
	assert_true(record_of(w, "f").mtime_ns > before.mtime_ns);
	assert_int_equal(set_size(w, "f", /*size=*/4), 0);
	char *bytes = content_at(w, "f", LATEST_REVISION, &size);
	assert_int_equal(size, 4);
	assert_memory_equal(bytes, "ab\0\0", 4);
	free(bytes);
	/* Setting the same size changes only the times. */
	before = record_of(w, "f");
	assert_int_equal(set_size(w, "f", /*size=*/4), 0);
	assert_true(record_of(w, "f").mtime_ns > before.mtime_ns);
	assert_true(record_of(w, "f").ctime_ns > before.ctime_ns);
	assert_int_equal(record_of(w, "f").flags, RECORD_ATTRIBUTES);
	uint64_t revision = mvcc_revision(w->m);
	/* An empty mask is chown(-1, -1), which changes the ctime of a file, but no directory. */
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("d")), 0);
	assert_int_equal(mvcc_revision(w->m), revision);
	before = record_of(w, "f");
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f")), 0);
	assert_true(record_of(w, "f").ctime_ns > before.ctime_ns);
	assert_int_equal(record_of(w, "f").mtime_ns, before.mtime_ns);
	assert_int_equal(set_size(w, "d", /*size=*/0), -EISDIR);
	assert_int_equal(set_size(w, "l", /*size=*/0), -EINVAL);
	assert_int_equal(set_size(w, "none", /*size=*/0), -ENOENT);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .ino = 999, .set.mask = SET_SIZE),
			 -ESTALE);
}

/* The sizes exceed one block (32 KiB), so the truncation cuts through the second block. */
static void truncated_part_of_a_block_reads_as_zeros_after_extension(void **state)
{
	struct world *w = *state;
	size_t size;
	char *big = malloc(70001);
	memset(big, 'x', 70000);
	big[70000] = 0;
	put_file(w, "f", big);
	set_size(w, "f", /*size=*/40000);
	set_size(w, "f", /*size=*/70000);
	memset(big + 40000, 0, 30000);
	char *bytes = content_at(w, "f", LATEST_REVISION, &size);
	assert_int_equal(size, 70000);
	assert_memory_equal(bytes, big, size);
	free(bytes);
	free(big);
}

/* "Now" is the command's time_ns. */
static void setattr_sets_times_to_a_given_value_or_to_now(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "x");
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"),
			       .set.mask = SET_ATIME | SET_MTIME_NOW, .set.atime_ns = -5,
			       .time_ns = 200 * SECOND),
			 0);
	struct record f = record_of(w, "f");
	assert_int_equal(f.atime_ns, -5);
	assert_int_equal(f.mtime_ns, 200 * SECOND);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"),
			       .set.mask = SET_ATIME_NOW | SET_MTIME, .set.mtime_ns = 9,
			       .time_ns = 300 * SECOND),
			 0);
	f = record_of(w, "f");
	assert_int_equal(f.atime_ns, 300 * SECOND);
	assert_int_equal(f.mtime_ns, 9);
	assert_int_equal(f.ctime_ns, 300 * SECOND);
}

/* As in Linux, this holds even for root. A directory keeps set-group-ID, and so does a file that
 * its group can't execute. */
static void a_change_of_owner_clears_the_set_id_bits(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "x");
	make_dir(w, "d");
	set_mode(w, "f", 06755);
	set_mode(w, "d", 02755);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"),
			       .set.mask = SET_UID | SET_GID, .set.uid = 7, .set.gid = 8),
			 0);
	assert_int_equal(record_of(w, "f").mode, S_IFREG | 0755);
	set_mode(w, "f", 06755);
	w->uid = 7;
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_GID,
			       .set.gid = 9),
			 0);
	assert_int_equal(record_of(w, "f").mode, S_IFREG | 0755);
	assert_int_equal(record_of(w, "f").uid, 7);
	assert_int_equal(record_of(w, "f").gid, 9);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("d"), .set.mask = SET_GID,
			       .set.gid = 9),
			 0);
	assert_int_equal(record_of(w, "d").mode, S_IFDIR | 02755);
	set_mode(w, "f", 02644);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_GID,
			       .set.gid = 8),
			 0);
	assert_int_equal(record_of(w, "f").mode, S_IFREG | 02644);
}

#define ALL_IDS (SET_UID | SET_GID)
#define EMPTY_CHOWN 0 /* The mask of chown(-1, -1). */

/* Sets the attributes in `mask` to the values that they have. Returns the number of new revisions.
 * The command is issued in the store format `format`. */
static uint64_t set_same(struct world *w, const char *key, uint32_t mask, uint32_t format)
{
	const struct record before = record_of(w, key);
	const uint64_t revision = mvcc_revision(w->m);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .format = format, .ino = before.ino,
			       .set.mask = mask, .set.uid = before.uid, .set.gid = before.gid,
			       .set.mtime_ns = before.mtime_ns, .mode = before.mode & 07777),
			 0);
	assert_int_equal(w->last_outcome.result.attr.ino, before.ino);
	assert_int_equal(w->last_outcome.result.attr.ctime_ns, record_of(w, key).ctime_ns);
	if (mvcc_revision(w->m) == revision)
		assert_int_equal(record_of(w, key).ctime_ns, before.ctime_ns);
	return mvcc_revision(w->m) - revision;
}

/* Setting a time still makes a revision, even if the time is the same. */
static void unchanged_mode_or_owner_makes_no_revision_from_format_10_on(void **state)
{
	static const uint32_t masks[] = {SET_MODE, SET_UID,         SET_GID,
					 ALL_IDS,  SET_PERMISSIONS, EMPTY_CHOWN};
	static const char *const keys[] = {"", "file", "link", "symlink", "setgid-dir", "locking"};
	struct world *w = *state;
	put_file(w, "file", "x");
	APPLY(w, .type = COMMAND_LINK, .ino = record_of(w, "file").ino, .key = text("link"));
	APPLY(w, .type = COMMAND_SYMLINK, .key = text("symlink"), .key2 = text("file"));
	make_dir(w, "setgid-dir");
	set_mode(w, "setgid-dir", 06755);
	put_file(w, "locking", "x");
	set_mode(w, "locking", 02644); /* Without the group's x bit, a chown keeps this mode. */
	assert_int_equal(set_same(w, "file", SET_MODE, MVCC_FORMAT_9), 1);
	assert_int_equal(set_same(w, "file", ALL_IDS, MVCC_FORMAT_9), 1);
	assert_int_equal(set_same(w, "file", EMPTY_CHOWN, MVCC_FORMAT_9), 1);
	for (size_t k = 0; k < sizeof(keys) / sizeof(*keys); k++)
		for (size_t m = 0; m < sizeof(masks) / sizeof(*masks); m++)
			assert_int_equal(set_same(w, keys[k], masks[m], MVCC_FORMAT_10), 0);
	assert_int_equal(set_same(w, "file", SET_MTIME, MVCC_FORMAT_10), 1);
	assert_int_equal(set_same(w, "file", SET_MODE | SET_MTIME, MVCC_FORMAT_10), 1);
}

/* Clearing the bits is a change, so the chown makes a revision, unlike the chmod before it. */
static void chown_to_the_same_owner_still_clears_the_set_id_bits(void **state)
{
	static const uint32_t masks[] = {SET_UID, SET_GID, EMPTY_CHOWN};
	struct world *w = *state;
	put_file(w, "f", "x");
	for (size_t m = 0; m < sizeof(masks) / sizeof(*masks); m++) {
		set_mode(w, "f", 06755);
		assert_int_equal(set_same(w, "f", SET_MODE, MVCC_FORMAT_10), 0);
		assert_int_equal(set_same(w, "f", masks[m], MVCC_FORMAT_10), 1);
		assert_int_equal(record_of(w, "f").mode, S_IFREG | 0755);
	}
}

static int set_xattr(struct world *w, const char *key, const char *name, const char *value,
		     uint32_t flags)
{
	return APPLY(w, .type = COMMAND_SETXATTR, .key = text(key), .key2 = text(name),
		     .value = text(value), .xattr.flags = flags);
}

static int remove_xattr(struct world *w, const char *key, const char *name)
{
	return APPLY(w, .type = COMMAND_REMOVEXATTR, .key = text(key), .key2 = text(name));
}

/* `expected` is NULL if the xattr must not exist. */
static void assert_xattr(struct world *w, const char *key, const char *name, const char *expected)
{
	struct record r = {0};
	struct span value = {NULL, 0};
	assert_int_equal(mvcc_get(w->m, text(key), LATEST_REVISION, &r), 0);
	assert_int_equal(xattrs_find(r.xattrs, text(name), &value), expected ? 0 : -ENODATA);
	if (expected) {
		assert_int_equal(value.size, strlen(expected));
		assert_memory_equal(value.data, expected, value.size);
	}
	record_done(&r);
}

/* Each successful change is a new version of the file, and the xattrs follow a rename. */
static void user_attributes_are_set_replaced_and_removed(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "content");
	assert_int_equal(set_xattr(w, "f", "user.a", "1", XATTR_REPLACE), -ENODATA);
	assert_int_equal(set_xattr(w, "f", "user.a", "1", XATTR_CREATE), 0);
	assert_int_equal(set_xattr(w, "f", "user.a", "2", XATTR_CREATE), -EEXIST);
	assert_int_equal(set_xattr(w, "f", "user.b", "other", NO_FLAGS), 0);
	assert_int_equal(set_xattr(w, "f", "user.a", "3", XATTR_REPLACE), 0);
	assert_xattr(w, "f", "user.a", "3");
	assert_int_equal(record_of(w, "f").version, 4);
	assert_int_equal(remove_xattr(w, "f", "user.a"), 0);
	assert_int_equal(remove_xattr(w, "f", "user.a"), -ENODATA);
	assert_xattr(w, "f", "user.a", NULL);
	assert_xattr(w, "f", "user.b", "other");
	assert_content(w, "f", "content");
	rename_with_flags(w, "f", "g", NO_FLAGS);
	assert_xattr(w, "g", "user.b", "other");
	assert_int_equal(set_xattr(w, "", "user.root", "yes", NO_FLAGS), 0);
	assert_xattr(w, "", "user.root", "yes");
	assert_int_equal(set_xattr(w, "none", "user.a", "1", NO_FLAGS), -ENOENT);
}

/* A name may have 255 bytes, and all xattrs of a file 64 KiB together. A value that is replaced
 * does not count twice. */
static void setxattr_limits_name_length_and_total_size(void **state)
{
	struct world *w = *state;
	static char large[MVCC_XATTRS_MAX + 1];
	char name[257];
	put_file(w, "f", "x");
	memset(name, 'n', sizeof(name) - 1);
	name[256] = 0;
	assert_int_equal(set_xattr(w, "f", name, "v", NO_FLAGS), -ERANGE);
	name[255] = 0;
	assert_int_equal(set_xattr(w, "f", name, "v", NO_FLAGS), 0);
	memset(large, 'v', sizeof(large) - 1);
	assert_int_equal(set_xattr(w, "f", "user.a", large, NO_FLAGS), -ENOSPC);
	large[40000] = 0;
	assert_int_equal(set_xattr(w, "f", "user.a", large, NO_FLAGS), 0);
	assert_int_equal(set_xattr(w, "f", "user.b", large, NO_FLAGS), -ENOSPC);
	assert_int_equal(set_xattr(w, "f", "user.a", large, NO_FLAGS), 0);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_mode_is_set_without_changing_the_type_or_the_content),
		STORY(setattr_works_on_the_root_directory),
		STORY(setattr_size_behaves_like_truncate),
		STORY(truncated_part_of_a_block_reads_as_zeros_after_extension),
		STORY(setattr_sets_times_to_a_given_value_or_to_now),
		STORY(a_change_of_owner_clears_the_set_id_bits),
		STORY(unchanged_mode_or_owner_makes_no_revision_from_format_10_on),
		STORY(chown_to_the_same_owner_still_clears_the_set_id_bits),
		STORY(user_attributes_are_set_replaced_and_removed),
		STORY(setxattr_limits_name_length_and_total_size),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
