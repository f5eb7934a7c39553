/* Tests that no guess about the last close(2) decides about data. A call either waits for the
 * cluster, or it can't undo a later change. Node 0 saves, and the other nodes look or interfere. */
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

static void put(int fd, const char *text)
{
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
}

static void expect(int node, const char *name, const char *text)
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
	assert_int_equal(file_write(at(0, "f"), "old"), 0);
	assert_int_equal(mkdir(at(0, "t"), 0755) + chmod(at(0, "t"), 01777), 0);
}

static void start(int count, const char *options)
{
	c = cluster_up(count, path("allow_other,%s", options));
	populate();
}

static void start_shared(void)
{
	c = cluster_shared(2, "allow_other,timeout=20s,publish_idle=0");
	populate();
}

/* Lets a child write and close its duplicate of `fd`. Returns the errno of that close(2). */
static int save_in_child(int fd, const char *text)
{
	int status = -1;
	pid_t child = fork();

	if (child == 0)
		_exit(write(fd, text, strlen(text)) < 0 ? 255 : close(fd) < 0 ? errno : 0);
	assert_int_equal(waitpid(child, &status, 0), child);
	return WEXITSTATUS(status);
}

/* Waits until the idle timer of node 0 has examined all files that are dirty now. */
static void await_idle_timer(void)
{
	struct run_result r;
	int log = open_at(0, "log", O_WRONLY | O_CREAT | O_APPEND);

	run_shell(&r, "until test -e %s; do sleep 0.02; done", at(1, "log"));
	run_done(&r);
	assert_int_equal(close(log) + unlink(at(0, "log")), 0);
}

/* --- a close waits --- */

