/* test_crash.c: with keep_mount=, a crash is a stop. Writers continue without an error, no append
 * doubles, and no old save overwrites a newer one.
 *
 * keep_mount= starts a keeper, which holds the mount and a journal of each file's unpublished
 * changes while no daemon runs. The tests kill and restart one daemon, the "victim" (victim.h),
 * while they have files open on its mount. A breakpoint such as AT_SYNCING stops the daemon at a
 * known point: AT_LOGGING is before a command reaches the Raft log, and AT_SYNCING is after that. A
 * blocked_call makes a system call on another thread, because it waits for the daemon.
 * CALL_FUNCTION passes .flags to .function. */
#include "ext/keep_mount/internal.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

enum { VICTIM, OTHER }; /* the nodes of victim_path() and other_node_path() */

/* Calls wait out a restart, no timer publishes an open file, and elections are quick. */
#define OPTIONS "keep_mount=60s,timeout=60s,writeback_idle=0,election=200ms,heartbeat=20ms"
/* The daemon logs these words when it discards written data. */
#define DROPPED " is dropped, because "
/* A slot holds 8 KiB of a request. The kernel sends this many bytes in one WRITE. */
#define LARGE 100000u

/* Returns a text in which no piece can move unnoticed. */
static const char *text_of(size_t size)
{
	char *bytes = calloc(1, size + 1);

	for (size_t i = 0; i < size; i++)
		bytes[i] = (char)('a' + (i * i / 7 + i / 4093) % 26);
	const char *text = formatted("%s", bytes);
	free(bytes);
	return text;
}

static void assert_content(const char *name, const char *text)
{
	size_t size;
	char *found = file_load(name, &size);

	if (!found || size != strlen(text) || memcmp(found, text, size) != 0)
		fail_msg("%s has %zu bytes \"%.40s\" instead of %zu bytes \"%.40s\"", name,
			 found ? size : 0, found ? found : strerror(errno), strlen(text), text);
	free(found);
}

/* Asserts that the cluster has `text` in the victim's file. The path of a revision shows what the
 * store has, whatever the mount has buffered or cached. */
static void assert_published(const char *name, const char *text)
{
	uint64_t revision = node_status_number(victim.cluster, victim.node, "revision");

	assert_content(victim_path(name), text);
	assert_content(victim_path(path("%s@%d", name, (int)revision)), text);
}

/* Asserts that the victim has dropped no data, and has never had to replace its mount. */
static void assert_no_loss(void)
{
	assert_int_equal(victim_log_count(DROPPED), 0);
	assert_int_equal(victim_log_count("mounting again"), 0);
}

/* Kills the daemon once the call has brought it to the point. Returns the result of the call. */
static int crash_at(const char *point, struct blocked_call call)
{
	breakpoint_set(point);
	struct blocked_call *blocked = blocked_call_start(call);
	breakpoint_await(point);
	victim_kill_and_restart();
	return blocked_call_join(blocked);
}

/* --- Bytes that no command has carried yet --- */

/* Four open files have different pending changes: a rewrite, an edit in place, an append, and a
 * large new file with attributes. A restart must neither publish nor lose any of them. */
static void unpublished_changes_outlive_two_crashes_in_a_row(void **state)
{
	const struct timespec times[2] = {{.tv_sec = 1000}, {.tv_sec = 2000}};
	const char *large = text_of(3000000);
	struct stat before, after;

	(void)state;
	victim_cluster_up(1, OPTIONS);
	assert_int_equal(file_write(victim_path("old"), "the old text") ||
				 file_write(victim_path("edit"), "0123456789") ||
				 file_write(victim_path("log"), "1"),
			 0);
	int old = must_open(victim_path("old"), O_WRONLY | O_TRUNC),
	    edit = must_open(victim_path("edit"), O_WRONLY),
	    log = must_open(victim_path("log"), O_WRONLY | O_APPEND),
	    made = must_open(victim_path("new"), O_WRONLY | O_CREAT | O_EXCL);
	assert_int_equal(write_text(old, "a") || write_text(log, "2") || write_text(made, large),
			 0);
	assert_int_equal(ftruncate(edit, 5) || write_text(edit, "ab"), 0);
	assert_int_equal(fchmod(made, 0640) || fchown(made, 12, 34) || futimens(made, times), 0);
	assert_int_equal(fchmod(old, 0600) || fstat(made, &before), 0);
	uint64_t revision = node_status_number(victim.cluster, VICTIM, "revision");
	victim_kill_and_restart();
	victim_kill_and_restart();
	assert_int_equal(node_status_number(victim.cluster, VICTIM, "revision"), revision);
	assert_content(victim_path("new"), large);
	assert_int_equal(write_text(old, "b") || write_text(log, "3") || write_text(edit, "c"), 0);
	victim_kill_and_restart();
	assert_int_equal(close(old) || close(edit) || close(log) || close(made), 0);
	assert_published("old", "ab");
	assert_published("edit", "abc34");
	assert_published("log", "123");
	assert_published("new", large);
	assert_int_equal(stat(victim_path("new"), &after), 0);
	assert_int_equal(after.st_ino, before.st_ino);
	assert_true(after.st_mode == (S_IFREG | 0640) && after.st_uid == 12 && after.st_gid == 34);
	assert_int_equal(after.st_mtime, 2000);
	assert_int_equal(stat(victim_path("old"), &after), 0);
	assert_int_equal(after.st_mode, S_IFREG | 0600);
	assert_no_loss();
}

/* The daemon is killed just after it receives a WRITE, or just before it replies. Each case runs
 * with a small and a large write, and with one and two crashes. */
static void a_write_interrupted_by_a_crash_is_applied_once(void **state)
{
	const char *points[] = {AT_RECEIVED(FUSE_WRITE), AT_REPLYING(FUSE_WRITE)};
	const char *texts[] = {"small", text_of(LARGE)}, *all = "";

	(void)state;
	victim_cluster_up(1, OPTIONS);
	int log = must_open(victim_path("log"), O_WRONLY | O_CREAT | O_APPEND);
	for (int i = 0; i < 8; i++) {
		const char *point = points[i % 2], *text = texts[i / 2 % 2];
		breakpoint_set(point);
		struct blocked_call *call =
			blocked_call_start((struct blocked_call){CALL_WRITE, log, .text = text});
		breakpoint_await(point);
		victim_kill();
		/* The next daemon dies too, with the same request. */
		if (i >= 4) {
			breakpoint_set(points[1]);
			victim_spawn();
			breakpoint_await(points[1]);
			victim_kill();
		}
		victim_start();
		assert_int_equal(blocked_call_join(call), 0);
		all = formatted("%s%s", all, text);
		/* The kernel splits a write that begins within a page. */
		const char *padding = text_of(4096 - strlen(all) % 4096);
		assert_int_equal(write_text(log, padding), 0);
		all = formatted("%s%s", all, padding);
	}
	assert_int_equal(close(log), 0);
	assert_published("log", all);
	assert_no_loss();
}

