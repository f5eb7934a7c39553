/* Tests modes, owners and groups, and the permissions that follow from them.
 *
 * Each test is a "rule" of posix.h. It runs as root in a new, empty working directory on a single
 * node, with umask 0, first on a linearizable mount and then on a serial one. The expect_ macros
 * record a failure and let the rule continue. posix_make() creates a file of a given type, and
 * posix_stat() is lstat(2). posix_as() switches to a user with a primary and a supplementary group.
 * A loop over the types "< SYMLINK" covers all but symbolic links. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ROOT 0
#define ALICE 65534
#define BOB 65533
#define CAROL 65532
#define STAFF 65530
#define GUESTS 65529

/* Creates `name` as root, and sets its owner, group and mode. */
static void create_owned(enum posix_type type, const char *name, uid_t uid, gid_t gid, mode_t mode)
{
	posix_make(type, name);
	expect_ok(lchown(name, uid, gid));
	if (type != SYMLINK)
		expect_ok(chmod(name, mode));
}

static void assert_owner(const char *name, uid_t uid, gid_t gid)
{
	struct stat st = posix_stat(name);

	expect_equal(st.st_uid, uid);
	expect_equal(st.st_gid, gid);
}

static void chmod_sets_all_twelve_bits_of_every_type(void)
{
	const mode_t modes[] = {0,     0111,  0222,  0444,  0700,  0070, 0007,
				01777, 02755, 04755, 06555, 07777, 0644};

	for (enum posix_type type = 0; type < SYMLINK; type++) {
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "f");
		expect_ok(symlink("f", "link"));
		mode_t of_link = posix_mode("link");
		for (size_t i = 0; i < sizeof(modes) / sizeof(*modes); i++) {
			int64_t changed = posix_ctime("f"), modified = posix_mtime("f");
			expect_ok(chmod(i % 2 ? "f" : "link", modes[i]));
			expect_equal(posix_mode("f"), modes[i]);
			expect_equal(posix_stat("f").st_mode & S_IFMT, posix_type_mode(type));
			expect_true(posix_ctime("f") > changed);
			expect_equal(posix_mtime("f"), modified);
		}
		expect_equal(posix_mode("link"), of_link);
		expect_ok(unlink("link"));
		posix_remove(type, "f");
	}
}

static void chmod_is_for_the_owner_and_root_alone(void)
{
	for (enum posix_type type = 0; type < SYMLINK; type++) {
		posix_failure_context("%s", posix_type_name(type));
		create_owned(type, "f", ALICE, STAFF, 0644);
		int64_t changed = posix_ctime("f");
		posix_as(BOB, STAFF, STAFF);
		expect_errno(EPERM, chmod("f", 0777));
		posix_as(ALICE, GUESTS, GUESTS);
		expect_equal(posix_ctime("f"), changed);
		expect_ok(chmod("f", 0111));
		expect_equal(posix_mode("f"), 0111);
		expect_true(posix_ctime("f") > changed);
		posix_as_root();
		posix_remove(type, "f");
	}
}

static void chmod_by_one_outside_of_the_group_loses_setgid(void)
{
	create_owned(REGULAR, "f", ALICE, STAFF, 0755);
	posix_as(ALICE, STAFF, STAFF);
	expect_ok(chmod("f", 02755));
	expect_equal(posix_mode("f"), 02755);
	expect_ok(chmod("f", 0755));
	posix_as(ALICE, GUESTS, GUESTS);
	expect_ok(chmod("f", 02755));
	expect_equal(posix_mode("f"), 0755);
	posix_as(ALICE, GUESTS, STAFF);
	expect_ok(chmod("f", 02755));
	expect_equal(posix_mode("f"), 02755);
}

