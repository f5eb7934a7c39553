/* Tests data that is written but not yet written back: during an outage, and after a refused
 * write.
 *
 * An outage kills or pauses all nodes but the writer's, and timeout=1s makes its calls fail
 * quickly. A command that has timed out may still commit, or may expire. writeback_idle= sets the
 * timer that publishes open files, and 0 turns it off. */
#include "base/clock.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* The races delay a close by up to this time. */
#define MAX_PAUSE_US 1000

#define MAX_FILE 4096 /* the value of max_file=, in the tests that set it */

#define NODES 3

struct expected {
	const char *name;
	const char *text;
};

static bool holds_text(void *ctx)
{
	const struct expected *e = ctx;
	return file_is(e->name, e->text);
}

static void assert_eventually_contains(const char *name, const char *text)
{
	struct expected e = {name, text};
	char found[64] = "";

	if (!wait_until(holds_text, &e, CLUSTER_WAIT_MS)) {
		file_read(name, found, sizeof(found));
		cluster_fail("%s holds \"%s\", not \"%s\"", name, found, text);
	}
}

/* Starts three nodes, and writes "old" to the file f. */
static struct cluster *start_with_old_file(const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(NODES, options);
	cluster_start(c);
	assert_int_equal(file_write(path("%s/f", c->nodes[0].mount), "old"), 0);
	return c;
}

/* Returns a follower. What a follower proposes while it is alone reaches no log, and never takes
 * effect. */
static int follower(struct cluster *c)
{
	return (cluster_leader(c) + 1) % c->count;
}

static void kill_others(struct cluster *c, int node)
{
	for (int i = 0; i < c->count; i++)
		if (i != node)
			node_kill(c, i);
}

/* Starts all nodes except `node`, and returns one of them. */
static int start_others(struct cluster *c, int node)
{
	for (int i = 0; i < c->count; i++)
		if (i != node)
			node_spawn(c, i);
	for (int i = 0; i < c->count; i++)
		if (i != node)
			node_await_mount(c, i);
	/* The election can take longer than the short timeout= of these tests. */
	cluster_leader(c);
	return (node + 1) % c->count;
}

static void close_publishes_the_data_of_an_fsync_that_timed_out(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("timeout=1s,writeback_idle=0");
	int node = follower(c);
	int fd = open(path("%s/f", c->nodes[node].mount), O_WRONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, "new", 3), 3);
	kill_others(c, node);
	assert_int_equal(fsync(fd), -1);
	assert_int_equal(errno, ETIMEDOUT);
	int other = start_others(c, node);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/f", c->nodes[other].mount), "new"));
}

/* After a long outage, calls time out immediately. So the attempts are bounded by time. */
static bool may_try_again(int64_t began_ns)
{
	return errno == ETIMEDOUT && (clock_mono_ns() - began_ns) / 1000000 < CLUSTER_WAIT_MS;
}

#define READERS 6

struct first_read {
	pthread_t thread;
	char name[PATH_MAX], text[16];
	int error;
};

/* Reads a file as soon as the quorum is back. */
static void *read_after_outage(void *ctx)
{
	struct first_read *r = ctx;
	const int64_t began_ns = clock_mono_ns();
	int fd;

	while ((fd = open(r->name, O_RDONLY | O_CLOEXEC)) < 0 && may_try_again(began_ns))
		continue;
	r->error = fd < 0 || read(fd, r->text, sizeof(r->text) - 1) < 0 ? errno : 0;
	if (fd >= 0)
		close(fd);
	return NULL;
}

static int is_g(const struct dirent *e)
{
	return strcmp(e->d_name, "g") == 0;
}

/* Returns whether the first listing after an outage has the name g. */
static void *lists_g_after_outage(void *dir)
{
	struct dirent **names;
	const int64_t began_ns = clock_mono_ns();
	int count;

	while ((count = scandir(dir, &names, is_g, NULL)) < 0 && may_try_again(began_ns))
		continue;
	if (count > 0)
		free(names[0]);
	if (count >= 0)
		free(names);
	return count ? dir : NULL;
}

