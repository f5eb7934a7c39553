/* Tests the encoding of commands, and the rules that make a command valid.
 *
 * `one_of_each` and the other commands get their id, time and user from encoded(). In the bytes,
 * [1] is the type, and [2] and [3] are a mask of the parts that follow. A `bare` command is encoded
 * without checks or format. */
#include "store/command/command.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

static struct span text(const char *s)
{
	return (struct span){s, strlen(s)};
}

static void assert_same(struct span a, struct span b)
{
	assert_int_equal(a.size, b.size);
	if (a.size)
		assert_memory_equal(a.data, b.data, a.size);
}

/* `one_of_each` has a valid command of every type, with all fields of that type. */
static const struct command_range two_ranges[] = {{5, {"hello", 5}}, {UINT64_C(1) << 33, {"x", 1}}};

#define RETIRED_TYPE 14
#define TEXT(literal)                                                                              \
	{                                                                                          \
		literal, sizeof(literal) - 1                                                       \
	}
static const struct command one_of_each[] = {
	{.type = COMMAND_WRITE,
	 .key = TEXT("dir/file"),
	 .ino = 77,
	 .mode = 0640,
	 .set.mask = SET_UID | SET_MTIME,
	 .set.uid = 4,
	 .set.mtime_ns = -5,
	 .write.flags = WRITE_CREATE | WRITE_EXCL,
	 .write.truncate_to = 9,
	 .write.extend_to = 12,
	 .reserve.id = UINT64_C(1) << 40,
	 .write.ranges = two_ranges,
	 .write.ranges_count = 2},
	{.type = COMMAND_WRITE,
	 .key = TEXT("f"),
	 .write.flags = WRITE_STAGED,
	 .write.truncate_to = COMMAND_NO_TRUNCATE,
	 .stage.id = 8,
	 .stage.chunk = 3},
	{.type = COMMAND_WRITE,
	 .key = TEXT("f"),
	 .write.flags = WRITE_APPEND,
	 .write.base = UINT64_MAX,
	 .write.base_size = 17,
	 .write.ranges = two_ranges,
	 .write.ranges_count = 2},
	{.type = COMMAND_MKDIR,
	 .key = TEXT("d"),
	 .mode = 01777,
	 .create.umask = 027,
	 .clock_ns = 97},
	{.type = COMMAND_UNLINK, .key = TEXT("d/..x"), .dir_ino = 9},
	{.type = COMMAND_RENAME,
	 .key = TEXT("a"),
	 .key2 = TEXT("b"),
	 .rename.flags = 2,
	 .dir_ino = 1,
	 .dir2_ino = UINT64_C(1) << 63},
	{.type = COMMAND_SYMLINK, .key = TEXT("l"), .key2 = TEXT("../there")},
	{.type = COMMAND_LINK, .key = TEXT("n"), .ino = 5},
	{.type = COMMAND_MKNOD,
	 .key = TEXT("n"),
	 .mode = S_IFCHR | 0600,
	 .create.rdev = UINT64_C(0x100000003)},
	{.type = COMMAND_SETATTR,
	 .mode = 0700,
	 .set.mask = SET_MODE | SET_SIZE | SET_ATIME,
	 .set.size = 4,
	 .set.atime_ns = 6},
	{.type = COMMAND_SETXATTR,
	 .key = TEXT("f"),
	 .key2 = TEXT("user.a"),
	 .value = TEXT("v"),
	 .xattr.flags = XATTR_CREATE},
	{.type = COMMAND_REMOVEXATTR, .key = TEXT("f"), .key2 = TEXT("user.a"), .ino = 3},
	{.type = COMMAND_STAGE, .value = TEXT("chunk"), .stage.id = 4, .stage.chunk = 2},
	{.type = COMMAND_PUT, .key = TEXT("a/b"), .value = TEXT("value")},
	{.type = COMMAND_PUT, .key = TEXT("a/b"), .write.flags = WRITE_STAGED, .stage.id = 11},
	{.type = COMMAND_DELETE, .key = TEXT("a"), .format = MVCC_FORMAT_7},
	{.type = COMMAND_DELETE, .key = TEXT("a"), .format = MVCC_FORMAT_8},
	{.type = COMMAND_DELETE, .key = TEXT("a"), .delete.recursive = true},
	{.type = COMMAND_RMDIR, .key = TEXT("a"), .checks.budget = {1, 2, 3, UINT64_MAX, 5, 6}},
	{.type = COMMAND_UNLINK, .key = TEXT("a"), .checks.fence = 7},
	{.type = COMMAND_DELETE,
	 .key = TEXT("a"),
	 .format = FORMAT_CONDITIONS,
	 .checks.conditional = true,
	 .checks.since = 9},
	{.type = COMMAND_LEASED_FILE,
	 .key = TEXT("a"),
	 .value = TEXT("v"),
	 .format = FORMAT_CONDITIONS,
	 .lease = {.id = 3, .ttl_s = 5}},
	{.type = COMMAND_RESERVE, .key = TEXT("d/lock")},
	{.type = COMMAND_RESERVE, .reserve.id = 12},
	{.type = COMMAND_KV, .value = TEXT("a transaction")},
	{.type = COMMAND_PUT,
	 .key = TEXT("a/b"),
	 .value = TEXT("value"),
	 .write.flags = WRITE_LEASED,
	 .lease.id = UINT64_C(1) << 63},
	{.type = COMMAND_PUT,
	 .key = TEXT("a/b"),
	 .write.flags = WRITE_LEASED | WRITE_STAGED,
	 .stage.id = 11,
	 .lease.id = 5},
	{.type = COMMAND_LEASE_GRANT, .lease.id = 7, .lease.ttl_s = 60},
	{.type = COMMAND_LEASE_REVOKE, .lease.id = 7, .lease.renewals = 9},
	{.type = COMMAND_LEASE_KEEPALIVE, .lease.id = 7},
	{.type = COMMAND_AUTH,
	 .format = MVCC_FORMAT_6,
	 .key = TEXT("keys"),
	 .value = TEXT("change"),
	 .client =
		 {.known = true, .root = TEXT("keys"), .name = TEXT("root"), .token_revision = 5}},
	{.type = COMMAND_COMPACT_EARLY,
	 .format = MVCC_FORMAT_6,
	 .compact.revision = 7,
	 .space = {.quota = 9, .room = 8}},
	{.type = COMMAND_LEASE_EXPIRE, .format = MVCC_FORMAT_6, .lease.id = 7, .lease.renewals = 9},
	{.type = COMMAND_WRITE,
	 .key = TEXT("f"),
	 .write.flags = WRITE_FENCED,
	 .write.changed_ns = 98,
	 .lease.id = 3,
	 .write.ranges = two_ranges},
	{.type = COMMAND_LOCK,
	 .locking.lock = {.lease = 7,
			  .ino = 8,
			  .owner = 9,
			  .handle = 10,
			  .end = UINT64_MAX,
			  .kind = LOCK_KIND_FLOCK},
	 .locking.flags = 1,
	 .locking.request = 1},
	{.type = COMMAND_UNLOCK,
	 .locking.lock = {.lease = 7,
			  .ino = 8,
			  .owner = 9,
			  .start = 5,
			  .end = 5,
			  .pid = 6,
			  .kind = LOCK_KIND_POSIX,
			  .exclusive = true},
	 .locking.flags = LOCK_BY_HANDLE},
	{.type = COMMAND_LOCK_CANCEL,
	 .locking.lock = {.lease = 7, .ino = 8, .kind = LOCK_KIND_POSIX},
	 .locking.request = 1},
};