static void chown_by_root_changes_only_the_given_ids(void)
{
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "f");
		int64_t changed = posix_ctime("f"), modified = posix_mtime("f");
		expect_ok(lchown("f", 123, 456));
		assert_owner("f", /*uid=*/123, /*gid=*/456);
		expect_true(posix_ctime("f") > changed);
		expect_equal(posix_mtime("f"), modified);
		expect_ok(lchown("f", (uid_t)-1, 789));
		assert_owner("f", /*uid=*/123, /*gid=*/789);
		expect_ok(lchown("f", 321, (gid_t)-1));
		assert_owner("f", /*uid=*/321, /*gid=*/789);
		expect_ok(lchown("f", 4294967294u, 4294967294u));
		assert_owner("f", 4294967294u, 4294967294u);
		posix_remove(type, "f");
	}
}

static void chown_follows_links_and_lchown_does_not(void)
{
	posix_make(REGULAR, "f");
	expect_ok(symlink("f", "link"));
	expect_ok(chown("link", 123, 456));
	assert_owner("f", /*uid=*/123, /*gid=*/456);
	assert_owner("link", ROOT, ROOT);
	expect_ok(lchown("link", 1, 2));
	assert_owner("f", /*uid=*/123, /*gid=*/456);
	assert_owner("link", /*uid=*/1, /*gid=*/2);
}

static void owner_may_chgrp_only_to_own_groups(void)
{
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_failure_context("%s", posix_type_name(type));
		create_owned(type, "f", ALICE, STAFF, 0644);
		int64_t changed = posix_ctime("f");
		/* CAROL's number serves as a group here. Alice is not in group 1. */
		posix_as(ALICE, CAROL, GUESTS);
		expect_errno(EPERM, lchown("f", BOB, (gid_t)-1));
		expect_errno(EPERM, lchown("f", ALICE, 1));
		expect_errno(EPERM, lchown("f", (uid_t)-1, 1));
		expect_errno(EPERM, lchown("f", BOB, GUESTS));
		assert_owner("f", ALICE, STAFF);
		expect_equal(posix_ctime("f"), changed);
		expect_ok(lchown("f", (uid_t)-1, GUESTS));
		assert_owner("f", ALICE, GUESTS);
		expect_ok(lchown("f", ALICE, CAROL));
		assert_owner("f", ALICE, CAROL);
		expect_true(posix_ctime("f") > changed);
		posix_as(BOB, CAROL, GUESTS);
		expect_errno(EPERM, lchown("f", BOB, (gid_t)-1));
		expect_errno(EPERM, lchown("f", (uid_t)-1, GUESTS));
		expect_ok(lchown("f", (uid_t)-1, (gid_t)-1));
		posix_as_root();
		assert_owner("f", ALICE, CAROL);
		posix_remove(type, "f");
	}
}

static void chown_clears_setuid_and_setgid_except_on_directories(void)
{
	for (enum posix_type type = 0; type < SYMLINK; type++) {
		posix_failure_context("%s", posix_type_name(type));
		mode_t then = type == DIRECTORY ? 06555 : 0555;
		create_owned(type, "f", ALICE, STAFF, 06555);
		expect_equal(posix_mode("f"), 06555);
		posix_as(ALICE, STAFF, GUESTS);
		expect_ok(chown("f", ALICE, GUESTS));
		expect_equal(posix_mode("f"), then);
		posix_as_root();
		expect_ok(chmod("f", 06555));
		posix_as(ALICE, STAFF, GUESTS);
		expect_ok(chown("f", (uid_t)-1, STAFF));
		expect_equal(posix_mode("f"), then);
		/* Root's chown clears the same bits, as on Linux's own file systems. */
		posix_as_root();
		expect_ok(chmod("f", 06555));
		expect_ok(chown("f", BOB, GUESTS));
		expect_equal(posix_mode("f"), then);
		/* Without group execute permission, the set-group-ID bit has another meaning and
		 * stays. */
		expect_ok(chmod("f", 02644));
		expect_ok(chown("f", ALICE, GUESTS));
		expect_equal(posix_mode("f"), 02644);
		posix_remove(type, "f");
	}
}

/* Root gives the file the mode `before`. After this user has written a byte, the mode must be
 * `after`. */