/* The manual tells a writer to wait for twice timeout=, and then to check the file. */
static void the_writers_machine_does_not_show_a_save_that_has_expired(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("timeout=1s,writeback_idle=0");
	int node = follower(c), fds[2];
	/* The old file and the new one each have several readers. */
	static struct first_read reads[READERS];
	for (int i = 0; i < READERS; i++)
		snprintf(reads[i].name, PATH_MAX, "%s/%c", c->nodes[node].mount, "fg"[i % 2]);
	for (int i = 0; i < 2; i++) {
		fds[i] = open(reads[i].name, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		assert_int_equal(write(fds[i], "new", 3), 3);
	}
	for (int i = 1; i < NODES; i++)
		node_pause(c, (node + i) % NODES);
	for (int i = 0; i < 2; i++)
		assert_int_equal(close(fds[i]) == 0 ? 0 : errno, ETIMEDOUT);
	nanosleep(&(struct timespec){.tv_sec = 2}, NULL);
	pthread_t lister;
	void *listed;
	assert_int_equal(pthread_create(&lister, NULL, lists_g_after_outage, c->nodes[node].mount),
			 0);
	for (int i = 0; i < READERS; i++)
		assert_int_equal(
			pthread_create(&reads[i].thread, NULL, read_after_outage, &reads[i]), 0);
	for (int i = 1; i < NODES; i++)
		node_resume(c, (node + i) % NODES);
	for (int i = 0; i < READERS; i++)
		pthread_join(reads[i].thread, NULL);
	pthread_join(lister, &listed);
	assert_null(listed);
	for (int i = 0; i < READERS; i++) {
		assert_int_equal(reads[i].error, i % 2 ? ENOENT : 0);
		assert_string_equal(reads[i].text, i % 2 ? "" : "old");
	}
}

static void the_idle_timer_retries_a_writeback_after_an_outage(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("timeout=1s,writeback_idle=200ms");
	int node = follower(c);
	int fd = open(path("%s/f", c->nodes[node].mount), O_WRONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	kill_others(c, node);
	assert_int_equal(write(fd, "new", 3), 3);
	/* The outage is longer than writeback_idle= and timeout= together. */
	const struct timespec outage = {.tv_sec = 3};
	nanosleep(&outage, NULL);
	int other = start_others(c, node);
	assert_eventually_contains(path("%s/f", c->nodes[other].mount), "new");
	assert_int_equal(close(fd), 0);
}

static void stop_others(struct cluster *c, int node)
{
	for (int i = 0; i < c->count; i++)
		if (i != node)
			node_pause(c, i);
}

/* Continues all nodes except `node`, and returns one of them. */
static int continue_others(struct cluster *c, int node)
{
	for (int i = 0; i < c->count; i++)
		if (i != node)
			node_resume(c, i);
	return (node + 1) % c->count;
}

static bool is_settled(void *ctx)
{
	const struct cluster_node *node = ctx;
	size_t size;
	if (file_write(path("%s/other", node->mount), "x") != 0)
		return false;
	char *text = file_load(path("%s/@metrics", node->mount), &size);
	bool settled = text && strstr(text, "\ntallyfs_pending_commands 0\n");
	free(text);
	return settled;
}

/* Waits until the node has a majority again, and knows the outcome of all its commands. */
static void settle(struct cluster *c, int node)
{
	assert_true(wait_until(is_settled, &c->nodes[node], CLUSTER_WAIT_MS));
}

/* The truncation may commit or expire. Either way, it must not cut off later appends. */
static void a_truncation_that_timed_out_takes_effect_once(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("timeout=1s");
	int node = follower(c);
	const char *f = path("%s/f", c->nodes[node].mount);
	int fd = open(f, O_PATH | O_CLOEXEC);
	assert_true(fd >= 0);
	stop_others(c, node);
	assert_int_equal(truncate(path("/proc/self/fd/%d", fd), 1), -1);
	assert_int_equal(errno, ETIMEDOUT);
	const char *there = path("%s/f", c->nodes[continue_others(c, node)].mount);
	settle(c, node);
	const char *expected = file_is(there, "o") ? "o-line-last" : "old-line-last";
	assert_int_equal(file_append(there, "-line"), 0);
	assert_int_equal(close(fd), 0);
	assert_int_equal(file_append(f, "-last"), 0);
	assert_true(file_is(there, expected));
}

/* close(2) only waits for the command that fsync(2) has sent. Sending it again would overwrite what
 * other nodes have written since. Only if the command has expired does close(2) write "new" over
 * the start of "theirs". */
static void a_write_that_timed_out_takes_effect_once(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("timeout=1s,writeback_idle=0");
	int node = follower(c);
	int fd = open(path("%s/f", c->nodes[node].mount), O_WRONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, "new", 3), 3);
	stop_others(c, node);
	assert_int_equal(fsync(fd), -1);
	assert_int_equal(errno, ETIMEDOUT);
	const char *there = path("%s/f", c->nodes[continue_others(c, node)].mount);
	settle(c, node);
	bool expired = file_is(there, "old");
	assert_int_equal(file_write(there, "theirs"), 0);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(there, expired ? "newirs" : "theirs"));
}

