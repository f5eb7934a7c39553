/* Tests three nodes without failures. Each mount reads what the others write, races have one
 * winner, and no write is torn or lost.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. cluster_leader also
 * waits for an election. scaled_count reduces a count in slow builds. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* The indexes of the nodes. */

#define NODES 3

/* One thread for each node, all doing the same work at once. */
struct racer {
	struct cluster *c;
	int node;
	int rounds;
	pthread_barrier_t *gate;
	int *results; /* one for each round */
	int error;    /* the first unexpected error */
};

/* Runs `work` for `count` rounds in one thread per node, and waits for all. race_done frees the
 * results. */
static void race(struct cluster *c, int count, void *(*work)(void *), struct racer *racers)
{
	pthread_t threads[NODES];
	pthread_barrier_t gate;
	pthread_barrier_init(&gate, NULL, NODES);
	for (int i = 0; i < NODES; i++) {
		racers[i] = (struct racer){.c = c, .node = i, .rounds = count, .gate = &gate};
		racers[i].results = calloc((size_t)count, sizeof(int));
		assert_non_null(racers[i].results);
		assert_int_equal(pthread_create(&threads[i], NULL, work, &racers[i]), 0);
	}
	for (int i = 0; i < NODES; i++)
		pthread_join(threads[i], NULL);
	pthread_barrier_destroy(&gate);
}

static void race_done(struct racer *racers)
{
	for (int i = 0; i < NODES; i++)
		free(racers[i].results);
}

/* In each round, exactly one racer must have got 0, and all others `lost`. */
static void assert_one_winner(struct racer *racers, int count, int lost)
{
	for (int round = 0; round < count; round++) {
		int winners = 0;
		for (int i = 0; i < NODES; i++) {
			winners += racers[i].results[round] == 0;
			if (racers[i].results[round] != 0)
				assert_int_equal(racers[i].results[round], lost);
		}
		if (winners != 1)
			cluster_fail("round %d: %d winners", round, winners);
	}
}

static void changes_on_one_mount_are_visible_on_the_others(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(NODES, DEFAULT_OPTIONS);
	for (int i = 0; i < NODES; i++) {
		assert_int_equal(mkdir(path("%s/d%d", c->nodes[i].mount, i), 0755), 0);
		assert_int_equal(
			file_write(path("%s/d%d/f", c->nodes[i].mount, i), formatted("from %d", i)),
			0);
		assert_int_equal(symlink("f", path("%s/d%d/l", c->nodes[i].mount, i)), 0);
		for (int j = 0; j < NODES; j++)
			assert_true(file_is(path("%s/d%d/l", c->nodes[j].mount, i),
					    formatted("from %d", i)));
	}
	assert_int_equal(
		rename(path("%s/d0", c->nodes[N2].mount), path("%s/e0", c->nodes[N2].mount)), 0);
	assert_int_equal(unlink(path("%s/d1/f", c->nodes[N3].mount)), 0);
	assert_true(file_is(path("%s/e0/f", c->nodes[N3].mount), "from 0"));
	assert_int_equal(try_open(path("%s/d0/f", c->nodes[N1].mount), O_RDONLY), -ENOENT);
	assert_int_equal(try_open(path("%s/d1/f", c->nodes[N1].mount), O_RDONLY), -ENOENT);
	cluster_settle(c);
}

static void *create_exclusively(void *arg)
{
	struct racer *r = arg;
	for (int round = 0; round < r->rounds; round++) {
		pthread_barrier_wait(r->gate);
		r->results[round] = try_open(path("%s/lock%d", r->c->nodes[r->node].mount, round),
					     O_WRONLY | O_CREAT | O_EXCL);
	}
	return NULL;
}

static void o_excl_race_between_nodes_has_exactly_one_winner(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, DEFAULT_OPTIONS);
	struct racer racers[NODES];
	int count = scaled_count(1000);
	double begin = now_seconds();
	race(c, count, create_exclusively, racers);
	assert_one_winner(racers, count, -EEXIST);
	race_done(racers);
	note("O_EXCL: %d rounds of three nodes in %.1f s, one winner each", count,
	     now_seconds() - begin);
}

static void *make_directories(void *arg)
{
	struct racer *r = arg;
	for (int round = 0; round < r->rounds; round++) {
		pthread_barrier_wait(r->gate);
		r->results[round] =
			mkdir(path("%s/dir%d", r->c->nodes[r->node].mount, round), 0755) < 0
				? -errno
				: 0;
	}
	return NULL;
}

