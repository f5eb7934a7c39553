/* test_keep_mount.c: with keep_mount=, a mount and all that programs hold in it outlive the daemon.
 * model/test_model.c restarts daemons under load.
 *
 * A second process, the keeper, holds the mount open while no daemon runs, and calls wait for the
 * next daemon for up to keep_mount=. The tests restart one node, `kept`. here() is a path on its
 * mount, and there() one on the next node's. If a daemon can't take a mount over, it mounts again,
 * and old descriptors get ENOTCONN. */
#include "ext/keep_mount/internal.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

/* Calls and locks outlast a restart, and no timer publishes an open file. */
#define OPTIONS "keep_mount=60s,timeout=60s,lock_ttl=60s,writeback_idle=0"

static struct cluster *c;
static int kept; /* The node that the test restarts. */
static sem_t start_wanted, start_done;
static void (*starter_job)(void);

/* A child of the test would close the test's files, and so wait for the daemon that it is to
 * become. This thread has a table of descriptors without them. */
static void *starter_run(void *arg)
{
	if (unshare(CLONE_FILES) != 0)
		abort();
	for (sem_post(&start_done); sem_wait(&start_wanted) == 0; sem_post(&start_done))
		starter_job();
	return arg;
}

/* Runs `job` on the starter thread, and waits for it. */
static void starter_do(void (*job)(void))
{
	starter_job = job;
	sem_post(&start_wanted);
	sem_wait(&start_done);
}

static void spawn_kept(void)
{
	node_spawn(c, kept);
}

static void start_daemon(void)
{
	starter_do(spawn_kept);
	node_await_mount(c, kept);
}

static void stop_daemon_with(int signal_number)
{
	if (signal_number == SIGKILL)
		node_kill(c, kept);
	else
		assert_int_equal(node_terminate(c, kept), 0);
}

static void restart(int signal_number)
{
	stop_daemon_with(signal_number);
	start_daemon();
}

/* Starts the nodes, and chooses a follower as `kept` if there is one. `options` is empty or begins
 * with a comma. */
static void start_cluster(int count, const char *options)
{
	c = cluster_up(count, formatted(OPTIONS "%s", options));
	kept = (cluster_leader(c) + 1) % count;
}

static const char *here(const char *name)
{
	return path("%s/%s", c->nodes[kept].mount, name);
}

static const char *there(const char *name)
{
	return path("%s/%s", c->nodes[(kept + 1) % c->count].mount, name);
}

static int open_ok(const char *name, int flags)
{
	int fd = open(name, flags | O_CLOEXEC, 0644);

	assert_true(fd >= 0);
	return fd;
}

static int result_of(long returned)
{
	return returned < 0 ? -errno : 0;
}

static int write_string(int fd, const char *text)
{
	return result_of(write(fd, text, strlen(text)));
}

/* Makes one read(2) of up to `size` bytes, and returns them as a string. */
static const char *next_bytes(int fd, size_t size)
{
	char text[256] = "";

	assert_true(read(fd, text, size) >= 0);
	return formatted("%s", text);
}

static void assert_log(const char *words)
{
	char *log = file_load(c->nodes[kept].log, &(size_t){0});
	bool has = strstr(log, words);

	free(log);
	if (!has)
		cluster_fail("the log lacks: %s", words);
}

/* Returns the pid of the kept node's keeper, or 0 if it has none. */
static pid_t keeper_pid(void)
{
	const char *argv[] = {"pgrep", "-f", formatted(" " KEEPER_FLAG " %s$", c->nodes[kept].data),
			      NULL};
	struct run_result r;

	run_command(&r, argv, NULL, 0, CLUSTER_WAIT_MS);
	assert_in_range(r.status, 0, 1);
	pid_t pid = (pid_t)strtol(r.out, NULL, 10);
	run_result_free(&r);
	return pid;
}

static bool keeper_is_gone(void *ctx)
{
	(void)ctx;
	return keeper_pid() == 0;
}

/* --- Saves --- */

/* Three saves stay open through two restarts. The other node sees neither the rewrite nor the new
 * file before the close, and the name of the new file stays reserved. */
static void half_written_saves_pass_to_the_next_daemon(void **state)
{
	struct stat before, after;

	(void)state;
	start_cluster(3, "");
	assert_int_equal(file_write(here("old"), "old"), 0);
	int old = open_ok(here("old"), O_WRONLY | O_TRUNC),
	    log = open_ok(here("log"), O_WRONLY | O_CREAT | O_APPEND);
	int made = open_ok(here("new"), O_WRONLY | O_CREAT | O_EXCL);
	assert_int_equal(close(dup(old)), 0);
	assert_int_equal(write_string(old, "a") | write_string(made, "b") | write_string(log, "c") |
				 fchmod(made, 0600),
			 0);
	assert_int_equal(close(dup(old)) | fstat(made, &before), 0);
	for (int round = 0; round < 2; round++) {
		stop_daemon_with(SIGTERM);
		assert_true(file_is(there("old"), "old"));
		start_daemon();
		assert_int_equal(mkdir(here(formatted("%d", round)), 0755), 0);
		assert_int_equal(try_open(there("new"), O_RDONLY), -ENOENT);
		assert_int_equal(file_put(there("new"), O_EXCL, "", 0), -EEXIST);
	}
	assert_int_equal(write_string(old, "1") | write_string(made, "2") | write_string(log, "3"),
			 0);
	assert_int_equal(close(old) | close(made) | close(log), 0);
	assert_true(file_is(there("old"), "a1") && file_is(there("new"), "b2") &&
		    file_is(there("log"), "c3"));
	assert_int_equal(stat(there("new"), &after), 0);
	assert_int_equal(after.st_ino, before.st_ino);
	assert_int_equal(after.st_mode, S_IFREG | 0600);
}

static void open_writers_continue_after_the_daemon_is_killed(void **state)
{
	(void)state;
	start_cluster(1, "");
	assert_int_equal(file_write(here("old"), "old"), 0);
	int old = open_ok(here("old"), O_WRONLY | O_TRUNC),
	    made = open_ok(here("new"), O_WRONLY | O_CREAT);
	int log = open_ok(here("log"), O_WRONLY | O_CREAT | O_APPEND);
	assert_int_equal(write_string(old, "longer") | write_string(made, "b") |
				 write_string(log, "c") | fsync(log),
			 0);
	restart(SIGKILL);
	restart(SIGKILL);
	assert_true(file_is(here("old"), "longer") && file_is(here("new"), "b"));
	assert_int_equal(write_string(old, "1") | write_string(made, "2") | write_string(log, "3"),
			 0);
	assert_int_equal(flock(made, LOCK_EX) | flock(made, LOCK_UN), 0);
	assert_int_equal(close(old) | close(made) | close(log), 0);
	assert_true(file_is(here("old"), "longer1") && file_is(here("new"), "b2") &&
		    file_is(here("log"), "c3"));
}

