/* Tests COMMAND_WRITE: creation, ranges, appends, truncation and concurrent writers.
 *
 * write.base and write.base_size name the version of the file that the writer saw. result.merged
 * says that the file has changed since. A command without write.truncate_to truncates to zero,
 * except through APPLY and write_at.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * last_outcome has the result of the last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include <stdint.h>

enum { NO_INO = 0 };

static int truncate_by_write(struct world *w, const char *key, uint64_t truncate_to,
			     uint64_t extend_to)
{
	return apply_command(w, (struct command){.type = COMMAND_WRITE,
						 .key = text(key),
						 .write.truncate_to = truncate_to,
						 .write.extend_to = extend_to});
}

/* The rest checks the new file's attributes, and that a write creates only regular files in
 * existing directories. */
static void write_creates_a_file_only_with_the_create_flag(void **state)
{
	struct world *w = *state;
	w->uid = 8;
	assert_int_equal(write_at(w, "f", NO_FLAGS, /*offset=*/0, "x"), -ENOENT);
	assert_int_equal(write_at(w, "d/f", WRITE_CREATE, /*offset=*/0, "x"), -ENOENT);
	assert_int_equal(write_at(w, "f", WRITE_CREATE, /*offset=*/0, "hello"), 0);
	struct record f = record_of(w, "f");
	assert_int_equal(f.mode, S_IFREG | 0644);
	assert_int_equal(f.uid, 8);
	assert_int_equal(f.nlink, 1);
	assert_int_equal(f.version, 1);
	assert_int_equal(f.size, 5);
	assert_int_equal(f.created.main, w->last_outcome.result.revision);
	assert_int_equal(w->last_outcome.result.attr.ino, f.ino);
	assert_int_equal(w->last_outcome.result.attr.size, 5);
	assert_null(w->last_outcome.result.attr.memory);
	assert_content(w, "f", "hello");
	assert_int_equal(write_at(w, "f/x", WRITE_CREATE, /*offset=*/0, "x"), -ENOTDIR);
	make_dir(w, "d");
	assert_int_equal(write_at(w, "d", WRITE_CREATE, /*offset=*/0, "x"), -EISDIR);
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("g"), .mode = S_IFIFO,
			       .write.flags = WRITE_CREATE),
			 -EINVAL);
}

/* Returns the bytes that LMDB uses. The restart makes that figure exact. */
static uint64_t used_bytes(struct world *w)
{
	struct mvcc_stats stats;
	restart_store(w);
	mvcc_stats(w->m, &stats);
	return stats.used_bytes;
}

static void an_equal_save_stores_no_second_copy(void **state)
{
	struct world *w = *state;
	static char data[100001];
	memset(data, 'a', sizeof(data) - 1);
	assert_int_equal(put_file(w, "f", data), 0);
	uint64_t before = used_bytes(w);
	for (int i = 0; i < 20; i++)
		assert_int_equal(put_file(w, "f", data), 0);
	assert_in_range(used_bytes(w), 0, before + sizeof(data));
	assert_int_equal(record_of(w, "f").version, 21);
	assert_content(w, "f", data);

	/* The shorter file has the same bytes as far as it goes, but must not keep the old end. */
	data[sizeof(data) - 10] = '\0';
	assert_int_equal(put_file(w, "f", data), 0);
	assert_int_equal(truncate_by_write(w, "f", COMMAND_NO_TRUNCATE, sizeof(data) - 1), 0);
	memset(data + sizeof(data) - 10, 0, 10);
	char *bytes = content_at(w, "f", LATEST_REVISION, &(size_t){0});
	assert_memory_equal(bytes, data, sizeof(data) - 1);
	free(bytes);
}

static void of_two_exclusive_creations_one_wins(void **state)
{
	struct world *w = *state;
	assert_int_equal(write_at(w, "f", WRITE_CREATE | WRITE_EXCL, /*offset=*/0, "first"), 0);
	assert_int_equal(write_at(w, "f", WRITE_CREATE | WRITE_EXCL, /*offset=*/0, "second"),
			 -EEXIST);
	assert_content(w, "f", "first");
}

