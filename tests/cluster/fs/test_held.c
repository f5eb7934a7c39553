/* Tests held saves: what other machines, readers and crashes can do to a file between its
 * closes. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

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

#define AS_USER "setpriv --reuid=54321 --regid=54321 --clear-groups "

static struct cluster *c;

static const char *at(int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

/* Writes, and closes a duplicate, as `echo` does in a shell. */
static void echo(int fd, const char *text)
{
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	assert_int_equal(close(dup(fd)), 0);
}

static int begin_save(int node, const char *name, const char *text)
{
	int fd = open(at(node, name), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	assert_true(fd >= 0);
	echo(fd, "");
	echo(fd, text);
	return fd;
}

static void shell(const char *script)
{
	struct run_result r;
	run_shell(&r, "set -e; a=%s b=%s ctl='%s --endpoints %s --timeout 20s'; %s",
		  c->nodes[0].mount, c->nodes[1].mount, tallyctl_binary(), c->nodes[1].data,
		  script);
	if (r.status != 0)
		cluster_fail("`%s` ends with %d: %s%s", script, r.status, r.out, r.err);
	run_done(&r);
}

static bool has_large(const char *name, const char *text)
{
	size_t size;
	char *content = file_load(name, &size);
	bool same = content && size == strlen(text) && memcmp(content, text, size) == 0;
	free(content);
	return same;
}

static int versions(const char *name)
{
	char names[4096];
	int count = 0;
	dir_names(at(1, path("%s@", name)), names, sizeof(names));
	for (const char *blank = names; (blank = strchr(blank, ' ')); blank++)
		count++;
	return count;
}

static void no_call_of_a_reader_publishes(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=0");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(file_write(at(0, "old"), "old\n"), 0);
	int old = open(at(0, "old"), O_WRONLY | O_TRUNC | O_CLOEXEC),
	    made = open(at(0, "new"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	assert_int_equal(write(old, "half", 4) + write(made, "half", 4), 8);
	shell("for f in $a/old $a/new; do for as in '" AS_USER "' ''; do $as sh -ec '"
	      "exec 4<$0; sync $0; sync -d $0; flock -s 4; flock -u 4; flock -s 4; exec 4<&-; exec "
	      "4<$0; flock -x 4; exec 4<&-; "
	      "exec 4<$0; flock -x 4; flock -u 4' $f; done; done");
	assert_true(file_is(at(1, "old"), "old\n"));
	assert_int_equal(try_open(at(1, "new"), O_RDONLY), -ENOENT);
	assert_int_equal(close(old) + close(made), 0);
	assert_true(file_is(at(1, "old"), "half") && file_is(at(1, "new"), "half"));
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
	int fd = open(at(0, "f"), O_RDONLY | O_CLOEXEC);
	pid_t child = fork();
	if (child == 0) {
		setfsuid(54321);
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		for (;;)
			call(fd);
	}
	close(fd);
	return child;
}

/* A reader's call can wait behind the publication of one save, while the next save begins. */
static void nor_does_a_reader_that_has_waited_for_an_earlier_save(void **state)
{
	void (*calls[])(int fd) = {sync_as_reader, lock_as_reader};

	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=0");
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(file_write(at(0, "f"), "old\n"), 0);
	for (int i = 0; i < 2; i++) {
		pid_t reader = start_reader(calls[i]);
		shell("for i in $(seq 100); do echo $i > $a/f; done");
		kill(reader, SIGKILL);
		assert_int_equal(waitpid(reader, NULL, 0), reader);
		assert_true(file_is(at(1, "f"), "100\n"));
		shell("for v in $b/f@/*; do test -s $v; done");
	}
}

static void a_slow_program_shows_nothing_before_its_end(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,publish_idle=50ms");
	assert_int_equal(file_write(at(0, "f"), "old\n"), 0);
	int fd = begin_save(0, "f", "a\n"),
	    made = open(at(0, "new"), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	/* Once the idle timer has written back this later file, it has also examined both earlier
	 * files. */
	int log = open(at(0, "log"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
	shell("until test -e $b/log; do sleep 0.02; done; test ! -e $b/new; test $($ctl get f) = "
	      "old");
	assert_true(file_is(at(1, "f"), "old\n") && file_is(at(0, "f"), "a\n"));
	echo(fd, "b\n");
	assert_int_equal(close(fd) + close(made) + close(log), 0);
	assert_true(file_is(at(1, "f"), "a\nb\n"));
	assert_int_equal(versions("f"), 2);
}

static void a_closed_save_comes_before_whatever_follows_it(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s");
	shell("for i in 1 2 3 4 5 6 7 8 9 10; do echo $i > $a/f; done; test $(cat $b/f) = 10; test "
	      "$(cat $b/f@-3) = 7");
	assert_int_equal(versions("f"), 10);
	shell("for i in 1 2 3; do echo x > $a/x; echo $i > $a/g$i; ls $b | grep -qx g$i; echo x > "
	      "$a/x; echo y > $a/g$i;"
	      "$ctl put g$i z; test $(cat $a/g$i) = z; echo x > $a/x; echo $i > $a/h; test $($ctl "
	      "get h) = $i; done");
	shell("echo 1 > $a/k; echo 2 > $a/k; echo 3 >> $a/k; test \"$(cat $b/k)\" = '2\n3'; : > "
	      "$a/k; test ! -s $b/k");
}

static void a_serial_mount_shows_the_revision_of_its_own_save(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,consistency=serial");
	for (int i = 1; i <= 5; i++) {
		assert_int_equal(close(begin_save(0, "f", "x")) + close(begin_save(0, "f", "y")),
				 0);
		assert_int_equal(xattr_number(at(0, "f"), "user.tallyfs.version"), 2 * i);
	}
	shell("for i in 1 2 3; do echo a$i > $a/g; echo b > $a/g; read was < $a/g@-1; test $was = "
	      "a$i; done");
	shell("for i in 1 2 3; do echo $i > $a/g; echo c > $a/g; while read k v; do test $k != "
	      "revision: || r=$v; done < $a/@status;"
	      "test $(cat $a/g@$r) = c; done");
}

/* The daemon is killed before it can learn of the last close. */
static void a_directory_does_not_change_after_the_close_of_a_new_file(void **state)
{
	(void)state;
	struct stat held, published;
	c = cluster_shared(2, "timeout=20s");
	assert_int_equal(mkdir(at(0, "d"), 0755), 0);
	int fd = begin_save(0, "d/new", "a\n");
	/* The last close brings no new data, and returns before the save is published. tar would
	 * report a directory that changes afterwards. */
	assert_int_equal(stat(at(0, "d"), &held), 0);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(at(1, "d/new"), "a\n"));
	assert_int_equal(stat(at(1, "d"), &published), 0);
	assert_memory_equal(&held.st_ctim, &published.st_ctim, sizeof(held.st_ctim));
	assert_memory_equal(&held.st_mtim, &published.st_mtim, sizeof(held.st_mtim));
}

static void a_serial_get_sees_the_saves_of_its_own_machine(void **state)
{
	(void)state;
	c = cluster_shared(2, "timeout=20s");
	shell("for i in $(seq 40); do echo x > $a/f; echo $i > $a/f;"
	      "test $($ctl --endpoints ${a%/*}/data1 --consistency serial get f) = $i; done");
}

static void a_held_save_survives_its_daemon(void **state)
{
	static char large[700001];

	(void)state;
	c = cluster_up(3, "timeout=20s,publish_idle=0");
	memset(large, 'x', sizeof(large) - 1);
	shell("mkdir $a/d; echo old > $a/f; echo old > $a/unwritten; echo old > $a/put; : > "
	      "$a/empty");
	int fds[] = {begin_save(0, "f", "a\n"),      begin_save(0, "d/new", large),
		     begin_save(0, "unwritten", ""), begin_save(0, "put", "lost\n"),
		     begin_save(0, "removed", "x"),  begin_save(0, "empty", "e\n")};
	echo(fds[0], "b\n");
	assert_int_equal(unlink(at(0, "removed")), 0);
	assert_int_equal(rename(at(1, "d"), at(1, "e")), 0);
	assert_int_equal(node_end(c, 2), 0);
	node_start(c, 2);
	node_kill(c, 0);
	for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++)
		close(fds[i]);
	shell("$ctl put put later");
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
	int fd = begin_save(0, "f", "saved\n");
	node_kill(c, 0);
	close(fd);
	assert_true(wait_until(has_saved, (void *)at(1, "f"), CLUSTER_WAIT_MS));
}

static void a_single_node_finds_its_save_after_a_crash(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=20s,consistency=serial");
	int fd = begin_save(0, "f", "saved\n");
	node_kill(c, 0);
	close(fd);
	node_start(c, 0);
	assert_true(has_saved((void *)at(0, "f")));
}

static void a_holder_that_stood_still_neither_repeats_nor_undoes(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=20s,publish_idle=0");
	assert_int_equal(file_write(at(0, "goes_on"), ""), 0);
	int done = begin_save(0, "done", "a\n"), goes_on = begin_save(0, "goes_on", "a\n"),
	    made = begin_save(0, "made", "a\n");
	node_stop(c, 0);
	assert_true(file_is(at(1, "done"), "a\n") && file_is(at(1, "goes_on"), "a\n") &&
		    file_is(at(1, "made"), "a\n"));
	assert_int_equal(file_write(at(1, "done"), "later\n"), 0);
	node_continue(c, 0);
	echo(goes_on, "b\n");
	echo(made, "b\n");
	assert_int_equal(fsync(done), 0);
	assert_int_equal(close(done) + close(goes_on) + close(made), 0);
	assert_true(file_is(at(1, "goes_on"), "a\nb\n") && file_is(at(1, "made"), "a\nb\n"));
	assert_true(file_is(at(0, "done"), "later\n") && file_is(at(1, "done"), "later\n"));
}

static void other_machines_change_a_file_that_is_held(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,publish_idle=0");
	shell("echo old > $a/f; echo old > $a/gone");
	int first = begin_save(0, "f", "a\n"), second = begin_save(1, "f", "1\n"),
	    gone = begin_save(0, "gone", "a\n");
	shell("chmod 600 $b/f; rm $b/gone");
	echo(second, "2\n");
	assert_int_equal(close(second), 0);
	assert_int_equal(rename(at(1, "f"), at(1, "g")), 0);
	assert_true(file_is(at(1, "g"), "1\n2\n"));
	echo(first, "b\n");
	assert_int_equal(close(first) + close(gone), 0);
	assert_true(file_is(at(1, "g"), "a\nb\n"));
	shell("test $(stat -c %a $b/g) = 600; test ! -e $b/gone; ! grep -Lx -e old -e 2 -e b "
	      "$b/f@/* $b/g@/* 2>/dev/null | grep .");
}

static void a_held_save_does_not_outlive_its_lock(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=20s,publish_idle=0,lock_ttl=3s");
	assert_int_equal(file_write(at(0, "f"), "0"), 0);
	int lock = open(at(0, "f"), O_RDONLY | O_CLOEXEC);
	assert_int_equal(flock(lock, LOCK_EX), 0);
	int fd = begin_save(0, "f", "1");
	node_stop(c, 0);
	int other = open(at(1, "f"), O_RDWR | O_CLOEXEC);
	assert_int_equal(flock(other, LOCK_EX), 0);
	assert_int_equal(pwrite(other, "5", 1, 0), 1);
	assert_int_equal(close(other), 0);
	node_continue(c, 0);
	close(fd);
	close(lock);
	assert_true(file_is(at(1, "f"), "5") && file_is(at(0, "f"), "5"));
}

static bool saves_newer(void *ctx)
{
	(void)ctx;
	return file_write(at(1, "f"), "newer") == 0;
}

static bool appends_line(void *ctx)
{
	(void)ctx;
	return file_append(at(0, "f"), "\n") == 0;
}

static void a_held_save_that_timed_out_does_not_land_late(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=3s,publish_idle=0");
	assert_int_equal(file_write(at(0, "f"), "old"), 0);
	int fd = begin_save(0, "f", "");
	assert_int_equal(write(fd, "late", 4), 4);
	node_stop(c, 1);
	node_stop(c, 2);
	assert_int_equal(close(fd) == 0 ? 0 : errno, ETIMEDOUT);
	node_stop(c, 0);
	node_continue(c, 1);
	node_continue(c, 2);
	assert_true(wait_until(saves_newer, NULL, CLUSTER_WAIT_MS));
	node_continue(c, 0);
	assert_true(wait_until(appends_line, NULL, CLUSTER_WAIT_MS));
	cluster_settle(c);
	shell("grep -q ^newer $b/f");
}

static void a_late_empty_save_undoes_nothing(void **state)
{
	(void)state;
	c = cluster_up(3, "timeout=3s,publish_idle=0");
	assert_int_equal(file_write(at(0, "f"), "old"), 0);
	int fd = begin_save(0, "f", "");
	assert_int_equal(close(dup(fd)), 0);
	node_stop(c, 0);
	assert_true(wait_until(saves_newer, NULL, CLUSTER_WAIT_MS));
	node_continue(c, 0);
	assert_int_equal(close(fd), 0);
	assert_true(wait_until(appends_line, NULL, CLUSTER_WAIT_MS));
	shell("grep -q ^newer $b/f");
}

static void a_held_save_keeps_its_room(void **state)
{
	static char part[900001];

	(void)state;
	c = cluster_up(2, "timeout=20s,publish_idle=0,quota=4M");
	memset(part, 'x', sizeof(part) - 1);
	int fd = begin_save(0, "f", part), filled = 0;
	while (file_write(at(1, path("fill%d", filled)), part + 600000) == 0)
		filled++;
	assert_in_range(filled, 5, 11);
	assert_int_equal(close(fd), 0);
	assert_true(has_large(at(1, "f"), part));
}

/* Each held save needs no additional space when it is stored. Then another machine truncates its
 * file. */
static void held_saves_do_not_take_a_user_beyond_the_share(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=0,quota=64M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	shell("mkdir -m 777 $a/t; " AS_USER "bash -ec 'for i in {1..6}; do truncate -s 8M $1/$i; "
	      "exec {fd}<>$0/$i; : >&$fd; dd of=/dev/null skip=8388607 count=0 bs=1 <&$fd; "
	      "echo >&$fd; truncate -s 0 $1/$i; done' $a/t $b/t; test $(cat $b/t/* | wc -c) -le "
	      "33554432");
}

/* Opens d/f, runs the script, and saves through the descriptor. Then reads the file as `name`. */
static void save_and_read_back(const char *script, const char *name)
{
	for (int i = 0; i < 4; i++) {
		shell("rm -rf $a/t; mkdir -p $a/t/d; echo old > $a/t/d/f; sync $a/t/d/f");
		int fd = open(at(0, "t/d/f"), O_WRONLY | O_CLOEXEC);
		echo(fd, "");
		shell(script);
		cluster_settle(c);
		echo(fd, "new\n");
		assert_int_equal(close(fd), 0);
		if (!file_is(at(0, name), "new\n"))
			cluster_fail("after `%s`, an open misses the closed save", script);
	}
}

/* After some of these changes, a lookup can return another inode than the writer's. */
static void a_mount_reads_its_closed_save_under_any_name(void **state)
{
	(void)state;
	c = cluster_shared(2, "timeout=20s");
	save_and_read_back("chmod 600 $b/t/d/f", "t/d/f");
	save_and_read_back("ln $a/t/d/f $a/t/g", "t/g");
	save_and_read_back("mv $a/t/d $a/t/e", "t/e/f");
	save_and_read_back("mv $b/t/d/f $b/t/g", "t/g");
	int fd = begin_save(0, "t/d/made", "new\n");
	shell("mv $b/t/d $b/t/moved");
	assert_int_equal(close(fd), 0);
	assert_true(file_is(at(0, "t/moved/made"), "new\n"));
}

/* The names NAME and %NAME= exclude each other, because both spell one key of etcd's API. */
static void no_user_drops_a_new_file_by_its_other_spelling(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=0");
	assert_int_equal(chmod(c->dir, 0755), 0);
	shell("mkdir -m 1777 $a/t; " AS_USER "touch $a/t/own $a/t/%planted=");
	int fds[] = {open(at(0, "t/excl"), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644),
		     begin_save(0, "t/held", "x"),
		     open(at(0, "t/local"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644)};
	shell(AS_USER "sh -c 'for f in $1/%excl= $1/%held= $0/%local=; do "
		      "touch $f; ln $0/own $f; ln $1/own $f; cp $0/own $0/x; mv ${f%/*}/x $f; "
		      "done; true' $a/t $b/t");
	for (int i = 0; i < 3; i++)
		assert_int_equal(close(fds[i]), 0);
	shell("test -e $b/t/excl -a -e $b/t/held -a -e $b/t/local");
	/* A shell reports an error of open(2), but none of close(2). */
	assert_int_equal(open(at(0, "t/planted"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644), -1);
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
	while (links < LINKS && link(at(1, "t/f"), at(1, path("t/%d", links))) == 0)
		links++;
	assert_true(links == LINKS || errno == ENOSPC);
	assert_int_equal(truncate(at(1, "t/f"), INLINE_BYTES), 0);
	return links;
}

/* A user holds many saves of one byte, each on another version of one file. The store has history
 * of root, so the user's saves must be refused before they could push that history out. */
static void hold_expensive_saves(bool links_first)
{
	char content[INLINE_BYTES + 1];
	int fds[SAVES], published = 0, closed = 0, links = LINKS;

	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=0,quota=16M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	shell("mkdir -m 777 $a/t; echo 1 > $a/conf; echo 2 > $a/conf; " AS_USER "touch $a/t/f");
	for (int i = 0; i < SAVES; i++) {
		assert_int_equal(file_write(at(1, "t/f"), path("%*d", SAVES, i)), 0);
		setfsuid(54321);
		fds[i] = open(at(0, "t/f"), O_WRONLY | O_CLOEXEC);
		setfsuid(0);
		echo(fds[i], "");
	}
	if (links_first)
		assert_int_equal(make_expensive(), LINKS);
	setfsuid(54321);
	for (int i = 0; i < SAVES; i++)
		if (pwrite(fds[i], "y", 1, i) == 1)
			closed += close(dup(fds[i])) == 0;
	setfsuid(0);
	if (!links_first)
		links = make_expensive();
	setfsuid(54321);
	for (int i = 0; i < SAVES; i++)
		close(fds[i]);
	setfsuid(0);
	assert_true(file_read(at(1, "t/f"), content, sizeof(content)) > 0);
	for (int i = 0; i < SAVES; i++)
		published += content[i] == 'y';
	assert_true(closed > 0);
	assert_in_range(published, closed, (16 << 20) / ((links + 1) * INLINE_BYTES));
}

static void held_saves_do_not_take_the_store_beyond_the_quota(void **state)
{
	(void)state;
	hold_expensive_saves(true);
}

static void nor_do_they_if_the_links_come_later(void **state)
{
	(void)state;
	hold_expensive_saves(false);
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
	assert_int_equal(file_write(at(0, "f"), "x"), 0);
	int fd = open(at(0, "f"), O_RDONLY | O_DIRECT | O_CLOEXEC);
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

/* Readahead in the background would do the same, and needs only a readable file. */
static void nor_does_readahead(void **state)
{
	enum { PAGES = 1000 };
	unsigned char cached;
	size_t page = (size_t)getpagesize(), count = 0;

	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other");
	assert_int_equal(file_write(at(1, "f"), "x"), 0);
	assert_int_equal(truncate(at(1, "f"), (off_t)(PAGES * page)), 0);
	int fd = open(at(0, "f"), O_RDONLY | O_CLOEXEC);
	void *map = mmap(NULL, PAGES * page, PROT_READ, MAP_SHARED, fd, 0);
	for (size_t i = 0; i < PAGES; i++) {
		posix_fadvise(fd, (off_t)(i * page), (off_t)page, POSIX_FADV_WILLNEED);
		count += mincore((char *)map + i * page, page, &cached) == 0 && cached & 1;
	}
	assert_int_equal(munmap(map, PAGES * page) + close(fd), 0);
	assert_int_equal(count, PAGES);
}

static void start_with_file_of_user(void)
{
	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=50ms");
	assert_int_equal(chmod(c->dir, 0755), 0);
	shell("mkdir -m 777 $a/t; " AS_USER "sh -c 'echo other > $0/f' $a/t");
}

/* The user whom the log names for a change also pays for that change. */
static void assert_log_names_only_the_user(void)
{
	shell("$ctl log --all t/f > $a/log; grep -q 54321 $a/log; test $(grep -c root $a/log) = 0");
}

static void a_change_through_a_mapping_counts_for_its_user(void **state)
{
	(void)state;
	start_with_file_of_user();
	setfsuid(54321);
	int fd = open(at(0, "t/f"), O_RDWR | O_CLOEXEC);
	char *page = mmap(NULL, 6, PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	setfsuid(0);
	assert_ptr_not_equal(page, MAP_FAILED);
	memcpy(page, "saved\n", 6);
	assert_int_equal(munmap(page, 6), 0);
	assert_true(wait_until(has_saved, (void *)at(1, "t/f"), CLUSTER_WAIT_MS));
	assert_log_names_only_the_user();
}

static bool has_mtime(void *seconds)
{
	struct stat st;
	return stat(at(1, "t/f"), &st) == 0 && st.st_mtime == *(time_t *)seconds;
}

/* A time that is set while a held save is being published waits for the idle timer. */
static void so_does_a_time_that_the_daemon_publishes(void **state)
{
	(void)state;
	start_with_file_of_user();
	for (time_t seconds = 1; seconds <= 10; seconds++) {
		setfsuid(54321);
		int fd = open(at(0, "t/f"), O_WRONLY | O_CLOEXEC);
		int failed = close(begin_save(0, "t/f", "x"));
		failed += futimens(fd, (struct timespec[]){{seconds, 0}, {seconds, 0}});
		setfsuid(0);
		assert_int_equal(failed, 0);
		assert_true(wait_until(has_mtime, &seconds, CLUSTER_WAIT_MS));
		assert_int_equal(close(fd), 0);
	}
	assert_log_names_only_the_user();
}

/* A rename publishes what another user is still writing. */
static void a_change_counts_for_its_writer_whoever_publishes_it(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=0");
	assert_int_equal(chmod(c->dir, 0755), 0);
	shell("mkdir -m 777 $a/t; touch $a/t/f; chmod 4755 $a/t/f");
	int fd = open(at(0, "t/f"), O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, "root", 4), 4);
	setfsuid(54321);
	int failed = rename(at(0, "t/f"), at(0, "t/g"));
	setfsuid(0);
	assert_int_equal(failed + close(fd), 0);
	shell("test -u $b/t/g; test $($ctl log --all t | grep -c '54321 put') = 0");
}

/* Starts two nodes with a quota of 4 MiB, and makes t/f an empty file of a user. */
static void start_with_small_quota(void)
{
	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=0,quota=4M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	shell("mkdir -m 777 $a/t; " AS_USER "touch $a/t/f; sync $a/t/f");
}

/* The new times wait for the close, and are published with root's content. That content is larger
 * than a user's share. */
static void a_touch_leaves_roots_write_to_root(void **state)
{
	static char content[(3 << 20) + 1];

	(void)state;
	start_with_small_quota();
	memset(content, 'x', sizeof(content) - 1);
	int fd = open(at(0, "t/f"), O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, content, strlen(content)), strlen(content));
	setfsuid(54321);
	int users = open(at(0, "t/f"), O_WRONLY | O_CLOEXEC), failed = futimens(users, NULL);
	setfsuid(0);
	failed += close(fd);
	assert_int_equal(failed + close(users), 0);
	assert_true(has_large(at(1, "t/f"), content));
}

static void so_does_a_write_that_root_replaces(void **state)
{
	static char content[(3 << 20) + 1];

	(void)state;
	start_with_small_quota();
	memset(content, 'x', sizeof(content) - 1);
	setfsuid(54321);
	int users = open(at(0, "t/f"), O_WRONLY | O_CLOEXEC);
	ssize_t written = write(users, "user", 4);
	setfsuid(0);
	int error = file_write(at(0, "t/f"), content);
	close(users);
	assert_int_equal(written, 4);
	assert_int_equal(error, 0);
	assert_true(has_large(at(1, "t/f"), content));
}

static void the_log_names_a_user_who_fills_a_new_file_of_root(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=20s,allow_other,publish_idle=0");
	shell("mkdir $a/t");
	int fd = open(at(0, "t/f"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	setfsuid(54321);
	ssize_t written = write(fd, "user", 4);
	setfsuid(0);
	assert_int_equal(written + close(fd), 4);
	assert_log_names_only_the_user();
	shell("test $(stat -c %u $b/t/f) = 0");
}

/* The link makes the save store more. The limits that the save was held with have been used up by
 * then, although compaction has freed the space. */
static void a_users_held_save_outlives_its_budget(void **state)
{
	static char part[200001];

	(void)state;
	c = cluster_up(3, "timeout=20s,allow_other,publish_idle=0,quota=4M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	shell("mkdir -m 777 $a/t; " AS_USER "touch $a/t/f");
	setfsuid(54321);
	int fd = begin_save(0, "t/f", "saved\n");
	setfsuid(0);
	for (int i = 0; i < 30; i++) {
		memset(part, 'A' + i, sizeof(part) - 1);
		assert_int_equal(file_write(at(1, "busy"), part), 0);
	}
	shell("ln $b/t/f $b/t/g");
	node_kill(c, 0);
	close(fd);
	assert_true(has_saved((void *)at(1, "t/f")));
}

static int start_rewriting(int number)
{
	const char *script =
		path("until test -e %s/stop; do dd if=/dev/urandom of=%s%d bs=1600k count=1; done",
		     c->dir, at(1, "busy"), number);
	return run_spawn((const char *[]){"sh", "-c", script, NULL}, "/dev/null");
}

/* Root's writers keep taking the store over its limit, while a dead machine's saves are published.
 * This test takes much CPU time, so it runs only if HELD_HUNT is set. */
static void a_users_held_save_survives_roots_flood(void **state)
{
	enum { FILES = 12, WRITERS = 3 };
	int fds[FILES], writers[WRITERS], saved = 0, status;

	(void)state;
	c = cluster_up(3, "timeout=20s,allow_other,publish_idle=0,quota=8M");
	assert_int_equal(chmod(c->dir, 0755), 0);
	shell("mkdir -m 777 $a/t");
	for (int i = 0; i < FILES; i++) {
		setfsuid(54321);
		file_write(at(0, path("t/f%d", i)), "old\n");
		fds[i] = begin_save(0, path("t/f%d", i), "saved\n");
		setfsuid(0);
		shell(path("ln $b/t/f%d $b/t/g%d", i, i));
	}
	for (int i = 0; i < WRITERS; i++)
		assert_true((writers[i] = start_rewriting(i)) > 0);
	node_kill(c, 0);
	for (int i = 0; i < FILES; i++) {
		close(fds[i]);
		saved += has_saved((void *)at(1, path("t/f%d", i)));
	}
	assert_int_equal(file_write(path("%s/stop", c->dir), ""), 0);
	for (int i = 0; i < WRITERS; i++)
		assert_true(run_wait(writers[i], CLUSTER_WAIT_MS, &status));
	assert_int_equal(saved, FILES);
}

static void a_plain_save_is_one_log_entry(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=20s");
	assert_int_equal(file_write(at(0, "f"), "old"), 0);
	cluster_settle(c);
	uint64_t before = node_number(c, 0, "applied_index");
	assert_int_equal(file_write(at(0, "f"), "new"), 0);
	cluster_settle(c);
	assert_int_equal(node_number(c, 0, "applied_index"), before + 1);
}

#define STORY(f) cmocka_unit_test_teardown(f, cluster_leave)

static const struct CMUnitTest hunts[] = {
	STORY(a_users_held_save_survives_roots_flood),
};

int main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(a_directory_does_not_change_after_the_close_of_a_new_file),
		STORY(a_serial_get_sees_the_saves_of_its_own_machine),
		STORY(a_mount_reads_its_closed_save_under_any_name),
		STORY(asynchronous_direct_reads_do_not_queue_up),
		/* Each of these tests starts its own cluster. */
		STORY(no_call_of_a_reader_publishes),
		STORY(nor_does_a_reader_that_has_waited_for_an_earlier_save),
		STORY(a_slow_program_shows_nothing_before_its_end),
		STORY(a_closed_save_comes_before_whatever_follows_it),
		STORY(a_serial_mount_shows_the_revision_of_its_own_save),
		STORY(a_held_save_survives_its_daemon),
		STORY(a_serial_mount_gets_the_save_of_a_dead_daemon),
		STORY(a_single_node_finds_its_save_after_a_crash),
		STORY(a_holder_that_stood_still_neither_repeats_nor_undoes),
		STORY(other_machines_change_a_file_that_is_held),
		STORY(a_held_save_does_not_outlive_its_lock),
		STORY(a_held_save_that_timed_out_does_not_land_late),
		STORY(a_late_empty_save_undoes_nothing),
		STORY(a_held_save_keeps_its_room),
		STORY(held_saves_do_not_take_a_user_beyond_the_share),
		STORY(no_user_drops_a_new_file_by_its_other_spelling),
		STORY(held_saves_do_not_take_the_store_beyond_the_quota),
		STORY(nor_do_they_if_the_links_come_later),
		STORY(nor_does_readahead),
		STORY(a_change_through_a_mapping_counts_for_its_user),
		STORY(so_does_a_time_that_the_daemon_publishes),
		STORY(a_change_counts_for_its_writer_whoever_publishes_it),
		STORY(a_touch_leaves_roots_write_to_root),
		STORY(so_does_a_write_that_root_replaces),
		STORY(the_log_names_a_user_who_fills_a_new_file_of_root),
		STORY(a_users_held_save_outlives_its_budget),
		STORY(a_plain_save_is_one_log_entry),
	};

	if (getenv("HELD_HUNT"))
		return cmocka_run_group_tests(hunts, NULL, NULL);
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
