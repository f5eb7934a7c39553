/* Tests a program that keeps a directory locked, because it lists it into memory that faults
 * slowly. The daemon's threads that need this lock then block in the kernel
 * (fs/DESIGN.md).
 *
 * "here" is the mount of n1, and "there" that of n2. n1 has two such threads. One, named "names",
 * expires the kernel's cached names (dentries). With the option inotify, another replays remote
 * changes on the mount to raise events, which also moves the kernel's dentries. A late replay must
 * not act on whatever has the name by then.
 *
 * node_pause sends SIGSTOP. writeback_idle=0 keeps a slow machine from splitting a save into two
 * revisions. */
#include "fs/cache/permission.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/listing.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#define FIRST_STALL 0
#define SECOND_STALL 1
#define NOT_EXCLUSIVE 0

enum { N1, N2, N3 }; /* The indexes of the nodes. */

#define NOBODY 65534

static struct listing listings[2] = {{.faults = -1}, {.faults = -1}};

static int teardown(void **state)
{
	listing_end(&listings[0]);
	listing_end(&listings[1]);
	return cluster_teardown(state);
}

/* Returns whether a thread of the process *ctx has this text in its /proc/PID/task/TID/stat. */
static bool has_thread(const int *pid, const char *text)
{
	DIR *threads = opendir(path("/proc/%d/task", *pid));
	char line[512];
	bool found = false;

	for (struct dirent *e; threads && !found && (e = readdir(threads));)
		found = file_read(path("/proc/%d/task/%s/stat", *pid, e->d_name), line,
				  sizeof(line)) > 0 &&
			strstr(line, text);
	if (threads)
		closedir(threads);
	return found;
}

static bool expiry_is_blocked(void *pid)
{
	return has_thread(pid, "(names) D");
}

static bool has_exited(void *pid)
{
	return has_thread(pid, "(tallyfs) Z");
}

/* Starts a cluster, and blocks the thread with which the first node expires names. */
static struct cluster *cluster_with_blocked_expiry(const char *options)
{
	struct cluster *c = cluster_up(3, options);
	const char *here = c->nodes[N1].mount, *there = c->nodes[N2].mount;

	assert_int_equal(mkdir(path("%s/stalled", here), 0755), 0);
	assert_int_equal(mkdir(path("%s/stalled/sub", here), 0755), 0);
	listing_stall(&listings[0], path("%s/stalled", here));
	assert_int_equal(rmdir(path("%s/stalled/sub", there)), 0);
	assert_true(wait_until(expiry_is_blocked, &c->nodes[N1].pid, CLUSTER_WAIT_MS));
	return c;
}

/* n1 can't expire any name, but must see each replacement and rename of n2 immediately. */
static void stalled_listing_leaves_opens_in_other_directories_linearizable(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_blocked_expiry("consistency=linearizable");
	const char *here = c->nodes[N1].mount, *there = c->nodes[N2].mount;

	for (int i = 0; i < 5; i++) {
		assert_int_equal(mkdir(path("%s/d", there), 0755), 0);
		assert_int_equal(file_write(path("%s/d/f", there), "first"), 0);
		assert_true(file_is(path("%s/d/f", here), "first"));
		assert_int_equal(file_write(path("%s/d/new", there), "second"), 0);
		assert_int_equal(rename(path("%s/d/new", there), path("%s/d/f", there)), 0);
		assert_true(file_is(path("%s/d/f", here), "second"));
		assert_int_equal(rename(path("%s/d", there), path("%s/old%d", there, i)), 0);
		assert_int_equal(try_open(path("%s/d/f", here), O_RDONLY), -ENOENT);
	}
}

/* Replaces the directory `name`, whose name the first node's kernel still caches. Both
 * directories have a file "f", and a link "l" to a file outside. These hold "old" and "new". */
static void replace_cached_dir(struct cluster *c, const char *name)
{
	const char *here = c->nodes[N1].mount, *there = c->nodes[N2].mount;
	const char *const texts[] = {"old", "new"};
	char dirs[2][PATH_MAX];

	for (int i = 0; i < 2; i++) {
		snprintf(dirs[i], sizeof(dirs[i]), "%s/%s%s", there, name, i ? ".other" : "");
		assert_int_equal(mkdir(dirs[i], 0755), 0);
		assert_int_equal(file_write(path("%s/f", dirs[i]), texts[i]), 0);
		assert_int_equal(file_write(path("%s/%s", there, texts[i]), texts[i]), 0);
		assert_int_equal(symlink(path("../%s", texts[i]), path("%s/l", dirs[i])), 0);
	}
	assert_true(file_is(path("%s/%s/l", here, name), "old"));
	assert_int_equal(renameat2(AT_FDCWD, dirs[0], AT_FDCWD, dirs[1], RENAME_EXCHANGE), 0);
}

