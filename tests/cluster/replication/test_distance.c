/* Tests where leadership goes if one member is far from the others. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

enum { N1, N2 }; /* The indexes of the nodes. */

static int relay;

static bool n1_is_follower(void *cluster)
{
	char name[64];
	return node_status_field(cluster, N1, "leader", name, sizeof(name)) &&
	       (strcmp(name, "n2") == 0 || strcmp(name, "n3") == 0);
}

/* All frames to n1 take 400 ms. It wins the election, because the others wait much longer. */
static struct cluster *up_with_a_distant_leader(const char *consistency)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, formatted("timeout=30s,consistency=%s", consistency));
	int port = free_port();
	const char *const argv[] = {"python3", "tests/bench/compare/relay.py", "400",
				    formatted("%d:%d", c->nodes[N1].port, port), NULL};
	relay = run_spawn(argv, path("%s/relay.log", c->dir));
	assert_true(relay > 0);
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options),
		 "election=2s,listen=127.0.0.1:%d", port);
	for (int i = 1; i < c->count; i++)
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "election=30s");
	cluster_start(c);
	return c;
}

/* n1 must step aside by itself and log the reason. Status on n2 must show a round trip of at least
 * 400 ms for it. n1's own @status must not wait for timeout=. */
static void a_distant_leader_hands_over_and_status_shows_why(void **state)
{
	(void)state;
	struct run_result r;
	struct cluster *c = up_with_a_distant_leader("linearizable");
	assert_true(wait_until(n1_is_follower, c, CLUSTER_WAIT_MS));
	const double begin = now_seconds();
	assert_true(n1_is_follower(c) && now_seconds() - begin < 15);
	run_shell(
		&r,
		"grep -q 'lower latency to a majority' %s && %s --endpoints %s status --verbose | "
		"grep -E '^n1 .* ([4-9]|[0-9]{2})[0-9]{2}ms$'",
		c->nodes[N1].log, tallyctl_binary(), c->nodes[N2].data);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
}

/* An operator's explicit choice of n1 turns the automatic handover off. */
static void move_leader_keeps_a_distant_member_that_leads_already(void **state)
{
	(void)state;
	struct run_result r;
	/* A linearizable @status would take round trips, during which n1 could hand over. */
	struct cluster *c = up_with_a_distant_leader("serial");
	assert_int_equal(cluster_leader(c), N1);
	tallyctl(c, N2, &r, "move-leader", "n1", NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	/* Without the command, the leader hands over within 10 seconds of its start. */
	assert_false(wait_until(n1_is_follower, c, /*limit_ms=*/10000));
}

static int teardown(void **state)
{
	int rc = cluster_teardown(state);
	if (relay > 0 && kill(relay, SIGKILL) == 0)
		await_child_exit(relay, CLUSTER_END_MS, &(int){0});
	relay = 0;
	return rc;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_distant_leader_hands_over_and_status_shows_why,
					  teardown),
		cmocka_unit_test_teardown(move_leader_keeps_a_distant_member_that_leads_already,
					  teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
