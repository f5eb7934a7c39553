/* Tests creates with O_EXCL: each name has one winner, and a file costs two commits.
 * EXCL_RACES=10000 makes a long run of the race.
 *
 * Such a create first reserves the name in the cluster, and the close then stores the file. Other
 * machines can't see the file in between. The shell functions are in exclusive_create.sh, and $m1
 * and $m2 are the mounts of N1 and N2. */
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

enum { N1, N2 }; /* node indexes */

#define EXCLUSIVE (O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC)
/* Pausing or killing a node can delay the others by an election. */
#define OPTIONS "timeout=30,writeback_idle=0"
#define NAMES 100 /* The number of names that two machines race for in one directory. */

/* --- counting commits --- */

/* Returns the number of Raft entries that the node has applied. */
static uint64_t commits(const struct cluster *c, int node)
{
	char *text = file_load(path("%s/@metrics", c->nodes[node].mount), &(size_t){0});
	const char *line = strstr(text, "\ntallyfs_raft_applied_index ");
	assert_non_null(line);
	uint64_t value = strtoull(strchr(line, ' '), NULL, 10);
	free(text);
	return value;
}

/* Runs the shell command `copy`, with the node's mount as $m, and counts the commits. The tree has
 * 160 files of 2 commits each, 20 links of 3, and 21 directories of 4. The remaining commits are
 * for the cluster's own work, such as allocating inode numbers. */
static void assert_copy_is_within_commit_limit(struct cluster *c, int node, const char *copy)
{
	uint64_t before = commits(c, node);
	assert_script_prints(c, formatted("m=$m%d; %s", node + 1, copy), "");
	uint64_t count = commits(c, node) - before;
	note("%llu commits: %s", (unsigned long long)count, copy);
	assert_true(count <= 160 * 2 + 20 * 3 + 21 * 4 + 10);
}

static void copying_a_tree_takes_two_commits_a_file(void **state)
{
	struct cluster *c = *state = cluster_up(3, OPTIONS);
	int follower = (cluster_leader(c) + 1) % 3;

	assert_script_prints(c, "make_source_tree", "");
	assert_copy_is_within_commit_limit(c, follower, "cp -a src $m/copy");
	assert_copy_is_within_commit_limit(c, follower, "tar xf src.tar -C $m");
	assert_script_prints(c, "assert_copy_of_source $m1/copy; assert_copy_of_source $m2/src",
			     "");
}

/* --- single files --- */

/* Makes the directory `dir`, and fills it with files as cp -a does. Then it creates the file "lock"
 * there with O_EXCL, and returns its descriptor. */
static int create_lock_file_in_new_directory(struct cluster *c, int node, const char *dir)
{
	const char *at = path("%s/%s", c->nodes[node].mount, dir);

	assert_int_equal(mkdir(at, 0755), 0);
	for (int i = 0; i < 12; i++)
		assert_int_equal(file_put(path("%s/fill%d", at, i), EXCLUSIVE, "x", 1), 0);
	int fd = open(path("%s/lock", at), EXCLUSIVE, 0644);
	assert_true(fd >= 0);
	return fd;
}

/* Writes through `fd` and closes it. The node `reader` must then find that content under `name`. */
static void assert_saves(struct cluster *c, int fd, int reader, const char *name)
{
	assert_int_equal(write(fd, "holder", 6), 6);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(path("%s/%s", c->nodes[reader].mount, name), "holder"));
}

static void o_excl_reserves_the_name_against_remote_create_mkdir_and_symlink(void **state)
{
	struct cluster *c = *state = cluster_shared(3, OPTIONS);
	int fd = create_lock_file_in_new_directory(c, N1, "d");
	const char *there = path("%s/d/lock", c->nodes[N2].mount);

	assert_int_equal(try_open(there, EXCLUSIVE), -EEXIST);
	assert_true(mkdir(there, 0755) == -1 && errno == EEXIST);
	assert_true(symlink("target", there) == -1 && errno == EEXIST);
	assert_int_equal(file_put(path("%s.free", there), EXCLUSIVE, "x", 1), 0);
	assert_saves(c, fd, N2, "d/lock");
}

static void o_excl_reservation_follows_a_renamed_directory(void **state)
{
	struct cluster *c = *state = cluster_shared(3, OPTIONS);
	int fd = create_lock_file_in_new_directory(c, N1, "old");

	assert_int_equal(
		rename(path("%s/old", c->nodes[N1].mount), path("%s/new", c->nodes[N1].mount)), 0);
	assert_int_equal(file_put(path("%s/new/lock", c->nodes[N2].mount), EXCLUSIVE, "", 0),
			 -EEXIST);
	assert_saves(c, fd, N2, "new/lock");
}