/* A write at 2 MiB exceeds max_file=, which spoils the whole save. The next daemon must remember
 * that. */
static void a_refused_write_fails_the_close_after_a_kill(void **state)
{
	(void)state;
	start_cluster(1, ",max_file=1M");
	assert_int_equal(file_write(here("f"), "old"), 0);
	int fd = open_ok(here("f"), O_WRONLY | O_TRUNC);
	assert_int_equal(result_of(pwrite(fd, "a", 1, 2 << 20)), -EFBIG);
	restart(SIGKILL);
	assert_int_equal(write_string(fd, "b"), -EFBIG);
	assert_int_equal(result_of(close(fd)), -EFBIG);
	assert_true(file_is(here("f"), "old"));
}

static bool takes_name(void *name)
{
	return file_put(name, O_EXCL, "", 0) == 0;
}

/* O_EXCL reserves the name in the cluster for a minute, and that outlives the daemon. The close
 * fails because no daemon starts within 100 ms. The next daemon must then free the name. */
static void a_new_file_lost_in_a_crash_releases_its_reserved_name(void **state)
{
	(void)state;
	start_cluster(1, ",keep_mount=100ms");
	int fd = open_ok(here("new"), O_WRONLY | O_CREAT | O_EXCL);
	stop_daemon_with(SIGKILL);
	assert_int_equal(result_of(close(fd)), -ENOTCONN);
	start_daemon();
	assert_true(wait_until(takes_name, (void *)here("new"), CLUSTER_WAIT_MS));
}

/* Writes "a" to the file as a shell's `>` does, up to the last close. The cluster stores the byte,
 * but does not show it yet. */
static int begin_held_save_of(const char *name)
{
	int held = open_ok(here(name), O_WRONLY | O_CREAT | O_TRUNC);

	assert_int_equal(close(dup(held)), 0);
	assert_int_equal(write_string(held, "a"), 0);
	assert_int_equal(close(dup(held)), 0);
	return held;
}

static int begin_held_save(void)
{
	return begin_held_save_of("held");
}

static void finish_held_save(int held)
{
	assert_int_equal(write_string(held, "b"), 0);
	assert_int_equal(close(held), 0);
	assert_true(file_is(here("held"), "ab"));
}

/* The daemon can't tell whether the last close(2) of this save has returned, so the cluster
 * publishes it. A reader that has opened the file since must not fall back to the older version. */
static void a_reader_keeps_a_held_save_after_a_kill(void **state)
{
	(void)state;
	start_cluster(3, "");
	assert_int_equal(file_write(here("held"), "old"), 0);
	int held = begin_held_save(), reader = open_ok(here("held"), O_RDONLY);
	restart(SIGKILL);
	assert_true(file_is(here("held"), "a"));
	assert_string_equal(next_bytes(reader, /*size=*/10), "a");
	close(reader);
	close(held);
}

/* Pauses `kept` with a held save, which the other nodes publish and then overwrite. */
static int begin_overtaken_save(void)
{
	assert_int_equal(file_write(here("held"), "old"), 0);
	int held = begin_held_save();
	node_pause(c, kept);
	assert_true(file_is(there("held"), "a"));
	assert_int_equal(file_write(there("held"), "later"), 0);
	return held;
}

static void assert_close_keeps_later_save(int held)
{
	assert_int_equal(close(held), 0);
	cluster_settle(c);
	assert_true(file_is(there("held"), "later"));
}

/* The daemon's withdrawal of the save comes too late, so the next daemon must not send it again. */
static void a_restart_does_not_repeat_a_save_that_was_published_in_a_pause(void **state)
{
	(void)state;
	start_cluster(3, "");
	int held = begin_overtaken_save();
	node_resume(c, kept);
	restart(SIGTERM);
	assert_close_keeps_later_save(held);
}

/* Nobody answers the withdrawal, so the daemon can't know whether the save was published. */
static void a_stop_without_a_quorum_does_not_repeat_a_published_save(void **state)
{
	(void)state;
	start_cluster(3, ",timeout=10s");
	int held = begin_overtaken_save();
	for (int i = 1; i < c->count; i++)
		node_pause(c, (kept + i) % c->count);
	node_resume(c, kept);
	stop_daemon_with(SIGTERM);
	for (int i = 1; i < c->count; i++)
		node_resume(c, (kept + i) % c->count);
	start_daemon();
	assert_close_keeps_later_save(held);
}

/* A chmod that was restored from the journal would reach whatever the file contains at close(2). */
static void a_chmod_before_a_crash_does_not_reach_a_later_save(void **state)
{
	struct stat st;

	(void)state;
	start_cluster(3, "");
	int untouched = begin_held_save_of("untouched"), overwritten = begin_held_save();
	assert_true(fchmod(untouched, 0755) == 0 && fchmod(overwritten, 0755) == 0);
	stop_daemon_with(SIGKILL);
	assert_true(file_is(there("held"), "a"));
	assert_true(chmod(there("held"), 0600) == 0 && file_write(there("held"), "later") == 0);
	start_daemon();
	assert_int_equal(close(untouched), 0);
	assert_close_keeps_later_save(overwritten);
	assert_true(stat(there("held"), &st) == 0 && (st.st_mode & 0777) == 0600);
	assert_true(stat(there("untouched"), &st) == 0 && (st.st_mode & 0777) == 0755);
	assert_true(file_is(there("untouched"), "a"));
}

#define USER 54321

/* A user puts a file of their own under the name of root's new file, with the mtime of root's save.
 * The next daemon must not take it for that save, or root would go on writing to it. */