static size_t every_type(struct command *out)
{
	memcpy(out, one_of_each, sizeof(one_of_each));
	return sizeof(one_of_each) / sizeof(one_of_each[0]);
}

static struct writer encoded(struct command c)
{
	struct writer w = {0};
	c.id = (struct command_id){1, 2, 30, 20};
	c.time_ns = 99;
	c.uid = 10;
	c.gid = 20;
	command_encode(&w, &c);
	return w;
}

/* Decodes the first `size` bytes. */
static int decode(const struct writer *w, size_t size, struct command *out)
{
	uint8_t *exact = malloc(size ? size : 1); /* A sanitizer sees any read past the end. */
	assert_non_null(exact);
	memcpy(exact, w->data, size);
	struct command got = {0};
	int err = command_decode((struct span){exact, size}, &got);
	free(exact);
	if (err == 0)
		*out = got;
	return err;
}

static void every_command_type_survives_encoding_and_decoding(void **state)
{
	struct command all[48];
	size_t count = every_type(all);
	(void)state;
	for (size_t i = 0; i < count; i++) {
		struct writer w = encoded(all[i]);
		struct command c;
		assert_int_equal(command_decode((struct span){w.data, w.size}, &c), 0);
		assert_int_equal(c.type, all[i].type);
		assert_int_equal(c.id.sequence, 30);
		assert_int_equal(c.id.low_water, 20);
		assert_int_equal(c.time_ns, 99);
		assert_int_equal(c.uid, 10);
		assert_int_equal(c.gid, 20);
		assert_same(c.key, all[i].key);
		assert_same(c.key2, all[i].key2);
		assert_int_equal(c.checks.fence, all[i].checks.fence);
		assert_int_equal(c.checks.conditional, all[i].checks.conditional);
		assert_int_equal(c.checks.since, all[i].checks.since);
		assert_same(c.value, all[i].value);
		assert_same(c.client.root, all[i].client.root);
		assert_same(c.client.name, all[i].client.name);
		assert_int_equal(c.client.token_revision, all[i].client.token_revision);
		assert_int_equal(c.ino, all[i].ino);
		assert_int_equal(c.dir_ino, all[i].dir_ino);
		assert_int_equal(c.dir2_ino, all[i].dir2_ino);
		assert_int_equal(c.write.base, all[i].write.base);
		assert_int_equal(c.write.base_size, all[i].write.base_size);
		assert_int_equal(c.write.changed_ns, all[i].write.changed_ns);
		assert_int_equal(c.clock_ns, all[i].clock_ns);
		assert_int_equal(c.create.umask, all[i].create.umask);
		assert_int_equal(c.mode, all[i].mode);
		assert_int_equal(c.create.rdev, all[i].create.rdev);
		assert_int_equal(c.set.mask, all[i].set.mask);
		assert_int_equal(c.set.uid, all[i].set.uid);
		assert_int_equal(c.set.size, all[i].set.size);
		assert_int_equal(c.set.atime_ns, all[i].set.atime_ns);
		assert_int_equal(c.set.mtime_ns, all[i].set.mtime_ns);
		assert_int_equal(c.rename.flags, all[i].rename.flags);
		assert_int_equal(c.xattr.flags, all[i].xattr.flags);
		if (all[i].format != 0)
			assert_int_equal(c.format, all[i].format);
		assert_int_equal(c.delete.recursive, all[i].delete.recursive);
		assert_int_equal(c.write.flags, all[i].write.flags);
		assert_int_equal(c.write.extend_to, all[i].write.extend_to);
		assert_int_equal(c.stage.id, all[i].stage.id);
		assert_int_equal(c.stage.chunk, all[i].stage.chunk);
		assert_int_equal(c.reserve.id, all[i].reserve.id);
		assert_memory_equal(&c.checks.budget, &all[i].checks.budget,
				    sizeof(c.checks.budget));
		assert_int_equal(c.write.ranges_count, all[i].write.ranges_count);
		for (uint32_t r = 0; r < c.write.ranges_count; r++) {
			assert_int_equal(c.write.ranges[r].offset, all[i].write.ranges[r].offset);
			assert_same(c.write.ranges[r].data, all[i].write.ranges[r].data);
		}
		command_done(&c);
		writer_free(&w);
	}
}