static void assert_mode_before_and_after_write(uid_t uid, gid_t gid, const char *name,
					       mode_t before, mode_t after)
{
	struct stat st;

	posix_as_root();
	expect_ok(chmod(name, before));
	posix_as(uid, gid, gid);
	int fd = (int)expect_ok(open(name, O_RDWR | O_CLOEXEC));
	expect_equal(pwrite(fd, "x", 1, 0), 1);
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_mode & 07777, after);
	expect_ok(close(fd));
	expect_equal(posix_mode(name), after);
	posix_as_root();
}

static void write_by_non_root_clears_setuid_and_setgid(void)
{
	posix_create_file("f", "old", 3);
	expect_ok(chmod("f", 0666));
	assert_mode_before_and_after_write(ALICE, STAFF, "f", 04777, 0777);
	assert_mode_before_and_after_write(ALICE, STAFF, "f", 02777, 0777);
	assert_mode_before_and_after_write(ALICE, STAFF, "f", 06777, 0777);
	assert_mode_before_and_after_write(ALICE, STAFF, "f", 06676, 0676);
	assert_mode_before_and_after_write(ALICE, STAFF, "f", 01777, 01777);
	assert_mode_before_and_after_write(ROOT, ROOT, "f", 06777, 06777);
	expect_ok(chown("f", ALICE, STAFF));
	assert_mode_before_and_after_write(ALICE, STAFF, "f", 06777, 0777);
}

static void truncate_by_non_root_clears_setuid_and_setgid(void)
{
	posix_create_file("f", "old", 3);
	expect_ok(chmod("f", 06777));
	posix_as(ALICE, STAFF, STAFF);
	expect_ok(truncate("f", 1));
	expect_equal(posix_mode("f"), 0777);
	posix_as_root();
	expect_ok(chmod("f", 06777));
	posix_as(ALICE, STAFF, STAFF);
	int fd = (int)expect_ok(open("f", O_WRONLY | O_TRUNC | O_CLOEXEC));
	expect_ok(close(fd));
	expect_equal(posix_mode("f"), 0777);
	posix_as_root();
	posix_create_file("f", "new", 3);
	expect_ok(chmod("f", 06777));
	posix_as(ALICE, STAFF, STAFF);
	fd = (int)expect_ok(open("f", O_WRONLY | O_CLOEXEC));
	expect_ok(ftruncate(fd, 1));
	expect_ok(close(fd));
	expect_equal(posix_mode("f"), 0777);
	posix_as_root();
	expect_ok(chmod("f", 06777));
	expect_ok(truncate("f", 0));
	expect_equal(posix_mode("f"), 06777);
}

static void fchmod_and_fchown_of_a_dirty_file_apply_in_order(void)
{
	struct stat st;

	int fd = (int)expect_ok(open("f", O_RDWR | O_CREAT | O_CLOEXEC, 0600));
	expect_equal(write(fd, "x", 1), 1);
	expect_ok(fchmod(fd, 06755));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_mode & 07777, 06755);
	expect_ok(fchown(fd, ALICE, STAFF));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_mode & 07777, 0755);
	expect_equal(st.st_uid, ALICE);
	expect_ok(close(fd));
	expect_equal(posix_mode("f"), 0755);
	assert_owner("f", ALICE, STAFF);
	fd = (int)expect_ok(open("f", O_RDWR | O_CLOEXEC));
	expect_equal(write(fd, "y", 1), 1);
	expect_ok(fchown(fd, BOB, GUESTS));
	expect_ok(fchmod(fd, 06711));
	expect_ok(close(fd));
	expect_equal(posix_mode("f"), 06711);
	assert_owner("f", BOB, GUESTS);
}

static int make_with_mode(enum posix_type type, const char *name, mode_t mode)
{
	if (type == REGULAR) {
		int fd = open(name, O_WRONLY | O_CREAT | O_CLOEXEC, mode);
		return fd < 0 ? fd : close(fd);
	}
	return type == DIRECTORY ? mkdir(name, mode)
	       : type == FIFO    ? mkfifo(name, mode)
				 : mknod(name, posix_type_mode(type) | mode, 0);
}

