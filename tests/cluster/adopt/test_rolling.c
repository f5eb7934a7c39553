/* Tests tallyctl on-change --rolling and --verify, with one on-change on each of three nodes.
 *
 * With --rolling, the nodes run the command one at a time, under a lease of --ttl seconds. If a
 * node fails or dies in its turn, the others report "stopped" until the next change. --initial runs
 * the command at the start too.
 *
 * In scripts, $m1 is the mount of node n1. assert_script_prints requires success and exactly the
 * given output. cluster_settle waits until all nodes have applied everything and are idle. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* Node indexes. */

#define NODES 3
/* The command appends its node's number to "runs", and then waits while "hold" exists. The
 * directory "busy" exists from the command to the verification, so an overlap fails. */
#define COMMAND                                                                                    \
	"cd %s; mkdir busy || exit; printf %d >>runs; while [ -e hold ]; do sleep 0.02; done"
#define VERIFY "cd %s; rmdir busy && ! grep -q bad %s/conf"

static struct cluster *c;
static int pids[NODES];

struct awaited {
	const char *file;
	const char *text;
};

static bool file_has(void *ctx)
{
	const struct awaited *a = ctx;
	char text[16384];

	return file_read(a->file, text, sizeof(text)) > 0 && strstr(text, a->text);
}

static void await_output(int node, const char *text)
{
	struct awaited a = {path("%s/said%d", c->dir, node), text};

	if (!wait_until(file_has, &a, CLUSTER_WAIT_MS))
		cluster_fail("n%d does not say %s, but: %s", node + 1, text,
			     file_load(a.file, &(size_t){0}));
}

static void await_event(int node, int revision, const char *event)
{
	await_output(node, formatted("{\"revision\":%d,\"event\":\"%s\"", revision, event));
}

/* Returns the numbers of the nodes that have run the command, in order. */
static const char *run_order(void)
{
	char text[64] = "";

	file_read(path("%s/runs", c->dir), text, sizeof(text));
	return formatted("%s", text);
}

static bool has_run(void *unused)
{
	(void)unused;
	return run_order()[0];
}

/* Waits for the first run of the command, and returns the index of its node. */
static int first_runner(void)
{
	assert_true(wait_until(has_run, NULL, CLUSTER_WAIT_MS));
	return run_order()[0] - '0';
}

/* Starts on-change for the whole tree, so that any write of its own would trigger it again.
 * `option` and `another` are two further arguments. */
static void start_on_change(int i, const char *option, const char *another)
{
	const char *const argv[] = {tallyctl_binary(),
				    "--endpoints",
				    c->nodes[i].data,
				    "--timeout=30s",
				    "--output=json",
				    "on-change",
				    "/",
				    "--settle=0",
				    option,
				    another,
				    "--verify",
				    path(VERIFY, c->dir, c->nodes[i].mount),
				    "--",
				    "sh",
				    "-c",
				    path(COMMAND, c->dir, i),
				    NULL};

	pids[i] = run_spawn(argv, path("%s/said%d", c->dir, i));
	await_output(i, "watching");
}

static void start_rolling_on_all_nodes(const char *ttl)
{
	c = cluster_up(NODES, "timeout=30s");
	cluster_settle(c);
	for (int i = 0; i < NODES; i++)
		start_on_change(i, "--rolling", ttl);
}