static void truncated_or_padded_command_is_refused(void **state)
{
	struct command all[48];
	size_t count = every_type(all);
	(void)state;
	for (size_t i = 0; i < count; i++) {
		struct writer w = encoded(all[i]);
		struct command c;
		for (size_t size = 0; size < w.size; size++)
			assert_int_equal(decode(&w, size, &c), -EBADMSG);
		writer_u8(&w, 0);
		assert_int_equal(decode(&w, w.size, &c), -EBADMSG);
		writer_free(&w);
	}
}

/* Each byte is replaced by 20 random values in turn. Whatever is accepted must be plausible. */
static void decoding_a_corrupt_command_stays_within_bounds(void **state)
{
	struct command all[48];
	size_t count = every_type(all);
	uint32_t random = 1;
	(void)state;
	for (size_t i = 0; i < count; i++) {
		struct writer w = encoded(all[i]);
		for (size_t at = 0; at < 20 * w.size; at++) {
			struct command c;
			uint8_t *byte = &w.data[at % w.size];
			uint8_t before = *byte;
			random = random * 1664525u + 1013904223u;
			*byte = (uint8_t)(random >> 24);
			if (decode(&w, w.size, &c) == 0) {
				assert_in_range(c.type, 1, COMMAND_LEASED_FILE);
				assert_true(c.key.size <= MVCC_KEY_MAX);
				command_done(&c);
			}
			*byte = before;
		}
		writer_free(&w);
	}
}