static void writers_of_different_ranges_both_survive(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "aaaaaaaa");
	write_at(w, "f", NO_FLAGS, /*offset=*/0, "bb");
	write_at(w, "f", NO_FLAGS, /*offset=*/6, "cccc");
	assert_content(w, "f", "bbaaaacccc");
	assert_int_equal(record_of(w, "f").version, 3);
}

/* Gaps read as zeros. The empty range at offset 20 does not extend the file. */
static void overlapping_ranges_are_applied_in_order(void **state)
{
	struct world *w = *state;
	const struct command_range ranges[] = {
		{2, text("xxxx")}, {4, text("yy")}, {9, text("z")}, {20, text("")}};
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("f"), .mode = 0600,
			       .write.flags = WRITE_CREATE, .write.ranges = ranges,
			       .write.ranges_count = 4),
			 0);
	size_t size;
	char *bytes = content_at(w, "f", LATEST_REVISION, &size);
	assert_int_equal(size, 10);
	assert_memory_equal(bytes, "\0\0xxyy\0\0\0z", 10);
	free(bytes);
}

static void append_ignores_its_offset(void **state)
{
	struct world *w = *state;
	write_at(w, "log", WRITE_CREATE | WRITE_APPEND, /*offset=*/0, "one\n");
	write_at(w, "log", WRITE_APPEND, /*offset=*/0, "two\n");
	write_at(w, "log", WRITE_APPEND, /*offset=*/1, "three\n");
	assert_content(w, "log", "one\ntwo\nthree\n");
}

/* The append comes after the other ranges, and also after a truncation and an extension. */
static void only_the_last_of_several_ranges_is_appended(void **state)
{
	struct world *w = *state;
	const struct command_range ranges[] = {{1, text("XY")}, {7, text("Z")}, {2, text("end")}};
	struct command c = {.type = COMMAND_WRITE,
			    .key = text("f"),
			    .write.flags = WRITE_APPEND,
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .write.ranges = ranges,
			    .write.ranges_count = 3};
	put_file(w, "f", "abcdefgh");
	assert_int_equal(apply_command(w, c), 0);
	assert_content(w, "f", "aXYdefgZend");
	c.write.truncate_to = 5;
	assert_int_equal(apply_command(w, c), 0);
	size_t size;
	char *bytes = content_at(w, "f", LATEST_REVISION, &size);
	assert_int_equal(size, 11);
	assert_memory_equal(bytes, "aXYde\0\0Zend", 11);
	free(bytes);
	c.write.extend_to = 9;
	assert_int_equal(apply_command(w, c), 0);
	bytes = content_at(w, "f", LATEST_REVISION, &size);
	assert_int_equal(size, 12);
	assert_memory_equal(bytes, "aXYde\0\0Z\0end", 12);
	free(bytes);
}

static void truncation_comes_first_and_extension_last(void **state)
{
	struct world *w = *state;
	const struct command_range range = {2, text("Z")};
	struct command c = {.type = COMMAND_WRITE,
			    .key = text("f"),
			    .write.truncate_to = 1,
			    .write.extend_to = 5,
			    .write.ranges = &range,
			    .write.ranges_count = 1};
	size_t size;
	put_file(w, "f", "abcdefgh");
	assert_int_equal(apply_command(w, c), 0);
	char *bytes = content_at(w, "f", LATEST_REVISION, &size);
	assert_int_equal(size, 5);
	assert_memory_equal(bytes, "a\0Z\0\0", 5);
	free(bytes);
}

