/* Tests the rules of access control lists with tables of cases. An ACL is written as a list of
 * entries: u:: is the owner, and u:7: is user 7. The other entries are g::, g:7:, m:: and o::.
 *
 * The digit after each entry is its permissions, as in a mode. "m::" is the mask, which limits the
 * named entries and the group, and is shown as the group bits of the mode.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * put_file also creates missing directories. last_outcome has the result of the last command. */
#include "store/command/acl.h"
#include "tests/unit/fixtures/apply_store.h"

#include <linux/posix_acl.h>

#define ACL_TEXT_SIZE 256

static uint16_t tag_of(char kind, bool named)
{
	if (kind == 'u')
		return named ? ACL_USER : ACL_USER_OBJ;
	if (kind == 'g')
		return named ? ACL_GROUP : ACL_GROUP_OBJ;
	return kind == 'm' ? ACL_MASK : ACL_OTHER;
}

/* Encodes an ACL such as "u::6 u:7:4 g::4 m::6 o::0" in the format that the kernel passes. */
static void encode(const char *acl, struct writer *w)
{
	writer_clear(w);
	writer_u32(w, 2); /* The version of the format. */
	while (*acl) {
		char kind = *acl;
		bool named = acl[2] != ':';
		char *at = (char *)acl + 2;
		uint32_t id = named ? (uint32_t)strtoul(at, &at, 10) : UINT32_MAX;
		writer_u16(w, tag_of(kind, named));
		writer_u16(w, (uint16_t)(at[1] - '0'));
		writer_u32(w, id);
		acl = at + 2 + (at[2] == ' ');
	}
}

static const char *decode(struct span acl, char text_out[ACL_TEXT_SIZE])
{
	struct reader r = reader_over(acl.data, acl.size);
	size_t size = 0;

	assert_int_equal(reader_u32(&r), 2);
	while (reader_left(&r) > 0) {
		unsigned tag = reader_u16(&r), permissions = reader_u16(&r);
		uint32_t id = reader_u32(&r);
		const char kind = tag & (ACL_USER | ACL_USER_OBJ)     ? 'u'
				  : tag & (ACL_GROUP | ACL_GROUP_OBJ) ? 'g'
				  : tag == ACL_MASK                   ? 'm'
								      : 'o';
		char name[16] = "";
		if (tag & (ACL_USER | ACL_GROUP))
			snprintf(name, sizeof(name), "%u", id);
		size += (size_t)snprintf(text_out + size, ACL_TEXT_SIZE - size, "%s%c:%s:%u",
					 size ? " " : "", kind, name, permissions);
	}
	return text_out;
}

/* Asserts that the xattrs hold the expected ACL, or no ACL if `expected` is NULL. */
static void assert_acl(struct span xattrs, const char *name, const char *expected)
{
	char got[ACL_TEXT_SIZE];
	struct span acl;

	if (!expected)
		assert_int_equal(xattrs_find(xattrs, text(name), &acl), -ENODATA);
	else if (xattrs_find(xattrs, text(name), &acl) != 0)
		fail_msg("there is no %s", name);
	else
		assert_string_equal(decode(acl, got), expected);
}

static struct span bytes_of(const struct writer *w)
{
	return (struct span){w->data, w->size};
}

/* An ACL with only the three basic entries fits into the mode, so none is stored (`kept` is NULL).
 * The set-user-ID bit stays. */
