/* Tests delegations: copying a tree takes few commits, and O_EXCL still has one winner.
 * EXCL_RACES=10000 makes a long run of the race. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define EXCLUSIVE (O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC)
/* Pausing or killing a node delays the others by an election, and until its delegation of the
 * directory has expired. */
#define OPTIONS "timeout=30,publish_idle=0"
#define NAMES 100 /* The number of names that two machines race for in one directory. */

static uint64_t metric(const struct cluster *c, int node, const char *name)
{
	char *text = file_load(path("%s/@metrics", c->nodes[node].mount), &(size_t){0});
	const char *line = strstr(text, path("\ntallyfs_%s ", name));
	assert_non_null(line);
	uint64_t value = strtoull(strchr(line, ' '), NULL, 10);
	free(text);
	return value;
}

static uint64_t commits(const struct cluster *c, int node)
{
	return metric(c, node, "raft_applied_index");
}

/* --- counting commits --- */

/* A delegation lasts a second. Each renewal takes commits: the release, the new delegation, and up
 * to two reservations of single names. */
static void assert_commits(struct cluster *c, int node, const char *copy, double per_entry)
{
	uint64_t before = commits(c, node);
	double began = now_seconds();
	script_says(c, path("m=$m%d; %s", node + 1, copy), "");
	double count = (double)(commits(c, node) - before);
	note("%.2f commits an entry: %s", count / 200, copy);
	assert_true(count <= 200 * per_entry + 4 * (now_seconds() - began));
}

static void copying_a_tree_takes_one_commit_a_file(void **state)
{
	struct cluster *c = *state = cluster_up(3, OPTIONS);
	int follower = (cluster_leader(c) + 1) % 3;

	script_says(c,
		    "for d in $(seq 20); do mkdir -p src/$d; ln -s 1 src/$d/link\n"
		    "for f in $(seq 8); do echo $d $f >src/$d/$f; done; done\n"
		    "chmod 640 src/1/1; chmod 755 src/1/2; tar cf src.tar src",
		    "");
	assert_commits(c, follower, "cp -a src $m/copy", 1.65);
	assert_commits(c, follower, "tar xf src.tar -C $m", 1.65);
	script_says(c,
		    "list() { (cd $1; find . -type f -printf '%p %m %Ts\\n' | sort); }\n"
		    "for to in $m1/copy $m2/src; do diff -r src $to\n"
		    "[ \"$(list src)\" = \"$(list $to)\" ]; done",
		    "");
}

/* --- single files --- */

struct delegated_file {
	const struct cluster *cluster;
	int node;
	int fd;
	char name[64];     /* The path below the mount. */
	uint64_t commands; /* The number of commands that the node had submitted at the open. */
};

/* Makes the directory `dir`, and creates files in it until an open with O_EXCL needs no Raft
 * command. The node then holds a delegation. That last file stays open, and all earlier files are
 * committed. */
static struct delegated_file open_delegated(struct cluster *c, int node, const char *dir)
{
	struct delegated_file f = {.cluster = c, .node = node};

	assert_int_equal(mkdir(path("%s/%s", c->nodes[node].mount, dir), 0755), 0);
	for (int i = 0; i < 200; i++) {
		snprintf(f.name, sizeof(f.name), "%s/fill%d", dir, i);
		f.commands = metric(c, node, "commands_total");
		f.fd = open(path("%s/%s", c->nodes[node].mount, f.name), EXCLUSIVE, 0644);
		assert_true(f.fd >= 0);
		if (i >= 10 && metric(c, node, "commands_total") == f.commands)
			return f;
		/* close(2) does not wait for the commit of a file that was never written. */
		assert_int_equal(fsync(f.fd), 0);
		assert_int_equal(close(f.fd), 0);
	}
	fail_msg("%s was never delegated", dir);
	return f;
}

