/* Tests the calls that create, move and remove names, and the errors of each call.
 *
 * Each test is a "rule" of posix.h. It runs as root in a new, empty working directory on a single
 * node, first on a linearizable mount and then on a serial one. The expect_ macros record a failure
 * and let the rule continue. posix_make() creates a file of a given type, and posix_stat() is
 * lstat(2). A loop over the types "< SYMLINK" covers all but symbolic links. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

/* Each call_ function makes one call on a path, and supplies the other arguments itself. */
static int call_open(const char *name)
{
	return try_open(name, O_RDONLY) == 0 ? 0 : -1;
}

static int call_create(const char *name)
{
	int fd = open(name, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	return fd < 0 ? -1 : close(fd);
}

static int call_create_new(const char *name)
{
	int fd = open(name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	return fd < 0 ? -1 : close(fd);
}

static int call_mkdir(const char *name)
{
	return mkdir(name, 0755);
}

static int call_mkfifo(const char *name)
{
	return mkfifo(name, 0644);
}

static int call_mknod(const char *name)
{
	return mknod(name, S_IFCHR | 0644, makedev(1, 2));
}

static int call_symlink(const char *name)
{
	return symlink("target", name);
}

static int call_rename_from(const char *name)
{
	return rename(name, "renamed");
}

static int call_rename_to(const char *name)
{
	return rename("source", name);
}

static int call_chmod(const char *name)
{
	return chmod(name, 0640);
}

static int call_chown(const char *name)
{
	return chown(name, 1, 2);
}

static int call_lchown(const char *name)
{
	return lchown(name, 1, 2);
}

static int call_truncate(const char *name)
{
	return truncate(name, 10);
}

static int call_utimens(const char *name)
{
	return utimensat(AT_FDCWD, name, NULL, 0);
}

static int call_stat(const char *name)
{
	struct stat st;
	return stat(name, &st);
}

static int call_lstat(const char *name)
{
	struct stat st;
	return lstat(name, &st);
}

static int call_access(const char *name)
{
	return access(name, F_OK);
}

static int call_readlink(const char *name)
{
	char target[16];
	return (int)readlink(name, target, sizeof(target));
}

static int call_setxattr(const char *name)
{
	return setxattr(name, "user.a", "b", 1, 0);
}

static int call_chdir(const char *name)
{
	return chdir(name);
}

enum { MAKES = 1, FOLLOWS = 2 };

/* MAKES means that the call creates the name. FOLLOWS means that it follows a symbolic link in the
 * last component. */
static const struct path_call {
	const char *name;
	int (*call)(const char *name);
	int flags;
} calls[] = {
	{"open", call_open, FOLLOWS},
	{"open with O_CREAT", call_create, MAKES | FOLLOWS},
	{"open with O_CREAT and O_EXCL", call_create_new, MAKES},
	{"mkdir", call_mkdir, MAKES},
	{"mkfifo", call_mkfifo, MAKES},
	{"mknod", call_mknod, MAKES},
	{"symlink", call_symlink, MAKES},
	{"rename to", call_rename_to, MAKES},
	{"rename from", call_rename_from, 0},
	{"chmod", call_chmod, FOLLOWS},
	{"chown", call_chown, FOLLOWS},
	{"lchown", call_lchown, 0},
	{"truncate", call_truncate, FOLLOWS},
	{"utimensat", call_utimens, FOLLOWS},
	{"stat", call_stat, FOLLOWS},
	{"lstat", call_lstat, 0},
	{"access", call_access, FOLLOWS},
	{"readlink", call_readlink, 0},
	{"setxattr", call_setxattr, FOLLOWS},
	{"chdir", call_chdir, FOLLOWS},
	{"unlink", unlink, 0},
	{"rmdir", rmdir, 0},
};

#define CALLS (sizeof(calls) / sizeof(*calls))

static void path_below_a_non_directory_is_enotdir(void)
{
	posix_make(REGULAR, "source");
	for (enum posix_type type = 0; type < SYMLINK; type++) {
		if (type == DIRECTORY)
			continue;
		posix_make(type, "f");
		for (size_t i = 0; i < CALLS; i++) {
			posix_failure_context("%s below %s", calls[i].name, posix_type_name(type));
			expect_errno(ENOTDIR, calls[i].call("f/name"));
			expect_errno(ENOTDIR, calls[i].call("f/name/more"));
		}
		posix_remove(type, "f");
	}
}

static void missing_path_is_enoent(void)
{
	posix_make(REGULAR, "source");
	expect_ok(symlink("none", "dangling"));
	for (size_t i = 0; i < CALLS; i++) {
		posix_failure_context("%s", calls[i].name);
		expect_errno(ENOENT, calls[i].call("none/name"));
		expect_errno(ENOENT, calls[i].call(""));
		if (!(calls[i].flags & MAKES))
			expect_errno(ENOENT, calls[i].call("none"));
		if (calls[i].flags & FOLLOWS && !(calls[i].flags & MAKES))
			expect_errno(ENOENT, calls[i].call("dangling"));
	}
}

static void a_name_has_255_bytes_at_most(void)
{
	char longest[NAME_MAX + 1], more[NAME_MAX + 2], much[2000];

	memset(longest, 'n', sizeof(longest));
	memset(more, 'n', sizeof(more));
	memset(much, 'n', sizeof(much));
	longest[NAME_MAX] = more[NAME_MAX + 1] = much[sizeof(much) - 1] = '\0';
	posix_make(REGULAR, "source");
	expect_ok(mkdir("dir", 0755));
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		if (type == SOCKET)
			continue;
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, longest);
		expect_equal(posix_stat(longest).st_mode & S_IFMT, posix_type_mode(type));
		expect_ok(rename(longest, "short"));
		expect_ok(rename("short", path("dir/%s", longest)));
		posix_remove(type, path("dir/%s", longest));
	}
	for (size_t i = 0; i < CALLS; i++) {
		posix_failure_context("%s", calls[i].name);
		expect_errno(ENAMETOOLONG, calls[i].call(more));
		expect_errno(ENAMETOOLONG, calls[i].call(much));
		expect_errno(ENAMETOOLONG, calls[i].call(path("dir/%s", more)));
		expect_errno(ENAMETOOLONG, calls[i].call(path("%s/x", more)));
	}
	expect_equal(pathconf(".", _PC_NAME_MAX), 255);
}