static void a_restart_does_not_take_another_users_file_for_a_new_one(void **state)
{
	struct stat st;

	(void)state;
	start_cluster(3, ",allow_other");
	assert_true(chmod(here(""), 0777) == 0 && file_write(here("bait"), "") == 0);
	assert_true(chown(here("bait"), USER, USER) == 0 && chmod(here("bait"), 0666) == 0);
	int bait = open_ok(here("bait"), O_WRONLY);
	int held = open(here("held"), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	assert_true(close(dup(held)) == 0 && write_string(held, "a") == 0 && close(dup(held)) == 0);
	assert_true(fstat(held, &st) == 0 && rename(there("bait"), there("held")) == 0);
	setfsuid(USER);
	bool forged = write_string(bait, "bait") == 0 &&
		      futimens(bait, (struct timespec[]){st.st_mtim, st.st_mtim}) == 0 &&
		      close(bait) == 0;
	setfsuid(0);
	assert_true(forged);
	restart(SIGKILL);
	assert_int_equal(result_of(fsync(held)), -EEXIST);
	write_string(held, "secret");
	close(held);
	assert_true(file_is(there("held"), "bait"));
}

/* The reverse: a new file gets the mtime of another file, which then takes its name. */
static void a_restart_does_not_move_a_descriptor_to_a_file_with_its_mtime(void **state)
{
	struct stat other;
	struct statx st;

	(void)state;
	start_cluster(3, "");
	assert_true(file_write(here("other"), "secret") == 0 && stat(here("other"), &other) == 0);
	int held = begin_held_save();
	assert_int_equal(futimens(held, (struct timespec[]){other.st_mtim, other.st_mtim}), 0);
	assert_true(close(dup(held)) == 0 && unlink(here("held")) == 0);
	assert_int_equal(file_write(here("held"), "x"), 0);
	assert_int_equal(
		renameat2(AT_FDCWD, here("other"), AT_FDCWD, here("held"), RENAME_EXCHANGE), 0);
	restart(SIGKILL);
	assert_int_equal(statx(held, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &st), 0);
	assert_int_equal(st.stx_size, strlen("a"));
	close(held);
}

#define MAPPERS 16
#define SYNCERS 64

struct busy_file {
	pthread_t thread;
	int fd;
	uint64_t *map;
};

static atomic_bool writers_end;
static sem_t writer_began;

/* Sends nothing but WRITE requests. After a close(2), each of them is held in the cluster. The
 * function writes a byte to `line` once it runs, and ends when it can read there. */
static bool mapper_run(const char *name, int line)
{
	int fd = open(name, O_RDWR | O_CREAT, 0644);
	uint64_t *map = mmap(NULL, 8, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

	if (map == MAP_FAILED || ftruncate(fd, 8) != 0 || close(dup(fd)) != 0)
		return false;
	do {
		uint64_t count = ++*map;
		sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE_AND_WAIT);
		if (count == 1 && write(line, "", 1) != 1)
			return false;
	} while (poll(&(struct pollfd){line, POLLIN, 0}, 1, 0) == 0);
	return munmap(map, 8) == 0 && close(fd) == 0;
}

/* Sixteen children keep writing mapped pages while the daemon restarts. They must all succeed, and
 * so must the test's own held save. The mappers are processes. A thread's page fault that waits for
 * the next daemon would block the fork(2) that starts this daemon. */
static void busy_mappings_survive_a_restart_and_lose_no_other_save(void **state)
{
	pid_t mappers[MAPPERS];
	int lines[MAPPERS][2], status;
	char began;

	(void)state;
	start_cluster(1, "");
	for (int i = 0; i < MAPPERS; i++) {
		const char *name = here(formatted("%d", i));
		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, lines[i]), 0);
		mappers[i] = fork();
		if (mappers[i] == 0)
			_exit(close(lines[i][0]) != 0 || !mapper_run(name, lines[i][1]));
		close(lines[i][1]);
	}
	for (int i = 0; i < MAPPERS; i++)
		assert_int_equal(read(lines[i][0], &began, 1), 1);
	int held = begin_held_save();
	stop_daemon_with(SIGTERM);
	for (int i = 0; i < MAPPERS; i++)
		assert_int_equal(shutdown(lines[i][0], SHUT_WR) | close(lines[i][0]), 0);
	start_daemon();
	for (int i = 0; i < MAPPERS; i++) {
		assert_int_equal(waitpid(mappers[i], &status, 0), mappers[i]);
		assert_int_equal(status, 0);
	}
	finish_held_save(held);
}

/* Writes one byte again and again, until writers_end is set. */
static void *syncer_run(void *arg)
{
	const struct busy_file *f = arg;

	sem_post(&writer_began);
	while (!writers_end && pwrite(f->fd, "x", 1, 0) == 1)
		;
	return NULL;
}

/* Uses a file as shared memory on another node. Writes here then bypass the page cache. */
static void claim_elsewhere(const char *name, struct busy_file *f)
{
	struct flock lock = {.l_type = F_RDLCK, .l_len = 1};

	assert_int_equal(file_write(there(name), "12345678"), 0);
	f->fd = open_ok(there(name), O_RDWR);
	f->map = mmap(NULL, 8, PROT_READ | PROT_WRITE, MAP_SHARED, f->fd, 0);
	assert_int_equal(madvise(f->map, 8, MADV_DONTFORK), 0);
	for (; lock.l_start < 2; lock.l_start++, ++*f->map)
		assert_int_equal(fcntl(f->fd, F_SETLK, &lock), 0);
}

/* O_SYNC writes to files that another node has mapped can't be postponed, and each waits for the
 * cluster. So the daemon has to stop while requests are in progress. */
static void a_held_save_survives_a_restart_under_constant_sync_writes(void **state)
{
	static struct busy_file claimed[SYNCERS], all[SYNCERS];

	(void)state;
	start_cluster(3, ",timeout=8s");
	for (int i = 0; i < SYNCERS; i++) {
		claim_elsewhere(formatted("%d", i), &claimed[i]);
		all[i].fd = open_ok(here(formatted("%d", i)), O_RDWR | O_SYNC);
	}
	int held = begin_held_save();
	writers_end = false;
	for (struct busy_file *f = all; f < all + SYNCERS; f++)
		assert_int_equal(pthread_create(&f->thread, NULL, syncer_run, f) ||
					 sem_wait(&writer_began),
				 0);
	stop_daemon_with(SIGTERM);
	writers_end = true;
	start_daemon();
	for (int i = 0; i < SYNCERS; i++) {
		pthread_join(all[i].thread, NULL);
		close(all[i].fd);
		assert_int_equal(munmap(claimed[i].map, 8) | close(claimed[i].fd), 0);
	}
	finish_held_save(held);
}

struct changer {
	pthread_t thread;
	atomic_bool ends;
	atomic_int rounds, failed_step;
	int error;
};

#define CHANGES 11

/* Makes CHANGES revisions, of which none can be made twice. Returns the step that fails, or 0. */
static int change_names(int dir)
{
	int step = 0;
	bool done = (++step, mkdirat(dir, "d", 0755) == 0) &&
		    (++step, mknodat(dir, "f", S_IFREG | 0644, 0) == 0) &&
		    (++step, symlinkat("f", dir, "s") == 0) &&
		    (++step, fchmodat(dir, "f", 0600, 0) == 0) &&
		    (++step, setxattr(here("f"), "user.a", "1", 1, XATTR_CREATE) == 0) &&
		    (++step, linkat(dir, "f", dir, "g", 0) == 0) &&
		    (++step, renameat(dir, "s", dir, "f") == 0) &&
		    (++step, renameat2(dir, "d", dir, "g", RENAME_EXCHANGE) == 0) &&
		    (++step, unlinkat(dir, "g", AT_REMOVEDIR) == 0) &&
		    (++step, unlinkat(dir, "d", 0) == 0) && (++step, unlinkat(dir, "f", 0) == 0);

	return done ? 0 : step;
}