/* The kernel counts a page as clean once the daemon has answered its WRITE. The three stores are
 * one that the daemon has received, one that is still dirty in the kernel at the crash, and one
 * after the crash. */
static void mapped_pages_outlive_a_crash(void **state)
{
	(void)state;
	victim_cluster_up(1, OPTIONS);
	char *text = strdupa(text_of(3 * 4096));
	assert_int_equal(file_write(victim_path("f"), text), 0);
	int fd = must_open(victim_path("f"), O_RDWR);
	char *map = mmap(NULL, strlen(text), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	assert_int_equal(madvise(map, strlen(text), MADV_DONTFORK), 0);
	map[1] = text[1] = '1';
	assert_int_equal(sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE_AND_WAIT), 0);
	map[5000] = text[5000] = '2';
	victim_kill_and_restart();
	map[9000] = text[9000] = '3';
	assert_int_equal(munmap(map, strlen(text)) || close(fd), 0);
	assert_published("f", text);
	assert_no_loss();
}

static void unlinked_open_files_keep_their_content_after_a_crash(void **state)
{
	const char *names[] = {"old", "new"};
	char text[8] = "";

	(void)state;
	victim_cluster_up(1, OPTIONS);
	assert_int_equal(file_write(victim_path("old"), "..."), 0);
	for (int i = 0; i < 2; i++) {
		int fd = must_open(victim_path(names[i]), O_RDWR | O_CREAT);
		assert_int_equal(write_text(fd, "a") || unlink(victim_path(names[i])), 0);
		assert_int_equal(write_text(fd, "b"), 0);
		victim_kill_and_restart();
		assert_int_equal(write_text(fd, "c"), 0);
		victim_kill_and_restart();
		/* Drop the kernel's pages, so that the read reaches the daemon. */
		assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
		assert_int_equal(pread(fd, text, sizeof(text) - 1, 0), 3);
		assert_string_equal(text, "abc");
		assert_int_equal(close(fd), 0);
		assert_int_equal(try_open(victim_path(names[i]), O_RDONLY), -ENOENT);
	}
	assert_no_loss();
}

/* --- Commands in flight --- */

/* Tries each of three crash points with a small and a large append. */
static void fsync_interrupted_by_a_crash_makes_exactly_one_revision(void **state)
{
	const char *points[] = {AT_LOGGING, AT_SYNCING, AT_REPLYING(FUSE_FSYNC)};
	const char *texts[] = {"small", text_of(2000000)};

	(void)state;
	victim_cluster_up(1, OPTIONS);
	for (int i = 0; i < 6; i++) {
		const char *name = formatted("%d", i), *text = texts[i / 3];
		int log = must_open(victim_path(name), O_WRONLY | O_CREAT | O_APPEND);
		/* The first writeback creates the file. */
		for (int round = 0; round < 2; round++) {
			uint64_t revision = node_status_number(victim.cluster, VICTIM, "revision");
			assert_int_equal(write_text(log, text), 0);
			assert_int_equal(crash_at(points[i % 3],
						  (struct blocked_call){CALL_FSYNC, .fd = log}),
					 0);
			assert_int_equal(node_status_number(victim.cluster, VICTIM, "revision"),
					 revision + 1);
		}
		assert_int_equal(write_text(log, "end") || close(log), 0);
		assert_published(name, formatted("%s%send", text, text));
	}
	assert_no_loss();
}

/* The daemon dies while a close sends "2", and after another descriptor has appended "3". Each file
 * is named after its breakpoint. */
static void append_during_a_writeback_keeps_its_order_after_a_crash(void **state)
{
	const char *points[] = {AT_LOGGING, AT_SYNCING};

	(void)state;
	victim_cluster_up(1, OPTIONS);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(file_write(victim_path(points[i]), "1"), 0);
		int log = must_open(victim_path(points[i]), O_WRONLY | O_APPEND),
		    other = must_open(victim_path(points[i]), O_WRONLY | O_APPEND);
		assert_int_equal(write_text(log, "2"), 0);
		breakpoint_set(points[i]);
		struct blocked_call *call =
			blocked_call_start((struct blocked_call){CALL_CLOSE, .fd = log});
		breakpoint_await(points[i]);
		assert_int_equal(write_text(other, "3"), 0);
		victim_kill_and_restart();
		assert_int_equal(blocked_call_join(call) || write_text(other, "4") || close(other),
				 0);
		assert_published(points[i], "1234");
	}
	assert_no_loss();
}

/* Makes one of five calls on the file whose name is the number `way`. Returns 0 or a negative
 * errno. */
static int change_file(int way)
{
	const char *name = victim_path(formatted("%d", way)), *other = path("%s.other", name);

	switch (way % 5) {
	case 0:
		return negative_errno(chmod(name, 0600));
	case 1:
		return negative_errno(chown(name, 12, 34));
	case 2:
		return negative_errno(truncate(name, 0));
	case 3:
		return negative_errno(link(name, other));
	default:
		return negative_errno(rename(name, other));
	}
}

/* The daemon crashes in chmod, chown, truncate, link or rename (way % 5). The next daemon must not
 * take the call for another machine's change. A descriptor from before the crash would then miss
 * later writes. */
static void descriptors_share_one_inode_after_a_crash_in_a_metadata_call(void **state)
{
	char text[8];

	(void)state;
	victim_cluster_up(1, OPTIONS);
	for (int way = 0; way < 10; way++) {
		const char *name = victim_path(formatted("%d", way));
		assert_int_equal(file_write(name, "1"), 0);
		int early = must_open(name, way < 5 ? O_RDWR : O_RDONLY);
		const struct blocked_call call = {CALL_FUNCTION, .flags = way,
						  .function = change_file};
		/* A writer's own truncate(2) joins its save, and sends no command. */
		const char *point = way == 2 ? AT_REPLYING(FUSE_SETATTR) : AT_SYNCING;
		assert_int_equal(crash_at(point, call), 0);
		int late = must_open(way % 5 < 3 ? name : path("%s.other", name), O_WRONLY);
		assert_int_equal(write_text(late, "23"), 0);
		if (pread(early, text, sizeof(text), 0) != 2)
			fail_msg("way %d: the earlier descriptor misses a write", way);
		assert_int_equal(close(early) || close(late), 0);
	}
}

static int remove_scratch(int unused)
{
	(void)unused;
	return negative_errno(unlink(victim_path("scratch")));
}

