/* Tests directories that a program holds while another machine renames or removes them, in each
 * mode of a mount. The changes are made on the first node, "there". The program runs "here".
 *
 * A mount that may lag is first given time to apply a change. Nothing waits for the kernel.
 *
 * main() runs every test once for each entry of modes[] that has what the test needs. A mirror is
 * read-only. Each test has its own directory, to which here() and there() refer. The expect_ macros
 * (posix.h) record a failure and let the test continue, and run_rule() closes what it leaves
 * open. */
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/posix.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/xattr.h>
#include <unistd.h>

#define FDS_MAX 256

static const struct mode {
	const char *name;
	const char *options;
	bool lags, mirror, inotify;
} modes[] = {
	{.name = "linearizable", .options = "allow_other"},
	{.name = "leased", .options = "consistency=leased"},
	{.name = "serial", .options = "consistency=serial", .lags = true},
	{.name = "inotify", .options = "inotify", .inotify = true},
	{.name = "mirror", .options = "inotify", .lags = true, .mirror = true, .inotify = true},
};
static const struct mode *mode;

static struct cluster *cluster;
static int node;   /* the node that is "here" */
static int number; /* the number of the running test, which names its directory */

static const char *there(const char *name)
{
	return path("%s/%d/%s", cluster->nodes[0].mount, number, name);
}

static const char *here(const char *name)
{
	return path("%s/%d/%s", cluster->nodes[node].mount, number, name);
}

/* Waits until "here" has applied all changes, if this mode may lag. */
static void await_changes_here(void)
{
	if (mode->mirror)
		mirror_sync(cluster, node);
	else if (mode->lags)
		cluster_settle(cluster);
}

static void make_dir_with_f_there(const char *dir, const char *text)
{
	expect_ok(mkdir(there(dir), 0755));
	expect_equal(file_write(there(path("%s/f", dir)), text), 0);
}

static void move_there(const char *from, const char *to)
{
	expect_ok(rename(there(from), there(to)));
}

static int open_dir_here(const char *name)
{
	await_changes_here();
	return (int)expect_ok(open(here(name), O_RDONLY | O_DIRECTORY));
}

static bool has_text(int dir, const char *name, const char *expected)
{
	char text[32] = "";
	int fd = (int)expect_ok(openat(dir, name, O_RDONLY));

	expect_ok(read(fd, text, sizeof(text) - 1));
	expect_ok(close(fd));
	return strcmp(text, expected) == 0;
}

static void save(int dir, const char *name, const char *text)
{
	int fd = (int)expect_ok(openat(dir, name, O_WRONLY | O_CREAT | O_TRUNC, 0644));

	expect_ok(write(fd, text, strlen(text)));
	expect_ok(close(fd));
}

/* Returns the number of names, without "." and "..". */
static int count_names(int dir)
{
	DIR *listing = fdopendir((int)expect_ok(openat(dir, ".", O_RDONLY)));
	int count = 0;

	for (struct dirent *e; (e = readdir(listing));)
		count += e->d_name[0] != '.';
	closedir(listing);
	return count;
}

/* Makes the call with this number in a directory whose file "f" holds "own". There are ten kinds of
 * calls, of which a mirror gets the five that only read. */
static void assert_call_works_in(int dir, int call)
{
	struct stat st;

	posix_failure_context("call %d", call);
	switch (call % (mode->mirror ? 5 : 10)) {
	case 0:
		expect_true(has_text(dir, "f", "own"));
		break;
	case 1:
		expect_ok(fstat(dir, &st));
		expect_equal(st.st_mode & 0700, 0700);
		break;
	case 2:
		expect_equal(count_names(dir), 1);
		break;
	case 3:
		expect_errno(ENOENT, openat(dir, "missing", O_RDONLY));
		break;
	case 4:
		expect_true(has_text(dir, "f@now", "own"));
		break;
	case 5:
		expect_ok(mkdirat(dir, "sub", 0755));
		expect_ok(unlinkat(dir, "sub", AT_REMOVEDIR));
		break;
	case 6:
		expect_ok(fchmod(dir, 0750));
		expect_ok(fsetxattr(dir, "user.a", "1", 1, 0));
		break;
	case 7:
		save(dir, "f", "own");
		break;
	case 8:
		save(dir, "new", "own");
		expect_ok(renameat(dir, "new", dir, "f"));
		break;
	default:
		expect_ok(linkat(dir, "f", dir, "link", 0));
		expect_ok(unlinkat(dir, "link", 0));
	}
}

