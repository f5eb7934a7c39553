/* test_keep_mount.c: with keep_mount=, a mount and all that programs hold in it outlive the daemon.
 * model/test_model.c restarts daemons under load. */
#include "fs/keep/internal.h"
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
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#define OPTIONS "keep_mount=60s,timeout=60s,lock_ttl=60s,publish_idle=0"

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

static void start(void)
{
	starter_do(spawn_kept);
	node_wait(c, kept);
}

static void end_by(int signal_number)
{
	if (signal_number == SIGKILL)
		node_kill(c, kept);
	else
		assert_int_equal(node_end(c, kept), 0);
}

static void restart(int signal_number)
{
	end_by(signal_number);
	start();
}

static void up(int count, const char *options)
{
	c = cluster_up(count, path(OPTIONS "%s", options));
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

static int opened(const char *name, int flags)
{
	int fd = open(name, flags | O_CLOEXEC, 0644);

	assert_true(fd >= 0);
	return fd;
}

static int result_of(long returned)
{
	return returned < 0 ? -errno : 0;
}

static int put(int fd, const char *text)
{
	return result_of(write(fd, text, strlen(text)));
}

static const char *next_bytes(int fd, size_t size)
{
	char text[256] = "";

	assert_true(read(fd, text, size) >= 0);
	return path("%s", text);
}

static void expect_log(const char *words)
{
	char *log = file_load(c->nodes[kept].log, &(size_t){0});
	bool has = strstr(log, words);

	free(log);
	if (!has)
		cluster_fail("the log lacks: %s", words);
}

static pid_t keeper_pid(void)
{
	const char *argv[] = {"pgrep", "-f", path(" " KEEPER_FLAG " %s$", c->nodes[kept].data),
			      NULL};
	struct run_result r;

	run_command(&r, argv, NULL, 0, CLUSTER_WAIT_MS);
	assert_in_range(r.status, 0, 1);
	pid_t pid = (pid_t)strtol(r.out, NULL, 10);
	run_done(&r);
	return pid;
}

static bool keeper_is_gone(void *ctx)
{
	(void)ctx;
	return keeper_pid() == 0;
}

/* --- Saves --- */

static void half_written_saves_pass_to_the_next_daemon(void **state)
{
	struct stat before, after;

	(void)state;
	up(3, "");
	assert_int_equal(file_write(here("old"), "old"), 0);
	int old = opened(here("old"), O_WRONLY | O_TRUNC),
	    log = opened(here("log"), O_WRONLY | O_CREAT | O_APPEND);
	int made = opened(here("new"), O_WRONLY | O_CREAT | O_EXCL);
	assert_int_equal(close(dup(old)), 0);
	assert_int_equal(put(old, "a") | put(made, "b") | put(log, "c") | fchmod(made, 0600), 0);
	assert_int_equal(close(dup(old)) | fstat(made, &before), 0);
	for (int round = 0; round < 2; round++) {
		end_by(SIGTERM);
		assert_true(file_is(there("old"), "old"));
		start();
		assert_int_equal(mkdir(here(path("%d", round)), 0755), 0);
		assert_int_equal(try_open(there("new"), O_RDONLY), -ENOENT);
		assert_int_equal(file_put(there("new"), O_EXCL, "", 0), -EEXIST);
	}
	assert_int_equal(put(old, "1") | put(made, "2") | put(log, "3"), 0);
	assert_int_equal(close(old) | close(made) | close(log), 0);
	assert_true(file_is(there("old"), "a1") && file_is(there("new"), "b2") &&
		    file_is(there("log"), "c3"));
	assert_int_equal(stat(there("new"), &after), 0);
	assert_int_equal(after.st_ino, before.st_ino);
	assert_int_equal(after.st_mode, S_IFREG | 0600);
}

static void a_kill_fails_no_writer(void **state)
{
	(void)state;
	up(1, "");
	assert_int_equal(file_write(here("old"), "old"), 0);
	int old = opened(here("old"), O_WRONLY | O_TRUNC),
	    made = opened(here("new"), O_WRONLY | O_CREAT);
	int log = opened(here("log"), O_WRONLY | O_CREAT | O_APPEND);
	assert_int_equal(put(old, "longer") | put(made, "b") | put(log, "c") | fsync(log), 0);
	restart(SIGKILL);
	restart(SIGKILL);
	assert_true(file_is(here("old"), "longer") && file_is(here("new"), "b"));
	assert_int_equal(put(old, "1") | put(made, "2") | put(log, "3"), 0);
	assert_int_equal(flock(made, LOCK_EX) | flock(made, LOCK_UN), 0);
	assert_int_equal(close(old) | close(made) | close(log), 0);
	assert_true(file_is(here("old"), "longer1") && file_is(here("new"), "b2") &&
		    file_is(here("log"), "c3"));
}

static void a_refused_write_fails_the_close_after_a_kill(void **state)
{
	(void)state;
	up(1, ",max_file=1M");
	assert_int_equal(file_write(here("f"), "old"), 0);
	int fd = opened(here("f"), O_WRONLY | O_TRUNC);
	assert_int_equal(result_of(pwrite(fd, "a", 1, 2 << 20)), -EFBIG);
	restart(SIGKILL);
	assert_int_equal(put(fd, "b"), -EFBIG);
	assert_int_equal(result_of(close(fd)), -EFBIG);
	assert_true(file_is(here("f"), "old"));
}

static bool takes_name(void *name)
{
	return file_put(name, O_EXCL, "", 0) == 0;
}

/* The reservation outlives the daemon, and it would last for a minute. */
static void a_lost_file_frees_its_name(void **state)
{
	(void)state;
	up(1, ",keep_mount=100ms");
	int fd = opened(here("new"), O_WRONLY | O_CREAT | O_EXCL);
	end_by(SIGKILL);
	assert_int_equal(result_of(close(fd)), -ENOTCONN);
	start();
	assert_true(wait_until(takes_name, (void *)here("new"), CLUSTER_WAIT_MS));
}

static int begin_held_save(void)
{
	int held = opened(here("held"), O_WRONLY | O_CREAT | O_TRUNC);

	assert_int_equal(close(dup(held)), 0);
	assert_int_equal(put(held, "a"), 0);
	assert_int_equal(close(dup(held)), 0);
	return held;
}

static void finish_held_save(int held)
{
	assert_int_equal(put(held, "b"), 0);
	assert_int_equal(close(held), 0);
	assert_true(file_is(here("held"), "ab"));
}

/* The daemon can't tell whether the last close(2) of this save has returned, so the cluster
 * publishes it. A reader that has opened the file since must not fall back to the older version. */
static void a_reader_keeps_a_held_save_after_a_kill(void **state)
{
	(void)state;
	up(3, "");
	assert_int_equal(file_write(here("held"), "old"), 0);
	int held = begin_held_save(), reader = opened(here("held"), O_RDONLY);
	restart(SIGKILL);
	assert_true(file_is(here("held"), "a"));
	assert_string_equal(next_bytes(reader, 10), "a");
	close(reader);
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

/* The mappers are processes. A thread's page fault that waits for the next daemon would block the
 * fork(2) that starts this daemon. */
static void busy_mappings_do_not_spoil_a_stop(void **state)
{
	pid_t mappers[MAPPERS];
	int lines[MAPPERS][2], status;
	char began;

	(void)state;
	up(1, "");
	for (int i = 0; i < MAPPERS; i++) {
		const char *name = here(path("%d", i));
		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, lines[i]), 0);
		mappers[i] = fork();
		if (mappers[i] == 0)
			_exit(close(lines[i][0]) != 0 || !mapper_run(name, lines[i][1]));
		close(lines[i][1]);
	}
	for (int i = 0; i < MAPPERS; i++)
		assert_int_equal(read(lines[i][0], &began, 1), 1);
	int held = begin_held_save();
	end_by(SIGTERM);
	for (int i = 0; i < MAPPERS; i++)
		assert_int_equal(shutdown(lines[i][0], SHUT_WR) | close(lines[i][0]), 0);
	start();
	for (int i = 0; i < MAPPERS; i++) {
		assert_int_equal(waitpid(mappers[i], &status, 0), mappers[i]);
		assert_int_equal(status, 0);
	}
	finish_held_save(held);
}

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
	f->fd = opened(there(name), O_RDWR);
	f->map = mmap(NULL, 8, PROT_READ | PROT_WRITE, MAP_SHARED, f->fd, 0);
	assert_int_equal(madvise(f->map, 8, MADV_DONTFORK), 0);
	for (; lock.l_start < 2; lock.l_start++, ++*f->map)
		assert_int_equal(fcntl(f->fd, F_SETLK, &lock), 0);
}

