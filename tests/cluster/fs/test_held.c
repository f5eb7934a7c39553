/* Tests held saves: what other machines, readers and crashes can do to a file between its
 * closes.
 *
 * In a held save, the cluster has stored a file's new content, but hides it until the last close.
 * If the writer's node stops answering, the cluster publishes what it holds. at(N1, "f") is a path
 * on the mount of N1. In scripts, $m1 and $m2 are the mounts of N1 and N2, and $ctl runs tallyctl
 * for N2. Longer scripts are in held.sh.
 *
 * writeback_idle=0 turns off the timer that publishes open files. allow_other and the chmod of
 * c->dir let USER reach the mounts. A user other than root may fill half of quota=, which is that
 * user's "share". */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* node indexes */
#define USER 54321
enum link_order { LINKS_AFTER_SAVES, LINKS_BEFORE_SAVES };

#define AS_USER "setpriv --reuid=54321 --regid=54321 --clear-groups "

static struct cluster *c;

static const char *at(int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

/* Writes, and closes a duplicate, as `echo` does in a shell. */
static void write_and_close_dup(int fd, const char *text)
{
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	assert_int_equal(close(dup(fd)), 0);
}

/* Saves as `echo TEXT > NAME` does, but leaves out the last close. Returns the descriptor. */
static int begin_held_save(int node, const char *name, const char *text)
{
	int fd = open(at(node, name), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	assert_true(fd >= 0);
	write_and_close_dup(fd, "");
	write_and_close_dup(fd, text);
	return fd;
}

static void assert_shell_succeeds(const char *script)
{
	struct run_result r;
	run_shell(&r, "set -e; m1=%s m2=%s ctl='%s --endpoints %s --timeout 20s'; %s",
		  c->nodes[N1].mount, c->nodes[N2].mount, tallyctl_binary(), c->nodes[N2].data,
		  script);
	if (r.status != 0)
		cluster_fail("`%s` ends with %d: %s%s", script, r.status, r.out, r.err);
	run_result_free(&r);
}

/* Like file_is, for a text of any size. */
static bool has_large(const char *name, const char *text)
{
	size_t size;
	char *content = file_load(name, &size);
	bool same = content && size == strlen(text) && memcmp(content, text, size) == 0;
	free(content);
	return same;
}

/* Returns the number of versions of the file that N2 lists. */
static int count_versions(const char *name)
{
	char names[4096];
	int count = 0;
	dir_names(at(N2, path("%s@", name)), names, sizeof(names));
	for (const char *blank = names; (blank = strchr(blank, ' ')); blank++)
		count++;
	return count;
}

static void fsync_and_flock_by_a_reader_publish_no_unfinished_save(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=0");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(file_write(at(N1, "old"), "old\n"), 0);
	int old = open(at(N1, "old"), O_WRONLY | O_TRUNC | O_CLOEXEC),
	    made = open(at(N1, "new"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	assert_int_equal(write(old, "half", 4) + write(made, "half", 4), 8);
	assert_script_prints(c, "sync_and_lock_as_readers $m1/old $m1/new", "");
	assert_true(file_is(at(N2, "old"), "old\n"));
	assert_int_equal(try_open(at(N2, "new"), O_RDONLY), -ENOENT);
	assert_int_equal(close(old) + close(made), 0);
	assert_true(file_is(at(N2, "old"), "half") && file_is(at(N2, "new"), "half"));
}

static void sync_as_reader(int fd)
{
	fsync(fd);
}

static void lock_as_reader(int fd)
{
	int own = open(path("/proc/self/fd/%d", fd), O_RDONLY | O_CLOEXEC);
	flock(own, LOCK_SH);
	close(own);
}

/* Starts a process of a user that repeats `call` on a read-only descriptor of the file f. */
static pid_t start_reader(void (*call)(int fd))
{
	int fd = open(at(N1, "f"), O_RDONLY | O_CLOEXEC);
	pid_t child = fork();
	if (child == 0) {
		setfsuid(USER);
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		for (;;)
			call(fd);
	}
	close(fd);
	return child;
}

/* A reader's call can wait behind the publication of one save, while the next save begins. */
static void a_busy_reader_never_publishes_an_empty_version(void **state)
{
	void (*calls[])(int fd) = {sync_as_reader, lock_as_reader};

	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=0");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(file_write(at(N1, "f"), "old\n"), 0);
	for (int i = 0; i < 2; i++) {
		pid_t reader = start_reader(calls[i]);
		assert_shell_succeeds("for i in $(seq 100); do echo $i > $m1/f; done");
		kill(reader, SIGKILL);
		assert_int_equal(waitpid(reader, NULL, 0), reader);
		assert_true(file_is(at(N2, "f"), "100\n"));
		assert_shell_succeeds("for v in $m2/f@/*; do test -s $v; done");
	}
}

static void the_idle_timer_publishes_no_unfinished_save(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,writeback_idle=50ms");
	assert_int_equal(file_write(at(N1, "f"), "old\n"), 0);
	int fd = begin_held_save(N1, "f", "a\n"),
	    made = open(at(N1, "new"), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	/* Once the idle timer has written back this later file, it has also examined both earlier
	 * files. */
	int log = open(at(N1, "log"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
	assert_shell_succeeds("until test -e $m2/log; do sleep 0.02; done; test ! -e $m2/new; test "
			      "$($ctl get f) = "
			      "old");
	assert_true(file_is(at(N2, "f"), "old\n") && file_is(at(N1, "f"), "a\n"));
	write_and_close_dup(fd, "b\n");
	assert_int_equal(close(fd) + close(made) + close(log), 0);
	assert_true(file_is(at(N2, "f"), "a\nb\n"));
	assert_int_equal(count_versions("f"), 2);
}

/* The script in held.sh saves on N1, and immediately reads, lists or overwrites through N2. Each of
 * its ten saves of f must make one version. */
static void a_closed_save_is_ordered_before_later_operations(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s");
	SCRIPT_OF_THIS_TEST(c);
	assert_int_equal(count_versions("f"), 10);
}

/* Right after a close, the file's version counter must include that save. The script in held.sh
 * checks the same for NAME@-1 and @status. */
static void a_serial_mount_shows_the_revision_of_its_own_save(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,consistency=serial");
	for (int i = 1; i <= 5; i++) {
		assert_int_equal(close(begin_held_save(N1, "f", "x")) +
					 close(begin_held_save(N1, "f", "y")),
				 0);
		assert_int_equal(xattr_number(at(N1, "f"), "user.tallyfs.version"), 2 * i);
	}
	SCRIPT_OF_THIS_TEST(c);
}

/* The directory gets its new times when the save is held, and not again when it is published. */
static void publishing_a_held_new_file_keeps_the_directory_times(void **state)
{
	(void)state;
	struct stat held, published;
	c = cluster_shared(2, "timeout=20s");
	assert_int_equal(mkdir(at(N1, "d"), 0755), 0);
	int fd = begin_held_save(N1, "d/new", "a\n");
	/* The last close brings no new data, and returns before the save is published. tar would
	 * report a directory that changes afterwards. */
	assert_int_equal(stat(at(N1, "d"), &held), 0);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(at(N2, "d/new"), "a\n"));
	assert_int_equal(stat(at(N2, "d"), &published), 0);
	assert_memory_equal(&held.st_ctim, &published.st_ctim, sizeof(held.st_ctim));
	assert_memory_equal(&held.st_mtim, &published.st_mtim, sizeof(held.st_mtim));
}

/* data1 is the data directory of N1, so tallyctl asks the node that has saved. */
static void a_serial_get_sees_the_saves_of_its_own_machine(void **state)
{
	(void)state;
	c = cluster_shared(2, "timeout=20s");
	assert_shell_succeeds(
		"for i in $(seq 40); do echo x > $m1/f; echo $i > $m1/f;"
		"test $($ctl --endpoints ${m1%/*}/data1 --consistency serial get f) = $i; done");
}

/* N1 is killed with six saves open. The cluster publishes them, except the one without data, the
 * one that was unlinked, and the one that a later put replaces. Before the kill, N2 renames the
 * directory of one save, and N3 restarts and so must reload the held saves. */
static void a_held_save_survives_its_daemon(void **state)
{
	static char large[700001];

	(void)state;
	c = cluster_up(3, "timeout=20s,writeback_idle=0");
	memset(large, 'x', sizeof(large) - 1);
	assert_shell_succeeds(
		"mkdir $m1/d; echo old > $m1/f; echo old > $m1/unwritten; echo old > $m1/put; : > "
		"$m1/empty");
	int fds[] = {begin_held_save(N1, "f", "a\n"),      begin_held_save(N1, "d/new", large),
		     begin_held_save(N1, "unwritten", ""), begin_held_save(N1, "put", "lost\n"),
		     begin_held_save(N1, "removed", "x"),  begin_held_save(N1, "empty", "e\n")};
	write_and_close_dup(fds[0], "b\n");
	assert_int_equal(unlink(at(N1, "removed")), 0);
	assert_int_equal(rename(at(N2, "d"), at(N2, "e")), 0);
	assert_int_equal(node_terminate(c, N3), 0);
	node_start(c, N3);
	node_kill(c, N1);
	for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++)
		close(fds[i]);
	assert_shell_succeeds("$ctl put put later");
	for (int node = 1; node < 3; node++) {
		assert_true(file_is(at(node, "f"), "a\nb\n") &&
			    has_large(at(node, "e/new"), large));
		assert_true(file_is(at(node, "unwritten"), "old\n") &&
			    file_is(at(node, "put"), "later"));
		assert_int_equal(try_open(at(node, "removed"), O_RDONLY), -ENOENT);
	}
}

static bool has_saved(void *name)
{
	return file_is(name, "saved\n");
}

static void a_serial_mount_gets_the_save_of_a_dead_daemon(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=20s,consistency=serial");
	int fd = begin_held_save(N1, "f", "saved\n");
	node_kill(c, N1);
	close(fd);
	assert_true(wait_until(has_saved, (void *)at(N2, "f"), CLUSTER_WAIT_MS));
}

static void a_single_node_finds_its_save_after_a_crash(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=20s,consistency=serial");
	int fd = begin_held_save(N1, "f", "saved\n");
	node_kill(c, N1);
	close(fd);
	node_start(c, N1);
	assert_true(has_saved((void *)at(N1, "f")));
}

/* The cluster publishes the held saves of a node that does not answer. When that node resumes, it
 * must neither repeat their data nor undo a later save. */
static void a_paused_daemon_does_not_republish_its_held_saves(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=20s,writeback_idle=0");
	assert_int_equal(file_write(at(N1, "resumed"), ""), 0);
	int done = begin_held_save(N1, "done", "a\n"),
	    resumed = begin_held_save(N1, "resumed", "a\n"),
	    made = begin_held_save(N1, "made", "a\n");
	node_pause(c, N1);
	assert_true(file_is(at(N2, "done"), "a\n") && file_is(at(N2, "resumed"), "a\n") &&
		    file_is(at(N2, "made"), "a\n"));
	assert_int_equal(file_write(at(N2, "done"), "later\n"), 0);
	node_resume(c, N1);
	write_and_close_dup(resumed, "b\n");
	write_and_close_dup(made, "b\n");
	assert_int_equal(fsync(done), 0);
	assert_int_equal(close(done) + close(resumed) + close(made), 0);
	assert_true(file_is(at(N2, "resumed"), "a\nb\n") && file_is(at(N2, "made"), "a\nb\n"));
	assert_true(file_is(at(N1, "done"), "later\n") && file_is(at(N2, "done"), "later\n"));
}

/* What N2 does to d/f after the cluster has published it, and the files that must remain. */
static const struct later_change {
	const char *script, *files;
} later_changes[] = {
	{"echo later > d/f; chmod 700 d", "d/f:later"},
	{"echo later > d/f; mv d e", "e/f:later"},
	{"echo later > d/t; mv d/t d/f", "d/f:later"},
	{"mv d/f d/g; echo later > d/g", "d/g:later"},
	{"mv d/f d/g; echo later > d/f", "d/f:later d/g:held"},
	{"mv d/f d/g; mkdir d/f", "d/g:held"},
	{"mv d/f g; rmdir d", "g:held"},
	{"mv d/f d/g; mv d e", "e/g:held"},
	{"rm d/f", ""},
	{"rm d/f; mv d e", ""},
};
#define LATER_CHANGES ((int)(sizeof(later_changes) / sizeof(later_changes[0])))

/* Starts a shell that runs `script` in N2's mount once run_script_in_pause tells it to. It must
 * start before the saves, or it would close their descriptors and so wait for the paused node. */
static int prepare_script(const char *script)
{
	const char *shell = "set -ex; cat $1/go; cd $2; eval \"$3\"";

	assert_int_equal(mkfifo(path("%s/go", c->dir), 0600), 0);
	return run_spawn(
		(const char *[]){"sh", "-c", shell, "sh", c->dir, c->nodes[N2].mount, script, NULL},
		path("%s/sh.log", c->dir));
}

/* Pauses N1 until the script of prepare_script has ended. */
static void run_script_in_pause(int shell)
{
	int status;

	node_pause(c, N1);
	assert_int_equal(try_open(path("%s/go", c->dir), O_WRONLY), 0);
	assert_true(await_child_exit(shell, CLUSTER_WAIT_MS, &status));
	node_resume(c, N1);
	assert_int_equal(status, 0);
}

static int prepare_later_changes(void)
{
	char script[4096];
	int size = 0;

	for (int i = 0; i < LATER_CHANGES; i++)
		size += snprintf(script + size, sizeof(script) - (size_t)size,
				 "(cd %d; grep held d/f; %s); ", i, later_changes[i].script);
	return prepare_script(script);
}

/* N1 has a held save of a new file for each of the later changes, in directories 0, 1, ..., and is
 * paused. Each file is then ended by `finish`, which returns 0 or -1 as close(2) does. */
static void assert_later_changes_survive(int (*finish)(int fd))
{
	int fds[LATER_CHANGES];

	c = cluster_up(3, "timeout=20s,writeback_idle=0");
	for (int i = 0; i < LATER_CHANGES; i++)
		assert_shell_succeeds(formatted("mkdir -p $m1/%d/d", i));
	int shell = prepare_later_changes();
	for (int i = 0; i < LATER_CHANGES; i++)
		fds[i] = begin_held_save(N1, path("%d/d/f", i), "held\n");
	run_script_in_pause(shell);
	for (int i = 0; i < LATER_CHANGES; i++)
		if (finish(fds[i]) != 0)
			cluster_fail("after `%s`: %s", later_changes[i].script, strerror(errno));
	cluster_settle(c);
	for (int i = 0; i < LATER_CHANGES; i++)
		assert_shell_succeeds(formatted(
			"for m in $m1 $m2; do cd $m/%d; found=$(grep -r . | sort | xargs); "
			"echo $found; test \"$found\" = '%s'; done",
			i, later_changes[i].files));
}

static int sync_and_close(int fd)
{
	int synced = fsync(fd);
	return close(fd) != 0 ? -1 : synced;
}

static int touch_and_close(int fd)
{
	int touched = futimens(fd, NULL);
	return close(fd) != 0 ? -1 : touched;
}

/* The writer's mount still takes the file for new, and so knows it only by its first name. */
static void closing_a_new_file_that_was_published_undoes_no_later_change(void **state)
{
	(void)state;
	assert_later_changes_survive(close);
}

static void syncing_a_new_file_that_was_published_undoes_no_later_change(void **state)
{
	(void)state;
	assert_later_changes_survive(sync_and_close);
}

static void touching_a_new_file_that_was_published_undoes_no_later_change(void **state)
{
	(void)state;
	assert_later_changes_survive(touch_and_close);
}

/* The history no longer shows the publication, but the file exists and has been saved since. */
static void a_new_file_is_not_repeated_after_its_publication_was_compacted(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=20s,writeback_idle=0");
	int shell = prepare_script(
		formatted("grep held f; echo later > f; %s --endpoints %s compact now",
			  tallyctl_binary(), c->nodes[N2].data));
	int fd = begin_held_save(N1, "f", "held\n");
	run_script_in_pause(shell);
	cluster_settle(c);
	assert_int_equal(touch_and_close(fd), 0);
	cluster_settle(c);
	assert_true(file_is(at(N1, "f"), "later\n") && file_is(at(N2, "f"), "later\n"));
}

/* A copy with the same name and mtime is not the published save. After a late futimens, the rest
 * of the save must still replace the other machine's content, and not be mixed with it. */
static void a_save_continues_whole_after_its_first_part_was_published(void **state)
{
	struct stat st;

	(void)state;
	c = cluster_up(3, "timeout=20s,writeback_idle=0");
	assert_shell_succeeds("mkdir $m1/copy");
	int fd = begin_held_save(N1, "f", "held");
	int copy = open(at(N1, "copy/f"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	assert_true(fstat(fd, &st) == 0 && write(copy, "copy", 4) == 4);
	assert_int_equal(futimens(copy, (struct timespec[]){st.st_atim, st.st_mtim}), 0);
	assert_int_equal(close(copy), 0);
	node_pause(c, N1);
	assert_true(file_is(at(N2, "f"), "held"));
	assert_int_equal(file_write(at(N2, "f"), "0123456789"), 0);
	node_resume(c, N1);
	assert_int_equal(futimens(fd, NULL), 0);
	write_and_close_dup(fd, "");
	assert_true(file_is(at(N2, "f"), "0123456789"));
	write_and_close_dup(fd, "more");
	assert_int_equal(close(fd), 0);
	assert_true(file_is(at(N2, "f"), "heldmore") && file_is(at(N2, "copy/f"), "copy"));
}

/* If they waited for close(2), a chmod or chown would reach what N2 has written meanwhile. */
static void permissions_of_a_held_new_file_do_not_reach_a_later_save(void **state)
{
	static const struct {
		mode_t before, asked;
		uid_t owner;
	} changes[] = {{0755, 04755, 0}, {0600, 0644, 0}, {0600, 0600, USER}, {0644, 0640, 0}};
	int fds[4];

	(void)state;
	c = cluster_up(3, "timeout=20s,writeback_idle=0,allow_suid");
	int shell = prepare_script("for f in [0-3]; do grep held $f; chown 0 $f; chmod 600 $f; "
				   "echo later > $f; done");
	for (int i = 0; i < 4; i++) {
		fds[i] = begin_held_save(N1, path("%d", i), "");
		assert_int_equal(fchmod(fds[i], changes[i].before), 0);
		write_and_close_dup(fds[i], "held\n");
		assert_int_equal(fchown(fds[i], changes[i].owner, 0), 0);
		assert_int_equal(fchmod(fds[i], changes[i].asked), 0);
	}
	run_script_in_pause(shell);
	cluster_settle(c);
	for (int i = 0; i < 4; i++)
		assert_int_equal(close(fds[i]), 0);
	assert_shell_succeeds("cd $m2; ls -ln; for f in 0 1 2 3; do "
			      "test $(cat $f):$(stat -c %a:%u $f) = later:600:0; done");
}

static int narrow_and_close(int fd)
{
	int narrowed = fchmod(fd, 0600);
	return close(fd) != 0 ? -1 : narrowed;
}

static void chmod_of_a_new_file_that_was_published_undoes_no_later_change(void **state)
{
	(void)state;
	assert_later_changes_survive(narrow_and_close);
	assert_shell_succeeds("test -z \"$(find $m2 -name g -type f ! -perm 600)\"");
}

/* N2 creates the reserved name with N1's inode number. That number alone must not make N1 believe
 * that its own save was published. */
static void the_last_close_reports_that_a_directory_has_taken_the_name(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,writeback_idle=0");
	assert_shell_succeeds("mkdir -m 777 $m1/d");
	int fd = begin_held_save(N1, "d/f", "held\n");
	assert_int_equal(file_write(at(N2, "d/f"), "other\n"), 0);
	assert_int_equal(rename(at(N2, "d/f"), at(N2, "d/g")), 0);
	assert_int_equal(mkdir(at(N2, "d/f"), 0755), 0);
	assert_int_equal(close(fd) < 0 ? errno : 0, EISDIR);
	assert_true(file_is(at(N1, "d/g"), "other\n"));
}

/* Both nodes save f. The save that is closed last wins, and no revision has half a save. Meanwhile
 * N2 changes the mode of f, renames it to g, and deletes "gone", which N1's close must not bring
 * back. */
static void a_held_save_follows_remote_chmod_rename_and_unlink(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,writeback_idle=0");
	assert_shell_succeeds("echo old > $m1/f; echo old > $m1/gone");
	int first = begin_held_save(N1, "f", "a\n"), second = begin_held_save(N2, "f", "1\n"),
	    gone = begin_held_save(N1, "gone", "a\n");
	assert_shell_succeeds("chmod 600 $m2/f; rm $m2/gone");
	write_and_close_dup(second, "2\n");
	assert_int_equal(close(second), 0);
	assert_int_equal(rename(at(N2, "f"), at(N2, "g")), 0);
	assert_true(file_is(at(N2, "g"), "1\n2\n"));
	write_and_close_dup(first, "b\n");
	assert_int_equal(close(first) + close(gone), 0);
	assert_true(file_is(at(N2, "g"), "a\nb\n"));
	assert_shell_succeeds(
		"test $(stat -c %a $m2/g) = 600; test ! -e $m2/gone; ! grep -Lx -e old -e 2 -e b "
		"$m2/f@/* $m2/g@/* 2>/dev/null | grep .");
}

/* N1 saves "1" under a lock, and is paused for longer than lock_ttl. N2 gets the lock and writes
 * "5". The last close on N1 must not undo that. */
static void a_held_save_does_not_overwrite_the_next_lock_holder(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=20s,writeback_idle=0,lock_ttl=3s");
	assert_int_equal(file_write(at(N1, "f"), "0"), 0);
	int lock = open(at(N1, "f"), O_RDONLY | O_CLOEXEC);
	assert_int_equal(flock(lock, LOCK_EX), 0);
	int fd = begin_held_save(N1, "f", "1");
	node_pause(c, N1);
	int other = open(at(N2, "f"), O_RDWR | O_CLOEXEC);
	assert_int_equal(flock(other, LOCK_EX), 0);
	assert_int_equal(pwrite(other, "5", 1, 0), 1);
	assert_int_equal(close(other), 0);
	node_resume(c, N1);
	close(fd);
	close(lock);
	assert_true(file_is(at(N2, "f"), "5") && file_is(at(N1, "f"), "5"));
}

/* Conditions for wait_until, which repeats a write until the cluster has a quorum again. This one
 * writes on N2, and the next on N1. */
static bool saves_newer(void *ctx)
{
	(void)ctx;
	return file_write(at(N2, "f"), "newer") == 0;
}

static bool appends_line(void *ctx)
{
	(void)ctx;
	return file_append(at(N1, "f"), "\n") == 0;
}

/* N1's close times out, because the others are paused. They then save "newer" without N1. When N1
 * resumes, its failed save must not overwrite that. */
static void a_held_save_that_timed_out_does_not_land_late(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=3s,writeback_idle=0");
	assert_int_equal(file_write(at(N1, "f"), "old"), 0);
	int fd = begin_held_save(N1, "f", "");
	assert_int_equal(write(fd, "late", 4), 4);
	node_pause(c, N2);
	node_pause(c, N3);
	assert_int_equal(close(fd) == 0 ? 0 : errno, ETIMEDOUT);
	node_pause(c, N1);
	node_resume(c, N2);
	node_resume(c, N3);
	assert_true(wait_until(saves_newer, NULL, CLUSTER_WAIT_MS));
	node_resume(c, N1);
	assert_true(wait_until(appends_line, NULL, CLUSTER_WAIT_MS));
	cluster_settle(c);
	assert_shell_succeeds("grep -q ^newer $m2/f");
}

/* N1 has truncated f without writing, and is paused while N2 saves the file. Its close must not
 * empty the file afterwards. */
static void a_delayed_truncation_does_not_undo_a_newer_save(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=3s,writeback_idle=0");
	assert_int_equal(file_write(at(N1, "f"), "old"), 0);
	int fd = begin_held_save(N1, "f", "");
	assert_int_equal(close(dup(fd)), 0);
	node_pause(c, N1);
	assert_true(wait_until(saves_newer, NULL, CLUSTER_WAIT_MS));
	node_resume(c, N1);
	assert_int_equal(close(fd), 0);
	assert_true(wait_until(appends_line, NULL, CLUSTER_WAIT_MS));
	assert_shell_succeeds("grep -q ^newer $m2/f");
}

/* N1 holds a save of 900 kB, while N2 fills the store with files of 300 kB. Without the
 * reservation, up to 13 would fit in the 4 MiB. */
static void a_held_save_reserves_its_space_in_the_quota(void **state)
{
	static char part[900001];

	(void)state;
	c = cluster_up(2, "timeout=20s,writeback_idle=0,quota=4M");
	memset(part, 'x', sizeof(part) - 1);
	int fd = begin_held_save(N1, "f", part), filled = 0;
	while (file_write(at(N2, path("fill%d", filled)), part + 600000) == 0)
		filled++;
	assert_in_range(filled, 5, 11);
	assert_int_equal(close(fd), 0);
	assert_true(has_large(at(N2, "f"), part));
}

/* Each held save needs no additional space when it is stored. Then another machine truncates its
 * file. The steps are in held.sh. */
static void held_saves_cannot_exceed_a_users_share_of_the_quota(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=0,quota=64M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	SCRIPT_OF_THIS_TEST(c);
}

/* Opens d/f, runs the script, and saves through the descriptor. Then reads the file as `name`. */
static void assert_save_is_readable_after(const char *script, const char *name)
{
	for (int i = 0; i < 4; i++) {
		assert_shell_succeeds(
			"rm -rf $m1/t; mkdir -p $m1/t/d; echo old > $m1/t/d/f; sync $m1/t/d/f");
		int fd = open(at(N1, "t/d/f"), O_WRONLY | O_CLOEXEC);
		write_and_close_dup(fd, "");
		assert_shell_succeeds(script);
		cluster_settle(c);
		write_and_close_dup(fd, "new\n");
		assert_int_equal(close(fd), 0);
		if (!file_is(at(N1, name), "new\n"))
			cluster_fail("after `%s`, an open misses the closed save", script);
	}
}

/* After some of these changes, a lookup can return another inode than the writer's. */
static void a_mount_reads_its_closed_save_under_any_name(void **state)
{
	(void)state;
	c = cluster_shared(2, "timeout=20s");
	assert_save_is_readable_after("chmod 600 $m2/t/d/f", "t/d/f");
	assert_save_is_readable_after("ln $m1/t/d/f $m1/t/g", "t/g");
	assert_save_is_readable_after("mv $m1/t/d $m1/t/e", "t/e/f");
	assert_save_is_readable_after("mv $m2/t/d/f $m2/t/g", "t/g");
	int fd = begin_held_save(N1, "t/d/made", "new\n");
	assert_shell_succeeds("mv $m2/t/d $m2/t/moved");
	assert_int_equal(close(fd), 0);
	assert_true(file_is(at(N1, "t/moved/made"), "new\n"));
}

/* The names NAME and %NAME= exclude each other, because both spell one key of etcd's API. Root has
 * three unpublished files in a sticky directory. A user tries to take their other spellings
 * (held.sh), and root's closes must still succeed. */
static void a_user_cannot_displace_a_new_file_through_its_escaped_name(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=0");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_shell_succeeds("mkdir -m 1777 $m1/t; " AS_USER "touch $m1/t/own $m1/t/%planted=");
	int fds[] = {open(at(N1, "t/excl"), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644),
		     begin_held_save(N1, "t/held", "x"),
		     open(at(N1, "t/local"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644)};
	assert_script_prints(c, "try_to_take_escaped_names", "");
	for (int i = 0; i < 3; i++)
		assert_int_equal(close(fds[i]), 0);
	assert_shell_succeeds("test -e $m2/t/excl -a -e $m2/t/held -a -e $m2/t/local");
	/* A shell reports an error of open(2), but none of close(2). */
	assert_int_equal(open(at(N1, "t/planted"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644), -1);
	assert_int_equal(errno, EEXIST);
}

#define SAVES 80
#define LINKS 100
#define INLINE_BYTES 4000

/* Gives t/f hard links and then content, which each later save stores again under every name.
 * Returns the number of links, which ends when the held saves can reserve no more space. */
static int make_expensive(void)
{
	int links = 0;
	while (links < LINKS && link(at(N2, "t/f"), at(N2, path("t/%d", links))) == 0)
		links++;
	assert_true(links == LINKS || errno == ENOSPC);
	assert_int_equal(truncate(at(N2, "t/f"), INLINE_BYTES), 0);
	return links;
}

/* A user holds many saves of one byte, each on another version of one file. The store has history
 * of root, so the user's saves must be refused before they could push that history out. */
static void assert_held_saves_stay_within_quota(enum link_order order)
{
	char content[INLINE_BYTES + 1];
	int fds[SAVES], published = 0, closed = 0, links = LINKS;

	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=0,quota=16M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_shell_succeeds("mkdir -m 777 $m1/t; echo 1 > $m1/conf; echo 2 > $m1/conf; " AS_USER
			      "touch $m1/t/f");
	for (int i = 0; i < SAVES; i++) {
		assert_int_equal(file_write(at(N2, "t/f"), formatted("%*d", SAVES, i)), 0);
		setfsuid(USER);
		fds[i] = open(at(N1, "t/f"), O_WRONLY | O_CLOEXEC);
		setfsuid(0);
		write_and_close_dup(fds[i], "");
	}
	if (order == LINKS_BEFORE_SAVES)
		assert_int_equal(make_expensive(), LINKS);
	setfsuid(USER);
	for (int i = 0; i < SAVES; i++)
		if (pwrite(fds[i], "y", 1, i) == 1)
			closed += close(dup(fds[i])) == 0;
	setfsuid(0);
	if (order == LINKS_AFTER_SAVES)
		links = make_expensive();
	setfsuid(USER);
	for (int i = 0; i < SAVES; i++)
		close(fds[i]);
	setfsuid(0);
	assert_true(file_read(at(N2, "t/f"), content, sizeof(content)) > 0);
	for (int i = 0; i < SAVES; i++)
		published += content[i] == 'y';
	assert_true(closed > 0);
	assert_in_range(published, closed, (16 << 20) / ((links + 1) * INLINE_BYTES));
}

/* A user holds 80 saves of a file with 100 links. Each save is stored once for each link. */
static void held_saves_of_a_hard_linked_file_cannot_exceed_the_quota(void **state)
{
	(void)state;
	assert_held_saves_stay_within_quota(LINKS_BEFORE_SAVES);
}

/* A user holds 80 saves of a file, which then gets up to 100 links. Each save is stored once for
 * each link. */
static void links_added_after_held_saves_cannot_exceed_the_quota(void **state)
{
	(void)state;
	assert_held_saves_stay_within_quota(LINKS_AFTER_SAVES);
}

/* Reads in the background would let one call queue 65,535 requests. Other users would wait behind
 * them, and so would the question whether a held file is closed. */
static void asynchronous_direct_reads_do_not_queue_up(void **state)
{
	enum { READS = 100 };
	static _Alignas(4096) char buffer[4096];
	struct io_event events[READS];
	struct iocb *reads[READS];
	aio_context_t context = 0;

	(void)state;
	c = cluster_shared(2, "timeout=20s");
	assert_int_equal(file_write(at(N1, "f"), "x"), 0);
	int fd = open(at(N1, "f"), O_RDONLY | O_DIRECT | O_CLOEXEC);
	struct iocb one = {.aio_fildes = (uint32_t)fd,
			   .aio_buf = (uintptr_t)buffer,
			   .aio_nbytes = sizeof(buffer)};
	for (int i = 0; i < READS; i++)
		reads[i] = &one;
	assert_int_equal(syscall(SYS_io_setup, READS, &context), 0);
	long submitted = syscall(SYS_io_submit, context, READS, reads);
	long done = syscall(SYS_io_getevents, context, 0, READS, events, &(struct timespec){0});
	assert_int_equal(syscall(SYS_io_destroy, context) + close(fd), 0);
	assert_int_equal(submitted, READS);
	assert_int_equal(done, READS);
}

/* With readahead in the background, any reader could fill the FUSE queue. So each page must be
 * cached by the time that posix_fadvise returns. */
static void readahead_does_not_queue_requests(void **state)
{
	enum { PAGES = 1000 };
	unsigned char cached;
	size_t page = (size_t)getpagesize(), count = 0;

	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other");
	assert_int_equal(file_write(at(N2, "f"), "x"), 0);
	assert_int_equal(truncate(at(N2, "f"), (off_t)(PAGES * page)), 0);
	int fd = open(at(N1, "f"), O_RDONLY | O_CLOEXEC);
	void *map = mmap(NULL, PAGES * page, PROT_READ, MAP_SHARED, fd, 0);
	for (size_t i = 0; i < PAGES; i++) {
		posix_fadvise(fd, (off_t)(i * page), (off_t)page, POSIX_FADV_WILLNEED);
		count += mincore((char *)map + i * page, page, &cached) == 0 && cached & 1;
	}
	assert_int_equal(munmap(map, PAGES * page) + close(fd), 0);
	assert_int_equal(count, PAGES);
}

/* Starts two nodes with a quick idle timer, and lets USER create t/f. */
static void start_with_file_of_user(void)
{
	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=50ms");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_shell_succeeds("mkdir -m 777 $m1/t; " AS_USER "sh -c 'echo other > $0/f' $m1/t");
}

/* The user whom the log names for a change also pays for that change. */
static void assert_log_names_only_the_user(void)
{
	assert_shell_succeeds("$ctl log --all t/f > $m1/log; grep -q 54321 $m1/log; test $(grep -c "
			      "root $m1/log) = "
			      "0");
}

/* The user closes the file before the store, so the data arrives in the kernel's writeback of the
 * page, and not in a call of the user. */
static void a_write_through_mmap_is_attributed_to_its_user(void **state)
{
	(void)state;
	start_with_file_of_user();
	setfsuid(USER);
	int fd = open(at(N1, "t/f"), O_RDWR | O_CLOEXEC);
	char *page = mmap(NULL, 6, PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	setfsuid(0);
	assert_ptr_not_equal(page, MAP_FAILED);
	memcpy(page, "saved\n", 6);
	assert_int_equal(munmap(page, 6), 0);
	assert_true(wait_until(has_saved, (void *)at(N2, "t/f"), CLUSTER_WAIT_MS));
	assert_log_names_only_the_user();
}

static bool has_mtime(void *seconds)
{
	struct stat st;
	return stat(at(N2, "t/f"), &st) == 0 && st.st_mtime == *(time_t *)seconds;
}

/* A time that is set while a held save is being published waits for the idle timer. */
static void an_mtime_published_by_the_idle_timer_is_attributed_to_its_user(void **state)
{
	(void)state;
	start_with_file_of_user();
	for (time_t seconds = 1; seconds <= 10; seconds++) {
		setfsuid(USER);
		int fd = open(at(N1, "t/f"), O_WRONLY | O_CLOEXEC);
		int failed = close(begin_held_save(N1, "t/f", "x"));
		failed += futimens(fd, (struct timespec[]){{seconds, 0}, {seconds, 0}});
		setfsuid(0);
		assert_int_equal(failed, 0);
		assert_true(wait_until(has_mtime, &seconds, CLUSTER_WAIT_MS));
		assert_int_equal(close(fd), 0);
	}
	assert_log_names_only_the_user();
}

/* A rename publishes what another user is still writing. Here root writes, so the file must keep
 * its set-user-ID bit, and `tallyctl log` must show no put by USER. */
static void a_write_is_not_attributed_to_the_user_who_renames_the_file(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=0");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_shell_succeeds("mkdir -m 777 $m1/t; touch $m1/t/f; chmod 4755 $m1/t/f");
	int fd = open(at(N1, "t/f"), O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, "root", 4), 4);
	setfsuid(USER);
	int failed = rename(at(N1, "t/f"), at(N1, "t/g"));
	setfsuid(0);
	assert_int_equal(failed + close(fd), 0);
	assert_shell_succeeds(
		"test -u $m2/t/g; test $($ctl log --all t | grep -c '54321 put') = 0");
}

/* Starts two nodes with a quota of 4 MiB, and makes t/f an empty file of a user. */
static void start_with_small_quota(void)
{
	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=0,quota=4M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_shell_succeeds("mkdir -m 777 $m1/t; " AS_USER "touch $m1/t/f; sync $m1/t/f");
}

/* The new times wait for the close, and are published with root's content. That content is larger
 * than a user's share. */
static void roots_write_is_not_charged_to_a_user_who_touches_the_file(void **state)
{
	static char content[(3 << 20) + 1];

	(void)state;
	start_with_small_quota();
	memset(content, 'x', sizeof(content) - 1);
	int fd = open(at(N1, "t/f"), O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, content, strlen(content)), strlen(content));
	setfsuid(USER);
	int users = open(at(N1, "t/f"), O_WRONLY | O_CLOEXEC), failed = futimens(users, NULL);
	setfsuid(0);
	failed += close(fd);
	assert_int_equal(failed + close(users), 0);
	assert_true(has_large(at(N2, "t/f"), content));
}

/* Root writes 3 MiB, which is more than a user's share of the 4 MiB quota. */
static void roots_rewrite_is_not_charged_to_an_earlier_writer(void **state)
{
	static char content[(3 << 20) + 1];

	(void)state;
	start_with_small_quota();
	memset(content, 'x', sizeof(content) - 1);
	setfsuid(USER);
	int users = open(at(N1, "t/f"), O_WRONLY | O_CLOEXEC);
	ssize_t written = write(users, "user", 4);
	setfsuid(0);
	int error = file_write(at(N1, "t/f"), content);
	close(users);
	assert_int_equal(written, 4);
	assert_int_equal(error, 0);
	assert_true(has_large(at(N2, "t/f"), content));
}

/* Root creates the file, and USER writes through root's descriptor. Root stays the owner. */
static void the_log_names_a_user_who_fills_a_new_file_of_root(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,writeback_idle=0");
	assert_shell_succeeds("mkdir $m1/t");
	int fd = open(at(N1, "t/f"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	setfsuid(USER);
	ssize_t written = write(fd, "user", 4);
	setfsuid(0);
	assert_int_equal(written + close(fd), 4);
	assert_log_names_only_the_user();
	assert_shell_succeeds("test $(stat -c %u $m2/t/f) = 0");
}

/* While a user's save is held on N1, root writes 6 MB through the quota of 4 MiB, and links the
 * file. Then N1 dies. The link makes the save store more. The limits that the save was held with
 * have been used up by then, although compaction has freed the space. */
static void a_users_held_save_is_published_after_root_churns_the_quota(void **state)
{
	static char part[200001];

	(void)state;
	c = cluster_up(3, "timeout=20s,allow_other,writeback_idle=0,quota=4M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_shell_succeeds("mkdir -m 777 $m1/t; " AS_USER "touch $m1/t/f");
	setfsuid(USER);
	int fd = begin_held_save(N1, "t/f", "saved\n");
	setfsuid(0);
	for (int i = 0; i < 30; i++) {
		memset(part, 'A' + i, sizeof(part) - 1);
		assert_int_equal(file_write(at(N2, "busy"), part), 0);
	}
	assert_shell_succeeds("ln $m2/t/f $m2/t/g");
	node_kill(c, N1);
	close(fd);
	assert_true(has_saved((void *)at(N2, "t/f")));
}

static int start_rewriting(int number)
{
	const char *script = formatted(
		"until test -e %s/stop; do dd if=/dev/urandom of=%s%d bs=1600k count=1; done",
		c->dir, at(N2, "busy"), number);
	return run_spawn((const char *[]){"sh", "-c", script, NULL}, "/dev/null");
}

/* Root's writers keep taking the store over its limit, while a dead machine's saves are published.
 * This test takes much CPU time, so it runs only if HELD_HUNT is set. */
static void a_users_held_save_survives_roots_flood(void **state)
{
	enum { FILES = 12, WRITERS = 3 };
	int fds[FILES], writers[WRITERS], saved = 0, status;

	(void)state;
	c = cluster_up(3, "timeout=20s,allow_other,writeback_idle=0,quota=8M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_shell_succeeds("mkdir -m 777 $m1/t");
	for (int i = 0; i < FILES; i++) {
		setfsuid(USER);
		file_write(at(N1, path("t/f%d", i)), "old\n");
		fds[i] = begin_held_save(N1, path("t/f%d", i), "saved\n");
		setfsuid(0);
		assert_shell_succeeds(formatted("ln $m2/t/f%d $m2/t/g%d", i, i));
	}
	for (int i = 0; i < WRITERS; i++)
		assert_true((writers[i] = start_rewriting(i)) > 0);
	node_kill(c, N1);
	for (int i = 0; i < FILES; i++) {
		close(fds[i]);
		saved += has_saved((void *)at(N2, path("t/f%d", i)));
	}
	assert_int_equal(file_write(path("%s/stop", c->dir), ""), 0);
	for (int i = 0; i < WRITERS; i++)
		assert_true(await_child_exit(writers[i], CLUSTER_WAIT_MS, &status));
	assert_int_equal(saved, FILES);
}

static void a_plain_save_is_one_log_entry(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=20s");
	assert_int_equal(file_write(at(N1, "f"), "old"), 0);
	cluster_settle(c);
	uint64_t before = node_status_number(c, N1, "applied_index");
	assert_int_equal(file_write(at(N1, "f"), "new"), 0);
	cluster_settle(c);
	assert_int_equal(node_status_number(c, N1, "applied_index"), before + 1);
}

#define TEST(f) cmocka_unit_test_teardown(f, cluster_leave)

static const struct CMUnitTest hunts[] = {
	TEST(a_users_held_save_survives_roots_flood),
};

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(publishing_a_held_new_file_keeps_the_directory_times),
		TEST(a_serial_get_sees_the_saves_of_its_own_machine),
		TEST(a_mount_reads_its_closed_save_under_any_name),
		TEST(asynchronous_direct_reads_do_not_queue_up),
		/* Each of these tests starts its own cluster. */
		TEST(fsync_and_flock_by_a_reader_publish_no_unfinished_save),
		TEST(a_busy_reader_never_publishes_an_empty_version),
		TEST(the_idle_timer_publishes_no_unfinished_save),
		TEST(a_closed_save_is_ordered_before_later_operations),
		TEST(a_serial_mount_shows_the_revision_of_its_own_save),
		TEST(a_held_save_survives_its_daemon),
		TEST(a_serial_mount_gets_the_save_of_a_dead_daemon),
		TEST(a_single_node_finds_its_save_after_a_crash),
		TEST(a_paused_daemon_does_not_republish_its_held_saves),
		TEST(closing_a_new_file_that_was_published_undoes_no_later_change),
		TEST(syncing_a_new_file_that_was_published_undoes_no_later_change),
		TEST(touching_a_new_file_that_was_published_undoes_no_later_change),
		TEST(a_new_file_is_not_repeated_after_its_publication_was_compacted),
		TEST(a_save_continues_whole_after_its_first_part_was_published),
		TEST(permissions_of_a_held_new_file_do_not_reach_a_later_save),
		TEST(chmod_of_a_new_file_that_was_published_undoes_no_later_change),
		TEST(the_last_close_reports_that_a_directory_has_taken_the_name),
		TEST(a_held_save_follows_remote_chmod_rename_and_unlink),
		TEST(a_held_save_does_not_overwrite_the_next_lock_holder),
		TEST(a_held_save_that_timed_out_does_not_land_late),
		TEST(a_delayed_truncation_does_not_undo_a_newer_save),
		TEST(a_held_save_reserves_its_space_in_the_quota),
		TEST(held_saves_cannot_exceed_a_users_share_of_the_quota),
		TEST(a_user_cannot_displace_a_new_file_through_its_escaped_name),
		TEST(held_saves_of_a_hard_linked_file_cannot_exceed_the_quota),
		TEST(links_added_after_held_saves_cannot_exceed_the_quota),
		TEST(readahead_does_not_queue_requests),
		TEST(a_write_through_mmap_is_attributed_to_its_user),
		TEST(an_mtime_published_by_the_idle_timer_is_attributed_to_its_user),
		TEST(a_write_is_not_attributed_to_the_user_who_renames_the_file),
		TEST(roots_write_is_not_charged_to_a_user_who_touches_the_file),
		TEST(roots_rewrite_is_not_charged_to_an_earlier_writer),
		TEST(the_log_names_a_user_who_fills_a_new_file_of_root),
		TEST(a_users_held_save_is_published_after_root_churns_the_quota),
		TEST(a_plain_save_is_one_log_entry),
	};

	script_use("tests/cluster/fs/held.sh");
	if (getenv("HELD_HUNT"))
		return cmocka_run_group_tests(hunts, NULL, NULL);
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
