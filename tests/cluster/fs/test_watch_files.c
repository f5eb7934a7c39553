/* Tests @watch. Each change below a directory is reported once and in order, to any number of
 * readers, however they wait.
 *
 * DIR/@watch and NAME@watch are virtual files. A read returns a line for each change: the revision,
 * the kind and the path, separated by tabs. A rename has both paths. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/fsuid.h>
#include <sys/resource.h>
#include <sys/select.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

enum { ROOT = 0, ALICE = 1001, BOB = 1002 };
#define BLOCKING 0 /* open_watch() without O_NONBLOCK */

static int open_watch(const char *name, int flags)
{
	int fd = open(name, O_RDONLY | O_CLOEXEC | flags);
	if (fd < 0)
		cluster_fail("%s: %s", name, strerror(errno));
	return fd;
}

static bool readable(int fd, int limit_ms)
{
	struct pollfd p = {.fd = fd, .events = POLLIN};
	return poll(&p, 1, limit_ms) == 1;
}

/* The watch must deliver exactly these lines, and nothing after them. */
static void assert_watch_lines(int fd, const char *expected)
{
	char got[8192];
	size_t size = 0, want = strlen(expected);
	while (size < want) {
		if (!readable(fd, CLUSTER_WAIT_MS))
			cluster_fail("after \"%.*s\" nothing more came of \"%s\"", (int)size, got,
				     expected);
		ssize_t n = read(fd, got + size, sizeof(got) - 1 - size);
		if (n <= 0)
			cluster_fail("read: %s", n ? strerror(errno) : "the end");
		size += (size_t)n;
	}
	got[size] = '\0';
	assert_string_equal(got, expected);
	assert_false(readable(fd, 0));
}

static void assert_read_fails_with(int fd, int error)
{
	char byte;
	assert_int_equal(read(fd, &byte, 1), -1);
	assert_int_equal(errno, error);
}

static void must_write(const char *name, const char *text)
{
	int error = file_write(name, text);
	if (error)
		cluster_fail("writing %s: %s", name, strerror(-error));
}

/* Returns the newest revision of the first node. */
static int revision(const struct cluster *c)
{
	return (int)node_status_number(c, 0, "revision");
}

/* Watches the root, a directory and a file, and makes nine revisions. Each watch must report only
 * its part. Spaces, backslashes and newlines in names are escaped, and a renamed directory gives a
 * line for each of its files too. */
static void assert_watches_report_changes_in_order(const char *options)
{
	struct cluster *c = cluster_up(1, options);
	const char *m = c->nodes[0].mount;
	assert_int_equal(mkdir(path("%s/d", m), 0755), 0);
	must_write(path("%s/d/k", m), "before");
	int all = open_watch(path("%s/@watch", m), BLOCKING);
	int dir = open_watch(path("%s/d/@watch", m), BLOCKING);
	int key = open_watch(path("%s/d/k@watch", m), BLOCKING);
	int rev = revision(c);
	must_write(formatted("%s/d/a b", m), "x");
	must_write(path("%s/d/k", m), "y");
	must_write(path("%s/dd", m), "elsewhere");
	assert_int_equal(chmod(path("%s/d/k", m), 0600), 0);
	assert_int_equal(rename(path("%s/d/k", m), path("%s/l\\\n\303\244\377", m)), 0);
	assert_int_equal(mkdir(path("%s/d/e", m), 0755), 0);
	must_write(path("%s/d/e/f", m), "z");
	assert_int_equal(rename(path("%s/d/e", m), path("%s/d/g", m)), 0);
	assert_int_equal(unlink(path("%s/d/g/f", m)), 0);
	char below[1024];
	snprintf(below, sizeof(below),
		 "%d\tput\td/a\\ "
		 "b\n%d\tput\td/k\n%d\tput\td/k\n%d\trename\td/"
		 "k\tl\\\\\\n\303\244\\377\n%d\tput\td/e\n%d\tput\td/e/f\n"
		 "%d\trename\td/e\td/g\n%d\trename\td/e/f\td/g/f\n%d\tdelete\td/g/f\n",
		 rev + 1, rev + 2, rev + 4, rev + 5, rev + 6, rev + 7, rev + 8, rev + 8, rev + 9);
	assert_watch_lines(dir, below);
	assert_watch_lines(
		key, path("%d\tput\td/k\n%d\tput\td/k\n%d\trename\td/k\tl\\\\\\n\303\244\\377\n",
			  rev + 2, rev + 4, rev + 5));
	char everything[1024];
	char *after = strstr(below, path("%d\tput\td/k\n", rev + 4));
	snprintf(everything, sizeof(everything), "%.*s%d\tput\tdd\n%s", (int)(after - below), below,
		 rev + 3, after);
	assert_watch_lines(all, everything);
	close(all);
	close(dir);
	close(key);
}