/* Returns the longest possible key, as a path below the mount's root. Creates its parent
 * directories. */
static char *longest_path(void)
{
	char *name = malloc(PATH_MAX + 1);

	if (!name)
		abort();
	for (size_t i = 0; i < PATH_MAX; i++)
		name[i] = i % 128 == 127 ? '/' : 'p';
	name[PATH_MAX - 1] = '\0';
	name[PATH_MAX - 2] = 'e';
	for (char *slash = strchr(name, '/'); slash; slash = strchr(slash + 1, '/')) {
		*slash = '\0';
		expect_ok(mkdir(name, 0755));
		*slash = '/';
	}
	return name;
}

static void remove_path(char *name)
{
	for (char *slash = strrchr(name, '/'); slash; slash = strrchr(name, '/')) {
		*slash = '\0';
		expect_ok(rmdir(name));
	}
}

/* It works in the mount's root, so that the path is the whole key. */
static void a_path_has_4095_bytes_at_most(void)
{
	expect_ok(chdir(".."));
	char *name = longest_path(), more[PATH_MAX + 1];
	expect_equal(strlen(name), 4095);
	memcpy(more, name, PATH_MAX - 1);
	memcpy(more + PATH_MAX - 1, "x", 2);
	posix_make(REGULAR, "source");
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		if (type == SOCKET)
			continue;
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, name);
		expect_ok(lchown(name, 5, 6));
		expect_equal(posix_stat(name).st_uid, 5);
		expect_ok(rename(name, "short"));
		expect_ok(rename("short", name));
		posix_remove(type, name);
	}
	for (size_t i = 0; i < CALLS; i++) {
		posix_failure_context("%s", calls[i].name);
		expect_errno(ENAMETOOLONG, calls[i].call(more));
	}
	expect_ok(unlink("source"));
	remove_path(name);
	free(name);
}

/* A key cannot be longer than a path, even if relative paths reach it. Each level takes 101 bytes:
 * a name of 100 digits, and a slash. */