/* The first ten rounds move the directory, and the others its parent. Each kind of call is the
 * first after a move, and another directory has the old path by then. */
static void a_directory_descriptor_follows_remote_renames(void)
{
	expect_ok(mkdir(there("p"), 0755));
	for (int i = 0; i < 20; i++) {
		make_dir_with_f_there("p/d", "own");
		int dir = open_dir_here("p/d");
		expect_true(has_text(dir, "f", "own"));
		move_there(i < 10 ? "p/d" : "p", path("old%d", i));
		mkdir(there("p"), 0755);
		make_dir_with_f_there("p/d", "other");
		await_changes_here();
		assert_call_works_in(dir, i);
		expect_true(has_text(dir, "f", "own"));
		expect_true(file_is(there("p/d/f"), "other"));
		expect_equal(posix_mode(there("p/d")), 0755);
		expect_ok(unlink(there("p/d/f")));
		expect_ok(rmdir(there("p/d")));
		expect_ok(close(dir));
	}
}

/* Odd rounds first use the old descriptor. The daemon must not mistake the next call by path for
 * the kernel's retry of that call. */
static void a_path_resolves_to_the_new_directory_while_the_old_is_open(void)
{
	char live[32], name[64];

	for (int i = 0; i < scaled_count(60); i++) {
		/* Each round has its own name, because one that was just replaced is not cached. */
		snprintf(live, sizeof(live), "live%d", i);
		make_dir_with_f_there(live, "old");
		make_dir_with_f_there("new", "new");
		int dir = open_dir_here(live);
		expect_true(file_is(here(path("%s/f", live)), "old"));
		/* A mount that lags could find the path missing between two renames. */
		if (mode->lags) {
			expect_ok(renameat2(AT_FDCWD, there("new"), AT_FDCWD, there(live),
					    RENAME_EXCHANGE));
			move_there("new", path("old%d", i));
		} else {
			move_there(live, path("old%d", i));
			move_there("new", live);
		}
		if (i % 2) {
			expect_true(has_text(dir, "f", "old"));
			expect_ok(close(dir));
		}
		if (!mode->mirror && i % 3 == 0) {
			snprintf(name, sizeof(name), "%s/sub", live);
			expect_ok(mkdir(here(name), 0755));
			await_changes_here();
			expect_ok(access(there(name), F_OK));
		}
		if (mode->lags)
			cluster_settle(cluster);
		expect_true(file_is(here(path("%s/f", live)), "new"));
		if (i % 2 == 0)
			expect_ok(close(dir));
	}
}

static atomic_bool moving;

/* Renames a directory back and forth between two paths, until `moving` is cleared or a rename
 * fails. */
static void *keep_moving(void *names)
{
	char(*name)[PATH_MAX] = names;

	for (int i = 0; moving; i++)
		if (rename(name[i % 2], name[!(i % 2)]) != 0)
			moving = false;
	return NULL;
}

static void no_call_fails_while_its_directory_keeps_moving(void)
{
	static char names[2][PATH_MAX];
	pthread_t mover;

	expect_ok(mkdir(there("p"), 0755));
	make_dir_with_f_there("d", "own");
	int dir = open_dir_here("d");
	snprintf(names[0], PATH_MAX, "%s", there("d"));
	snprintf(names[1], PATH_MAX, "%s", there("p/e"));
	moving = true;
	expect_equal(pthread_create(&mover, NULL, keep_moving, names), 0);
	for (int i = 0; i < scaled_count(300); i++)
		assert_call_works_in(dir, i);
	bool moved = atomic_exchange(&moving, false);
	pthread_join(mover, NULL);
	expect_true(moved);
}

struct reader_thread {
	pthread_t thread;
	int dir;
	int failures;
};

static void *keep_reading(void *arg)
{
	struct reader_thread *r = arg;

	while (moving) {
		int fd = openat(r->dir, "f", O_RDONLY);
		r->failures += fd < 0;
		close(fd);
	}
	return NULL;
}

