/* Tests access, modification and change times: which calls set them, which do not, and who may set
 * them.
 *
 * Each test is a "rule" of posix.h. It runs as root in a new, empty working directory on a single
 * node, with umask 0, first on a linearizable mount and then on a serial one. The expect_ macros
 * record a failure and let the rule continue. posix_make() creates a file of a given type, and
 * posix_stat() is lstat(2). posix_as() switches to a user with a primary and a supplementary group.
 * A loop over the types "< SYMLINK" covers all but symbolic links. posix_atime(), posix_mtime() and
 * posix_ctime() are in nanoseconds. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

enum changed_times { NO_TIME, ONLY_CTIME, MTIME_AND_CTIME };

#define ALICE 65534
#define BOB 65533
#define STAFF 65530
#define GUESTS 65529
#define SECOND INT64_C(1000000000)

static int64_t now_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_REALTIME, &t);
	return (int64_t)t.tv_sec * SECOND + t.tv_nsec;
}

static int set_times(const char *name, struct timespec atime, struct timespec mtime)
{
	return utimensat(AT_FDCWD, name, (struct timespec[]){atime, mtime}, AT_SYMLINK_NOFOLLOW);
}

static void utimensat_sets_both_times_to_the_nanosecond(void)
{
	static const struct timespec cases[][2] = {
		{{1900000000, 123456789}, {1950000000, 987654321}},
		{{0, 0}, {0, 1}},
		{{1, 999999999}, {2147483647, 999999999}},
		{{2147483648, 0}, {4294967296, 0}}, /* 32 bits are not enough */
		{{-1, 0}, {-2, 999999999}},         /* before 1970 */
		{{-2147483648, 5}, {9000000000, 7}},
	};

	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_make(type, "f");
		for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
			posix_failure_context("%s, case %zu", posix_type_name(type), i);
			int64_t changed = posix_ctime("f");
			expect_ok(set_times("f", cases[i][0], cases[i][1]));
			struct stat st = posix_stat("f");
			expect_equal(st.st_atim.tv_sec, cases[i][0].tv_sec);
			expect_equal(st.st_atim.tv_nsec, cases[i][0].tv_nsec);
			expect_equal(st.st_mtim.tv_sec, cases[i][1].tv_sec);
			expect_equal(st.st_mtim.tv_nsec, cases[i][1].tv_nsec);
			expect_true(posix_ctime("f") > changed);
		}
		posix_remove(type, "f");
	}
}

/* Times are stored as 64-bit nanoseconds, which reach about 9.2 billion seconds from 1970. */
static void out_of_range_times_are_clamped(void)
{
	posix_make(REGULAR, "f");
	expect_ok(set_times("f", (struct timespec){INT64_C(1) << 40, 5},
			    (struct timespec){-(INT64_C(1) << 40), 5}));
	struct stat st = posix_stat("f");
	expect_true(st.st_atim.tv_sec > 9000000000);
	expect_true(st.st_mtim.tv_sec < -9000000000);
	int fd = (int)expect_ok(open("f", O_RDWR | O_CLOEXEC));
	expect_equal(write(fd, "x", 1), 1);
	expect_ok(futimens(fd, (struct timespec[]){{-5, 6}, {INT64_C(1) << 40, 5}}));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_atim.tv_sec, -5);
	expect_equal(st.st_atim.tv_nsec, 6);
	expect_true(st.st_mtim.tv_sec > 9000000000);
	expect_ok(close(fd));
	expect_equal(posix_stat("f").st_atim.tv_sec, -5);
	expect_equal(posix_stat("f").st_mtim.tv_sec, st.st_mtim.tv_sec);
}