static void a_key_has_4095_bytes_at_most(void)
{
	int depth = 0;

	expect_ok(mkdir("top", 0755));
	expect_ok(mkdir("deep", 0755));
	expect_ok(chdir("deep"));
	/* The key so far consists of this test's directory and "deep". */
	size_t used = strlen(__func__) + strlen("/deep");
	while (used + 101 <= 4095) {
		const char *name = formatted("%0100d", ++depth);
		expect_ok(mkdir(name, 0755));
		expect_ok(chdir(name));
		used += 101;
	}
	expect_errno(ENAMETOOLONG, mkdir(formatted("%0100d", 1), 0755));
	expect_errno(ENAMETOOLONG, call_create(formatted("%0100d", 1)));
	expect_errno(ENAMETOOLONG, symlink("x", formatted("%0100d", 1)));
	size_t left = 4095 - used - 1;
	if (left > 0 && left < 255) {
		expect_ok(mkdir(formatted("%0*d", (int)left, 2), 0755));
		expect_errno(ENAMETOOLONG, mkdir(formatted("%0*d", (int)left + 1, 2), 0755));
		expect_ok(rmdir(formatted("%0*d", (int)left, 2)));
	}
	for (; depth > 0; depth--) {
		expect_ok(chdir(".."));
		if (depth > 1)
			continue;
		/* Renaming the whole tree fails if its keys would become too long, and works
		 * otherwise. */
		expect_errno(ENAMETOOLONG, rename(formatted("%0100d", 1), formatted("%0200d", 1)));
		expect_ok(rename(formatted("%0100d", 1), "1"));
		expect_ok(rename("1", formatted("%0100d", 1)));
	}
}

static void symlink_loop_is_eloop(void)
{
	expect_ok(symlink("b", "a"));
	expect_ok(symlink("a", "b"));
	expect_ok(symlink("self", "self"));
	posix_make(REGULAR, "source");
	for (size_t i = 0; i < CALLS; i++) {
		posix_failure_context("%s", calls[i].name);
		expect_errno(ELOOP, calls[i].call("a/name"));
		expect_errno(ELOOP, calls[i].call("self/name"));
		if (calls[i].flags & FOLLOWS)
			expect_errno(ELOOP, calls[i].call("a"));
	}
	expect_errno(ELOOP, open("a", O_RDONLY | O_NOFOLLOW));
}

static void creating_an_existing_name_is_eexist(void)
{
	int (*makes[])(const char *) = {call_create_new, call_mkdir, call_mkfifo, call_mknod,
					call_symlink};

	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_make(type, "f");
		int64_t changed = posix_ctime("f");
		for (size_t i = 0; i < sizeof(makes) / sizeof(*makes); i++) {
			posix_failure_context("%zu for %s", i, posix_type_name(type));
			expect_errno(EEXIST, makes[i]("f"));
			expect_errno(EEXIST, makes[i]("../creating_an_existing_name_is_eexist"));
		}
		expect_errno(EEXIST, mkdir(".", 0755));
		expect_errno(EEXIST, mkdir("..", 0755));
		expect_equal(posix_ctime("f"), changed);
		posix_remove(type, "f");
	}
}

static void unlink_removes_all_but_directories(void)
{
	struct stat st;

	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "f");
		if (type == DIRECTORY) {
			expect_errno(EISDIR, unlink("f"));
			expect_errno(EISDIR, unlink("f/"));
			expect_ok(rmdir("f"));
		} else {
			expect_errno(ENOTDIR, rmdir("f"));
			expect_errno(ENOTDIR, unlink("f/"));
			expect_ok(unlink("f"));
		}
		expect_errno(ENOENT, lstat("f", &st));
	}
}

static void rmdir_removes_only_empty_directories(void)
{
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_failure_context("with %s in it", posix_type_name(type));
		expect_ok(mkdir("d", 0755));
		posix_make(type, "d/f");
		expect_errno(ENOTEMPTY, rmdir("d"));
		posix_remove(type, "d/f");
		expect_ok(rmdir("d"));
	}
	expect_ok(mkdir("d", 0755));
	expect_ok(mkdir("d/e", 0755));
	expect_errno(EINVAL, rmdir("d/e/."));
	expect_errno(ENOTEMPTY, rmdir("d/e/.."));
	expect_ok(symlink("d/e", "link"));
	expect_errno(ENOTDIR, rmdir("link"));
	expect_errno(EBUSY, rmdir(posix_cluster()->nodes[0].mount));
}