static void watch_reports_changes_in_order_on_a_linearizable_mount(void **state)
{
	(void)state;
	assert_watches_report_changes_in_order("consistency=linearizable");
}

static void watch_reports_changes_in_order_on_a_serial_mount(void **state)
{
	(void)state;
	assert_watches_report_changes_in_order("consistency=serial");
}

static void watch_file_is_hidden_read_only_and_not_seekable(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[0].mount;
	char names[256];
	struct stat st;
	assert_int_equal(mkdir(path("%s/d", m), 0751), 0);
	must_write(path("%s/k", m), "x");
	assert_int_equal(stat(path("%s/d/@watch", m), &st), 0);
	assert_int_equal(st.st_mode, S_IFREG | 0440);
	dir_names(m, names, sizeof(names));
	assert_string_equal(names, "d k ");
	dir_names(path("%s/d", m), names, sizeof(names));
	assert_string_equal(names, "");
	assert_int_equal(try_open(path("%s/d/@watch", m), O_WRONLY), -EROFS);
	assert_int_equal(try_open(path("%s/d/@watch", m), O_RDONLY | O_TRUNC), -EROFS);
	assert_int_equal(try_open(path("%s/missing@watch", m), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(path("%s/missing/@watch", m), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(path("%s/k/@watch", m), O_RDONLY), -ENOTDIR);
	int fd = open_watch(path("%s/k@watch", m), BLOCKING);
	assert_int_equal(lseek(fd, 0, SEEK_CUR), -1);
	assert_int_equal(errno, ESPIPE);
	/* The kernel may still cache the name of the watch, but the watched file is gone. */
	assert_int_equal(unlink(path("%s/k", m)), 0);
	assert_int_equal(try_open(path("%s/k@watch", m), O_RDONLY), -ENOENT);
	/* A watch belongs to a path, so it also reports a new file at that path. */
	int rev = revision(c);
	must_write(path("%s/k", m), "again");
	assert_watch_lines(fd, formatted("%d\tdelete\tk\n%d\tput\tk\n", rev, rev + 1));
	close(fd);
}

/* The lines must have equal lengths, so this needs the one-digit revisions of a new cluster. A
 * buffer that is too small for one line gets a part of it. */
static void watch_read_returns_as_many_whole_lines_as_fit(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[0].mount;
	char got[64];
	must_write(path("%s/k", m), "x");
	int fd = open_watch(path("%s/k@watch", m), O_NONBLOCK);
	assert_read_fails_with(fd, EAGAIN);
	int rev = revision(c);
	for (int i = 0; i < 3; i++)
		must_write(path("%s/k", m), "y");
	size_t line = strlen(formatted("%d\tput\tk\n", rev + 1));
	assert_int_equal(read(fd, got, 2 * line + 1), 2 * line);
	assert_memory_equal(got, formatted("%d\tput\tk\n%d\tput\tk\n", rev + 1, rev + 2), 2 * line);
	assert_int_equal(read(fd, got, 3), 3);
	assert_int_equal(read(fd, got + 3, sizeof(got) - 3), line - 3);
	assert_memory_equal(got, formatted("%d\tput\tk\n", rev + 3), line);
	assert_read_fails_with(fd, EAGAIN);
	close(fd);
}

struct later {
	char name[160];
	int after_ms;
};

static void *write_later(void *ctx)
{
	struct later *l = ctx;
	poll(NULL, 0, l->after_ms);
	return (void *)(intptr_t)file_write(l->name, "later");
}

/* Starts a thread that writes the file while the caller waits. */
static pthread_t start_writer(struct later *l, const char *name)
{
	pthread_t thread;
	snprintf(l->name, sizeof(l->name), "%s", name);
	l->after_ms = 50;
	assert_int_equal(pthread_create(&thread, NULL, write_later, l), 0);
	return thread;
}

static void join_writer(pthread_t thread)
{
	void *error;
	assert_int_equal(pthread_join(thread, &error), 0);
	assert_null(error);
}

static void watch_wakes_read_poll_select_and_epoll(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, DEFAULT_OPTIONS);
	const char *name = path("%s/k", c->nodes[0].mount);
	struct later l;
	char got[64];
	must_write(name, "x");
	int fd = open_watch(path("%s@watch", name), BLOCKING);
	int rev = revision(c);

	pthread_t writer = start_writer(&l, name);
	assert_int_equal(read(fd, got, sizeof(got)), strlen(formatted("%d\tput\tk\n", rev + 1)));
	join_writer(writer);

	assert_false(readable(fd, /*limit_ms=*/0));
	writer = start_writer(&l, name);
	assert_true(readable(fd, CLUSTER_WAIT_MS));
	join_writer(writer);
	assert_watch_lines(fd, formatted("%d\tput\tk\n", rev + 2));

	writer = start_writer(&l, name);
	fd_set set;
	FD_ZERO(&set);
	FD_SET(fd, &set);
	struct timeval limit = {.tv_sec = CLUSTER_WAIT_MS / 1000};
	assert_int_equal(select(fd + 1, &set, NULL, NULL, &limit), 1);
	join_writer(writer);
	assert_watch_lines(fd, formatted("%d\tput\tk\n", rev + 3));

	int epoll = epoll_create1(EPOLL_CLOEXEC);
	struct epoll_event e = {.events = EPOLLIN | EPOLLET};
	assert_int_equal(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &e), 0);
	/* Edge-triggered epoll reports each new change, although nothing was read. */
	for (int i = 4; i < 7; i++) {
		writer = start_writer(&l, name);
		assert_int_equal(epoll_wait(epoll, &e, 1, CLUSTER_WAIT_MS), 1);
		join_writer(writer);
	}
	assert_watch_lines(
		fd, formatted("%d\tput\tk\n%d\tput\tk\n%d\tput\tk\n", rev + 4, rev + 5, rev + 6));
	close(epoll);
	close(fd);
}