/* Runs tallyctl on n1 with two or three arguments. It must succeed. */
static void ctl(const char *a, const char *b, const char *last)
{
	struct run_result r;

	tallyctl(c, N1, &r, "--timeout=30s", a, b, last, NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
}

static void block_commands(void)
{
	assert_int_equal(file_write(path("%s/hold", c->dir), ""), 0);
}

static void unblock_commands(void)
{
	assert_int_equal(unlink(path("%s/hold", c->dir)), 0);
}

/* Returns the new revision. The verification fails if the text contains "bad". */
static int write_conf(const char *text)
{
	ctl("put", "conf", text);
	return (int)node_status_number(c, N1, "revision");
}

/* Waits until all other nodes report that node `failed` has stopped the rollout of `revision`. */
static void await_others_stopped_by(int failed, int revision)
{
	for (int i = 0; i < NODES; i++)
		if (i != failed)
			await_output(
				i,
				formatted(
					"{\"revision\":%d,\"event\":\"stopped\",\"exit_status\":1,"
					"\"node\":\"n%d\"",
					revision, failed + 1));
}

static void a_failure_stops_the_rollout_and_the_failed_node_retries_first(void **state)
{
	(void)state;
	start_rolling_on_all_nodes("--ttl=60");
	int revision = write_conf("bad");
	int failed = first_runner();
	await_event(failed, revision, "verify_failed");
	await_others_stopped_by(failed, revision);
	revision = write_conf("bad again");
	await_others_stopped_by(failed, revision);
	assert_string_equal(run_order(), formatted("%d%d", failed, failed));

	revision = write_conf("good");
	for (int i = 0; i < NODES; i++)
		await_event(i, revision, "verified");
	/* After the two failed runs, each node has run once, beginning with the failed one. */
	assert_int_equal(strlen(run_order()), 2 + NODES);
	assert_int_equal(run_order()[2], '0' + failed);
	/* The rollout itself has written no revision. */
	cluster_settle(c);
	assert_int_equal(node_status_number(c, N1, "revision"), revision);
}

/* The second change comes while the first node is blocked in its command. */
static void a_change_during_a_rollout_reaches_every_node(void **state)
{
	(void)state;
	start_rolling_on_all_nodes("--ttl=60");
	block_commands();
	write_conf("one");
	int first = first_runner();
	int revision = write_conf("two");
	for (int i = 0; i < NODES; i++)
		if (i != first)
			await_output(i, formatted("revision %d: waiting for this machine's turn",
						  revision));
	unblock_commands();
	for (int i = 0; i < NODES; i++)
		await_event(i, revision, "verified");
	/* One node has run for "one", and all have run for "two". */
	assert_int_equal(strlen(run_order()), 1 + NODES);
}

/* on-change is killed in its turn. Its lease expires, which stops the others, until an operator
 * revokes it. */
static void a_crash_stops_the_rollout_until_its_lease_is_revoked(void **state)
{
	char said[4096];

	(void)state;
	start_rolling_on_all_nodes("--ttl=3");
	block_commands();
	int revision = write_conf("good");
	int dead = first_runner(), other = (dead + 1) % NODES;
	assert_int_equal(kill(pids[dead], SIGKILL), 0);
	await_others_stopped_by(dead, revision);
	assert_int_equal(strlen(run_order()), 1);

	unblock_commands();
	assert_int_equal(rmdir(path("%s/busy", c->dir)), 0);
	/* The "stopped" event names the lease, in 16 hex digits. */
	assert_true(file_read(path("%s/said%d", c->dir, other), said, sizeof(said)) > 0);
	ctl("lease", "revoke",
	    formatted("%.16s", strstr(said, "\"lease\":\"") + strlen("\"lease\":\"")));
	await_event(other, revision, "verified");
	await_event((dead + 2) % NODES, revision, "verified");
}

/* n3 is down while another node fails the verification. It must not run the command when it
 * returns. */
static void a_rollout_skips_a_down_node_which_later_honours_the_stop(void **state)
{
	(void)state;
	start_rolling_on_all_nodes("--ttl=60");
	assert_int_equal(node_terminate(c, N3), 0);
	int revision = write_conf("bad");
	await_event(first_runner(), revision, "verify_failed");
	node_start(c, N3);
	await_others_stopped_by(first_runner(), revision);
	assert_int_equal(strlen(run_order()), 1);
}

static void verify_and_max_time_work_without_rolling(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	start_on_change(N1, "--settle=0", "--max-time=2s");
	await_event(N1, write_conf("bad"), "verify_failed");
	block_commands();
	/* The blocked command exceeds --max-time, and gets the status that timeout(1) uses. */
	await_output(N1, formatted("{\"revision\":%d,\"event\":\"ran\",\"exit_status\":124}",
				   write_conf("good")));
}

static void kill_on_change(int i, int signal)
{
	assert_int_equal(kill(pids[i], signal), 0);
	waitpid(pids[i], NULL, 0);
	pids[i] = 0;
	assert_int_equal(unlink(path("%s/said%d", c->dir, i)), 0);
}

/* Neither an editor's temporary files nor a restarted on-change count as the next change. */
static void editor_files_and_restarts_do_not_resume_a_stopped_rollout(void **state)
{
	(void)state;
	start_rolling_on_all_nodes("--ttl=60");
	const int bad = write_conf("bad"), failed = first_runner(), other = (failed + 1) % NODES;
	await_others_stopped_by(failed, bad);
	assert_script_prints(c, "write_editor_swap_and_lock_files", "");
	kill_on_change(other, SIGKILL);
	start_on_change(other, "--rolling", "--initial");
	await_event(other, bad, "stopped");
	assert_string_equal(run_order(), formatted("%d", failed));
}

static void compact(void)
{
	ctl("compact", formatted("%d", (int)node_status_number(c, N1, "revision")), NULL);
}

/* Only n1 and n3 run on-change, and n3 misses each change. So n3 can't see in the history what has
 * changed since the stop. */
static void after_compaction_a_rollout_resumes_only_if_a_file_changed(void **state)
{
	(void)state;
	c = cluster_up(NODES, "timeout=30s");
	cluster_settle(c);
	start_on_change(N1, "--rolling", "--ttl=60");
	start_on_change(N3, "--rolling", "--ttl=2");
	assert_int_equal(node_terminate(c, N3), 0);
	const int bad = write_conf("bad");
	await_event(N1, bad, "verify_failed");
	kill_on_change(N1, SIGTERM);
	/* Only swap files change before this compaction, so the rollout stays stopped. */
	assert_script_prints(c, "cd $m1; echo x >.conf.swo; rm .conf.swo; echo x >.conf.swp", "");
	compact();
	node_start(c, N3);
	await_event(N3, bad, "stopped");
	assert_string_equal(run_order(), formatted("%d", N1));

	kill_on_change(N3, SIGTERM);
	/* A real file changes before this one. */
	const int good = write_conf("good");
	ctl("del", ".conf.swp", NULL);
	compact();
	start_on_change(N3, "--rolling", "--initial");
	start_on_change(N1, "--rolling", "--initial");
	await_event(N1, good, "verified");
	await_event(N3, good, "verified");
}

/* n1 excludes the file "other", but its failed run could see that file. So n2, which does not
 * exclude it, must not take it for a fix. */
static void a_failure_also_stops_the_rollout_of_an_excluded_change(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=30s");
	cluster_settle(c);
	start_on_change(N1, "--rolling", "--exclude=other");
	assert_int_equal(kill(pids[0], SIGSTOP), 0);
	const int bad = write_conf("bad");
	ctl("put", "other", "x");
	assert_int_equal(kill(pids[0], SIGCONT), 0);
	await_event(N1, bad, "verify_failed");
	start_on_change(N2, "--rolling", "--initial");
	await_event(N2, bad + 1, "stopped");
	assert_string_equal(run_order(), formatted("%d", N1));
}

static int teardown(void **state)
{
	if (c)
		unlink(path("%s/hold", c->dir));
	for (int i = 0; i < NODES; i++) {
		if (pids[i] > 0 && kill(pids[i], SIGKILL) == 0)
			waitpid(pids[i], NULL, 0);
		pids[i] = 0;
	}
	c = NULL;
	return cluster_teardown(state);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_failure_stops_the_rollout_and_the_failed_node_retries_first),
		STORY(a_change_during_a_rollout_reaches_every_node),
		STORY(a_crash_stops_the_rollout_until_its_lease_is_revoked),
		STORY(a_rollout_skips_a_down_node_which_later_honours_the_stop),
		STORY(editor_files_and_restarts_do_not_resume_a_stopped_rollout),
		STORY(after_compaction_a_rollout_resumes_only_if_a_file_changed),
		STORY(a_failure_also_stops_the_rollout_of_an_excluded_change),
		STORY(verify_and_max_time_work_without_rolling),
	};
	script_use("tests/cluster/adopt/rolling.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