/* Such writes can't be postponed, and each waits for the cluster. So the mount never rests. */
static void a_stop_without_rest_spares_other_saves(void **state)
{
	static struct busy_file claimed[SYNCERS], all[SYNCERS];

	(void)state;
	up(3, ",timeout=8s");
	for (int i = 0; i < SYNCERS; i++) {
		claim_elsewhere(path("%d", i), &claimed[i]);
		all[i].fd = opened(here(path("%d", i)), O_RDWR | O_SYNC);
	}
	int held = begin_held_save();
	writers_end = false;
	for (struct busy_file *f = all; f < all + SYNCERS; f++)
		assert_int_equal(pthread_create(&f->thread, NULL, syncer_run, f) ||
					 sem_wait(&writer_began),
				 0);
	end_by(SIGTERM);
	writers_end = true;
	start();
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

static bool changer_moves(void *arg)
{
	static int seen;
	struct changer *ch = arg;
	bool moves = ch->failed_step || ch->rounds > seen + 1;

	seen = moves ? ch->rounds : seen;
	return moves;
}

static void a_change_in_flight_takes_effect_once(void **state)
{
	static struct changer ch;

	(void)state;
	up(1, "");
	uint64_t first = node_number(c, kept, "revision");
	assert_int_equal(pthread_create(&ch.thread, NULL, changer_run, &ch), 0);
	for (int i = 0; i < rounds(200) && !ch.failed_step; i++) {
		assert_true(wait_until(changer_moves, &ch, CLUSTER_WAIT_MS));
		restart(i % 8 ? SIGKILL : SIGTERM);
	}
	ch.ends = true;
	pthread_join(ch.thread, NULL);
	if (ch.failed_step)
		cluster_fail("step %d: %s", ch.failed_step, strerror(ch.error));
	assert_int_equal(node_number(c, kept, "revision") - first, ch.rounds * CHANGES);
}

/* --- What programs hold --- */

static void mappings_listings_and_old_versions_go_on(void **state)
{
	int count = 0;

	(void)state;
	up(1, "");
	assert_int_equal(file_write(here("map"), "....") | file_write(here("gone"), "abcd") |
				 mkdir(here("d"), 0755),
			 0);
	int past = opened(here(path("map@%d", (int)node_number(c, kept, "revision"))), O_RDONLY);
	for (int i = 0; i < 400; i++)
		assert_int_equal(symlink("x", here(path("d/%0200d", i))), 0);
	int mapped = opened(here("map"), O_RDWR), gone = opened(here("gone"), O_RDONLY),
	    status = opened(here("@status"), O_RDONLY);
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
	assert_int_equal(count, 402);
	assert_string_equal(next_bytes(gone, 9), "abcd");
	assert_string_equal(next_bytes(past, 9), "....");
	assert_string_equal(next_bytes(status, 5), "name:");
	assert_int_equal(munmap(map, 4) | close(mapped) | close(gone) | close(past) |
				 close(status) | closedir(listing),
			 0);
	assert_true(file_is(here(path("map@%d", (int)node_number(c, kept, "revision"))), "ab.."));
}

/* Reads one entry, so that the kernel drops the rest of each reply, and asks for it again. */
static const char *next_name(int dir)
{
	struct dirent64 entry = {0};

	assert_true(getdents64(dir, &entry, offsetof(struct dirent64, d_name) + 5) >= 0);
	return path("%s", entry.d_name);
}

static void a_listing_with_a_new_file_skips_no_name(void **state)
{
	static const char *const names[] = {".", "..", "a", "b", "c", "d", ""};

	(void)state;
	up(1, "");
	assert_int_equal(file_write(here("b"), "") | file_write(here("d"), ""), 0);
	int a = opened(here("a"), O_WRONLY | O_CREAT),
	    later = opened(here("c"), O_WRONLY | O_CREAT);
	int dir = opened(here(""), O_RDONLY);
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

/* The kernel still has the name of the open file, and the next daemon lacks its version. */
static void a_cached_name_does_not_lead_to_a_lost_version(void **state)
{
	struct stat st;

	(void)state;
	c = mirrors_cluster(1, NULL);
	assert_int_equal(mkdir(path("%s/a", c->nodes[0].mount), 0755) |
				 mkdir(path("%s/b", c->nodes[0].mount), 0755),
			 0);
	assert_int_equal(file_write(path("%s/b/f", c->nodes[0].mount), "text"), 0);
	const char *all = mirror_key_file(c, 0, "fleet"),
		   *part = mirror_key_file(c, 0, "fleet --only a");
	kept = mirror_up(c, all, "1", "keep_mount=60s");
	mirror_sync(c, kept);
	int fd = opened(here("b/f"), O_RDONLY);
	mirror_configure(c, kept, part, "1", "keep_mount=60s");
	restart(SIGTERM);
	assert_true(wait_until(is_missing, (void *)here("b"), CLUSTER_WAIT_MS));
	mirror_configure(c, kept, all, "1", "keep_mount=60s");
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

static void locks_and_their_waiters_go_on(void **state)
{
	pthread_t thread;
	void *result;

	(void)state;
	up(3, "");
	assert_int_equal(file_write(here("a"), "a") | file_write(here("b"), "b"), 0);
	int held = opened(here("a"), O_RDONLY), rival = opened(there("a"), O_RDONLY);
	int waiter = opened(here("b"), O_RDONLY), holder = opened(there("b"), O_RDONLY),
	    probe = opened(there("b"), O_RDONLY);
	assert_int_equal(flock(held, LOCK_EX) | flock(holder, LOCK_SH), 0);
	assert_int_equal(pthread_create(&thread, NULL, lock_run, &waiter), 0);
	for (int i = 0; i < 2; i++) {
		assert_true(wait_until(has_lock_waiter, &probe, CLUSTER_WAIT_MS));
		restart(i ? SIGKILL : SIGTERM);
		assert_int_equal(result_of(flock(rival, LOCK_EX | LOCK_NB)), -EAGAIN);
	}
	bool close_waits = !linux_has(LINUX_NO_FLUSH);
	end_by(SIGKILL);
	assert_int_equal((close_waits ? 0 : close(held)) | flock(holder, LOCK_UN), 0);
	start();
	if (close_waits)
		assert_int_equal(close(held), 0);
	pthread_join(thread, &result);
	assert_null(result);
	assert_int_equal(result_of(flock(holder, LOCK_SH | LOCK_NB)), -EAGAIN);
	assert_int_equal(flock(rival, LOCK_EX), 0);
	assert_int_equal(close(rival) | close(waiter) | close(holder) | close(probe), 0);
}

/* All machines of a cluster may shut down at once. */
static void a_daemon_with_locks_stops_without_a_majority(void **state)
{
	(void)state;
	up(3, "");
	assert_int_equal(file_write(here("a"), "a"), 0);
	int held = opened(here("a"), O_RDONLY);
	assert_int_equal(flock(held, LOCK_EX), 0);
	for (int i = 1; i < 3; i++)
		node_stop(c, (kept + i) % 3);
	end_by(SIGTERM);
	for (int i = 1; i < 3; i++)
		node_continue(c, (kept + i) % 3);
	start();
	int rival = opened(there("a"), O_RDONLY);
	assert_int_equal(result_of(flock(rival, LOCK_EX | LOCK_NB)), -EAGAIN);
	assert_int_equal(close(held) | close(rival), 0);
}

static void expect_event(int events, const char *name)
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

/* Each restart falls into the middle of a line of @watch. */
static void expect_watchers_to_go_on(void)
{
	int lines = opened(here("@watch"), O_RDONLY), events = inotify_init1(IN_CLOEXEC);

	assert_true(inotify_add_watch(events, here(""), IN_CREATE) >= 0);
	assert_int_equal(mkdir(there("0"), 0755), 0);
	for (int i = 1; i <= 2; i++) {
		assert_string_equal(next_bytes(lines, 2), path("%d\t", i + 1));
		end_by(i == 1 ? SIGKILL : SIGTERM);
		assert_int_equal(mkdir(there(path("%d", i)), 0755), 0);
		start();
		assert_string_equal(next_bytes(lines, 6), path("put\t%d\n", i - 1));
		expect_event(events, path("%d", i));
	}
	assert_int_equal(close(lines) | close(events), 0);
}

static void watchers_of_a_member_see_the_gap(void **state)
{
	(void)state;
	up(3, ",inotify");
	expect_watchers_to_go_on();
}

static void watchers_of_a_mirror_see_the_gap(void **state)
{
	(void)state;
	linux_require(LINUX_MOUNT_SETATTR);
	c = mirrors_cluster(1, NULL);
	kept = mirror_up(c, mirror_key_file(c, 0, "fleet"), "1", "keep_mount=60s,inotify");
	expect_watchers_to_go_on();
}

/* --- Without a daemon --- */

static void calls_fail_after_the_wait_and_a_late_daemon_revives_the_mount(void **state)
{
	(void)state;
	up(1, ",keep_mount=100ms");
	assert_int_equal(file_write(here("lock"), ""), 0);
	int torn = opened(here("torn"), O_WRONLY | O_CREAT),
	    whole = opened(here("whole"), O_WRONLY | O_CREAT);
	int lock = opened(here("lock"), O_RDONLY);
	assert_int_equal(put(torn, "a") | put(whole, "a") | flock(lock, LOCK_EX), 0);
	end_by(SIGTERM);
	assert_int_equal(result_of(close(lock)), linux_has(LINUX_NO_FLUSH) ? 0 : -ENOTCONN);
	assert_int_equal(put(torn, "b"), -ENOTCONN);
	assert_int_equal(mkdir(here("d"), 0755), -1);
	start();
	assert_int_equal(put(torn, "c"), -EIO);
	assert_int_equal(result_of(close(torn)), -EIO);
	assert_int_equal(put(whole, "b") | close(whole), 0);
	assert_true(file_is(here("whole"), "ab"));
	assert_int_equal(try_open(here("torn"), O_RDONLY), -ENOENT);
	lock = opened(here("lock"), O_RDONLY);
	assert_int_equal(flock(lock, LOCK_EX) | close(lock), 0);
}

static void umount_and_the_end_of_the_keeper_end_all(void **state)
{
	struct statfs st;
	int status;

	(void)state;
	up(1, "");
	for (int way = 0; way < 4; way++) {
		if (way % 2)
			end_by(SIGKILL);
		if (way < 2)
			assert_int_equal(umount(here("")), 0);
		else
			keeper_end(c->nodes[kept].data);
		assert_true(way % 2 ||
			    (run_wait(c->nodes[kept].pid, CLUSTER_END_MS, &status) && status == 0));
		assert_true(wait_until(keeper_is_gone, NULL, CLUSTER_END_MS));
		assert_int_equal(statfs(here(""), &st), 0);
		assert_false(mount_answers(here("")));
		start();
	}
}

/* Starts the next daemon, which must end the mount of `fd` for this reason. */
static void expect_new_mount(int fd, const char *reason)
{
	start();
	expect_log(reason);
	assert_int_equal(result_of(mkdirat(fd, "d", 0755)), -ENOTCONN);
	assert_int_equal(close(fd) | file_write(here("f"), "new"), 0);
}

static int end_with_open_root(void)
{
	int fd = opened(here(""), O_RDONLY);

	assert_int_equal(file_write(here("f"), "old"), 0);
	end_by(SIGTERM);
	return fd;
}

static void other_options_or_other_data_get_a_new_mount(void **state)
{
	(void)state;
	up(1, "");
	int fd = end_with_open_root();
	snprintf(c->nodes[kept].options, sizeof(c->nodes[kept].options), "noacl");
	expect_new_mount(fd, "because its options differ");
	fd = end_with_open_root();
	dir_remove(c->nodes[kept].data);
	expect_new_mount(fd, "because DATA has no keeper");
	fd = end_with_open_root();
	snprintf(c->nodes[kept].options, sizeof(c->nodes[kept].options), "keep_mount=0");
	expect_new_mount(fd, "because this daemon has no keep_mount=");
}

static void crash_by(int signal_number)
{
	int status, pid = c->nodes[kept].pid;

	assert_int_equal(prlimit(pid, RLIMIT_CORE, &(struct rlimit){0}, NULL), 0);
	assert_int_equal(kill(pid, signal_number), 0);
	assert_true(run_wait(pid, CLUSTER_END_MS, &status));
	c->nodes[kept].pid = 0;
	assert_int_equal(status, 128 + signal_number);
}

/* Each daemon serves calls before it crashes, as it does if a timer fails an assertion. */
static void five_crashes_in_a_row_get_a_new_mount_but_kills_do_not(void **state)
{
	(void)state;
	up(1, "");
	int fd = end_with_open_root();
	for (const char *end = "AAAAKKKKKKAAAAA"; *end; end++) {
		start();
		assert_int_equal(mkdirat(fd, end, 0755), 0);
		crash_by(*end == 'A' ? SIGABRT : SIGKILL);
	}
	expect_new_mount(fd, "because each daemon that took it over has crashed");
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

static void save_all(void)
{
	for (int i = 0; i < c->count; i++)
		copy_data(c->nodes[i].data, path("%s.old", c->nodes[i].data));
}

static void put_all_back(void)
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
		assert_int_equal(node_end(c, (kept + i) % c->count), 0);
	starter_do(job);
	starter_do(spawn_others);
	for (int i = 1; i < c->count; i++)
		node_wait(c, (kept + i) % c->count);
}

static void compact_all(int node)
{
	struct run_result r;

	assert_int_equal(file_write(path("%s/newest", c->nodes[node].mount), "x"), 0);
	tallyctl(c, node, &r, "compact",
		 path("%llu", (unsigned long long)node_number(c, node, "revision")), NULL);
	assert_int_equal(r.status, 0);
	run_done(&r);
}

static bool has_caught_up(void *ctx)
{
	struct run_result r;

	(void)ctx;
	tallyctl(c, kept, &r, "get", "secret9", NULL);
	bool has = r.status == 0;
	run_done(&r);
	return has;
}

/* Lets the kept node follow the cluster for a while without its mount. */
static void run_without_mount(void)
{
	c->nodes[kept].nomount = true;
	start();
	assert_true(wait_until(has_caught_up, NULL, CLUSTER_WAIT_MS));
	end_by(SIGTERM);
	c->nodes[kept].nomount = false;
}

enum { UNPUBLISHED = 1, COMPACTED = 2, UNMOUNTED = 4, MIRROR = 8, SAME_ID = 16 };

static void up_member_or_mirror(bool mirror)
{
	if (mirror) {
		c = mirrors_cluster(1, OPTIONS);
		kept = mirror_up(c, mirror_key_file(c, 0, "fleet"), "1", "keep_mount=60s");
	} else {
		up(3, "");
	}
}

static bool doctor_warns_of_keeper(void *ctx)
{
	struct run_result r;

	(void)ctx;
	tallyctl(c, kept, &r, "doctor", NULL);
	bool warns = strstr(r.out, ": the keeper has died") && strstr(r.out, "restart that node");
	run_done(&r);
	return warns;
}

static void health_and_doctor_report_a_dead_keeper(void **state)
{
	(void)state;
	for (int mirror = 0; mirror < 2; mirror++) {
		up_member_or_mirror(mirror);
		end_by(SIGTERM);
		pid_t keeper = keeper_pid();
		start();
		assert_false(doctor_warns_of_keeper(NULL));
		assert_true(keeper > 0 && kill(keeper, SIGKILL) == 0);
		assert_true(wait_until(doctor_warns_of_keeper, NULL, CLUSTER_WAIT_MS));
		script_says(c, path("grep ^health: %s", here("@status")),
			    "health: " STORE_KEEPER_DEAD "\n");
		script_says(
			c,
			path("$ctl --endpoints %s status --health | grep -c 'warning: the keeper'",
			     c->nodes[kept].data),
			"1\n");
		restart(SIGTERM);
		assert_false(doctor_warns_of_keeper(NULL));
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

static int open_own_file(unsigned how)
{
	if (how & UNPUBLISHED)
		return opened(here("mine"), O_RDWR | O_CREAT);
	assert_int_equal(file_write(how & MIRROR ? there("mine") : here("mine"), "mine"), 0);
	if (how & MIRROR)
		mirror_sync(c, kept);
	return opened(here("mine"), O_RDONLY);
}

static void write_secrets(void)
{
	for (int i = 0; i < 10; i++)
		assert_int_equal(file_write(there(path("secret%d", i)), "root"), 0);
}

/* Starts the kept node, which must end the mount of `fd`. Then ends the cluster. */
static void expect_replaced(int fd)
{
	start();
	int result = result_of(fsync(fd));
	close(fd);
	assert_int_equal(result, -ENOTCONN);
	expect_log("cannot be reused because");
	assert_int_equal(cluster_teardown(NULL), 0);
}

/* A snapshot from the time of the last daemon has the mount's present id. */
static void put_all_back_but_the_id(void)
{
	const char *data = c->nodes[kept].data;

	assert_int_equal(rename(path("%s/kept_mount", data), path("%s.old/kept_mount", data)), 0);
	put_all_back();
}

/* All machines are put back, and give the numbers of a descriptor's file to other files. */
static void expect_no_other_history(unsigned how)
{
	/* The start of tallyctl closes a copy of the descriptor, while no daemon serves it. */
	if (how & (COMPACTED | UNMOUNTED))
		linux_require(LINUX_NO_FLUSH);
	up_member_or_mirror(how & MIRROR);
	while_all_are_stopped(save_all);
	start();
	int fd = open_own_file(how);
	while_all_are_stopped(how & SAME_ID ? put_all_back_but_the_id : put_all_back);
	write_secrets();
	if (how & COMPACTED)
		compact_all((kept + 1) % c->count);
	if (how & UNMOUNTED)
		run_without_mount();
	expect_replaced(fd);
}

static void no_descriptor_outlives_its_history(void **state)
{
	(void)state;
	expect_no_other_history(0);
	expect_no_other_history(MIRROR);
	expect_no_other_history(COMPACTED);
}

/* The file has an inode number, which took a log entry but no revision. */
static void no_new_file_outlives_its_history(void **state)
{
	(void)state;
	expect_no_other_history(UNPUBLISHED);
	expect_no_other_history(UNPUBLISHED | SAME_ID);
}

static void another_history_is_found_after_data_has_caught_up_with_it(void **state)
{
	(void)state;
	expect_no_other_history(UNMOUNTED);
	expect_no_other_history(UNMOUNTED | COMPACTED);
}

/* Goes back to the data of save_all, and keeps the present data for put_all_back. */
static void exchange_all(void)
{
	for (int i = 0; i < c->count; i++) {
		const char *data = c->nodes[i].data;
		copy_data(data, path("%s.new", data));
		copy_data(path("%s.old", data), data);
		copy_data(path("%s.new", data), path("%s.old", data));
	}
}

/* The data that comes back is longer than what the mount has shown, and has earlier times. */
static void no_descriptor_outlives_a_rollback_that_is_undone(void **state)
{
	(void)state;
	for (int mirror = 0; mirror < 2; mirror++) {
		up_member_or_mirror(mirror);
		while_all_are_stopped(save_all);
		start();
		write_secrets();
		compact_all((kept + 1) % c->count);
		assert_true(wait_until(has_caught_up, NULL, CLUSTER_WAIT_MS));
		while_all_are_stopped(exchange_all);
		start();
		int fd = open_own_file(mirror ? MIRROR : 0);
		while_all_are_stopped(put_all_back);
		expect_replaced(fd);
	}
}

static void a_mount_outlives_the_compaction_of_all_that_it_has_shown(void **state)
{
	(void)state;
	up(3, "");
	assert_int_equal(mkdir(here("d"), 0755), 0);
	int dir = opened(here("d"), O_RDONLY);
	for (int round = 0; round < 3; round++) {
		end_by(round ? SIGKILL : SIGTERM);
		compact_all((kept + 1) % c->count);
		if (round == 2) {
			write_secrets();
			run_without_mount();
		}
		start();
		assert_int_equal(mkdirat(dir, path("%d", round), 0755), 0);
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

static void damaged_records_get_a_new_mount(void **state)
{
	(void)state;
	up(1, "");
	for (enum kept_kind kind = KEPT_MOUNT; kind <= KEPT_DIRECTORY; kind++) {
		int status = opened(here("@status"), O_RDONLY), fd = end_with_open_root();
		damage_records(kind);
		expect_new_mount(fd, "is damaged: mounting again");
		close(status);
	}
}

int main(void)
{
	pthread_t starter;
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(half_written_saves_pass_to_the_next_daemon,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_kill_fails_no_writer, cluster_teardown),
		cmocka_unit_test_teardown(a_refused_write_fails_the_close_after_a_kill,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_lost_file_frees_its_name, cluster_teardown),
		cmocka_unit_test_teardown(busy_mappings_do_not_spoil_a_stop, cluster_teardown),
		cmocka_unit_test_teardown(a_stop_without_rest_spares_other_saves, cluster_teardown),
		cmocka_unit_test_teardown(a_change_in_flight_takes_effect_once, cluster_teardown),
		cmocka_unit_test_teardown(a_reader_keeps_a_held_save_after_a_kill,
					  cluster_teardown),
		cmocka_unit_test_teardown(mappings_listings_and_old_versions_go_on,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_listing_with_a_new_file_skips_no_name,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_cached_name_does_not_lead_to_a_lost_version,
					  cluster_teardown),
		cmocka_unit_test_teardown(locks_and_their_waiters_go_on, cluster_teardown),
		cmocka_unit_test_teardown(a_daemon_with_locks_stops_without_a_majority,
					  cluster_teardown),
		cmocka_unit_test_teardown(watchers_of_a_member_see_the_gap, cluster_teardown),
		cmocka_unit_test_teardown(watchers_of_a_mirror_see_the_gap, cluster_teardown),
		cmocka_unit_test_teardown(
			calls_fail_after_the_wait_and_a_late_daemon_revives_the_mount,
			cluster_teardown),
		cmocka_unit_test_teardown(umount_and_the_end_of_the_keeper_end_all,
					  cluster_teardown),
		cmocka_unit_test_teardown(other_options_or_other_data_get_a_new_mount,
					  cluster_teardown),
		cmocka_unit_test_teardown(five_crashes_in_a_row_get_a_new_mount_but_kills_do_not,
					  cluster_teardown),
		cmocka_unit_test_teardown(health_and_doctor_report_a_dead_keeper, cluster_teardown),
		cmocka_unit_test_teardown(no_descriptor_outlives_its_history, cluster_teardown),
		cmocka_unit_test_teardown(no_new_file_outlives_its_history, cluster_teardown),
		cmocka_unit_test_teardown(another_history_is_found_after_data_has_caught_up_with_it,
					  cluster_teardown),
		cmocka_unit_test_teardown(no_descriptor_outlives_a_rollback_that_is_undone,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_mount_outlives_the_compaction_of_all_that_it_has_shown,
					  cluster_teardown),
		cmocka_unit_test_teardown(damaged_records_get_a_new_mount, cluster_teardown),
	};

	sem_init(&start_wanted, 0, 0);
	sem_init(&start_done, 0, 0);
	sem_init(&writer_began, 0, 0);
	if (pthread_create(&starter, NULL, starter_run, NULL) != 0 || sem_wait(&start_done) != 0)
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