static void caught(int number)
{
	(void)number;
}

static void a_signal_interrupts_a_watch_read_unless_ignored(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, DEFAULT_OPTIONS);
	int fd = open_watch(path("%s/@watch", c->nodes[0].mount), BLOCKING);
	struct sigaction action = {.sa_handler = caught}, before;
	/* The signal repeats, because the first one can arrive before the read. */
	struct itimerval soon = {{.tv_usec = 100000}, {.tv_usec = 100000}}, off = {0};

	sigaction(SIGALRM, &action, &before);
	setitimer(ITIMER_REAL, &soon, NULL);
	assert_read_fails_with(fd, EINTR);
	/* An ignored signal does not interrupt the read. */
	struct later l;
	action.sa_handler = SIG_IGN;
	sigaction(SIGALRM, &action, NULL);
	soon.it_value.tv_usec = 10000;
	soon.it_interval.tv_usec = 10000;
	setitimer(ITIMER_REAL, &soon, NULL);
	int rev = revision(c);
	pthread_t writer = start_writer(&l, path("%s/k", c->nodes[0].mount));
	assert_watch_lines(fd, formatted("%d\tput\tk\n", rev + 1));
	join_writer(writer);
	setitimer(ITIMER_REAL, &off, NULL);
	sigaction(SIGALRM, &before, NULL);
	close(fd);
}

/* Reads from the watch until `marker` appears. */
static char *read_until(int fd, const char *marker, char *got, size_t room)
{
	size_t size = 0;
	got[0] = '\0';
	while (!strstr(got, marker)) {
		assert_true(size + 1 < room);
		if (!readable(fd, CLUSTER_WAIT_MS))
			cluster_fail("\"%s\" was not reported, only:\n%s", marker, got);
		ssize_t n = read(fd, got + size, room - 1 - size);
		if (n <= 0)
			cluster_fail("read: %s", n ? strerror(errno) : "the end");
		size += (size_t)n;
		got[size] = '\0';
	}
	return got;
}

/* Runs in a thread, and writes 60 files to a directory. Returns the first error, or NULL. */
static void *write_many(void *ctx)
{
	const char *dir = ctx;
	int error = 0;
	for (int i = 0; i < scaled_count(60) && !error; i++)
		error = file_write(path("%s/k%d", dir, i), "x");
	return (void *)(intptr_t)error;
}