static void *changer_run(void *arg)
{
	struct changer *ch = arg;
	int dir = open(here(""), O_PATH | O_CLOEXEC);

	while (!ch->ends && !(ch->failed_step = change_names(dir)))
		ch->rounds++;
	ch->error = errno;
	close(dir);
	return NULL;
}

/* True once the thread has failed, or has finished two more cycles since the last true result. */
static bool changer_has_progressed(void *arg)
{
	static int seen;
	struct changer *ch = arg;
	bool moves = ch->failed_step || ch->rounds > seen + 1;

	seen = moves ? ch->rounds : seen;
	return moves;
}

/* A thread repeats a cycle of CHANGES calls, such as mkdir and rename, while the daemon restarts.
 * Each call must succeed and make exactly one revision. */
static void a_change_in_flight_takes_effect_once(void **state)
{
	static struct changer ch;

	(void)state;
	start_cluster(1, "");
	uint64_t first = node_status_number(c, kept, "revision");
	assert_int_equal(pthread_create(&ch.thread, NULL, changer_run, &ch), 0);
	for (int i = 0; i < scaled_count(200) && !ch.failed_step; i++) {
		assert_true(wait_until(changer_has_progressed, &ch, CLUSTER_WAIT_MS));
		restart(i % 8 ? SIGKILL : SIGTERM);
	}
	ch.ends = true;
	pthread_join(ch.thread, NULL);
	if (ch.failed_step)
		cluster_fail("step %d: %s", ch.failed_step, strerror(ch.error));
	assert_int_equal(node_status_number(c, kept, "revision") - first, ch.rounds * CHANGES);
}

/* --- What programs hold --- */

/* Through a kill and a stop, the test holds a dirty mapping, a half-read listing of 400 long names,
 * a deleted file, an old version (map@REV) and @status. Each must continue where it was. */
static void mappings_listings_and_old_versions_survive_restarts(void **state)
{
	int count = 0;

	(void)state;
	start_cluster(1, "");
	assert_int_equal(file_write(here("map"), "....") | file_write(here("gone"), "abcd") |
				 mkdir(here("d"), 0755),
			 0);
	int past = open_ok(here(path("map@%d", (int)node_status_number(c, kept, "revision"))),
			   O_RDONLY);
	for (int i = 0; i < 400; i++)
		assert_int_equal(symlink("x", here(path("d/%0200d", i))), 0);
	int mapped = open_ok(here("map"), O_RDWR), gone = open_ok(here("gone"), O_RDONLY),
	    status = open_ok(here("@status"), O_RDONLY);
	char *map = mmap(NULL, 4, PROT_READ | PROT_WRITE, MAP_SHARED, mapped, 0);
	assert_int_equal(madvise(map, 4, MADV_DONTFORK), 0);
	DIR *listing = opendir(here("d"));
	count += readdir(listing) != NULL;
	assert_int_equal(unlink(here("gone")) | unlink(here(path("d/%0200d", 0))), 0);
	map[0] = 'a';
	restart(SIGKILL);
	map[1] = 'b';
	restart(SIGTERM);
	while (readdir(listing))
		count++;
	assert_int_equal(count, 400 + 2); /* with "." and ".." */
	assert_string_equal(next_bytes(gone, /*size=*/9), "abcd");
	assert_string_equal(next_bytes(past, /*size=*/9), "....");
	assert_string_equal(next_bytes(status, /*size=*/5), "name:");
	assert_int_equal(munmap(map, 4) | close(mapped) | close(gone) | close(past) |
				 close(status) | closedir(listing),
			 0);
	assert_true(file_is(here(path("map@%d", (int)node_status_number(c, kept, "revision"))),
			    "ab.."));
}

/* Reads one entry, so that the kernel drops the rest of each reply, and asks for it again. */
static const char *next_name(int dir)
{
	struct dirent64 entry = {0};

	assert_true(getdents64(dir, &entry, offsetof(struct dirent64, d_name) + 5) >= 0);
	return formatted("%s", entry.d_name);
}

/* "a" and "c" are still open, so only the mount knows them. The daemon restarts in the middle of
 * the listing. */
static void a_listing_with_a_new_file_skips_no_name(void **state)
{
	static const char *const names[] = {".", "..", "a", "b", "c", "d", ""};

	(void)state;
	start_cluster(1, "");
	assert_int_equal(file_write(here("b"), "") | file_write(here("d"), ""), 0);
	int a = open_ok(here("a"), O_WRONLY | O_CREAT),
	    later = open_ok(here("c"), O_WRONLY | O_CREAT);
	int dir = open_ok(here(""), O_RDONLY);
	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
		if (i == 3)
			restart(SIGTERM);
		assert_string_equal(next_name(dir), names[i]);
	}
	assert_int_equal(close(a) | close(later) | close(dir), 0);
}

static bool is_present(void *name)
{
	return access(name, F_OK) == 0;
}

static bool is_missing(void *name)
{
	return !is_present(name);
}

/* The mirror restarts with a key that excludes b, and then with the full key again. The kernel
 * still has the name of the open file, and the next daemon lacks its version. */
static void a_file_is_readable_after_a_mirror_drops_and_regains_it(void **state)
{
	struct stat st;

	(void)state;
	c = mirrors_cluster(1, DEFAULT_OPTIONS);
	assert_int_equal(mkdir(path("%s/a", c->nodes[0].mount), 0755) |
				 mkdir(path("%s/b", c->nodes[0].mount), 0755),
			 0);
	assert_int_equal(file_write(path("%s/b/f", c->nodes[0].mount), "text"), 0);
	const char *all = mirror_key_file(c, /*node=*/0, "fleet"),
		   *part = mirror_key_file(c, /*node=*/0, "fleet --only a");
	kept = mirror_up(c, all, /*upstreams=*/"1", "keep_mount=60s");
	mirror_sync(c, kept);
	int fd = open_ok(here("b/f"), O_RDONLY);
	mirror_configure(c, kept, part, /*upstreams=*/"1", "keep_mount=60s");
	restart(SIGTERM);
	assert_true(wait_until(is_missing, (void *)here("b"), CLUSTER_WAIT_MS));
	mirror_configure(c, kept, all, /*upstreams=*/"1", "keep_mount=60s");
	restart(SIGTERM);
	assert_true(wait_until(is_present, (void *)here("b/f"), CLUSTER_WAIT_MS));
	assert_int_equal(stat(here("b/f"), &st), 0);
	assert_int_equal(st.st_mode, S_IFREG | 0644);
	assert_true(file_is(here("b/f"), "text"));
	assert_int_equal(close(fd), 0);
}

