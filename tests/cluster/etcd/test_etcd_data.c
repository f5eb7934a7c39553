/* Tests what etcd's clients read, write and watch, and how that meets the mounts.
 *
 * The shell functions are in test_etcd_data.sh. They find etcd's API of the first and the last node
 * at $first and $last.
 *
 * - In scripts, $d1 is the data directory of node n1, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - node_pause sends SIGSTOP.
 * - With degraded=serial, a node without a quorum or a working disk reads its own replica instead
 *   of failing. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { N1, N2 }; /* Node indexes. */

/* cmd/packaging/deps.sh unpacks Debian's etcd here. */
#define ETCD_PROGRAM "build-etcd/usr/bin/etcd"

static int ports[CLUSTER_NODES_MAX];

/* Waits until each member accepts a write. */
static void await_writes(const struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		assert_script_prints(
			c, formatted("first=127.0.0.1:%d; wait_for 'etcd del absent'", ports[i]),
			"");
}

static struct cluster *etcd_up(int count, const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(count, options);
	for (int i = 0; i < count; i++) {
		ports[i] = free_port();
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
			 "etcd=127.0.0.1:%d,etcd_tls=off", ports[i]);
	}
	setenv("first", formatted("127.0.0.1:%d", ports[0]), 1);
	setenv("last", formatted("127.0.0.1:%d", ports[count - 1]), 1);
	cluster_start(c);
	await_writes(c);
	return c;
}

/* Stops the node under a running `etcdctl watch`, and starts it again after `script`. etcdctl must
 * then exit with its status 5, and report a compaction. */
static void assert_watch_is_canceled_by(struct cluster *c, const char *script)
{
	assert_script_prints(c, "start_etcdctl_watch", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, formatted("{ %s; } >/dev/null 2>&1", script), "");
	node_start(c, N1);
	assert_script_prints(
		c, "wait_for 'grep -qx 5 out'; grep -c 'required revision has been compacted' out",
		"1\n");
}

/* etcd has no error for lost revisions. "Compacted" makes its clients read everything again. */
static void restore_and_recover_cancel_etcd_watches_as_compacted(void **state)
{
	(void)state;
	const char *restore = "rm -r $d1; $ctl snapshot restore saved $d1";
	struct cluster *c = etcd_up(1, "retain=1000");
	assert_script_prints(c, "put a 1; put a 2; ctl1 snapshot save saved >/dev/null", "");
	assert_watch_is_canceled_by(c, restore);
	/* This watcher has seen revisions of the first restored cluster. */
	assert_watch_is_canceled_by(c, restore);
	assert_watch_is_canceled_by(c, "$ctl recover $d1");
	assert_script_prints(c, "assert_history_is_compacted_only_for_etcd_clients", "");
}

static void only_serializable_health_probes_succeed_without_a_quorum(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, "timeout=2s");
	node_pause(c, N2);
	SCRIPT_OF_THIS_TEST(c);
	node_resume(c, N2);
}

/* n2 has lost its quorum. The script expects a default etcd read to time out, while the mount still
 * answers. */
static void degraded_serial_does_not_apply_to_etcd_reads(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, "consistency=leased,degraded=serial,timeout=2s");
	/* On a busy machine, a put can take longer than this short timeout. */
	assert_script_prints(c, "first=$last; wait_for 'etcd put a 3'", "");
	node_pause(c, N1);
	SCRIPT_OF_THIS_TEST(c);
	node_resume(c, N1);
}

/* ETCD_REQUESTS=100000 makes a long run. TEST_ONLY='random_*' omits the other tests. */
static void assert_same_results_as_real_etcd(const char *script)
{
	struct run_result r;
	const char *requests = getenv("ETCD_REQUESTS");
	if (access(ETCD_PROGRAM, X_OK) != 0) {
		printf("# skip: %s is missing: make deps\n", ETCD_PROGRAM);
		skip();
	}
	struct cluster *c = etcd_up(3, "timeout=50s");
	run_command(&r,
		    (const char *[]){"python3", "-B", script, ETCD_PROGRAM, c->dir,
				     requests ? requests : "1500", formatted("%d", ports[0]),
				     formatted("%d", ports[1]), formatted("%d", ports[2]), NULL},
		    NULL, 0, requests ? 7200 * 1000 : 240 * 1000);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_result_free(&r);
	assert_int_equal(status, 0);
}

static void random_requests_get_the_answers_and_events_of_etcd(void **state)
{
	(void)state;
	assert_same_results_as_real_etcd("tests/system/etcd_differential.py");
}

static void random_locks_and_elections_behave_as_in_etcd(void **state)
{
	(void)state;
	assert_same_results_as_real_etcd("tests/system/etcd_services.py");
}

/* etcd_leases.py has the steps. 600 is their number. */
static void history_commands_at_random_respect_leases_and_locks(void **state)
{
	(void)state;
	struct run_result r;
	struct cluster *c = etcd_up(3, "timeout=50s");
	run_command(&r,
		    (const char *[]){"python3", "-B", "tests/system/etcd_leases.py",
				     tallyctl_binary(), c->dir, "600", c->nodes[N1].mount,
				     formatted("%d", ports[1]), formatted("%d", ports[2]), NULL},
		    /*input=*/NULL, 0, 240 * 1000);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_result_free(&r);
	assert_int_equal(status, 0);
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(restore_and_recover_cancel_etcd_watches_as_compacted),
		TEST(only_serializable_health_probes_succeed_without_a_quorum),
		TEST(degraded_serial_does_not_apply_to_etcd_reads),
		TEST(random_requests_get_the_answers_and_events_of_etcd),
		TEST(random_locks_and_elections_behave_as_in_etcd),
		TEST(history_commands_at_random_respect_leases_and_locks),
	};
	shell_setup_add((struct shell_setup){.name = "etcd_up", .start = etcd_up});
	return RUN_SHELL_AND_C_TESTS(tests);
}