/* Expects rising revisions, and a line for each write of the two threads and for the file
 * "last". */
static void assert_reported_once_in_order(const char *lines)
{
	unsigned long last = 0;
	int count = 0;
	for (const char *line = lines; *line; line = strchr(line, '\n') + 1, count++) {
		unsigned long rev = strtoul(line, NULL, 10);
		assert_true(rev > last);
		last = rev;
	}
	assert_int_equal(count, 2 * scaled_count(60) + 1);
}

static void assert_three_nodes_report_same_events(const char *options)
{
	struct cluster *c = cluster_up(3, options);
	static char got[3][16384];
	int fd[3];
	pthread_t writers[2];
	assert_int_equal(mkdir(path("%s/d", c->nodes[0].mount), 0755), 0);
	cluster_settle(c);
	for (int i = 0; i < 3; i++)
		fd[i] = open_watch(path("%s/d/@watch", c->nodes[i].mount), BLOCKING);
	char dirs[2][160];
	for (int i = 0; i < 2; i++) {
		snprintf(dirs[i], sizeof(dirs[i]), "%s/d", c->nodes[i + 1].mount);
		assert_int_equal(pthread_create(&writers[i], NULL, write_many, dirs[i]), 0);
	}
	for (int i = 0; i < 2; i++)
		join_writer(writers[i]);
	must_write(path("%s/d/last", c->nodes[0].mount), "x");
	for (int i = 0; i < 3; i++) {
		assert_reported_once_in_order(
			read_until(fd[i], "\tput\td/last\n", got[i], sizeof(got[i])));
		assert_string_equal(got[i], got[0]);
		close(fd[i]);
	}
}

static void all_linearizable_mounts_report_the_same_watch_events(void **state)
{
	(void)state;
	assert_three_nodes_report_same_events("consistency=linearizable");
}

static void all_serial_mounts_report_the_same_watch_events(void **state)
{
	(void)state;
	assert_three_nodes_report_same_events("consistency=serial");
}

static void watch_omits_changes_completed_before_its_open(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	for (int i = 0; i < scaled_count(40); i++) {
		const char *there = c->nodes[i % 3].mount;
		must_write(path("%s/before", there), "x");
		int fd = open_watch(path("%s/@watch", c->nodes[(i + 1) % 3].mount), BLOCKING);
		must_write(path("%s/after", there), "x");
		char got[256];
		read_until(fd, "\n", got, sizeof(got));
		if (!strstr(got, "\tput\tafter\n") || strstr(got, "before"))
			cluster_fail("round %d reported: %s", i, got);
		close(fd);
	}
}

static void a_watch_outlives_the_leader(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=10s");
	int leader = cluster_leader(c);
	int here = (leader + 1) % 3;
	char got[1024];
	int fd = open_watch(path("%s/@watch", c->nodes[here].mount), BLOCKING);
	must_write(path("%s/one", c->nodes[leader].mount), "x");
	node_kill(c, leader);
	must_write(path("%s/two", c->nodes[(leader + 2) % 3].mount), "x");
	read_until(fd, "two\n", got, sizeof(got));
	unsigned long rev = strtoul(got, NULL, 10);
	assert_string_equal(got, formatted("%lu\tput\tone\n%lu\tput\ttwo\n", rev, rev + 1));
	close(fd);
	node_start(c, leader);
}

static void compact(const struct cluster *c, int rev)
{
	struct run_result r;
	tallyctl(c, 0, &r, "compact", formatted("%d", rev), NULL);
	if (r.status != 0)
		cluster_fail("compact: %s", r.err);
	run_result_free(&r);
}