static void *lock_run(void *fd)
{
	return (void *)(intptr_t)result_of(flock(*(int *)fd, LOCK_EX));
}

/* A shared lock is refused once an exclusive one waits. */
static bool has_lock_waiter(void *fd)
{
	return flock(*(int *)fd, LOCK_SH | LOCK_NB) != 0 || flock(*(int *)fd, LOCK_UN) != 0;
}

/* The restarted node holds the lock of "a", and waits for the lock of "b". */
static void locks_and_their_waiters_survive_restarts(void **state)
{
	pthread_t thread;
	void *result;

	(void)state;
	start_cluster(3, "");
	assert_int_equal(file_write(here("a"), "a") | file_write(here("b"), "b"), 0);
	int held = open_ok(here("a"), O_RDONLY), rival = open_ok(there("a"), O_RDONLY);
	int waiter = open_ok(here("b"), O_RDONLY), holder = open_ok(there("b"), O_RDONLY),
	    probe = open_ok(there("b"), O_RDONLY);
	assert_int_equal(flock(held, LOCK_EX) | flock(holder, LOCK_SH), 0);
	assert_int_equal(pthread_create(&thread, NULL, lock_run, &waiter), 0);
	for (int i = 0; i < 2; i++) {
		assert_true(wait_until(has_lock_waiter, &probe, CLUSTER_WAIT_MS));
		restart(i ? SIGKILL : SIGTERM);
		assert_int_equal(result_of(flock(rival, LOCK_EX | LOCK_NB)), -EAGAIN);
	}
	/* Both files are released while no daemon runs. On an old kernel, even a reader's close(2)
	 * waits for the daemon, so it comes later there. */
	bool close_waits = !linux_has(LINUX_NO_FLUSH);
	stop_daemon_with(SIGKILL);
	assert_int_equal((close_waits ? 0 : close(held)) | flock(holder, LOCK_UN), 0);
	start_daemon();
	if (close_waits)
		assert_int_equal(close(held), 0);
	pthread_join(thread, &result);
	assert_null(result);
	assert_int_equal(result_of(flock(holder, LOCK_SH | LOCK_NB)), -EAGAIN);
	assert_int_equal(flock(rival, LOCK_EX), 0);
	assert_int_equal(close(rival) | close(waiter) | close(holder) | close(probe), 0);
}

/* All machines of a cluster may shut down at once. The daemon must exit cleanly while the other two
 * are paused, and its successor must still have the lock. */
static void a_daemon_with_locks_stops_without_a_majority(void **state)
{
	(void)state;
	start_cluster(3, "");
	assert_int_equal(file_write(here("a"), "a"), 0);
	int held = open_ok(here("a"), O_RDONLY);
	assert_int_equal(flock(held, LOCK_EX), 0);
	for (int i = 1; i < 3; i++)
		node_pause(c, (kept + i) % 3);
	stop_daemon_with(SIGTERM);
	for (int i = 1; i < 3; i++)
		node_resume(c, (kept + i) % 3);
	start_daemon();
	int rival = open_ok(there("a"), O_RDONLY);
	assert_int_equal(result_of(flock(rival, LOCK_EX | LOCK_NB)), -EAGAIN);
	assert_int_equal(close(held) | close(rival), 0);
}

/* Reads inotify events until one has this name, which must be short. */
static void assert_event(int events, const char *name)
{
	_Alignas(struct inotify_event) char bytes[sizeof(struct inotify_event) * 2];
	const struct inotify_event *e = (void *)bytes;

	do {
		assert_int_equal(
			poll(&(struct pollfd){.fd = events, .events = POLLIN}, 1, CLUSTER_WAIT_MS),
			1);
		assert_int_equal(read(events, bytes, sizeof(bytes)), sizeof(bytes));
	} while (strcmp(e->name, name) != 0);
}

/* The other node makes a directory while the daemon is down. inotify must report it afterwards. A
 * line of @watch is "REVISION\tput\tNAME", and each restart falls after its first tab. */
static void assert_watches_report_changes_during_restarts(void)
{
	int lines = open_ok(here("@watch"), O_RDONLY), events = inotify_init1(IN_CLOEXEC);

	assert_true(inotify_add_watch(events, here(""), IN_CREATE) >= 0);
	assert_int_equal(mkdir(there("0"), 0755), 0);
	for (int i = 1; i <= 2; i++) {
		assert_string_equal(next_bytes(lines, /*size=*/2), path("%d\t", i + 1));
		stop_daemon_with(i == 1 ? SIGKILL : SIGTERM);
		assert_int_equal(mkdir(there(formatted("%d", i)), 0755), 0);
		start_daemon();
		assert_string_equal(next_bytes(lines, /*size=*/6), formatted("put\t%d\n", i - 1));
		assert_event(events, formatted("%d", i));
	}
	assert_int_equal(close(lines) | close(events), 0);
}

static void watchers_of_a_member_get_changes_made_during_a_restart(void **state)
{
	(void)state;
	start_cluster(3, ",inotify");
	assert_watches_report_changes_during_restarts();
}

static void watchers_of_a_mirror_get_changes_made_during_a_restart(void **state)
{
	(void)state;
	linux_require(LINUX_MOUNT_SETATTR);
	c = mirrors_cluster(1, DEFAULT_OPTIONS);
	kept = mirror_up(c, mirror_key_file(c, /*node=*/0, "fleet"), /*upstreams=*/"1",
			 "keep_mount=60s,inotify");
	assert_watches_report_changes_during_restarts();
}

/* --- Without a daemon --- */