static void utime_now_sets_and_utime_omit_keeps_each_time(void)
{
	const struct timespec now = {0, UTIME_NOW}, omit = {0, UTIME_OMIT},
			      fixed = {1234567890, 42};

	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_failure_context("%s", posix_type_name(type));
		posix_make(type, "f");
		expect_ok(set_times("f", fixed, fixed));
		expect_ok(set_times("f", omit, (struct timespec){5, 6}));
		expect_equal(posix_atime("f"), fixed.tv_sec * SECOND + 42);
		expect_equal(posix_mtime("f"), 5 * SECOND + 6);
		expect_ok(set_times("f", (struct timespec){7, 8}, omit));
		expect_equal(posix_atime("f"), 7 * SECOND + 8);
		expect_equal(posix_mtime("f"), 5 * SECOND + 6);
		int64_t before = now_ns();
		expect_ok(set_times("f", now, omit));
		expect_true(posix_atime("f") >= before - SECOND &&
			    posix_atime("f") <= now_ns() + SECOND);
		expect_equal(posix_mtime("f"), 5 * SECOND + 6);
		expect_ok(set_times("f", omit, now));
		expect_true(posix_mtime("f") >= before - SECOND &&
			    posix_mtime("f") <= now_ns() + SECOND);
		int64_t atime = posix_atime("f"), mtime = posix_mtime("f"),
			changed = posix_ctime("f");
		expect_ok(set_times("f", omit, omit));
		expect_equal(posix_atime("f"), atime);
		expect_equal(posix_mtime("f"), mtime);
		expect_equal(posix_ctime("f"), changed);
		expect_ok(utimensat(AT_FDCWD, "f", NULL, AT_SYMLINK_NOFOLLOW));
		expect_true(posix_mtime("f") > mtime);
		expect_equal(posix_mtime("f"), posix_atime("f"));
		expect_errno(EINVAL, set_times("f", (struct timespec){0, SECOND}, omit));
		posix_remove(type, "f");
	}
}

/* Only the owner may set explicit times. Any user with write permission may set the current
 * time. */
static void setting_times_needs_ownership_or_write_permission(void)
{
	static const struct {
		uid_t uid;
		gid_t gid;
		mode_t mode;
		/* The errno for setting explicit times and the current time, or 0. */
		int given, now;
	} cases[] = {
		{ALICE, STAFF, 0644, 0, 0},    {ALICE, STAFF, 0444, 0, 0},
		{BOB, STAFF, 0664, EPERM, 0},  {BOB, STAFF, 0644, EPERM, EACCES},
		{BOB, GUESTS, 0666, EPERM, 0}, {BOB, GUESTS, 0664, EPERM, EACCES},
	};
	const struct timespec given = {1, 2}, now = {0, UTIME_NOW}, omit = {0, UTIME_OMIT};

	for (enum posix_type type = 0; type < SYMLINK; type++) {
		posix_make(type, "f");
		expect_ok(chown("f", ALICE, STAFF));
		for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
			posix_failure_context("%s, case %zu", posix_type_name(type), i);
			expect_ok(chmod("f", cases[i].mode));
			int64_t changed = posix_ctime("f");
			posix_as(cases[i].uid, cases[i].gid, cases[i].gid);
			if (cases[i].given) {
				expect_errno(EPERM, set_times("f", given, given));
				expect_errno(EPERM, set_times("f", now, omit));
				expect_errno(EPERM, set_times("f", omit, given));
			} else {
				expect_ok(set_times("f", given, given));
				expect_ok(set_times("f", now, omit));
				expect_ok(set_times("f", omit, given));
			}
			if (cases[i].now) {
				expect_errno(EACCES, set_times("f", now, now));
				expect_errno(EACCES, utimensat(AT_FDCWD, "f", NULL, 0));
				expect_equal(posix_ctime("f"), changed);
			} else {
				expect_ok(set_times("f", now, now));
				expect_ok(utimensat(AT_FDCWD, "f", NULL, 0));
			}
			expect_ok(set_times("f", omit, omit));
			posix_as_root();
		}
		posix_remove(type, "f");
	}
}

/* The effect of a call on the directory "d" and on "d/f". */
struct effect {
	const char *what;
	int (*act)(void);
	enum changed_times of_directory, of_file;
};

static int act_write(void)
{
	return file_append("d/f", "more");
}

static int act_truncate(void)
{
	return truncate("d/f", 1);
}

static int act_open_truncating(void)
{
	int fd = open("d/f", O_WRONLY | O_TRUNC | O_CLOEXEC);
	return close(fd);
}