static void *remove_directories(void *arg)
{
	struct racer *r = arg;
	for (int round = 0; round < r->rounds; round++) {
		pthread_barrier_wait(r->gate);
		r->results[round] =
			rmdir(path("%s/dir%d", r->c->nodes[r->node].mount, round)) < 0 ? -errno : 0;
	}
	return NULL;
}

static void mkdir_and_rmdir_races_between_nodes_have_exactly_one_winner(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(NODES, DEFAULT_OPTIONS);
	struct racer racers[NODES];
	int count = scaled_count(200);
	race(c, count, make_directories, racers);
	assert_one_winner(racers, count, -EEXIST);
	race_done(racers);
	race(c, count, remove_directories, racers);
	assert_one_winner(racers, count, -ENOENT);
	race_done(racers);
}

static void *append_lines(void *arg)
{
	struct racer *r = arg;
	for (int round = 0; round < r->rounds && r->error == 0; round++)
		r->error = file_append(path("%s/log", r->c->nodes[r->node].mount),
				       formatted("node %d line %d\n", r->node, round));
	return NULL;
}

/* The file must have each node's lines whole, and in their order. */
static void no_line_that_three_nodes_append_is_lost_or_torn(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(NODES, DEFAULT_OPTIONS);
	struct racer racers[NODES];
	int count = scaled_count(1000);
	int next[NODES] = {0};
	int lines = 0;
	double begin = now_seconds();
	race(c, count, append_lines, racers);
	for (int i = 0; i < NODES; i++)
		assert_int_equal(racers[i].error, 0);
	race_done(racers);
	size_t size;
	char *text = file_load(path("%s/log", c->nodes[N2].mount), &size);
	assert_non_null(text);
	for (char *line = text, *end; (end = strchr(line, '\n')) != NULL; line = end + 1, lines++) {
		int node = -1;
		int number = -1;
		*end = '\0';
		if (sscanf(line, "node %d line %d", &node, &number) != 2 || node < 0 ||
		    node >= NODES || number != next[node]++)
			cluster_fail("line %d is: %s", lines, line);
	}
	free(text);
	assert_int_equal(lines, NODES * count);
	note("append: %d lines of three nodes in %.1f s", lines, now_seconds() - begin);
}

/* The writer and the reader change in each round, so some rounds meet a follower that lags.
 * tests/kernel plays the races with the kernel's caches. */
static void a_read_anywhere_right_after_a_close_elsewhere_sees_the_value(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(NODES, DEFAULT_OPTIONS);
	int count = scaled_count(2000);
	double begin = now_seconds();
	for (int round = 0; round < count; round++) {
		int writer = round % NODES;
		int reader = (round + 1 + (round / NODES) % 2) % NODES;
		char want[32];
		char got[64] = "";
		snprintf(want, sizeof(want), "%d", round);
		int error = file_write(path("%s/f", c->nodes[writer].mount), want);
		if (error < 0)
			cluster_fail("round %d: the write said %s", round, strerror(-error));
		ssize_t size = file_read(path("%s/f", c->nodes[reader].mount), got, sizeof(got));
		if (size < 0 || strcmp(got, want) != 0)
			cluster_fail("round %d: n%d wrote it, n%d read %s (%zd)", round, writer + 1,
				     reader + 1, got, size);
	}
	note("close then read elsewhere: %d rounds in %.1f s, none stale", count,
	     now_seconds() - begin);
}