/* The close(2) of an empty file does not wait for the commit, so it could not report a lost name.
 * The winner's daemon is paused before that close in even rounds, and after it in odd rounds. */
static void an_empty_lock_file_keeps_its_name_through_a_pause(void **state)
{
	struct cluster *c = *state = cluster_up(3, OPTIONS);
	int other = cluster_leader(c), winner = (other + 1) % 3;

	for (int round = 0; round < 16; round++) {
		bool closes_first = round % 2;
		int fd = create_lock_file_in_new_directory(c, winner, path("d%d", round));
		if (closes_first)
			assert_int_equal(close(fd), 0);
		node_pause(c, winner);
		int error = file_put(path("%s/d%d/lock", c->nodes[other].mount, round), EXCLUSIVE,
				     "", 0);
		node_resume(c, winner);
		if (!closes_first)
			assert_int_equal(close(fd), 0);
		assert_int_equal(error, -EEXIST);
	}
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

/* Waits until the racer has tried `done` names. */
static void racer_await(const struct racer *r, int done)
{
	while (r->done < done && r->done < NAMES)
		nanosleep(&(struct timespec){.tv_nsec = 200000}, NULL);
}

/* Only one open of each name succeeds. A killed daemon leaves its calls unanswered. */
static void assert_one_winner_each(const struct racer *first, const struct racer *second,
				   enum fault fault)
{
	for (int i = 0; i < NAMES; i++) {
		const struct racer *winner = second->error[i] ? first : second;
		bool unanswered = fault == FAULT_KILL && first->error[i];
		if (second->error[i] && second->error[i] != EEXIST)
			fail_msg("%s/%d: %s", second->dir, i, strerror(second->error[i]));
		if (!unanswered && first->error[i] != (winner == first ? 0 : EEXIST))
			fail_msg("%s/%d: errors %d and %d", first->dir, i, first->error[i],
				 second->error[i]);
		if (!winner->error[i])
			assert_true(file_is(path("%s/%d", second->dir, i), winner->mark));
		assert_false(first->opened[i] && second->opened[i]);
	}
}

/* One node makes the directory, and creates the first files alone. The fault hits that node.
 * Meanwhile a second node starts on the same names. `number` counts the races, and varies the nodes
 * and the head start. */
static void assert_race_has_one_winner_per_name(struct cluster *c, int number, enum fault fault)
{
	static struct racer first, second;
	int maker = number % 3, other = (maker + 1) % 3;
	char dir[16];

	first = second = (struct racer){0};
	snprintf(dir, sizeof(dir), "race%d", number);
	assert_int_equal(mkdir(path("%s/%s", c->nodes[maker].mount, dir), 0755), 0);
	racer_start(&first, c, maker, dir);
	racer_await(&first, 12 + number % 7);
	if (fault == FAULT_PAUSE)
		node_pause(c, maker);
	int reached = first.done;
	racer_start(&second, c, other, dir);
	if (fault == FAULT_KILL)
		node_kill(c, maker);
	if (fault == FAULT_PAUSE) {
		racer_await(&second, reached + 3);
		node_resume(c, maker);
	}
	pthread_join(first.thread, NULL);
	pthread_join(second.thread, NULL);
	if (fault == FAULT_KILL)
		node_start(c, maker);
	assert_one_winner_each(&first, &second, fault);
}

static void racing_o_excl_creates_have_exactly_one_winner(void **state)
{
	static const enum fault faults[] = {FAULT_NONE, FAULT_PAUSE, FAULT_KILL, FAULT_NONE,
					    FAULT_NONE};
	struct cluster *c = *state = cluster_up(3, OPTIONS);
	const char *given = getenv("EXCL_RACES");
	int races = given ? (int)strtol(given, NULL, 10) : scaled_count(4 * NAMES), number = 0;

	for (; number < 3 || number * NAMES < races; number++)
		assert_race_has_one_winner_per_name(c, number, faults[number % 5]);
	note("%d races, each with one winner", number * NAMES);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_teardown(f, cluster_leave)
	const struct CMUnitTest tests[] = {
		TEST(o_excl_reserves_the_name_against_remote_create_mkdir_and_symlink),
		TEST(o_excl_reservation_follows_a_renamed_directory),
		/* Each of these tests starts its own cluster. */
		TEST(copying_a_tree_takes_two_commits_a_file),
		TEST(an_empty_lock_file_keeps_its_name_through_a_pause),
		TEST(racing_o_excl_creates_have_exactly_one_winner),
	};
	script_use("tests/cluster/fs/exclusive_create.sh");
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