/* In these calls, the kernel ignores the error of a request that comes before the change. Both must
 * reach the file in the new directory. */
static void chown_and_link_bypass_the_stale_dentry_of_a_replaced_directory(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_blocked_expiry("timeout=30s");
	const char *here = c->nodes[N1].mount, *there = c->nodes[N2].mount;
	struct stat st;

	replace_cached_dir(c, "a");
	assert_int_equal(chown(path("%s/a/f", here), NOBODY, NOBODY), 0);
	assert_int_equal(stat(path("%s/a/f", there), &st), 0);
	assert_int_equal(st.st_uid, NOBODY);
	replace_cached_dir(c, "b");
	assert_int_equal(link(path("%s/b/f", here), path("%s/linked", here)), 0);
	assert_true(file_is(path("%s/linked", there), "new"));
}

static bool main_thread_is_opening(void *unused)
{
	char text[256];
	long number;

	(void)unused;
	return file_read(path("/proc/%d/syscall", getpid()), text, sizeof(text)) > 0 &&
	       sscanf(text, "%ld", &number) == 1 && number == SYS_openat;
}

static bool expiry_is_idle(void *pid)
{
	return has_thread(pid, "(names) S");
}

/* Lets the names expire while the main thread's open(2) waits for a majority. */
static void *expire_during_open(void *cluster)
{
	struct cluster *c = cluster;
	bool opening = wait_until(main_thread_is_opening, NULL, CLUSTER_WAIT_MS);

	listing_end(&listings[0]);
	bool expired = wait_until(expiry_is_idle, &c->nodes[N1].pid, CLUSTER_WAIT_MS);
	node_resume(c, N2);
	node_resume(c, N3);
	return opening && expired ? c : NULL;
}

/* The open of b/f starts through the old directory's dentry, and waits, because n2 and n3 are
 * frozen. */
static void open_is_fresh_if_its_stale_dentry_expires_during_the_call(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_blocked_expiry("timeout=30s");
	const char *here = c->nodes[N1].mount;
	pthread_t thread;
	void *arranged;

	replace_cached_dir(c, "a");
	replace_cached_dir(c, "b");
	assert_true(file_is(path("%s/a/f", here), "new"));
	node_pause(c, N2);
	node_pause(c, N3);
	assert_int_equal(pthread_create(&thread, NULL, expire_during_open, c), 0);
	bool fresh = file_is(path("%s/b/f", here), "new");
	assert_int_equal(pthread_join(thread, &arranged), 0);
	assert_non_null(arranged);
	assert_true(fresh);
}

static void a_cached_symbolic_link_in_a_replaced_directory_is_not_followed(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_blocked_expiry("timeout=30s");
	const char *here = c->nodes[N1].mount;

	replace_cached_dir(c, "a");
	assert_true(file_is(path("%s/a/l", here), "new"));
}

/* The old daemon's main thread has exited, but its blocked thread can't until the listing ends. */
static void node_restarts_while_a_stalled_listing_blocks_its_old_daemon(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_blocked_expiry("inotify");
	const char *name = path("%s/f", c->nodes[N1].mount);
	int old = c->nodes[N1].pid, status = -1;
	struct statfs st;

	assert_int_equal(file_write(name, "kept"), 0);
	kill(old, SIGTERM);
	assert_true(wait_until(has_exited, &old, CLUSTER_WAIT_MS));
	/* Programs that still use the old mount get an error, and do not hang. */
	assert_int_equal(fstatfs(listings[0].directory, &st), -1);
	assert_true(errno == ENOTCONN || errno == ECONNABORTED);
	c->nodes[N1].pid = 0;
	node_start(c, N1);
	assert_true(file_is(name, "kept"));
	listing_end(&listings[0]);
	assert_true(await_child_exit(old, CLUSTER_END_MS, &status));
	assert_int_equal(status, 0);
}