static void an_access_acl_sets_the_mode(void **state)
{
	static const struct {
		const char *acl;
		uint32_t mode;
		const char *kept;
	} cases[] = {
		{"u::6 g::4 o::0", 0640, NULL},
		{"u::7 g::7 o::7", 0777, NULL},
		{"u::6 u:7:6 g::4 m::6 o::0", 0660, "u::6 u:7:6 g::4 m::6 o::0"},
		{"u::6 g::4 g:7:6 m::4 o::4", 0644, "u::6 g::4 g:7:6 m::4 o::4"},
		{"u::7 g::5 m::0 o::1", 0701, "u::7 g::5 m::0 o::1"},
		{"u::0 u:7:7 u:8:0 g::0 g:7:1 g:8:2 m::7 o::0", 0070,
		 "u::0 u:7:7 u:8:0 g::0 g:7:1 g:8:2 m::7 o::0"},
	};
	struct writer acl = {0}, out = {0};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		uint32_t mode = S_IFREG | 04321;
		encode(cases[i].acl, &acl);
		writer_clear(&out);
		assert_int_equal(acl_set(/*xattrs=*/(struct span){0}, text(ACL_ACCESS),
					 bytes_of(&acl), &mode, &out),
				 0);
		assert_int_equal(mode, S_IFREG | 04000 | cases[i].mode);
		assert_acl(bytes_of(&out), ACL_ACCESS, cases[i].kept);
	}
	writer_free(&acl);
	writer_free(&out);
}

/* The cases lack or repeat an entry, have entries out of order, name a user or group without a
 * mask, or have a bad number. */
static void an_acl_that_is_not_valid_is_refused(void **state)
{
	static const char *const cases[] = {
		"",
		"u::6",
		"u::6 g::4",
		"g::4 o::0",
		"u::6 o::0 g::4",
		"g::4 u::6 o::0",
		"u::6 u::6 g::4 o::0",
		"u::6 g::4 g::4 o::0",
		"u::6 g::4 o::0 o::0",
		"u::6 g::4 m::4 m::4 o::0",
		"u::6 g::4 o::0 m::4",
		"u::6 m::4 g::4 o::0",
		"u::6 u:7:6 g::4 o::0",
		"u::6 g::4 g:7:6 o::0",
		"u::6 g::4 u:7:6 m::6 o::0",
		"u:7:6 u::6 g::4 m::6 o::0",
		"u::6 g:7:6 g::4 m::6 o::0",
		"u::8 g::4 o::0",
		"u::6 u:4294967295:6 g::4 m::6 o::0",
	};
	struct writer acl = {0}, out = {0};
	uint32_t mode = S_IFDIR | 0750;

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		encode(cases[i], &acl);
		if (acl_set(/*xattrs=*/(struct span){0}, text(ACL_ACCESS), bytes_of(&acl), &mode,
			    &out) != -EINVAL)
			fail_msg("\"%s\" was taken", cases[i]);
		assert_int_equal(acl_set(/*xattrs=*/(struct span){0}, text(ACL_DEFAULT),
					 bytes_of(&acl), &mode, &out),
				 -EINVAL);
	}
	encode("u::6 g::4 o::0", &acl);
	for (size_t size = 0; size < acl.size; size++)
		assert_int_equal(acl_set(/*xattrs=*/(struct span){0}, text(ACL_ACCESS),
					 (struct span){acl.data, size}, &mode, &out),
				 -EINVAL);
	/* Only version 2 of the format exists. */
	acl.data[0] = 3;
	assert_int_equal(
		acl_set(/*xattrs=*/(struct span){0}, text(ACL_ACCESS), bytes_of(&acl), &mode, &out),
		-EINVAL);
	acl.data[0] = 2;
	acl.data[5] = 1; /* This tag does not exist. */
	assert_int_equal(
		acl_set(/*xattrs=*/(struct span){0}, text(ACL_ACCESS), bytes_of(&acl), &mode, &out),
		-EINVAL);
	assert_int_equal(mode, S_IFDIR | 0750);
	assert_int_equal(out.size, 0);
	writer_free(&acl);
}