static void a_directory_has_two_links_and_one_for_each_directory_in_it(void)
{
	struct stat st;

	expect_ok(mkdir("d", 0755));
	expect_equal(posix_stat("d").st_nlink, 2);
	for (int i = 0; i < 5; i++) {
		expect_ok(mkdir(path("d/%d", i), 0755));
		expect_equal(posix_stat("d").st_nlink, 3 + i);
	}
	posix_make(REGULAR, "d/file");
	posix_make(SYMLINK, "d/link");
	expect_equal(posix_stat("d").st_nlink, 7);
	expect_ok(mkdir("e", 0755));
	expect_ok(rename("d/0", "e/0"));
	expect_equal(posix_stat("d").st_nlink, 6);
	expect_equal(posix_stat("e").st_nlink, 3);
	expect_ok(lstat("e/0/..", &st));
	expect_equal(st.st_ino, posix_stat("e").st_ino);
	expect_ok(rename("d/1", "e/0"));
	expect_equal(posix_stat("d").st_nlink, 5);
	expect_equal(posix_stat("e").st_nlink, 3);
	expect_ok(rename("d/2", "d/3"));
	expect_equal(posix_stat("d").st_nlink, 4);
	expect_ok(renameat2(AT_FDCWD, "d/3", AT_FDCWD, "d/file", RENAME_EXCHANGE));
	expect_equal(posix_stat("d").st_nlink, 4);
	expect_ok(renameat2(AT_FDCWD, "d/file", AT_FDCWD, "e/0", RENAME_EXCHANGE));
	expect_equal(posix_stat("d").st_nlink, 4);
	expect_ok(renameat2(AT_FDCWD, "d/link", AT_FDCWD, "e/0", RENAME_EXCHANGE));
	expect_equal(posix_stat("d").st_nlink, 5);
	expect_equal(posix_stat("e").st_nlink, 2);
	expect_ok(rmdir("d/link"));
	expect_ok(rmdir("d/file"));
	expect_ok(rmdir("d/4"));
	expect_equal(posix_stat("d").st_nlink, 2);
}

static void rename_keeps_inode_and_attributes_and_updates_ctime(void)
{
	struct stat st;

	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "f");
		expect_ok(lchown("f", 5, 6));
		struct stat before = posix_stat("f");
		expect_ok(rename("f", "g"));
		expect_errno(ENOENT, lstat("f", &st));
		st = posix_stat("g");
		expect_equal(st.st_ino, before.st_ino);
		expect_equal(st.st_mode, before.st_mode);
		expect_equal(st.st_uid, 5);
		expect_equal(st.st_rdev, before.st_rdev);
		expect_equal(st.st_nlink, before.st_nlink);
		expect_equal(st.st_mtim.tv_nsec, before.st_mtim.tv_nsec);
		expect_true(posix_ctime("g") >
			    before.st_ctim.tv_sec * INT64_C(1000000000) + before.st_ctim.tv_nsec);
		expect_ok(rename("g", "g"));
		posix_remove(type, "g");
	}
}

/* Returns the errno of renaming one type over the other, or 0 if that is allowed. */
static int rename_error(enum posix_type from, enum posix_type to)
{
	return from == DIRECTORY && to != DIRECTORY   ? ENOTDIR
	       : from != DIRECTORY && to == DIRECTORY ? EISDIR
						      : 0;
}