static void umask_applies_to_every_file_type(void)
{
	static const struct {
		mode_t mask, mode, made;
	} cases[] = {
		{0, 0755, 0755},    {0, 0151, 0151},   {077, 0151, 0100}, {070, 0345, 0305},
		{0501, 0345, 0244}, {022, 0777, 0755}, {0777, 0777, 0},   {0, 0, 0},
	};
	const enum posix_type made[] = {REGULAR, DIRECTORY, FIFO, CHAR_DEVICE, SOCKET};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		for (size_t t = 0; t < sizeof(made) / sizeof(*made); t++) {
			posix_failure_context("%s, case %zu", posix_type_name(made[t]), i);
			umask(cases[i].mask);
			expect_ok(make_with_mode(made[t], "f", cases[i].mode));
			umask(0);
			expect_equal(posix_mode("f"), cases[i].made);
			posix_remove(made[t], "f");
		}
	}
}

static void new_file_belongs_to_its_creator(void)
{
	expect_ok(chmod(".", 0777));
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		if (type == BLOCK_DEVICE || type == CHAR_DEVICE)
			continue;
		posix_failure_context("%s", posix_type_name(type));
		posix_as(ALICE, STAFF, GUESTS);
		posix_make(type, "f");
		assert_owner("f", ALICE, STAFF);
		posix_remove(type, "f");
		posix_as_root();
	}
	posix_as(ALICE, STAFF, STAFF);
	expect_errno(EPERM, mknod("f", S_IFCHR | 0644, makedev(1, 2)));
	expect_errno(EPERM, mknod("f", S_IFBLK | 0644, makedev(1, 2)));
}

static void new_file_inherits_the_group_of_a_setgid_directory(void)
{
	expect_ok(mkdir("d", 0755));
	expect_ok(chown("d", 0, GUESTS));
	expect_ok(chmod("d", 02777));
	posix_as(ALICE, STAFF, STAFF);
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		if (type == BLOCK_DEVICE || type == CHAR_DEVICE)
			continue;
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "d/f");
		assert_owner("d/f", ALICE, GUESTS);
		expect_true(!(posix_mode("d/f") & S_ISGID) == (type != DIRECTORY));
		posix_remove(type, "d/f");
	}
	/* A new program loses set-group-ID if its creator is not in the file's group. */
	int fd = (int)expect_ok(open("d/f", O_WRONLY | O_CREAT | O_CLOEXEC, 02755));
	expect_ok(close(fd));
	expect_equal(posix_mode("d/f"), 0755);
	expect_ok(mkdir("d/a", 0755));
	expect_ok(mkdir("d/a/b", 0700));
	assert_owner("d/a/b", ALICE, GUESTS);
	expect_equal(posix_mode("d/a/b"), 02700);
}

/* Tries every combination of permission bits for the owner, the group and others. */
static void the_owner_the_group_and_others_have_their_own_bits(void)
{
	const struct {
		uid_t uid;
		gid_t gid;
		int shift;
	} who[] = {{ALICE, STAFF, 6}, {BOB, STAFF, 3}, {BOB, GUESTS, 0}};

	create_owned(REGULAR, "f", ALICE, STAFF, 0);
	for (size_t w = 0; w < sizeof(who) / sizeof(*who); w++) {
		for (mode_t bits = 0; bits < 8; bits++) {
			posix_failure_context("user %u with %o", who[w].uid, bits);
			posix_as_root();
			/* The other two classes get all permissions, which must not help this
			 * user. */
			expect_ok(
				chmod("f", (0777 & ~(7u << who[w].shift)) | bits << who[w].shift));
			posix_as(who[w].uid, who[w].gid, who[w].gid);
			expect_equal(try_open("f", O_RDONLY), bits & 4 ? 0 : -EACCES);
			expect_equal(try_open("f", O_WRONLY), bits & 2 ? 0 : -EACCES);
			expect_equal(try_open("f", O_RDWR), (bits & 6) == 6 ? 0 : -EACCES);
			expect_equal(try_open("f", O_RDONLY | O_TRUNC),
				     (bits & 6) == 6 ? 0 : -EACCES);
			expect_equal(faccessat(AT_FDCWD, "f", R_OK, AT_EACCESS), bits & 4 ? 0 : -1);
			expect_equal(faccessat(AT_FDCWD, "f", W_OK, AT_EACCESS), bits & 2 ? 0 : -1);
			expect_equal(faccessat(AT_FDCWD, "f", X_OK, AT_EACCESS), bits & 1 ? 0 : -1);
			if (bits & 2)
				expect_ok(truncate("f", 3));
			else
				expect_errno(EACCES, truncate("f", 3));
		}
	}
}