/* One thread's ESTALE makes the kernel drop the name that the others are looking up. */
static void threads_open_one_file_while_its_directory_is_moved(void)
{
	struct reader_thread readers[3];

	for (int i = 0; i < scaled_count(20); i++) {
		make_dir_with_f_there("d", "own");
		int dir = open_dir_here("d");
		moving = true;
		for (int j = 0; j < 3; j++) {
			readers[j] = (struct reader_thread){.dir = dir};
			expect_equal(
				pthread_create(&readers[j].thread, NULL, keep_reading, &readers[j]),
				0);
		}
		move_there("d", path("old%d", i));
		await_changes_here();
		expect_true(has_text(dir, "f", "own"));
		moving = false;
		for (int j = 0; j < 3; j++) {
			pthread_join(readers[j].thread, NULL);
			expect_equal(readers[j].failures, 0);
		}
		expect_ok(close(dir));
	}
}

static void a_descriptor_of_a_removed_directory_does_not_see_its_successor(void)
{
	struct stat st;

	expect_ok(mkdir(there("d"), 0755));
	int dir = open_dir_here("d");
	expect_ok(rmdir(there("d")));
	make_dir_with_f_there("d", "other");
	await_changes_here();
	expect_errno(ENOENT, openat(dir, "f", O_RDONLY));
	expect_equal(count_names(dir), 0);
	expect_ok(fstat(dir, &st));
	expect_true(st.st_ino != posix_stat(there("d")).st_ino);
	if (mode->mirror)
		return;
	expect_errno(ENOENT, openat(dir, "g", O_WRONLY | O_CREAT, 0644));
	expect_errno(ENOENT, mkdirat(dir, "sub", 0755));
	expect_errno(ENOENT, access(there("d/g"), F_OK));
}

/* Three files are still unpublished when the other node renames their grandparent and reuses its
 * name. One has reserved its name with O_EXCL, and one is a held save. All must end up below the
 * new path. */
static void new_files_follow_their_directory(void)
{
	expect_ok(mkdir(here("p"), 0755));
	expect_ok(mkdir(here("p/d"), 0755));
	int plain = (int)expect_ok(open(here("p/d/plain"), O_WRONLY | O_CREAT, 0644));
	int reserved =
		(int)expect_ok(open(here("p/d/reserved"), O_WRONLY | O_CREAT | O_EXCL, 0644));
	int held = (int)expect_ok(open(here("p/d/held"), O_WRONLY | O_CREAT, 0644));
	expect_ok(write(held, "1", 1));
	expect_ok(close(dup(held)));
	move_there("p", "q");
	expect_ok(mkdir(there("p"), 0755));
	expect_ok(mkdir(there("p/d"), 0755));
	expect_errno(EEXIST, open(there("q/d/reserved"), O_WRONLY | O_CREAT | O_EXCL, 0644));
	await_changes_here();
	expect_ok(access(here("q/d/plain"), F_OK));
	const int fds[] = {plain, reserved, held};
	for (int i = 0; i < 3; i++) {
		expect_ok(write(fds[i], "2", 1));
		expect_ok(fsync(fds[i]));
		expect_ok(close(fds[i]));
	}
	expect_true(file_is(there("q/d/plain"), "2"));
	expect_true(file_is(there("q/d/reserved"), "2"));
	expect_true(file_is(there("q/d/held"), "12"));
	expect_ok(rmdir(there("p/d")));
}

/* Waits for an inotify event with this name. No event may name the file "foreign". */
static bool has_event_for(int watcher, const char *name)
{
	char buffer[4096] __attribute__((aligned(8)));

	while (poll(&(struct pollfd){watcher, POLLIN, 0}, 1, CLUSTER_WAIT_MS) == 1) {
		const char *end = buffer + expect_ok(read(watcher, buffer, sizeof(buffer)));
		for (const char *at = buffer; at < end;) {
			const struct inotify_event *e = (const void *)at;
			expect_true(e->len == 0 || strcmp(e->name, "foreign") != 0);
			if (e->len && strcmp(e->name, name) == 0)
				return true;
			at += sizeof(*e) + e->len;
		}
	}
	return false;
}

/* The next two functions send no request, so only the daemon can have moved the dentry. */
static bool cwd_is(void *name)
{
	char now[PATH_MAX];

	return getcwd(now, sizeof(now)) && strcmp(now, here(name)) == 0;
}