/* @REV/@watch first replays all changes after REV, and then follows new ones. */
static void watch_below_a_revision_path_starts_after_that_revision(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[0].mount;
	assert_int_equal(mkdir(path("%s/d", m), 0755), 0);
	must_write(path("%s/d/k", m), "x");
	int rev = revision(c);
	must_write(path("%s/d/l", m), "x");
	must_write(path("%s/d/k", m), "y");
	must_write(path("%s/m", m), "y");
	int root = open_watch(path("%s/@%d/@watch", m, rev), BLOCKING);
	int dir = open_watch(path("%s/d/@%d/@watch", m, rev), BLOCKING);
	int key = open_watch(path("%s/@%d/d/k@watch", m, rev), BLOCKING);
	must_write(path("%s/d/k", m), "z");
	assert_watch_lines(root, path("%d\tput\td/l\n%d\tput\td/k\n%d\tput\tm\n%d\tput\td/k\n",
				      rev + 1, rev + 2, rev + 3, rev + 4));
	assert_watch_lines(
		dir, path("%d\tput\td/l\n%d\tput\td/k\n%d\tput\td/k\n", rev + 1, rev + 2, rev + 4));
	assert_watch_lines(key, path("%d\tput\td/k\n%d\tput\td/k\n", rev + 2, rev + 4));
	assert_int_equal(try_open(path("%s/@%d/d/l@watch", m, rev), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(path("%s/@%d/@watch", m, rev + 5), O_RDONLY), -ENOENT);
	/* A watch can start at the compact revision, because all later changes are still there. */
	compact(c, rev + 2);
	assert_int_equal(try_open(path("%s/@%d/@watch", m, rev), O_RDONLY), -ENODATA);
	assert_int_equal(try_open(path("%s/@%d/@watch", m, rev + 1), O_RDONLY), -ENODATA);
	int left = open_watch(path("%s/@%d/@watch", m, rev + 2), BLOCKING);
	assert_watch_lines(left, path("%d\tput\tm\n%d\tput\td/k\n", rev + 3, rev + 4));
	close(left);
	close(root);
	close(dir);
	close(key);
}

/* Makes more events than the node keeps in memory. Each revision has a hundred keys of almost 4,095
 * bytes. */
static void overflow_event_cache(const struct cluster *c)
{
	const char *local = path("%s/much", c->dir);
	char dirs[4000] = "much";
	for (size_t i = 0, at = strlen(dirs); i < 16; i++)
		at += (size_t)snprintf(dirs + at, sizeof(dirs) - at, "/%0240zu", i);
	assert_int_equal(mkdir(local, 0755), 0);
	for (int i = 0; i < 12; i++) {
		for (int k = 0; k < 100; k++)
			assert_int_equal(file_write(path("%s/%d", local, k), formatted("%d", i)),
					 0);
		struct run_result r;
		tallyctl(c, 0, &r, "publish", local, "--to", dirs, NULL);
		if (r.status != 0)
			cluster_fail("publish: %s%s", r.out, r.err);
		run_result_free(&r);
	}
}

/* Writes a file and waits for epoll to report it. Only the thread that serves all watches wakes
 * epoll, so that thread has then seen every earlier change. */
static void write_and_await_watchers(const char *name, const char *text)
{
	struct epoll_event event = {.events = EPOLLIN};
	int epoll = epoll_create1(EPOLL_CLOEXEC), fd = open_watch(path("%s@watch", name), BLOCKING);
	assert_int_equal(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event), 0);
	must_write(name, text);
	assert_int_equal(epoll_wait(epoll, &event, 1, CLUSTER_WAIT_MS), 1);
	close(fd);
	close(epoll);
}

/* Three watches stay unread while their events leave the node's memory and are compacted. `slow`
 * and `begun` watch a file that has changed, but only `begun` was polled. The file of `quiet` has
 * not changed. */
static void compaction_fails_only_watches_with_unread_events(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[0].mount;
	must_write(path("%s/k", m), "x");
	must_write(path("%s/quiet", m), "x");
	int slow = open_watch(path("%s/k@watch", m), BLOCKING);
	int quiet = open_watch(path("%s/quiet@watch", m), BLOCKING);
	int begun = open_watch(path("%s/k@watch", m), BLOCKING);
	must_write(path("%s/k", m), "y");
	int rev = revision(c);
	assert_true(readable(begun, CLUSTER_WAIT_MS));
	overflow_event_cache(c);
	write_and_await_watchers(path("%s/k", m), "z");
	int last = revision(c);
	compact(c, last);
	/* Compaction removed events that this watch had not read. The error is permanent. */
	assert_read_fails_with(slow, ENODATA);
	must_write(path("%s/k", m), "more");
	assert_read_fails_with(slow, ENODATA);
	struct pollfd p = {.fd = slow, .events = POLLIN};
	assert_int_equal(poll(&p, 1, 0), 1);
	assert_int_equal(p.revents, POLLIN | POLLERR);
	/* This watch delivers what it had already reported as readable, and then fails too. */
	char got[64];
	ssize_t n = read(begun, got, sizeof(got));
	assert_int_equal(n, strlen(formatted("%d\tput\tk\n", rev)));
	assert_read_fails_with(begun, ENODATA);
	/* This watch had no pending events, so it missed nothing. */
	must_write(path("%s/quiet", m), "y");
	assert_watch_lines(quiet, formatted("%d\tput\tquiet\n", last + 2));
	close(slow);
	close(quiet);
	close(begun);
}