static void rename_replaces_a_target_unless_only_one_side_is_a_directory(void)
{
	struct stat st;

	for (enum posix_type from = 0; from < POSIX_TYPES; from++) {
		for (enum posix_type to = 0; to < POSIX_TYPES; to++) {
			posix_failure_context("%s over %s", posix_type_name(from),
					      posix_type_name(to));
			posix_make(from, "from");
			posix_make(to, "to");
			ino_t number = posix_stat("from").st_ino, old = posix_stat("to").st_ino;
			int error = rename_error(from, to);
			expect_errno(EEXIST,
				     renameat2(AT_FDCWD, "from", AT_FDCWD, "to", RENAME_NOREPLACE));
			if (error) {
				expect_errno(error, rename("from", "to"));
				expect_equal(posix_stat("from").st_ino, number);
				expect_equal(posix_stat("to").st_ino, old);
				posix_remove(to, "to");
				expect_ok(renameat2(AT_FDCWD, "from", AT_FDCWD, "to",
						    RENAME_NOREPLACE));
			} else {
				expect_ok(rename("from", "to"));
			}
			expect_errno(ENOENT, lstat("from", &st));
			expect_equal(posix_stat("to").st_ino, number);
			posix_remove(from, "to");
		}
	}
}

static void rename_exchange_swaps_any_two(void)
{
	for (enum posix_type from = 0; from < POSIX_TYPES; from++) {
		for (enum posix_type to = 0; to < POSIX_TYPES; to++) {
			posix_failure_context("%s and %s", posix_type_name(from),
					      posix_type_name(to));
			posix_make(from, "from");
			posix_make(to, "to");
			struct stat one = posix_stat("from"), two = posix_stat("to");
			expect_ok(renameat2(AT_FDCWD, "from", AT_FDCWD, "to", RENAME_EXCHANGE));
			expect_equal(posix_stat("from").st_ino, two.st_ino);
			expect_equal(posix_stat("to").st_ino, one.st_ino);
			expect_equal(posix_stat("from").st_mode, two.st_mode);
			expect_equal(posix_stat("to").st_mode, one.st_mode);
			posix_remove(to, "from");
			posix_remove(from, "to");
		}
	}
	posix_make(REGULAR, "from");
	expect_errno(ENOENT, renameat2(AT_FDCWD, "from", AT_FDCWD, "none", RENAME_EXCHANGE));
	expect_errno(ENOENT, renameat2(AT_FDCWD, "none", AT_FDCWD, "from", RENAME_EXCHANGE));
	expect_errno(EINVAL, renameat2(AT_FDCWD, "from", AT_FDCWD, "to",
				       RENAME_EXCHANGE | RENAME_NOREPLACE));
	expect_errno(EINVAL, renameat2(AT_FDCWD, "from", AT_FDCWD, "to", RENAME_WHITEOUT));
	expect_ok(mkdir("d", 0755));
	expect_ok(mkdir("d/e", 0755));
	expect_errno(EINVAL, renameat2(AT_FDCWD, "d", AT_FDCWD, "d/e", RENAME_EXCHANGE));
	expect_errno(EINVAL, renameat2(AT_FDCWD, "d/e", AT_FDCWD, "d", RENAME_EXCHANGE));
}

static void rename_refuses_own_subtree_non_empty_target_and_dot_names(void)
{
	expect_ok(mkdir("d", 0755));
	expect_ok(mkdir("d/e", 0755));
	expect_ok(mkdir("other", 0755));
	expect_errno(EINVAL, rename("d", "d/e"));
	expect_errno(EINVAL, rename("d", "d/new"));
	expect_errno(EINVAL, rename("d", "d/e/new"));
	expect_errno(ENOTEMPTY, rename("d/e", "d"));
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_make(type, "other/f");
		expect_errno(ENOTEMPTY, rename("d", "other"));
		posix_remove(type, "other/f");
	}
	expect_errno(EBUSY, rename("d/e/.", "x"));
	expect_errno(EBUSY, rename("d/e/..", "x"));
	expect_errno(EBUSY, rename("other", "d/."));
	expect_errno(EBUSY, rename("other", "d/.."));
	expect_ok(rename("d", "other"));
	expect_ok(lstat("other/e", &(struct stat){0}));
	expect_errno(EXDEV, rename("other", "/tmp/tally-posix-nowhere"));
}

