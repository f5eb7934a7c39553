/* Tests that tallyctl watch reports every change once and in order, whatever happens to the node
 * that serves the watch.
 *
 * - In scripts, $d1 is the data directory of node n1, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - scaled_count reduces a count in slow builds. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* Node indexes. */

struct lines {
	const char *log;
	const char *expected;
};

static bool are_there(void *ctx)
{
	struct lines *l = ctx;
	return file_is(l->log, l->expected);
}

static void assert_log_eventually_is(const char *log, const char *expected)
{
	struct lines l = {log, expected};
	if (wait_until(are_there, &l, CLUSTER_WAIT_MS))
		return;
	char *got = file_load(log, &(size_t){0});
	cluster_fail("the watcher said:\n%s\nand not:\n%s", got ? got : "nothing", expected);
}

/* Starts a watch of all keys that begin with `key`, from revision `rev` on. Its output goes to the
 * file `log`. Returns its pid. */
static int start_watch(const struct cluster *c, const char *endpoints, const char *log,
		       const char *key, const char *rev)
{
	(void)c;
	const char *const argv[] = {tallyctl_binary(), "--endpoints", endpoints, "watch", key,
				    "--prefix",        "--rev",       rev,       NULL};
	int pid = run_spawn(argv, log);
	assert_true(pid > 0);
	return pid;
}

static void stop_watch(int pid)
{
	int status;
	assert_int_equal(kill(pid, SIGINT), 0);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_int_equal(status, 0);
}

/* Writes a key through that node, and returns the revision. */
static unsigned long put(const struct cluster *c, int node, const char *key, const char *value)
{
	struct run_result r;
	tallyctl(c, node, &r, "put", key, value, NULL);
	if (r.status != 0)
		cluster_fail("put: %s", r.err);
	unsigned long revision = strtoul(r.out + strlen("revision "), NULL, 10);
	run_result_free(&r);
	return revision;
}

static void watch_prints_one_line_per_change_below_a_directory(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[N1].mount;
	const char *log = path("%s/watched", c->dir);
	int rev = (int)node_status_number(c, N1, "revision");
	int pid = start_watch(c, c->nodes[N1].data, log, "d/", formatted("%d", rev + 1));
	assert_int_equal(mkdir(path("%s/d", m), 0755), 0);
	assert_int_equal(file_write(formatted("%s/d/a b", m), "x"), 0);
	assert_int_equal(file_append(formatted("%s/d/a b", m), "y"), 0);
	assert_int_equal(file_write(path("%s/elsewhere", m), "x"), 0);
	assert_int_equal(rename(formatted("%s/d/a b", m), path("%s/d/c", m)), 0);
	assert_int_equal(unlink(path("%s/d/c", m)), 0);
	/* rev + 1 created d itself, and rev + 4 wrote "elsewhere". Neither matches "d/". */
	assert_log_eventually_is(log,
				 formatted("%d\tput\td/a\\ b\n%d\tput\td/a\\ b\n%d\trename\td/a\\ "
					   "b\td/c\n%d\tdelete\td/c\n",
					   rev + 2, rev + 3, rev + 5, rev + 6));
	stop_watch(pid);
}

/* In each of nine rounds, one node is killed amid ten puts through the other two. The watcher must
 * move to another endpoint, and print exactly the puts of k. */
static void watch_misses_no_event_when_each_endpoint_is_killed_in_turn(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=10s");
	const char *log = path("%s/watched", c->dir);
	const char *endpoints =
		formatted("%s,%s,%s", c->nodes[N1].data, c->nodes[N2].data, c->nodes[N3].data);
	char expected[16384];
	size_t size = 0;
	unsigned long first = put(c, N1, "k", "first");
	int pid = start_watch(c, endpoints, log, "k", formatted("%lu", first));
	size += (size_t)snprintf(expected, sizeof(expected), "%lu\tput\tk\n", first);
	for (int i = 0; i < 9; i++) {
		int victim = i % 3;
		for (int n = 0; n < 10; n++) {
			if (n == 3)
				node_kill(c, victim);
			size += (size_t)snprintf(expected + size, sizeof(expected) - size,
						 "%lu\tput\tk\n",
						 put(c, (victim + 1) % 3, "k", "v"));
			put(c, (victim + 2) % 3, "other", "v");
		}
		node_start(c, victim);
		assert_log_eventually_is(log, expected);
	}
	stop_watch(pid);
}