/* Creating an empty file is a change, though. */
static void write_that_changes_nothing_makes_no_revision(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "abc");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(truncate_by_write(w, "f", COMMAND_NO_TRUNCATE, /*extend_to=*/0), 0);
	assert_int_equal(truncate_by_write(w, "f", /*truncate_to=*/3, /*extend_to=*/2), 0);
	assert_int_equal(write_at(w, "f", WRITE_CREATE, /*offset=*/100, ""), 0);
	assert_int_equal(w->last_outcome.result.revision, before);
	assert_int_equal(w->last_outcome.result.attr.size, 3);
	assert_int_equal(record_of(w, "f").version, 1);
	assert_int_equal(write_at(w, "new", WRITE_CREATE, /*offset=*/0, ""), 0);
	assert_int_equal(mvcc_revision(w->m), before + 1);
}

/* The inode number wins over the key, and even WRITE_CREATE does not bring a deleted inode back. */
static void write_by_inode_follows_a_rename_and_fails_after_unlink(void **state)
{
	struct world *w = *state;
	const struct command_range range = {0, text("X")};
	put_file(w, "a", "old");
	uint64_t ino = record_of(w, "a").ino;
	rename_with_flags(w, "a", "b", NO_FLAGS);
	put_file(w, "a", "other");
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("a"), .ino = ino,
			       .write.ranges = &range, .write.ranges_count = 1),
			 0);
	assert_content(w, "b", "Xld");
	assert_content(w, "a", "other");
	assert_int_equal(APPLY(w, .type = COMMAND_UNLINK, .key = text("b")), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("b"), .ino = ino,
			       .write.flags = WRITE_CREATE, .write.ranges = &range,
			       .write.ranges_count = 1),
			 -ESTALE);
	assert_false(key_exists(w, "b"));
}

/* The first write is by root, which keeps the bits. */
static void set_id_bits_do_not_survive_a_write_by_a_user(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "x");
	APPLY(w, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_MODE, .mode = 06755);
	write_at(w, "f", NO_FLAGS, /*offset=*/0, "y");
	assert_int_equal(record_of(w, "f").mode, S_IFREG | 06755);
	w->uid = 1000;
	write_at(w, "f", NO_FLAGS, /*offset=*/0, "z");
	assert_int_equal(record_of(w, "f").mode, S_IFREG | 0755);
}

/* The command has no data, and its truncate_to is 0. */
static void truncation_of_an_outdated_version_is_discarded(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "old");
	const struct record old = record_of(w, "f");
	put_file(w, "f", "newer");
	const struct command c = {.type = COMMAND_WRITE,
				  .ino = old.ino,
				  .write.base = old.modified.main,
				  .write.base_size = old.size};
	assert_int_equal(apply_command(w, c), 0);
	assert_true(w->last_outcome.result.merged);
	assert_content(w, "f", "newer");
}

/* A write can carry attributes that were set on the open file. It succeeds without the forbidden
 * ones. */
static void write_ignores_a_chmod_by_a_user_who_is_not_the_owner(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "old");
	const struct record old = record_of(w, "f");
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .ino = old.ino,
			       .checks.rights.caller.uid = old.uid + 1, .set.mask = SET_MODE,
			       .mode = 0777),
			 0);
	assert_int_equal(record_of(w, "f").mode, old.mode);
}

/* A write ignores SET_SIZE. */
static void write_sets_attributes_and_content_in_one_version(void **state)
{
	struct world *w = *state;
	const struct command_range range = {0, text("x")};
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("f"), .mode = 0600,
			       .write.flags = WRITE_CREATE, .write.ranges = &range,
			       .write.ranges_count = 1, .set.mask = SET_MTIME | SET_UID | SET_SIZE,
			       .set.uid = 12, .set.mtime_ns = 77, .set.size = 0),
			 0);
	struct record f = record_of(w, "f");
	assert_int_equal(f.mtime_ns, 77);
	assert_int_equal(f.uid, 12);
	assert_int_equal(f.size, 1);
	assert_int_equal(f.version, 1);
}

/* Creates or writes a file. `changed_ns` is the time of the write(2) on the writer's clock. */
static int write_changed(struct world *w, const char *key, int64_t changed_ns)
{
	const struct command_range range = {.data = text("x")};
	return APPLY(w, .type = COMMAND_WRITE, .key = text(key), .write.flags = WRITE_CREATE,
		     .write.changed_ns = changed_ns, .write.ranges = &range,
		     .write.ranges_count = 1);
}