static void no_close_of_a_child_succeeds_without_a_majority(void **state)
{
	const int flags[] = {O_TRUNC, O_APPEND, 0};

	(void)state;
	for (int i = 0; i < 3; i++) {
		start(2, "timeout=1s,publish_idle=0");
		int fd = open_at(0, "f", O_WRONLY | flags[i]);
		node_kill(c, 1);
		assert_int_equal(save_in_child(fd, "new"), ETIMEDOUT);
		close(fd);
		node_kill(c, 0);
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

static void what_a_child_has_appended_shows_at_once(void **state)
{
	(void)state;
	start_shared();
	int fd = open_at(0, "f", O_WRONLY | O_APPEND);
	assert_int_equal(save_in_child(fd, "-line"), 0);
	expect(1, "f", "old-line");
	assert_int_equal(close(fd), 0);
}

/* The duplicates stand for a RELEASE that the daemon never gets. */
static void an_empty_new_file_survives_its_daemon(void **state)
{
	(void)state;
	start(3, "timeout=20s,publish_idle=0");
	int fds[] = {open_at(0, "lock", O_WRONLY | O_CREAT | O_EXCL),
		     open_at(0, "flag", O_RDONLY | O_CREAT)};
	assert_int_equal(close(dup(fds[0])) + close(dup(fds[1])), 0);
	node_kill(c, 0);
	close(fds[0]);
	close(fds[1]);
	node_start(c, 0);
	assert_int_equal(try_open(at(1, "lock"), O_WRONLY | O_CREAT | O_EXCL), -EEXIST);
	expect(1, "flag", "");
}

static void a_page_that_is_written_after_the_close_survives_its_daemon(void **state)
{
	(void)state;
	start(3, "timeout=20s,publish_idle=0");
	int reader = open_at(0, "f", O_RDONLY), fd = open_at(0, "f", O_RDWR);
	char *page = mmap(NULL, 3, PROT_WRITE, MAP_SHARED, fd, 0);
	assert_int_equal(close(fd), 0);
	memcpy(page, "new", 3);
	/* This writes the page as munmap(2) does, but no RELEASE follows. */
	assert_int_equal(
		sync_file_range(reader, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER),
		0);
	node_kill(c, 0);
	munmap(page, 3);
	close(reader);
	expect(1, "f", "new");
}

static void a_close_publishes_no_truncation_of_another_open_file(void **state)
{
	(void)state;
	start_shared();
	int fd = open_at(0, "f", O_WRONLY | O_TRUNC), other = open_at(0, "f", O_WRONLY | O_APPEND);
	assert_int_equal(close(dup(other)) + close(other), 0);
	expect(1, "f", "old");
	assert_int_equal(close(fd), 0);
}

/* A late truncation would go with the next line of the log, and erase the save of node 1. */
static void truncate_waits_although_another_program_has_the_file_open(void **state)
{
	int status = -1;

	(void)state;
	start_shared();
	int log = open_at(0, "f", O_WRONLY | O_APPEND);
	pid_t child = fork();
	if (child == 0) {
		/* The child stays, because the close at its exit would publish the file. */
		raise(truncate(at(0, "f"), 0) == 0 ? SIGSTOP : SIGKILL);
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, WUNTRACED), child);
	bool emptied = file_is(at(1, "f"), "");
	int saved = file_write(at(1, "f"), "newer");
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	put(log, "-line");
	assert_int_equal(close(log) + saved, 0);
	expect(1, "f", "newer-line");
	assert_true(WIFSTOPPED(status) && emptied);
}

static void a_writers_mode_undoes_no_later_chmod(void **state)
{
	(void)state;
	start_shared();
	int fd = open_at(0, "f", O_WRONLY | O_TRUNC);
	put(fd, "new");
	assert_int_equal(fchmod(fd, 0666), 0);
	expect(1, "f", "old");
	assert_int_equal(chmod(at(1, "f"), 0644), 0);
	assert_int_equal(close(fd), 0);
	assert_int_equal(stat_of(1, "f").st_mode & 07777, 0644);
}

static void an_idle_open_file_publishes_no_refused_save(void **state)
{
	const char *names[] = {"f", "new"}, *texts[] = {"old+", "+"};

	(void)state;
	start(2, "timeout=20s,publish_idle=0,max_file=4096");
	for (int i = 0; i < 2; i++) {
		int fd = open_at(0, names[i], O_WRONLY | O_CREAT | O_TRUNC);
		int idle = open_at(0, names[i], O_RDWR | O_APPEND);
		put(fd, "half");
		assert_int_equal(pwrite(fd, "x", 1, 4096), -1);
		assert_int_equal(close(fd), -1);
		put(idle, "+");
		assert_int_equal(close(idle), 0);
		expect(1, names[i], texts[i]);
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

static void a_save_stays_whole_after_the_opening_thread_has_exited(void **state)
{
	pthread_t thread;

	(void)state;
	start_shared();
	struct opener o = {.name = at(0, "f")};
	assert_int_equal(pthread_create(&thread, NULL, open_and_exit, &o), 0);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_true(wait_until(has_exited, &o, CLUSTER_WAIT_MS));
	assert_int_equal(save_in_child(o.fd, "a"), 0);
	expect(1, "f", "old");
	put(o.fd, "b");
	assert_int_equal(close(o.fd), 0);
	expect(1, "f", "ab");
}

/* --- a truncation yields --- */

static void a_truncation_yields_to_a_later_save(void **state)
{
	(void)state;
	start_shared();
	for (int size = -1; size < 8; size++) {
		assert_int_equal(file_write(at(0, "f"), "old"), 0);
		int fd = open_at(0, "f", O_WRONLY | (size < 0 ? O_TRUNC : 0));
		assert_true(size < 0 || ftruncate(fd, size) == 0);
		assert_int_equal(file_write(at(1, "f"), "newer"), 0);
		const struct stat saved = stat_of(1, "f");
		assert_int_equal(fsync(fd) + close(fd), 0);
		expect(0, "f", "newer");
		expect(1, "f", "newer");
		const struct stat after = stat_of(1, "f");
		assert_memory_equal(&after.st_mtim, &saved.st_mtim, sizeof(saved.st_mtim));
	}
}

static void but_not_to_an_earlier_one(void **state)
{
	(void)state;
	start_shared();
	int fd = open_at(0, "f", O_WRONLY);
	assert_int_equal(file_write(at(1, "f"), "earlier"), 0);
	assert_int_equal(ftruncate(fd, 5) + fsync(fd), 0);
	expect(1, "f", "earli");
	assert_int_equal(ftruncate(fd, 0), 0);
	assert_int_equal(file_write(at(1, "f"), "between"), 0);
	assert_int_equal(ftruncate(fd, 0) + fsync(fd), 0);
	expect(1, "f", "");
	assert_int_equal(file_write(at(1, "f"), "earlier"), 0);
	assert_int_equal(fallocate(fd, 0, 0, 3) + fsync(fd), 0);
	expect(1, "f", "earlier");
	assert_int_equal(file_write(at(1, "f"), "again"), 0);
	int again = open(path("/proc/self/fd/%d", fd), O_WRONLY | O_TRUNC | O_CLOEXEC);
	assert_int_equal(fsync(again) + close(again) + close(fd), 0);
	expect(1, "f", "");
}

static void nor_to_an_earlier_one_that_has_created_the_file(void **state)
{
	(void)state;
	start_shared();
	int other = open_at(1, "new", O_WRONLY | O_CREAT | O_TRUNC);
	assert_int_equal(save_in_child(other, "earlier"), 0);
	int fd = open_at(0, "new", O_WRONLY | O_CREAT);
	assert_int_equal(close(other), 0);
	assert_int_equal(ftruncate(fd, 0) + fsync(fd) + close(fd), 0);
	expect(1, "new", "");
}

/* No LOOKUP precedes a call through /proc, as with a bind mount of the file. A follower usually
 * applies a save only after the leader's close(2) has returned. */
/* Node 1 creates the name first. The held save of node 0 then lands in that file, by its name. */
static void nor_to_an_earlier_one_that_has_lost_the_race_for_the_name(void **state)
{
	(void)state;
	start_shared();
	for (int i = 0; i < 20; i++) {
		const char *name = path("new%d", i);
		int late = open_at(0, name, O_WRONLY | O_CREAT | O_TRUNC);
		assert_int_equal(file_write(at(1, name), "first"), 0);
		int cutter = open_at(1, name, O_WRONLY);
		assert_int_equal(save_in_child(late, "second"), 0);
		assert_int_equal(close(late), 0);
		assert_int_equal(ftruncate(cutter, 0), 0);
		assert_int_equal(fsync(cutter), 0);
		assert_int_equal(close(cutter), 0);
		expect(0, name, "");
	}
}

static void nor_to_one_that_its_machine_has_not_heard_of(void **state)
{
	(void)state;
	start(3, "timeout=20s,publish_idle=0");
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
		expect(other, "f", "");
		assert_int_equal(close(reader), 0);
	}
}

static void the_loser_of_a_lock_leaves_the_winners_pid_file(void **state)
{
	(void)state;
	start(2, "timeout=20s,publish_idle=0");
	int loser = open_at(0, "f", O_WRONLY | O_TRUNC),
	    winner = open_at(1, "f", O_WRONLY | O_TRUNC);
	assert_int_equal(flock(winner, LOCK_EX), 0);
	put(winner, "pid");
	assert_int_equal(fsync(winner), 0);
	assert_int_equal(flock(loser, LOCK_EX | LOCK_NB), -1);
	assert_int_equal(close(loser) + close(winner), 0);
	expect(1, "f", "pid");
}

static void a_hole_reaches_all_of_an_earlier_save(void **state)
{
	char found[8];

	(void)state;
	start_shared();
	int fd = open_at(0, "f", O_WRONLY);
	assert_int_equal(file_write(at(1, "f"), "earlier"), 0);
	assert_int_equal(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 1, 5), 0);
	assert_int_equal(close(fd), 0);
	fd = open_at(1, "f", O_RDONLY);
	assert_int_equal(read(fd, found, sizeof(found)), 7);
	assert_int_equal(close(fd), 0);
	assert_memory_equal(found, "e\0\0\0\0\0r", 7);
}

/* --- a daemon stops --- */

static void a_stop_publishes_closed_files_and_no_open_one(void **state)
{
	(void)state;
	start(3, "timeout=20s,publish_idle=0");
	assert_int_equal(file_write(at(0, "half"), "old") + file_write(at(0, "emptied"), "old"), 0);
	int fds[] = {open_at(0, "f", O_WRONLY | O_TRUNC), open_at(0, "half", O_WRONLY | O_TRUNC),
		     open_at(0, "new", O_WRONLY | O_CREAT | O_EXCL)};
	assert_int_equal(save_in_child(fds[1], "a"), 0);
	int closed = open_at(0, "closed", O_WRONLY | O_CREAT | O_TRUNC);
	assert_int_equal(save_in_child(closed, "whole"), 0);
	assert_int_equal(close(closed) + close(open_at(0, "emptied", O_WRONLY | O_TRUNC)), 0);
	assert_int_equal(node_end(c, 0), 0);
	for (int i = 0; i < 3; i++)
		assert_int_equal(close(fds[i]), -1);
	expect(1, "f", "old");
	expect(1, "half", "old");
	expect(1, "closed", "whole");
	expect(1, "emptied", "");
	assert_int_equal(file_put(at(1, "new"), O_EXCL, "mine", 4), 0);
}

/* The writer's next call fails, so the writer ends. Its RELEASE then comes in time. */
static void nor_a_file_whose_writer_gives_up_during_the_stop(void **state)
{
	struct stat st;

	(void)state;
	start(3, "timeout=20s,publish_idle=0");
	int fd = open_at(0, "f", O_WRONLY | O_TRUNC);
	assert_int_equal(save_in_child(fd, "a"), 0);
	assert_int_equal(kill(c->nodes[0].pid, SIGTERM), 0);
	while (stat(at(0, "f"), &st) == 0)
		;
	assert_int_equal(close(fd), -1);
	assert_int_equal(node_end(c, 0), 0);
	expect(1, "f", "old");
}

static void a_forced_unmount_empties_no_file(void **state)
{
	(void)state;
	start(3, "timeout=20s,publish_idle=0");
	int fd = open_at(0, "f", O_WRONLY | O_TRUNC);
	assert_int_equal(close(dup(fd)), 0);
	assert_int_equal(umount2(c->nodes[0].mount, MNT_FORCE | MNT_DETACH), 0);
	node_end(c, 0);
	close(fd);
	expect(1, "f", "old");
}

/* --- new files --- */

static void a_file_that_is_being_filled_stays_hidden(void **state)
{
	(void)state;
	start(2, "timeout=20s,publish_idle=50ms");
	int fds[] = {open_at(0, "plain", O_WRONLY | O_CREAT),
		     open_at(0, "excl", O_WRONLY | O_CREAT | O_EXCL), open_at(0, "f", O_WRONLY)};
	assert_int_equal(ftruncate(fds[2], 0), 0);
	for (int i = 0; i < 3; i++)
		put(fds[i], "half");
	await_idle_timer();
	assert_int_equal(try_open(at(1, "plain"), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(at(1, "excl"), O_RDONLY), -ENOENT);
	expect(1, "f", "old");
	assert_int_equal(close(fds[0]) + close(fds[1]) + close(fds[2]), 0);
}

static void an_exclusive_file_goes_on_after_the_cluster_has_published_it(void **state)
{
	(void)state;
	start(3, "timeout=20s,publish_idle=0");
	int fd = open_at(0, "excl", O_WRONLY | O_CREAT | O_EXCL);
	assert_int_equal(save_in_child(fd, "a"), 0);
	node_stop(c, 0);
	expect(1, "excl", "a");
	node_continue(c, 0);
	put(fd, "b");
	assert_int_equal(close(fd), 0);
	expect(1, "excl", "ab");
}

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

static void no_user_takes_the_name_of_a_new_file(void **state)
{
	(void)state;
	start_shared();
	for (uid_t owner = 0; owner <= OTHER_USER; owner += OTHER_USER) {
		int fd = open_as(owner, 0, "t/f", O_TRUNC, 0644);
		put(fd, "mine");
		assert_int_equal(open_as(USER, 1, "t/f", O_TRUNC, 0644), -EACCES);
		assert_int_equal(open_as(USER, 1, "t/f", O_EXCL, 0644), -EEXIST);
		assert_int_equal(close(fd), 0);
		expect(1, "t/f", "mine");
		assert_int_equal(unlink(at(0, "t/f")), 0);
	}
}

/* The second creator closes first. The file is still that of the first creator. */
static void write_as_second(uid_t first, uid_t second, const char *name, int flags, mode_t mode)
{
	int fd = open_as(first, 0, name, O_APPEND | flags, mode);
	int later = open_as(second, 1, name, O_APPEND, 0666);
	struct stat own;

	assert_true(fd >= 0 && later >= 0);
	assert_int_equal(fstat(fd, &own), 0);
	put(later, "b");
	assert_int_equal(close(later), 0);
	put(fd, "a");
	assert_int_equal(close(fd), 0);
	expect(0, name, "ba");
	const struct stat st = stat_of(1, name);
	assert_int_equal(st.st_ino, own.st_ino);
	assert_int_equal(st.st_uid, first);
	assert_int_equal(st.st_mode & 07777, mode);
}

static void a_creator_with_the_right_writes_the_reserved_file(void **state)
{
	(void)state;
	start_shared();
	write_as_second(USER, USER, "t/same", 0, 0600);
	write_as_second(USER, USER, "t/excl", O_EXCL, 0644);
	write_as_second(0, USER, "t/open", 0, 0666);
	write_as_second(0, 0, "private", O_EXCL, 0644);
}

/* This test takes over a minute, so it runs only if SAVES_HUNT is set. */
static void a_name_stays_reserved_while_its_file_is_open(void **state)
{
	(void)state;
	start(2, "timeout=20s,publish_idle=0");
	int fd = open_at(0, "excl", O_WRONLY | O_CREAT | O_EXCL);
	for (double end = now_seconds() + 65; now_seconds() < end; poll(NULL, 0, 1000))
		assert_int_equal(try_open(at(1, "excl"), O_WRONLY | O_CREAT | O_EXCL), -EEXIST);
	assert_int_equal(close(fd), 0);
}

#define STORY(f) cmocka_unit_test_teardown(f, cluster_leave)

int main(void)
{
	const struct CMUnitTest hunts[] = {STORY(a_name_stays_reserved_while_its_file_is_open)};
	const struct CMUnitTest tests[] = {
		STORY(what_a_child_has_appended_shows_at_once),
		STORY(a_close_publishes_no_truncation_of_another_open_file),
		STORY(truncate_waits_although_another_program_has_the_file_open),
		STORY(a_writers_mode_undoes_no_later_chmod),
		STORY(a_save_stays_whole_after_the_opening_thread_has_exited),
		STORY(a_truncation_yields_to_a_later_save),
		STORY(but_not_to_an_earlier_one),
		STORY(nor_to_an_earlier_one_that_has_created_the_file),
		STORY(nor_to_an_earlier_one_that_has_lost_the_race_for_the_name),
		STORY(a_hole_reaches_all_of_an_earlier_save),
		STORY(no_user_takes_the_name_of_a_new_file),
		STORY(a_creator_with_the_right_writes_the_reserved_file),
		/* Each of these tests starts its own cluster. */
		STORY(no_close_of_a_child_succeeds_without_a_majority),
		STORY(an_empty_new_file_survives_its_daemon),
		STORY(a_page_that_is_written_after_the_close_survives_its_daemon),
		STORY(an_idle_open_file_publishes_no_refused_save),
		STORY(nor_to_one_that_its_machine_has_not_heard_of),
		STORY(the_loser_of_a_lock_leaves_the_winners_pid_file),
		STORY(a_stop_publishes_closed_files_and_no_open_one),
		STORY(nor_a_file_whose_writer_gives_up_during_the_stop),
		STORY(a_forced_unmount_empties_no_file),
		STORY(a_file_that_is_being_filled_stays_hidden),
		STORY(an_exclusive_file_goes_on_after_the_cluster_has_published_it),
	};

	if (getenv("SAVES_HUNT"))
		return cmocka_run_group_tests(hunts, NULL, NULL);
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