/* Starts a cluster whose first node replays the changes of the second for inotify. */
static struct cluster *cluster_with_replay(void)
{
	struct cluster *c = cluster_up(2, "inotify,allow_other,writeback_idle=0");

	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(mkdir(path("%s/stalled0", c->nodes[N1].mount), 0755), 0);
	assert_int_equal(mkdir(path("%s/stalled1", c->nodes[N1].mount), 0755), 0);
	return c;
}

/* Holds up the replay of all later changes, until listings[i] ends. */
static void stall_replay(struct cluster *c, int i)
{
	listing_stall(&listings[i], path("%s/stalled%d", c->nodes[N1].mount, i));
	assert_int_equal(mkdir(path("%s/stalled%d/sub", c->nodes[N2].mount, i), 0755), 0);
}

/* Lets the replay continue after stall_replay(c, FIRST_STALL), and waits until it has caught up. */
static void finish_replay(struct cluster *c)
{
	struct pollfd events = {.fd = inotify_init1(IN_CLOEXEC), .events = POLLIN};

	assert_true(inotify_add_watch(events.fd, path("%s/stalled1", c->nodes[N1].mount),
				      IN_CREATE) >= 0);
	assert_int_equal(mkdir(path("%s/stalled1/last", c->nodes[N2].mount), 0755), 0);
	listing_end(&listings[0]);
	assert_int_equal(poll(&events, 1, CLUSTER_WAIT_MS), 1);
	close(events.fd);
}

static void rename_there(struct cluster *c, const char *from, const char *to)
{
	const char *there = c->nodes[N2].mount;

	assert_int_equal(rename(path("%s/%s", there, from), path("%s/%s", there, to)), 0);
}

/* Returns whether the kernel has given the descriptor *fd the name "a". */
static bool is_named_a(void *fd)
{
	char target[PATH_MAX] = "";

	return readlink(path("/proc/self/fd/%d", *(int *)fd), target, sizeof(target) - 1) > 0 &&
	       strcmp(strrchr(target, '/'), "/a") == 0;
}

/* Ends the first stall, and waits until the replay has raised the event of the move of "a"
 * to "b". Returns whether it has, and has left the directory `held` at "a", where it is again. */
static bool replay_first_move(struct cluster *c, int held)
{
	struct pollfd events = {.fd = inotify_init1(IN_CLOEXEC), .events = POLLIN};
	bool watches = inotify_add_watch(events.fd, c->nodes[N1].mount, IN_MOVED_TO) >= 0;

	listing_end(&listings[0]);
	bool raised = watches && poll(&events, 1, CLUSTER_WAIT_MS) == 1;
	close(events.fd);
	return raised && wait_until(is_named_a, &held, CLUSTER_WAIT_MS);
}

static atomic_int key_attempts;

static bool is_looking_for_key(void *unused)
{
	(void)unused;
	return key_attempts > 1;
}

/* Tries to open "key" in the directory *fd as a user. Returns NULL if that never works. */
static void *look_for_key(void *fd)
{
	int key = -1;

	setfsuid(NOBODY);
	while (key < 0 && ++key_attempts <= 20000)
		key = openat(*(int *)fd, "key", O_RDONLY);
	return close(key) == 0 ? fd : NULL;
}

/* The held directory is back at "a" at the replay of its move to "b", which is root's by then. A
 * user who holds the old directory open must never reach the key in the private one. */
static void late_inotify_replay_does_not_expose_a_private_directory(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_replay();
	const char *here = c->nodes[N1].mount;
	pthread_t thread;
	void *found;

	assert_int_equal(mkdir(path("%s/closed", here), 0700), 0);
	assert_int_equal(file_write(path("%s/closed/key", here), "secret"), 0);
	assert_int_equal(chmod(path("%s/closed/key", here), 0644), 0);
	assert_int_equal(mkdir(path("%s/a", here), 0755), 0);
	int held = open(path("%s/a", here), O_RDONLY);
	stall_replay(c, FIRST_STALL);
	rename_there(c, "a", "b");
	stall_replay(c, SECOND_STALL);
	rename_there(c, "b", "a");
	rename_there(c, "closed", "b");
	cluster_await_same_index(c);
	/* The mount remembers a check only if no directory has changed for a while. */
	nanosleep(&(struct timespec){PERMISSION_SETTLE_NS / 1000000000, 500000000}, NULL);
	assert_int_equal(openat(held, "key", O_RDONLY), -1);
	assert_int_equal(pthread_create(&thread, NULL, look_for_key, &held), 0);
	assert_true(wait_until(is_looking_for_key, NULL, CLUSTER_WAIT_MS));
	bool replayed = replay_first_move(c, held);
	assert_int_equal(pthread_join(thread, &found), 0);
	assert_true(replayed);
	close(held);
	assert_null(found);
}

