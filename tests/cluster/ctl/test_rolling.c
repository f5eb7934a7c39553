/* Tests tallyctl on-change --rolling and --verify, with one on-change on each of three nodes. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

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

static void await(int node, const char *text)
{
	struct awaited a = {path("%s/said%d", c->dir, node), text};

	if (!wait_until(file_has, &a, CLUSTER_WAIT_MS))
		cluster_fail("n%d does not say %s, but: %s", node + 1, text,
			     file_load(a.file, &(size_t){0}));
}

static void await_event(int node, int revision, const char *event)
{
	await(node, path("{\"revision\":%d,\"event\":\"%s\"", revision, event));
}

/* Returns the numbers of the nodes that have run the command, in order. */
static const char *runs(void)
{
	char text[64] = "";

	file_read(path("%s/runs", c->dir), text, sizeof(text));
	return path("%s", text);
}

static bool has_run(void *unused)
{
	(void)unused;
	return runs()[0];
}

static int first_runner(void)
{
	assert_true(wait_until(has_run, NULL, CLUSTER_WAIT_MS));
	return runs()[0] - '0';
}

/* Starts on-change for the whole tree, so that any write of its own would trigger it again. */
static void watch(int i, const char *option, const char *another)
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
	await(i, "watching");
}

static void start(const char *ttl)
{
	c = cluster_up(NODES, "timeout=30s");
	cluster_settle(c);
	for (int i = 0; i < NODES; i++)
		watch(i, "--rolling", ttl);
}

static void ctl(const char *a, const char *b, const char *last)
{
	struct run_result r;

	tallyctl(c, 0, &r, "--timeout=30s", a, b, last, NULL);
	assert_int_equal(r.status, 0);
	run_done(&r);
}

static int change(const char *text)
{
	ctl("put", "conf", text);
	return (int)node_number(c, 0, "revision");
}

static void await_stop(int failed, int revision)
{
	for (int i = 0; i < NODES; i++)
		if (i != failed)
			await(i, path("{\"revision\":%d,\"event\":\"stopped\",\"status\":1,"
				      "\"node\":\"n%d\"",
				      revision, failed + 1));
}

static void a_failure_stops_all_and_the_failed_machine_tries_each_repair_first(void **state)
{
	(void)state;
	start("--ttl=60");
	int revision = change("bad");
	int failed = first_runner();
	await_event(failed, revision, "verify_failed");
	await_stop(failed, revision);
	revision = change("bad again");
	await_stop(failed, revision);
	assert_string_equal(runs(), path("%d%d", failed, failed));

	revision = change("good");
	for (int i = 0; i < NODES; i++)
		await_event(i, revision, "verified");
	assert_int_equal(strlen(runs()), 2 + NODES);
	assert_int_equal(runs()[2], '0' + failed);
	cluster_settle(c);
	assert_int_equal(node_number(c, 0, "revision"), revision);
}

static void a_change_during_a_turn_reaches_each_machine(void **state)
{
	(void)state;
	start("--ttl=60");
	assert_int_equal(file_write(path("%s/hold", c->dir), ""), 0);
	change("one");
	int first = first_runner();
	int revision = change("two");
	for (int i = 0; i < NODES; i++)
		if (i != first)
			await(i, path("revision %d: waiting for this machine's turn", revision));
	assert_int_equal(unlink(path("%s/hold", c->dir)), 0);
	for (int i = 0; i < NODES; i++)
		await_event(i, revision, "verified");
	assert_int_equal(strlen(runs()), 1 + NODES);
}

static void a_death_in_the_turn_stops_all_until_the_stop_is_revoked(void **state)
{
	char said[4096];

	(void)state;
	start("--ttl=3");
	assert_int_equal(file_write(path("%s/hold", c->dir), ""), 0);
	int revision = change("good");
	int dead = first_runner(), other = (dead + 1) % NODES;
	assert_int_equal(kill(pids[dead], SIGKILL), 0);
	await_stop(dead, revision);
	assert_int_equal(strlen(runs()), 1);

	assert_int_equal(unlink(path("%s/hold", c->dir)), 0);
	assert_int_equal(rmdir(path("%s/busy", c->dir)), 0);
	assert_true(file_read(path("%s/said%d", c->dir, other), said, sizeof(said)) > 0);
	ctl("lease", "revoke",
	    path("%.16s", strstr(said, "\"lease\":\"") + strlen("\"lease\":\"")));
	await_event(other, revision, "verified");
	await_event((dead + 2) % NODES, revision, "verified");
}