static int act_ftruncate(void)
{
	int fd = open("d/f", O_WRONLY | O_CLOEXEC);
	return ftruncate(fd, 100) + close(fd);
}

static int act_truncate_again(void)
{
	return truncate("d/f", 0);
}

static int act_ftruncate_again(void)
{
	int fd = open("d/f", O_WRONLY | O_CLOEXEC);
	return ftruncate(fd, 0) + close(fd);
}

static int act_fallocate(void)
{
	int fd = open("d/f", O_WRONLY | O_CLOEXEC);
	return fallocate(fd, 0, 0, 5000) + close(fd);
}

static int act_chmod(void)
{
	return chmod("d/f", 0600);
}

static int act_chown(void)
{
	return chown("d/f", 1, 2);
}

static int act_setxattr(void)
{
	return setxattr("d/f", "user.a", "b", 1, 0);
}

static int act_removexattr(void)
{
	return removexattr("d/f", "user.there");
}

static int act_open_existing(void)
{
	return close(open("d/f", O_RDWR | O_CREAT | O_CLOEXEC, 0644));
}

static int act_read(void)
{
	char buffer[16];
	return file_read("d/f", buffer, sizeof(buffer)) < 0 ? -1 : 0;
}

static int act_stat(void)
{
	struct stat st;
	return lstat("d/f", &st);
}

static int act_create(void)
{
	return file_write("d/new", "x");
}