/* n2 has d open while n1 removes it and creates another d. */
static void descriptor_of_a_replaced_directory_cannot_change_the_new_one(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(3, DEFAULT_OPTIONS);
	assert_int_equal(mkdir(path("%s/d", c->nodes[N1].mount), 0755), 0);
	int dir = open(path("%s/d", c->nodes[N2].mount), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_true(dir >= 0);
	assert_int_equal(rmdir(path("%s/d", c->nodes[N1].mount)), 0);
	assert_int_equal(mkdir(path("%s/d", c->nodes[N1].mount), 0755), 0);
	assert_int_equal(file_write(path("%s/d/f", c->nodes[N1].mount), "new"), 0);
	/* A descriptor of the old directory may look into the new one, but can change nothing
	 * there. */
	assert_int_equal(unlinkat(dir, "f", 0), -1);
	assert_int_equal(mkdirat(dir, "made", 0755), -1);
	assert_int_equal(openat(dir, "made", O_WRONLY | O_CREAT | O_CLOEXEC, 0644), -1);
	assert_true(file_is(path("%s/d/f", c->nodes[N2].mount), "new"));
	assert_int_equal(access(path("%s/d/f", c->nodes[N2].mount), F_OK), 0);
	assert_int_equal(unlink(path("%s/d/f", c->nodes[N1].mount)), 0);
	assert_int_equal(access(path("%s/d/f", c->nodes[N2].mount), F_OK), -1);
	close(dir);
}

/* Each round changes a file on one node ("there"), and checks immediately on the next ("here"). */
static void stat_readdir_and_getxattr_see_remote_changes_immediately(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(NODES, DEFAULT_OPTIONS);
	char names[64];
	int count = scaled_count(300);
	for (int round = 0; round < count; round++) {
		const char *there = c->nodes[round % NODES].mount;
		const char *here = c->nodes[(round + 1) % NODES].mount;
		struct stat st;
		assert_int_equal(file_put(path("%s/f", there), O_TRUNC, "xxxxxxxxxx",
					  (size_t)(1 + round % 9)),
				 0);
		assert_int_equal(stat(path("%s/f", here), &st), 0);
		assert_int_equal(st.st_size, 1 + round % 9);
		assert_true(xattr_number(path("%s/f", here), "user.tallyfs.version") > 0);
		assert_int_equal(rename(path("%s/f", there), path("%s/g%d", there, round)), 0);
		assert_int_equal(stat(path("%s/f", here), &st) < 0 ? errno : 0, ENOENT);
		dir_names(here, names, sizeof(names));
		assert_string_equal(names, formatted("g%d ", round));
		assert_int_equal(unlink(path("%s/g%d", here, round)), 0);
		assert_int_equal(stat(path("%s/g%d", there, round), &st) < 0 ? errno : 0, ENOENT);
	}
}

/* All nodes have the file open, and each overwrites its own four bytes. No close may undo another's
 * write. */
static void writers_of_different_ranges_on_different_nodes_merge(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(NODES, DEFAULT_OPTIONS);
	int count = scaled_count(100);
	for (int round = 0; round < count; round++) {
		int fds[NODES];
		char want[NODES * 4 + 1];
		assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "............"), 0);
		for (int i = 0; i < NODES; i++) {
			fds[i] = open(path("%s/f", c->nodes[i].mount), O_WRONLY | O_CLOEXEC);
			assert_true(fds[i] >= 0);
		}
		for (int i = 0; i < NODES; i++) {
			snprintf(want + i * 4, 5, "%c%03u", (char)('a' + i),
				 (unsigned)round % 1000u);
			assert_int_equal(pwrite(fds[i], want + i * 4, 4, i * 4), 4);
		}
		for (int i = 0; i < NODES; i++)
			assert_int_equal(close(fds[i]), 0);
		for (int i = 0; i < NODES; i++)
			assert_true(file_is(path("%s/f", c->nodes[i].mount), want));
	}
}

struct watcher {
	const char *name;
	atomic_bool *over;
	int reads;
	char bad[96];
};

/* Every read must return one letter throughout, and never an empty file. */
static void *watch_for_torn_content(void *arg)
{
	struct watcher *w = arg;
	char *buffer = malloc(70000);
	if (!buffer)
		abort();
	while (!atomic_load(w->over) && !w->bad[0]) {
		ssize_t got = file_read(w->name, buffer, 70000);
		if (got <= 0)
			snprintf(w->bad, sizeof(w->bad), "read gave %zd", got);
		for (ssize_t i = 1; i < got && !w->bad[0]; i++)
			if (buffer[i] != buffer[0])
				snprintf(w->bad, sizeof(w->bad),
					 "%zd bytes; %#x follows %#x at %zd", got, buffer[i],
					 buffer[0], i);
		if (got > 0 && got != (buffer[0] == 'a' ? 5000 : 60000) && !w->bad[0])
			snprintf(w->bad, sizeof(w->bad), "%c has %zd bytes", buffer[0], got);
		w->reads++;
	}
	free(buffer);
	return NULL;
}

/* n1 and n2 replace the file by turns, with 5,000 times a and 60,000 times b. All readers use
 * n3. */