static void write_uses_the_writers_time_only_if_it_is_plausible(void **state)
{
	struct world *w = *state;
	make_dir(w, "d");
	int64_t made = record_of(w, "d").ctime_ns + 5;
	assert_int_equal(write_changed(w, "d/f", made), 0);
	assert_int_equal(record_of(w, "d/f").ctime_ns, made);
	assert_int_equal(record_of(w, "d/f").mtime_ns, made);
	assert_int_equal(record_of(w, "d").ctime_ns, made);
	assert_int_equal(record_of(w, "d").mtime_ns, made);
	assert_int_equal(write_changed(w, "d/f", made + 1), 0);
	assert_int_equal(record_of(w, "d/f").ctime_ns, made + 1);
	assert_int_equal(record_of(w, "d").ctime_ns, made);
	/* Another writer was faster. The file gets the commit time, so the change is still
	 * noticeable. */
	assert_int_equal(write_changed(w, "d/f", made), 0);
	assert_int_equal(record_of(w, "d/f").ctime_ns, mvcc_last_time(w->m));
	assert_int_equal(write_changed(w, "d/g", made), 0);
	assert_int_equal(record_of(w, "d").ctime_ns, mvcc_last_time(w->m));
	/* The writer's clock is wrong. */
	assert_int_equal(write_changed(w, "d/f", INT64_MAX), 0);
	assert_int_equal(record_of(w, "d/f").ctime_ns, mvcc_last_time(w->m));
}

/* A sparse file of 32 GiB is still fine. */
static void a_file_too_large_for_any_store_is_refused(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "x");
	assert_int_equal(truncate_by_write(w, "f", COMMAND_NO_TRUNCATE, /*extend_to=*/UINT64_MAX),
			 -EFBIG);
	assert_int_equal(write_at(w, "f", NO_FLAGS, UINT64_C(1) << 50, "x"), -EFBIG);
	assert_int_equal(truncate_by_write(w, "f", COMMAND_NO_TRUNCATE, UINT64_C(1) << 35), 0);
	assert_int_equal(record_of(w, "f").size, UINT64_C(1) << 35);
	assert_int_equal(truncate_by_write(w, "f", /*truncate_to=*/1, /*extend_to=*/0), 0);
	assert_content(w, "f", "x");
}

/* --- truncations by writers that have not seen later changes --- */

/* Truncates the version `base` of the file to zero, writes "new", and appends "end". */
static int write_new_append_end(struct world *w, const char *key, uint64_t ino, struct record base)
{
	const struct command_range ranges[] = {{0, text("new")}, {0, text("end")}};
	return apply_command(w, (struct command){.type = COMMAND_WRITE,
						 .key = text(key),
						 .ino = ino,
						 .write.base = base.modified.main,
						 .write.base_size = base.size,
						 .write.flags = WRITE_CREATE | WRITE_APPEND,
						 .write.ranges = ranges,
						 .write.ranges_count = 2});
}

/* The appended bytes go between the writer's own data and its append. A writer that has seen them
 * removes them. */
static void truncation_keeps_concurrent_appends(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "old");
	struct record base = record_of(w, "f");
	write_at(w, "f", WRITE_APPEND, /*offset=*/0, "one");
	write_at(w, "f", WRITE_APPEND, /*offset=*/0, "two");
	assert_int_equal(write_new_append_end(w, "f", NO_INO, base), 0);
	assert_true(w->last_outcome.result.merged);
	assert_int_equal(w->last_outcome.result.attr.size, 12);
	assert_content(w, "f", "newonetwoend");
	assert_int_equal(write_new_append_end(w, "f", NO_INO, record_of(w, "f")), 0);
	assert_false(w->last_outcome.result.merged);
	assert_content(w, "f", "newend");
}