static void a_refused_write_fails_the_close_but_releases_the_lock(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("max_file=4096");
	struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
	int fd = open(path("%s/f", c->nodes[0].mount), O_WRONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(fcntl(fd, F_SETLK, &lock) || ftruncate(fd, 0), 0);
	assert_int_equal(write(fd, "new", 3), 3);
	assert_int_equal(pwrite(fd, "far", 3, MAX_FILE), -1);
	assert_int_equal(errno, EFBIG);
	assert_int_equal(close(fd), -1);
	assert_int_equal(errno, EFBIG);
	assert_true(file_is(path("%s/f", c->nodes[1].mount), "old"));
	/* The failed close(2) still released the lock. */
	fd = open(path("%s/f", c->nodes[1].mount), O_WRONLY | O_CLOEXEC);
	assert_int_equal(fcntl(fd, F_SETLK, &lock), 0);
	assert_int_equal(close(fd), 0);
}

/* Begins a replacing save that the idle timer does not spare for a minute. */
static int open_replacing(const char *name)
{
	int fd = open(name, O_WRONLY | O_TRUNC | O_APPEND | O_CLOEXEC);
	assert_int_equal(fcntl(fd, F_SETFL, 0), 0);
	return fd;
}

/* A later file is written back while the refused file stays open, which shows that the idle timer
 * ran. */
static void nothing_is_published_between_a_refused_write_and_the_close(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("max_file=4096,writeback_idle=100ms");
	const char *here = c->nodes[0].mount, *there = c->nodes[1].mount;
	int fd = open_replacing(path("%s/f", here));
	assert_int_equal(write(fd, "new", 3), 3);
	assert_int_equal(pwrite(fd, "far", 3, MAX_FILE), -1);
	/* The close of an open file that has written nothing changes nothing. */
	assert_int_equal(close(open(path("%s/f", here), O_RDWR | O_CLOEXEC)), 0);
	int later = open(path("%s/later", here), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
	assert_int_equal(write(later, "text", 4), 4);
	assert_eventually_contains(path("%s/later", there), "text");
	assert_int_equal(close(later), 0);
	assert_true(file_is(path("%s/f", there), "old"));
	assert_int_equal(close(fd), -1);
	assert_int_equal(errno, EFBIG);
	assert_true(file_is(path("%s/f", there), "old"));
}

/* Both saves of 3 MiB fail. Neither the truncation of f nor the creation of "new" may be
 * published. */
static void a_save_over_the_quota_leaves_no_empty_file(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("quota=2M");
	struct run_result r;
	run_shell(&r, "cd %s && ! head -c 3M /dev/zero > f && ! head -c 3M /dev/zero > new",
		  c->nodes[0].mount);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	/* At shutdown, the daemon writes back whatever is still pending. */
	assert_int_equal(node_terminate(c, /*node=*/0), 0);
	assert_true(file_is(path("%s/f", c->nodes[1].mount), "old"));
	assert_int_equal(try_open(path("%s/new", c->nodes[1].mount), O_RDONLY), -ENOENT);
}

/* The file is still open, so the cluster takes b for empty. The mount itself must refuse the
 * rename. */
static void a_directory_with_a_new_file_in_it_is_not_replaced(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "writeback_idle=0");
	const char *a = path("%s/a", c->nodes[0].mount), *b = path("%s/b", c->nodes[0].mount),
		   *f = path("%s/f", b);
	assert_int_equal(mkdir(a, 0755), 0);
	assert_int_equal(mkdir(b, 0755), 0);
	int fd = open(f, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	assert_int_equal(write(fd, "new", 3), 3);
	assert_int_equal(rename(a, b), -1);
	assert_int_equal(errno, ENOTEMPTY);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(f, "new"));
}

/* The descriptor keeps the kernel from forgetting the directory. */
static void a_new_file_takes_the_name_of_a_directory_that_was_removed_elsewhere(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file(DEFAULT_OPTIONS);
	for (int i = 0; i < 2; i++) {
		const char *here = path("%s/d%d", c->nodes[0].mount, i),
			   *there = path("%s/d%d", c->nodes[1].mount, i);
		assert_int_equal(mkdir(here, 0755), 0);
		int dir = open(here, O_RDONLY | O_CLOEXEC);
		assert_int_equal(rmdir(there), 0);
		cluster_settle(c);
		assert_int_equal(try_open(here, O_PATH), -ENOENT);
		assert_int_equal(file_put(here, i ? O_EXCL : 0, "new", 3), 0);
		assert_true(file_is(there, "new"));
		assert_int_equal(close(dir), 0);
	}
}

/* This is what truncate -s 0 does. The duplicate delays the RELEASE, for which close(2) does not
 * wait. */
static void a_close_after_ftruncate_publishes_the_empty_file(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("writeback_idle=0");
	int fd = open(path("%s/f", c->nodes[0].mount), O_WRONLY | O_CLOEXEC), duplicate = dup(fd);
	assert_int_equal(ftruncate(fd, 0), 0);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/f", c->nodes[1].mount), ""));
	assert_int_equal(close(duplicate), 0);
}

/* The duplicate keeps the closed file open, which simulates a late RELEASE. A truncation must still
 * be published immediately, and a later refused save must still be dropped. */
static void a_late_release_does_not_delay_later_changes(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("writeback_idle=0,max_file=4096");
	const char *f = path("%s/f", c->nodes[0].mount);
	int fd = open(f, O_WRONLY | O_CLOEXEC), duplicate = dup(fd);
	assert_int_equal(write(fd, "new", 3), 3);
	assert_int_equal(close(fd), 0);
	assert_int_equal(truncate(f, 2), 0);
	assert_true(file_is(path("%s/f", c->nodes[1].mount), "ne"));
	fd = open(f, O_WRONLY | O_TRUNC | O_CLOEXEC);
	assert_int_equal(write(fd, "N", 1), 1);
	assert_int_equal(pwrite(fd, "far", 3, MAX_FILE), -1);
	assert_int_equal(close(fd), -1);
	assert_true(file_is(f, "ne"));
	assert_int_equal(close(duplicate), 0);
}

/* mkdir(2) makes the kernel look the name up again. */
static void the_time_of_a_directory_with_a_new_file_does_not_go_back(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "writeback_idle=0");
	const char *d = path("%s/d", c->nodes[0].mount);
	struct stat before, after;
	assert_int_equal(mkdir(d, 0755), 0);
	int fd = open(path("%s/f", d), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	assert_int_equal(stat(d, &before), 0);
	assert_int_equal(mkdir(d, 0755), -1);
	assert_int_equal(stat(d, &after), 0);
	assert_int_equal(close(fd), 0);
	assert_memory_equal(&after.st_mtim, &before.st_mtim, sizeof(before.st_mtim));
}

/* The write may commit or expire, but the file must not change under the next holder. */
static void data_of_a_timed_out_close_never_arrives_after_the_unlock(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("timeout=1s");
	struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
	int node = follower(c);
	int fd = open(path("%s/f", c->nodes[node].mount), O_WRONLY | O_CLOEXEC);
	assert_int_equal(fcntl(fd, F_SETLK, &lock), 0);
	assert_int_equal(write(fd, "new", 3), 3);
	stop_others(c, node);
	assert_int_equal(close(fd), -1);
	assert_int_equal(errno, ETIMEDOUT);
	const char *there = path("%s/f", c->nodes[continue_others(c, node)].mount);
	cluster_leader(c);
	fd = open(there, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(fcntl(fd, F_SETLKW, &lock), 0);
	const char *under_lock = file_is(there, "new") ? "new" : "old";
	settle(c, node);
	assert_true(file_is(there, under_lock));
	assert_int_equal(close(fd), 0);
}

/* Opens the file and writes beyond max_file=. The close fails only for a replacing save. */
static void write_beyond_max_file(const char *name, int flags)
{
	int fd = open(name, O_WRONLY | O_CLOEXEC | flags);
	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, "far", 3, MAX_FILE), -1);
	assert_int_equal(close(fd) ? errno : 0, flags & O_TRUNC ? EFBIG : 0);
}

