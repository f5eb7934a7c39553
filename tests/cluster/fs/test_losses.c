/* test_losses.c: a loss belongs to the file. A file that has lost its new content can't be put into
 * place, no read is short without an error, and the log reports it.
 *
 * In the usual case, USER rewrites the temporary file d/t on the "victim" node (victim.h), and the
 * daemon has to drop that save. The mount then "marks" the file: rename(2) and link(2) fail with
 * the original error, so that it can't replace "app". *state has further mount options for the
 * test, such as ",consistency=serial". victim_restart() stops and starts the daemon with other
 * options, and keep_mount= keeps all descriptors valid meanwhile. */
#include "fs/fuse/losses.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

enum { VICTIM, OTHER }; /* the nodes of victim_path() and other_node_path() */

#define OPTIONS                                                                                    \
	"keep_mount=60s,timeout=60s,lock_ttl=1h,writeback_idle=0,allow_other,max_file=2M,quota="   \
	"8M,"                                                                                      \
	"election=200ms,heartbeat=20ms"
/* The victim has this option only while the cluster can't answer. */
#define SHORT_TIMEOUT "timeout=300ms"
#define USER 1234
#define SMALL 5000
#define LARGE 1500000 /* A save of this size takes several log entries. */
#define DROPPED " is dropped, because "

static char bytes[LARGE], found[LARGE + 1];

/* The state of `t=$(mktemp); ./generate > "$t" && mv "$t" app` while generate is running. */
static struct {
	int writer, reader;
	size_t size;
} save;

static void start_cluster(int count, const char *options)
{
	victim_cluster_up(count, formatted(OPTIONS "%s", options));
	assert_int_equal(chmod(victim.cluster->dir, 0755), 0);
	assert_int_equal(mkdir(victim_path("d"), 0) || chmod(victim_path("d"), 0777), 0);
	assert_int_equal(file_write(victim_path("app"), "old"), 0);
}

/* Creates d/t as USER, and opens it for the writer and for a reader. */
static void save_open(void)
{
	setfsuid(USER);
	assert_int_equal(file_put(victim_path("d/t"), O_EXCL, "", 0), 0);
	save.writer = must_open(victim_path("d/t"), O_WRONLY | O_TRUNC);
	setfsuid(0);
	save.reader = must_open(victim_path("d/t"), O_RDONLY);
}

static void save_write(size_t size)
{
	save.size = size;
	setfsuid(USER);
	ssize_t written = write(save.writer, bytes, size);
	setfsuid(0);
	assert_int_equal(written, size);
}

/* Writes at 4 MiB, where max_file= is 2 MiB. Returns 0 or a negative errno. */
static int write_beyond_max_file(int fd)
{
	return negative_errno(pwrite(fd, "x", 1, 4 << 20));
}

/* --- What each loss must do --- */

static void assert_loss_is_logged(const char *reason, int error)
{
	const char *advice = strstr(reason, "lock") ? "the lock's next holder may own the file now"
						    : "write the file again";
	const char *line =
		formatted("a save of %zu bytes by user %d" DROPPED "%s (%s); %s: %s\n", save.size,
			  USER, reason, strerror(-error), advice, victim_path("d/t"));

	victim_await_log(line, 1);
}

/* A read of the dropped data must fail with EIO, rather than end early. The kernel may still have
 * the pages, so a read can also give all that was written. */
static void assert_no_short_read(void)
{
	size_t done = 0;
	ssize_t got;

	while ((got = pread(save.reader, found + done, sizeof(found) - done, (off_t)done)) > 0)
		done += (size_t)got;
	assert_memory_equal(found, bytes, done);
	if (got == 0)
		assert_int_equal(done, save.size);
	else
		assert_int_equal(errno, EIO);
	assert_int_equal(posix_fadvise(save.reader, 0, 0, POSIX_FADV_DONTNEED), 0);
	assert_int_equal(negative_errno(pread(save.reader, found, 10, 0)), -EIO);
}