static void assert_cwd(const char *name)
{
	cluster_settle(cluster);
	expect_true(cwd_is((void *)name));
}

static void assert_no_cwd(void)
{
	char now[PATH_MAX];

	cluster_settle(cluster);
	expect_true(!getcwd(now, sizeof(now)) && errno == ENOENT);
}

static void exchange_there(const char *a, const char *b)
{
	expect_ok(renameat2(AT_FDCWD, there(a), AT_FDCWD, there(b), RENAME_EXCHANGE));
}

static void getcwd_follows_a_move_into_an_uncached_private_directory(void)
{
	make_dir_with_f_there("d", "own");
	expect_ok(fchdir(open_dir_here("d")));
	expect_ok(mkdir(there("p"), 0700));
	expect_ok(mkdir(there("p/q"), 0700));
	if (geteuid() == 0)
		expect_ok(chown(there("p"), 54321, 54321));
	move_there("d", "p/q/e");
	assert_cwd("p/q/e");
	expect_equal(posix_stat("..").st_ino, posix_stat(there("p/q")).st_ino);
}

static void getcwd_follows_to_a_name_that_another_directory_had(void)
{
	expect_ok(mkdir(there("p"), 0755));
	make_dir_with_f_there("p/live", "old");
	make_dir_with_f_there("new", "new");
	int old = open_dir_here("p/live");
	expect_ok(fchdir(open_dir_here("new")));
	move_there("p/live", "p/old");
	move_there("new", "p/live");
	assert_cwd("p/live");
	expect_ok(fchdir(old));
	assert_cwd("p/old");
}

static void getcwd_follows_exchanges_and_chains_of_moves_above_it(void)
{
	expect_ok(mkdir(there("a"), 0755));
	expect_ok(mkdir(there("b"), 0755));
	make_dir_with_f_there("a/in", "a");
	make_dir_with_f_there("b/in", "b");
	int a = open_dir_here("a/in"), b = open_dir_here("b/in");
	exchange_there("a", "b");
	expect_ok(fchdir(a));
	assert_cwd("b/in");
	expect_ok(fchdir(b));
	assert_cwd("a/in");
	for (int i = 0; i < 10; i++)
		move_there(i ? path("c%d", i - 1) : "a", path("c%d", i));
	assert_cwd("c9/in");
	/* The parent moves below its child. */
	move_there("b/in", "out");
	move_there("b", "out/b");
	move_there("c9", "out/b/c");
	assert_cwd("out/b/c/in");
}

/* The old path would lead to the successor. */
static void getcwd_fails_in_a_removed_directory(void)
{
	expect_ok(mkdir(there("d"), 0755));
	expect_ok(mkdir(there("d/in"), 0755));
	expect_ok(mkdir(there("next"), 0755));
	expect_ok(mkdir(there("next/in"), 0755));
	int outer = open_dir_here("d"), inner = open_dir_here("d/in"), next = open_dir_here("next");
	expect_ok(rmdir(there("d/in")));
	move_there("next", "d");
	expect_ok(fchdir(inner));
	assert_no_cwd();
	expect_ok(fchdir(outer));
	assert_no_cwd();
	expect_ok(fchdir(next));
	assert_cwd("d");
}

/* The kernel can move no dentry during a rename between directories, nor below itself. */
static void a_descriptor_works_when_the_kernel_cannot_move_its_dentry(void)
{
	expect_ok(mkdir(there("a"), 0755));
	expect_ok(mkdir(there("b"), 0755));
	make_dir_with_f_there("a/d", "own");
	int dir = open_dir_here("a/d"), a = open_dir_here("a");
	move_there("a/d", "b/d");
	await_changes_here();
	if (!mode->mirror)
		expect_ok(rename(here("b/d"), here("d")));
	expect_true(has_text(dir, "f", "own"));
	/* Replays for inotify would move both directories during the calls that follow. */
	if (mode->inotify)
		return;
	make_dir_with_f_there("a/in", "inner");
	int in = open_dir_here("a/in");
	move_there("a/in", "out");
	expect_equal(file_write(there("a/f"), "outer"), 0);
	move_there("a", "out/a");
	await_changes_here();
	expect_true(has_text(in, "a/f", "outer"));
	expect_true(has_text(a, "f", "outer"));
}