/* A mapping keeps a file open after close(2). When it is unmapped, its own changes are written
 * back, but not the refused writes of other descriptors. */
static void a_refused_write_does_not_touch_what_others_wrote(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("max_file=4096,writeback_idle=0");
	const char *f = path("%s/f", c->nodes[0].mount), *there = path("%s/f", c->nodes[1].mount);
	for (int written = 0; written < 2; written++) {
		int fd = open(f, O_RDWR | O_CLOEXEC), other = open(f, O_RDONLY | O_CLOEXEC);
		char *map = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
		assert_true(map != MAP_FAILED);
		assert_int_equal(pwrite(fd, "one", 3, 0), 3);
		assert_int_equal(close(fd), 0);
		if (written) {
			memcpy(map, "two", 3);
			assert_int_equal(
				sync_file_range(other, 0, 0,
						SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER),
				0);
		}
		write_beyond_max_file(f, written ? 0 : O_TRUNC);
		assert_int_equal(munmap(map, 3), 0);
		assert_int_equal(close(other), 0);
		cluster_settle(c);
		assert_true(file_is(there, written ? "two" : "one"));
	}
}

/* The fsync of "-one" times out during an outage. The close afterwards must neither lose nor repeat
 * it. */
static void a_line_that_timed_out_is_appended_once(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("timeout=1s");
	int node = follower(c);
	const char *f = path("%s/f", c->nodes[node].mount);
	int fd = open(f, O_RDWR | O_APPEND | O_CLOEXEC);
	assert_true(fd >= 0);
	kill_others(c, node);
	assert_int_equal(write(fd, "-one", 4), 4);
	assert_int_equal(fsync(fd), -1);
	assert_int_equal(errno, ETIMEDOUT);
	int other = start_others(c, node);
	assert_int_equal(write(fd, "-two", 4), 4);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/f", c->nodes[other].mount), "old-one-two"));
	assert_true(file_is(f, "old-one-two"));
}