static void assert_rename_and_link_fail_with(int error)
{
	const char *t = victim_path("d/t"), *app = victim_path("app");

	assert_int_equal(negative_errno(rename(t, app)), error);
	assert_int_equal(negative_errno(link(t, victim_path("link"))), error);
	assert_int_equal(negative_errno(renameat2(AT_FDCWD, t, AT_FDCWD, app, RENAME_EXCHANGE)),
			 error);
	assert_int_equal(negative_errno(renameat2(AT_FDCWD, app, AT_FDCWD, t, RENAME_EXCHANGE)),
			 error);
	assert_true(file_is(app, "old"));
}

/* A file handle has the id under which the kernel knows the inode. */
static uint64_t node_id(const char *name)
{
	union {
		struct file_handle head;
		char room[sizeof(struct file_handle) + MAX_HANDLE_SZ];
	} handle = {.head.handle_bytes = MAX_HANDLE_SZ};
	uint64_t id;

	assert_int_equal(file_identify(AT_FDCWD, name, &handle.head), 0);
	memcpy(&id, handle.head.f_handle, sizeof(id));
	return id;
}

/* A remount makes the kernel forget all inodes that are not in use. */
static bool is_forgotten(void *id)
{
	return mount(NULL, victim_path(""), NULL, MS_REMOUNT | MS_NOSUID | MS_NODEV, NULL) == 0 &&
	       node_id(victim_path("d/t")) != *(uint64_t *)id;
}

static void assert_is_empty(const char *name)
{
	const int fd = must_open(name, O_RDWR); /* A read-only open may be refused. */

	assert_int_equal(read(fd, found, sizeof(found)), 0);
	assert_int_equal(close(fd), 0);
}

/* Checks the rules of this file after d/t has lost its save with `error`. The mark must outlast a
 * crash, a stop and the kernel's forgetting of the inode. Only a complete rewrite removes it, and
 * the loss is logged once. */
static void assert_save_is_lost_with(int error)
{
	const char *t = victim_path("d/t");

	assert_no_short_read();
	assert_is_empty(t);
	assert_no_short_read();
	assert_rename_and_link_fail_with(error);
	victim_kill_and_restart();
	assert_no_short_read();
	assert_is_empty(t);
	assert_int_equal(close(save.reader), 0);
	assert_true(wait_until(is_forgotten, &(uint64_t){node_id(t)}, CLUSTER_WAIT_MS));
	assert_rename_and_link_fail_with(error);
	/* Neither an append nor an edit makes the file whole. */
	cluster_settle(victim.cluster);
	assert_int_equal(file_append(t, "xx"), 0);
	assert_int_equal(file_put(t, 0, "y", 1), 0);
	victim_restart("");
	assert_rename_and_link_fail_with(error);
	assert_int_equal(file_write(t, "new"), 0);
	victim_kill_and_restart();
	assert_int_equal(link(t, victim_path("link")) || rename(t, victim_path("app")), 0);
	assert_true(file_is(victim_path("app"), "new"));
	int kept = victim_log_count(formatted("`tallyctl unsaved`: %s\n", t));
	assert_int_equal(victim_log_count(formatted(": %s\n", t)) - kept, 1);
}

/* --- The ways to lose a save --- */

static void lose_by_refused_write(void)
{
	save_open();
	save_write(SMALL);
	assert_int_equal(write_beyond_max_file(save.writer), -EFBIG);
	assert_int_equal(negative_errno(close(save.writer)), -EFBIG);
	assert_loss_is_logged("a write was refused", -EFBIG);
}

static void a_write_beyond_max_file_drops_the_save_and_blocks_rename(void **state)
{
	start_cluster(1, *state);
	lose_by_refused_write();
	assert_int_equal(try_open(victim_path("d/t"), O_RDONLY), -EIO);
	assert_save_is_lost_with(-EFBIG);
}

/* Other files fill the quota between the write and the close. */
static void enospc_at_close_drops_the_save_and_blocks_rename(void **state)
{
	int count = 0;

	start_cluster(1, *state);
	save_open();
	save_write(LARGE);
	while (file_put(victim_path(path("fill%d", count)), /*flags=*/0, bytes, LARGE / 4) == 0)
		count++;
	assert_int_equal(negative_errno(close(save.writer)), -ENOSPC);
	assert_loss_is_logged("a write was refused", -ENOSPC);
	/* Without space, rename(2) could fail with the same error for its own reasons. */
	while (count-- > 0)
		assert_int_equal(unlink(victim_path(path("fill%d", count))), 0);
	assert_save_is_lost_with(-ENOSPC);
}