static void concurrent_append_lands_after_the_zeros_of_an_extension(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "old");
	struct record base = record_of(w, "f");
	write_at(w, "f", WRITE_APPEND, /*offset=*/0, "x");
	struct command cut = {.type = COMMAND_WRITE,
			      .key = text("f"),
			      .write.base = base.modified.main,
			      .write.base_size = 3,
			      .write.truncate_to = 1,
			      .write.extend_to = 3};
	assert_int_equal(apply_command(w, cut), 0);
	size_t size;
	char *bytes = content_at(w, "f", LATEST_REVISION, &size);
	assert_int_equal(size, 4);
	assert_memory_equal(bytes, "o\0\0x", 4);
	free(bytes);
}

/* The file thus stays as it is, and there is no revision. */
static void truncating_an_empty_version_keeps_a_concurrent_append(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "");
	struct record base = record_of(w, "f");
	write_at(w, "f", WRITE_APPEND, /*offset=*/0, "hello");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(apply_command(w, (struct command){.type = COMMAND_WRITE,
							   .key = text("f"),
							   .write.base = base.modified.main}),
			 0);
	assert_true(w->last_outcome.result.merged);
	assert_int_equal(mvcc_revision(w->m), before);
	assert_content(w, "f", "hello");
}

/* Appends are kept only if nothing else has changed since the writer's version. */
static void truncation_drops_appends_that_follow_a_concurrent_overwrite(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "old");
	struct record base = record_of(w, "f");
	write_at(w, "f", NO_FLAGS, /*offset=*/0, "O");
	write_at(w, "f", WRITE_APPEND, /*offset=*/0, "one");
	assert_int_equal(write_new_append_end(w, "f", NO_INO, base), 0);
	assert_true(w->last_outcome.result.merged);
	assert_content(w, "f", "newend");
}

/* Two writers save the same content over an empty file. The first save only made the file longer,
 * but it must not be kept in addition to the second. */
static void concurrent_rewrite_is_not_mistaken_for_an_append(void **state)
{
	struct world *w = *state;
	const struct command_range range = {0, text("one\n")};
	put_file(w, "f", "");
	struct command save = {.type = COMMAND_WRITE,
			       .key = text("f"),
			       .write.base = record_of(w, "f").modified.main,
			       .write.ranges = &range,
			       .write.ranges_count = 1};
	assert_int_equal(apply_command(w, save), 0);
	assert_int_equal(apply_command(w, save), 0);
	assert_true(w->last_outcome.result.merged);
	assert_content(w, "f", "one\n");
}

static void without_its_base_a_truncation_removes_everything(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "old");
	write_at(w, "f", WRITE_APPEND, /*offset=*/0, "one");
	assert_int_equal(write_new_append_end(w, "f", NO_INO, (struct record){0}), 0);
	assert_false(w->last_outcome.result.merged);
	assert_content(w, "f", "newend");
}

/* A mount sends no key, and the file may have been renamed since the mount read it. The store may
 * also have forgotten that version. */
static void concurrent_append_survives_rename_link_and_compaction(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "old");
	struct record base = record_of(w, "f");
	rename_with_flags(w, "f", "g", NO_FLAGS);
	put_file(w, "f", "another");
	write_at(w, "g", WRITE_APPEND, /*offset=*/0, "one");
	assert_int_equal(write_new_append_end(w, "", base.ino, base), 0);
	assert_content(w, "g", "newoneend");
	assert_content(w, "f", "another");
	base = record_of(w, "g");
	assert_int_equal(APPLY(w, .type = COMMAND_LINK, .ino = base.ino, .key = text("a")), 0);
	write_at(w, "g", WRITE_APPEND, /*offset=*/0, "two");
	assert_int_equal(write_new_append_end(w, "", base.ino, base), 0);
	assert_content(w, "g", "newtwoend");
	base = record_of(w, "g");
	write_at(w, "g", WRITE_APPEND, /*offset=*/0, "three");
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m)),
			 0);
	assert_int_equal(write_new_append_end(w, "", base.ino, base), 0);
	assert_content(w, "g", "newthreeend");
}

