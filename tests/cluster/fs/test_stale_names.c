/* Tests calls by path while the kernel still caches names that another machine has just replaced.
 *
 * Each call has its own directory. The daemon of the calling machine is stopped while the names are
 * replaced and the calls begin. So no notification can correct the kernel in time. */
#include "base/clock.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof(*(array)))
#define CALLS_MAX 32
#define USER 54321
/* A call returns this status if it succeeds with a wrong result. */
#define WRONG 200

/* All functions get the directory of one call. */
struct call {
	const char *name;
	int (*make)(const char *dir);      /* Returns 0, an errno or WRONG. */
	bool (*has_acted)(const char *in); /* Checks one version. NULL if the call only reads. */
};

struct replacement {
	const char *name;
	void (*replace)(const char *dir);
	/* The path leads into this directory afterwards. NULL: it leads nowhere. */
	const char *newer;
	/* What was replaced is in this directory afterwards. NULL: it is deleted. */
	const char *older;
	int error; /* The calls must end with this status. */
};

struct scene {
	struct cluster *c;
	int caller; /* This node makes the calls. */
	int other;  /* This node replaces the names. */
	uid_t uid;
	bool held; /* Another process of the calling machine has the file open. */
	int rounds;
};

static int status_of(long result)
{
	return result < 0 ? errno : 0;
}

static struct stat stat_of(const char *name)
{
	struct stat st = {0};
	lstat(name, &st);
	return st;
}

/* --- the calls, which all concern d/sub or its file f --- */

static int call_chmod(const char *dir)
{
	return status_of(chmod(path("%s/d/sub/f", dir), 0600));
}

static bool has_mode(const char *in)
{
	return stat_of(path("%s/f", in)).st_mode == (S_IFREG | 0600);
}

static int call_chown(const char *dir)
{
	return status_of(chown(path("%s/d/sub/f", dir), (uid_t)-1, USER));
}

static bool has_group(const char *in)
{
	return stat_of(path("%s/f", in)).st_gid == USER;
}

static int call_utimes(const char *dir)
{
	return status_of(utimensat(AT_FDCWD, path("%s/d/sub/f", dir),
				   (struct timespec[]){{7, 0}, {7, 0}}, 0));
}

static bool has_time(const char *in)
{
	return stat_of(path("%s/f", in)).st_mtime == 7;
}

static int call_truncate(const char *dir)
{
	return status_of(truncate(path("%s/d/sub/f", dir), 1));
}

static bool is_truncated(const char *in)
{
	return stat_of(path("%s/f", in)).st_size == 1;
}

static int call_setxattr(const char *dir)
{
	return status_of(setxattr(path("%s/d/sub/f", dir), "user.set", "1", 1, 0));
}

static bool has_xattr(const char *in)
{
	return xattr_number(path("%s/f", in), "user.set") == 1;
}

static int call_removexattr(const char *dir)
{
	return status_of(removexattr(path("%s/d/sub/f", dir), "user.first"));
}

static bool lacks_xattr(const char *in)
{
	return xattr_number(path("%s/f", in), "user.first") == -ENODATA;
}

static int call_setfacl(const char *dir)
{
	/* This ACL is u::rw,g::-,o::-, and so the mode 0600. */
	static const uint32_t acl[] = {2, 0x60001, UINT32_MAX, 0x04, UINT32_MAX, 0x20, UINT32_MAX};
	return status_of(
		setxattr(path("%s/d/sub/f", dir), "system.posix_acl_access", acl, sizeof(acl), 0));
}

static int call_link(const char *dir)
{
	return status_of(link(path("%s/d/sub/f", dir), path("%s/second", dir)));
}

static bool is_linked(const char *in)
{
	return stat_of(path("%s/f", in)).st_nlink == 2;
}

static int call_overwrite(const char *dir)
{
	int fd = open(path("%s/d/sub/f", dir), O_WRONLY | O_TRUNC);
	return status_of(fd < 0 || write(fd, "x", 1) < 0 ? -1 : close(fd));
}

static int call_read(const char *dir)
{
	char text[8];
	ssize_t size = file_read(path("%s/d/sub/f", dir), text, sizeof(text));
	return size < 0 ? (int)-size : strcmp(text, "newer") == 0 ? 0 : WRONG;
}

static int call_open_added(const char *dir)
{
	return -try_open(path("%s/d/sub/newer", dir), O_RDONLY);
}