/* dpkg opens its empty lock files with O_TRUNC. Those lose nothing, unlike a file with content.
 * Both truncations time out while the other node is down. Only that of "app" may be logged as
 * dropped, and "lock" can still be renamed. */
static void a_truncation_that_expires_is_no_loss_for_an_empty_file(void **state)
{
	start_cluster(2, *state);
	assert_int_equal(file_write(victim_path("lock"), ""), 0);
	int lock = must_open(victim_path("lock"), O_RDWR | O_TRUNC);
	int app = must_open(victim_path("app"), O_RDWR | O_TRUNC);
	/* The close of an emptied file waits only if it unlocks, or is not the first. */
	assert_int_equal(lockf(lock, F_LOCK, 0) || close(dup(app)), 0);
	victim_restart(SHORT_TIMEOUT);
	int outages = victim_log_count("no leader: ");
	node_kill(victim.cluster, OTHER);
	victim_await_log("no leader: ", outages + 1);
	assert_int_equal(negative_errno(close(lock)), -ETIMEDOUT);
	assert_int_equal(negative_errno(close(app)), -ETIMEDOUT);
	assert_true(wait_until(time_has_passed, &(double){now_seconds() + 1}, CLUSTER_WAIT_MS));
	victim_spawn_other(OTHER);
	victim_await_log(formatted("again: %s\n", victim_path("app")), /*count=*/1);
	victim_restart("");
	assert_int_equal(victim_log_count(DROPPED), 1);
	assert_int_equal(negative_errno(rename(victim_path("lock"), victim_path("app"))), 0);
}

static void a_timeout_at_close_drops_the_save_and_blocks_rename(void **state)
{
	start_cluster(2, *state);
	save_open();
	victim_restart(SHORT_TIMEOUT);
	int outages = victim_log_count("no leader: ");
	node_kill(victim.cluster, OTHER);
	victim_await_log("no leader: ", outages + 1);
	save_write(SMALL);
	assert_int_equal(negative_errno(close(save.writer)), -ETIMEDOUT);
	/* The command expires after 1.5 times timeout=. Only a majority can confirm that. */
	assert_true(wait_until(time_has_passed, &(double){now_seconds() + 0.45}, CLUSTER_WAIT_MS));
	victim_spawn_other(OTHER);
	assert_loss_is_logged("the cluster did not answer in time", -ETIMEDOUT);
	victim_restart("");
	assert_save_is_lost_with(-ETIMEDOUT);
}

/* Revoking the mount's lease takes the writer's lock away. */
static void a_lost_lock_drops_the_save_and_blocks_rename(void **state)
{
	start_cluster(1, *state);
	save_open();
	assert_int_equal(flock(save.writer, LOCK_EX), 0);
	save_write(SMALL);
	victim_ctl(VICTIM, "lease revoke $($ctl lease list | sed -n 2p | cut -c -16)");
	assert_int_equal(negative_errno(close(save.writer)), -EIO);
	assert_loss_is_logged("its lock was lost", -EIO);
	assert_save_is_lost_with(-EIO);
}

/* The close gives up after 50 ms without a daemon. The next daemon starts with the usual options
 * again. */
static void a_close_without_a_daemon_drops_the_save_and_blocks_rename(void **state)
{
	start_cluster(1, *state);
	save_open();
	save_write(SMALL);
	victim_restart("keep_mount=50ms");
	victim_kill();
	assert_int_equal(negative_errno(close(save.writer)), -ENOTCONN);
	victim.cluster->nodes[0].options[0] = '\0';
	victim_start();
	assert_loss_is_logged("no daemon started within keep_mount=", -EIO);
	assert_save_is_lost_with(-EIO);
}

/* After fsync, a failed write drops no accepted data. But the file is incomplete, so it may only be
 * renamed to a free name. */
