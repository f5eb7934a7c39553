/* Tests the end of a mount that is in use: by a signal, an unmount, an aborted connection or a
 * crash. No process hangs or is left behind, and the data of every successful close(2) survives.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. node_pause sends
 * SIGSTOP. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* The indexes of the nodes. */

#define PROMPT_MS 3000 /* the limit for a step that should not block */
#define UNMOUNT_ROUNDS 60
#define UNMOUNT_FILES 200

enum { LINEARIZABLE, SERIAL };
static const char *const modes[] = {"consistency=linearizable,timeout=2s",
				    "consistency=serial,timeout=2s,inotify"};
#define MODES (sizeof(modes) / sizeof(modes[0]))

/* Waits for the daemon to exit by itself. It must exit with 0 within `limit_ms`. */
static void assert_exits_cleanly(struct cluster *c, int i, int limit_ms)
{
	int status = -1;
	if (!await_child_exit(c->nodes[i].pid, limit_ms, &status))
		cluster_fail("%s did not end in time", c->nodes[i].name);
	c->nodes[i].pid = 0;
	if (status != 0)
		cluster_fail("%s ended with %d", c->nodes[i].name, status);
}

static bool still_runs(const struct cluster *c, int i)
{
	siginfo_t info = {0};
	return waitid(P_PID, (id_t)c->nodes[i].pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
	       info.si_pid == 0;
}

static bool write_whole(int fd, const char *text)
{
	return write(fd, text, strlen(text)) == (ssize_t)strlen(text);
}

static int error_of(int result)
{
	return result < 0 ? errno : 0;
}

/* True for the errors that a call gets once no daemon serves the mount. */
static bool is_disconnect_error(int error)
{
	return error == ENOTCONN || error == ECONNABORTED || error == EIO;
}

struct content {
	const char *name;
	const char *text;
};

static bool is_there(void *ctx)
{
	const struct content *want = ctx;
	return file_is(want->name, want->text);
}

/* Waits until the file holds `text`. The file is on another node, which may lag a little. */
static void await_content(const char *name, const char *text)
{
	struct content want = {name, text};
	if (!wait_until(is_there, &want, CLUSTER_WAIT_MS))
		cluster_fail("%s is not as it was closed", name);
}

/* --- unmounting --- */

static void unmounting_a_busy_mount_fails_and_leaves_it_usable(void **state)
{
	(void)state;
	for (size_t mode = 0; mode < MODES; mode++) {
		struct cluster *c = cluster_up(1, modes[mode]);
		struct run_result r;
		const char *m = c->nodes[N1].mount;
		int fd = open(path("%s/f", m), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		assert_true(fd >= 0 && write_whole(fd, "one\n"));
		assert_int_equal(error_of(umount2(m, 0)), EBUSY);
		run_shell(&r, "fusermount3 -u %s", m);
		assert_int_not_equal(r.status, 0);
		assert_non_null(strstr(r.err, "busy"));
		run_result_free(&r);
		run_shell(&r, "umount %s", m);
		assert_int_not_equal(r.status, 0);
		run_result_free(&r);
		assert_true(write_whole(fd, "two\n"));
		assert_int_equal(close(fd), 0);
		assert_true(file_is(path("%s/f", m), "one\ntwo\n"));
		assert_int_equal(error_of(umount2(m, 0)), 0);
		assert_exits_cleanly(c, N1, PROMPT_MS);
		node_start(c, N1);
		assert_true(file_is(path("%s/f", m), "one\ntwo\n"));
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* The kernel may abort the connection while the daemon reads a request. The read then fails with
 * ECONNABORTED, which must count as a normal unmount. */
static void daemon_exits_cleanly_if_an_unmount_aborts_its_fuse_read(void **state)
{
	(void)state;
	const char *asan = getenv("ASAN_OPTIONS");
	skip_unless_mounts_work();
	if (asan)
		setenv("ASAN_OPTIONS", formatted("%s:verify_asan_link_order=0", asan), 1);
	struct cluster *c = cluster_new(1, "consistency=serial");
	snprintf(c->preload, sizeof(c->preload), "%s", preload_library("cluster/aborted_read"));
	cluster_start(c);
	assert_int_equal(error_of(umount2(c->nodes[N1].mount, 0)), 0);
	assert_exits_cleanly(c, N1, CLUSTER_END_MS);
	size_t size;
	char *log = file_load(c->nodes[N1].log, &size);
	bool aborted = log && strstr(log, strerror(ECONNABORTED));
	free(log);
	assert_true(aborted);
}

/* The kernel still has RELEASE requests queued for the daemon when the unmount comes. */
static void daemon_exits_cleanly_if_unmounted_with_releases_queued(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "consistency=serial");
	const char *m = c->nodes[N1].mount;
	for (int round = 0; round < UNMOUNT_ROUNDS; round++) {
		int fds[UNMOUNT_FILES];
		for (int i = 0; i < UNMOUNT_FILES; i++) {
			fds[i] = open(path("%s/f", m), O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
			assert_true(fds[i] >= 0);
		}
		for (int i = 0; i < UNMOUNT_FILES; i++)
			assert_int_equal(close(fds[i]), 0);
		assert_int_equal(error_of(umount2(m, 0)), 0);
		assert_exits_cleanly(c, N1, PROMPT_MS);
		node_start(c, N1);
	}
}

static void a_lazily_unmounted_mount_lives_until_its_last_file_is_closed(void **state)
{
	(void)state;
	for (size_t mode = 0; mode < MODES; mode++) {
		struct cluster *c = cluster_up(3, modes[mode]);
		const char *m = c->nodes[N1].mount;
		assert_int_equal(mkdir(path("%s/d", m), 0755), 0);
		int fd = open(path("%s/d/f", m), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		int dir = open(path("%s/d", m), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		assert_true(fd >= 0 && dir >= 0 && write_whole(fd, "one\n"));
		assert_int_equal(umount2(m, MNT_DETACH), 0);
		assert_false(mount_answers(m));
		assert_true(write_whole(fd, "two\n"));
		assert_int_equal(close(fd), 0);
		await_content(path("%s/d/f", c->nodes[N2].mount), "one\ntwo\n");
		/* The mount still works through the open directory. */
		fd = openat(dir, "g", O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		assert_true(fd >= 0 && write_whole(fd, "three\n"));
		assert_true(still_runs(c, N1));
		close(dir);
		assert_int_equal(close(fd), 0);
		assert_exits_cleanly(c, N1, PROMPT_MS);
		await_content(path("%s/d/g", c->nodes[N3].mount), "three\n");
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* The open file keeps the detached daemon alive. When it stops, it must not unmount the tmpfs that
 * has taken its path. */
static void stop_after_a_lazy_unmount_spares_a_new_mount_at_the_same_path(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, modes[LINEARIZABLE]);
	const char *m = c->nodes[N1].mount;
	int fd = open(path("%s/f", m), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	assert_true(fd >= 0 && write_whole(fd, "one\n"));
	assert_int_equal(umount2(m, MNT_DETACH), 0);
	assert_int_equal(mount("none", m, "tmpfs", 0, NULL), 0);
	assert_int_equal(file_write(path("%s/other", m), "x"), 0);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_true(is_disconnect_error(error_of((int)write(fd, "x", 1))));
	close(fd);
	assert_true(file_is(path("%s/other", m), "x"));
	assert_int_equal(umount2(m, 0), 0);
}

/* Mounts a tmpfs with this device number. The kernel gives out the lowest free number, so the
 * function takes all lower ones first. Returns false if the number is in use. */
static bool mount_tmpfs_as(const char *at, dev_t device)
{
	struct stat st;
	int context = fsopen("tmpfs", FSOPEN_CLOEXEC);
	assert_int_equal(fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0), 0);
	int fd = fsmount(context, FSMOUNT_CLOEXEC, 0);
	close(context);
	assert_int_equal(fstat(fd, &st), 0);
	if (st.st_dev == device)
		assert_int_equal(move_mount(fd, "", AT_FDCWD, at, MOVE_MOUNT_F_EMPTY_PATH), 0);
	bool mounted = st.st_dev < device ? mount_tmpfs_as(at, device) : st.st_dev == device;
	close(fd);
	return mounted;
}

/* Replaces the node's mount by a tmpfs with the same device number. If another process takes the
 * number first, the function starts the node again, and returns false. */
static bool replace_mount(struct cluster *c)
{
	const char *m = c->nodes[N1].mount;
	struct statx st;
	assert_int_equal(statx(AT_FDCWD, m, AT_STATX_DONT_SYNC, 0, &st), 0);
	assert_int_equal(umount2(m, MNT_DETACH), 0);
	if (mount_tmpfs_as(m, makedev(st.stx_dev_major, st.stx_dev_minor)))
		return true;
	node_kill(c, N1);
	node_start(c, N1);
	return false;
}

static bool replace_mount_of_stopped_daemon(void *c)
{
	node_pause(c, N1);
	return replace_mount(c);
}

/* The frozen daemon's mount is replaced by a tmpfs that even has its device number. When it resumes
 * and exits, the tmpfs must stay. */
static void exiting_daemon_spares_a_new_mount_with_the_same_device_number(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, modes[LINEARIZABLE]);
	const char *m = c->nodes[N1].mount;
	assert_true(wait_until(replace_mount_of_stopped_daemon, c, CLUSTER_WAIT_MS));
	assert_int_equal(file_write(path("%s/other", m), "x"), 0);
	node_resume(c, N1);
	assert_exits_cleanly(c, N1, PROMPT_MS);
	assert_true(file_is(path("%s/other", m), "x"));
	assert_int_equal(umount2(m, 0), 0);
}

static bool exists(void *ctx)
{
	return access(ctx, F_OK) == 0;
}

/* Like replace_mount_of_stopped_daemon, but it stops only the main thread, which ends the daemon.
 * The other threads continue. */
static bool replace_mount_of_slow_daemon(void *ctx)
{
	struct cluster *c = ctx;
	const pid_t pid = c->nodes[N1].pid;
	assert_int_equal(ptrace(PTRACE_SEIZE, pid, NULL, NULL), 0);
	assert_int_equal(ptrace(PTRACE_INTERRUPT, pid, NULL, NULL), 0);
	assert_int_equal(waitpid(pid, NULL, 0), pid);
	return replace_mount(c);
}

/* With the option inotify, the daemon repeats changes on its own mount to raise events. It must not
 * create the file in the tmpfs that has replaced that mount. */
static void inotify_replay_spares_a_new_mount_with_the_same_device_number(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "inotify");
	const char *m = c->nodes[N1].mount;
	struct run_result r;
	assert_true(wait_until(replace_mount_of_slow_daemon, c, CLUSTER_WAIT_MS));
	tallyctl(c, N1, &r, "put", "new", "x", NULL);
	/* The file must not appear, so this wait lasts its whole time. */
	const bool replayed = wait_until(exists, (void *)path("%s/new", m), PROMPT_MS);
	assert_int_equal(ptrace(PTRACE_DETACH, c->nodes[N1].pid, NULL, NULL), 0);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	assert_false(replayed);
	assert_exits_cleanly(c, N1, PROMPT_MS);
	assert_int_equal(umount2(m, 0), 0);
}

/* Starts a second daemon on the first node's DATA. It must be refused, with a message that contains
 * `about` and the first daemon's process ID. */
static void assert_second_daemon_is_refused(struct cluster *c, const char *about)
{
	const char *const argv[] = {tallyfs_binary(), c->nodes[N1].data, c->nodes[N1].mount, NULL};
	const char *daemon = formatted("process ID %d", c->nodes[N1].pid);
	struct run_result r;
	run_command(&r, argv, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	if (r.status != 1 || !strstr(r.err, daemon) || !strstr(r.err, about))
		cluster_fail("status %d, and not %s and %s: %s", r.status, daemon, about, r.err);
	run_result_free(&r);
}

/* The container's copy of the mount keeps the daemon running after the unmount. A second daemon
 * must explain that. */
static void a_daemon_that_another_mount_namespace_keeps_alive_is_named(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, modes[LINEARIZABLE]);
	const char *m = c->nodes[N1].mount, *ready = path("%s/ready", c->dir);
	const char *const container[] = {"unshare", "-m", "sh", "-c", ": > \"$0\"; exec sleep 60",
					 ready,     NULL};
	int status, holder = run_spawn(container, "/dev/null");
	assert_true(holder > 0 && wait_until(exists, (void *)(uintptr_t)ready, CLUSTER_WAIT_MS));
	assert_int_equal(error_of(umount2(m, 0)), 0);
	assert_second_daemon_is_refused(c, "another mount namespace");
	assert_true(still_runs(c, N1));
	assert_int_equal(kill(holder, SIGKILL), 0);
	assert_true(await_child_exit(holder, PROMPT_MS, &status));
	assert_exits_cleanly(c, N1, PROMPT_MS);
	node_start(c, N1);
	/* DATA is also refused for another mount point while its daemon is mounted here. */
	c->nodes[N1].mount[strlen(m) - 1] = 'x';
	assert_int_equal(mkdir(m, 0755), 0);
	assert_second_daemon_is_refused(c, "stop that one");
	c->nodes[N1].mount[strlen(m) - 1] = '1';
}

/* A second daemon is mounted on a directory in the mount of the first. */
static void nested_daemon_exits_when_the_outer_mount_stops(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, modes[LINEARIZABLE]);
	const char *data = path("%s/inner", c->dir), *inner = path("%s/sub", c->nodes[N1].mount);
	const char *const argv[] = {tallyfs_binary(), data, inner, "-f", NULL};
	int status = -1;
	assert_int_equal(mkdir(inner, 0755), 0);
	int pid = run_spawn(argv, c->nodes[N1].log);
	assert_true(wait_until(exists, (void *)path("%s/@status", inner), CLUSTER_WAIT_MS));
	assert_int_equal(file_write(path("%s/f", inner), "inner"), 0);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_true(await_child_exit(pid, PROMPT_MS, &status));
	assert_int_equal(status, 0);
}

/* --- signals --- */

struct closer {
	const char *mount;
	int id;
	int closed;  /* the number of closes that returned 0 */
	int error;   /* the error of the first call that failed */
	double last; /* the time of that failure */
	atomic_bool under_way;
};

/* Creates files until a call fails or the mount is gone. After an unmount, the path would lead into
 * the underlying directory. */
static void *keep_closing(void *ctx)
{
	struct closer *w = ctx;
	while (w->error == 0) {
		const char *name = path("%s/f%d-%d", w->mount, w->id, w->closed);
		w->error = file_write(name, formatted("%d of %d\n", w->closed, w->id));
		if (w->error == 0 && !mount_answers(w->mount))
			w->error = -ENOTCONN;
		w->closed += w->error == 0;
		w->under_way = w->closed > 3;
	}
	w->last = now_seconds();
	return NULL;
}

#define CLOSERS 4

static bool all_under_way(void *ctx)
{
	struct closer *w = ctx;
	bool all = true;
	for (int i = 0; i < CLOSERS; i++)
		all = all && w[i].under_way;
	return all;
}

static void assert_closed_files_exist(const struct cluster *c, int on, const struct closer *w)
{
	for (int i = 0; i < CLOSERS; i++)
		for (int k = 0; k < w[i].closed; k++)
			if (!file_is(path("%s/f%d-%d", c->nodes[on].mount, i, k),
				     formatted("%d of %d\n", k, i)))
				cluster_fail("the close of f%d-%d returned 0, and it is lost", i,
					     k);
}

/* Four threads create files on the leader while it stops. Each file whose close(2) has succeeded
 * must be there, after a restart or on another node. */
static void sigterm_under_load_loses_no_closed_file(void **state)
{
	static const struct {
		int nodes;
		const char *mode;
	} on_what[] = {{1, "consistency=serial,timeout=2s"},
		       {3, "consistency=linearizable,timeout=2s"}};
	(void)state;
	for (size_t run = 0; run < sizeof(on_what) / sizeof(on_what[0]); run++) {
		struct cluster *c = cluster_up(on_what[run].nodes, on_what[run].mode);
		struct closer w[CLOSERS] = {0};
		pthread_t threads[CLOSERS];
		int on = cluster_leader(c);
		for (int i = 0; i < CLOSERS; i++) {
			w[i] = (struct closer){.mount = c->nodes[on].mount, .id = i};
			assert_int_equal(pthread_create(&threads[i], NULL, keep_closing, &w[i]), 0);
		}
		bool busy = wait_until(all_under_way, w, CLUSTER_WAIT_MS);
		assert_int_equal(node_terminate(c, on), 0);
		for (int i = 0; i < CLOSERS; i++)
			pthread_join(threads[i], NULL);
		assert_true(busy);
		if (c->count == 1)
			node_start(c, N1);
		cluster_settle(c);
		assert_closed_files_exist(c, c->count == 1 ? 0 : (on + 1) % 3, w);
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* Three files are open at the stop. The half-written "config" must keep its old content, "new" must
 * not appear, and only "synced" is saved. */
static void sigterm_discards_unsynced_writes_and_fails_their_close(void **state)
{
	(void)state;
	for (size_t mode = 0; mode < MODES; mode++) {
		struct cluster *c = cluster_up(1, modes[mode]);
		const char *m = c->nodes[N1].mount;
		assert_int_equal(file_write(path("%s/config", m), "as it was\n"), 0);
		int fd = open(path("%s/config", m), O_WRONLY | O_TRUNC | O_CLOEXEC);
		int new = open(path("%s/new", m), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		int synced = open(path("%s/synced", m), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		assert_true(fd >= 0 && new >= 0 && synced >= 0);
		int dir = open(m, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		assert_true(dir >= 0);
		assert_true(write_whole(fd, "half of ") && write_whole(new, "half of ") &&
			    write_whole(synced, "all of it\n"));
		assert_int_equal(fsync(synced), 0);
		assert_int_equal(node_terminate(c, N1), 0);
		assert_true(is_disconnect_error(error_of((int)write(fd, "it\n", 3))));
		assert_true(is_disconnect_error(error_of(close(fd))));
		assert_true(is_disconnect_error(error_of(close(new))));
		close(synced);
		close(dir);
		node_start(c, N1);
		assert_true(file_is(path("%s/config", m), "as it was\n"));
		assert_int_equal(try_open(path("%s/new", m), O_RDONLY), -ENOENT);
		assert_true(file_is(path("%s/synced", m), "all of it\n"));
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* A child writes to a file that its parent holds open, and closes it. That close(2) must be durable
 * too. Only a daemon that stops in good order knows that the file is still open. */
static void childs_close_is_durable_while_the_parent_has_the_file_open(void **state)
{
	static const char *const ends[] = {"a crash", "an unmount of the parent's last file"};
	(void)state;
	for (size_t end = 0; end < 2; end++) {
		struct cluster *c = cluster_up(1, modes[LINEARIZABLE]);
		const char *m = c->nodes[N1].mount;
		int status = -1;
		int fd = open(path("%s/f", m), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		assert_true(fd >= 0);
		int pid = fork();
		if (pid == 0)
			_exit(!write_whole(fd, "by the child\n") || close(fd) != 0);
		assert_true(await_child_exit(pid, PROMPT_MS, &status));
		assert_int_equal(status, 0);
		if (end == 1) {
			assert_int_equal(close(fd), 0);
			assert_int_equal(umount2(m, 0), 0);
			assert_exits_cleanly(c, N1, PROMPT_MS);
		} else {
			node_kill(c, N1);
			close(fd);
		}
		node_start(c, N1);
		if (!file_is(path("%s/f", m), "by the child\n"))
			cluster_fail("lost by %s", ends[end]);
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* An open with O_EXCL on n1 reserves the name in the whole cluster, until n1 stops. */
static void stop_releases_names_reserved_by_o_excl(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, modes[LINEARIZABLE]);
	const char *here = path("%s/f", c->nodes[N1].mount),
		   *there = path("%s/f", c->nodes[N2].mount);
	int fd = open(here, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	assert_true(fd >= 0 && write_whole(fd, "half"));
	assert_int_equal(file_put(there, O_EXCL, "whole", 5), -EEXIST);
	assert_int_equal(node_terminate(c, N1), 0);
	close(fd);
	assert_int_equal(file_put(there, O_EXCL, "whole", 5), 0);
	assert_true(file_is(there, "whole"));
}

/* SIGHUP alone stops this daemon too. */
static void burst_of_signals_stops_the_daemon_cleanly(void **state)
{
	static const int numbers[] = {SIGTERM, SIGTERM, SIGINT, SIGHUP, SIGTERM};
	(void)state;
	struct cluster *c = cluster_up(1, modes[LINEARIZABLE]);
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		assert_int_equal(kill(c->nodes[N1].pid, numbers[i]), 0);
	assert_exits_cleanly(c, N1, PROMPT_MS);
	node_start(c, N1);
	assert_int_equal(kill(c->nodes[N1].pid, SIGHUP), 0);
	assert_exits_cleanly(c, N1, PROMPT_MS);
}

/* The daemon inherits the ignored signal, as under nohup(1). */
static void ignored_sighup_does_not_stop_the_daemon(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, DEFAULT_OPTIONS);
	signal(SIGHUP, SIG_IGN);
	node_start(c, N1);
	assert_int_equal(kill(c->nodes[N1].pid, SIGHUP), 0);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "x"), 0);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "x"));
	assert_true(still_runs(c, N1));
	assert_int_equal(node_terminate(c, N1), 0);
}

/* --- without a quorum --- */

struct opener {
	const char *name;
	int error;
	double over;
};

static void *open_one(void *ctx)
{
	struct opener *o = ctx;
	o->error = try_open(o->name, O_WRONLY | O_CREAT);
	o->over = now_seconds();
	return NULL;
}

/* Returns the fusectl directory of the mount's connection. The daemon must be responsive, because
 * stat(2) asks it for the device number. */
static const char *connection(const struct cluster *c, int i)
{
	struct stat st;
	const char *control = path("%s/connections", c->dir);
	assert_int_equal(stat(c->nodes[i].mount, &st), 0);
	if (mkdir(control, 0755) == 0)
		assert_int_equal(mount("none", control, "fusectl", 0, NULL), 0);
	return path("%s/%u", control, minor(st.st_dev));
}

static bool has_waiting(void *ctx)
{
	return !file_is(ctx, "0\n");
}

/* Starts three nodes and stops all but node 0, where one request then waits for the quorum. */
static struct cluster *start_with_open_waiting_for_quorum(struct opener *o, pthread_t *thread,
							  const char *options)
{
	struct cluster *c = cluster_up(3, options);
	const char *kernel = connection(c, N1);
	*o = (struct opener){.name = path("%s/f", c->nodes[N1].mount)};
	node_pause(c, N2);
	node_pause(c, N3);
	assert_int_equal(pthread_create(thread, NULL, open_one, o), 0);
	assert_true(wait_until(has_waiting, (void *)path("%s/waiting", kernel), CLUSTER_WAIT_MS));
	return c;
}

/* The waiting open must end within timeout= and some slack. */
static void sigterm_without_a_majority_stops_the_daemon_in_bounded_time(void **state)
{
	(void)state;
	struct opener o;
	pthread_t thread;
	struct cluster *c = start_with_open_waiting_for_quorum(&o, &thread, modes[LINEARIZABLE]);
	double begin = now_seconds();
	assert_int_equal(kill(c->nodes[N1].pid, SIGTERM), 0);
	/* The limit covers timeout=, one second of slack, and one second to transfer leadership. */
	assert_exits_cleanly(c, N1, /*limit_ms=*/6000);
	pthread_join(thread, NULL);
	assert_true(o.error == -ETIMEDOUT || is_disconnect_error(-o.error));
	assert_true(o.over - begin < 4.0);
	node_start(c, N1);
}

static void sigkill_fails_a_waiting_call_immediately(void **state)
{
	(void)state;
	struct opener o;
	pthread_t thread;
	struct cluster *c = start_with_open_waiting_for_quorum(&o, &thread, "timeout=60s");
	double begin = now_seconds();
	node_kill(c, N1);
	pthread_join(thread, NULL);
	assert_true(is_disconnect_error(-o.error));
	assert_true(o.over - begin < 2.0);
}

/* --- the kernel aborts the connection --- */

/* The leader's connection is aborted through fusectl, in the middle of a save. The file must keep
 * its old content. */
static void aborted_fuse_connection_stops_the_daemon_and_leaves_no_dead_mount(void **state)
{
	(void)state;
	for (size_t mode = 0; mode < MODES; mode++) {
		struct cluster *c = cluster_up(3, modes[mode]);
		struct stat st;
		int on = cluster_leader(c), other = (on + 1) % 3;
		const char *m = c->nodes[on].mount;
		assert_int_equal(file_write(path("%s/f", m), "one"), 0);
		int fd = open(path("%s/f", m), O_WRONLY | O_TRUNC | O_CLOEXEC);
		assert_true(fd >= 0 && write_whole(fd, "half"));
		assert_int_equal(file_put(path("%s/abort", connection(c, on)), /*flags=*/0, "1", 1),
				 0);
		assert_true(is_disconnect_error(error_of(close(fd))));
		assert_exits_cleanly(c, on, PROMPT_MS);
		assert_int_equal(error_of(stat(m, &st)), 0);
		assert_false(mount_answers(m));
		/* The daemon transferred its leadership, so this write does not wait for an
		 * election. */
		double begin = now_seconds();
		assert_int_equal(file_write(path("%s/g", c->nodes[other].mount), "two"), 0);
		assert_true(now_seconds() - begin < 2.0);
		node_start(c, on);
		assert_true(file_is(path("%s/f", m), "one"));
		cluster_settle(c);
		assert_true(file_is(path("%s/g", m), "two"));
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* --- after a crash --- */

/* Open descriptors keep the first dead mount busy through three crashes. They stay disconnected,
 * while the path works again each time. */
static void daemon_restarts_over_a_dead_mount_that_is_still_in_use(void **state)
{
	(void)state;
	for (size_t mode = 0; mode < MODES; mode++) {
		struct cluster *c = cluster_up(1, modes[mode]);
		const char *m = c->nodes[N1].mount;
		char byte;
		assert_int_equal(file_write(path("%s/f", m), "one"), 0);
		int fd = open(path("%s/f", m), O_RDWR | O_CLOEXEC);
		int dir = open(m, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		assert_true(fd >= 0 && dir >= 0);
		for (int round = 0; round < 3; round++) {
			/* Do not wait for the killed daemon. It may still hold the lock on DATA
			 * while the next daemon starts. */
			int killed = c->nodes[N1].pid, status;
			assert_int_equal(kill(killed, SIGKILL), 0);
			node_spawn(c, N1);
			assert_true(await_child_exit(killed, PROMPT_MS, &status));
			node_await_mount(c, N1);
			assert_true(file_is(path("%s/f", m), "one"));
		}
		assert_true(is_disconnect_error(error_of((int)pread(fd, &byte, 1, 0))));
		assert_int_equal(openat(dir, "f", O_RDONLY | O_CLOEXEC), -1);
		close(fd);
		close(dir);
		assert_int_equal(node_terminate(c, N1), 0);
		assert_int_equal(error_of(umount2(m, 0)), EINVAL); /* no dead mount is left */
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

/* A lookup of a missing name holds the lock of its directory. Each notification about a name in
 * that directory waits for this lock. Four shells keep making such lookups, while a publish of
 * 5,000 names causes the notifications. */
static void assert_stops_amid_blocked_invalidations(struct cluster *c)
{
	const struct cluster_node *n = &c->nodes[N1];
	struct run_result r;
	int callers[4], status;

	assert_int_equal(mkdir(path("%s/d", n->mount), 0755), 0);
	for (int i = 0; i < 4; i++) {
		const char *script =
			formatted("cd %s/d; while true <../@status; do for i in 1 2 3 4 5 "
				  "6 7 8; do [ -e no%d ]; done; done",
				  n->mount, i);
		callers[i] =
			run_spawn((const char *const[]){"sh", "-c", script, NULL}, "/dev/null");
		assert_true(callers[i] > 0);
	}
	run_shell(&r, "cd %s && mkdir many && cd many && seq 5000 | xargs touch", c->dir);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	tallyctl(c, N1, &r, "--timeout", "20s", "publish", path("%s/many", c->dir), "--to", "d",
		 NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	assert_int_equal(node_terminate(c, N1), 0);
	for (int i = 0; i < 4; i++)
		assert_true(await_child_exit(callers[i], PROMPT_MS, &status));
}

#if defined(__SANITIZE_THREAD__) || defined(__SANITIZE_ADDRESS__)
#define SHUTDOWN_ROUNDS 1
#else
#define SHUTDOWN_ROUNDS 3
#endif

static void sigterm_stops_the_daemon_while_invalidations_are_blocked(void **state)
{
	(void)state;
	for (int round = 0; round < SHUTDOWN_ROUNDS; round++) {
		assert_stops_amid_blocked_invalidations(
			cluster_up(1, "consistency=serial,timeout=20s"));
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(unmounting_a_busy_mount_fails_and_leaves_it_usable),
		STORY(daemon_exits_cleanly_if_an_unmount_aborts_its_fuse_read),
		STORY(daemon_exits_cleanly_if_unmounted_with_releases_queued),
		STORY(a_lazily_unmounted_mount_lives_until_its_last_file_is_closed),
		STORY(stop_after_a_lazy_unmount_spares_a_new_mount_at_the_same_path),
		STORY(exiting_daemon_spares_a_new_mount_with_the_same_device_number),
		STORY(inotify_replay_spares_a_new_mount_with_the_same_device_number),
		STORY(a_daemon_that_another_mount_namespace_keeps_alive_is_named),
		STORY(nested_daemon_exits_when_the_outer_mount_stops),
		STORY(sigterm_under_load_loses_no_closed_file),
		STORY(sigterm_discards_unsynced_writes_and_fails_their_close),
		STORY(childs_close_is_durable_while_the_parent_has_the_file_open),
		STORY(stop_releases_names_reserved_by_o_excl),
		STORY(sigterm_stops_the_daemon_while_invalidations_are_blocked),
		STORY(burst_of_signals_stops_the_daemon_cleanly),
		STORY(ignored_sighup_does_not_stop_the_daemon),
		STORY(sigterm_without_a_majority_stops_the_daemon_in_bounded_time),
		STORY(sigkill_fails_a_waiting_call_immediately),
		STORY(aborted_fuse_connection_stops_the_daemon_and_leaves_no_dead_mount),
		STORY(daemon_restarts_over_a_dead_mount_that_is_still_in_use),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