static bool has_command_in_flight(void *ctx)
{
	const struct cluster_node *node = ctx;
	size_t size;
	char *text = file_load(path("%s/@metrics", node->mount), &size);
	bool found = text && strstr(text, "\ntallyfs_pending_commands 1\n");
	free(text);
	return found;
}

/* The writeback of "new" is already in flight when the next write is refused. So "new" arrives, but
 * "-refused" must never do so, not even with a later write. */
static void a_refused_close_drops_what_was_written_during_a_publication(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("max_file=4096,writeback_idle=100ms");
	int node = follower(c);
	const char *f = path("%s/f", c->nodes[node].mount);
	/* The save of an empty file has nothing pending before its first write. */
	assert_int_equal(truncate(f, 0), 0);
	int fd = open(f, O_WRONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	stop_others(c, node);
	assert_int_equal(write(fd, "new", 3), 3);
	assert_true(wait_until(has_command_in_flight, &c->nodes[node], CLUSTER_WAIT_MS));
	assert_int_equal(write(fd, "-refused", 8), 8);
	assert_int_equal(pwrite(fd, "far", 3, MAX_FILE), -1);
	assert_int_equal(close(fd), -1);
	assert_int_equal(errno, EFBIG);
	const char *there = path("%s/f", c->nodes[continue_others(c, node)].mount);
	assert_eventually_contains(there, "new");
	assert_int_equal(file_put(f, /*flags=*/0, "N", 1), 0);
	assert_true(file_is(there, "New"));
}

/* Starts nodes in network namespaces, so that their links can be cut. */
static struct cluster *hosts_up(const char *options)
{
	skip_unless_mounts_work();
	const char *why = netns_missing();
	if (why) {
		printf("# skip: %s\n", why);
		skip();
	}
	struct cluster *c = cluster_new(NODES, NULL);
	const char *secret = path("%s/secret", c->dir);
	assert_int_equal(file_write(secret, "what all of these hosts know"), 0);
	assert_int_equal(chmod(secret, 0600), 0);
	snprintf(c->options, sizeof(c->options), "secret=%s,%s", secret, options);
	netns_up(c);
	cluster_start(c);
	return c;
}

/* Forks a child that writes to the file, and then keeps it open until the child is killed. */
static int keep_open(const char *f)
{
	int said[2];
	char written;
	assert_int_equal(pipe(said), 0);
	int pid = fork();
	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		int fd = open(f, O_WRONLY | O_CLOEXEC);
		while (pwrite(fd, "!", 1, 6) == 1 && write(said[1], "", 1) == 1)
			pause();
		_exit(1);
	}
	close(said[1]);
	assert_int_equal(read(said[0], &written, 1), 1);
	close(said[0]);
	return pid;
}