/* The kernel sends no rename whose source and target have one inode. So a cached old name could
 * make a rename succeed without any effect. */
static void rename_acts_on_current_names_after_a_remote_rename(void)
{
	for (int i = 0; i < scaled_count(40); i++) {
		char from[16], to[16];
		snprintf(from, sizeof(from), "a%d", i);
		snprintf(to, sizeof(to), "b%d", i);
		make_dir_with_f_there(from, "first");
		make_dir_with_f_there(path("c%d", i), "second");
		expect_true(file_is(here(path("%s/f", from)), "first"));
		move_there(from, to);
		expect_errno(ENOENT, rename(here(from), here(to)));
		move_there(path("c%d", i), from);
		expect_true(file_is(here(path("%s/f", to)), "first"));
		expect_ok(renameat2(AT_FDCWD, there(from), AT_FDCWD, there(to), RENAME_EXCHANGE));
		expect_ok(renameat2(AT_FDCWD, here(to), AT_FDCWD, here(from), RENAME_EXCHANGE));
		expect_true(file_is(there(path("%s/f", to)), "first"));
	}
}

/* The inotify watch on d must report its files after a rename and after an exchange, but not those
 * of the directory that takes its place. */
static void a_watch_follows_its_directory(void)
{
	if (mode->mirror)
		linux_require(LINUX_MOUNT_SETATTR);
	expect_ok(mkdir(there("p"), 0755));
	expect_ok(mkdir(there("d"), 0755));
	expect_ok(mkdir(there("other"), 0755));
	open_dir_here("other");
	int watcher = (int)expect_ok(inotify_init());
	expect_ok(inotify_add_watch(watcher, here("d"), IN_CREATE));
	move_there("d", "p/e");
	await_changes_here();
	expect_ok(access(here("p/e"), F_OK));
	expect_equal(file_write(there("p/e/moved"), "1"), 0);
	expect_true(has_event_for(watcher, "moved"));
	expect_ok(renameat2(AT_FDCWD, there("p/e"), AT_FDCWD, there("other"), RENAME_EXCHANGE));
	expect_equal(file_write(there("p/e/foreign"), "1"), 0);
	expect_equal(file_write(there("other/exchanged"), "1"), 0);
	expect_true(has_event_for(watcher, "exchanged"));
}

/* The exchange moves no dentry, so the kernel has the rename's target under its source's name. */
static void a_rename_into_an_exchanged_directory_raises_its_event(void)
{
	if (mode->mirror)
		linux_require(LINUX_MOUNT_SETATTR);
	expect_ok(mkdir(there("a"), 0755));
	expect_ok(mkdir(there("b"), 0755));
	open_dir_here("a");
	open_dir_here("b");
	int watcher = (int)expect_ok(inotify_init());
	expect_ok(inotify_add_watch(watcher, here("a"), IN_MOVED_TO));
	expect_ok(renameat2(AT_FDCWD, there("a"), AT_FDCWD, there("b"), RENAME_EXCHANGE));
	move_there("a", "b/sub");
	expect_true(has_event_for(watcher, "sub"));
}

static char wrong_path[PATH_MAX];

/* Records any path of the working directory other than the expected one. A replay can drop the
 * dentry for a moment, and getcwd(3) then fails. */
static void *keep_checking_path(void *expected)
{
	char now[PATH_MAX];

	while (moving)
		if (getcwd(now, sizeof(now)) && strcmp(now, expected) != 0)
			memcpy(wrong_path, now, sizeof(now));
	return NULL;
}

static bool has_path(void *out)
{
	return getcwd(out, PATH_MAX) != NULL;
}

/* Renames the working directory into "p", and checks its path until all earlier changes are
 * replayed. The path may lag behind those changes. But once it is the new one, it must stay. */