static int act_create_empty(void)
{
	return close(open("d/new", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
}

static int act_mkdir(void)
{
	return mkdir("d/new", 0755);
}

static int act_rmdir(void)
{
	return rmdir("d/sub");
}

static int act_mkfifo(void)
{
	return mkfifo("d/new", 0644);
}

static int act_symlink(void)
{
	return symlink("x", "d/new");
}

static int act_link(void)
{
	return link("d/f", "d/link");
}

static int act_unlink_link(void)
{
	return link("d/f", "link") + unlink("link");
}

static int act_unlink(void)
{
	return unlink("d/other");
}

static int act_rename(void)
{
	return rename("d/f", "d/g") + rename("d/g", "d/f");
}

static int act_rename_over(void)
{
	return rename("d/f", "d/other") + rename("d/other", "d/f");
}

static int act_rename_away(void)
{
	return rename("d/other", "elsewhere");
}

static int act_rename_in(void)
{
	return rename("outside", "d/inside");
}

static int act_exchange(void)
{
	return renameat2(AT_FDCWD, "d/f", AT_FDCWD, "d/other", RENAME_EXCHANGE) +
	       renameat2(AT_FDCWD, "d/f", AT_FDCWD, "d/other", RENAME_EXCHANGE);
}

static int act_rename_to_itself(void)
{
	return rename("d/f", "d/f");
}

static int act_chmod_directory(void)
{
	return chmod("d", 0700);
}

static int act_utime_now(void)
{
	return utimensat(AT_FDCWD, "d/f", NULL, 0);
}

static const struct effect effects[] = {
	{"write", act_write, NO_TIME, MTIME_AND_CTIME},
	{"truncate", act_truncate, NO_TIME, MTIME_AND_CTIME},
	{"open with O_TRUNC", act_open_truncating, NO_TIME, MTIME_AND_CTIME},
	{"ftruncate", act_ftruncate, NO_TIME, MTIME_AND_CTIME},
	{"fallocate", act_fallocate, NO_TIME, MTIME_AND_CTIME},
	{"chmod", act_chmod, NO_TIME, ONLY_CTIME},
	{"chown", act_chown, NO_TIME, ONLY_CTIME},
	{"setxattr", act_setxattr, NO_TIME, ONLY_CTIME},
	{"removexattr", act_removexattr, NO_TIME, ONLY_CTIME},
	{"open with O_CREAT of what is there", act_open_existing, NO_TIME, NO_TIME},
	{"read", act_read, NO_TIME, NO_TIME},
	{"stat", act_stat, NO_TIME, NO_TIME},
	{"creation with content", act_create, MTIME_AND_CTIME, NO_TIME},
	{"creation", act_create_empty, MTIME_AND_CTIME, NO_TIME},
	{"mkdir", act_mkdir, MTIME_AND_CTIME, NO_TIME},
	{"rmdir", act_rmdir, MTIME_AND_CTIME, NO_TIME},
	{"mkfifo", act_mkfifo, MTIME_AND_CTIME, NO_TIME},
	{"symlink", act_symlink, MTIME_AND_CTIME, NO_TIME},
	{"link", act_link, MTIME_AND_CTIME, ONLY_CTIME},
	{"link and unlink elsewhere", act_unlink_link, NO_TIME, ONLY_CTIME},
	{"unlink", act_unlink, MTIME_AND_CTIME, NO_TIME},
	{"rename", act_rename, MTIME_AND_CTIME, ONLY_CTIME},
	{"rename over a file", act_rename_over, MTIME_AND_CTIME, ONLY_CTIME},
	{"rename out of it", act_rename_away, MTIME_AND_CTIME, NO_TIME},
	{"rename into it", act_rename_in, MTIME_AND_CTIME, NO_TIME},
	{"RENAME_EXCHANGE", act_exchange, MTIME_AND_CTIME, ONLY_CTIME},
	{"rename to itself", act_rename_to_itself, NO_TIME, NO_TIME},
	{"chmod of the directory", act_chmod_directory, ONLY_CTIME, NO_TIME},
	{"utimensat to now", act_utime_now, NO_TIME, MTIME_AND_CTIME},
};

/* Asserts that exactly the times that `effect` names have advanced between two stats. */
static void assert_times_changed(enum changed_times effect, const struct stat *before,
				 const struct stat *after)
{
	const struct timespec *m = &before->st_mtim, *M = &after->st_mtim, *c = &before->st_ctim,
			      *C = &after->st_ctim;
	bool modified =
		M->tv_sec > m->tv_sec || (M->tv_sec == m->tv_sec && M->tv_nsec > m->tv_nsec);
	bool changed = C->tv_sec > c->tv_sec || (C->tv_sec == c->tv_sec && C->tv_nsec > c->tv_nsec);

	expect_equal(modified, effect == MTIME_AND_CTIME);
	expect_equal(changed, effect != NO_TIME);
	if (effect != MTIME_AND_CTIME)
		expect_true(m->tv_sec == M->tv_sec && m->tv_nsec == M->tv_nsec);
}

/* Runs each entry of effects[] on a new directory d, and compares the times of d and d/f. */
static void each_call_updates_mtime_and_ctime_as_posix_requires(void)
{
	for (size_t i = 0; i < sizeof(effects) / sizeof(*effects); i++) {
		posix_failure_context("%s", effects[i].what);
		expect_ok(mkdir("d", 0755));
		expect_ok(mkdir("d/sub", 0755));
		posix_create_file("d/f", "some text", 9);
		posix_create_file("d/other", "x", 1);
		posix_create_file("outside", "x", 1);
		expect_ok(setxattr("d/f", "user.there", "x", 1, 0));
		struct stat d = posix_stat("d"), f = posix_stat("d/f");
		expect_equal(effects[i].act(), 0);
		struct stat d2 = posix_stat("d"), f2 = posix_stat("d/f");
		assert_times_changed(effects[i].of_directory, &d, &d2);
		assert_times_changed(effects[i].of_file, &f, &f2);
		expect_ok(f.st_ino == f2.st_ino ? 0 : -1);
		expect_ok(rename("d", path("done%zu", i)));
	}
}

/* `> stamp` relies on this. */
static void a_truncation_that_leaves_the_size_sets_the_times(void)
{
	int (*const acts[])(void) = {act_open_truncating, act_truncate_again, act_ftruncate_again};

	expect_ok(mkdir("d", 0755));
	/* mknod(2) commits at once, unlike open(2) of a new empty file. */
	expect_ok(mknod("d/f", S_IFREG | 0644, 0));
	for (size_t i = 0; i < sizeof(acts) / sizeof(*acts); i++) {
		posix_failure_context("%zu", i);
		struct stat d = posix_stat("d"), f = posix_stat("d/f");
		expect_equal(acts[i](), 0);
		struct stat d2 = posix_stat("d"), f2 = posix_stat("d/f");
		assert_times_changed(NO_TIME, &d, &d2);
		assert_times_changed(MTIME_AND_CTIME, &f, &f2);
	}
	/* A truncation after futimens(2) sets the mtime again. */
	int fd = (int)expect_ok(open("d/f", O_WRONLY | O_TRUNC | O_CLOEXEC));
	int64_t before = posix_mtime("d/f");
	expect_ok(futimens(fd, (struct timespec[]){{1, 2}, {3, 4}}));
	expect_ok(ftruncate(fd, 0));
	expect_ok(close(fd));
	expect_true(posix_mtime("d/f") > before);
}

/* Each of these calls fails, for various reasons. */
static void a_call_that_fails_changes_no_time(void)
{
	const struct timespec given = {1, 2};

	expect_ok(mkdir("d", 0755));
	expect_ok(mkdir("d/sub", 0755));
	posix_create_file("d/sub/x", "x", 1);
	posix_create_file("d/f", "some text", 9);
	posix_create_file("d/other", "x", 1);
	struct stat d = posix_stat("d"), f = posix_stat("d/f"), sub = posix_stat("d/sub");
	posix_as(BOB, STAFF, STAFF);
	expect_errno(EACCES, truncate("d/f", 1));
	expect_errno(EPERM, chmod("d/f", 0600));
	expect_errno(EPERM, chown("d/f", BOB, STAFF));
	expect_errno(EPERM, set_times("d/f", given, given));
	expect_errno(EACCES, setxattr("d/f", "user.a", "b", 1, 0));
	expect_errno(EACCES, mkdir("d/new", 0755));
	expect_errno(EACCES, unlink("d/f"));
	expect_errno(EACCES, rename("d/f", "d/g"));
	posix_as_root();
	expect_errno(EEXIST, mkdir("d/f", 0755));
	expect_errno(EEXIST, mkfifo("d/f", 0644));
	expect_errno(EEXIST, symlink("x", "d/f"));
	expect_errno(EEXIST, open("d/f", O_CREAT | O_EXCL | O_WRONLY, 0644));
	expect_errno(ENOTEMPTY, rmdir("d/sub"));
	expect_errno(EISDIR, unlink("d/sub"));
	expect_errno(ENOTDIR, rmdir("d/f"));
	expect_errno(ENOENT, unlink("d/none"));
	expect_errno(EISDIR, rename("d/f", "d/sub"));
	expect_errno(ENOTDIR, rename("d/sub", "d/f"));
	expect_errno(EEXIST, renameat2(AT_FDCWD, "d/f", AT_FDCWD, "d/other", RENAME_NOREPLACE));
	expect_errno(ENOENT, renameat2(AT_FDCWD, "d/f", AT_FDCWD, "d/none", RENAME_EXCHANGE));
	expect_errno(EINVAL, truncate("d/f", -1));
	expect_errno(EPERM, link("d/sub", "d/link"));
	expect_errno(EEXIST, link("d/f", "d/other"));
	expect_errno(ENODATA, removexattr("d/f", "user.a"));
	expect_errno(ENODATA, setxattr("d/f", "user.a", "b", 1, XATTR_REPLACE));
	struct stat d2 = posix_stat("d"), f2 = posix_stat("d/f"), sub2 = posix_stat("d/sub");
	assert_times_changed(NO_TIME, &d, &d2);
	assert_times_changed(NO_TIME, &f, &f2);
	assert_times_changed(NO_TIME, &sub, &sub2);
	expect_equal(d.st_nlink, d2.st_nlink);
}

static void creation_sets_the_times_of_the_file_and_its_directory(void)
{
	for (enum posix_type type = 0; type < POSIX_TYPES; type++) {
		posix_failure_context("%s", posix_type_name(type));
		int64_t before = posix_ctime(".");
		posix_make(type, "f");
		struct stat st = posix_stat("f");
		expect_true(posix_atime("f") > before);
		expect_true(posix_mtime("f") > before);
		expect_true(posix_ctime("f") > before);
		expect_true(posix_mtime(".") > before);
		expect_true(posix_ctime(".") > before);
		expect_equal(st.st_nlink, type == DIRECTORY ? 2 : 1);
		posix_remove(type, "f");
	}
}

/* Other nodes learn of a change later than this machine does. That writeback must not change any
 * time. */
static void writeback_changes_no_timestamp(void)
{
	int fd = (int)expect_ok(open("f", O_RDWR | O_CREAT | O_CLOEXEC, 0644));
	struct stat d = posix_stat("."), f = posix_stat("f");

	expect_ok(fsync(fd));
	struct stat d2 = posix_stat("."), f2 = posix_stat("f");
	assert_times_changed(NO_TIME, &d, &d2);
	assert_times_changed(NO_TIME, &f, &f2);
	expect_equal(write(fd, "x", 1), 1);
	expect_ok(fchmod(fd, 0600));
	f = posix_stat("f");
	expect_ok(close(fd));
	d2 = posix_stat(".");
	f2 = posix_stat("f");
	assert_times_changed(NO_TIME, &d, &d2);
	assert_times_changed(NO_TIME, &f, &f2);
	/* This file is deleted before any other node has learned of it. */
	expect_ok(unlink("f"));
	d = posix_stat(".");
	fd = (int)expect_ok(open("f", O_RDWR | O_CREAT | O_CLOEXEC, 0644));
	d2 = posix_stat(".");
	assert_times_changed(MTIME_AND_CTIME, &d, &d2);
	expect_ok(unlink("f"));
	d = posix_stat(".");
	assert_times_changed(MTIME_AND_CTIME, &d2, &d);
	expect_ok(close(fd));
	d2 = posix_stat(".");
	assert_times_changed(NO_TIME, &d, &d2);
}

/* fstat(2) shows the current times of a file that is being written. Explicit times survive later
 * calls only if those calls change no content. */
static void an_open_file_shows_its_times_before_and_after_its_close(void)
{
	struct stat st;
	int64_t before = now_ns();

	int fd = (int)expect_ok(open("f", O_RDWR | O_CREAT | O_CLOEXEC, 0644));
	expect_equal(write(fd, "x", 1), 1);
	expect_ok(fstat(fd, &st));
	expect_true((int64_t)st.st_mtim.tv_sec * SECOND + st.st_mtim.tv_nsec >= before);
	expect_ok(futimens(fd, (struct timespec[]){{5, 6}, {7, 8}}));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_atim.tv_sec, 5);
	expect_equal(st.st_mtim.tv_sec, 7);
	expect_equal(st.st_mtim.tv_nsec, 8);
	expect_ok(close(fd));
	expect_equal(posix_atime("f"), 5 * SECOND + 6);
	expect_equal(posix_mtime("f"), 7 * SECOND + 8);
	expect_true(posix_ctime("f") >= before);
	fd = (int)expect_ok(open("f", O_RDWR | O_CLOEXEC));
	expect_ok(futimens(fd, (struct timespec[]){{9, 0}, {10, 0}}));
	expect_equal(posix_mtime("f"), 10 * SECOND);
	expect_equal(write(fd, "y", 1), 1);
	expect_ok(close(fd));
	expect_equal(posix_atime("f"), 9 * SECOND);
	expect_true(posix_mtime("f") >= before);
}

static const struct posix_rule rules[] = {
	POSIX_RULE(utimensat_sets_both_times_to_the_nanosecond),
	POSIX_RULE(out_of_range_times_are_clamped),
	POSIX_RULE(utime_now_sets_and_utime_omit_keeps_each_time),
	POSIX_RULE(setting_times_needs_ownership_or_write_permission),
	POSIX_RULE(each_call_updates_mtime_and_ctime_as_posix_requires),
	POSIX_RULE(a_truncation_that_leaves_the_size_sets_the_times),
	POSIX_RULE(a_call_that_fails_changes_no_time),
	POSIX_RULE(creation_sets_the_times_of_the_file_and_its_directory),
	POSIX_RULE(writeback_changes_no_timestamp),
	POSIX_RULE(an_open_file_shows_its_times_before_and_after_its_close),
};

int main(void)
{
	return posix_run(rules, sizeof(rules) / sizeof(*rules));
}