static void assert_saves(struct cluster *c, int fd, int reader, const char *name)
{
	assert_int_equal(write(fd, "holder", 6), 6);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/%s", c->nodes[reader].mount, name), "holder"));
}

static void an_open_name_stays_taken_after_a_recall(void **state)
{
	struct cluster *c = *state = cluster_up(3, OPTIONS);

	for (int holder = 0; holder < 3; holder++) {
		int other = (holder + 1) % 3;
		const struct delegated_file f =
			open_delegated(c, holder, (char[]){(char)('0' + holder), '\0'});
		const char *there = path("%s/%s", c->nodes[other].mount, f.name);
		int made = holder == 0   ? open(there, EXCLUSIVE, 0644)
			   : holder == 1 ? mkdir(there, 0755)
					 : symlink("target", there);
		assert_true(made == -1 && errno == EEXIST);
		assert_int_equal(file_put(path("%s.free", there), EXCLUSIVE, "x", 1), 0);
		assert_saves(c, f.fd, other, f.name);
	}
}

static void an_open_name_stays_taken_when_its_directory_moves(void **state)
{
	struct cluster *c = *state = cluster_up(3, OPTIONS);
	struct delegated_file f = open_delegated(c, 0, "old");

	assert_int_equal(
		rename(path("%s/old", c->nodes[0].mount), path("%s/new", c->nodes[0].mount)), 0);
	memcpy(f.name, "new", 3);
	assert_int_equal(file_put(path("%s/%s", c->nodes[1].mount, f.name), EXCLUSIVE, "", 0),
			 -EEXIST);
	assert_saves(c, f.fd, 1, f.name);
}

/* A node gives a delegation back with two commands. The first reserves the open file's name. The
 * second releases the delegation, and is submitted only after the first is applied. */
static bool is_reserved_singly(void *ctx)
{
	const struct delegated_file *f = ctx;
	return metric(f->cluster, f->node, "commands_total") >= f->commands + 2;
}

static void a_file_that_stays_open_keeps_its_name_through_a_pause(void **state)
{
	struct cluster *c = *state = cluster_up(3, OPTIONS);
	int other = cluster_leader(c), holder = (other + 1) % 3;
	struct delegated_file f = open_delegated(c, holder, "d");

	assert_true(wait_until(is_reserved_singly, &f, CLUSTER_WAIT_MS));
	node_stop(c, holder);
	int error = file_put(path("%s/%s", c->nodes[other].mount, f.name), EXCLUSIVE, "", 0);
	node_continue(c, holder);
	assert_int_equal(error, -EEXIST);
	assert_saves(c, f.fd, other, f.name);
}

/* A node stops without a quorum when all machines shut down together. The test fails if the exit
 * waits for timeout=, because node_end gives up much earlier. */
static void a_holder_without_a_quorum_ends_when_its_delegation_expires(void **state)
{
	struct cluster *c = *state = cluster_up(3, OPTIONS);
	const struct delegated_file f = open_delegated(c, 0, "d");

	assert_int_equal(fsync(f.fd), 0);
	assert_int_equal(close(f.fd), 0);
	node_kill(c, 1);
	node_kill(c, 2);
	assert_int_equal(node_end(c, 0), 0);
}

/* --- the race --- */

enum fault { FAULT_NONE, FAULT_PAUSE, FAULT_KILL };

/* A thread that tries to create each name of a directory, in order. */
struct racer {
	char dir[200];
	char mark[2];
	pthread_t thread;
	atomic_int done;
	bool opened[NAMES];
	int error[NAMES]; /* The first error of open, write and close, or 0 for a win. */
};

static void *race(void *arg)
{
	struct racer *r = arg;
	for (int i = 0; i < NAMES; r->done = ++i) {
		int fd = open(path("%s/%d", r->dir, i), EXCLUSIVE, 0644);
		r->opened[i] = fd >= 0;
		if (fd < 0 || write(fd, r->mark, 1) != 1)
			r->error[i] = errno;
		if (fd >= 0 && close(fd) != 0 && !r->error[i])
			r->error[i] = errno;
	}
	return NULL;
}