/* The numbers of readers that block in read(2), and that wait in epoll. */
#define PARKED 200
#define POLLED 1000

struct parked {
	pthread_t thread;
	int fd;
	char got[64];
	ssize_t size;
	int error;
};

static void *park(void *ctx)
{
	struct parked *p = ctx;
	p->size = read(p->fd, p->got, sizeof(p->got) - 1);
	p->error = p->size < 0 ? errno : 0;
	return NULL;
}

static void start_blocked_readers(struct parked *p, int count, const char *name)
{
	for (int i = 0; i < count; i++) {
		p[i].fd = open_watch(name, BLOCKING);
		assert_int_equal(pthread_create(&p[i].thread, NULL, park, &p[i]), 0);
	}
}

/* Raises this process's limit of open files. */
static void allow_files(rlim_t count)
{
	struct rlimit limit = {count, count};
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

static void one_change_wakes_1200_watch_readers(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[0].mount;
	static struct parked parked[PARKED];
	static int polled[POLLED];
	allow_files(8192);
	assert_int_equal(mkdir(path("%s/d", m), 0755), 0);
	must_write(path("%s/d/k", m), "x");
	int epoll = epoll_create1(EPOLL_CLOEXEC);
	for (int i = 0; i < POLLED; i++) {
		struct epoll_event e = {.events = EPOLLIN | EPOLLONESHOT};
		polled[i] =
			open_watch(path("%s/d/%s", m, i % 2 ? "@watch" : "k@watch"), O_NONBLOCK);
		assert_int_equal(epoll_ctl(epoll, EPOLL_CTL_ADD, polled[i], &e), 0);
	}
	start_blocked_readers(parked, PARKED, path("%s/d/k@watch", m));
	int rev = revision(c);
	const char *line = path("%d\tput\td/k\n", rev + 1);
	double began = now_seconds();
	must_write(path("%s/d/k", m), "y");
	for (int woken = 0; woken < POLLED;) {
		struct epoll_event e[64];
		int n = epoll_wait(epoll, e, 64, CLUSTER_WAIT_MS);
		if (n <= 0)
			cluster_fail("only %d of %d who poll were woken", woken, POLLED);
		woken += n;
	}
	for (int i = 0; i < PARKED; i++) {
		assert_int_equal(pthread_join(parked[i].thread, NULL), 0);
		assert_int_equal(parked[i].size, strlen(line));
		assert_string_equal(parked[i].got, line);
		close(parked[i].fd);
	}
	double seconds = now_seconds() - began;
	note("%d readers were reported after %.0f ms", PARKED + POLLED, seconds * 1000);

	for (int i = 0; i < POLLED; i++) {
		assert_watch_lines(polled[i], line);
		close(polled[i]);
	}
	close(epoll);
}

/* Opens the file as `uid` until ENFILE. Returns the number of descriptors. */
static int open_until_enfile(const char *name, uid_t uid, int *fd)
{
	int count = 0;
	setfsuid(uid);
	while ((fd[count] = open(name, O_RDONLY | O_CLOEXEC)) >= 0)
		count++;
	int error = errno;
	setfsuid(0);
	assert_int_equal(error, ENFILE);
	return count;
}

/* A mount has 4,096 watches. Root may take all that remain. */
static void a_user_may_open_half_of_the_remaining_watches(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "allow_other");
	const char *name = path("%s/@watch", c->nodes[0].mount);
	static int fd[4097];
	allow_files(8192);
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(open_until_enfile(name, ALICE, fd), 2048);
	assert_int_equal(open_until_enfile(name, BOB, fd + 2048), 1024);
	assert_int_equal(open_until_enfile(name, ROOT, fd + 3072), 1024);
	for (int i = 0; i < 4096; i++)
		close(fd[i]);
	/* The kernel sends RELEASE asynchronously, after close(2) has returned. */
	cluster_settle(c);
	assert_int_equal(try_open(name, O_RDONLY), 0);
}

