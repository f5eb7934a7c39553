/* late.c: a late reply, request or notification must not let a call find a directory in its old
 * place or state. Each play runs in a new process, so static variables begin as zeros. */
#include "tests/kernel/late.h"

#include "fs/cache/entry.h"
#include "tests/kernel/order.h"
#include "tests/kernel/walk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

/* No real process has such an id. */
#define FIRST_PID 5000000
#define NAME_NS ((int64_t)(ENTRY_NAME_SECONDS * SECOND))

static const struct caller quiet = {.name = 'a', .pid = FIRST_PID};
static uint32_t last_sent;
static struct task_lock late_caller;

static void note_sent(uint32_t opcode)
{
	last_sent = opcode;
}

/* The kernel gets the dentry of "live", whose timeout then passes. */
static void make_directories(void)
{
	struct fuse_attr attr;

	remote_mkdir("live");
	remote_mkdir("next");
	remote_mkdir("live/a");
	remote_mkdir("live/b");
	remote_save("live/a/f", "a");
	remote_save("live/b/f", "b");
	remote_save("live/f", "old");
	remote_save("live/gone", "old");
	remote_save("next/f", "new");
	task_sleep(100 * MS);
	MUST(sys_stat(&quiet, "live/f", &attr));
	task_sleep(NAME_NS + SECOND);
}

static void close_directory(const struct caller *c, struct open_file *f)
{
	const struct fuse_release_in in = {.fh = f->opened.fh};
	struct node *n = f->dentry->node;

	wire_background(c, MESSAGE(RELEASEDIR, n->id, BODY(in)), n);
	dentry_put(f->dentry);
}

static void require_current_directory(const struct caller *c)
{
	struct open_file f;

	MUST(sys_open(c, "live", O_DIRECTORY, &f));
	REQUIRE(f.dentry->node->attr.ino == remote_read("live", 0).ino,
		"%c opens the old directory", c->name);
	close_directory(c, &f);
}

static void require_current_file(const struct caller *c)
{
	struct open_file f;

	MUST(sys_open(c, "live/f", O_RDONLY, &f));
	REQUIRE(f.dentry->node->attr.ino == remote_read("live/f", 0).ino, "a opens the old file");
	MUST(sys_close(&quiet, &f));
}

static void require_missing_file(const struct caller *c)
{
	struct open_file f;

	REQUIRE(sys_open(c, "live/gone", O_RDONLY, &f) == -ENOENT, "a opens a file that has left");
}

/* Makes one of the opens. Each must see the exchange that its first barrier brings. */
static void require_current(const struct caller *c)
{
	static void (*const opens[])(const struct caller *) = {
		require_current_directory, require_current_file, require_missing_file};

	opens[setup.seed % COUNT(opens)](c);
}

/* Holds the caller after the reply to its LOOKUP, while the play has late_caller. */
static void wait_after_lookup(void)
{
	static unsigned occasions;

	if (last_sent == FUSE_LOOKUP && ++occasions == 2) {
		task_lock(&late_caller);
		task_unlock(&late_caller);
	}
}

static void *stat_late(void *ctx)
{
	const struct caller late = {'b', FIRST_PID + 1, 0, wait_after_lookup, note_sent};
	struct fuse_attr attr;

	MUST(sys_stat(&late, "live", &attr));
	return ctx;
}

static void exchange_below(void)
{
	static bool done;

	if (done || last_sent != FUSE_LOOKUP)
		return;
	done = true;
	remote_rename("live/a", "live/b", RENAME_EXCHANGE);
}

/* Makes an open that gets ESTALE. The reply to the LOOKUP of "live" in its retry has no timeout. */
static void open_twice(void)
{
	const struct caller c = {'a', quiet.pid, 0, exchange_below, note_sent};
	struct fuse_attr attr;
	struct open_file f;

	MUST(sys_stat(&quiet, "live/a/f", &attr));
	MUST(sys_open(&c, "live/a/f", O_RDONLY, &f));
	MUST(sys_close(&quiet, &f));
}

/* Exchanges the directories before the first request that has a read barrier. To a node that lags,
 * a change from before the call looks like this. */
static void exchange_before_barrier(void)
{
	static bool done;

	if (done || (last_sent != FUSE_LOOKUP && last_sent != FUSE_OPENDIR))
		return;
	done = true;
	remote_rename("next", "live", RENAME_EXCHANGE);
}

/* The kernel takes a reply that caches the name after a later one that does not. */
void late_play_overtaken(void *unused)
{
	const struct caller racer = {'a', quiet.pid, 0, exchange_before_barrier, note_sent};

	(void)unused;
	make_directories();
	task_lock(&late_caller);
	struct task *late = task_start(stat_late, NULL);
	task_sleep(100 * MS);
	open_twice();
	task_unlock(&late_caller);
	task_join(late);
	require_current(&racer);
}

static unsigned occasions_before_pause;

