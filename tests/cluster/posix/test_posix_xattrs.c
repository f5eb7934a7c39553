/* Tests user attributes (xattr(7)): values, lists, limits, and the names that users may not set.
 *
 * Each test is a "rule" of posix.h. It runs as root in a new, empty working directory on a single
 * node, with umask 0, first on a linearizable mount and then on a serial one. The expect_ macros
 * record a failure and let the rule continue. posix_make() creates a file of a given type, and
 * posix_stat() is lstat(2). posix_as() switches to a user with a primary and a supplementary
 * group. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ALICE 65534
#define BOB 65533

static bool value_is(const char *name, const char *attribute, const char *value)
{
	char buffer[64];
	ssize_t size = lgetxattr(name, attribute, buffer, sizeof(buffer));

	return size == (ssize_t)strlen(value) && memcmp(buffer, value, (size_t)size) == 0;
}

static void attributes_are_set_read_listed_and_removed(void)
{
	char list[256];

	for (enum posix_type type = 0; type <= DIRECTORY; type++) {
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "f");
		expect_equal(listxattr("f", list, sizeof(list)), 0);
		expect_errno(ENODATA, getxattr("f", "user.a", list, sizeof(list)));
		expect_errno(ENODATA, removexattr("f", "user.a"));
		expect_ok(setxattr("f", "user.a", "one", 3, 0));
		expect_ok(setxattr("f", "user.b", "", 0, 0));
		expect_ok(setxattr("f", "user.with some.dots and \xc3\xa4", "three", 5,
				   XATTR_CREATE));
		expect_true(value_is("f", "user.a", "one"));
		expect_true(value_is("f", "user.b", ""));
		expect_true(value_is("f", "user.with some.dots and \xc3\xa4", "three"));
		expect_ok(setxattr("f", "user.a", "changed", 7, XATTR_REPLACE));
		expect_true(value_is("f", "user.a", "changed"));
		expect_errno(EEXIST, setxattr("f", "user.a", "x", 1, XATTR_CREATE));
		expect_errno(ENODATA, setxattr("f", "user.c", "x", 1, XATTR_REPLACE));
		expect_errno(EINVAL, setxattr("f", "user.a", "x", 1, 77));
		ssize_t size = expect_ok(listxattr("f", list, sizeof(list)));
		const char all[] = "user.a\0user.b\0user.with some.dots and \xc3\xa4";
		expect_equal(size, sizeof(all));
		expect_true(size == sizeof(all) && memcmp(list, all, sizeof(all)) == 0);
		expect_ok(removexattr("f", "user.a"));
		expect_ok(removexattr("f", "user.with some.dots and \xc3\xa4"));
		expect_errno(ENODATA, removexattr("f", "user.a"));
		expect_equal(listxattr("f", list, sizeof(list)), sizeof("user.b"));
		/* The attributes stay with the file through a rename and a rewrite. */
		expect_ok(rename("f", "g"));
		if (type == REGULAR)
			expect_ok(file_write("g", "content"));
		expect_true(value_is("g", "user.b", ""));
		posix_remove(type, "g");
		posix_make(type, "g");
		expect_errno(ENODATA, getxattr("g", "user.b", NULL, 0));
		posix_remove(type, "g");
	}
}

static void xattr_calls_report_the_size_and_refuse_small_buffers(void)
{
	char small[2];

	posix_make(REGULAR, "f");
	expect_ok(setxattr("f", "user.a", "value", 5, 0));
	expect_equal(getxattr("f", "user.a", NULL, 0), 5);
	expect_equal(listxattr("f", NULL, 0), sizeof("user.a"));
	expect_errno(ERANGE, getxattr("f", "user.a", small, sizeof(small)));
	expect_errno(ERANGE, listxattr("f", small, sizeof(small)));
}

/* All attributes of a file, with their names, must fit into 64 KiB, or the call gives ENOSPC. The
 * kernel itself refuses a value over 64 KiB, and a name over 255 bytes. */
static void xattr_names_and_values_have_size_limits(void)
{
	static const size_t sizes[] = {100, 4000, 4096, 10000, 65000};
	char *value = malloc(70000), *back = malloc(70000), name[300];

	posix_make(REGULAR, "f");
	for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
		memset(value, 'a' + (int)i, sizes[i]);
		expect_ok(setxattr("f", "user.large", value, sizes[i], 0));
		expect_equal(getxattr("f", "user.large", back, 70000), sizes[i]);
		expect_true(memcmp(value, back, sizes[i]) == 0);
	}
	expect_errno(ENOSPC, setxattr("f", "user.more", value, 65000, 0));
	expect_errno(ENOSPC, setxattr("f", "user.large", value, 65536, 0));
	expect_errno(E2BIG, setxattr("f", "user.large", value, 65537, 0));
	expect_equal(getxattr("f", "user.large", NULL, 0), 65000);
	expect_errno(ENODATA, getxattr("f", "user.more", NULL, 0));
	memset(name, 'n', sizeof(name));
	memcpy(name, "user.", 5);
	name[255] = '\0';
	expect_ok(removexattr("f", "user.large"));
	expect_ok(setxattr("f", name, "x", 1, 0));
	expect_true(value_is("f", name, "x"));
	name[255] = 'n';
	name[256] = '\0';
	expect_errno(ERANGE, setxattr("f", name, "x", 1, 0));
	expect_errno(ERANGE, setxattr("f", "", "x", 1, 0));
	for (int i = 0; i < 200; i++)
		expect_ok(setxattr("f", path("user.%d", i), "value", 5, 0));
	for (int i = 0; i < 200; i++)
		expect_true(value_is("f", path("user.%d", i), "value"));
	free(value);
	free(back);
}

