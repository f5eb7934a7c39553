/* Tests `tallyctl get` with `etcdctl txn`: several nodes change one key, and lose no update.
 *
 * scaled_count reduces a count in slow builds. */
#include "tests/lib/cluster.h"
#include "tests/lib/etcdctl.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { N1, N2, N3 }; /* Node indexes. */

#define COUNTERS 3

struct counting {
	const struct cluster *cluster;
	int node;
	int rounds;
	bool failed;
	char why[300];
};

/* Increments a counter, repeating a compare-and-swap until it succeeds. Returns false after an
 * error, or after 1,000 lost races. */
static bool count_once(struct counting *g)
{
	char text[256];
	for (int tries = 0; tries < 1000; tries++) {
		struct run_result r;
		tallyctl(g->cluster, g->node, &r, "get", "counter", NULL);
		int was = (int)strtol(r.out, NULL, 10);
		run_result_free(&r);
		snprintf(text, sizeof(text), "value(\"counter\") = \"%d\"\n\nput counter %d\n\n\n",
			 was, was + 1);
		etcdctl(g->node, &r, "txn", text);
		bool won = r.status == 0 && strncmp(r.out, "SUCCESS", 7) == 0;
		bool lost = r.status == 0 && strncmp(r.out, "FAILURE", 7) == 0;
		if (!won && !lost)
			snprintf(g->why, sizeof(g->why), "status %d: %s", r.status, r.err);
		run_result_free(&r);
		if (won || !lost)
			return won;
	}
	return false;
}

static void *counter_run(void *arg)
{
	struct counting *g = arg;
	for (int i = 0; i < g->rounds && !g->failed; i++)
		g->failed = !count_once(g);
	return NULL;
}

static void concurrent_compare_and_swap_on_three_nodes_loses_no_update(void **state)
{
	(void)state;
	struct cluster *c = etcdctl_cluster_up(3, DEFAULT_OPTIONS);
	pthread_t threads[COUNTERS];
	struct counting all[COUNTERS];
	struct run_result r;
	tallyctl(c, N1, &r, "put", "counter", "0", NULL);
	run_result_free(&r);
	int each = scaled_count(20);
	for (int i = 0; i < COUNTERS; i++) {
		all[i] = (struct counting){.cluster = c, .node = i, .rounds = each};
		assert_int_equal(pthread_create(&threads[i], NULL, counter_run, &all[i]), 0);
	}
	for (int i = 0; i < COUNTERS; i++) {
		pthread_join(threads[i], NULL);
		if (all[i].failed)
			cluster_fail("a counter: %s", all[i].why);
	}
	assert_true(
		file_is(path("%s/counter", c->nodes[N3].mount), formatted("%d", COUNTERS * each)));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(concurrent_compare_and_swap_on_three_nodes_loses_no_update),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