/* The kernel reads an ACL into 4096 bytes. That fits the 4 mandatory entries and 507 named ones. */
static void acl_set_accepts_507_named_entries_but_not_508(void **state)
{
	struct writer acl = {0}, out = {0};
	uint32_t mode = S_IFREG | 0640;

	(void)state;
	for (uint32_t names = 507; names <= 508; names++) {
		const uint16_t last[] = {ACL_GROUP_OBJ, ACL_MASK, ACL_OTHER};
		writer_clear(&acl);
		writer_u32(&acl, 2);
		for (uint32_t i = 0; i < names + 4; i++) {
			writer_u16(&acl, i == 0       ? ACL_USER_OBJ
					 : i <= names ? ACL_USER
						      : last[i - names - 1]);
			writer_u16(&acl, 4);
			writer_u32(&acl, i);
		}
		assert_int_equal(acl_set(/*xattrs=*/(struct span){0}, text(ACL_ACCESS),
					 bytes_of(&acl), &mode, &out),
				 names == 507 ? 0 : -ENOSPC);
	}
	writer_free(&acl);
	writer_free(&out);
}

static void default_acl_needs_a_directory_and_symlinks_have_no_acl(void **state)
{
	static const struct {
		uint32_t type;
		const char *name;
		int error;
	} cases[] = {
		{S_IFREG, ACL_ACCESS, 0},           {S_IFREG, ACL_DEFAULT, -EACCES},
		{S_IFDIR, ACL_ACCESS, 0},           {S_IFDIR, ACL_DEFAULT, 0},
		{S_IFIFO, ACL_ACCESS, 0},           {S_IFIFO, ACL_DEFAULT, -EACCES},
		{S_IFLNK, ACL_ACCESS, -EOPNOTSUPP}, {S_IFLNK, ACL_DEFAULT, -EOPNOTSUPP},
	};
	struct writer acl = {0};

	(void)state;
	encode("u::6 g::4 m::4 o::0", &acl);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct writer out = {0};
		uint32_t mode = cases[i].type | 0777;
		assert_int_equal(acl_set(/*xattrs=*/(struct span){0}, text(cases[i].name),
					 bytes_of(&acl), &mode, &out),
				 cases[i].error);
		writer_free(&out);
	}
	writer_free(&acl);
}

/* The group bits go to the mask entry. Other xattrs stay, and a default ACL alone needs no
 * update. */
static void chmod_updates_the_access_acl(void **state)
{
	static const struct {
		const char *before;
		uint32_t mode;
		const char *after;
	} cases[] = {
		{"u::6 u:7:6 g::4 m::6 o::0", 0640, "u::6 u:7:6 g::4 m::4 o::0"},
		{"u::6 u:7:6 g::4 m::6 o::0", 0000, "u::0 u:7:6 g::4 m::0 o::0"},
		{"u::0 u:7:6 g::0 m::0 o::0", 0777, "u::7 u:7:6 g::0 m::7 o::7"},
		{"u::6 g::4 m::6 o::0", 0755, "u::7 g::4 m::5 o::5"},
	};
	struct writer acl = {0}, xattrs = {0}, out = {0};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		encode(cases[i].before, &acl);
		writer_clear(&xattrs);
		writer_clear(&out);
		xattrs_add(&xattrs, text(ACL_ACCESS), bytes_of(&acl));
		xattrs_add(&xattrs, text("user.a"), text("value"));
		assert_true(acl_chmod(bytes_of(&xattrs), S_IFREG | cases[i].mode, &out));
		assert_acl(bytes_of(&out), ACL_ACCESS, cases[i].after);
		assert_int_equal(out.size, xattrs.size);
	}
	writer_clear(&xattrs);
	writer_clear(&out);
	xattrs_add(&xattrs, text(ACL_DEFAULT), bytes_of(&acl));
	assert_false(acl_chmod(bytes_of(&xattrs), 0700, &out));
	writer_free(&acl);
	writer_free(&xattrs);
	writer_free(&out);
}

/* `asked` and `made` are modes, and `access` is the new file's ACL. The directory's own access ACL
 * is never inherited. */