static void a_synced_file_that_missed_a_write_cannot_replace_another(void **state)
{
	start_cluster(1, *state);
	save_open();
	save_write(SMALL);
	assert_int_equal(fsync(save.writer), 0);
	victim_restart("keep_mount=50ms");
	victim_kill();
	assert_int_equal(write_text(save.writer, "rest"), -ENOTCONN);
	victim.cluster->nodes[0].options[0] = '\0';
	victim_start();
	assert_int_equal(write_text(save.writer, "more") || close(save.writer), 0);
	assert_int_equal(victim_log_count(DROPPED), 0);
	assert_int_equal(negative_errno(rename(victim_path("d/t"), victim_path("app"))), -EIO);
	assert_int_equal(rename(victim_path("d/t"), victim_path("new")), 0);
	assert_int_equal(file_read(victim_path("new"), found, sizeof(found)), SMALL + 4);
}

/* --- Saves that are undecided --- */

/* The disk stalls while d/t is closed, so the save times out. A rename that did not wait would
 * stand in the log behind the save, and take effect later. */
static void rename_and_link_wait_for_a_save_that_then_fails(void **state)
{
	const struct blocked_call calls[] = {{.kind = CALL_RENAME}, {.kind = CALL_LINK}};

	start_cluster(1, *state);
	for (int i = 0; i < 2; i++) {
		save_open();
		save_write(LARGE);
		victim_restart(SHORT_TIMEOUT);
		breakpoint_set(AT_LOGGING);
		struct blocked_call *closing =
			blocked_call_start((struct blocked_call){CALL_CLOSE, .fd = save.writer});
		breakpoint_await(AT_LOGGING);
		struct blocked_call call = calls[i];
		call.text = victim_path("d/t");
		call.to = victim_path("new");
		assert_int_equal(blocked_call_join(blocked_call_start(call)), -ETIMEDOUT);
		assert_int_equal(blocked_call_join(closing), -ETIMEDOUT);
		victim_await_log(DROPPED "the cluster did not answer", i + 1);
		breakpoint_clear(AT_LOGGING);
		victim_restart("");
		assert_int_equal(try_open(victim_path("new"), O_RDONLY), -ENOENT);
		assert_no_short_read();
		assert_rename_and_link_fail_with(-ETIMEDOUT);
		assert_int_equal(close(save.reader) || unlink(victim_path("d/t")), 0);
	}
}

/* The writer gets a timeout and closes the file, while its command is held at this point. */
static void abandon_save_at(const char *point)
{
	save_open();
	save_write(SMALL);
	victim.debug = true;
	victim_restart(SHORT_TIMEOUT);
	victim.debug = false;
	int abandoned = victim_log_count(" to abandoned");
	breakpoint_set(point);
	struct blocked_call *closing =
		blocked_call_start((struct blocked_call){CALL_CLOSE, .fd = save.writer});
	breakpoint_await(point);
	assert_int_equal(blocked_call_join(closing), -ETIMEDOUT);
	victim_await_log(" to abandoned", abandoned + 1);
	victim.cluster->nodes[0].options[0] = '\0';
}

/* At AT_SYNCING the command is in the Raft log already. So it commits when the daemon continues,
 * and also after a crash. */
static void a_save_that_commits_after_its_timeout_is_no_loss(void **state)
{
	start_cluster(1, *state);
	for (int crashes = 0; crashes < 2; crashes++) {
		abandon_save_at(AT_SYNCING);
		if (crashes) {
			victim_kill_and_restart();
		} else {
			breakpoint_clear(AT_SYNCING);
			victim_restart("");
		}
		assert_int_equal(
			rename(victim_path("d/t"), victim_path("app")) || close(save.reader), 0);
		assert_int_equal(file_read(victim_path("app"), found, sizeof(found)), SMALL);
	}
	assert_int_equal(victim_log_count(DROPPED), 0);
}

/* The writer has got an error, so its save must not take effect much later. At AT_LOGGING the
 * command is not in the Raft log yet. */
static void a_crash_does_not_revive_a_save_that_has_timed_out(void **state)
{
	start_cluster(1, *state);
	abandon_save_at(AT_LOGGING);
	victim_kill_and_restart();
	assert_loss_is_logged("the cluster did not answer in time", -ETIMEDOUT);
	assert_save_is_lost_with(-ETIMEDOUT);
}

/* --- New files, which lose their name with their content --- */