/* The base belongs to a deleted file, so the first write creates a new one. */
static void rewrite_keeps_nothing_of_a_recreated_file(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "old");
	struct record base = record_of(w, "f");
	APPLY(w, .type = COMMAND_UNLINK, .key = text("f"));
	assert_int_equal(write_new_append_end(w, "f", NO_INO, base), 0);
	assert_false(w->last_outcome.result.merged);
	assert_content(w, "f", "newend");
	/* A different file now has the name, so none of its content counts as appended. */
	APPLY(w, .type = COMMAND_UNLINK, .key = text("f"));
	put_file(w, "f", "old and more");
	assert_int_equal(write_new_append_end(w, "f", NO_INO, base), 0);
	assert_true(w->last_outcome.result.merged);
	assert_content(w, "f", "newend");
}

static void truncation_fails_if_over_64_mib_were_appended_concurrently(void **state)
{
	static const char much[(64u << 20) + 1];
	const struct command_range range = {0, {much, sizeof(much)}};
	struct world *w = *state;
	put_file(w, "f", "old");
	struct record base = record_of(w, "f");
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("f"),
			       .write.flags = WRITE_APPEND, .write.ranges = &range,
			       .write.ranges_count = 1),
			 0);
	assert_int_equal(write_new_append_end(w, "f", NO_INO, base), -EFBIG);
	assert_int_equal(write_new_append_end(w, "f", NO_INO, record_of(w, "f")), 0);
	assert_content(w, "f", "newend");
}

/* --- a model: the file as an array that gets the same edits --- */

#define MODEL_MAX (5u * MVCC_BLOCK_BYTES)

struct model {
	uint32_t random;
	/* The four extra blocks hold appends, which are made only while the file is short. */
	uint8_t bytes[MODEL_MAX + 4 * MVCC_BLOCK_BYTES];
	size_t size;
};

static uint32_t next(struct model *m)
{
	m->random = m->random * 1664525u + 1013904223u;
	return m->random >> 8;
}

/* Returns a random offset, mostly near a boundary: zero, the inline limit or the edge of a
 * block. */
static uint32_t some_offset(struct model *m)
{
	static const uint32_t edges[] = {0,
					 100,
					 MVCC_INLINE_MAX,
					 MVCC_BLOCK_BYTES,
					 2 * MVCC_BLOCK_BYTES,
					 3 * MVCC_BLOCK_BYTES};
	uint32_t offset = edges[next(m) % 6] + next(m) % 5 - 2;
	return offset < MODEL_MAX - 2 * MVCC_BLOCK_BYTES - 16 ? offset : next(m) % MVCC_BLOCK_BYTES;
}

static void model_resize(struct model *m, size_t size)
{
	if (size > m->size)
		memset(m->bytes + m->size, 0, size - m->size);
	m->size = size;
}

static void model_write(struct model *m, const struct command_range *range, uint64_t offset)
{
	if (range->data.size == 0)
		return;
	if (offset + range->data.size > m->size)
		model_resize(m, offset + range->data.size);
	memcpy(m->bytes + offset, range->data.data, range->data.size);
}

/* Another writer appends to the file before `c` is applied. The truncation in `c` must keep the
 * appended data. */
static struct command_range append_before(struct world *w, struct model *m, struct command *c)
{
	static uint8_t data[2 * MVCC_BLOCK_BYTES];
	size_t size = next(m) % 3 ? next(m) % 300 : next(m) % sizeof(data);
	struct command_range range = {0, {data, size}};
	memset(data, (int)(next(m) % 255 + 1), size);
	c->write.base = record_of(w, "f").modified.main;
	c->write.base_size = record_of(w, "f").size;
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("f"),
			       .write.flags = WRITE_APPEND, .write.ranges = &range,
			       .write.ranges_count = 1),
			 0);
	return range;
}