static int call_stat(const char *dir)
{
	struct stat st;
	return stat(path("%s/d/sub/f", dir), &st) < 0 ? errno : st.st_size == 5 ? 0 : WRONG;
}

static int call_list(const char *dir)
{
	char names[64];
	dir_names(path("%s/d/sub", dir), names, sizeof(names));
	return names[0] == '!'                  ? (int)strtol(names + 1, NULL, 10)
	       : strcmp(names, "f newer ") == 0 ? 0
						: WRONG;
}

static int call_versions(const char *dir)
{
	return -try_open(path("%s/d/sub/f@", dir), O_RDONLY);
}

static int call_create(const char *dir)
{
	return -file_put(path("%s/d/sub/made", dir), 0, "x", 1);
}

static int call_create_exclusive(const char *dir)
{
	return -file_put(path("%s/d/sub/made", dir), O_EXCL, "x", 1);
}

static int call_mkdir(const char *dir)
{
	return status_of(mkdir(path("%s/d/sub/made", dir), 0755));
}

static int call_symlink(const char *dir)
{
	return status_of(symlink("f", path("%s/d/sub/made", dir)));
}

static int call_rename(const char *dir)
{
	return status_of(rename(path("%s/d/sub/f", dir), path("%s/d/sub/made", dir)));
}

static bool is_made(const char *in)
{
	return stat_of(path("%s/made", in)).st_ino != 0;
}

static int call_unlink(const char *dir)
{
	return status_of(unlink(path("%s/d/sub/f", dir)));
}

static bool is_unlinked(const char *in)
{
	return stat_of(path("%s/f", in)).st_ino == 0;
}

static int call_chmod_directory(const char *dir)
{
	return status_of(chmod(path("%s/d/sub", dir), 0700));
}

static bool is_private(const char *in)
{
	return stat_of(in).st_mode == (S_IFDIR | 0700);
}

/* The kernel has both directories cached, and so sends no LOOKUP. */
static int call_exchange_directory(const char *dir)
{
	return status_of(renameat2(AT_FDCWD, path("%s/private", dir), AT_FDCWD,
				   path("%s/d/sub", dir), RENAME_EXCHANGE));
}

static const struct call file_changes[] = {
	{"chmod", call_chmod, has_mode},        {"chown", call_chown, has_group},
	{"utimes", call_utimes, has_time},      {"truncate", call_truncate, is_truncated},
	{"setxattr", call_setxattr, has_xattr}, {"removexattr", call_removexattr, lacks_xattr},
	{"setfacl", call_setfacl, has_mode},    {"overwrite", call_overwrite, is_truncated},
	{"link", call_link, is_linked},
};

static const struct call directory_changes[] = {
	{"chmod of the directory", call_chmod_directory, is_private}};

static const struct call calls_below[] = {
	{"read", call_read, NULL},
	{"stat", call_stat, NULL},
	{"list", call_list, NULL},
	{"list versions", call_versions, NULL},
	{"create", call_create, is_made},
	{"create with O_EXCL", call_create_exclusive, is_made},
	{"mkdir", call_mkdir, is_made},
	{"symlink", call_symlink, is_made},
	{"rename", call_rename, is_made},
	{"unlink", call_unlink, is_unlinked},
	{"chmod", call_chmod, has_mode},
	{"overwrite", call_overwrite, is_truncated},
	{"chmod of the directory", call_chmod_directory, is_private},
	{"exchange of the directory", call_exchange_directory, is_private},
};

/* --- the replacements: d is the older version, and next is the newer one --- */

static void move(const char *dir, const char *from, const char *to, unsigned flags)
{
	assert_int_equal(renameat2(AT_FDCWD, path("%s/%s", dir, from), AT_FDCWD,
				   path("%s/%s", dir, to), flags),
			 0);
}

static void rename_over_file(const char *dir)
{
	move(dir, "next/sub/f", "d/sub/f", 0);
}

static void exchange_files(const char *dir)
{
	move(dir, "next/sub/f", "d/sub/f", RENAME_EXCHANGE);
}

static void keep_backup(const char *dir)
{
	assert_int_equal(link(path("%s/d/sub/f", dir), path("%s/f", dir)), 0);
	rename_over_file(dir);
}

static void delete_file(const char *dir)
{
	assert_int_equal(unlink(path("%s/d/sub/f", dir)), 0);
}

static void exchange_directories(const char *dir)
{
	move(dir, "next", "d", RENAME_EXCHANGE);
}