/* Creates d/t with these further open flags, and writes until max_file= refuses the save. */
static void lose_new_file(int flags)
{
	int fd = must_open(victim_path("d/t"), O_WRONLY | O_CREAT | flags);

	while (write(fd, bytes, 100000) > 0)
		;
	assert_int_equal(negative_errno(close(fd)), -EFBIG);
	assert_int_equal(try_open(victim_path("d/t"), O_RDONLY), -ENOENT);
}

/* `./generate > t; echo end >> t; mv t app` must not put the last line alone into place. */
static void appending_to_a_lost_new_file_still_blocks_rename(void **state)
{
	start_cluster(1, *state);
	lose_new_file(O_TRUNC);
	victim_kill_and_restart();
	assert_int_equal(file_put(victim_path("d/t"), O_APPEND, "end", 3), 0);
	assert_rename_and_link_fail_with(-EFBIG);
	assert_int_equal(unlink(victim_path("d/t")), 0);
	/* These are the calls of cp(1) and touch(1). */
	lose_new_file(O_EXCL);
	assert_int_equal(file_put(victim_path("d/t"), /*flags=*/0, "", 0), 0);
	assert_rename_and_link_fail_with(-EFBIG);
}

/* Another machine creates the name meanwhile, so the file gets that machine's inode number. */
static void a_loss_still_blocks_rename_after_a_remote_create_of_the_name(void **state)
{
	(void)state;
	start_cluster(2, "");
	assert_int_equal(chmod(victim_path("d"), 0755), 0);
	lose_new_file(O_TRUNC);
	int fd = must_open(victim_path("d/t"), O_WRONLY | O_CREAT | O_APPEND);
	assert_int_equal(write(fd, "end", 3), 3);
	assert_int_equal(file_put(other_node_path("d/t"), O_EXCL, "", 0), 0);
	assert_int_equal(close(fd), 0);
	assert_rename_and_link_fail_with(-EFBIG);
}

static void assert_renamable_after_write_with(int flags)
{
	assert_int_equal(file_put(victim_path("d/t"), flags, "new", 3), 0);
	assert_int_equal(rename(victim_path("d/t"), victim_path("app")), 0);
}

/* Repeating the create with the same flags clears the mark. Another user's new file of that name
 * does not inherit it. */
static void recreating_a_lost_file_allows_rename(void **state)
{
	const int flags[] = {O_TRUNC, O_EXCL, 0};

	start_cluster(1, *state);
	for (size_t i = 0; i < 3; i++) {
		lose_new_file(flags[i]);
		assert_renamable_after_write_with(flags[i]);
		assert_renamable_after_write_with(O_APPEND);
	}
	lose_new_file(O_TRUNC);
	setfsuid(USER);
	int error = file_put(victim_path("d/t"), O_APPEND, "other user", 10);
	setfsuid(0);
	assert_int_equal(error || rename(victim_path("d/t"), victim_path("app")), 0);
}

/* Marks d/t, which has the content "old". */
static void mark_old_file(void)
{
	assert_int_equal(file_write(victim_path("d/t"), "old"), 0);
	int fd = must_open(victim_path("d/t"), O_WRONLY | O_TRUNC);
	assert_int_equal(write_beyond_max_file(fd), -EFBIG);
	assert_int_equal(negative_errno(close(fd)), -EFBIG);
	cluster_settle(victim.cluster);
	assert_rename_and_link_fail_with(-EFBIG);
}

/* Runs a script in the directory d of a node's mount. */
static void change_on(int node, const char *script)
{
	victim_shell(node,
		     formatted("set -e; cd %s/d; local=%s/local; %s",
			       victim.cluster->nodes[node].mount, victim.cluster->dir, script));
}