static void assert_cwd_stays_renamed(int watcher, const char *name)
{
	char to[NAME_MAX], last[NAME_MAX], expected[PATH_MAX], now[PATH_MAX];
	pthread_t checker;

	snprintf(to, sizeof(to), "p/%s", name);
	snprintf(last, sizeof(last), "after-%s", name);
	snprintf(expected, sizeof(expected), "%s", here(to));
	expect_ok(rename(here(name), expected));
	expect_true(wait_until(cwd_is, to, CLUSTER_WAIT_MS));
	moving = true;
	expect_equal(pthread_create(&checker, NULL, keep_checking_path, expected), 0);
	bool replayed = file_write(there(last), "1") == 0 && has_event_for(watcher, last);
	moving = false;
	pthread_join(checker, NULL);
	expect_true(replayed);
	assert_string_equal(wrong_path, "");
	/* A timer can bring a dropped dentry back after the last event. */
	expect_true(wait_until(has_path, now, CLUSTER_WAIT_MS));
	assert_string_equal(now, expected);
}

/* One revision has so many files that their replay is still under way at the rename. The events of
 * the directory's own changes come after them. */
static void a_late_inotify_replay_does_not_undo_a_local_rename(void)
{
	struct run_result r;
	char tree[PATH_MAX];

	snprintf(tree, sizeof(tree), "%s/many", cluster->dir);
	expect_ok(mkdir(tree, 0755));
	for (int i = 0; i < 1000; i++)
		expect_equal(file_put(path("%s/%d", tree, i), /*flags=*/0, "", 0), 0);
	expect_ok(mkdir(there("p"), 0755));
	expect_ok(mkdir(there("d"), 0755));
	int watcher = (int)expect_ok(inotify_init());
	expect_ok(inotify_add_watch(watcher, here(""), IN_CREATE));
	expect_ok(fchdir(open_dir_here("d")));
	tallyctl(cluster, /*node=*/0, &r, "publish", tree, "--to", path("%d/d", number), NULL);
	expect_equal(r.status, 0);
	run_result_free(&r);
	expect_ok(chmod(there("d"), 0750));
	move_there("d", "c");
	move_there("c", "d");
	assert_cwd_stays_renamed(watcher, "d");
}

/* The other node moves the working directory, and this mount renames it while the daemon replays
 * that move. The varying pauses make the rename meet each step of the replay. */
static void a_concurrent_inotify_replay_does_not_undo_a_local_rename(void)
{
	char name[16], other[16];

	expect_ok(mkdir(there("p"), 0755));
	int watcher = (int)expect_ok(inotify_init());
	expect_ok(inotify_add_watch(watcher, here(""), IN_CREATE));
	for (int i = 0; i < 400; i++) {
		bool exchanges = i % 2;
		snprintf(name, sizeof(name), "d%d", i);
		snprintf(other, sizeof(other), "other%d", i);
		expect_ok(mkdir(there(name), 0755));
		expect_ok(chdir(here(name)));
		if (exchanges) {
			expect_ok(mkdir(there(other), 0755));
			expect_ok(chdir(here(other)));
			exchange_there(name, other);
		} else {
			move_there(name, other);
			move_there(other, name);
		}
		long pause_us = i * 997 % (exchanges ? 1500 : 4000);
		nanosleep(&(struct timespec){.tv_nsec = pause_us * 1000}, NULL);
		assert_cwd_stays_renamed(watcher, name);
	}
}

/* Both tallyctl commands replace the tree "app". A descriptor of app/d must see the new file, and
 * then the old one again. */
static void publish_and_rollback_keep_a_held_directory(void)
{
	struct run_result r;
	char tree[PATH_MAX];

	snprintf(tree, sizeof(tree), "%s/tree", cluster->dir);
	expect_ok(mkdir(tree, 0755));
	expect_ok(mkdir(path("%s/d", tree), 0755));
	expect_equal(file_write(path("%s/d/f", tree), "new"), 0);
	expect_ok(mkdir(there("app"), 0755));
	make_dir_with_f_there("app/d", "old");
	int dir = open_dir_here("app/d");
	long before = (long)node_status_number(cluster, /*node=*/0, "revision");
	tallyctl(cluster, /*node=*/0, &r, "publish", tree, "--to", path("%d/app", number), NULL);
	expect_equal(r.status, 0);
	run_result_free(&r);
	await_changes_here();
	expect_true(has_text(dir, "f", "new"));
	tallyctl(cluster, /*node=*/0, &r, "rollback", path("%d/app", number),
		 formatted("%ld", before), NULL);
	expect_equal(r.status, 0);
	run_result_free(&r);
	await_changes_here();
	expect_true(has_text(dir, "f", "old"));
}