struct closing {
	int fd;
	int error;
	double seconds;
};

static void *close_it(void *arg)
{
	struct closing *s = arg;
	double begin = now_seconds();
	s->error = close(s->fd) < 0 ? errno : 0;
	s->seconds = now_seconds() - begin;
	return NULL;
}

/* Four descriptors of one file are closed at once, with timeout=1s. Each must fail within 2 s,
 * rather than wait for the others in turn. */
static void concurrent_closes_without_a_quorum_share_one_timeout(void **state)
{
	(void)state;
	struct cluster *c = start_with_old_file("timeout=1s");
	struct closing closings[4];
	pthread_t threads[4];
	int node = follower(c);
	int pid = keep_open(path("%s/f", c->nodes[node].mount)), status;
	for (int i = 0; i < 4; i++) {
		closings[i].fd = open(path("%s/f", c->nodes[node].mount), O_WRONLY | O_CLOEXEC);
		assert_true(closings[i].fd >= 0);
		assert_int_equal(pwrite(closings[i].fd, "new", 3, i), 3);
	}
	kill_others(c, node);
	for (int i = 0; i < 4; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, close_it, &closings[i]), 0);
	for (int i = 0; i < 4; i++)
		pthread_join(threads[i], NULL);
	int other = start_others(c, node);
	for (int i = 0; i < 4; i++) {
		assert_int_equal(closings[i].error, ETIMEDOUT);
		assert_true(closings[i].seconds < 2);
	}
	/* The child still has the file open and got no error, so its write must not be lost. */
	settle(c, node);
	kill(pid, SIGKILL);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_eventually_contains(path("%s/f", c->nodes[other].mount), "nnnnew!");
}

/* ftruncate(2) may wait for the outcome of the writeback, or fail. Either way, a later append by
 * another node must survive. */
static void a_truncation_during_a_writeback_keeps_later_remote_appends(void **state)
{
	(void)state;
	struct cluster *c = hosts_up("timeout=2s,writeback_idle=0");
	pthread_t thread;
	int node = follower(c);
	const char *there = path("%s/f", c->nodes[(node + 1) % NODES].mount);
	assert_int_equal(file_write(there, "old"), 0);
	const char *f = path("%s/f", c->nodes[node].mount);
	int fd = open(f, O_WRONLY | O_CLOEXEC);
	struct closing closing = {.fd = open(f, O_WRONLY | O_APPEND | O_CLOEXEC)};
	netns_link(node, LINK_DOWN);
	assert_int_equal(write(closing.fd, "-mine", 5), 5);
	assert_int_equal(pthread_create(&thread, NULL, close_it, &closing), 0);
	assert_true(wait_until(has_command_in_flight, &c->nodes[node], CLUSTER_WAIT_MS));
	int cut = ftruncate(fd, 0);
	assert_int_equal(file_append(there, "-theirs"), 0);
	netns_link(node, LINK_UP);
	pthread_join(thread, NULL);
	settle(c, node);
	assert_int_equal(close(fd), 0);
	char found[64] = "";
	file_read(there, found, sizeof(found));
	if (!strstr(found, "-theirs"))
		cluster_fail("ftruncate gave %d, and the file holds \"%s\"", cut, found);
}

struct late_close {
	int fd;
	int after_us;
	int result;
};

/* Runs in a thread, and closes a descriptor after a pause. */
static void *close_late(void *arg)
{
	struct late_close *l = arg;
	const struct timespec pause = {.tv_nsec = l->after_us * 1000};
	nanosleep(&pause, NULL);
	l->result = close(l->fd);
	return NULL;
}