static void identity_and_time_are_stamped_in_place(void **state)
{
	(void)state;
	struct writer w = encoded((struct command){.type = COMMAND_MKDIR, .key = text("d")});
	const struct command_id id = {UINT64_MAX, 2, 300, 4};
	struct command_id peeked;
	struct command c;
	command_stamp_id(w.data, &id);
	command_stamp_time(w.data, /*time_ns=*/1234567890123);
	assert_int_equal(command_peek_id((struct span){w.data, w.size}, &peeked), 0);
	assert_memory_equal(&peeked, &id, sizeof(id));
	assert_int_equal(command_decode((struct span){w.data, w.size}, &c), 0);
	assert_memory_equal(&c.id, &id, sizeof(id));
	assert_int_equal(c.time_ns, 1234567890123);
	assert_same(c.key, text("d"));
	/* These 20 bytes end within the id. */
	assert_int_equal(command_peek_id((struct span){w.data, 20}, &peeked), -EBADMSG);
	writer_free(&w);
}

static void negative_or_maximal_command_time_is_refused(void **state)
{
	(void)state;
	struct writer w = encoded((struct command){.type = COMMAND_MKDIR, .key = text("d")});
	struct command c;
	command_stamp_time(w.data, INT64_MAX);
	assert_int_equal(decode(&w, w.size, &c), -EBADMSG);
	command_stamp_time(w.data, -1);
	assert_int_equal(decode(&w, w.size, &c), -EBADMSG);
	writer_free(&w);
}

/* A segment may have 255 bytes, and a key MVCC_KEY_MAX. */
static void keys_are_relative_paths_without_empty_or_dot_segments(void **state)
{
	static const char *const good[] = {"a", "a/b", "..a", "a.", "a/...", "@", "a b", "a\xff"};
	static const char *const bad[] = {"",   "/",   "/a",   "a/",   "a//b",  ".",
					  "..", "a/.", "a/..", "../a", "a/./b", "a/../b"};
	char longest[MVCC_KEY_MAX + 1];
	(void)state;
	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++)
		assert_true(command_key_valid(text(good[i])));
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_false(command_key_valid(text(bad[i])));
	assert_false(command_key_valid((struct span){"a\0b", 3}));
	memset(longest, 'x', sizeof(longest));
	assert_true(command_key_valid((struct span){longest, 255}));
	assert_false(command_key_valid((struct span){longest, 256}));
	for (size_t i = 200; i < sizeof(longest); i += 200)
		longest[i] = '/';
	assert_true(command_key_valid((struct span){longest, MVCC_KEY_MAX}));
	assert_false(command_key_valid((struct span){longest, MVCC_KEY_MAX + 1}));
}

/* Encodes a command, and returns the error of decoding it. */
static int decode_of(struct command c)
{
	struct writer w = encoded(c);
	struct command got;
	int err = decode(&w, w.size, &got);
	if (err == 0)
		command_done(&got);
	writer_free(&w);
	return err;
}

/* An empty key names the root. A STAGE has no key, and a write by inode number needs none. */
static void only_attribute_commands_may_target_the_root(void **state)
{
	(void)state;
	for (uint8_t type = COMMAND_WRITE; type <= COMMAND_RESERVE; type++) {
		if (type == RETIRED_TYPE)
			continue;
		bool allowed = type == COMMAND_SETATTR || type == COMMAND_SETXATTR ||
			       type == COMMAND_REMOVEXATTR || type == COMMAND_STAGE;
		assert_int_equal(decode_of((struct command){.type = type, .key2 = text("x")}),
				 allowed ? 0 : -EBADMSG);
	}
	assert_int_equal(decode_of((struct command){.type = COMMAND_WRITE, .ino = 5}), 0);
}