/* Runs one test in a new directory. The first test of a mode starts the cluster. */
static void run_rule(void **state)
{
	const struct posix_rule *rule = *state;
	bool was_open[FDS_MAX];

	if (!cluster && mode->mirror) {
		cluster = mirrors_cluster(1, "timeout=30s");
		node = mirror_up(cluster, mirror_key_file(cluster, /*node=*/0, "all"),
				 /*upstreams=*/"1", mode->options);
	} else if (!cluster) {
		skip_unless_mounts_work();
		cluster = cluster_new(2, "writeback_idle=0,timeout=30s");
		node = 1;
		/* The tests check their results there, so that mount must not lag. */
		for (int i = mode->lags ? node : 0; i <= node; i++)
			snprintf(cluster->nodes[i].options, sizeof(cluster->nodes[i].options), "%s",
				 mode->options);
		cluster_start(cluster);
	}
	posix_start();
	for (int fd = 0; fd < FDS_MAX; fd++)
		was_open[fd] = fcntl(fd, F_GETFD) >= 0;
	number++;
	expect_ok(mkdir(there(""), 0755));
	await_changes_here();
	rule->check();
	for (int fd = 0; fd < FDS_MAX; fd++)
		if (!was_open[fd])
			close(fd);
	posix_finish();
}

enum { ANY_MODE = 0, NEEDS_WRITES = 1, NEEDS_NO_LAG = 2, NEEDS_INOTIFY = 4 };

static bool mode_has(unsigned needs)
{
	return !(needs & NEEDS_WRITES && mode->mirror) && !(needs & NEEDS_NO_LAG && mode->lags) &&
	       !(needs & NEEDS_INOTIFY && !mode->inotify);
}

#define TEST(body)                                                                                 \
	{                                                                                          \
		.name = #body, .test_func = run_rule, .teardown_func = posix_leave,                \
		.initial_state = &(struct posix_rule)POSIX_RULE(body)                              \
	}

int main(void)
{
	const struct {
		struct CMUnitTest test;
		unsigned needs;
	} all[] = {
		{TEST(a_directory_descriptor_follows_remote_renames), ANY_MODE},
		{TEST(a_path_resolves_to_the_new_directory_while_the_old_is_open), ANY_MODE},
		{TEST(no_call_fails_while_its_directory_keeps_moving), ANY_MODE},
		{TEST(threads_open_one_file_while_its_directory_is_moved), ANY_MODE},
		{TEST(a_descriptor_of_a_removed_directory_does_not_see_its_successor), ANY_MODE},
		{TEST(new_files_follow_their_directory), NEEDS_WRITES},
		{TEST(getcwd_follows_a_move_into_an_uncached_private_directory), ANY_MODE},
		{TEST(getcwd_follows_exchanges_and_chains_of_moves_above_it), ANY_MODE},
		{TEST(getcwd_fails_in_a_removed_directory), ANY_MODE},
		{TEST(getcwd_follows_to_a_name_that_another_directory_had), ANY_MODE},
		{TEST(a_descriptor_works_when_the_kernel_cannot_move_its_dentry), ANY_MODE},
		{TEST(rename_acts_on_current_names_after_a_remote_rename), NEEDS_NO_LAG},
		{TEST(a_watch_follows_its_directory), NEEDS_INOTIFY},
		{TEST(a_rename_into_an_exchanged_directory_raises_its_event), NEEDS_INOTIFY},
		{TEST(a_late_inotify_replay_does_not_undo_a_local_rename),
		 NEEDS_INOTIFY | NEEDS_WRITES},
		{TEST(a_concurrent_inotify_replay_does_not_undo_a_local_rename),
		 NEEDS_INOTIFY | NEEDS_WRITES},
		{TEST(publish_and_rollback_keep_a_held_directory), ANY_MODE},
	};
	int failed = 0;

	for (mode = modes; mode < modes + sizeof(modes) / sizeof(*modes); mode++) {
		struct CMUnitTest tests[sizeof(all) / sizeof(*all)];
		size_t count = 0;
		for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++)
			if (mode_has(all[i].needs))
				tests[count++] = all[i].test;
		cluster = NULL;
		failed += _cmocka_run_group_tests(mode->name, tests, count, NULL, cluster_teardown);
	}
	return failed;
}