/* No thread of the daemon runs during the pause, as after SIGSTOP. */
static void exchange_and_pause(void)
{
	exchange_before_barrier();
	if (occasions_before_pause-- != 0)
		return;
	task_sleep(50 * MS);
	trace("the daemon is paused");
	now_ns += 3 * SECOND;
}

/* The daemon is paused in the middle of a call that has passed a stale name. */
void late_play_paused(void *unused)
{
	const struct caller racer = {'a', quiet.pid, 0, exchange_and_pause, note_sent};
	struct open_file held; /* With its dentry, the kernel repeats a refused LOOKUP. */
	struct fuse_attr attr;

	(void)unused;
	make_directories();
	MUST(sys_stat(&quiet, "live/f", &attr));
	MUST(sys_open(&quiet, "live/gone", O_RDONLY, &held));
	occasions_before_pause = setup.seed / 3 % 8;
	require_current(&racer);
	MUST(sys_close(&quiet, &held));
}

/* Renews the name early, so that this reply can't be late when the other LOOKUP times out. */
static void *open_twice_in_outage(void *ctx)
{
	struct fuse_attr attr;

	task_sleep(100 * MS);
	outage_heal();
	MUST(sys_stat(&quiet, "live/f", &attr));
	task_sleep(DAEMON_TIMEOUT_NS - 600 * MS);
	open_twice();
	return ctx;
}

static void exchange_before_opendir(void)
{
	if (last_sent == FUSE_OPENDIR)
		exchange_before_barrier();
}

/* A LOOKUP times out, and gets the directory that this node knows. Another call has just made the
 * name uncacheable. The node then catches up. */
void late_play_timed_out(void *unused)
{
	const struct caller racer = {'b', FIRST_PID + 1, 0, exchange_before_opendir, note_sent};

	(void)unused;
	make_directories();
	outage_begin();
	struct task *other = task_start(open_twice_in_outage, NULL);
	require_current_directory(&racer);
	task_join(other);
	outage_end();
}

/* A thread finds a file through a stale name, as O_PATH does, and sends its next request long
 * after. The kernel would not repeat that fstat(2). */
static void play_late_fstat(void)
{
	const struct caller racer = {'a', quiet.pid, 0, exchange_before_barrier, note_sent};
	struct fuse_attr attr;
	struct dentry *d;

	MUST(walk_path(&racer, "live/f", WALK_CACHED, &d));
	task_sleep(3 * SECOND);
	MUST(walk_attributes(&quiet, d->node, ATTR_ALL, NULL, &attr));
	dentry_put(d);
}

/* A LOOKUP from long ago must not pass for that of a rename's source. A second inode would not have
 * the directory's locks and watches. */
static void play_late_second_move(void)
{
	struct dentry *before, *after;

	remote_rename("live", "second", 0);
	task_sleep(100 * MS);
	MUST(walk_path(&quiet, "second", WALK_CACHED, &before));
	task_sleep(3 * SECOND);
	remote_rename("second", "third", 0);
	task_sleep(100 * MS);
	MUST(walk_path(&quiet, "third", WALK_CACHED, &after));
	REQUIRE(after->node == before->node, "a gets a second inode for a directory");
	dentry_put(before);
	dentry_put(after);
}

void late_play_long_after(void *unused)
{
	struct fuse_attr attr;

	(void)unused;
	make_directories();
	MUST(sys_stat(&quiet, "live/f", &attr));
	if (setup.seed % 2)
		play_late_fstat();
	else
		play_late_second_move();
}

static void move_and_pause_after_lookup(void)
{
	static unsigned occasions;

	if (last_sent != FUSE_LOOKUP || ++occasions != 2)
		return;
	remote_rename("second", "third", 0);
	task_sleep(50 * MS);
	trace("the daemon is paused");
	now_ns += 3 * SECOND;
}

/* Another machine makes the same rename between the LOOKUPs of the source and the target. If both
 * gave the same inode, the kernel would report success without a request. */
void late_play_paused_rename(void *unused)
{
	const struct caller racer = {'a', quiet.pid, 0, move_and_pause_after_lookup, note_sent};

	(void)unused;
	make_directories();
	remote_rename("live", "second", 0);
	task_sleep(100 * MS);
	const int result = sys_rename(&racer, "second", "third");
	REQUIRE(result == -ENOENT, "a loses a rename, and gets %d", result);
}

/* The open can overtake the notification that the directory has changed. */
void late_play_notification(void *unused)
{
	struct fuse_attr attr;
	struct open_file f;

	(void)unused;
	make_directories();
	for (uint32_t mode = 0750; mode <= 0757; mode++) {
		task_sleep(3 * SECOND);
		tasks_shuffle();
		MUST(sys_stat(&quiet, "live", &attr));
		remote_chmod("live", mode);
		MUST(sys_open(&quiet, "live", O_DIRECTORY, &f));
		MUST(walk_attributes(&quiet, f.dentry->node, ATTR_ALL, NULL, &attr));
		REQUIRE((attr.mode & 0777) == mode, "a's open directory has the old mode");
		close_directory(&quiet, &f);
	}
}