static void new_file_inherits_the_default_acl_or_else_uses_the_umask(void **state)
{
	static const struct {
		const char *dir; /* The default ACL of the directory. */
		uint32_t asked;
		uint32_t made;
		const char *access;
	} cases[] = {
		{NULL, S_IFREG | 0666, S_IFREG | 0640, NULL},
		{NULL, S_IFDIR | 01777, S_IFDIR | 01750, NULL},
		{"u::7 g::5 o::0", S_IFREG | 0666, S_IFREG | 0640, NULL},
		{"u::7 g::7 o::7", S_IFREG | 0666, S_IFREG | 0666, NULL},
		{"u::7 g::7 o::7", S_IFDIR | 0777, S_IFDIR | 0777, NULL},
		{"u::7 u:7:7 g::5 m::7 o::0", S_IFREG | 0666, S_IFREG | 0660,
		 "u::6 u:7:7 g::5 m::6 o::0"},
		{"u::7 u:7:7 g::5 m::7 o::0", S_IFREG | 0600, S_IFREG | 0600,
		 "u::6 u:7:7 g::5 m::0 o::0"},
		{"u::7 u:7:7 g::5 m::7 o::0", S_IFIFO | 0644, S_IFIFO | 0640,
		 "u::6 u:7:7 g::5 m::4 o::0"},
		{"u::7 u:7:7 g::5 m::7 o::0", S_IFDIR | 0777, S_IFDIR | 0770,
		 "u::7 u:7:7 g::5 m::7 o::0"},
		{"u::7 u:7:7 g::5 m::7 o::0", S_IFLNK | 0777, S_IFLNK | 0777, NULL},
	};
	struct writer acl = {0}, dir = {0};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct writer out = {0};
		uint32_t mode = cases[i].asked;
		writer_clear(&dir);
		encode("u::7 u:9:7 g::7 m::7 o::7", &acl);
		xattrs_add(&dir, text(ACL_ACCESS), bytes_of(&acl));
		if (cases[i].dir) {
			encode(cases[i].dir, &acl);
			xattrs_add(&dir, text(ACL_DEFAULT), bytes_of(&acl));
		}
		acl_inherit(bytes_of(&dir), /*umask=*/027, &mode, &out);
		assert_int_equal(mode, cases[i].made);
		assert_acl(bytes_of(&out), ACL_ACCESS, cases[i].access);
		assert_acl(bytes_of(&out), ACL_DEFAULT, S_ISDIR(mode) ? cases[i].dir : NULL);
		writer_free(&out);
	}
	writer_free(&acl);
	writer_free(&dir);
}

/* --- ACLs in commands --- */

static int set_acl(struct world *w, const char *key, const char *name, const char *acl,
		   uint32_t flags)
{
	struct writer bytes = {0};

	encode(acl, &bytes);
	int error = APPLY(w, .type = COMMAND_SETXATTR, .key = text(key), .key2 = text(name),
			  .value = bytes_of(&bytes), .xattr.flags = flags);
	writer_free(&bytes);
	return error;
}

/* `access` is the expected access ACL, or NULL for none. */
static void assert_mode_and_acl(struct world *w, const char *key, uint32_t mode, const char *access)
{
	struct record r = {0};

	assert_int_equal(mvcc_get(w->m, text(key), LATEST_REVISION, &r), 0);
	assert_int_equal(r.mode & 07777, mode);
	assert_acl(r.xattrs, ACL_ACCESS, access);
	record_done(&r);
}

static void mode_and_acl_stay_in_sync_on_all_hard_links(void **state)
{
	struct world *w = *state;

	put_file(w, "f", "content");
	APPLY(w, .type = COMMAND_LINK, .ino = record_of(w, "f").ino, .key = text("g"));
	assert_int_equal(set_acl(w, "f", ACL_ACCESS, "u::6 u:7:6 g::4 m::6 o::0", NO_FLAGS), 0);
	assert_int_equal(w->last_outcome.result.attr.mode, S_IFREG | 0660);
	assert_mode_and_acl(w, "f", 0660, "u::6 u:7:6 g::4 m::6 o::0");
	assert_mode_and_acl(w, "g", 0660, "u::6 u:7:6 g::4 m::6 o::0");
	APPLY(w, .type = COMMAND_SETATTR, .key = text("g"), .set.mask = SET_MODE, .mode = 04604);
	assert_mode_and_acl(w, "f", 04604, "u::6 u:7:6 g::4 m::0 o::4");
	assert_int_equal(set_acl(w, "f", ACL_ACCESS, "u::6 g::4 o::0", NO_FLAGS), 0);
	assert_mode_and_acl(w, "f", 04640, NULL);
	assert_content(w, "f", "content");
}