/* The cases are: a bad target; an empty symlink; links without an inode or a key; a NUL in a name;
 * an unknown attribute; a flag of PUT on a write; an offset that overflows; flags that a PUT or its
 * value excludes; a reservation with both a key and an id; and keys that are invalid despite a
 * directory's inode number. */
static void invalid_fields_are_refused(void **state)
{
	const struct command_range wraps = {UINT64_MAX - 1, {"abc", 3}};
	(void)state;
	assert_int_equal(decode_of((struct command){
				 .type = COMMAND_RENAME, .key = text("a"), .key2 = text("../b")}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){
				 .type = COMMAND_SYMLINK, .key = text("a"), .key2 = text("")}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){.type = COMMAND_LINK, .key = text("a")}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){.type = COMMAND_LINK, .ino = 5}), -EBADMSG);
	assert_int_equal(decode_of((struct command){.type = COMMAND_SETXATTR, .key2 = {"a\0b", 3}}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){.type = COMMAND_SETATTR, .set.mask = 256}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){
				 .type = COMMAND_WRITE, .key = text("a"), .write.flags = 16}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){.type = COMMAND_WRITE,
						    .key = text("a"),
						    .write.ranges = &wraps,
						    .write.ranges_count = 1}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){.type = COMMAND_PUT,
						    .key = text("a"),
						    .write.flags = WRITE_APPEND}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){.type = COMMAND_PUT,
						    .key = text("a"),
						    .write.flags = WRITE_STAGED,
						    .value = text("x")}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){
				 .type = COMMAND_RESERVE, .key = text("a"), .reserve.id = 1}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){
				 .type = COMMAND_SETXATTR, .key2 = text("/"), .dir2_ino = 1}),
			 -EBADMSG);
	assert_int_equal(decode_of((struct command){
				 .type = COMMAND_DELETE, .key = text("a/"), .dir_ino = 1}),
			 -EBADMSG);
}

static void the_retired_type_is_refused(void **state)
{
	struct writer w = encoded((struct command){.type = COMMAND_KV});
	struct command c;
	(void)state;
	assert_int_equal(decode(&w, w.size, &c), 0);
	command_done(&c);
	w.data[1] = RETIRED_TYPE;
	assert_int_equal(decode(&w, w.size, &c), -EBADMSG);
	writer_free(&w);
}

/* Such commands get another error than malformed ones. Older members apply them, so they must not
 * be skipped. */
static void commands_of_removed_kinds_are_not_malformed(void **state)
{
	struct command c = {.type = COMMAND_WRITE, .ino = 5, .set.mask = SET_MODE};
	(void)state;
	assert_int_equal(decode_of(c), 0);
	struct writer w = encoded(c);
	w.data[w.size - 24] = 5; /* The chmod depends on the permissions of inode 5. */
	assert_int_equal(decode(&w, w.size, &c), -EPROTONOSUPPORT);
	w.data[w.size - 24] = 0;
	w.data[1] = 17; /* The command is a transaction of tallyctl. */
	assert_int_equal(decode(&w, w.size, &c), -EPROTONOSUPPORT);
	writer_free(&w);
}

static void formats_up_to_8_are_in_the_mask_and_later_ones_in_the_first_byte(void **state)
{
	/* The first byte, and the upper byte of the mask, whose lowest bit announces the checks. */
	static const struct {
		uint8_t format, first_byte, mask;
	} headers[] = {{5, 1, 0x41}, {6, 1, 0x61}, {7, 1, 0x69},
		       {8, 1, 0x6d}, {9, 9, 0x01}, {10, 10, 0x01}};
	(void)state;
	for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
		const uint32_t format = headers[i].format;
		const bool known = format <= MVCC_FORMAT_LATEST;
		struct writer w = encoded((struct command){.type = COMMAND_KV, .format = format});
		struct command c = {0};
		assert_int_equal(w.data[0], headers[i].first_byte);
		assert_int_equal(w.data[3], headers[i].mask);
		assert_int_equal(decode(&w, w.size, &c), known ? 0 : -EBADMSG);
		assert_int_equal(c.format, known ? format : 0);
		command_done(&c);
		writer_free(&w);
	}
}

#define ID_TIME_AND_USER                                                                           \
	"\1\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\3\0\0\0\0\0\0\0\3\0\0\0\0\0\0\0"                         \
	"\7\0\0\0\0\0\0\0\4\0\0\0\5\0\0\0"