static void readers_never_see_torn_or_empty_content(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(NODES, DEFAULT_OPTIONS);
	static char a[5000];
	static char b[60000];
	atomic_bool over = false;
	pthread_t threads[NODES];
	struct watcher watchers[NODES];
	char names[NODES][160];
	/* On the machine that writes it, a file may be seen half-written. */
	const char *elsewhere = names[NODES - 1];
	memset(a, 'a', sizeof(a));
	memset(b, 'b', sizeof(b));
	assert_int_equal(file_put(path("%s/f", c->nodes[N1].mount), O_TRUNC, a, sizeof(a)), 0);
	for (int i = 0; i < NODES; i++) {
		snprintf(names[i], sizeof(names[i]), "%s/f", c->nodes[i].mount);
		watchers[i] = (struct watcher){.name = elsewhere, .over = &over};
	}
	for (int i = 0; i < NODES; i++) {
		assert_int_equal(
			pthread_create(&threads[i], NULL, watch_for_torn_content, &watchers[i]), 0);
	}
	int error = 0;
	for (int round = scaled_count(1000); round > 0 && error == 0; round--)
		error = round % 2 ? file_put(names[0], O_TRUNC, a, sizeof(a))
				  : file_put(names[1], O_TRUNC, b, sizeof(b));
	atomic_store(&over, true);
	for (int i = 0; i < NODES; i++)
		pthread_join(threads[i], NULL);
	assert_int_equal(error, 0);
	for (int i = 0; i < NODES; i++)
		if (watchers[i].bad[0] || watchers[i].reads == 0)
			cluster_fail("reader %d: %s after %d reads", i + 1, watchers[i].bad,
				     watchers[i].reads);
	note("torn reads: none in %d", watchers[0].reads + watchers[1].reads + watchers[2].reads);
}

#define NEW_BYTES 3000

struct expecter {
	const char *mount;
	atomic_int *round; /* -1 when the test is over */
	int seen;
	char bad[64];
};

/* Keeps reading the newest file, which must be either absent or whole. */
static void *read_newest_file(void *arg)
{
	struct expecter *e = arg;
	char buffer[NEW_BYTES + 10];
	int last = -1;
	for (int round; (round = atomic_load(e->round)) >= 0 && !e->bad[0];) {
		ssize_t got = file_read(path("%s/new%d", e->mount, round), buffer, sizeof(buffer));
		if (got != -ENOENT && got != NEW_BYTES)
			snprintf(e->bad, sizeof(e->bad), "new%d: read gave %zd", round, got);
		e->seen += got == NEW_BYTES && round != last;
		last = got == NEW_BYTES ? round : last;
	}
	return NULL;
}

static int create_whole(const char *name, const void *data)
{
	int fd = open(name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	if (fd < 0)
		return -errno;
	int error = write(fd, data, NEW_BYTES) == NEW_BYTES ? 0 : -EIO;
	return close(fd) < 0 ? -errno : error;
}

/* n1 creates each file, with O_EXCL and with cp by turns, while n2 and n3 try to read it. Each file
 * must take exactly one revision; the error 1000 means that it did not. */
static void a_reader_elsewhere_never_sees_a_new_file_empty(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, DEFAULT_OPTIONS);
	static char data[NEW_BYTES];
	atomic_int newest = 0;
	pthread_t threads[2];
	struct expecter expecters[2];
	int count = scaled_count(200);
	int error = 0;
	memset(data, 'n', sizeof(data));
	assert_int_equal(file_put(path("%s/source", c->dir), O_TRUNC, data, sizeof(data)), 0);
	for (int i = 0; i < 2; i++) {
		expecters[i] = (struct expecter){.mount = c->nodes[i + 1].mount, .round = &newest};
		assert_int_equal(pthread_create(&threads[i], NULL, read_newest_file, &expecters[i]),
				 0);
	}
	for (int round = 0; round < count && error == 0; round++) {
		const char *name = path("%s/new%d", c->nodes[N1].mount, round);
		uint64_t before = node_status_number(c, N1, "revision");
		atomic_store(&newest, round);
		if (round % 2) {
			struct run_result r;
			run_shell(&r, "cp %s/source %s", c->dir, name);
			error = r.status;
			run_result_free(&r);
		} else {
			error = create_whole(name, data);
		}
		if (error == 0 && node_status_number(c, N1, "revision") != before + 1)
			error = 1000;
	}
	atomic_store(&newest, -1);
	for (int i = 0; i < 2; i++)
		pthread_join(threads[i], NULL);
	assert_int_equal(error, 0);
	for (int i = 0; i < 2; i++)
		if (expecters[i].bad[0])
			cluster_fail("reader on n%d: %s", i + 2, expecters[i].bad);
	note("new files: %d rounds, seen whole %d times and never empty", count,
	     expecters[0].seen + expecters[1].seen);
	assert_true(expecters[0].seen + expecters[1].seen > 0);
}