/* Removing an ACL that does exist leaves the mode as that ACL has set it. */
static void removing_a_missing_acl_succeeds_without_a_revision(void **state)
{
	struct world *w = *state;

	put_file(w, "f", "content");
	uint64_t revision = mvcc_revision(w->m);
	assert_int_equal(
		APPLY(w, .type = COMMAND_REMOVEXATTR, .key = text("f"), .key2 = text(ACL_ACCESS)),
		0);
	assert_int_equal(mvcc_revision(w->m), revision);
	assert_int_equal(set_acl(w, "f", ACL_ACCESS, "u::6 u:7:6 g::4 m::6 o::0", NO_FLAGS), 0);
	assert_int_equal(
		APPLY(w, .type = COMMAND_REMOVEXATTR, .key = text("f"), .key2 = text(ACL_ACCESS)),
		0);
	assert_mode_and_acl(w, "f", 0660, NULL);
}

static void setting_an_acl_from_outside_the_group_clears_setgid(void **state)
{
	struct world *w = *state;

	APPLY(w, .type = COMMAND_MKDIR, .key = text("d"), .mode = 02775);
	assert_int_equal(set_acl(w, "d", ACL_ACCESS, "u::7 g::7 m::7 o::0", NO_FLAGS), 0);
	assert_mode_and_acl(w, "d", 02770, "u::7 g::7 m::7 o::0");
	assert_int_equal(set_acl(w, "d", ACL_ACCESS, "u::7 g::7 m::7 o::0", COMMAND_XATTR_OUTSIDER),
			 0);
	assert_mode_and_acl(w, "d", 0770, "u::7 g::7 m::7 o::0");
}

/* The umask is ignored below "d", which has a default ACL, but applies to "plain". A symlink never
 * gets an ACL. */
static void every_create_command_applies_the_default_acl(void **state)
{
	static const char *const all = "u::7 u:7:7 g::5 m::7 o::0";
	struct world *w = *state;

	make_dir(w, "d");
	assert_int_equal(set_acl(w, "d", ACL_DEFAULT, all, NO_FLAGS), 0);
	assert_mode_and_acl(w, "d", 0755, NULL);
	APPLY(w, .type = COMMAND_MKDIR, .key = text("d/dir"), .mode = 0777, .create.umask = 077);
	assert_mode_and_acl(w, "d/dir", 0770, all);
	APPLY(w, .type = COMMAND_MKNOD, .key = text("d/fifo"), .mode = S_IFIFO | 0666,
	      .create.umask = 077);
	assert_mode_and_acl(w, "d/fifo", 0660, "u::6 u:7:7 g::5 m::6 o::0");
	APPLY(w, .type = COMMAND_WRITE, .key = text("d/file"), .mode = 0644,
	      .write.flags = WRITE_CREATE);
	assert_mode_and_acl(w, "d/file", 0640, "u::6 u:7:7 g::5 m::4 o::0");
	APPLY(w, .type = COMMAND_WRITE, .key = text("d/set"), .mode = 0666,
	      .write.flags = WRITE_CREATE, .set.mask = SET_MODE);
	assert_mode_and_acl(w, "d/set", 0666, "u::6 u:7:7 g::5 m::6 o::6");
	put_file(w, "d/below/these/put", "x");
	assert_mode_and_acl(w, "d/below/these", 0770, all);
	assert_mode_and_acl(w, "d/below/these/put", 0660, "u::6 u:7:7 g::5 m::6 o::0");
	APPLY(w, .type = COMMAND_SYMLINK, .key = text("d/link"), .key2 = text("f"));
	assert_mode_and_acl(w, "d/link", 0777, NULL);
	APPLY(w, .type = COMMAND_MKDIR, .key = text("plain"), .mode = 0777, .create.umask = 027);
	assert_mode_and_acl(w, "plain", 0750, NULL);
	put_file(w, "plain/dir/put", "x");
	assert_mode_and_acl(w, "plain/dir", 0755, NULL);
	assert_mode_and_acl(w, "plain/dir/put", 0644, NULL);
}