/* Version 0.6.0 issues these two commands without checks, in a cluster of any format. A withdrawal
 * is the no-op that a node sends in place of an expired command. */
static void a_chunk_and_a_withdrawal_keep_their_bytes(void **state)
{
	static const char chunk[] =
		"\x01\x0b\0\0" ID_TIME_AND_USER "\4\0\0\0\0\0\0\0\2\0\0\0\1\0\0\0x";
	static const char withdrawal[] =
		"\x01\x0f\0\0" ID_TIME_AND_USER "\0\0\0\0\xff\xff\xff\xff\xff\xff\xff\xff";
	const struct span entries[] = {{chunk, sizeof(chunk) - 1},
				       {withdrawal, sizeof(withdrawal) - 1}};
	(void)state;
	for (size_t i = 0; i < 2; i++) {
		struct command c;
		struct writer w = {0};
		assert_int_equal(command_decode(entries[i], &c), 0);
		assert_true(c.bare);
		command_encode(&w, &c);
		assert_same((struct span){w.data, w.size}, entries[i]);
		writer_free(&w);
	}
}

static int join(void *ctx, struct span name, struct span value)
{
	struct writer *w = ctx;
	writer_raw(w, name.data, name.size);
	writer_u8(w, '=');
	writer_raw(w, value.data, value.size);
	writer_u8(w, ' ');
	return 0;
}

static void assert_xattrs(const struct writer *x, const char *expected)
{
	struct writer all = {0};
	assert_int_equal(xattrs_each((struct span){x->data, x->size}, join, &all), 0);
	assert_same((struct span){all.data, all.size}, text(expected));
	writer_free(&all);
}

static void set(struct writer *x, const char *name, const char *value)
{
	struct writer next = {0};
	assert_int_equal(
		xattrs_set((struct span){x->data, x->size}, text(name), text(value), 0, &next), 0);
	writer_free(x);
	*x = next;
}

static void xattrs_are_sorted_by_name(void **state)
{
	struct writer x = {0};
	struct writer without = {0};
	struct span value;
	(void)state;
	set(&x, "user.m", "1");
	set(&x, "user.z", "2");
	set(&x, "user.a", "3");
	set(&x, "user.ma", "4");
	assert_xattrs(&x, "user.a=3 user.m=1 user.ma=4 user.z=2 ");
	set(&x, "user.m", "longer");
	assert_xattrs(&x, "user.a=3 user.m=longer user.ma=4 user.z=2 ");
	assert_int_equal(xattrs_find((struct span){x.data, x.size}, text("user.ma"), &value), 0);
	assert_same(value, text("4"));
	assert_int_equal(xattrs_find((struct span){x.data, x.size}, text("user.b"), &value),
			 -ENODATA);
	assert_int_equal(xattrs_remove((struct span){x.data, x.size}, text("user.b"), &without),
			 -ENODATA);
	assert_int_equal(xattrs_remove((struct span){x.data, x.size}, text("user.z"), &without), 0);
	assert_xattrs(&without, "user.a=3 user.m=longer user.ma=4 ");
	assert_int_equal(xattrs_each((struct span){x.data, x.size - 1}, join, &without), -EBADMSG);
	writer_free(&without);
	writer_free(&x);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(formats_up_to_8_are_in_the_mask_and_later_ones_in_the_first_byte),
		cmocka_unit_test(every_command_type_survives_encoding_and_decoding),
		cmocka_unit_test(truncated_or_padded_command_is_refused),
		cmocka_unit_test(decoding_a_corrupt_command_stays_within_bounds),
		cmocka_unit_test(identity_and_time_are_stamped_in_place),
		cmocka_unit_test(negative_or_maximal_command_time_is_refused),
		cmocka_unit_test(keys_are_relative_paths_without_empty_or_dot_segments),
		cmocka_unit_test(only_attribute_commands_may_target_the_root),
		cmocka_unit_test(invalid_fields_are_refused),
		cmocka_unit_test(the_retired_type_is_refused),
		cmocka_unit_test(commands_of_removed_kinds_are_not_malformed),
		cmocka_unit_test(a_chunk_and_a_withdrawal_keep_their_bytes),
		cmocka_unit_test(xattrs_are_sorted_by_name),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