/* Root creates the file `name`, while the rename of the directory "a" to "other/b" still awaits its
 * replay. The file must be published under its own name. */
static void assert_new_file_survives_replayed_move(const char *name)
{
	struct cluster *c = cluster_with_replay();
	const char *here = c->nodes[N1].mount, *there = c->nodes[N2].mount;

	assert_int_equal(mkdir(path("%s/other", here), 0777), 0);
	stall_replay(c, FIRST_STALL);
	assert_int_equal(mkdir(path("%s/a", there), 0755), 0);
	rename_there(c, "a", "other/b");
	rename_there(c, "other/b", "other/c");
	int fd = open(path("%s/%s", here, name), O_WRONLY | O_CREAT | O_EXCL, 0644);
	assert_int_equal(write(fd, "new", 3), 3);
	finish_replay(c);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/%s", there, name), "new"));
}

static void late_inotify_replay_spares_a_new_file_at_the_source_of_a_move(void **state)
{
	(void)state;
	assert_new_file_survives_replayed_move("a");
}

static void late_inotify_replay_spares_a_new_file_at_the_target_of_a_move(void **state)
{
	(void)state;
	assert_new_file_survives_replayed_move("other/b");
}

static bool exists(void *name)
{
	return access(name, F_OK) == 0;
}

/* Creates "a/sub/f" after another machine has moved "a" to "b" and back, and closes the file when
 * only the first move has been replayed. Another directory is at "b/sub" by then. */
static void assert_close_between_replays_publishes(int flags, const char *text)
{
	struct cluster *c = cluster_with_replay();
	const char *here = c->nodes[N1].mount, *there = c->nodes[N2].mount;
	char name[PATH_MAX];

	assert_int_equal(mkdir(path("%s/a", here), 0755), 0);
	assert_int_equal(mkdir(path("%s/a/sub", here), 0755), 0);
	stall_replay(c, FIRST_STALL);
	rename_there(c, "a", "b");
	stall_replay(c, SECOND_STALL);
	rename_there(c, "b", "a");
	assert_int_equal(mkdir(path("%s/b", there), 0755), 0);
	assert_int_equal(mkdir(path("%s/b/sub", there), 0755), 0);
	int held = open(path("%s/a", here), O_RDONLY);
	int fd = open(path("%s/a/sub/f", here), O_WRONLY | O_CREAT | flags, 0644);
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	assert_true(replay_first_move(c, held));
	close(held);
	assert_int_equal(close(fd), 0);
	snprintf(name, sizeof(name), "%s/a/sub/f", there);
	assert_true(wait_until(exists, name, CLUSTER_WAIT_MS));
	assert_true(file_is(name, text));
	assert_int_equal(try_open(path("%s/b/sub/f", there), O_RDONLY), -ENOENT);
}

static void a_new_file_is_published_between_two_late_replays(void **state)
{
	(void)state;
	assert_close_between_replays_publishes(NOT_EXCLUSIVE, "new");
}

/* The close of an empty file does not wait for the outcome, so it could not report a loss. */
static void an_empty_new_file_is_published_between_two_late_replays(void **state)
{
	(void)state;
	assert_close_between_replays_publishes(NOT_EXCLUSIVE, "");
}

static void a_reserved_name_is_published_between_two_late_replays(void **state)
{
	(void)state;
	assert_close_between_replays_publishes(O_EXCL, "new");
}

/* A move into a directory that has been replaced since is replayed as a removal. n1 has an unsaved
 * new file in "a" when the move of "a" into the old x is replayed. */
static void a_new_file_outlasts_the_replayed_removal_of_its_directory(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_replay();
	const char *here = c->nodes[N1].mount, *there = c->nodes[N2].mount;

	assert_int_equal(mkdir(path("%s/a", here), 0755), 0);
	assert_int_equal(mkdir(path("%s/x", here), 0755), 0);
	stall_replay(c, FIRST_STALL);
	rename_there(c, "a", "x/a");
	rename_there(c, "x/a", "a");
	assert_int_equal(rmdir(path("%s/x", there)), 0);
	assert_int_equal(mkdir(path("%s/x", there), 0755), 0);
	int held = open(path("%s/x", here), O_RDONLY);
	int fd = open(path("%s/a/f", here), O_WRONLY | O_CREAT, 0644);
	assert_int_equal(write(fd, "new", 3), 3);
	finish_replay(c);
	close(held);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/a/f", there), "new"));
}