/* mark_old_file() loses a save of d/t, which blocks its rename. Each way runs on both nodes. */
static void any_complete_rewrite_allows_rename_after_a_loss(void **state)
{
	const char *ways[] = {
		"echo new > t",
		"printf old > t",
		"echo new | dd of=t conv=notrunc status=none",
		"printf n | dd of=t status=none",
		"echo new > u; mv u t",
		"rm t; echo new > t",
		"cd /; $ctl put d/t new",
		"cd /; mkdir -p $local; echo new > $local/t; $ctl publish $local --to d",
		"at=$(cat ../first); cd /; $ctl rollback d/t $at",
		"echo new > t; echo more >> t; chmod 600 t"};

	start_cluster(2, *state);
	assert_int_equal(file_write(victim_path("d/t"), "first"), 0);
	uint64_t first = node_status_number(victim.cluster, VICTIM, "revision");
	assert_int_equal(file_write(victim_path("first"), formatted("%d", (int)first)), 0);
	for (size_t i = 0; i < 2 * sizeof(ways) / sizeof(*ways); i++) {
		mark_old_file();
		change_on(i % 2, ways[i / 2]);
		if (rename(victim_path("d/t"), victim_path("d/t.bak")) != 0)
			fail_msg("node %zu: %s: %s", i % 2, ways[i / 2], strerror(errno));
		assert_int_equal(rename(victim_path("d/t.bak"), victim_path("d/t")), 0);
	}
}

/* The other node's earlier rewrite does not clear the mark, nor do its later append, chmod, touch
 * and renames. Its rewrite while the victim is down does. */
static void only_a_rewrite_after_the_loss_allows_rename_again(void **state)
{
	start_cluster(3, *state);
	lose_by_refused_write();
	assert_int_equal(close(save.reader) || file_put(victim_path("d/t"), /*flags=*/0, "new", 3),
			 0);
	assert_int_equal(link(victim_path("d/t"), victim_path("was-empty")), 0);

	change_on(OTHER, "echo earlier > t");
	int fd = must_open(victim_path("d/t"), O_WRONLY | O_TRUNC);
	assert_int_equal(write_beyond_max_file(fd), -EFBIG);
	assert_int_equal(negative_errno(close(fd)), -EFBIG);
	change_on(OTHER, "echo more >> t; chmod 600 t; touch t; mv t u; mv u t");
	assert_rename_and_link_fail_with(-EFBIG);
	victim_kill_and_restart();
	assert_rename_and_link_fail_with(-EFBIG);

	victim_kill();
	change_on(OTHER, "echo later > t");
	victim_start();
	assert_int_equal(negative_errno(rename(victim_path("d/t"), victim_path("app"))), 0);
}

/* --- What has no mark --- */

static void replacing_or_deleting_a_file_clears_its_loss_mark(void **state)
{
	const char *t;

	start_cluster(1, *state);
	t = victim_path("d/t");
	lose_by_refused_write();
	/* A marked file can be replaced. */
	assert_int_equal(file_write(victim_path("other"), "new") || rename(victim_path("other"), t),
			 0);
	assert_int_equal(rename(t, victim_path("app")) || close(save.reader), 0);
	save_open();
	assert_int_equal(write_beyond_max_file(save.writer), -EFBIG);
	assert_int_equal(negative_errno(close(save.writer)), -EFBIG);
	assert_int_equal(negative_errno(rename(t, victim_path("app"))), -EFBIG);
	assert_int_equal(unlink(t) || close(save.reader), 0);
	assert_int_equal(file_put(t, O_EXCL, "newer", 5) || rename(t, victim_path("app")), 0);
	assert_true(file_is(victim_path("app"), "newer"));
}

/* A user's oldest mark goes when that user's share of the table is full. So files that are deleted,
 * before or after their loss, must leave no mark behind, or the mark of d/t would go. */
static void losses_of_deleted_files_evict_no_loss_mark(void **state)
{
	start_cluster(1, *state);
	const char *name = victim_path("own/scratch");
	assert_int_equal(mkdir(victim_path("own"), 0755), 0);
	assert_int_equal(chown(victim_path("own"), USER, 0), 0);
	lose_by_refused_write();
	for (int unlinks_first = 0; unlinks_first < 2; unlinks_first++) {
		setfsuid(USER);
		for (unsigned i = 0; i < LOSSES_MARKS_MAX / 2; i++) {
			int fd = must_open(name, O_WRONLY | O_CREAT);
			assert_int_equal(unlinks_first ? unlink(name) : 0, 0);
			assert_int_equal(write_beyond_max_file(fd), -EFBIG);
			assert_int_equal(unlinks_first ? 0 : unlink(name), 0);
			close(fd);
		}
		setfsuid(0);
		assert_rename_and_link_fail_with(-EFBIG);
	}
}