static void exchange_with_link(const char *dir)
{
	assert_int_equal(symlink("./next/", path("%s/link", dir)), 0);
	move(dir, "link", "d", RENAME_EXCHANGE);
}

static void exchange_with_link_upwards(const char *dir)
{
	assert_int_equal(symlink("../next/sub", path("%s/link", dir)), 0);
	move(dir, "link", "d/sub", RENAME_EXCHANGE);
}

static void exchange_with_file(const char *dir)
{
	move(dir, "next/sub/f", "d", RENAME_EXCHANGE);
}

/* --- running the calls --- */

static void make_version(const char *dir, const char *text)
{
	const char *sub = path("%s/sub", dir), *file = path("%s/f", sub);
	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(mkdir(sub, 0755), 0);
	assert_int_equal(file_write(file, text), 0);
	assert_int_equal(setxattr(file, "user.first", "1", 1, 0), 0);
	assert_int_equal(mknod(path("%s/%s", sub, text), S_IFREG | 0644, 0), 0);
}

/* Fills the directory of one call: d/sub/f has "old", next/sub/f has "newer", and "private" is an
 * empty directory. */
static void make_versions(const struct scene *s, const char *dir)
{
	static const char *const owned[] = {".",       "private", "d",        "d/sub",
					    "d/sub/f", "next",    "next/sub", "next/sub/f"};
	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(mkdir(path("%s/private", dir), 0700), 0);
	make_version(path("%s/d", dir), "old");
	make_version(path("%s/next", dir), "newer");
	for (size_t i = 0; s->uid && i < COUNT(owned); i++)
		assert_int_equal(chown(path("%s/%s", dir, owned[i]), s->uid, 0), 0);
}

/* Makes the kernel cache the dentries and attributes of the whole path. */
static void cache_path(const char *dir)
{
	static const char *const parts[] = {"..", ".", "private", "d", "d/sub", "d/sub/f"};
	struct statx st;
	for (size_t i = 0; i < COUNT(parts); i++)
		assert_int_equal(statx(AT_FDCWD, path("%s/%s", dir, parts[i]), AT_STATX_FORCE_SYNC,
				       STATX_BASIC_STATS, &st),
				 0);
}

static bool is_waiting(void *pid)
{
	char text[512];
	return file_read(path("/proc/%d/stat", *(pid_t *)pid), text, sizeof(text)) > 0 &&
	       !strstr(text, ") R ");
}

/* Makes the call in a child, and returns its pid once it has blocked or ended. */
static pid_t begin_call(const struct scene *s, const struct call *call, const char *dir)
{
	pid_t pid = fork();
	if (pid == 0)
		_exit(s->uid && (setgid(s->uid) < 0 || setuid(s->uid) < 0) ? WRONG
									   : call->make(dir));
	assert_true(pid > 0 && wait_until(is_waiting, &pid, CLUSTER_WAIT_MS));
	return pid;
}

static const char *dir_of(const struct scene *s, int node, size_t call)
{
	return path("%s/%d-%zu", s->c->nodes[node].mount, s->rounds, call);
}

/* Returns the directory of a call at the newest revision. The present tree could still show what
 * the kernel has cached. */
static const char *outcome_of(const struct scene *s, size_t call)
{
	return path("%s/@%llu/%d-%zu", s->c->nodes[s->other].mount,
		    (unsigned long long)node_status_number(s->c, s->other, "revision"), s->rounds,
		    call);
}

/* Returns what is wrong with the outcome of a call, or NULL. */
static const char *judge(const struct replacement *r, const struct call *call, const char *dir,
			 int status)
{
	/* If the old file's deletion reaches the kernel within link(2), the kernel itself refuses
	 * the call, as on a local disk. docs/semantics.md names this exception. */
	if (call->make == call_link && r->replace == rename_over_file && status == ENOENT)
		return is_linked(path("%s/%s", dir, r->newer)) ? "refused, but linked" : NULL;
	if (status != r->error)
		return status == WRONG ? "a wrong result" : strerror(status);
	if (call->has_acted && r->newer && !call->has_acted(path("%s/%s", dir, r->newer)))
		return "the newer version is unchanged";
	if (call->has_acted && r->older && call->has_acted(path("%s/%s", dir, r->older)))
		return "the older version is changed";
	return NULL;
}

/* Makes each call on a follower, whose kernel has cached the path that `r` then replaces on the
 * leader. Each call must act on the newer version only. */