static void directory_mode_controls_search_listing_and_changes(void)
{
	create_owned(DIRECTORY, "d", ALICE, STAFF, 0777);
	expect_ok(mkdir("d/sub", 0755));
	posix_create_file("d/f", "x", 1);
	expect_ok(chmod("d/f", 0666));
	for (mode_t bits = 0; bits < 8; bits++) {
		posix_failure_context("bits %o", bits);
		posix_as_root();
		expect_ok(chmod("d", 0700 | bits));
		posix_as(BOB, GUESTS, GUESTS);
		struct stat st;
		expect_equal(try_open("d", O_RDONLY | O_DIRECTORY), bits & 4 ? 0 : -EACCES);
		expect_equal(try_open("d/f", O_RDWR), bits & 1 ? 0 : -EACCES);
		expect_equal(lstat("d/f", &st), bits & 1 ? 0 : -1);
		expect_equal(chdir("d/sub"), bits & 1 ? 0 : -1);
		if (bits & 1)
			expect_ok(chdir("../.."));
		if ((bits & 3) == 3) {
			expect_ok(mkdir("d/new", 0755));
			expect_ok(rename("d/new", "d/newer"));
			expect_ok(rmdir("d/newer"));
		} else {
			expect_errno(EACCES, mkdir("d/new", 0755));
			expect_errno(EACCES, mkfifo("d/new", 0644));
			expect_errno(EACCES, symlink("x", "d/new"));
			expect_errno(EACCES, open("d/new", O_CREAT | O_WRONLY, 0644));
			expect_errno(EACCES, unlink("d/f"));
			expect_errno(EACCES, rmdir("d/sub"));
			expect_errno(EACCES, rename("d/f", "d/g"));
		}
	}
}

static void path_through_an_unsearchable_directory_is_eacces(void)
{
	struct stat st;
	char target[8];

	create_owned(DIRECTORY, "d", ALICE, STAFF, 0755);
	posix_create_file("d/f", "x", 1);
	expect_ok(symlink("f", "d/l"));
	expect_ok(chown("d/f", BOB, STAFF));
	expect_ok(chmod("d", 0644));
	posix_as(BOB, GUESTS, GUESTS);
	expect_errno(EACCES, chmod("d/f", 0600));
	expect_errno(EACCES, chown("d/f", BOB, GUESTS));
	expect_errno(EACCES, truncate("d/f", 0));
	expect_errno(EACCES, utimensat(AT_FDCWD, "d/f", NULL, 0));
	expect_errno(EACCES, stat("d/f", &st));
	expect_errno(EACCES, readlink("d/l", target, sizeof(target)));
	expect_errno(EACCES, unlink("d/f"));
	expect_errno(EACCES, rename("d/f", "d/g"));
	expect_errno(EACCES, mknod("d/n", S_IFIFO | 0644, 0));
	expect_errno(EACCES, mkdir("d/n", 0755));
	expect_errno(EACCES, symlink("x", "d/n"));
	expect_errno(EACCES, link("d/f", "d/n"));
	expect_errno(EACCES, getxattr("d/f", "user.a", target, sizeof(target)));
}

static void new_file_has_the_setgid_directorys_group_before_its_close(void)
{
	struct stat st;

	expect_ok(mkdir("d", 0755));
	expect_ok(chown("d", 0, STAFF));
	expect_ok(chmod("d", 02755));
	int fd = (int)expect_ok(open("d/f", O_WRONLY | O_CREAT, 0644));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_gid, STAFF);
	expect_ok(close(fd));
	expect_equal(posix_stat("d/f").st_gid, STAFF);
}