/* This mount's own rename is not replayed, so no later replay corrects the directory's path. */
static void a_new_file_is_published_after_this_mount_undid_a_move(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_replay();
	const char *here = c->nodes[N1].mount, *there = c->nodes[N2].mount;

	assert_int_equal(mkdir(path("%s/a", here), 0755), 0);
	stall_replay(c, FIRST_STALL);
	rename_there(c, "a", "b");
	assert_int_equal(rename(path("%s/b", here), path("%s/a", here)), 0);
	int fd = open(path("%s/a/f", here), O_WRONLY | O_CREAT, 0644);
	assert_int_equal(write(fd, "new", 3), 3);
	finish_replay(c);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/a/f", there), "new"));
}

/* Looks "f" up in the directory *fd. Returns NULL if the answer is that the file is missing. */
static void *find_file(void *fd)
{
	pthread_setname_np(pthread_self(), "finder");
	return faccessat(*(int *)fd, "f", F_OK, 0) == 0 || errno != ENOENT ? fd : NULL;
}

static bool finder_waits(void *pid)
{
	return has_thread(pid, "(finder) S");
}

/* A move of "a" is replayed while a lookup in it waits for a majority. The descriptor stands for a
 * call by path that has just passed "a". The kernel repeats such a call after ESTALE. */
static void late_inotify_replay_causes_no_false_enoent(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_replay();
	const char *here = c->nodes[N1].mount;
	int self = getpid();
	pthread_t thread;
	struct stat st;
	void *found;

	assert_int_equal(mkdir(path("%s/a", here), 0755), 0);
	assert_int_equal(file_write(path("%s/a/f", here), "old"), 0);
	stall_replay(c, FIRST_STALL);
	rename_there(c, "a", "b");
	stall_replay(c, SECOND_STALL);
	rename_there(c, "b", "a");
	int held = open(path("%s/a", here), O_RDONLY);
	assert_int_equal(fstat(held, &st), 0);
	node_pause(c, N2);
	assert_int_equal(pthread_create(&thread, NULL, find_file, &held), 0);
	bool waits = wait_until(finder_waits, &self, CLUSTER_WAIT_MS);
	bool moved = replay_first_move(c, held);
	node_resume(c, N2);
	assert_int_equal(pthread_join(thread, &found), 0);
	close(held);
	assert_true(waits && moved);
	assert_non_null(found);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			stalled_listing_leaves_opens_in_other_directories_linearizable, teardown),
		cmocka_unit_test_teardown(
			chown_and_link_bypass_the_stale_dentry_of_a_replaced_directory, teardown),
		cmocka_unit_test_teardown(open_is_fresh_if_its_stale_dentry_expires_during_the_call,
					  teardown),
		cmocka_unit_test_teardown(
			a_cached_symbolic_link_in_a_replaced_directory_is_not_followed, teardown),
		cmocka_unit_test_teardown(
			node_restarts_while_a_stalled_listing_blocks_its_old_daemon, teardown),
		cmocka_unit_test_teardown(late_inotify_replay_does_not_expose_a_private_directory,
					  teardown),
		cmocka_unit_test_teardown(
			late_inotify_replay_spares_a_new_file_at_the_source_of_a_move, teardown),
		cmocka_unit_test_teardown(
			late_inotify_replay_spares_a_new_file_at_the_target_of_a_move, teardown),
		cmocka_unit_test_teardown(a_new_file_is_published_between_two_late_replays,
					  teardown),
		cmocka_unit_test_teardown(an_empty_new_file_is_published_between_two_late_replays,
					  teardown),
		cmocka_unit_test_teardown(a_reserved_name_is_published_between_two_late_replays,
					  teardown),
		cmocka_unit_test_teardown(a_new_file_outlasts_the_replayed_removal_of_its_directory,
					  teardown),
		cmocka_unit_test_teardown(a_new_file_is_published_after_this_mount_undid_a_move,
					  teardown),
		cmocka_unit_test_teardown(late_inotify_replay_causes_no_false_enoent, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
