/* Tests that no guess about the last close(2) decides about data. A call either waits for the
 * cluster, or it can't undo a later change. N1 saves, and the other nodes look or interfere.
 *
 * The daemon can't tell which close is the last. After one that may not be, the cluster only holds
 * the data, and shows it at the kernel's RELEASE or if the writer's node stops answering. Each test
 * begins with "old" in the file f. writeback_idle=0 turns off the timer that publishes open
 * files. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { N1, N2 }; /* node indexes */
#define ROOT 0

#define USER 54321
#define OTHER_USER 54322

static struct cluster *c;

static const char *at(int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

static int open_at(int node, const char *name, int flags)
{
	int fd = open(at(node, name), flags | O_CLOEXEC, 0644);
	assert_true(fd >= 0);
	return fd;
}

static void write_string(int fd, const char *text)
{
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
}

static void assert_content(int node, const char *name, const char *text)
{
	char found[64] = "nothing";

	if (file_is(at(node, name), text))
		return;
	file_read(at(node, name), found, sizeof(found));
	cluster_fail("%s holds \"%s\" on node %d, not \"%s\"", name, found, node, text);
}

static struct stat stat_of(int node, const char *name)
{
	struct stat st;
	assert_int_equal(stat(at(node, name), &st), 0);
	return st;
}

/* Makes the file f, and the directory t that all users may write. */
static void populate(void)
{
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(file_write(at(N1, "f"), "old"), 0);
	assert_int_equal(mkdir(at(N1, "t"), 0755) + chmod(at(N1, "t"), 01777), 0);
}

static void start_cluster(int count, const char *options)
{
	c = cluster_up(count, formatted("allow_other,%s", options));
	populate();
}

static void start_with_old_file(void)
{
	c = cluster_shared(2, "allow_other,timeout=20s,writeback_idle=0");
	populate();
}

/* Lets a child write and close its duplicate of `fd`. Returns the errno of that close(2). */
static int write_and_close_in_child(int fd, const char *text)
{
	int status = -1;
	pid_t child = fork();

	if (child == 0)
		_exit(write(fd, text, strlen(text)) < 0 ? 255 : close(fd) < 0 ? errno : 0);
	assert_int_equal(waitpid(child, &status, 0), child);
	return WEXITSTATUS(status);
}

/* Waits until the idle timer of N1 has examined all files that are dirty now. */
static void await_idle_timer(void)
{
	struct run_result r;
	int log = open_at(N1, "log", O_WRONLY | O_CREAT | O_APPEND);

	run_shell(&r, "until test -e %s; do sleep 0.02; done", at(N2, "log"));
	run_result_free(&r);
	assert_int_equal(close(log) + unlink(at(N1, "log")), 0);
}

/* --- a close waits --- */

static void no_close_of_a_child_succeeds_without_a_majority(void **state)
{
	const int flags[] = {O_TRUNC, O_APPEND, 0};

	(void)state;
	for (int i = 0; i < 3; i++) {
		start_cluster(2, "timeout=1s,writeback_idle=0");
		int fd = open_at(N1, "f", O_WRONLY | flags[i]);
		node_kill(c, N2);
		assert_int_equal(write_and_close_in_child(fd, "new"), ETIMEDOUT);
		close(fd);
		node_kill(c, N1);
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

static void a_childs_append_is_visible_remotely_after_its_close(void **state)
{
	(void)state;
	start_with_old_file();
	int fd = open_at(N1, "f", O_WRONLY | O_APPEND);
	assert_int_equal(write_and_close_in_child(fd, "-line"), 0);
	assert_content(N2, "f", "old-line");
	assert_int_equal(close(fd), 0);
}

/* The duplicates stand for a RELEASE that the daemon never gets. */
static void an_empty_new_file_survives_its_daemon(void **state)
{
	(void)state;
	start_cluster(3, "timeout=20s,writeback_idle=0");
	int fds[] = {open_at(N1, "lock", O_WRONLY | O_CREAT | O_EXCL),
		     open_at(N1, "flag", O_RDONLY | O_CREAT)};
	assert_int_equal(close(dup(fds[0])) + close(dup(fds[1])), 0);
	node_kill(c, N1);
	close(fds[0]);
	close(fds[1]);
	node_start(c, N1);
	assert_int_equal(try_open(at(N2, "lock"), O_WRONLY | O_CREAT | O_EXCL), -EEXIST);
	assert_content(N2, "flag", "");
}

static void a_page_that_is_written_after_the_close_survives_its_daemon(void **state)
{
	(void)state;
	start_cluster(3, "timeout=20s,writeback_idle=0");
	int reader = open_at(N1, "f", O_RDONLY), fd = open_at(N1, "f", O_RDWR);
	char *page = mmap(NULL, 3, PROT_WRITE, MAP_SHARED, fd, 0);
	assert_int_equal(close(fd), 0);
	memcpy(page, "new", 3);
	/* This writes the page as munmap(2) does, but no RELEASE follows. */
	assert_int_equal(
		sync_file_range(reader, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER),
		0);
	node_kill(c, N1);
	munmap(page, 3);
	close(reader);
	assert_content(N2, "f", "new");
}

static void a_close_publishes_no_truncation_of_another_open_file(void **state)
{
	(void)state;
	start_with_old_file();
	int fd = open_at(N1, "f", O_WRONLY | O_TRUNC),
	    other = open_at(N1, "f", O_WRONLY | O_APPEND);
	assert_int_equal(close(dup(other)) + close(other), 0);
	assert_content(N2, "f", "old");
	assert_int_equal(close(fd), 0);
}

/* A late truncation would go with the next line of the log, and erase the save of N2. */
static void truncate_commits_although_another_program_has_the_file_open(void **state)
{
	int status = -1;

	(void)state;
	start_with_old_file();
	int log = open_at(N1, "f", O_WRONLY | O_APPEND);
	pid_t child = fork();
	if (child == 0) {
		/* The child stays, because the close at its exit would publish the file. */
		raise(truncate(at(N1, "f"), 0) == 0 ? SIGSTOP : SIGKILL);
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, WUNTRACED), child);
	bool emptied = file_is(at(N2, "f"), "");
	int saved = file_write(at(N2, "f"), "newer");
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	write_string(log, "-line");
	assert_int_equal(close(log) + saved, 0);
	assert_content(N2, "f", "newer-line");
	assert_true(WIFSTOPPED(status) && emptied);
}

static void a_writers_fchmod_does_not_undo_a_later_remote_chmod(void **state)
{
	(void)state;
	start_with_old_file();
	int fd = open_at(N1, "f", O_WRONLY | O_TRUNC);
	write_string(fd, "new");
	assert_int_equal(fchmod(fd, 0666), 0);
	assert_content(N2, "f", "old");
	assert_int_equal(chmod(at(N2, "f"), 0644), 0);
	assert_int_equal(close(fd), 0);
	assert_int_equal(stat_of(N2, "f").st_mode & 07777, 0644);
}

/* A write beyond max_file= spoils the save of "half". A second descriptor's later append must land
 * on the old content, or in an empty file. */
static void an_idle_open_file_publishes_no_refused_save(void **state)
{
	const char *names[] = {"f", "new"}, *texts[] = {"old+", "+"};

	(void)state;
	start_cluster(2, "timeout=20s,writeback_idle=0,max_file=4096");
	for (int i = 0; i < 2; i++) {
		int fd = open_at(N1, names[i], O_WRONLY | O_CREAT | O_TRUNC);
		int idle = open_at(N1, names[i], O_RDWR | O_APPEND);
		write_string(fd, "half");
		assert_int_equal(pwrite(fd, "x", 1, 4096), -1);
		assert_int_equal(close(fd), -1);
		write_string(idle, "+");
		assert_int_equal(close(idle), 0);
		assert_content(N2, names[i], texts[i]);
	}
}

struct opener {
	const char *name;
	pid_t thread;
	int fd;
};

static void *open_and_exit(void *ctx)
{
	struct opener *o = ctx;

	o->thread = gettid();
	o->fd = open(o->name, O_WRONLY | O_TRUNC | O_CLOEXEC);
	return NULL;
}

static bool has_exited(void *ctx)
{
	const struct opener *o = ctx;
	return access(path("/proc/%d", (int)o->thread), F_OK) != 0;
}

/* The daemon recognizes the opener's process by that thread. Without it, a child's close must still
 * only hold the save. */
static void a_save_stays_whole_after_the_opening_thread_has_exited(void **state)
{
	pthread_t thread;

	(void)state;
	start_with_old_file();
	struct opener o = {.name = at(N1, "f")};
	assert_int_equal(pthread_create(&thread, NULL, open_and_exit, &o), 0);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_true(wait_until(has_exited, &o, CLUSTER_WAIT_MS));
	assert_int_equal(write_and_close_in_child(o.fd, "a"), 0);
	assert_content(N2, "f", "old");
	write_string(o.fd, "b");
	assert_int_equal(close(o.fd), 0);
	assert_content(N2, "f", "ab");
}

/* --- a truncation yields --- */

/* Size -1 stands for O_TRUNC. The other sizes use ftruncate(2). */
static void a_buffered_truncation_does_not_erase_a_later_remote_save(void **state)
{
	(void)state;
	start_with_old_file();
	for (int size = -1; size < 8; size++) {
		assert_int_equal(file_write(at(N1, "f"), "old"), 0);
		int fd = open_at(N1, "f", O_WRONLY | (size < 0 ? O_TRUNC : 0));
		assert_true(size < 0 || ftruncate(fd, size) == 0);
		assert_int_equal(file_write(at(N2, "f"), "newer"), 0);
		const struct stat saved = stat_of(N2, "f");
		assert_int_equal(fsync(fd) + close(fd), 0);
		assert_content(N1, "f", "newer");
		assert_content(N2, "f", "newer");
		const struct stat after = stat_of(N2, "f");
		assert_memory_equal(&after.st_mtim, &saved.st_mtim, sizeof(saved.st_mtim));
	}
}

/* N1 keeps one descriptor open, and N2 rewrites the file before each ftruncate, fallocate or
 * O_TRUNC there. Each call must act on N2's content. */
static void a_truncation_applies_to_an_earlier_remote_save(void **state)
{
	(void)state;
	start_with_old_file();
	int fd = open_at(N1, "f", O_WRONLY);
	assert_int_equal(file_write(at(N2, "f"), "earlier"), 0);
	assert_int_equal(ftruncate(fd, 5) + fsync(fd), 0);
	assert_content(N2, "f", "earli");
	assert_int_equal(ftruncate(fd, 0), 0);
	assert_int_equal(file_write(at(N2, "f"), "between"), 0);
	assert_int_equal(ftruncate(fd, 0) + fsync(fd), 0);
	assert_content(N2, "f", "");
	assert_int_equal(file_write(at(N2, "f"), "earlier"), 0);
	assert_int_equal(fallocate(fd, 0, 0, 3) + fsync(fd), 0);
	assert_content(N2, "f", "earlier");
	assert_int_equal(file_write(at(N2, "f"), "again"), 0);
	int again = open(path("/proc/self/fd/%d", fd), O_WRONLY | O_TRUNC | O_CLOEXEC);
	assert_int_equal(fsync(again) + close(again) + close(fd), 0);
	assert_content(N2, "f", "");
}

/* Both nodes create "new", and N2 closes first. N1's later ftruncate must empty that file, although
 * its own is empty already. */
static void a_truncation_applies_to_an_earlier_remote_create(void **state)
{
	(void)state;
	start_with_old_file();
	int other = open_at(N2, "new", O_WRONLY | O_CREAT | O_TRUNC);
	assert_int_equal(write_and_close_in_child(other, "earlier"), 0);
	int fd = open_at(N1, "new", O_WRONLY | O_CREAT);
	assert_int_equal(close(other), 0);
	assert_int_equal(ftruncate(fd, 0) + fsync(fd) + close(fd), 0);
	assert_content(N2, "new", "");
}

/* N2 creates the name first. The held save of N1 then lands in that file, by its name. */
static void a_truncation_applies_to_a_save_that_lost_the_create_race(void **state)
{
	(void)state;
	start_with_old_file();
	for (int i = 0; i < 20; i++) {
		const char *name = path("new%d", i);
		int late = open_at(N1, name, O_WRONLY | O_CREAT | O_TRUNC);
		assert_int_equal(file_write(at(N2, name), "first"), 0);
		int cutter = open_at(N2, name, O_WRONLY);
		assert_int_equal(write_and_close_in_child(late, "second"), 0);
		assert_int_equal(close(late), 0);
		assert_int_equal(ftruncate(cutter, 0), 0);
		assert_int_equal(fsync(cutter), 0);
		assert_int_equal(close(cutter), 0);
		assert_content(N1, name, "");
	}
}

/* No LOOKUP precedes a call through /proc, as with a bind mount of the file. A follower usually
 * applies a save only after the leader's close(2) has returned. */
static void a_truncation_applies_to_a_save_that_its_node_has_not_seen(void **state)
{
	(void)state;
	start_cluster(3, "timeout=20s,writeback_idle=0");
	int other = cluster_leader(c), late = (other + 1) % 3;
	for (int i = 0; i < 20; i++) {
		assert_int_equal(file_write(at(late, "f"), "old"), 0);
		int reader = open_at(late, "f", O_RDONLY);
		const char *link = path("/proc/self/fd/%d", reader);
		assert_int_equal(file_write(at(other, "f"), "earlier"), 0);
		if (i % 2) {
			assert_int_equal(truncate(link, 0), 0);
		} else {
			int fd = open(link, O_WRONLY | O_TRUNC | O_CLOEXEC);
			assert_int_equal(fsync(fd) + close(fd), 0);
		}
		assert_content(other, "f", "");
		assert_int_equal(close(reader), 0);
	}
}

/* Both nodes open the file with O_TRUNC. The loser's late truncation must not erase what the winner
 * wrote. */
static void the_loser_of_a_lock_leaves_the_winners_pid_file(void **state)
{
	(void)state;
	start_cluster(2, "timeout=20s,writeback_idle=0");
	int loser = open_at(N1, "f", O_WRONLY | O_TRUNC),
	    winner = open_at(N2, "f", O_WRONLY | O_TRUNC);
	assert_int_equal(flock(winner, LOCK_EX), 0);
	write_string(winner, "pid");
	assert_int_equal(fsync(winner), 0);
	assert_int_equal(flock(loser, LOCK_EX | LOCK_NB), -1);
	assert_int_equal(close(loser) + close(winner), 0);
	assert_content(N2, "f", "pid");
}

static void punch_hole_applies_to_a_longer_remote_version(void **state)
{
	char found[8];

	(void)state;
	start_with_old_file();
	int fd = open_at(N1, "f", O_WRONLY);
	assert_int_equal(file_write(at(N2, "f"), "earlier"), 0);
	assert_int_equal(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 1, 5), 0);
	assert_int_equal(close(fd), 0);
	fd = open_at(N2, "f", O_RDONLY);
	assert_int_equal(read(fd, found, sizeof(found)), 7);
	assert_int_equal(close(fd), 0);
	assert_memory_equal(found, "e\0\0\0\0\0r", 7);
}

/* --- a daemon stops --- */

/* N1 stops with three files open and two just closed. The open ones keep their old content, and the
 * name that O_EXCL has reserved is free again. */
static void a_stop_publishes_closed_files_and_no_open_one(void **state)
{
	(void)state;
	start_cluster(3, "timeout=20s,writeback_idle=0");
	assert_int_equal(file_write(at(N1, "half"), "old") + file_write(at(N1, "emptied"), "old"),
			 0);
	int fds[] = {open_at(N1, "f", O_WRONLY | O_TRUNC), open_at(N1, "half", O_WRONLY | O_TRUNC),
		     open_at(N1, "new", O_WRONLY | O_CREAT | O_EXCL)};
	assert_int_equal(write_and_close_in_child(fds[1], "a"), 0);
	int closed = open_at(N1, "closed", O_WRONLY | O_CREAT | O_TRUNC);
	assert_int_equal(write_and_close_in_child(closed, "whole"), 0);
	assert_int_equal(close(closed) + close(open_at(N1, "emptied", O_WRONLY | O_TRUNC)), 0);
	assert_int_equal(node_terminate(c, N1), 0);
	for (int i = 0; i < 3; i++)
		assert_int_equal(close(fds[i]), -1);
	assert_content(N2, "f", "old");
	assert_content(N2, "half", "old");
	assert_content(N2, "closed", "whole");
	assert_content(N2, "emptied", "");
	assert_int_equal(file_put(at(N2, "new"), O_EXCL, "mine", 4), 0);
}

/* The writer's next call fails, so the writer ends. Its RELEASE then comes in time. */
static void a_stop_does_not_publish_a_save_that_it_interrupted(void **state)
{
	struct stat st;

	(void)state;
	start_cluster(3, "timeout=20s,writeback_idle=0");
	int fd = open_at(N1, "f", O_WRONLY | O_TRUNC);
	assert_int_equal(write_and_close_in_child(fd, "a"), 0);
	assert_int_equal(kill(c->nodes[N1].pid, SIGTERM), 0);
	while (stat(at(N1, "f"), &st) == 0)
		;
	assert_int_equal(close(fd), -1);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_content(N2, "f", "old");
}

static void a_forced_unmount_empties_no_file(void **state)
{
	(void)state;
	start_cluster(3, "timeout=20s,writeback_idle=0");
	int fd = open_at(N1, "f", O_WRONLY | O_TRUNC);
	assert_int_equal(close(dup(fd)), 0);
	assert_int_equal(umount2(c->nodes[N1].mount, MNT_FORCE | MNT_DETACH), 0);
	node_terminate(c, N1);
	close(fd);
	assert_content(N2, "f", "old");
}

/* --- new files --- */

/* The idle timer spares a file that was just created or emptied, so that a pausing writer does not
 * expose half of it. */
static void a_file_that_is_being_filled_stays_hidden(void **state)
{
	(void)state;
	start_cluster(2, "timeout=20s,writeback_idle=50ms");
	int fds[] = {open_at(N1, "plain", O_WRONLY | O_CREAT),
		     open_at(N1, "excl", O_WRONLY | O_CREAT | O_EXCL), open_at(N1, "f", O_WRONLY)};
	assert_int_equal(ftruncate(fds[2], 0), 0);
	for (int i = 0; i < 3; i++)
		write_string(fds[i], "half");
	await_idle_timer();
	assert_int_equal(try_open(at(N2, "plain"), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(N2, "excl"), O_RDONLY), -ENOENT);
	assert_content(N2, "f", "old");
	assert_int_equal(close(fds[0]) + close(fds[1]) + close(fds[2]), 0);
}

/* The cluster publishes the first part, because N1 does not answer. */
static void an_o_excl_save_continues_after_the_cluster_has_published_it(void **state)
{
	(void)state;
	start_cluster(3, "timeout=20s,writeback_idle=0");
	int fd = open_at(N1, "excl", O_WRONLY | O_CREAT | O_EXCL);
	assert_int_equal(write_and_close_in_child(fd, "a"), 0);
	node_pause(c, N1);
	assert_content(N2, "excl", "a");
	node_resume(c, N1);
	write_string(fd, "b");
	assert_int_equal(close(fd), 0);
	assert_content(N2, "excl", "ab");
}

/* Creates or opens a file for writing as `uid`, with no umask. Returns a descriptor or a negative
 * errno. */
static int open_as(uid_t uid, int node, const char *name, int flags, mode_t mode)
{
	mode_t mask = umask(0);
	setfsuid(uid);
	setfsgid(uid);
	int fd = open(at(node, name), O_WRONLY | O_CREAT | O_CLOEXEC | flags, mode), error = errno;
	setfsuid(0);
	setfsgid(0);
	umask(mask);
	return fd < 0 ? -error : fd;
}

/* Root, and then another user, has an unpublished file in the sticky directory on N1. USER on N2
 * must be refused as if that file were visible. */
static void no_user_takes_the_name_of_a_new_file(void **state)
{
	(void)state;
	start_with_old_file();
	for (uid_t owner = 0; owner <= OTHER_USER; owner += OTHER_USER) {
		int fd = open_as(owner, N1, "t/f", O_TRUNC, 0644);
		write_string(fd, "mine");
		assert_int_equal(open_as(USER, N2, "t/f", O_TRUNC, 0644), -EACCES);
		assert_int_equal(open_as(USER, N2, "t/f", O_EXCL, 0644), -EEXIST);
		assert_int_equal(close(fd), 0);
		assert_content(N2, "t/f", "mine");
		assert_int_equal(unlink(at(N1, "t/f")), 0);
	}
}

/* The second creator closes first. The file is still that of the first creator. */
static void assert_second_creator_shares_file(uid_t first, uid_t second, const char *name,
					      int flags, mode_t mode)
{
	int fd = open_as(first, N1, name, O_APPEND | flags, mode);
	int later = open_as(second, N2, name, O_APPEND, 0666);
	struct stat own;

	assert_true(fd >= 0 && later >= 0);
	assert_int_equal(fstat(fd, &own), 0);
	write_string(later, "b");
	assert_int_equal(close(later), 0);
	write_string(fd, "a");
	assert_int_equal(close(fd), 0);
	assert_content(N1, name, "ba");
	const struct stat st = stat_of(N2, name);
	assert_int_equal(st.st_ino, own.st_ino);
	assert_int_equal(st.st_uid, first);
	assert_int_equal(st.st_mode & 07777, mode);
}

/* Two users create one name on two nodes. The file gets both appends, and keeps the owner and mode
 * of the first user. */
static void a_second_creator_with_write_permission_shares_the_new_file(void **state)
{
	(void)state;
	start_with_old_file();
	assert_second_creator_shares_file(USER, USER, "t/same", /*flags=*/0, 0600);
	assert_second_creator_shares_file(USER, USER, "t/excl", O_EXCL, 0644);
	assert_second_creator_shares_file(ROOT, USER, "t/open", /*flags=*/0, 0666);
	assert_second_creator_shares_file(ROOT, ROOT, "private", O_EXCL, 0644);
}

/* This test takes over a minute, so it runs only if SAVES_HUNT is set. */
static void a_name_stays_reserved_while_its_file_is_open(void **state)
{
	(void)state;
	start_cluster(2, "timeout=20s,writeback_idle=0");
	int fd = open_at(N1, "excl", O_WRONLY | O_CREAT | O_EXCL);
	for (double end = now_seconds() + 65; now_seconds() < end; poll(NULL, 0, 1000))
		assert_int_equal(try_open(at(N2, "excl"), O_WRONLY | O_CREAT | O_EXCL), -EEXIST);
	assert_int_equal(close(fd), 0);
}

#define TEST(f) cmocka_unit_test_teardown(f, cluster_leave)

int main(void)
{
	const struct CMUnitTest hunts[] = {TEST(a_name_stays_reserved_while_its_file_is_open)};
	const struct CMUnitTest tests[] = {
		TEST(a_childs_append_is_visible_remotely_after_its_close),
		TEST(a_close_publishes_no_truncation_of_another_open_file),
		TEST(truncate_commits_although_another_program_has_the_file_open),
		TEST(a_writers_fchmod_does_not_undo_a_later_remote_chmod),
		TEST(a_save_stays_whole_after_the_opening_thread_has_exited),
		TEST(a_buffered_truncation_does_not_erase_a_later_remote_save),
		TEST(a_truncation_applies_to_an_earlier_remote_save),
		TEST(a_truncation_applies_to_an_earlier_remote_create),
		TEST(a_truncation_applies_to_a_save_that_lost_the_create_race),
		TEST(punch_hole_applies_to_a_longer_remote_version),
		TEST(no_user_takes_the_name_of_a_new_file),
		TEST(a_second_creator_with_write_permission_shares_the_new_file),
		/* Each of these tests starts its own cluster. */
		TEST(no_close_of_a_child_succeeds_without_a_majority),
		TEST(an_empty_new_file_survives_its_daemon),
		TEST(a_page_that_is_written_after_the_close_survives_its_daemon),
		TEST(an_idle_open_file_publishes_no_refused_save),
		TEST(a_truncation_applies_to_a_save_that_its_node_has_not_seen),
		TEST(the_loser_of_a_lock_leaves_the_winners_pid_file),
		TEST(a_stop_publishes_closed_files_and_no_open_one),
		TEST(a_stop_does_not_publish_a_save_that_it_interrupted),
		TEST(a_forced_unmount_empties_no_file),
		TEST(a_file_that_is_being_filled_stays_hidden),
		TEST(an_o_excl_save_continues_after_the_cluster_has_published_it),
	};

	if (getenv("SAVES_HUNT"))
		return cmocka_run_group_tests(hunts, NULL, NULL);
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