/* "torn" misses a write while no daemon runs, so its save is dropped. "whole" misses none. */
static void calls_fail_after_keep_mount_expires_until_a_daemon_starts(void **state)
{
	(void)state;
	start_cluster(1, ",keep_mount=100ms");
	assert_int_equal(file_write(here("lock"), ""), 0);
	int torn = open_ok(here("torn"), O_WRONLY | O_CREAT),
	    whole = open_ok(here("whole"), O_WRONLY | O_CREAT);
	int lock = open_ok(here("lock"), O_RDONLY);
	assert_int_equal(write_string(torn, "a") | write_string(whole, "a") | flock(lock, LOCK_EX),
			 0);
	stop_daemon_with(SIGTERM);
	assert_int_equal(result_of(close(lock)), linux_has(LINUX_NO_FLUSH) ? 0 : -ENOTCONN);
	assert_int_equal(write_string(torn, "b"), -ENOTCONN);
	assert_int_equal(mkdir(here("d"), 0755), -1);
	start_daemon();
	assert_int_equal(write_string(torn, "c"), -EIO);
	assert_int_equal(result_of(close(torn)), -EIO);
	assert_int_equal(write_string(whole, "b") | close(whole), 0);
	assert_true(file_is(here("whole"), "ab"));
	assert_int_equal(try_open(here("torn"), O_RDONLY), -ENOENT);
	lock = open_ok(here("lock"), O_RDONLY);
	assert_int_equal(flock(lock, LOCK_EX) | close(lock), 0);
}

/* Ways 0 and 1 unmount, and ways 2 and 3 stop the keeper. In the odd ways, the daemon is dead. */
static void umount_or_stopping_the_keeper_leaves_no_mount_or_process(void **state)
{
	struct statfs st;
	int status;

	(void)state;
	start_cluster(1, "");
	for (int way = 0; way < 4; way++) {
		if (way % 2)
			stop_daemon_with(SIGKILL);
		if (way < 2)
			assert_int_equal(umount(here("")), 0);
		else
			keeper_end(c->nodes[kept].data);
		assert_true(way % 2 ||
			    (await_child_exit(c->nodes[kept].pid, CLUSTER_END_MS, &status) &&
			     status == 0));
		assert_true(wait_until(keeper_is_gone, NULL, CLUSTER_END_MS));
		assert_int_equal(statfs(here(""), &st), 0);
		assert_false(mount_answers(here("")));
		start_daemon();
	}
}

/* Starts the next daemon, which must end the mount of `fd` for this reason. */
static void assert_new_mount(int fd, const char *reason)
{
	start_daemon();
	assert_log(reason);
	assert_int_equal(result_of(mkdirat(fd, "d", 0755)), -ENOTCONN);
	assert_int_equal(close(fd) | file_write(here("f"), "new"), 0);
}

static int open_root_and_stop_daemon(void)
{
	int fd = open_ok(here(""), O_RDONLY);

	assert_int_equal(file_write(here("f"), "old"), 0);
	stop_daemon_with(SIGTERM);
	return fd;
}

static void restart_with_consistency(const char *consistency)
{
	stop_daemon_with(SIGTERM);
	snprintf(c->nodes[kept].options, sizeof(c->nodes[kept].options), "consistency=%s",
		 consistency);
	start_daemon();
}

/* A lock and a watch last through both changes. The kernel has cached the link's name on the serial
 * mount, and still sends READDIRPLUS afterwards. */
static void a_change_of_consistency_keeps_the_mount(void **state)
{
	(void)state;
	char text[64] = "";
	start_cluster(2, ",consistency=serial");
	int lock = open_ok(here("lock"), O_RDWR | O_CREAT);
	int watch = open_ok(here("@watch"), O_RDONLY);
	assert_int_equal(flock(lock, LOCK_EX), 0);
	assert_int_equal(symlink("0", here("link")), 0);
	restart_with_consistency("linearizable");
	assert_script_prints(c, "ls -l $m1 $m2 >listing; grep -c ' link -> 0' listing", "2\n");
	restart_with_consistency("serial");
	assert_true(node_status_field(c, kept, "consistency", text, sizeof(text)));
	assert_string_equal(text, "serial");
	assert_int_equal(fsync(lock), 0);
	int rival = open_ok(there("lock"), O_RDWR);
	assert_int_equal(result_of(flock(rival, LOCK_EX | LOCK_NB)), -EWOULDBLOCK);
	assert_true(read(watch, text, sizeof(text)) > 0);
	assert_int_equal(close(rival) | close(lock) | close(watch), 0);
}

/* Between a stop and the next start, the test changes a mount option, deletes the data directory,
 * or turns keep_mount= off. */
static void other_options_or_other_data_get_a_new_mount(void **state)
{
	(void)state;
	start_cluster(1, "");
	int fd = open_root_and_stop_daemon();
	snprintf(c->nodes[kept].options, sizeof(c->nodes[kept].options), "noacl");
	assert_new_mount(fd, "because its options differ");
	fd = open_root_and_stop_daemon();
	dir_remove(c->nodes[kept].data);
	assert_new_mount(fd, "because DATA has no keeper");
	fd = open_root_and_stop_daemon();
	snprintf(c->nodes[kept].options, sizeof(c->nodes[kept].options), "keep_mount=0");
	assert_new_mount(fd, "because this daemon has no keep_mount=");
}

static void crash_by(int signal_number)
{
	int status, pid = c->nodes[kept].pid;

	assert_int_equal(prlimit(pid, RLIMIT_CORE, &(struct rlimit){0}, NULL), 0);
	assert_int_equal(kill(pid, signal_number), 0);
	assert_true(await_child_exit(pid, CLUSTER_END_MS, &status));
	c->nodes[kept].pid = 0;
	assert_int_equal(status, 128 + signal_number);
}

/* In the string, A is a crash by SIGABRT and K is a SIGKILL. Each daemon serves calls before it
 * crashes, as it does if a timer fails an assertion. */
static void five_crashes_in_a_row_get_a_new_mount_but_kills_do_not(void **state)
{
	(void)state;
	start_cluster(1, "");
	int fd = open_root_and_stop_daemon();
	for (const char *end = "AAAAKKKKKKAAAAA"; *end; end++) {
		start_daemon();
		assert_int_equal(mkdirat(fd, end, 0755), 0);
		crash_by(*end == 'A' ? SIGABRT : SIGKILL);
	}
	assert_new_mount(fd, "because each daemon that took it over has crashed");
}

/* --- Other histories --- */

/* Copies the data of a stopped node. The keeper's socket in DATA stays as it is. */
static void copy_data(const char *from, const char *to)
{
	static const char *const parts[] = {"wal", "store", "kept_mount"};

	mkdir(to, 0700);
	for (size_t i = 0; i < sizeof(parts) / sizeof(*parts); i++) {
		if (access(path("%s/%s", to, parts[i]), F_OK) == 0)
			dir_remove(path("%s/%s", to, parts[i]));
		if (access(path("%s/%s", from, parts[i]), F_OK) == 0)
			dir_copy(path("%s/%s", from, parts[i]), path("%s/%s", to, parts[i]));
	}
}