static void a_node_that_was_down_delays_nobody_and_obeys_the_stop(void **state)
{
	(void)state;
	start("--ttl=60");
	assert_int_equal(node_end(c, 2), 0);
	int revision = change("bad");
	await_event(first_runner(), revision, "verify_failed");
	node_start(c, 2);
	await_stop(first_runner(), revision);
	assert_int_equal(strlen(runs()), 1);
}

static void verify_and_max_time_work_without_rolling(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	watch(0, "--settle=0", "--max-time=2s");
	await_event(0, change("bad"), "verify_failed");
	assert_int_equal(file_write(path("%s/hold", c->dir), ""), 0);
	await(0, path("{\"revision\":%d,\"event\":\"ran\",\"status\":124}", change("good")));
}

static void end_watch(int i, int signal)
{
	assert_int_equal(kill(pids[i], signal), 0);
	waitpid(pids[i], NULL, 0);
	pids[i] = 0;
	assert_int_equal(unlink(path("%s/said%d", c->dir, i)), 0);
}

static void neither_a_swap_file_nor_a_new_start_ends_a_stop(void **state)
{
	(void)state;
	start("--ttl=60");
	const int bad = change("bad"), failed = first_runner(), other = (failed + 1) % NODES;
	await_stop(failed, bad);
	script_says(c,
		    "cd $m1; vim -u NONE -i NONE -N -T dumb -c q conf </dev/null >/dev/null 2>&1\n"
		    "ctl1 put .conf.swp x >/dev/null\n"
		    "for f in .conf.swpx .swp .conf.kate-swp '.~lock.conf#' '#conf#' '.#conf'; do\n"
		    "  echo x >$f; rm $f; done",
		    "");
	end_watch(other, SIGKILL);
	watch(other, "--rolling", "--initial");
	await_event(other, bad, "stopped");
	assert_string_equal(runs(), path("%d", failed));
}

static void compact(void)
{
	ctl("compact", path("%d", (int)node_number(c, 0, "revision")), NULL);
}

/* Only n1 and n3 run on-change, and n3 misses each change. */
static void a_compacted_history_ends_a_stop_only_if_a_file_has_changed(void **state)
{
	(void)state;
	c = cluster_up(NODES, "timeout=30s");
	cluster_settle(c);
	watch(0, "--rolling", "--ttl=60");
	watch(2, "--rolling", "--ttl=2");
	assert_int_equal(node_end(c, 2), 0);
	const int bad = change("bad");
	await_event(0, bad, "verify_failed");
	end_watch(0, SIGTERM);
	script_says(c, "cd $m1; echo x >.conf.swo; rm .conf.swo; echo x >.conf.swp", "");
	compact();
	node_start(c, 2);
	await_event(2, bad, "stopped");
	assert_string_equal(runs(), "0");

	end_watch(2, SIGTERM);
	const int good = change("good");
	ctl("del", ".conf.swp", NULL);
	compact();
	watch(2, "--rolling", "--initial");
	watch(0, "--rolling", "--initial");
	await_event(0, good, "verified");
	await_event(2, good, "verified");
}

/* n1 does not count the last change, but its failure must stop n2, which does. */
static void a_stop_holds_for_each_change_that_the_failed_run_could_see(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=30s");
	cluster_settle(c);
	watch(0, "--rolling", "--exclude=other");
	assert_int_equal(kill(pids[0], SIGSTOP), 0);
	const int bad = change("bad");
	ctl("put", "other", "x");
	assert_int_equal(kill(pids[0], SIGCONT), 0);
	await_event(0, bad, "verify_failed");
	watch(1, "--rolling", "--initial");
	await_event(1, bad + 1, "stopped");
	assert_string_equal(runs(), "0");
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
		STORY(a_failure_stops_all_and_the_failed_machine_tries_each_repair_first),
		STORY(a_change_during_a_turn_reaches_each_machine),
		STORY(a_death_in_the_turn_stops_all_until_the_stop_is_revoked),
		STORY(a_node_that_was_down_delays_nobody_and_obeys_the_stop),
		STORY(neither_a_swap_file_nor_a_new_start_ends_a_stop),
		STORY(a_compacted_history_ends_a_stop_only_if_a_file_has_changed),
		STORY(a_stop_holds_for_each_change_that_the_failed_run_could_see),
		STORY(verify_and_max_time_work_without_rolling),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