static void only_files_and_directories_have_user_attributes(void)
{
	for (enum posix_type type = FIFO; type < POSIX_TYPES; type++) {
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "f");
		expect_errno(EPERM, lsetxattr("f", "user.a", "x", 1, 0));
		expect_errno(ENODATA, lgetxattr("f", "user.a", NULL, 0));
		expect_errno(EPERM, lremovexattr("f", "user.a"));
		expect_equal(llistxattr("f", NULL, 0), 0);
		posix_remove(type, "f");
	}
	posix_make(REGULAR, "f");
	expect_ok(symlink("f", "link"));
	expect_ok(setxattr("link", "user.a", "x", 1, 0));
	expect_true(value_is("f", "user.a", "x"));
}

static void unsupported_xattr_namespaces_are_eopnotsupp(void)
{
	static const char *const names[] = {"security.selinux", "security.other", "trusted.a",
					    "system.other",     "other.a",        "user"};

	posix_make(REGULAR, "f");
	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
		posix_failure_context("%s", names[i]);
		expect_errno(EOPNOTSUPP, setxattr("f", names[i], "x", 1, 0));
		expect_errno(EOPNOTSUPP, getxattr("f", names[i], NULL, 0));
		expect_errno(EOPNOTSUPP, removexattr("f", names[i]));
	}
	posix_failure_context(NULL);
	expect_errno(EOPNOTSUPP, getxattr("f", "security.capability", NULL, 0));
	expect_equal(listxattr("f", NULL, 0), 0);
}

static void attributes_follow_the_permissions_of_the_file(void)
{
	posix_make(REGULAR, "f");
	expect_ok(chown("f", ALICE, ALICE));
	expect_ok(chmod("f", 0644));
	expect_ok(setxattr("f", "user.a", "x", 1, 0));
	posix_as(BOB, BOB, BOB);
	expect_true(value_is("f", "user.a", "x"));
	expect_errno(EACCES, setxattr("f", "user.a", "y", 1, 0));
	expect_errno(EACCES, removexattr("f", "user.a"));
	posix_as(ALICE, ALICE, ALICE);
	expect_ok(setxattr("f", "user.a", "y", 1, 0));
	expect_ok(chmod("f", 0222));
	expect_errno(EACCES, getxattr("f", "user.a", NULL, 0));
	posix_as(BOB, BOB, BOB);
	expect_ok(setxattr("f", "user.a", "z", 1, 0));
	expect_equal(listxattr("f", NULL, 0), sizeof("user.a"));
	posix_as_root();
	/* Only the owner of a sticky directory may set attributes on it. */
	expect_ok(mkdir("d", 0777));
	expect_ok(chown("d", ALICE, ALICE));
	expect_ok(chmod("d", 01777));
	posix_as(BOB, BOB, BOB);
	expect_errno(EPERM, setxattr("d", "user.a", "x", 1, 0));
	posix_as(ALICE, ALICE, ALICE);
	expect_ok(setxattr("d", "user.a", "x", 1, 0));
}

static void xattr_can_be_set_on_a_new_file_before_its_close(void)
{
	char buffer[16];

	int fd = (int)expect_ok(open("f", O_RDWR | O_CREAT | O_EXCL, 0644));
	expect_equal(write(fd, "text", 4), 4);
	expect_ok(fsetxattr(fd, "user.a", "value", 5, 0));
	expect_equal(fgetxattr(fd, "user.a", buffer, sizeof(buffer)), 5);
	expect_equal(flistxattr(fd, NULL, 0), sizeof("user.a"));
	expect_equal(write(fd, "more", 4), 4);
	expect_ok(close(fd));
	expect_true(value_is("f", "user.a", "value"));
	expect_true(posix_file_is("f", "textmore", 8));
}

static void xattrs_of_an_unlinked_file_stay_readable(void)
{
	char buffer[16];

	posix_make(REGULAR, "f");
	expect_ok(setxattr("f", "user.a", "value", 5, 0));
	int fd = (int)expect_ok(open("f", O_RDWR));
	expect_ok(unlink("f"));
	expect_equal(fgetxattr(fd, "user.a", buffer, sizeof(buffer)), 5);
	expect_errno(ENODATA, fgetxattr(fd, "user.b", buffer, sizeof(buffer)));
	expect_equal(flistxattr(fd, NULL, 0), sizeof("user.a"));
	expect_ok(close(fd));
}

static void user_tallyfs_xattrs_are_read_only_and_unlisted(void)
{
	posix_create_file("f", "text", 4);
	expect_true(xattr_number("f", "user.tallyfs.mod_revision") > 0);
	expect_errno(EPERM, setxattr("f", "user.tallyfs.mod_revision", "1", 1, 0));
	expect_errno(EPERM, removexattr("f", "user.tallyfs.version"));
	expect_errno(ENODATA, getxattr("f", "user.tallyfs.other", NULL, 0));
	expect_equal(listxattr("f", NULL, 0), 0);
}

static const struct posix_rule rules[] = {
	POSIX_RULE(attributes_are_set_read_listed_and_removed),
	POSIX_RULE(xattr_calls_report_the_size_and_refuse_small_buffers),
	POSIX_RULE(xattr_names_and_values_have_size_limits),
	POSIX_RULE(only_files_and_directories_have_user_attributes),
	POSIX_RULE(unsupported_xattr_namespaces_are_eopnotsupp),
	POSIX_RULE(attributes_follow_the_permissions_of_the_file),
	POSIX_RULE(xattr_can_be_set_on_a_new_file_before_its_close),
	POSIX_RULE(xattrs_of_an_unlinked_file_stay_readable),
	POSIX_RULE(user_tallyfs_xattrs_are_read_only_and_unlisted),
};

int main(void)
{
	return posix_run(rules, sizeof(rules) / sizeof(*rules));
}