/* Applies one random write to both the file and the model. */
static void edit_both(struct world *w, struct model *m)
{
	static uint8_t data[3][2 * MVCC_BLOCK_BYTES];
	struct command_range others = {0};
	struct command_range ranges[3];
	struct command c = {.type = COMMAND_WRITE,
			    .key = text("f"),
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .write.ranges = ranges};
	if (next(m) % 3 == 0) {
		if (m->size < MODEL_MAX / 2 && next(m) % 2)
			others = append_before(w, m, &c);
		c.write.truncate_to = some_offset(m);
		if (c.write.truncate_to < m->size)
			m->size = c.write.truncate_to;
	}
	c.write.ranges_count = next(m) % 4;
	bool appends = c.write.ranges_count > 0 && m->size < MODEL_MAX / 2 && next(m) % 3 == 0;
	for (uint32_t i = 0; i < c.write.ranges_count; i++) {
		size_t size = next(m) % 3 ? next(m) % 300 : next(m) % sizeof(data[0]);
		memset(data[i], (int)(next(m) % 255 + 1), size);
		ranges[i] = (struct command_range){some_offset(m), {data[i], size}};
		if (!appends || i + 1 < c.write.ranges_count)
			model_write(m, &ranges[i], ranges[i].offset);
	}
	if (next(m) % 4 == 0) {
		c.write.extend_to = some_offset(m);
		if (c.write.extend_to > m->size)
			model_resize(m, c.write.extend_to);
	}
	model_write(m, &others, m->size);
	if (appends) {
		c.write.flags = WRITE_APPEND;
		model_write(m, &ranges[c.write.ranges_count - 1], m->size);
	}
	assert_int_equal(apply_command(w, c), 0);
}

static void random_edits_match_a_model_and_preserve_old_versions(void **state)
{
	enum { ROUNDS = 240, KEPT = 8 };
	struct world *w = *state;
	static struct model m = {.random = 5};
	static struct model kept[KEPT];
	uint64_t revisions[KEPT] = {0};
	put_file(w, "f", "");
	for (int i = 0; i < ROUNDS; i++) {
		size_t size;
		edit_both(w, &m);
		if (i % 61 == 0)
			restart_store(w);
		char *bytes = content_at(w, "f", LATEST_REVISION, &size);
		assert_int_equal(size, m.size);
		assert_memory_equal(bytes, m.bytes, size);
		free(bytes);
		if (i % (ROUNDS / KEPT) == 0) {
			kept[i / (ROUNDS / KEPT)] = m;
			revisions[i / (ROUNDS / KEPT)] = mvcc_revision(w->m);
		}
	}
	for (int i = 0; i < KEPT; i++) {
		size_t size;
		char *bytes = content_at(w, "f", revisions[i], &size);
		assert_int_equal(size, kept[i].size);
		assert_memory_equal(bytes, kept[i].bytes, size);
		free(bytes);
	}
}

/* Creates a file as a mount does that has chosen `ino` for it. Returns the inode number that the
 * file gets. */
static uint64_t create_with_ino(struct world *w, const char *key, uint64_t ino)
{
	const struct command_range range = {0, text("x")};
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text(key), .ino = ino,
			       .write.flags = WRITE_CREATE | WRITE_NUMBERED, .mode = S_IFREG | 0644,
			       .write.ranges = &range, .write.ranges_count = 1,
			       .write.truncate_to = COMMAND_NO_TRUNCATE),
			 0);
	return w->last_outcome.result.attr.ino;
}