static void renamed_directory_keeps_its_contents_and_open_descriptors(void)
{
	expect_ok(mkdir("d", 0755));
	expect_ok(mkdir("d/sub", 0755));
	posix_create_file("d/sub/f", "text", 4);
	int fd = (int)expect_ok(open("d/sub/f", O_RDWR | O_CLOEXEC));
	int dir = (int)expect_ok(open("d/sub", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
	ino_t number = posix_stat("d/sub/f").st_ino;
	expect_ok(rename("d", "e"));
	expect_true(posix_file_is("e/sub/f", "text", 4));
	expect_equal(posix_stat("e/sub/f").st_ino, number);
	expect_errno(ENOENT, open("d/sub/f", O_RDONLY));
	expect_equal(pwrite(fd, "T", 1, 0), 1);
	expect_ok(close(fd));
	expect_true(posix_file_is("e/sub/f", "Text", 4));
	expect_ok(mkdirat(dir, "new", 0755));
	expect_ok(lstat("e/sub/new", &(struct stat){0}));
	expect_ok(fchdir(dir));
	expect_ok(mkdir("newer", 0755));
	expect_ok(chdir("../.."));
	expect_ok(lstat("e/sub/newer", &(struct stat){0}));
	expect_ok(close(dir));
}

static void links_hold_any_target_up_to_4095_bytes(void)
{
	char target[PATH_MAX + 1], back[PATH_MAX + 1];
	const size_t sizes[] = {1, 59, 60, 255, 1000, 4094, 4095};

	memset(target, 't', sizeof(target));
	for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
		target[sizes[i]] = '\0';
		expect_ok(symlink(target, "link"));
		expect_equal(posix_stat("link").st_size, sizes[i]);
		expect_equal(posix_mode("link"), 0777);
		expect_equal(readlink("link", back, sizeof(back)), sizes[i]);
		expect_true(memcmp(back, target, sizes[i]) == 0);
		expect_equal(readlink("link", back, 1), 1);
		expect_ok(unlink("link"));
		target[sizes[i]] = 't';
	}
	target[PATH_MAX] = '\0';
	expect_errno(ENAMETOOLONG, symlink(target, "link"));
	expect_errno(ENOENT, symlink("", "link"));
	posix_make(REGULAR, "f");
	expect_errno(EINVAL, readlink("f", back, sizeof(back)));
	expect_errno(EINVAL, readlink(".", back, sizeof(back)));
}

static void open_follows_symlinks_except_with_o_nofollow_or_o_excl(void)
{
	expect_ok(mkdir("d", 0755));
	posix_create_file("d/f", "text", 4);
	expect_ok(symlink("d", "dir"));
	expect_ok(symlink("dir/f", "file"));
	expect_ok(symlink("made", "new"));
	expect_true(posix_file_is("file", "text", 4));
	expect_true(posix_file_is("dir/f", "text", 4));
	expect_equal(posix_stat("file").st_mode & S_IFMT, S_IFLNK);
	/* O_CREAT through a dangling link creates its target, except with O_EXCL. */
	expect_errno(EEXIST, open("new", O_WRONLY | O_CREAT | O_EXCL, 0644));
	expect_ok(call_create("new"));
	expect_ok(lstat("made", &(struct stat){0}));
	expect_errno(EEXIST, mkdir("new", 0755));
	expect_errno(ELOOP, open("file", O_RDONLY | O_NOFOLLOW));
	expect_errno(ENOTDIR, open("file", O_RDONLY | O_DIRECTORY));
	expect_errno(ENOTDIR, open("dir", O_RDONLY | O_DIRECTORY | O_NOFOLLOW));
	expect_ok(close(open("dir", O_RDONLY | O_DIRECTORY)));
	expect_ok(close(open("file", O_PATH | O_NOFOLLOW)));
	expect_ok(unlink("file"));
	expect_true(posix_file_is("d/f", "text", 4));
}

static void device_nodes_keep_their_numbers(void)
{
	const dev_t numbers[] = {makedev(1, 2), makedev(0, 1), makedev(255, 255),
				 makedev(4095, 1048575), makedev(1, 3)};

	for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++) {
		expect_ok(mknod("c", S_IFCHR | 0644, numbers[i]));
		expect_ok(mknod("b", S_IFBLK | 0600, numbers[i]));
		expect_equal(posix_stat("c").st_rdev, numbers[i]);
		expect_equal(posix_stat("b").st_rdev, numbers[i]);
		expect_equal(posix_stat("c").st_mode, S_IFCHR | 0644);
		expect_equal(posix_stat("b").st_mode, S_IFBLK | 0600);
		expect_ok(unlink("c"));
		expect_ok(unlink("b"));
	}
	expect_ok(mknod("f", S_IFREG | 0640, 0));
	expect_equal(posix_stat("f").st_mode, S_IFREG | 0640);
	expect_ok(mknod("g", 0600, 0));
	expect_equal(posix_stat("g").st_mode, S_IFREG | 0600);
	expect_errno(EPERM, mknod("d", S_IFDIR | 0755, 0));
	expect_errno(EINVAL, mknod("d", S_IFLNK | 0755, 0));
	expect_equal(posix_stat("f").st_rdev, 0);
	expect_ok(mkfifo("p", 0600));
	expect_equal(posix_stat("p").st_rdev, 0);
}