/* Copies the data of each node to DATA.old. restore_all copies it back. */
static void back_up_all(void)
{
	for (int i = 0; i < c->count; i++)
		copy_data(c->nodes[i].data, path("%s.old", c->nodes[i].data));
}

static void restore_all(void)
{
	for (int i = 0; i < c->count; i++)
		copy_data(path("%s.old", c->nodes[i].data), c->nodes[i].data);
}

static void spawn_others(void)
{
	for (int i = 1; i < c->count; i++)
		node_spawn(c, (kept + i) % c->count);
}

/* Stops all nodes, runs `job`, and starts all but the kept node. */
static void while_all_are_stopped(void (*job)(void))
{
	for (int i = 0; i < c->count; i++)
		assert_int_equal(node_terminate(c, (kept + i) % c->count), 0);
	starter_do(job);
	starter_do(spawn_others);
	for (int i = 1; i < c->count; i++)
		node_await_mount(c, (kept + i) % c->count);
}

/* Makes one more revision through `node`, and deletes all history before it. */
static void compact_all(int node)
{
	struct run_result r;

	assert_int_equal(file_write(path("%s/newest", c->nodes[node].mount), "x"), 0);
	tallyctl(c, node, &r, "compact",
		 formatted("%llu", (unsigned long long)node_status_number(c, node, "revision")),
		 NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
}

/* True once the kept node has the last file of write_secrets(). */
static bool has_caught_up(void *ctx)
{
	struct run_result r;

	(void)ctx;
	tallyctl(c, kept, &r, "get", "secret9", NULL);
	bool has = r.status == 0;
	run_result_free(&r);
	return has;
}

/* Lets the kept node follow the cluster for a while without its mount. */
static void run_without_mount(void)
{
	c->nodes[kept].nomount = true;
	start_daemon();
	assert_true(wait_until(has_caught_up, NULL, CLUSTER_WAIT_MS));
	stop_daemon_with(SIGTERM);
	c->nodes[kept].nomount = false;
}

/* Variants of the rollback tests. UNPUBLISHED: the open file is new and was never closed.
 * COMPACTED: history is deleted afterwards. UNMOUNTED: the node first runs with nomount.
 * MIRROR: the kept node is a mirror. SAME_ID: the backup has the mount's present id. */
enum { PLAIN = 0, UNPUBLISHED = 1, COMPACTED = 2, UNMOUNTED = 4, MIRROR = 8, SAME_ID = 16 };

static void up_member_or_mirror(bool mirror)
{
	if (mirror) {
		c = mirrors_cluster(1, OPTIONS);
		kept = mirror_up(c, mirror_key_file(c, 0, "fleet"), /*upstreams=*/"1",
				 "keep_mount=60s");
	} else {
		start_cluster(3, "");
	}
}

static bool doctor_warns_of_keeper(void *ctx)
{
	struct run_result r;

	(void)ctx;
	tallyctl(c, kept, &r, "doctor", NULL);
	bool warns = strstr(r.out, ": the keeper has died") && strstr(r.out, "restart that node");
	run_result_free(&r);
	return warns;
}

/* On a member and on a mirror, the keeper is killed under a running daemon. A restart must clear
 * the warning. */
static void health_and_doctor_report_a_dead_keeper(void **state)
{
	(void)state;
	for (int mirror = 0; mirror < 2; mirror++) {
		up_member_or_mirror(mirror);
		stop_daemon_with(SIGTERM);
		pid_t keeper = keeper_pid();
		start_daemon();
		assert_false(doctor_warns_of_keeper(NULL));
		assert_true(keeper > 0 && kill(keeper, SIGKILL) == 0);
		assert_true(wait_until(doctor_warns_of_keeper, NULL, CLUSTER_WAIT_MS));
		assert_script_prints(c, formatted("grep ^health: %s", here("@status")),
				     "health: " STORE_KEEPER_DEAD "\n");
		assert_script_prints(c,
				     formatted("$ctl --endpoints %s status --health | grep -c "
					       "'warning: the keeper'",
					       c->nodes[kept].data),
				     "1\n");
		restart(SIGTERM);
		assert_false(doctor_warns_of_keeper(NULL));
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* Creates the file "mine", and opens it on the kept node. `how` has the flags of the variant. */
static int open_own_file(unsigned how)
{
	if (how & UNPUBLISHED)
		return open_ok(here("mine"), O_RDWR | O_CREAT);
	assert_int_equal(file_write(how & MIRROR ? there("mine") : here("mine"), "mine"), 0);
	if (how & MIRROR)
		mirror_sync(c, kept);
	return open_ok(here("mine"), O_RDONLY);
}

/* Creates ten files through another node. After a rollback, they reuse revisions and inode
 * numbers. */
static void write_secrets(void)
{
	for (int i = 0; i < 10; i++)
		assert_int_equal(file_write(there(path("secret%d", i)), "root"), 0);
}

/* Starts the kept node, which must end the mount of `fd`. Then ends the cluster. */
static void assert_descriptor_is_disconnected(int fd)
{
	start_daemon();
	int result = result_of(fsync(fd));
	close(fd);
	assert_int_equal(result, -ENOTCONN);
	assert_log("cannot be reused because");
	assert_int_equal(cluster_teardown(NULL), 0);
}

/* A snapshot from the time of the last daemon has the mount's present id. */
static void put_all_back_but_the_id(void)
{
	const char *data = c->nodes[kept].data;

	assert_int_equal(rename(path("%s/kept_mount", data), path("%s.old/kept_mount", data)), 0);
	restore_all();
}

/* All machines are put back, and give the numbers of a descriptor's file to other files. */
static void assert_rollback_disconnects_descriptor(unsigned how)
{
	/* The start of tallyctl closes a copy of the descriptor, while no daemon serves it. */
	if (how & (COMPACTED | UNMOUNTED))
		linux_require(LINUX_NO_FLUSH);
	up_member_or_mirror(how & MIRROR);
	while_all_are_stopped(back_up_all);
	start_daemon();
	int fd = open_own_file(how);
	while_all_are_stopped(how & SAME_ID ? put_all_back_but_the_id : restore_all);
	write_secrets();
	if (how & COMPACTED)
		compact_all((kept + 1) % c->count);
	if (how & UNMOUNTED)
		run_without_mount();
	assert_descriptor_is_disconnected(fd);
}

/* After all nodes are restored from a backup, other files reuse the inode number of the open file.
 * Its descriptor must get ENOTCONN. */
static void restoring_older_data_disconnects_open_descriptors(void **state)
{
	(void)state;
	assert_rollback_disconnects_descriptor(PLAIN);
	assert_rollback_disconnects_descriptor(MIRROR);
	assert_rollback_disconnects_descriptor(COMPACTED);
}

/* The file has an inode number, which took a log entry but no revision. */
static void restoring_older_data_disconnects_an_unpublished_file(void **state)
{
	(void)state;
	assert_rollback_disconnects_descriptor(UNPUBLISHED);
	assert_rollback_disconnects_descriptor(UNPUBLISHED | SAME_ID);
}

/* The restored node first catches up with nomount, so its revision is no longer behind the mount's.
 * The old descriptor must still get ENOTCONN. */
static void a_rollback_is_detected_after_the_node_ran_without_its_mount(void **state)
{
	(void)state;
	assert_rollback_disconnects_descriptor(UNMOUNTED);
	assert_rollback_disconnects_descriptor(UNMOUNTED | COMPACTED);
}

/* Goes back to the data of back_up_all, and keeps the present data for restore_all. */
static void exchange_all(void)
{
	for (int i = 0; i < c->count; i++) {
		const char *data = c->nodes[i].data;
		copy_data(data, path("%s.new", data));
		copy_data(path("%s.old", data), data);
		copy_data(path("%s.new", data), path("%s.old", data));
	}
}

/* The cluster is rolled back, a file is opened, and then the data from before the rollback is
 * restored. The data that comes back is longer than what the mount has shown, and has earlier
 * times. */
static void undoing_a_rollback_disconnects_open_descriptors(void **state)
{
	(void)state;
	for (int mirror = 0; mirror < 2; mirror++) {
		up_member_or_mirror(mirror);
		while_all_are_stopped(back_up_all);
		start_daemon();
		write_secrets();
		compact_all((kept + 1) % c->count);
		assert_true(wait_until(has_caught_up, NULL, CLUSTER_WAIT_MS));
		while_all_are_stopped(exchange_all);
		start_daemon();
		int fd = open_own_file(mirror ? MIRROR : 0);
		while_all_are_stopped(restore_all);
		assert_descriptor_is_disconnected(fd);
	}
}

/* Deleted history must not be taken for a rollback: the open directory stays usable in each
 * round. */
static void a_kept_mount_survives_compaction_while_its_daemon_is_down(void **state)
{
	(void)state;
	start_cluster(3, "");
	assert_int_equal(mkdir(here("d"), 0755), 0);
	int dir = open_ok(here("d"), O_RDONLY);
	for (int round = 0; round < 3; round++) {
		stop_daemon_with(round ? SIGKILL : SIGTERM);
		compact_all((kept + 1) % c->count);
		if (round == 2) {
			write_secrets();
			run_without_mount();
		}
		start_daemon();
		assert_int_equal(mkdirat(dir, formatted("%d", round), 0755), 0);
	}
	close(dir);
}

/* Cuts each record of one kind short, and leaves its checksum valid. */
static void damage_records(enum kept_kind kind)
{
	struct keeper_message held;
	struct shared_table table;
	struct stat st;

	assert_true(keeper_ask(c->nodes[kept].data, &held));
	assert_int_equal(fstat(held.memory_fd, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
	struct handover *memory = handover_map(held.memory_fd);
	assert_int_equal(kept_records_open(memory, &table), 0);
	for (uint32_t i = 0; i < table.counts[kind]; i++) {
		struct span record = shared_table_get(&table, kind, i);
		record.size = record.size / 2;
		shared_table_put(&table, kind, i, record);
	}
	shared_table_close(&table);
	handover_unmap(memory);
	keeper_message_close(&held);
}

/* The keeper's memory has records of the mount's state. The test damages one kind at a time while
 * no daemon runs. */
static void damaged_records_get_a_new_mount(void **state)
{
	(void)state;
	start_cluster(1, "");
	for (enum kept_kind kind = KEPT_MOUNT; kind <= KEPT_DIRECTORY; kind++) {
		int status = open_ok(here("@status"), O_RDONLY), fd = open_root_and_stop_daemon();
		damage_records(kind);
		assert_new_mount(fd, "is damaged: mounting again");
		close(status);
	}
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	pthread_t starter;
	const struct CMUnitTest tests[] = {
		TEST(half_written_saves_pass_to_the_next_daemon),
		TEST(open_writers_continue_after_the_daemon_is_killed),
		TEST(a_refused_write_fails_the_close_after_a_kill),
		TEST(a_new_file_lost_in_a_crash_releases_its_reserved_name),
		TEST(busy_mappings_survive_a_restart_and_lose_no_other_save),
		TEST(a_restart_does_not_repeat_a_save_that_was_published_in_a_pause),
		TEST(a_stop_without_a_quorum_does_not_repeat_a_published_save),
		TEST(a_chmod_before_a_crash_does_not_reach_a_later_save),
		TEST(a_restart_does_not_take_another_users_file_for_a_new_one),
		TEST(a_restart_does_not_move_a_descriptor_to_a_file_with_its_mtime),
		TEST(a_held_save_survives_a_restart_under_constant_sync_writes),
		TEST(a_change_in_flight_takes_effect_once),
		TEST(a_reader_keeps_a_held_save_after_a_kill),
		TEST(mappings_listings_and_old_versions_survive_restarts),
		TEST(a_listing_with_a_new_file_skips_no_name),
		TEST(a_file_is_readable_after_a_mirror_drops_and_regains_it),
		TEST(locks_and_their_waiters_survive_restarts),
		TEST(a_daemon_with_locks_stops_without_a_majority),
		TEST(watchers_of_a_member_get_changes_made_during_a_restart),
		TEST(watchers_of_a_mirror_get_changes_made_during_a_restart),
		TEST(calls_fail_after_keep_mount_expires_until_a_daemon_starts),
		TEST(umount_or_stopping_the_keeper_leaves_no_mount_or_process),
		TEST(a_change_of_consistency_keeps_the_mount),
		TEST(other_options_or_other_data_get_a_new_mount),
		TEST(five_crashes_in_a_row_get_a_new_mount_but_kills_do_not),
		TEST(health_and_doctor_report_a_dead_keeper),
		TEST(restoring_older_data_disconnects_open_descriptors),
		TEST(restoring_older_data_disconnects_an_unpublished_file),
		TEST(a_rollback_is_detected_after_the_node_ran_without_its_mount),
		TEST(undoing_a_rollback_disconnects_open_descriptors),
		TEST(a_kept_mount_survives_compaction_while_its_daemon_is_down),
		TEST(damaged_records_get_a_new_mount),
	};

	sem_init(&start_wanted, 0, 0);
	sem_init(&start_done, 0, 0);
	sem_init(&writer_began, 0, 0);
	if (pthread_create(&starter, NULL, starter_run, NULL) != 0 || sem_wait(&start_done) != 0)
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
