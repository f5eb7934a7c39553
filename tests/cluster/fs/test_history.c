/* Tests access to old revisions: every form of a revision path, and programs that are unaware of
 * them. It runs on linearizable and serial mounts, with one node and with three.
 *
 * NAME@REV is a file at a revision, NAME@TIME at a time, and NAME@-1 its previous version. DIR/@REV
 * is a whole old tree, and NAME@ lists the versions. Writes go through N1 unless a test says
 * otherwise. The shell functions are in history.sh. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

enum { N1 }; /* node indexes */

static const char *at(const struct cluster *c, int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

/* Returns the current time plus `ahead_seconds`, as a revision path spells it. Each call returns a
 * later time than the call before. */
static const char *timestamp_in(int64_t ahead_seconds)
{
	struct timespec ts;
	struct tm tm;
	clock_gettime(CLOCK_REALTIME, &ts);
	ts.tv_sec += ahead_seconds;
	assert_non_null(gmtime_r(&ts.tv_sec, &tm));
	return formatted("%04d-%02d-%02dT%02d:%02d:%02d.%09ldZ", tm.tm_year + 1900, tm.tm_mon + 1,
			 tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec, ts.tv_nsec);
}

/* Runs a script, which must exit with `status` and, unless `expected` is NULL, print that text. */
static void assert_shell_exits(int status, const char *expected, const char *script)
{
	struct run_result r;
	run_shell(&r, "%s", script);
	if (r.status != status || (expected && strcmp(r.out, expected) != 0))
		cluster_fail("%s\nstatus %d, not %d: %s%s", script, r.status, status, r.out, r.err);
	run_result_free(&r);
}

static int result_of(int rc)
{
	return rc < 0 ? -errno : 0;
}

static uint64_t write_and_get_revision(struct cluster *c, int node, const char *name,
				       const char *text)
{
	assert_int_equal(file_write(at(c, node, name), text), 0);
	return (uint64_t)xattr_number(at(c, node, name), "user.tallyfs.mod_revision");
}

/* --- times --- */

/* ".." of d/@TIME must be today's d, even after the same old tree was reached as @TIME/d. */
static void assert_parent_of_old_directory_is_live(const char *mount, const char *time)
{
	struct stat above, live;
	int fd = open(path("%s/d/@%s", mount, time), O_PATH | O_CLOEXEC);
	assert_int_equal(try_open(path("%s/@%s/d", mount, time), O_PATH), 0);
	assert_int_equal(fstatat(fd, "..", &above, 0), 0);
	close(fd);
	assert_int_equal(stat(path("%s/d", mount), &live), 0);
	assert_int_equal(above.st_ino, live.st_ino);
}

/* Writes three versions of d/key, notes a time after each, and deletes the file. On every node,
 * each time must select its version in all three spellings. */
static void assert_timestamps_select_versions(struct cluster *c)
{
	char before[40], times[3][40];
	uint64_t revs[3];
	char words[3][8];

	/* Record a time before the first change. */
	snprintf(before, sizeof(before), "%s", timestamp_in(0));
	assert_int_equal(mkdir(at(c, N1, "d"), 0755), 0);
	for (int i = 0; i < 3; i++) {
		snprintf(words[i], sizeof(words[i]), "v%d", i);
		revs[i] = write_and_get_revision(c, i % c->count, "d/key", words[i]);
		cluster_settle(c);
		snprintf(times[i], sizeof(times[i]), "%s", timestamp_in(0));
	}
	assert_int_equal(unlink(at(c, N1, "d/key")), 0);
	cluster_settle(c);
	for (int node = 0; node < c->count; node++) {
		const char *m = c->nodes[node].mount;
		for (int i = 0; i < 3; i++) {
			assert_true(file_is(path("%s/d/key@%s", m, times[i]), words[i]));
			assert_true(file_is(path("%s/d/@%s/key", m, times[i]), words[i]));
			assert_true(file_is(path("%s/@%s/d/key", m, times[i]), words[i]));
			assert_int_equal(xattr_number(path("%s/d/key@%s", m, times[i]),
						      "user.tallyfs.mod_revision"),
					 revs[i]);
		}
		assert_parent_of_old_directory_is_live(m, times[0]);
		/* These paths name times before the file existed, after its deletion, or in the
		 * future, and a date that is invalid. */
		assert_int_equal(try_open(path("%s/d/key@%s", m, before), O_RDONLY), -ENOENT);
		assert_int_equal(try_open(path("%s/d/key@2001-02-03T04:05:06Z", m), O_RDONLY),
				 -ENOENT);
		assert_int_equal(try_open(path("%s/@2001-02-03T04:05:06Z", m), O_RDONLY), -ENOENT);
		assert_int_equal(try_open(path("%s/d/key@%s", m, timestamp_in(0)), O_RDONLY),
				 -ENOENT);
		assert_int_equal(try_open(path("%s/@%s", m, timestamp_in(0)), O_RDONLY), 0);
		assert_int_equal(try_open(path("%s/@%s", m, timestamp_in(3600)), O_RDONLY),
				 -ENOENT);
		assert_int_equal(try_open(path("%s/@2026-02-30T00:00:00Z", m), O_RDONLY), -ENOENT);
	}
	/* A time at which more changes could still happen must not be cached as the newest
	 * revision. */
	uint64_t now = node_status_number(c, N1, "revision");
	assert_int_equal(try_open(at(c, N1, path("@%s", timestamp_in(2))), O_RDONLY), -ENOENT);
	write_and_get_revision(c, N1, "d/key", "later");
	assert_true(node_status_number(c, N1, "revision") > now);
	assert_true(file_is(at(c, N1, path("d/key@%s", timestamp_in(0))), "later"));
}

/* A serial mount may lag. Its answer for a time that is not yet settled on that node must not stay
 * cached. */
static void assert_recent_timestamps_are_not_cached(struct cluster *c)
{
	char text[16], now[16], when[40];
	int first = cluster_leader(c), last = (first + 1) % c->count, behind = 0;

	for (int i = 0; i < 50; i++) {
		snprintf(text, sizeof(text), "%d", i);
		assert_int_equal(file_write(at(c, first, "moving"), text), 0);
		snprintf(when, sizeof(when), "%s", timestamp_in(0));
		ssize_t size = file_read(at(c, last, path("moving@%s", when)), now, sizeof(now));
		behind += size < 0 || strcmp(now, text) != 0;
		cluster_settle(c);
		assert_true(file_is(at(c, last, path("moving@%s", when)), text));
	}
	note("of 50 times, the other node was behind at %d", behind);
}

/* Compacts up to the second of three versions. That one stays readable, by its number or a time,
 * and everything earlier gives ENODATA. */
static void assert_compacted_times_give_enodata(struct cluster *c)
{
	struct run_result r;
	char early[40], late[40];

	write_and_get_revision(c, N1, "gone", "1");
	snprintf(early, sizeof(early), "%s", timestamp_in(0));
	uint64_t floor = write_and_get_revision(c, N1, "gone", "2");
	snprintf(late, sizeof(late), "%s", timestamp_in(0));
	write_and_get_revision(c, N1, "gone", "3");
	tallyctl(c, N1, &r, "compact", formatted("%llu", (unsigned long long)floor), NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	cluster_settle(c);
	for (int node = 0; node < c->count; node++) {
		assert_int_equal(try_open(at(c, node, path("gone@%s", early)), O_RDONLY), -ENODATA);
		assert_int_equal(try_open(at(c, node, path("@%s", early)), O_RDONLY), -ENODATA);
		assert_int_equal(try_open(at(c, node, "@2001-02-03T04:05:06Z"), O_RDONLY),
				 -ENODATA);
		assert_int_equal(
			try_open(at(c, node, path("gone@%llu", (unsigned long long)floor - 1)),
				 O_RDONLY),
			-ENODATA);
		assert_true(file_is(at(c, node, path("gone@%s", late)), "2"));
		assert_true(
			file_is(at(c, node, path("gone@%llu", (unsigned long long)floor)), "2"));
	}
}

/* The kernel's cached dentries must not make a compacted tree accessible. Only a descriptor that
 * was opened before the compaction still reads its version. */
static void assert_compacted_trees_give_enodata(struct cluster *c)
{
	struct run_result r;

	assert_int_equal(mkdir(at(c, N1, "old"), 0755), 0);
	int then = (int)write_and_get_revision(c, N1, "old/f", "1");
	int now = (int)write_and_get_revision(c, N1, "old/f", "2");
	assert_true(file_is(at(c, N1, path("@%d/old/f", then)), "1"));
	assert_int_equal(try_open(at(c, N1, path("@%d/old", then)), O_RDONLY | O_DIRECTORY), 0);
	int fd = open(at(c, N1, path("@%d/old/f", then)), O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	tallyctl(c, N1, &r, "compact", formatted("%d", now), NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	cluster_settle(c);
	assert_int_equal(try_open(at(c, N1, path("@%d/old/f", then)), O_RDONLY), -ENODATA);
	assert_int_equal(try_open(at(c, N1, path("@%d/old", then)), O_RDONLY | O_DIRECTORY),
			 -ENODATA);
	assert_int_equal(try_open(at(c, N1, path("old/f@%d", then)), O_RDONLY), -ENODATA);
	assert_int_equal(try_open(at(c, N1, "old/f@-1"), O_RDONLY), -ENODATA);
	char text[4];
	assert_int_equal(read(fd, text, sizeof(text)), 1);
	assert_int_equal(text[0], '1');
	close(fd);
	assert_true(file_is(at(c, N1, path("@%d/old/f", now)), "2"));
}

/* --- errors --- */

/* No call may create a name that looks like a revision path. */
static void assert_revision_names_are_reserved(struct cluster *c)
{
	static const char *const shapes[] = {"x@12345678",
					     "x@",
					     "x@-9",
					     "x@2001-11-22T10:00:00Z",
					     "x@2001-11-22T10:00:00.25Z",
					     "a@b@12345678",
					     "x@watch"};

	write_and_get_revision(c, N1, "plain", "p");
	for (size_t i = 0; i < sizeof(shapes) / sizeof(*shapes); i++) {
		const char *name = at(c, N1, shapes[i]);
		assert_int_equal(try_open(name, O_WRONLY | O_CREAT | O_EXCL), -EINVAL);
		assert_int_equal(try_open(name, O_WRONLY | O_CREAT), -EINVAL);
		assert_int_equal(result_of(mkdir(name, 0755)), -EINVAL);
		assert_int_equal(result_of(mknod(name, S_IFIFO | 0644, 0)), -EINVAL);
		assert_int_equal(result_of(symlink("to", name)), -EINVAL);
		assert_int_equal(result_of(rename(at(c, N1, "plain"), name)), -EINVAL);
	}
	assert_int_equal(result_of(link(at(c, N1, "plain"), at(c, N1, "x@12345678"))), -EINVAL);
	/* Only the last "@" of a name counts, so these are ordinary names. */
	static const char *const ordinary[] = {"bob@example.com", "getty@tty1.service",
					       "x@2001-11-22T10:00:00", "x@12@y", "x@+1"};
	for (size_t i = 0; i < sizeof(ordinary) / sizeof(*ordinary); i++) {
		write_and_get_revision(c, N1, ordinary[i], ordinary[i]);
		assert_true(
			file_is(at(c, N1,
				   path("%s@%llu", ordinary[i],
					(unsigned long long)node_status_number(c, N1, "revision"))),
				ordinary[i]));
	}
}

static void assert_changes_to_old_revisions_give_erofs(struct cluster *c)
{
	assert_int_equal(mkdir(at(c, N1, "w"), 0755), 0);
	uint64_t rev = write_and_get_revision(c, N1, "w/f", "text");
	assert_int_equal(setxattr(at(c, N1, "w/f"), "user.note", "n", 1, 0), 0);
	rev++;
	const char *files[] = {path("w/f@%d", (int)rev), path("w/@%d/f", (int)rev),
			       path("@%d/w/f", (int)rev), path("w/f@/%d", (int)rev - 1), "w/f@-1"};
	const char *dirs[] = {path("w/@%d", (int)rev), path("@%d/w", (int)rev),
			      path("w@%d", (int)rev), "w/f@"};

	/* Write a newer version, so that NAME@-1 exists. */
	assert_int_equal(file_write(at(c, N1, "w/f"), "newer"), 0);
	for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++) {
		const char *f = at(c, N1, files[i]);
		assert_true(file_is(f, "text"));
		assert_int_equal(try_open(f, O_WRONLY), -EROFS);
		assert_int_equal(try_open(f, O_RDWR), -EROFS);
		assert_int_equal(try_open(f, O_RDONLY | O_TRUNC), -EROFS);
		assert_int_equal(try_open(f, O_WRONLY | O_APPEND), -EROFS);
		assert_int_equal(result_of(truncate(f, 0)), -EROFS);
		assert_int_equal(result_of(chmod(f, 0600)), -EROFS);
		assert_int_equal(result_of(chown(f, 1, 1)), -EROFS);
		assert_int_equal(result_of(utimensat(AT_FDCWD, f, NULL, 0)), -EROFS);
		assert_int_equal(result_of(setxattr(f, "user.a", "b", 1, 0)), -EROFS);
		assert_int_equal(result_of(removexattr(f, "user.note")), -EROFS);
		assert_int_equal(result_of(unlink(f)), -EROFS);
		assert_int_equal(result_of(rename(f, at(c, N1, "w/g"))), -EROFS);
		assert_int_equal(result_of(access(f, R_OK)), 0);
	}
	for (size_t i = 0; i < sizeof(dirs) / sizeof(*dirs); i++) {
		const char *d = at(c, N1, dirs[i]);
		assert_int_equal(try_open(path("%s/new", d), O_WRONLY | O_CREAT), -EROFS);
		assert_int_equal(result_of(mkdir(path("%s/new", d), 0755)), -EROFS);
		assert_int_equal(result_of(mknod(path("%s/new", d), S_IFREG | 0644, 0)), -EROFS);
		assert_int_equal(result_of(symlink("to", path("%s/new", d))), -EROFS);
		assert_int_equal(result_of(rename(at(c, N1, "w/f"), path("%s/new", d))), -EROFS);
		assert_int_equal(result_of(rmdir(d)), -EROFS);
		assert_int_equal(result_of(chmod(d, 0700)), -EROFS);
	}
	assert_true(file_is(at(c, N1, "w/f"), "newer"));
}

static void assert_invalid_revisions_give_enoent(struct cluster *c)
{
	int rev = (int)write_and_get_revision(c, N1, "n", "1");

	assert_int_equal(try_open(at(c, N1, path("n@%d", rev + 1)), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(c, N1, path("@%d/n", rev + 1)), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(c, N1, "n@0"), O_RDONLY), -ENOENT);
	assert_true(file_is(at(c, N1, "n@-0"), "1"));
	assert_int_equal(try_open(at(c, N1, "n@99999999999999999999999"), O_RDONLY), -ENOENT);
	/* A path selects a revision only once. Below that point, "@" has no special meaning. */
	assert_int_equal(try_open(at(c, N1, path("@%d/n@%d", rev, rev)), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(c, N1, path("@%d/@%d/n", rev, rev)), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(c, N1, path("n@%d@", rev)), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(c, N1, path("@%d/@status", rev)), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(c, N1, "@"), O_RDONLY), -ENOENT);
	assert_true(file_is(at(c, N1, path("n@%d", rev)), "1"));
	assert_true(file_is(at(c, N1, path("n@00%d", rev)), "1"));
}

/* --- programs --- */

/* Makes a tree in two generations. Returns the revision of the first generation. */
static uint64_t make_tree(struct cluster *c)
{
	assert_script_prints(c, "make_first_generation", "");
	uint64_t then = node_status_number(c, N1, "revision");
	assert_script_prints(c, "make_second_generation", "");
	return then;
}

static void assert_tools_read_old_revision(struct cluster *c)
{
	unsigned long long then = make_tree(c);
	int last = c->count - 1;
	cluster_settle(c);
	const char *m = c->nodes[last].mount;

	assert_script_prints(c, formatted("cd %s; assert_tools_read_revision %llu", m, then), "");
}

/* conf/sub/link points to ../app, which has "two" in the first generation and "TWO" in the
 * second. */
static void assert_symlinks_resolve_in_their_revision(struct cluster *c)
{
	unsigned long long then = make_tree(c);
	char target[64];

	cluster_settle(c);
	for (int node = 0; node < c->count; node++) {
		const char *m = c->nodes[node].mount;
		assert_true(file_is(path("%s/@%llu/conf/sub/link", m, then), "one\ntwo\n"));
		assert_true(file_is(path("%s/conf/@%llu/sub/link", m, then), "one\ntwo\n"));
		assert_true(file_is(path("%s/conf/sub/link", m), "one\nTWO\n"));
		/* An old version of a link alone is resolved in the live directory. */
		assert_true(file_is(path("%s/conf/sub/link@%llu", m, then), "one\nTWO\n"));
		ssize_t size = readlink(path("%s/@%llu/conf/absolute", m, then), target,
					sizeof(target) - 1);
		assert_int_equal(size, strlen("/nowhere/at/all"));
		assert_memory_equal(target, "/nowhere/at/all", (size_t)size);
	}
}

/* In the first generation, conf/app has 8 bytes, the mode 0600 and an mtime in 2020, and conf/sub
 * has no subdirectory. */
static void assert_old_revision_has_old_attributes(struct cluster *c)
{
	unsigned long long then = make_tree(c);
	struct stat st, sub;
	const char *m = c->nodes[c->count - 1].mount;

	assert_int_equal(setxattr(at(c, N1, "conf/app"), "user.note", "later", 5, 0), 0);
	assert_int_equal(chmod(at(c, N1, "conf/app"), 0644), 0);
	cluster_settle(c);
	assert_int_equal(stat(path("%s/@%llu/conf/app", m, then), &st), 0);
	assert_int_equal(st.st_mode, S_IFREG | 0600);
	assert_int_equal(st.st_mtim.tv_sec, 1580608922);
	assert_int_equal(st.st_size, 8);
	assert_int_equal(
		getxattr(path("%s/@%llu/conf/app", m, then), "user.note", NULL, 0) < 0 ? -errno : 0,
		-ENODATA);
	int64_t newest = xattr_number(path("%s/conf/app", m), "user.tallyfs.mod_revision");
	assert_int_equal(getxattr(path("%s/conf/app@%d", m, (int)newest - 1), "user.note", NULL, 0),
			 5);
	assert_int_equal(
		xattr_number(path("%s/@%llu/conf/app", m, then), "user.tallyfs.create_revision"),
		xattr_number(path("%s/conf/app", m), "user.tallyfs.create_revision"));
	assert_true(xattr_number(path("%s/@%llu/conf/app", m, then), "user.tallyfs.mod_revision") <=
		    (int64_t)then);
	assert_int_equal(stat(path("%s/@%llu/conf/sub", m, then), &sub), 0);
	assert_int_equal(sub.st_nlink, 2);
	assert_int_equal(stat(path("%s/conf/sub", m), &sub), 0);
	assert_int_equal(sub.st_nlink, 3);
	assert_int_equal(lstat(path("%s/@%llu/conf/fifo", m, then), &st), 0);
	assert_int_equal(st.st_mode, S_IFIFO | 0644);
}

static void assert_versions_are_listed(struct cluster *c)
{
	char names[256];
	unsigned long long one = write_and_get_revision(c, N1, "listed", "1");
	write_and_get_revision(c, N1, "another", "x");
	unsigned long long two = write_and_get_revision(c, N1, "listed", "22");
	assert_int_equal(unlink(at(c, N1, "listed")), 0);
	unsigned long long three = write_and_get_revision(c, N1, "listed", "333");
	int last = c->count - 1;

	cluster_settle(c);
	/* The oldest version is listed first. */
	assert_shell_exits(0, formatted("%llu\n%llu\n%llu\n", one, two, three),
			   formatted("ls -U %s/listed@", c->nodes[last].mount));
	assert_shell_exits(0, formatted("%llu 1\n%llu 2\n%llu 3\n", one, two, three),
			   formatted("cd %s/listed@ && ls -lv | awk 'NR > 1 {print $9, $5}'",
				     c->nodes[last].mount));
	assert_shell_exits(0, "122333",
			   formatted("cd %s/listed@ && cat $(ls -U)", c->nodes[last].mount));
	assert_true(file_is(at(c, last, "listed@-1"), "22"));
	assert_true(file_is(at(c, last, "listed@-2"), "1"));
	assert_int_equal(try_open(at(c, last, path("listed@/%llu", one + 1)), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(c, last, "listed@/x"), O_RDONLY), -ENOENT);
	/* A listing never shows revision paths. */
	dir_names(c->nodes[last].mount, names, sizeof(names));
	assert_null(strchr(names, '@'));
}

/* --- the four clusters --- */

static void assert_all_revision_path_forms_resolve(struct cluster *c)
{
	assert_timestamps_select_versions(c);
	assert_versions_are_listed(c);
	assert_revision_names_are_reserved(c);
	assert_invalid_revisions_give_enoent(c);
	assert_recent_timestamps_are_not_cached(c);
	assert_compacted_times_give_enodata(c);
	assert_compacted_trees_give_enodata(c);
}

static void revision_paths_resolve_on_one_linearizable_node(void **state)
{
	(void)state;
	assert_all_revision_path_forms_resolve(cluster_up(1, DEFAULT_OPTIONS));
}

static void revision_paths_resolve_on_one_serial_node(void **state)
{
	(void)state;
	assert_all_revision_path_forms_resolve(cluster_up(1, "consistency=serial"));
}

static void revision_paths_resolve_on_three_linearizable_nodes(void **state)
{
	(void)state;
	assert_all_revision_path_forms_resolve(cluster_up(3, DEFAULT_OPTIONS));
}

static void revision_paths_resolve_on_three_serial_nodes(void **state)
{
	(void)state;
	assert_all_revision_path_forms_resolve(cluster_up(3, "consistency=serial"));
}

static void writes_to_the_past_are_refused_on_a_linearizable_mount(void **state)
{
	(void)state;
	assert_changes_to_old_revisions_give_erofs(cluster_up(1, DEFAULT_OPTIONS));
}

static void writes_to_the_past_are_refused_on_a_serial_mount(void **state)
{
	(void)state;
	assert_changes_to_old_revisions_give_erofs(cluster_up(1, "consistency=serial"));
}

static void diff_cp_tar_and_git_read_old_revisions_on_a_linearizable_mount(void **state)
{
	(void)state;
	assert_tools_read_old_revision(cluster_up(1, DEFAULT_OPTIONS));
}

static void diff_cp_tar_and_git_read_old_revisions_on_serial_mounts(void **state)
{
	(void)state;
	assert_tools_read_old_revision(cluster_up(3, "consistency=serial"));
}

static void a_symlink_in_an_old_tree_resolves_in_that_tree(void **state)
{
	(void)state;
	assert_symlinks_resolve_in_their_revision(cluster_up(3, DEFAULT_OPTIONS));
}

static void an_old_revision_keeps_its_mode_times_and_xattrs(void **state)
{
	(void)state;
	assert_old_revision_has_old_attributes(cluster_up(3, "consistency=serial"));
}

/* Only the node `left` survives. It must answer for the past without waiting for the timeout of 1
 * s. */
static void old_revisions_are_readable_without_a_quorum(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=1s");
	int leader = cluster_leader(c), left = (leader + 1) % 3;
	char when[40];
	unsigned long long rev = write_and_get_revision(c, leader, "f", "one");
	snprintf(when, sizeof(when), "%s", timestamp_in(0));
	write_and_get_revision(c, leader, "f", "two");
	cluster_settle(c);
	node_kill(c, leader);
	node_kill(c, (leader + 2) % 3);
	double began = now_seconds();
	assert_true(file_is(at(c, left, path("f@%llu", rev)), "one"));
	assert_true(file_is(at(c, left, path("@%llu/f", rev)), "one"));
	assert_true(file_is(at(c, left, path("f@%s", when)), "one"));
	assert_true(file_is(at(c, left, path("@%s/f", when)), "one"));
	assert_int_equal(try_open(at(c, left, "@2001-01-01T00:00:00Z"), O_RDONLY), -ENOENT);
	assert_true(now_seconds() - began < 0.9);
	/* A node without a quorum cannot know the newest revision. */
	assert_int_equal(try_open(at(c, left, "f@-1"), O_RDONLY), -ETIMEDOUT);
	assert_int_equal(try_open(at(c, left, path("f@%s", timestamp_in(0))), O_RDONLY),
			 -ETIMEDOUT);
	assert_int_equal(try_open(at(c, left, path("f@%llu", rev + 100)), O_RDONLY), -ETIMEDOUT);
}

static void rev_mark_replaces_the_at_sign(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, "rev_mark=%");
	node_spawn(c, /*node=*/0);
	const char *m = c->nodes[N1].mount;
	struct run_result r;
	/* cluster_start would wait for @status, which this mount calls %status. */
	run_shell(&r,
		  "for i in $(seq 200); do grep -qs '^role: leader' %s/%%status && exit; sleep "
		  "0.05; done; exit 1",
		  m);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	assert_int_equal(file_write(path("%s/f", m), "1"), 0);
	assert_int_equal(file_write(path("%s/f", m), "2"), 0);
	assert_int_equal(file_write(path("%s/f@120", m), "ordinary"), 0);
	assert_true(file_is(path("%s/f@120", m), "ordinary"));
	assert_true(file_is(path("%s/f%%-1", m), "1"));
	assert_true(file_is(path("%s/%%%s/f", m, timestamp_in(0)), "2"));
	assert_int_equal(file_write(path("%s/f%%120", m), "x"), -EINVAL);
	assert_int_equal(try_open(path("%s/@status", m), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(path("%s/%%members", m), O_RDONLY), 0);
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(revision_paths_resolve_on_one_linearizable_node),
		TEST(revision_paths_resolve_on_one_serial_node),
		TEST(revision_paths_resolve_on_three_linearizable_nodes),
		TEST(revision_paths_resolve_on_three_serial_nodes),
		TEST(writes_to_the_past_are_refused_on_a_linearizable_mount),
		TEST(writes_to_the_past_are_refused_on_a_serial_mount),
		TEST(diff_cp_tar_and_git_read_old_revisions_on_a_linearizable_mount),
		TEST(diff_cp_tar_and_git_read_old_revisions_on_serial_mounts),
		TEST(a_symlink_in_an_old_tree_resolves_in_that_tree),
		TEST(an_old_revision_keeps_its_mode_times_and_xattrs),
		TEST(old_revisions_are_readable_without_a_quorum),
		TEST(rev_mark_replaces_the_at_sign),
	};
	script_use("tests/cluster/fs/history.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