static void shutdown_wakes_blocked_watch_readers(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	static struct parked parked[PARKED];
	const char *name = path("%s/@watch", c->nodes[0].mount);
	start_blocked_readers(parked, PARKED, name);
	int polled = open_watch(name, BLOCKING);
	double began = now_seconds();
	assert_int_equal(node_terminate(c, /*node=*/0), 0);
	for (int i = 0; i < PARKED; i++) {
		assert_int_equal(pthread_join(parked[i].thread, NULL), 0);
		if (parked[i].error != ESHUTDOWN && parked[i].error != ENOTCONN &&
		    parked[i].error != ECONNABORTED)
			cluster_fail("reader %d: %zd %s", i, parked[i].size,
				     strerror(parked[i].error));
		close(parked[i].fd);
	}
	assert_true(now_seconds() - began < 4);
	assert_true(readable(polled, CLUSTER_WAIT_MS));
	close(polled);
}

/* Runs a program that reads three changes from @watch, and checks its output. */
static void assert_program_prints(const struct cluster *c, const char *program,
				  const char *expected)
{
	struct run_result r;
	const char *m = c->nodes[0].mount;
	run_shell(&r,
		  "cd %s && mkdir -p d && exec 3<d/@watch && { for i in 1 2 3; do echo x > d/k$i; "
		  "done; %s; } | sed 's/^[0-9]*\\t//'",
		  m, program);
	if (strcmp(r.out, expected) != 0)
		cluster_fail("%s said:\n%s%s", program, r.out, r.err);
	run_result_free(&r);
}

/* Returns a script that runs `program` until it has printed `lines` lines, and prints them. */
static const char *stopped_after(const struct cluster *c, int lines, const char *program)
{
	return formatted(
		"o=%s/printed; : >$o; %s >$o & "
		"until [ $(wc -l <$o) -ge %d ]; do sleep 0.01; done; kill $!; wait; cat $o",
		c->dir, program, lines);
}

/* Each program has d/@watch as descriptor 3, after d/k1 to d/k3 were written. */
static void cat_head_grep_bash_and_python_can_read_a_watch(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, DEFAULT_OPTIONS);
	const char *three = "put\td/k1\nput\td/k2\nput\td/k3\n";
	assert_program_prints(c, stopped_after(c, 3, "cat <&3"), three);
	assert_program_prints(c, "head -n 3 <&3", three);
	assert_program_prints(c, stopped_after(c, 1, "grep --line-buffered k2 <&3"), "put\td/k2\n");
	/* bash reads byte by byte. No byte may be lost between two readers that take turns. */
	assert_program_prints(
		c, "bash -c 'for i in 1 2 3; do read -r rev line <&3; echo \"$line\"; done'",
		three);
	assert_program_prints(c, "bash -c 'read -r rev line <&3; echo \"$line\"; head -n 2 <&3'",
			      three);
	assert_program_prints(c,
			      "python3 -c 'import os,select\np = select.poll()\np.register(3, "
			      "select.POLLIN)\nwhile p.poll(500):\n  os.write(1, "
			      "os.read(3, 4096))'",
			      three);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_teardown(f, cluster_leave)
	const struct CMUnitTest tests[] = {
		TEST(watch_file_is_hidden_read_only_and_not_seekable),
		TEST(watch_wakes_read_poll_select_and_epoll),
		TEST(a_signal_interrupts_a_watch_read_unless_ignored),
		TEST(cat_head_grep_bash_and_python_can_read_a_watch),
		/* Each of these tests starts its own cluster. */
		TEST(watch_reports_changes_in_order_on_a_linearizable_mount),
		TEST(watch_reports_changes_in_order_on_a_serial_mount),
		TEST(watch_read_returns_as_many_whole_lines_as_fit),
		TEST(all_linearizable_mounts_report_the_same_watch_events),
		TEST(all_serial_mounts_report_the_same_watch_events),
		TEST(watch_omits_changes_completed_before_its_open),
		TEST(a_watch_outlives_the_leader),
		TEST(watch_below_a_revision_path_starts_after_that_revision),
		TEST(compaction_fails_only_watches_with_unread_events),
		TEST(one_change_wakes_1200_watch_readers),
		TEST(a_user_may_open_half_of_the_remaining_watches),
		TEST(shutdown_wakes_blocked_watch_readers),
	};
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