static void assert_calls_after(struct scene *s, const struct replacement *r,
			       const struct call *calls, size_t count)
{
	pid_t pids[CALLS_MAX];
	int held[CALLS_MAX], statuses[CALLS_MAX], failed = 0;

	s->rounds++;
	s->other = cluster_leader(s->c);
	s->caller = (s->other + 1) % s->c->count;
	for (size_t i = 0; i < count; i++)
		make_versions(s, dir_of(s, s->other, i));
	cluster_settle(s->c);
	for (size_t i = 0; i < count; i++) {
		cache_path(dir_of(s, s->caller, i));
		held[i] =
			s->held ? open(path("%s/d/sub/f", dir_of(s, s->caller, i)), O_RDONLY) : -1;
	}
	node_pause(s->c, s->caller);
	for (size_t i = 0; i < count; i++) {
		r->replace(dir_of(s, s->other, i));
		pids[i] = begin_call(s, &calls[i], dir_of(s, s->caller, i));
	}
	node_resume(s->c, s->caller);
	for (size_t i = 0; i < count; i++)
		assert_true(await_child_exit(pids[i], CLUSTER_WAIT_MS, &statuses[i]));
	cluster_settle(s->c);
	for (size_t i = 0; i < count; i++) {
		const char *wrong = judge(r, &calls[i], outcome_of(s, i), statuses[i]);
		if (wrong)
			note("%s by user %d after %s: %s", calls[i].name, (int)s->uid, r->name,
			     wrong);
		failed += wrong != NULL;
		if (held[i] >= 0)
			close(held[i]);
	}
	assert_int_equal(failed, 0);
}

static struct scene start_cluster(const char *consistency)
{
	struct cluster *c =
		cluster_up(3, formatted("timeout=30s,allow_other,consistency=%s", consistency));
	assert_int_equal(chmod(c->dir, 0755), 0);
	return (struct scene){.c = c};
}

static const struct replacement exchanged_directory = {
	"an exchange of directories", exchange_directories, "d/sub", "next/sub", 0};

/* Another node replaces a cached file in each of these ways. Calls such as chmod must then change
 * the new file, and leave the old one alone. */
static void a_change_by_path_ignores_a_stale_dentry_on_a_serial_mount(void **state)
{
	static const struct replacement replacements[] = {
		{"a rename over the file", rename_over_file, "d/sub", NULL, 0},
		{"an exchange of files", exchange_files, "d/sub", "next/sub", 0},
		{"a save that keeps a backup", keep_backup, "d/sub", ".", 0},
		{"a deletion", delete_file, NULL, NULL, ENOENT},
	};
	(void)state;
	struct scene s = start_cluster("serial");
	for (size_t i = 0; i < COUNT(replacements); i++)
		assert_calls_after(&s, &replacements[i], file_changes, COUNT(file_changes));
	assert_calls_after(&s, &exchanged_directory, file_changes, COUNT(file_changes));
	assert_calls_after(&s, &exchanged_directory, directory_changes, COUNT(directory_changes));
	s.uid = USER;
	s.held = true;
	assert_calls_after(&s, &replacements[1], file_changes, COUNT(file_changes));
}

/* fchmod(2) must change the open file, although another node or this one has renamed it. The kernel
 * repeats no call through a descriptor, so ESTALE would reach the program. */
static void a_change_through_a_descriptor_stays_with_its_file(void **state)
{
	struct scene s = start_cluster("serial");
	const char *here = s.c->nodes[0].mount, *there = s.c->nodes[1].mount;
	int status;
	(void)state;
	assert_int_equal(file_write(path("%s/f", there), "old"), 0);
	assert_int_equal(file_write(path("%s/own", there), "old"), 0);
	cluster_settle(s.c);
	int fd = open(path("%s/f", here), O_RDONLY), own = open(path("%s/own", here), O_RDONLY);
	move(there, "f", "moved", /*flags=*/0);
	assert_int_equal(fchmod(fd, 0600), 0);
	assert_int_equal(stat_of(path("%s/moved", here)).st_mode, S_IFREG | 0600);
	/* A child inherits the descriptor of a file whose name this mount has changed. */
	move(here, "own", "renamed", /*flags=*/0);
	pid_t pid = fork();
	if (pid == 0)
		_exit(status_of(fchmod(own, 0600) < 0 || unlink(path("%s/renamed", here)) < 0
					? -1
					: fchmod(own, 0400)));
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_int_equal(status, 0);
	close(fd);
	close(own);
}