/* The log has reached max_file=, but has lost nothing that write(2) accepted. */
static void a_log_with_a_refused_append_can_be_rotated(void **state)
{
	start_cluster(1, *state);
	const char *name = victim_path("log");
	int log = must_open(name, O_WRONLY | O_CREAT | O_APPEND);
	assert_int_equal(write(log, bytes, LARGE), LARGE);
	assert_int_equal(fsync(log), 0);
	ssize_t size = LARGE;
	for (ssize_t written; (written = write(log, bytes, 100000)) > 0;)
		size += written;
	assert_int_equal(close(log) || rename(name, victim_path("app")), 0);
	struct stat st;
	assert_int_equal(stat(victim_path("app"), &st), 0);
	assert_int_equal(st.st_size, size);
}

/* `./generate >> "$t"` fills a file too. */
static void a_file_filled_by_a_refused_append_cannot_replace_another(void **state)
{
	start_cluster(1, *state);
	assert_int_equal(file_put(victim_path("d/t"), O_EXCL, "", 0), 0);
	int fd = must_open(victim_path("d/t"), O_WRONLY | O_APPEND);
	while (write(fd, bytes, 100000) > 0)
		;
	assert_int_equal(close(fd), 0);
	assert_int_equal(negative_errno(rename(victim_path("d/t"), victim_path("app"))), -EFBIG);
	assert_true(file_is(victim_path("app"), "old"));
}

static void what_is_left_of_a_save_stays_unreadable_after_a_restart(void **state)
{
	start_cluster(1, *state);
	save_open();
	save_write(SMALL);
	assert_int_equal(write_beyond_max_file(save.writer), -EFBIG);
	assert_int_equal(negative_errno(close(save.writer)), -EFBIG);
	close(save.reader);
	victim_await_log(DROPPED, 1);
	victim_kill_and_restart();
	assert_int_equal(negative_errno(open(victim_path("d/t"), O_RDONLY | O_CLOEXEC)), -EIO);
}

#define TEST(name) cmocka_unit_test_prestate_setup_teardown(name, NULL, victim_teardown, "")
#define SERIAL(name)                                                                               \
	{                                                                                          \
#name "_on_a_serial_mount", name, NULL, victim_teardown, ",consistency=serial"     \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_write_beyond_max_file_drops_the_save_and_blocks_rename),
		SERIAL(a_write_beyond_max_file_drops_the_save_and_blocks_rename),
		TEST(enospc_at_close_drops_the_save_and_blocks_rename),
		SERIAL(enospc_at_close_drops_the_save_and_blocks_rename),
		TEST(a_timeout_at_close_drops_the_save_and_blocks_rename),
		TEST(a_truncation_that_expires_is_no_loss_for_an_empty_file),
		TEST(a_lost_lock_drops_the_save_and_blocks_rename),
		TEST(a_close_without_a_daemon_drops_the_save_and_blocks_rename),
		TEST(a_synced_file_that_missed_a_write_cannot_replace_another),
		TEST(rename_and_link_wait_for_a_save_that_then_fails),
		TEST(a_save_that_commits_after_its_timeout_is_no_loss),
		TEST(a_crash_does_not_revive_a_save_that_has_timed_out),
		TEST(appending_to_a_lost_new_file_still_blocks_rename),
		SERIAL(appending_to_a_lost_new_file_still_blocks_rename),
		TEST(a_loss_still_blocks_rename_after_a_remote_create_of_the_name),
		TEST(recreating_a_lost_file_allows_rename),
		TEST(any_complete_rewrite_allows_rename_after_a_loss),
		TEST(only_a_rewrite_after_the_loss_allows_rename_again),
		TEST(replacing_or_deleting_a_file_clears_its_loss_mark),
		TEST(losses_of_deleted_files_evict_no_loss_mark),
		TEST(what_is_left_of_a_save_stays_unreadable_after_a_restart),
		TEST(a_log_with_a_refused_append_can_be_rotated),
		TEST(a_file_filled_by_a_refused_append_cannot_replace_another),
	};

	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (char)('a' + i % 23);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