static void new_file_gets_an_inode_number_allocated_to_its_node(void **state)
{
	struct world *w = *state;
	uint64_t fresh = create_with_ino(w, "before", NO_INO);
	/* An inode number that was not allocated to the node is replaced by a fresh one. */
	assert_int_equal(create_with_ino(w, "guessed", fresh + 100), fresh + 1);
	uint64_t revision = mvcc_revision(w->m);
	assert_int_equal(APPLY(w, .type = COMMAND_NUMBERS, .numbers.count = COMMAND_NUMBERS_COUNT),
			 0);
	uint64_t first = w->last_outcome.result.count;
	assert_int_equal(first, fresh + 2);
	assert_int_equal(mvcc_revision(w->m), revision);
	assert_int_equal(create_with_ino(w, "a", first + 7), first + 7);
	assert_int_equal(create_with_ino(w, "b", first), first);
	/* Fresh numbers come after the allocated range. No number is used twice, even if its file
	 * is gone. */
	assert_int_equal(create_with_ino(w, "c", NO_INO), first + COMMAND_NUMBERS_COUNT);
	assert_int_equal(create_with_ino(w, "d", first), first + COMMAND_NUMBERS_COUNT + 1);
	assert_int_equal(APPLY(w, .type = COMMAND_UNLINK, .key = text("a")), 0);
	assert_int_equal(create_with_ino(w, "a", first + 7), first + COMMAND_NUMBERS_COUNT + 2);
	/* An existing file keeps its inode number. */
	assert_int_equal(create_with_ino(w, "b", first + 8), first);
	assert_int_equal(create_with_ino(w, "e", first + 8), first + 8);
	restart_store(w);
	assert_int_equal(create_with_ino(w, "f", first + 8), first + COMMAND_NUMBERS_COUNT + 3);
	assert_int_equal(create_with_ino(w, "g", first + 9), first + 9);
}

/* WRITE_NUMBERED marks a file that the mount has already created locally, with its group. */
static void delayed_create_keeps_its_group_in_a_setgid_directory(void **state)
{
	struct world *w = *state;
	w->gid = 5;
	make_dir(w, "d");
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("d"), .set.mask = SET_MODE,
			       .mode = 02755),
			 0);
	w->gid = 6;
	assert_int_equal(write_at(w, "d/new", WRITE_CREATE, /*offset=*/0, "x"), 0);
	assert_int_equal(record_of(w, "d/new").gid, 5);
	assert_int_equal(write_at(w, "d/earlier", WRITE_CREATE | WRITE_NUMBERED, /*offset=*/0, "x"),
			 0);
	assert_int_equal(record_of(w, "d/earlier").gid, 6);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(new_file_gets_an_inode_number_allocated_to_its_node,
						setup, teardown),
		STORY(delayed_create_keeps_its_group_in_a_setgid_directory),
		STORY(write_creates_a_file_only_with_the_create_flag),
		STORY(an_equal_save_stores_no_second_copy),
		STORY(of_two_exclusive_creations_one_wins),
		STORY(writers_of_different_ranges_both_survive),
		STORY(overlapping_ranges_are_applied_in_order),
		STORY(append_ignores_its_offset),
		STORY(only_the_last_of_several_ranges_is_appended),
		STORY(truncation_comes_first_and_extension_last),
		STORY(truncation_keeps_concurrent_appends),
		STORY(concurrent_append_lands_after_the_zeros_of_an_extension),
		STORY(truncating_an_empty_version_keeps_a_concurrent_append),
		STORY(truncation_drops_appends_that_follow_a_concurrent_overwrite),
		STORY(concurrent_rewrite_is_not_mistaken_for_an_append),
		STORY(without_its_base_a_truncation_removes_everything),
		STORY(concurrent_append_survives_rename_link_and_compaction),
		STORY(rewrite_keeps_nothing_of_a_recreated_file),
		STORY(truncation_fails_if_over_64_mib_were_appended_concurrently),
		STORY(write_that_changes_nothing_makes_no_revision),
		STORY(write_by_inode_follows_a_rename_and_fails_after_unlink),
		STORY(set_id_bits_do_not_survive_a_write_by_a_user),
		STORY(truncation_of_an_outdated_version_is_discarded),
		STORY(write_ignores_a_chmod_by_a_user_who_is_not_the_owner),
		STORY(write_sets_attributes_and_content_in_one_version),
		STORY(write_uses_the_writers_time_only_if_it_is_plausible),
		STORY(a_file_too_large_for_any_store_is_refused),
		STORY(random_edits_match_a_model_and_preserve_old_versions),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