/* One call of a program that saves files in several ways. None of them may fail. */
static int program_step(int step)
{
	static int fd;

	switch (step) {
	case 0:
		return negative_errno(
			fd = open(victim_path("tmp"), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
	case 1:
		return write_text(fd, "abcdef");
	case 2:
		return negative_errno(ftruncate(fd, 3));
	case 3:
		return negative_errno(fallocate(fd, 0, 0, 4));
	case 4:
		return negative_errno(fchmod(fd, 0600));
	case 5:
		return negative_errno(rename(victim_path("tmp"), victim_path("app")));
	case 6:
		return negative_errno(pwrite(fd, "d", 1, 3));
	case 7:
		return negative_errno(link(victim_path("app"), victim_path("link")));
	case 8:
		close(fd);
		return negative_errno(
			fd = open(victim_path("old"), O_WRONLY | O_TRUNC | O_CLOEXEC));
	case 9:
		return write_text(fd, "new") ? -errno : negative_errno(close(fd));
	case 10:
		fd = open(victim_path("scratch"), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
		return write_text(fd, "x") || remove_scratch(0) ? -errno
								: negative_errno(close(fd));
	default:
		return negative_errno(truncate(victim_path("old"), 2));
	}
}

/* Step i of program_step() sends the request opcodes[i]. Together, the steps save "abcd" as app,
 * link it, and cut old to "ne". */
static void no_call_fails_if_the_daemon_crashes_just_before_its_reply(void **state)
{
	const int opcodes[] = {FUSE_CREATE,  FUSE_WRITE,  FUSE_SETATTR, FUSE_FALLOCATE,
			       FUSE_SETATTR, FUSE_RENAME, FUSE_WRITE,   FUSE_LINK,
			       FUSE_OPEN,    FUSE_FLUSH,  FUSE_UNLINK,  FUSE_SETATTR};
	struct stat st;

	(void)state;
	victim_cluster_up(1, OPTIONS);
	assert_int_equal(file_write(victim_path("old"), "the old text"), 0);
	for (int i = 0; i < (int)(sizeof(opcodes) / sizeof(*opcodes)); i++) {
		const struct blocked_call call = {CALL_FUNCTION, .flags = i,
						  .function = program_step};
		int error = crash_at(AT_REPLYING(opcodes[i]), call);
		if (error)
			fail_msg("step %d: %s", i, strerror(-error));
	}
	assert_published("app", "abcd");
	assert_published("old", "ne");
	assert_int_equal(stat(victim_path("link"), &st), 0);
	assert_true(st.st_mode == (S_IFREG | 0600) && st.st_nlink == 2);
	/* This daemon dies before the cluster has released the name. */
	int fd = must_open(victim_path("scratch"), O_WRONLY | O_CREAT | O_EXCL);
	assert_int_equal(crash_at(AT_LOGGING,
				  (struct blocked_call){CALL_FUNCTION, .function = remove_scratch}),
			 0);
	assert_int_equal(close(fd) || file_put(victim_path("scratch"), O_EXCL, "", 0), 0);
	assert_no_loss();
}

static struct logger {
	pthread_t thread;
	atomic_bool ends;
	atomic_int lines, error;
	int seen;
} logger;

/* Appends numbered lines of 8 bytes to the descriptor, and syncs after every 16th. */
static void *logger_run(void *fd)
{
	char line[16];

	while (!logger.ends && !logger.error) {
		snprintf(line, sizeof(line), "%07d\n", logger.lines);
		logger.error = write_text(*(int *)fd, line);
		if (!logger.error && ++logger.lines % 16 == 0)
			logger.error = negative_errno(fsync(*(int *)fd));
	}
	return NULL;
}

static bool logger_has_progressed(void *ctx)
{
	(void)ctx;
	return logger.error || logger.lines > logger.seen + 40;
}

/* These kills come at any moment, also while a journal is being written. */
static void repeated_crashes_neither_lose_nor_duplicate_appended_lines(void **state)
{
	size_t size;

	(void)state;
	victim_cluster_up(1, OPTIONS ",writeback_idle=5ms");
	int fd = must_open(victim_path("log"), O_WRONLY | O_CREAT | O_APPEND);
	assert_int_equal(pthread_create(&logger.thread, NULL, logger_run, &fd), 0);
	for (int i = 0; i < scaled_count(20) && !logger.error; i++) {
		logger.seen = logger.lines;
		assert_true(wait_until(logger_has_progressed, NULL, CLUSTER_WAIT_MS));
		victim_kill_and_restart();
	}
	logger.ends = true;
	pthread_join(logger.thread, NULL);
	assert_int_equal(logger.error | close(fd), 0);
	char *log = file_load(victim_path("log"), &size);
	assert_int_equal(size, logger.lines * 8);
	for (int i = 0; i < logger.lines; i++)
		assert_int_equal(strtol(log + i * 8, NULL, 10), i);
	assert_published("log", log);
	free(log);
	assert_no_loss();
}

/* --- Held saves and other machines --- */

/* Saves as `echo TEXT > NAME` does, up to the last close. The cluster holds the text then. */
static int begin_held_save(const char *name, const char *text)
{
	int fd = must_open(victim_path(name), O_WRONLY | O_CREAT | O_TRUNC);

	assert_int_equal(close(dup(fd)), 0);
	assert_int_equal(write_text(fd, text), 0);
	assert_int_equal(close(dup(fd)), 0);
	return fd;
}

/* In a held save, the cluster has stored the first part but does not show it before the last close.
 * Tries an existing file and a new one. */
static void a_held_save_can_be_continued_after_a_crash(void **state)
{
	const char *names[] = {"old", "new"};

	(void)state;
	victim_cluster_up(1, OPTIONS);
	assert_int_equal(file_write(victim_path("old"), "the old text"), 0);
	for (int i = 0; i < 2; i++) {
		int fd = begin_held_save(names[i], "a");
		assert_int_equal(write_text(fd, "b"), 0);
		victim_kill_and_restart();
		assert_content(victim_path(names[i]), "ab");
		assert_int_equal(write_text(fd, "c"), 0);
		/* The cluster gets the next part, and the daemon does not learn that. */
		assert_int_equal(
			crash_at(AT_SYNCING, (struct blocked_call){CALL_CLOSE, .fd = dup(fd)}), 0);
		assert_int_equal(write_text(fd, "d") || close(fd), 0);
		assert_published(names[i], "abcd");
	}
	assert_no_loss();
}

enum { BY_FTRUNCATE, BY_TRUNCATE, BY_FCHMOD, BY_FCHOWN, BY_FUTIMENS };

static int changed_fd;

/* Gives the open file an attribute that its held save has too. */
static int restore_attribute(int way)
{
	const struct timespec times[2] = {{.tv_sec = 1000}, {.tv_sec = 1000}};

	switch (way) {
	case BY_FTRUNCATE:
		return negative_errno(ftruncate(changed_fd, 1));
	case BY_TRUNCATE:
		return negative_errno(truncate(path("/proc/self/fd/%d", changed_fd), 1));
	case BY_FCHMOD:
		return negative_errno(fchmod(changed_fd, 0640));
	case BY_FCHOWN:
		return negative_errno(fchown(changed_fd, 12, 34));
	case BY_FUTIMENS:
		return negative_errno(futimens(changed_fd, times));
	default:
		return negative_errno(futimens(changed_fd, NULL));
	}
}

/* The request that reads the metrics counts too. */
static bool two_calls_wait(void *ctx)
{
	const char *name = "\ntallyfs_fuse_requests_in_flight ";
	char *text = file_load(victim_path("@metrics"), &(size_t){0});
	const char *line = text ? strstr(text, name) : NULL;
	bool both = line && strtol(line + strlen(name), NULL, 10) >= 3;

	(void)ctx;
	free(text);
	return both;
}

/* Kills the daemon while the call waits for a close, which has come to the point. */
static int crash_behind_close(const char *point, int way)
{
	breakpoint_set(point);
	struct blocked_call *closing =
		blocked_call_start((struct blocked_call){CALL_CLOSE, .fd = dup(changed_fd)});
	breakpoint_await(point);
	struct blocked_call *call = blocked_call_start(
		(struct blocked_call){CALL_FUNCTION, .flags = way, .function = restore_attribute});
	assert_true(wait_until(two_calls_wait, NULL, CLUSTER_WAIT_MS));
	victim_kill_and_restart();
	return blocked_call_join(closing) | blocked_call_join(call);
}

/* Each way sets the size, mode, owner or mtime back to the value in the held save. The cluster
 * publishes the held save after the crash, so it looks like the effect of the call. The next daemon
 * must still apply the call. */
static void setattr_in_flight_at_a_crash_is_applied_after_a_held_save(void **state)
{
	const struct timespec times[2] = {{.tv_sec = 2000}, {.tv_sec = 2000}};
	struct stat st;

	(void)state;
	victim_cluster_up(1, OPTIONS);
	for (int way = 0; way < 6; way++) {
		const char *name = formatted("%d", way);
		int fd = changed_fd = begin_held_save(name, "");
		assert_int_equal(restore_attribute(BY_FCHMOD) || restore_attribute(BY_FCHOWN), 0);
		assert_int_equal(write_text(fd, "a") || close(dup(fd)), 0);
		assert_int_equal(restore_attribute(BY_FUTIMENS), 0);
		/* In the last way, nothing is pending behind the held save. */
		if (way < 5) {
			assert_int_equal(close(dup(fd)), 0);
			if (way == BY_FCHMOD || way == BY_FCHOWN) /* These publish the save. */
				assert_int_equal(fchmod(fd, 0600) || fchown(fd, 56, 78), 0);
			assert_int_equal(write_text(fd, "draft") || futimens(fd, times), 0);
		}
		assert_int_equal(crash_behind_close(way < 5 ? AT_LOGGING : AT_SYNCING, way), 0);
		assert_int_equal(close(fd), 0);
		cluster_settle(victim.cluster);
		assert_int_equal(stat(victim_path(name), &st), 0);
		const bool done[] = {
			st.st_size == 1, st.st_size == 1,     (st.st_mode & 0777) == 0640,
			st.st_uid == 12, st.st_mtime == 1000, st.st_mtime > 2000};
		if (!done[way])
			fail_msg("way %d: the call has had no effect", way);
	}
	assert_no_loss();
}

/* RELEASE is the request that publishes a held save. The daemon dies after it has read that
 * request. */
static void a_closed_file_is_published_despite_a_crash_in_release(void **state)
{
	(void)state;
	victim_cluster_up(1, OPTIONS);
	int fd = begin_held_save("f", "whole");
	assert_int_equal(
		crash_at(AT_RECEIVED(FUSE_RELEASE), (struct blocked_call){CALL_CLOSE, .fd = fd}),
		0);
	assert_published("f", "whole");
	assert_no_loss();
}

static bool contains_mine(void *name)
{
	return file_is(name, "mine");
}

/* The victim dies with four saves that the cluster already has. The other node then rewrites three
 * of the files and deletes the fourth. The restarted victim must send none of them again. */
static void crash_recovery_does_not_overwrite_a_later_remote_save(void **state)
{
	const char *names[] = {"held", "held-new", "committed", "removed"};
	int fds[4];

	(void)state;
	skip_unless_preload_works();
	victim_cluster_up(3, OPTIONS);
	assert_int_equal(file_write(victim_path("held"), "old"), 0);
	fds[0] = begin_held_save(names[0], "mine");
	fds[1] = begin_held_save(names[1], "mine");
	fds[2] = must_open(victim_path(names[2]), O_WRONLY | O_CREAT);
	fds[3] = begin_held_save(names[3], "mine");
	assert_int_equal(write_text(fds[2], "mine"), 0);
	cluster_settle(victim.cluster);
	/* The others commit the command, and the victim neither logs nor applies it. */
	breakpoint_set(AT_LOGGING);
	breakpoint_set(AT_APPLYING);
	struct blocked_call *call =
		blocked_call_start((struct blocked_call){CALL_FSYNC, .fd = fds[2]});
	breakpoint_await(AT_LOGGING);
	assert_true(wait_until(contains_mine, (void *)other_node_path(names[2]), CLUSTER_WAIT_MS));
	victim_kill();
	for (int i = 0; i < 4; i++) {
		assert_true(wait_until(contains_mine, (void *)other_node_path(names[i]),
				       CLUSTER_WAIT_MS));
		assert_int_equal(file_write(other_node_path(names[i]), "the later save"), 0);
	}
	assert_int_equal(unlink(other_node_path("removed")), 0);
	victim_start();
	assert_int_equal(blocked_call_join(call), 0);
	assert_int_equal(close(fds[0]) || close(fds[1]) || close(fds[2]) || close(fds[3]), 0);
	for (int i = 0; i < 3; i++) {
		assert_content(victim_path(names[i]), "the later save");
		assert_content(other_node_path(names[i]), "the later save");
	}
	assert_int_equal(try_open(victim_path("removed"), O_RDONLY), -ENOENT);
	assert_no_loss();
}

/* The save that is closed last wins, as after a stop. Its rest is written before the crash, after
 * it, or after a second one. The other machine saves while no daemon runs, or afterwards. */
static void a_save_resumed_after_a_crash_is_not_mixed_with_a_remote_save(void **state)
{
	const char *names[] = {"before", "before-new", "after", "after-new",
			       "make",   "twice",      "late"};
	int fds[7];

	(void)state;
	victim_cluster_up(3, OPTIONS);
	assert_int_equal(file_write(victim_path("before"), "old"), 0);
	assert_int_equal(file_write(victim_path("after"), "old"), 0);
	for (int i = 0; i < 7; i++)
		fds[i] = begin_held_save(names[i], "mine");
	assert_int_equal(write_text(fds[0], " too") || write_text(fds[1], " too"), 0);
	/* make(1) turns this flag on for its output. */
	assert_int_equal(fcntl(fds[4], F_SETFL, O_APPEND), 0);
	victim_kill();
	for (int i = 0; i < 7; i++)
		assert_true(wait_until(contains_mine, (void *)other_node_path(names[i]),
				       CLUSTER_WAIT_MS));
	for (int i = 0; i < 6; i++)
		assert_int_equal(file_write(other_node_path(names[i]), "the other save"), 0);
	victim_start();
	assert_int_equal(file_write(other_node_path("late"), "the other save"), 0);
	for (int i = 0; i < 7; i++) {
		if (i == 5)
			victim_kill_and_restart();
		if (i >= 2)
			assert_int_equal(write_text(fds[i], " too"), 0);
		assert_int_equal(close(fds[i]), 0);
		assert_content(other_node_path(names[i]), "mine too");
		assert_published(names[i], "mine too");
	}
	assert_no_loss();
}

/* fsync(2) ends the save, so a later write changes only its own bytes. The "!" lands at offset 4 of
 * the other node's "theirs". */
static void a_save_that_is_synced_after_a_crash_is_not_sent_again(void **state)
{
	const char *names[] = {"nothing-pending", "rest-pending"};
	int fds[2];

	(void)state;
	victim_cluster_up(2, OPTIONS);
	fds[0] = begin_held_save(names[0], "mine");
	fds[1] = begin_held_save(names[1], "mi");
	victim_kill_and_restart();
	assert_int_equal(write_text(fds[1], "ne"), 0);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(fsync(fds[i]) || file_write(other_node_path(names[i]), "theirs"),
				 0);
		assert_int_equal(write_text(fds[i], "!") || close(fds[i]), 0);
		assert_content(other_node_path(names[i]), "thei!s");
	}
	assert_no_loss();
}

static bool ends_with_2(void *name)
{
	char text[16];
	ssize_t size = file_read(name, text, sizeof(text));

	return size > 0 && text[size - 1] == '2';
}

/* The other members commit the append of "2", and the victim dies before it learns that. */
static struct blocked_call *die_with_committed_append(int log)
{
	breakpoint_set(AT_LOGGING);
	breakpoint_set(AT_APPLYING);
	struct blocked_call *call =
		blocked_call_start((struct blocked_call){CALL_FSYNC, .fd = log});
	breakpoint_await(AT_LOGGING);
	assert_true(wait_until(ends_with_2, (void *)other_node_path("log"), CLUSTER_WAIT_MS));
	victim_kill();
	return call;
}

/* The victim appends digits, and the other node appends letters. */
static void crash_recovery_does_not_repeat_a_committed_append(void **state)
{
	(void)state;
	victim_cluster_up(3, OPTIONS);
	assert_int_equal(file_write(victim_path("log"), "1"), 0);
	int log = must_open(victim_path("log"), O_WRONLY | O_APPEND);
	/* The file gets later times than those of the victim's command. */
	assert_int_equal(write_text(log, "2") || file_append(other_node_path("log"), "a"), 0);
	cluster_settle(victim.cluster);
	struct blocked_call *call = die_with_committed_append(log);
	assert_int_equal(file_append(other_node_path("log"), "b"), 0);
	victim_start();
	assert_int_equal(blocked_call_join(call) || write_text(log, "3") || fsync(log), 0);
	assert_content(other_node_path("log"), "1a2b3");
	assert_no_loss();

	/* After a compaction, the outcome is unknown. That is a loss, but the writer continues. */
	assert_int_equal(write_text(log, "2"), 0);
	call = die_with_committed_append(log);
	assert_int_equal(file_append(other_node_path("log"), "c"), 0);
	victim_ctl(OTHER, formatted("compact %d",
				    (int)node_status_number(victim.cluster, OTHER, "revision")));
	victim_start();
	assert_int_equal(blocked_call_join(call), -EIO);
	assert_int_equal(victim_log_count(DROPPED), 1);
	assert_int_equal(write_text(log, "4"), 0);
	assert_int_equal(negative_errno(close(log)), -EIO);
	assert_content(other_node_path("log"), "1a2b32c4");
}

/* Makes one more revision on the other node, and deletes all history before it. */
static void compact_on_other(void)
{
	assert_int_equal(file_write(other_node_path("newest"), "x"), 0);
	victim_ctl(OTHER, formatted("compact %d",
				    (int)node_status_number(victim.cluster, OTHER, "revision")));
}

static bool other_has_half(void *ctx)
{
	(void)ctx;
	return file_is(other_node_path("half"), "one");
}

/* The victim dies with "one" held and "two" only in its journal. The cluster publishes the first
 * part, which the next daemon can't recognize after a chmod and a compaction. So the rest is
 * dropped, and the incomplete file must not be renamed into place. */
static void a_partly_recovered_new_file_fails_close_and_rename(void **state)
{
	(void)state;
	victim_cluster_up(3, OPTIONS);
	int fd = must_open(victim_path("half"), O_WRONLY | O_CREAT | O_TRUNC);
	assert_int_equal(close(dup(fd)) || write_text(fd, "one") || close(dup(fd)), 0);
	assert_int_equal(write_text(fd, "two"), 0);
	victim_kill();
	assert_true(wait_until(other_has_half, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(chmod(other_node_path("half"), 0600), 0);
	compact_on_other();
	victim_start();
	assert_int_equal(negative_errno(close(fd)), -EIO);
	assert_int_equal(negative_errno(rename(victim_path("half"), victim_path("app"))), -EIO);
	assert_content(other_node_path("half"), "one");
}

/* The rest of the save can't be sent with its first part, which compaction has removed. */
static void a_resumed_save_fails_if_its_first_part_was_compacted(void **state)
{
	(void)state;
	victim_cluster_up(3, OPTIONS);
	int fd = begin_held_save("f", "mine");
	victim_kill();
	assert_true(wait_until(contains_mine, (void *)other_node_path("f"), CLUSTER_WAIT_MS));
	victim_start();
	assert_int_equal(file_write(other_node_path("f"), "the other save"), 0);
	compact_on_other();
	cluster_settle(victim.cluster);
	assert_true(node_status_number(victim.cluster, VICTIM, "compact_revision") > 0);
	victim_restart("");
	assert_int_equal(write_text(fd, " too"), 0);
	assert_int_equal(negative_errno(close(fd)), -EIO);
	assert_content(other_node_path("f"), "the other save");
	assert_content(victim_path("f"), "the other save");
	assert_int_equal(victim_log_count(DROPPED), 1);
}

/* The other node empties a log that is open on the victim, and compacts. Appends do not depend on
 * the old content, so they must survive both a stop and a crash. */
static void appends_survive_a_crash_after_the_open_version_is_compacted(void **state)
{
	(void)state;
	victim_cluster_up(3, OPTIONS);
	int log = must_open(victim_path("log"), O_WRONLY | O_CREAT | O_APPEND);
	assert_int_equal(write_text(log, "old") || fsync(log), 0);
	assert_int_equal(truncate(other_node_path("log"), 0), 0);
	compact_on_other();
	cluster_settle(victim.cluster);
	assert_true(node_status_number(victim.cluster, VICTIM, "compact_revision") > 0);
	assert_int_equal(write_text(log, "1"), 0);
	victim_restart("");
	victim_kill_and_restart();
	assert_int_equal(write_text(log, "2"), 0);
	assert_int_equal(close(log), 0);
	assert_content(other_node_path("log"), "12");
	assert_no_loss();
}

/* The other node renames a file onto the name of the victim's unpublished file. That file can't be
 * saved any more, but its descriptor must still read what it wrote. */
static void a_new_file_replaced_remotely_stays_readable_after_a_crash(void **state)
{
	char text[8] = "";

	(void)state;
	victim_cluster_up(2, OPTIONS);
	int fd = must_open(victim_path("f"), O_RDWR | O_CREAT | O_EXCL);
	assert_int_equal(write_text(fd, "mine") || file_write(other_node_path("g"), "theirs"), 0);
	assert_int_equal(rename(other_node_path("g"), other_node_path("f")), 0);
	assert_int_equal(negative_errno(fsync(fd)), -EEXIST);
	victim_kill_and_restart();
	assert_int_equal(pread(fd, text, sizeof(text) - 1, 0), 4);
	assert_string_equal(text, "mine");
	close(fd);
}

/* Crashes the victim at four points of an open with O_EXCL, and once more afterwards. Until the
 * close, the other node must neither see each file nor be able to take its name. */
static void assert_reserved_names_to_last(void)
{
	const char *points[] = {AT_RECEIVED(FUSE_CREATE), AT_LOGGING, AT_SYNCING,
				AT_REPLYING(FUSE_CREATE)};
	int fds[4];

	for (int i = 0; i < 4; i++) {
		fds[i] = crash_at(points[i],
				  (struct blocked_call){CALL_OPEN, .text = victim_path(points[i]),
							.flags = O_WRONLY | O_CREAT | O_EXCL});
		assert_in_range(fds[i], 0, INT_MAX);
		assert_int_equal(write_text(fds[i], "a"), 0);
	}
	victim_kill_and_restart();
	for (int i = 0; i < 4; i++) {
		assert_int_equal(try_open(other_node_path(points[i]), O_RDONLY), -ENOENT);
		assert_int_equal(file_put(other_node_path(points[i]), O_EXCL, "", 0), -EEXIST);
		assert_int_equal(write_text(fds[i], "b") || close(fds[i]), 0);
		assert_content(other_node_path(points[i]), "ab");
	}
	assert_no_loss();
}

/* The daemon crashes at four points of an open with O_EXCL. The open must succeed, and the other
 * node must get EEXIST for that name. */
static void reserved_names_outlive_a_crash(void **state)
{
	(void)state;
	victim_cluster_up(2, OPTIONS);
	assert_reserved_names_to_last();
}

/* --- What a crash can still cost --- */

/* Changes one byte of the journal that has this text. */
static void damage_journal(const char *text)
{
	static char block[SHARED_BLOCK_BYTES];
	struct keeper_message held;
	int found = 0;

	assert_true(keeper_ask(victim.cluster->nodes[0].data, &held));
	const int fd = held.memory_fd;
	for (off_t at = offsetof(struct handover, state); (at = lseek(fd, at, SEEK_DATA)) >= 0;) {
		ssize_t size = pread(fd, block, sizeof(block), at);
		const char *hit = memmem(block, (size_t)size, text, strlen(text));
		found += hit && pwrite(fd, "?", 1, at + (hit - block)) == 1;
		at += size;
	}
	keeper_message_close(&held);
	assert_true(found > 0);
}

/* `torn` has replaced "old" in the file of that name, and has lost its bytes. */
static void assert_loss_by_crash(int torn)
{
	char byte;

	assert_int_equal(write_text(torn, "rest"), -EIO);
	assert_int_equal(posix_fadvise(torn, 0, 0, POSIX_FADV_DONTNEED), 0);
	assert_int_equal(negative_errno(pread(torn, &byte, 1, 5)), -EIO);
	assert_int_equal(negative_errno(close(torn)), -EIO);
	assert_published("torn", "old");
	assert_int_equal(negative_errno(rename(victim_path("torn"), victim_path("app"))), -EIO);
	assert_int_equal(victim_log_count(DROPPED "it can't be recovered"), 1);
	assert_int_equal(victim_log_count("of 0 bytes"), 0);
	assert_int_equal(victim_log_count("mounting again"), 0);
}

/* The test corrupts the journal of "torn" in the keeper's memory while no daemon runs. */
static void a_damaged_journal_loses_only_its_own_file(void **state)
{
	(void)state;
	victim_cluster_up(1, OPTIONS);
	assert_int_equal(file_write(victim_path("torn"), "old"), 0);
	int torn = must_open(victim_path("torn"), O_RDWR | O_TRUNC),
	    whole = must_open(victim_path("whole"), O_WRONLY | O_CREAT);
	assert_int_equal(write_text(torn, "to be damaged") || write_text(whole, "a"), 0);
	victim_kill();
	damage_journal("to be damaged");
	victim_start();
	victim_kill_and_restart();
	assert_int_equal(write_text(whole, "b") || close(whole), 0);
	assert_published("whole", "ab");
	assert_loss_by_crash(torn);
}

/* The first daemon is that of release 0.9.0. The daemons after it are today's. */
static void a_crash_of_the_previous_release_loses_nothing(void **state)
{
	(void)state;
	victim_up_previous(1, OPTIONS);
	assert_int_equal(file_write(victim_path("torn"), "old"), 0);
	int torn = must_open(victim_path("torn"), O_RDWR | O_TRUNC),
	    log = must_open(victim_path("log"), O_WRONLY | O_CREAT | O_APPEND);
	assert_int_equal(write_text(torn, "the new text") || write_text(log, "1") || fsync(log), 0);
	victim_kill_and_restart();
	assert_int_equal(write_text(torn, " goes on") || close(torn), 0);
	assert_published("torn", "the new text goes on");
	/* The keeper is still the old one. */
	assert_int_equal(write_text(log, "2"), 0);
	victim_kill_and_restart();
	assert_int_equal(write_text(log, "3") || close(log), 0);
	assert_published("log", "123");
}

/* Release 0.9.0 stops cleanly with "a" unpublished. Today's daemon takes over, and then crashes. */
static void bytes_from_a_stop_of_the_previous_release_outlast_a_crash(void **state)
{
	(void)state;
	victim_up_previous(1, OPTIONS);
	int fd = must_open(victim_path("f"), O_WRONLY | O_CREAT | O_EXCL);
	assert_int_equal(write_text(fd, "a"), 0);
	victim_restart("");
	victim_kill_and_restart();
	assert_int_equal(write_text(fd, "b") || close(fd), 0);
	assert_published("f", "ab");
	assert_no_loss();
}

/* Only the victim is upgraded. After it crashes in an open with O_EXCL, the older node must get
 * EEXIST for that name. */
static void a_member_of_the_previous_release_knows_the_reserved_names(void **state)
{
	(void)state;
	victim_up_previous(2, OPTIONS);
	assert_int_equal(mkdir(victim_path("d"), 0755), 0);
	victim_restart("");
	assert_reserved_names_to_last();
}

/* --- Inodes that the kernel has forgotten --- */

static int held_dir;

/* Opens and closes "f" in held_dir, and writes "saved" if the flags allow. Returns 0 or a negative
 * errno. */
static int open_in_held_dir(int flags)
{
	int fd = openat(held_dir, "f", flags | O_CLOEXEC, 0644);

	if (fd < 0)
		return -errno;
	int error = flags & O_WRONLY ? write_text(fd, "saved") : 0;
	return negative_errno(close(fd)) | error;
}

static const struct blocked_call reading = {CALL_FUNCTION, .function = open_in_held_dir},
				 saving = {CALL_FUNCTION, .function = open_in_held_dir,
					   .flags = O_WRONLY | O_CREAT | O_TRUNC};

/* A LOOKUP that runs twice counts twice. So the daemon keeps the inode of "d/f" after its FORGET,
 * as it does for a moment whenever a request overtakes a FORGET. */
static void hold_dir_and_count_a_lookup_twice(void)
{
	victim_cluster_up(2, OPTIONS);
	assert_int_equal(mkdir(other_node_path("d"), 0755) || mkdir(other_node_path("e"), 0755), 0);
	assert_int_equal(file_write(other_node_path("d/f"), "old"), 0);
	held_dir = must_open(victim_path("d"), O_RDONLY);
	assert_int_equal(crash_at(AT_REPLYING(FUSE_LOOKUP), reading), 0);
}

static void exchange_held_dir(void)
{
	assert_int_equal(renameat2(AT_FDCWD, other_node_path("d"), AT_FDCWD, other_node_path("e"),
				   RENAME_EXCHANGE),
			 0);
}

static bool held_dir_has_left(void *ctx)
{
	struct stat held, named;

	(void)ctx;
	return fstat(held_dir, &held) == 0 && stat(victim_path("d"), &named) == 0 &&
	       held.st_ino != named.st_ino;
}

/* The victim has the directory d open, and the other node exchanges it with e. A save of "f"
 * through that descriptor must land in e/f. */
static void an_open_in_a_moved_directory_outlives_the_dentry_of_its_file(void **state)
{
	(void)state;
	hold_dir_and_count_a_lookup_twice();
	exchange_held_dir();
	/* A use of the old path makes the kernel drop the dentries below the directory. */
	assert_true(wait_until(held_dir_has_left, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(blocked_call_join(blocked_call_start(saving)), 0);
	assert_int_equal(close(held_dir), 0);
	assert_content(other_node_path("e/f"), "saved");
}

/* The victim saves "f" through a descriptor of d, which is exchanged with e in mid-call. The first
 * LOOKUP finds a new version, so the kernel drops its dentry and sends another. */
static void a_directory_may_move_between_the_two_lookups_of_an_open(void **state)
{
	(void)state;
	hold_dir_and_count_a_lookup_twice();
	assert_int_equal(file_write(other_node_path("d/f"), "newer"), 0);
	breakpoint_set(AT_REPLYING(FUSE_LOOKUP));
	struct blocked_call *call = blocked_call_start(saving);
	breakpoint_await(AT_REPLYING(FUSE_LOOKUP));
	exchange_held_dir();
	breakpoint_clear(AT_REPLYING(FUSE_LOOKUP));
	assert_int_equal(blocked_call_join(call), 0);
	assert_int_equal(close(held_dir), 0);
	assert_content(other_node_path("e/f"), "saved");
}

/* --- Memory and waits --- */

/* Returns the memory that the victim's keeper has allocated for journals and requests. */
static int64_t keeper_bytes(void)
{
	struct keeper_message held;
	struct stat st;

	assert_true(keeper_ask(victim.cluster->nodes[0].data, &held));
	assert_int_equal(fstat(held.memory_fd, &st), 0);
	keeper_message_close(&held);
	return st.st_blocks * 512;
}

static bool keeper_is_below(void *limit)
{
	return keeper_bytes() < *(int64_t *)limit;
}

/* The keeper holds a journal of each unpublished file. The four ways close a file of 4 MiB: after
 * six rewrites, after a crash, after an unlink, and after both of the last two. */
static void keeper_memory_is_freed_when_files_are_closed(void **state)
{
	const char *text = text_of(4 << 20);

	(void)state;
	victim_cluster_up(1, OPTIONS);
	/* Each of the four workers keeps a slot once it has run, and the inodes have records. */
	const int64_t idle = keeper_bytes() + 4 * HANDOVER_SLOT_BYTES + 4 * getpagesize();
	for (int i = 0; i < 300; i++)
		assert_int_equal(file_write(victim_path("small"), "text"), 0);
	assert_true(wait_until(keeper_is_below, (void *)&idle, CLUSTER_WAIT_MS));
	for (int way = 0; way < 4; way++) {
		int fd = must_open(victim_path(formatted("%d", way)), O_WRONLY | O_CREAT);
		for (int i = 0; i < (way ? 1 : 6); i++)
			assert_int_equal(pwrite(fd, text, 4 << 20, 0), 4 << 20);
		/* A journal is rewritten when it has twice the size of its file. */
		assert_in_range(keeper_bytes(), idle + (2 << 20), idle + (10 << 20));
		if (way % 2)
			victim_kill_and_restart();
		if (way >= 2)
			assert_int_equal(unlink(victim_path(formatted("%d", way))), 0);
		assert_int_equal(close(fd), 0);
		assert_true(wait_until(keeper_is_below, (void *)&idle, CLUSTER_WAIT_MS));
	}
}

/* Each refusal changes the state of the file, and so adds a record to its journal. */
static void refused_writes_do_not_fill_the_keepers_memory(void **state)
{
	(void)state;
	victim_cluster_up(1, OPTIONS ",max_file=1M");
	int fd = must_open(victim_path("f"), O_WRONLY | O_CREAT);
	assert_int_equal(write_text(fd, "a"), 0);
	const int64_t before = keeper_bytes();
	for (int i = 0; i < 10000; i++)
		assert_int_equal(negative_errno(pwrite(fd, "x", 1, 4 << 20)), -EFBIG);
	/* The table of records grows too, until it is compacted. */
	assert_in_range(keeper_bytes() - before, 0, 3 << 20);
	victim_kill_and_restart();
	/* The file is incomplete, so a read-only open would be refused. */
	int reader = must_open(victim_path("f"), O_RDWR);
	char found[4] = "";
	assert_int_equal(read(reader, found, sizeof(found)), 1);
	assert_string_equal(found, "a");
	assert_int_equal(negative_errno(close(fd)), -EFBIG);
	close(reader);
}

static bool keeper_is_above(void *limit)
{
	return keeper_bytes() > *(int64_t *)limit;
}

static int save_numbered(int number)
{
	char name[8];

	snprintf(name, sizeof(name), "%d", number);
	int fd = openat(held_dir, name, O_WRONLY | O_TRUNC | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	int error = write_text(fd, "x");
	return negative_errno(close(fd)) | error;
}

/* Each blocked call occupies a slot in the keeper's memory. A stalled disk blocks 64 saves. */
static void keeper_memory_is_freed_when_blocked_calls_finish(void **state)
{
	struct blocked_call *calls[64];

	(void)state;
	victim_cluster_up(1, OPTIONS);
	/* Each inode may have 1.6 KiB of records. */
	const int64_t idle = keeper_bytes() + 4 * HANDOVER_SLOT_BYTES + 64 * 1600 + getpagesize();
	for (int i = 0; i < 64; i++)
		assert_int_equal(file_write(victim_path(formatted("%d", i)), ""), 0);
	held_dir = must_open(victim_path(""), O_RDONLY);
	for (int round = 0; round < 2; round++) {
		breakpoint_set(AT_SYNCING);
		for (int i = 0; i < 64; i++)
			calls[i] = blocked_call_start((struct blocked_call){
				CALL_FUNCTION, .function = save_numbered, .flags = i});
		assert_true(wait_until(keeper_is_above, &(int64_t){idle + 32 * HANDOVER_SLOT_BYTES},
				       CLUSTER_WAIT_MS));
		breakpoint_clear(AT_SYNCING);
		for (int i = 0; i < 64; i++)
			assert_int_equal(blocked_call_join(calls[i]), 0);
		assert_true(wait_until(keeper_is_below, (void *)&idle, CLUSTER_WAIT_MS));
	}
	assert_int_equal(close(held_dir), 0);
}

static void assert_kept_mount(int dir)
{
	char text[8] = "";
	int fd = openat(dir, "conf", O_RDONLY | O_CLOEXEC);

	assert_int_equal(read(fd, text, sizeof(text) - 1), 1);
	assert_string_equal(text, "x");
	assert_int_equal(close(fd) || close(dir), 0);
	assert_no_loss();
}

/* The newest revision is outside the mirrored directory. The restarted mirror must not wait for it,
 * because the only member is down. */
static void a_partial_mirror_resumes_its_mount_without_a_member(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(1, DEFAULT_OPTIONS);
	victim_choose(c, mirror_add(c, mirror_key_file(c, /*node=*/0, "web --only web"),
				    /*upstreams=*/"1", "keep_mount=60s"));
	assert_int_equal(mkdir(other_node_path("web"), 0755) ||
				 file_write(other_node_path("web/conf"), "x"),
			 0);
	victim_start();
	mirror_sync(c, victim.node);
	assert_int_equal(file_write(other_node_path("other"), "y"), 0);
	mirror_sync(c, victim.node);
	int dir = must_open(victim_path("web"), O_RDONLY);
	victim_kill();
	node_kill(c, /*node=*/0);
	double began = now_seconds();
	victim_start();
	assert_kept_mount(dir);
	assert_true(now_seconds() - began < CLUSTER_WAIT_MS / 1000);
}

static bool conf_is_readable(void *ctx)
{
	(void)ctx;
	return file_is(victim_path("conf"), "x");
}

/* With degraded=serial, a node without a quorum reads from its own store. Both nodes are killed,
 * and only the victim restarts. It has shown a revision that it can't know to be committed, so it
 * may mount again. Whichever it logs about "the mount on" its path, the older file must be
 * readable. */
static void a_degraded_member_serves_again_without_a_majority(void **state)
{
	(void)state;
	victim_cluster_up(2, OPTIONS ",degraded=serial");
	assert_int_equal(file_write(victim_path("conf"), "x"), 0);
	/* A stop writes the store to its disk. */
	victim_restart("");
	assert_int_equal(file_write(victim_path("other"), "y"), 0);
	victim_kill();
	node_kill(victim.cluster, OTHER);
	snprintf(victim.cluster->nodes[0].options, sizeof(victim.cluster->nodes[0].options),
		 "keep_mount=1s,timeout=1s");
	int decisions = victim_log_count("the mount on ");
	victim_spawn();
	victim_await_log("the mount on ", decisions + 1);
	assert_true(wait_until(conf_is_readable, NULL, CLUSTER_WAIT_MS));
}

/* A create reserves its name in a directory that other users may write. Without O_EXCL, that
 * reservation must fail neither the other node's create nor the victim's close. */
static void two_kept_mounts_create_the_same_name(void **state)
{
	(void)state;
	victim_cluster_up(2, OPTIONS);
	assert_int_equal(mkdir(victim_path("d"), 0) || chmod(victim_path("d"), 0777), 0);
	int first = must_open(victim_path("d/f"), O_WRONLY | O_CREAT);
	assert_int_equal(file_write(other_node_path("d/f"), "second"), 0);
	assert_true(file_is(other_node_path("d/f"), "second"));
	assert_int_equal(negative_errno(close(first)), 0);
}

#define TEST(name) cmocka_unit_test_teardown(name, victim_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(unpublished_changes_outlive_two_crashes_in_a_row),
		TEST(a_write_interrupted_by_a_crash_is_applied_once),
		TEST(mapped_pages_outlive_a_crash),
		TEST(two_kept_mounts_create_the_same_name),
		TEST(unlinked_open_files_keep_their_content_after_a_crash),
		TEST(fsync_interrupted_by_a_crash_makes_exactly_one_revision),
		TEST(descriptors_share_one_inode_after_a_crash_in_a_metadata_call),
		TEST(append_during_a_writeback_keeps_its_order_after_a_crash),
		TEST(no_call_fails_if_the_daemon_crashes_just_before_its_reply),
		TEST(repeated_crashes_neither_lose_nor_duplicate_appended_lines),
		TEST(a_held_save_can_be_continued_after_a_crash),
		TEST(setattr_in_flight_at_a_crash_is_applied_after_a_held_save),
		TEST(a_closed_file_is_published_despite_a_crash_in_release),
		TEST(crash_recovery_does_not_overwrite_a_later_remote_save),
		TEST(a_save_resumed_after_a_crash_is_not_mixed_with_a_remote_save),
		TEST(a_save_that_is_synced_after_a_crash_is_not_sent_again),
		TEST(crash_recovery_does_not_repeat_a_committed_append),
		TEST(a_partly_recovered_new_file_fails_close_and_rename),
		TEST(a_resumed_save_fails_if_its_first_part_was_compacted),
		TEST(appends_survive_a_crash_after_the_open_version_is_compacted),
		TEST(a_new_file_replaced_remotely_stays_readable_after_a_crash),
		TEST(reserved_names_outlive_a_crash),
		TEST(a_damaged_journal_loses_only_its_own_file),
		TEST(a_crash_of_the_previous_release_loses_nothing),
		TEST(bytes_from_a_stop_of_the_previous_release_outlast_a_crash),
		TEST(a_member_of_the_previous_release_knows_the_reserved_names),
		TEST(an_open_in_a_moved_directory_outlives_the_dentry_of_its_file),
		TEST(a_directory_may_move_between_the_two_lookups_of_an_open),
		TEST(keeper_memory_is_freed_when_files_are_closed),
		TEST(refused_writes_do_not_fill_the_keepers_memory),
		TEST(keeper_memory_is_freed_when_blocked_calls_finish),
		TEST(a_partial_mirror_resumes_its_mount_without_a_member),
		TEST(a_degraded_member_serves_again_without_a_majority),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