static void racer_start(struct racer *r, const struct cluster *c, int node, const char *dir)
{
	snprintf(r->dir, sizeof(r->dir), "%s/%s", c->nodes[node].mount, dir);
	r->mark[0] = (char)('a' + node);
	assert_int_equal(pthread_create(&r->thread, NULL, race, r), 0);
}

static void racer_await(const struct racer *r, int done)
{
	while (r->done < done && r->done < NAMES)
		nanosleep(&(struct timespec){.tv_nsec = 200000}, NULL);
}

/* A fault can hit the holder between an open and its close. That one file may lose its name, but
 * its close must then fail. Without a fault, only the winner's open succeeds. */
static void assert_one_winner_each(const struct racer *holder, const struct racer *other,
				   enum fault fault)
{
	int opened_twice = 0;
	for (int i = 0; i < NAMES; i++) {
		const struct racer *winner = other->error[i] ? holder : other;
		bool unanswered = fault == FAULT_KILL && holder->error[i];
		if (other->error[i] && other->error[i] != EEXIST)
			fail_msg("%s/%d: %s", other->dir, i, strerror(other->error[i]));
		if (!unanswered && holder->error[i] != (winner == holder ? 0 : EEXIST))
			fail_msg("%s/%d: errors %d and %d", holder->dir, i, holder->error[i],
				 other->error[i]);
		if (!winner->error[i])
			assert_true(file_is(path("%s/%d", other->dir, i), winner->mark));
		opened_twice += holder->opened[i] && other->opened[i];
	}
	assert_true(opened_twice <= (fault == FAULT_NONE ? 0 : 1));
}

/* One node makes the directory and creates the first files alone, so that the directory is
 * delegated to it. */
static void race_in_directory(struct cluster *c, int number, enum fault fault)
{
	static struct racer first, second;
	int holder = number % 3, other = (holder + 1) % 3;
	char dir[16];

	first = second = (struct racer){0};
	snprintf(dir, sizeof(dir), "race%d", number);
	assert_int_equal(mkdir(path("%s/%s", c->nodes[holder].mount, dir), 0755), 0);
	racer_start(&first, c, holder, dir);
	racer_await(&first, 12 + number % 7);
	if (fault == FAULT_PAUSE)
		node_stop(c, holder);
	int reached = first.done;
	racer_start(&second, c, other, dir);
	if (fault == FAULT_KILL)
		node_kill(c, holder);
	if (fault == FAULT_PAUSE) {
		racer_await(&second, reached + 3);
		node_continue(c, holder);
	}
	pthread_join(first.thread, NULL);
	pthread_join(second.thread, NULL);
	if (fault == FAULT_KILL)
		node_start(c, holder);
	assert_one_winner_each(&first, &second, fault);
}

static void of_two_machines_one_wins_each_name(void **state)
{
	static const enum fault faults[] = {FAULT_NONE, FAULT_PAUSE, FAULT_KILL, FAULT_NONE,
					    FAULT_NONE};
	struct cluster *c = *state = cluster_up(3, OPTIONS);
	const char *given = getenv("EXCL_RACES");
	int races = given ? (int)strtol(given, NULL, 10) : rounds(4 * NAMES), number = 0;

	for (; number < 3 || number * NAMES < races; number++)
		race_in_directory(c, number, faults[number % 5]);
	note("%d races, each with one winner", number * NAMES);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(copying_a_tree_takes_one_commit_a_file),
		STORY(an_open_name_stays_taken_after_a_recall),
		STORY(an_open_name_stays_taken_when_its_directory_moves),
		STORY(a_file_that_stays_open_keeps_its_name_through_a_pause),
		STORY(a_holder_without_a_quorum_ends_when_its_delegation_expires),
		STORY(of_two_machines_one_wins_each_name),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