/* O_EXCL reserves the name in the cluster at open(2), although the file appears elsewhere only at
 * its close. An unlink ends the reservation. */
static void a_name_reserved_on_one_node_is_refused_on_the_others(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, DEFAULT_OPTIONS);
	char here[160];
	char there[160];
	struct stat st;
	snprintf(here, sizeof(here), "%s/lock", c->nodes[N1].mount);
	snprintf(there, sizeof(there), "%s/lock", c->nodes[N2].mount);
	int fd = open(here, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	assert_true(fd >= 0);
	assert_int_equal(stat(there, &st) < 0 ? errno : 0, ENOENT);
	assert_int_equal(try_open(there, O_WRONLY | O_CREAT | O_EXCL), -EEXIST);
	assert_int_equal(mkdir(there, 0755) < 0 ? errno : 0, EEXIST);
	assert_int_equal(unlink(here), 0);
	assert_int_equal(try_open(there, O_WRONLY | O_CREAT | O_EXCL), 0);
	assert_int_equal(close(fd), 0);
	assert_int_equal(unlink(there), 0);
	/* A writer without O_EXCL writes into the reserved file, so both saves succeed. */
	fd = open(here, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, "HERE", 4), 4);
	assert_int_equal(file_write(there, "from there"), 0);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(there, "HERE there"));
	assert_int_equal(unlink(there), 0);
	/* The reservations of a killed node end as soon as that node has restarted. */
	fd = open(here, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	assert_true(fd >= 0);
	node_kill(c, N1);
	close(fd);
	cluster_leader(c);
	assert_int_equal(try_open(there, O_WRONLY | O_CREAT | O_EXCL), -EEXIST);
	node_start(c, N1);
	assert_int_equal(file_write(path("%s/alive", c->nodes[N1].mount), "x"), 0);
	assert_int_equal(try_open(there, O_WRONLY | O_CREAT | O_EXCL), 0);
	cluster_settle(c);
}

/* The nodes write rising numbers in turn. The serial n3 may lag, but must never go back, nor miss
 * its own write. */
static void serial_mount_reads_its_own_writes_and_is_monotonic(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(NODES, DEFAULT_OPTIONS);
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options), "consistency=serial");
	cluster_start(c);
	char consistency[32];
	assert_true(node_status_field(c, N3, "consistency", consistency, sizeof(consistency)));
	assert_string_equal(consistency, "serial");
	int last = -1;
	for (int round = 0; round < scaled_count(500); round++) {
		char text[32];
		int writer = round % NODES;
		assert_int_equal(
			file_write(path("%s/f", c->nodes[writer].mount), formatted("%d", round)),
			0);
		ssize_t got = file_read(path("%s/f", c->nodes[N3].mount), text, sizeof(text));
		if (got == -ENOENT && last < 0)
			continue;
		assert_true(got > 0);
		int value = (int)strtoull(text, NULL, 10);
		if (value < last || (writer == 2 && value != round))
			cluster_fail("round %d: read %d after %d", round, value, last);
		last = value;
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_leave)
	const struct CMUnitTest tests[] = {
		STORY(changes_on_one_mount_are_visible_on_the_others),
		STORY(mkdir_and_rmdir_races_between_nodes_have_exactly_one_winner),
		STORY(no_line_that_three_nodes_append_is_lost_or_torn),
		STORY(a_read_anywhere_right_after_a_close_elsewhere_sees_the_value),
		STORY(descriptor_of_a_replaced_directory_cannot_change_the_new_one),
		STORY(stat_readdir_and_getxattr_see_remote_changes_immediately),
		STORY(writers_of_different_ranges_on_different_nodes_merge),
		STORY(readers_never_see_torn_or_empty_content),
		/* These tests leave many files, kill a node, or need other options. */
		STORY(o_excl_race_between_nodes_has_exactly_one_winner),
		STORY(a_reader_elsewhere_never_sees_a_new_file_empty),
		STORY(a_name_reserved_on_one_node_is_refused_on_the_others),
		STORY(serial_mount_reads_its_own_writes_and_is_monotonic),
	};
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