/* The close and the rename race. In either order, the data must stay with the file that it was
 * written to. */
static void rename_over_a_file_being_closed_keeps_the_renamed_content(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	for (int i = 0; i < scaled_count(200); i++) {
		const char *from = path("%s/from%d", c->nodes[0].mount, i),
			   *to = path("%s/to%d", c->nodes[0].mount, i);
		struct late_close late = {.after_us = i * 37 % MAX_PAUSE_US};
		pthread_t thread;
		assert_int_equal(file_write(from, "whole"), 0);
		late.fd = open(to, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		assert_int_equal(write(late.fd, "XX", 2), 2);
		assert_int_equal(pthread_create(&thread, NULL, close_late, &late), 0);
		assert_int_equal(rename(from, to), 0);
		pthread_join(thread, NULL);
		assert_int_equal(late.result, 0);
		assert_true(file_is(to, "whole"));
	}
}

static void a_new_file_follows_a_directory_renamed_during_its_close(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	for (int i = 0; i < scaled_count(100); i++) {
		const char *from = path("%s/from%d", c->nodes[0].mount, i),
			   *to = path("%s/to%d", c->nodes[0].mount, i);
		assert_int_equal(mkdir(from, 0755), 0);
		struct late_close late = {
			.fd = open(path("%s/f", from), O_WRONLY | O_CREAT | O_CLOEXEC, 0644),
			.after_us = i * 37 % MAX_PAUSE_US};
		pthread_t thread;
		assert_int_equal(write(late.fd, "whole", 5), 5);
		assert_int_equal(pthread_create(&thread, NULL, close_late, &late), 0);
		assert_int_equal(rename(from, to), 0);
		pthread_join(thread, NULL);
		assert_int_equal(late.result, 0);
		assert_true(file_is(path("%s/f", to), "whole"));
	}
}

static void a_new_file_that_is_deleted_while_it_is_closed_stays_deleted(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "consistency=serial");
	for (int i = 0; i < scaled_count(400); i++) {
		const char *f = path("%s/f%d", c->nodes[0].mount, i);
		struct late_close late = {.fd = open(f, O_WRONLY | O_CREAT | O_CLOEXEC, 0644),
					  .after_us = i % 100};
		pthread_t thread;
		assert_int_equal(write(late.fd, "XX", 2), 2);
		assert_int_equal(pthread_create(&thread, NULL, close_late, &late), 0);
		assert_int_equal(unlink(f), 0);
		pthread_join(thread, NULL);
		assert_int_equal(late.result, 0);
		assert_int_equal(try_open(f, O_RDONLY), -ENOENT);
	}
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(close_publishes_the_data_of_an_fsync_that_timed_out),
		TEST(the_writers_machine_does_not_show_a_save_that_has_expired),
		TEST(the_idle_timer_retries_a_writeback_after_an_outage),
		TEST(a_truncation_that_timed_out_takes_effect_once),
		TEST(a_write_that_timed_out_takes_effect_once),
		TEST(a_refused_write_fails_the_close_but_releases_the_lock),
		TEST(nothing_is_published_between_a_refused_write_and_the_close),
		TEST(a_save_over_the_quota_leaves_no_empty_file),
		TEST(a_directory_with_a_new_file_in_it_is_not_replaced),
		TEST(a_new_file_takes_the_name_of_a_directory_that_was_removed_elsewhere),
		TEST(a_close_after_ftruncate_publishes_the_empty_file),
		TEST(a_late_release_does_not_delay_later_changes),
		TEST(the_time_of_a_directory_with_a_new_file_does_not_go_back),
		TEST(a_refused_write_does_not_touch_what_others_wrote),
		TEST(data_of_a_timed_out_close_never_arrives_after_the_unlock),
		TEST(a_line_that_timed_out_is_appended_once),
		TEST(a_refused_close_drops_what_was_written_during_a_publication),
		TEST(concurrent_closes_without_a_quorum_share_one_timeout),
		TEST(a_truncation_during_a_writeback_keeps_later_remote_appends),
		TEST(rename_over_a_file_being_closed_keeps_the_renamed_content),
		TEST(a_new_file_follows_a_directory_renamed_during_its_close),
		TEST(a_new_file_that_is_deleted_while_it_is_closed_stays_deleted),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