/* The user `uid` is in groups 70 and 71. The file belongs to user 1 and to the group `gid`. `may`
 * has the expected permissions: 4 to read, 2 to write and 1 to execute. */
static void acl_permits_follows_the_kernels_rules(void **state)
{
	static const struct {
		const char *acl; /* NULL if the file has only a mode. */
		uint32_t mode;
		uint32_t uid;
		uint32_t gid;
		unsigned may;
	} rules[] = {
		{NULL, 0640, 1, 10, 6},
		{NULL, 0047, 1, 10, 0}, /* The owner gets only the owner's permissions. */
		{NULL, 0645, 7, 70, 4}, /* A group member does not get the "other" permissions. */
		{NULL, 0645, 7, 10, 5},
		{"u::6 u:7:7 g::0 m::5 o::0", 0650, 7, 10, 5},
		{"u::6 u:7:0 g::4 m::4 o::4", 0644, 7, 70, 0},
		{"u::6 g::4 g:71:1 m::5 o::0", 0650, 7, 10, 1},
		/* Two entries add up here: see below. */
		{"u::6 g::4 g:71:1 m::5 o::7", 0657, 7, 70, 5},
		{"u::6 g::4 g:72:6 m::6 o::1", 0661, 7, 10, 1},
		{"u::6 u:7:7 g::0 m::0 o::4", 0604, 7, 10, 4},
	};
	uint32_t groups[] = {70, 71};
	struct writer w = {0};
	(void)state;
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
		const struct acl_user u = {
			.uid = rules[i].uid, .groups = groups, .groups_count = 2};
		struct acl_guard g = {.uid = 1, .gid = rules[i].gid, .mode = rules[i].mode};
		if (rules[i].acl) {
			encode(rules[i].acl, &w);
			g.acl = (struct span){w.data, w.size};
		}
		for (unsigned want = 1; want <= 4; want *= 2)
			assert_int_equal(acl_permits(&u, &g, want), (rules[i].may & want) != 0);
		assert_true(acl_permits(&u, &g, /*want=*/0));
	}
	/* A single entry must grant all requested permissions. */
	encode(rules[7].acl, &w);
	const struct acl_guard g = {.uid = 1, .gid = 70, .mode = 0657, .acl = {w.data, w.size}};
	assert_false(acl_permits(&(struct acl_user){.uid = 7, .groups = groups, .groups_count = 2},
				 &g, /*want=*/5));
	writer_free(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_access_acl_sets_the_mode),
		cmocka_unit_test(an_acl_that_is_not_valid_is_refused),
		cmocka_unit_test(acl_set_accepts_507_named_entries_but_not_508),
		cmocka_unit_test(default_acl_needs_a_directory_and_symlinks_have_no_acl),
		cmocka_unit_test(chmod_updates_the_access_acl),
		cmocka_unit_test(acl_permits_follows_the_kernels_rules),
		cmocka_unit_test(new_file_inherits_the_default_acl_or_else_uses_the_umask),
		cmocka_unit_test_setup_teardown(mode_and_acl_stay_in_sync_on_all_hard_links, setup,
						teardown),
		cmocka_unit_test_setup_teardown(removing_a_missing_acl_succeeds_without_a_revision,
						setup, teardown),
		cmocka_unit_test_setup_teardown(setting_an_acl_from_outside_the_group_clears_setgid,
						setup, teardown),
		cmocka_unit_test_setup_teardown(every_create_command_applies_the_default_acl, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