static const struct replacement exchanged_link = {"an exchange with a link", exchange_with_link,
						  "next/sub", "link/sub", 0};

/* Another node exchanges a cached directory with a symlink, another directory or a file. Each call
 * must get what the path leads to afterwards. */
static void a_call_below_a_replaced_directory_follows_the_new_path(void **state)
{
	static const struct replacement file = {"an exchange with a file", exchange_with_file, NULL,
						"next/sub/f/sub", ENOTDIR};
	static const struct replacement upwards = {
		"an exchange with a link to ..", exchange_with_link_upwards, "next/sub", "link", 0};
	struct scene s = start_cluster("linearizable");
	(void)state;
	assert_calls_after(&s, &exchanged_link, calls_below, COUNT(calls_below));
	assert_calls_after(&s, &exchanged_directory, calls_below, COUNT(calls_below));
	assert_calls_after(&s, &file, calls_below, COUNT(calls_below));
	/* The daemon does not follow this link, so the calls from mkdir(2) on are left out. */
	assert_calls_after(&s, &upwards, calls_below, 6);
	const struct call added = {"open of a name that the old one lacks", call_open_added, NULL};
	assert_calls_after(&s, &exchanged_link, &added, 1);
	assert_calls_after(&s, &exchanged_directory, &added, 1);
	s.uid = USER;
	assert_calls_after(&s, &exchanged_link, calls_below, COUNT(calls_below));
}

/* Another node exchanges a cached directory with a symlink. Each call must act on the new
 * target. */
static void a_leased_mount_follows_a_directory_replaced_by_a_symlink(void **state)
{
	struct scene s = start_cluster("leased");
	(void)state;
	assert_calls_after(&s, &exchanged_link, calls_below, COUNT(calls_below));
}

/* Reads until the file "end" is there. Both versions are always whole. A failed read reports its
 * duration, because docs/semantics.md allows ESTALE for a call that takes over a
 * second. */
static int read_during_exchanges(const char *dir)
{
	while (access(path("%s/end", dir), F_OK) != 0) {
		int64_t began_ns = clock_mono_ns();
		int status = call_read(dir);
		if (status != 0 && status != WRONG) {
			dprintf(STDERR_FILENO, "# error: a read failed after %.0f ms: %s\n",
				(double)(clock_mono_ns() - began_ns) / 1e6, strerror(status));
			return status;
		}
	}
	return 0;
}

/* One exchange is complete when a call begins. The next can happen while the kernel retries the
 * path walk. The calls return WRONG for the old version, which is back in place in odd rounds. */
static void a_directory_that_is_exchanged_over_and_over_is_never_missing_or_old(void **state)
{
	struct scene s = start_cluster("linearizable");
	const char *there = dir_of(&s, /*node=*/0, 0), *here = dir_of(&s, /*node=*/1, 0);
	int status, wrong = 0;
	(void)state;
	make_versions(&s, there);
	assert_int_equal(symlink("next", path("%s/link", there)), 0);
	for (int i = 0; i < scaled_count(200); i++) {
		/* stat(2) of a directory ends a path walk without any request that shows this to
		 * the daemon. */
		stat_of(path("%s/d/sub", here));
		move(there, "link", "d", RENAME_EXCHANGE);
		wrong += (i % 4 < 2 ? call_list(here) : call_read(here)) != (i % 2 ? WRONG : 0);
	}
	/* With several readers, the kernel often looks the last name up twice in one walk. */
	pid_t readers[4];
	for (size_t i = 0; i < COUNT(readers); i++)
		readers[i] = begin_call(&s, &(struct call){.make = read_during_exchanges}, here);
	for (int i = 0; i < scaled_count(400); i++)
		move(there, "link", "d", RENAME_EXCHANGE);
	assert_int_equal(file_write(path("%s/end", there), "x"), 0);
	for (size_t i = 0; i < COUNT(readers); i++) {
		assert_true(await_child_exit(readers[i], CLUSTER_WAIT_MS, &status));
		assert_int_equal(status, 0);
	}
	assert_int_equal(wrong, 0);
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_change_by_path_ignores_a_stale_dentry_on_a_serial_mount),
		TEST(a_change_through_a_descriptor_stays_with_its_file),
		TEST(a_call_below_a_replaced_directory_follows_the_new_path),
		TEST(a_leased_mount_follows_a_directory_replaced_by_a_symlink),
		TEST(a_directory_that_is_exchanged_over_and_over_is_never_missing_or_old),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