static void file_that_a_user_creates_setuid_keeps_the_bit(void)
{
	const struct timespec times[2] = {{1, 0}, {2, 0}};

	expect_ok(chmod(".", 0777));
	posix_as(BOB, STAFF, STAFF);
	int fd = (int)expect_ok(open("f", O_WRONLY | O_CREAT | O_TRUNC, 04755));
	expect_ok(futimens(fd, times));
	expect_ok(close(fd));
	posix_as_root();
	expect_equal(posix_mode("f"), 04755);
}

/* Bob's ftruncate(2) clears the set-ID bits, even though the size stays the same. If root sets them
 * after Bob's call, the writeback must not clear them again. */
static void users_ftruncate_clears_setuid_but_not_after_a_later_fchmod(void)
{
	posix_create_file("f", "text", 4);
	expect_ok(chmod("f", 0666));
	posix_as(BOB, STAFF, STAFF);
	int fd = (int)expect_ok(open("f", O_RDWR));
	posix_as_root();
	expect_ok(fchmod(fd, 06777));
	posix_as(BOB, STAFF, STAFF);
	expect_ok(ftruncate(fd, 4));
	expect_ok(fsync(fd));
	posix_as_root();
	expect_equal(posix_mode("f"), 0777);
	posix_as(BOB, STAFF, STAFF);
	expect_ok(fallocate(fd, 0, 0, 2));
	posix_as_root();
	expect_ok(fchmod(fd, 06777));
	expect_equal(pwrite(fd, "T", 1, 0), 1);
	expect_ok(fsync(fd));
	expect_equal(posix_mode("f"), 06777);
	expect_ok(close(fd));
}

static void users_write_clears_setuid_of_an_unlinked_file(void)
{
	struct stat st;

	posix_create_file("f", "text", 4);
	expect_ok(chmod("f", 06777));
	posix_as(BOB, STAFF, STAFF);
	int fd = (int)expect_ok(open("f", O_RDWR));
	posix_as_root();
	expect_ok(unlink("f"));
	posix_as(BOB, STAFF, STAFF);
	expect_ok(fallocate(fd, 0, 0, 10));
	expect_equal(pwrite(fd, "T", 1, 0), 1);
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_mode & 07777, 0777);
	expect_equal(st.st_size, 10);
	posix_as_root();
	expect_ok(close(fd));
}

static void access_x_ok_needs_an_execute_bit_even_for_root(void)
{
	posix_make(FIFO, "fifo");
	expect_errno(EACCES, access("fifo", X_OK));
	expect_ok(chmod("fifo", 0100));
	expect_ok(access("fifo", X_OK));
}