static void watch_fails_if_its_start_revision_is_compacted(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	struct run_result r;
	unsigned long first = put(c, N1, "k", "1");
	for (int i = 0; i < 3; i++)
		put(c, N1, "k", "2");
	tallyctl(c, N1, &r, "compact", formatted("%lu", first + 2), NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	tallyctl(c, N1, &r, "watch", "k", "--rev", formatted("%lu", first + 1), NULL);
	assert_int_equal(r.status, 1);
	assert_string_equal(r.out, "");
	assert_string_equal(r.err, formatted("tallyctl: the changes of revision %lu have been "
					     "compacted: the oldest are those of %lu\n",
					     first + 1, first + 3));
	run_result_free(&r);
	/* The remaining changes are reported. Compacting what a watcher has already seen does not
	 * disturb that watcher. */
	const char *log = path("%s/watched", c->dir);
	int pid = start_watch(c, c->nodes[N1].data, log, "k", formatted("%lu", first + 3));
	assert_log_eventually_is(log, formatted("%lu\tput\tk\n", first + 3));
	put(c, N1, "k", "3");
	tallyctl(c, N1, &r, "compact", formatted("%lu", first + 4), NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	put(c, N1, "k", "4");
	assert_log_eventually_is(log, formatted("%lu\tput\tk\n%lu\tput\tk\n%lu\tput\tk\n",
						first + 3, first + 4, first + 5));
	stop_watch(pid);
}

/* The watcher has seen a revision that the snapshot lacks, so it can't continue after the
 * restore. */
static void watch_fails_if_restore_lost_its_revision(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *log = path("%s/watched", c->dir);
	const unsigned long saved = put(c, N1, "k", "1");
	assert_script_succeeds(c, "ctl1 snapshot save snap");
	const unsigned long lost = put(c, N1, "k", "2");
	int status, pid = start_watch(c, c->nodes[N1].data, log, "k", formatted("%lu", lost));
	assert_log_eventually_is(log, formatted("%lu\tput\tk\n", lost));
	/* The stopped watcher never finds the data directory missing. */
	assert_int_equal(kill(pid, SIGSTOP), 0);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_succeeds(c, "rm -r $d1; $ctl snapshot restore snap $d1");
	node_start(c, N1);
	assert_int_equal(kill(pid, SIGCONT), 0);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_script_prints(c, "grep -c 'restored or recovered' watched", "1\n");
	assert_int_not_equal(status, 0);
	/* A watcher that has seen nothing after the backup can continue. */
	log = path("%s/continued", c->dir);
	pid = start_watch(c, c->nodes[N1].data, log, "k", formatted("%lu", saved + 1));
	assert_log_eventually_is(log, formatted("%lu\tput\tk\n", put(c, N1, "k", "3")));
	stop_watch(pid);
}

static void forty_watchers_of_one_node_each_get_every_event(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	int pids[40];
	int count = scaled_count(40);
	int rev = (int)node_status_number(c, N1, "revision");
	for (int i = 0; i < count; i++)
		pids[i] = start_watch(c, c->nodes[N1].data, path("%s/watched%d", c->dir, i), "k",
				      formatted("%d", rev + 1));
	unsigned long one = put(c, N1, "k", "1");
	unsigned long two = put(c, N1, "k", "2");
	for (int i = 0; i < count; i++) {
		assert_log_eventually_is(path("%s/watched%d", c->dir, i),
					 formatted("%lu\tput\tk\n%lu\tput\tk\n", one, two));
		stop_watch(pids[i]);
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(watch_prints_one_line_per_change_below_a_directory),
		STORY(watch_misses_no_event_when_each_endpoint_is_killed_in_turn),
		STORY(watch_fails_if_its_start_revision_is_compacted),
		STORY(watch_fails_if_restore_lost_its_revision),
		STORY(forty_watchers_of_one_node_each_get_every_event),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