static void a_hard_link_is_another_name_of_the_file(void)
{
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "f");
		if (type == DIRECTORY) {
			expect_errno(EPERM, link("f", "g"));
			expect_equal(posix_stat("f").st_nlink, 2);
			expect_errno(ENOENT, lstat("g", &(struct stat){0}));
			posix_remove(type, "f");
			continue;
		}
		expect_ok(link("f", "g"));
		expect_errno(EEXIST, link("f", "g"));
		expect_equal(posix_stat("f").st_nlink, 2);
		expect_equal(posix_stat("g").st_nlink, 2);
		expect_equal(posix_stat("g").st_ino, posix_stat("f").st_ino);
		expect_equal(posix_stat("g").st_mode & S_IFMT, posix_type_mode(type));
		/* rename(2) does nothing if both names belong to the same file. */
		expect_ok(rename("f", "g"));
		expect_ok(lstat("f", &(struct stat){0}));
		posix_remove(type, "f");
		expect_equal(posix_stat("g").st_nlink, 1);
		posix_remove(type, "g");
	}
	expect_errno(ENOENT, link("none", "g"));
}

static void a_trailing_slash_wants_a_directory(void)
{
	posix_make(REGULAR, "f");
	expect_ok(mkdir("d/", 0755));
	expect_errno(ENOTDIR, lstat("f/", &(struct stat){0}));
	expect_ok(lstat("d/", &(struct stat){0}));
	expect_errno(EISDIR, open("new/", O_WRONLY | O_CREAT, 0644));
	expect_errno(ENOENT, mkfifo("new/", 0644));
	expect_errno(ENOTDIR, rename("f", "new/"));
	expect_ok(rename("d/", "e/"));
	expect_ok(rmdir("e/"));
}

static const struct posix_rule rules[] = {
	POSIX_RULE(path_below_a_non_directory_is_enotdir),
	POSIX_RULE(missing_path_is_enoent),
	POSIX_RULE(a_name_has_255_bytes_at_most),
	POSIX_RULE(a_path_has_4095_bytes_at_most),
	POSIX_RULE(a_key_has_4095_bytes_at_most),
	POSIX_RULE(symlink_loop_is_eloop),
	POSIX_RULE(creating_an_existing_name_is_eexist),
	POSIX_RULE(unlink_removes_all_but_directories),
	POSIX_RULE(rmdir_removes_only_empty_directories),
	POSIX_RULE(a_directory_has_two_links_and_one_for_each_directory_in_it),
	POSIX_RULE(rename_keeps_inode_and_attributes_and_updates_ctime),
	POSIX_RULE(rename_replaces_a_target_unless_only_one_side_is_a_directory),
	POSIX_RULE(rename_exchange_swaps_any_two),
	POSIX_RULE(rename_refuses_own_subtree_non_empty_target_and_dot_names),
	POSIX_RULE(renamed_directory_keeps_its_contents_and_open_descriptors),
	POSIX_RULE(links_hold_any_target_up_to_4095_bytes),
	POSIX_RULE(open_follows_symlinks_except_with_o_nofollow_or_o_excl),
	POSIX_RULE(device_nodes_keep_their_numbers),
	POSIX_RULE(a_hard_link_is_another_name_of_the_file),
	POSIX_RULE(a_trailing_slash_wants_a_directory),
};

int main(void)
{
	return posix_run(rules, sizeof(rules) / sizeof(*rules));
}