/* Checks which users may remove which names in a directory with the sticky bit. */
static void a_sticky_directory_protects_the_names_of_others(void)
{
	static const struct {
		uid_t of_directory, of_file, caller;
		bool may;
	} cases[] = {
		{.of_directory = 0, .of_file = 0, .caller = 0, .may = true},
		{.of_directory = ALICE, .of_file = BOB, .caller = 0, .may = true},
		{.of_directory = ALICE, .of_file = ALICE, .caller = ALICE, .may = true},
		{.of_directory = ALICE, .of_file = BOB, .caller = ALICE, .may = true},
		{.of_directory = BOB, .of_file = ALICE, .caller = ALICE, .may = true},
		{.of_directory = BOB, .of_file = CAROL, .caller = ALICE, .may = false},
		{.of_directory = BOB, .of_file = BOB, .caller = ALICE, .may = false},
		{.of_directory = 0, .of_file = 0, .caller = ALICE, .may = false},
	};

	expect_ok(mkdir("other", 0777));
	expect_ok(chmod("other", 0777));
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
			posix_failure_context("%s, case %zu", posix_type_name(type), i);
			create_owned(DIRECTORY, "d", cases[i].of_directory, STAFF, 01777);
			create_owned(type, "d/f", cases[i].of_file, STAFF, 0777);
			create_owned(type == DIRECTORY ? DIRECTORY : REGULAR, "other/new",
				     cases[i].caller, STAFF, 0777);
			posix_as(cases[i].caller, GUESTS, GUESTS);
			if (cases[i].may) {
				expect_ok(rename("d/f", "other/f"));
				expect_ok(rename("other/f", "d/f"));
				expect_ok(rename("d/f", "d/g"));
				expect_ok(rename("d/g", "d/f"));
				expect_ok(rename("other/new", "d/f"));
				expect_ok(remove("d/f"));
				posix_as_root();
			} else {
				int64_t changed = posix_ctime("d/f"), parent = posix_ctime("d");
				expect_errno(EPERM, rename("d/f", "other/f"));
				expect_errno(EPERM, rename("d/f", "d/g"));
				expect_errno(EPERM, rename("other/new", "d/f"));
				expect_errno(EPERM,
					     type == DIRECTORY ? rmdir("d/f") : unlink("d/f"));
				expect_equal(posix_ctime("d/f"), changed);
				expect_equal(posix_ctime("d"), parent);
				posix_as_root();
				posix_remove(type, "d/f");
				expect_ok(remove("other/new"));
			}
			expect_ok(rmdir("d"));
		}
	}
}

static void moving_a_directory_of_others_needs_write_permission_in_it(void)
{
	/* Moving a directory changes its ".." entry. */
	expect_ok(mkdir("a", 0777));
	expect_ok(mkdir("b", 0777));
	create_owned(DIRECTORY, "a/d", BOB, STAFF, 0755);
	posix_as(ALICE, STAFF, STAFF);
	expect_errno(EACCES, rename("a/d", "b/d"));
	expect_ok(rename("a/d", "a/e"));
	posix_as_root();
	expect_ok(chmod("a/e", 0777));
	posix_as(ALICE, STAFF, STAFF);
	expect_ok(rename("a/e", "b/e"));
}

static const struct posix_rule rules[] = {
	POSIX_RULE(chmod_sets_all_twelve_bits_of_every_type),
	POSIX_RULE(chmod_is_for_the_owner_and_root_alone),
	POSIX_RULE(chmod_by_one_outside_of_the_group_loses_setgid),
	POSIX_RULE(chown_by_root_changes_only_the_given_ids),
	POSIX_RULE(chown_follows_links_and_lchown_does_not),
	POSIX_RULE(owner_may_chgrp_only_to_own_groups),
	POSIX_RULE(chown_clears_setuid_and_setgid_except_on_directories),
	POSIX_RULE(write_by_non_root_clears_setuid_and_setgid),
	POSIX_RULE(truncate_by_non_root_clears_setuid_and_setgid),
	POSIX_RULE(fchmod_and_fchown_of_a_dirty_file_apply_in_order),
	POSIX_RULE(umask_applies_to_every_file_type),
	POSIX_RULE(new_file_belongs_to_its_creator),
	POSIX_RULE(new_file_inherits_the_group_of_a_setgid_directory),
	POSIX_RULE(the_owner_the_group_and_others_have_their_own_bits),
	POSIX_RULE(directory_mode_controls_search_listing_and_changes),
	POSIX_RULE(path_through_an_unsearchable_directory_is_eacces),
	POSIX_RULE(new_file_has_the_setgid_directorys_group_before_its_close),
	POSIX_RULE(file_that_a_user_creates_setuid_keeps_the_bit),
	POSIX_RULE(users_ftruncate_clears_setuid_but_not_after_a_later_fchmod),
	POSIX_RULE(users_write_clears_setuid_of_an_unlinked_file),
	POSIX_RULE(access_x_ok_needs_an_execute_bit_even_for_root),
	POSIX_RULE(a_sticky_directory_protects_the_names_of_others),
	POSIX_RULE(moving_a_directory_of_others_needs_write_permission_in_it),
};

int main(void)
{
	return posix_run(rules, sizeof(rules) / sizeof(*rules));
}
