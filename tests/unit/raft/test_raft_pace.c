/* Tests which messages a leader under load delays (raft/core/pace.c).
 *
 * Under load, the leader sends immediately only to the members that formed the last majority, here
 * N2. The others get a batch every PACE_MS. n->appends counts all append messages.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - A node's read_id is that of its last confirmed read, which may be served once read_index is
 *   applied.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net.h"

enum { LIGHT_LOAD = 10, HEAVY_LOAD = 30 }; /* Numbers of writes. Only the second starts pacing. */

#define PACE_MS 3

static void write_one(struct net *n)
{
	assert_int_equal(net_propose(n, N1, "x"), 0);
	net_run_until_idle(n);
}

/* Returns a cluster after `count` writes. Member 1 leads, and member 2 answers first. */
static struct net *after_writes(int count)
{
	struct net *n = net_new(3);
	n->pace_ms = PACE_MS;
	net_restart(n, N1);
	net_elect(n, N1);
	for (int i = 0; i < count; i++)
		write_one(n);
	return n;
}

/* Advances the clock to the leader's next deadline, which must be the next batch, and lets it send
 * that. */
static void pass_to_deadline(struct net *n)
{
	assert_in_range(raft_deadline_ms(net_raft(n, N1)), n->now_ms + 1, n->now_ms + PACE_MS);
	n->now_ms = raft_deadline_ms(net_raft(n, N1));
	net_tick_node(n, N1);
	net_run_until_idle(n);
}

static void pacing_delays_nothing_under_light_load(void **state)
{
	(void)state;
	struct net *n = after_writes(LIGHT_LOAD);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

/* The write commits with one append to N2. That to N3 follows at the deadline. */
static void under_load_appends_beyond_the_majority_are_delayed(void **state)
{
	(void)state;
	struct net *n = after_writes(HEAVY_LOAD);
	uint64_t appends = n->appends;
	write_one(n);
	assert_int_equal(n->appends, appends + 1);
	assert_int_equal(n->committed, net_status(n, N1).log_last);
	pass_to_deadline(n);
	assert_int_equal(n->appends, appends + 2);
	assert_all_logs_agree(n, n->committed);
	net_free(n);
}

/* The read must wait only for the next batch, and the following write must commit without any
 * wait. */
static void pacing_switches_to_the_other_follower_if_one_crashes(void **state)
{
	(void)state;
	struct net *n = after_writes(HEAVY_LOAD);
	net_crash(n, N2);
	write_one(n);
	uint64_t read_id = net_request_read(n, N1);
	pass_to_deadline(n);
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	write_one(n);
	assert_int_equal(n->committed, net_status(n, N1).log_last);
	net_free(n);
}

static void a_paced_follower_catches_up_immediately_when_it_reads(void **state)
{
	(void)state;
	struct net *n = after_writes(HEAVY_LOAD);
	assert_true(net_node(n, N3)->applied < n->committed);
	net_request_read(n, N3);
	net_run_until_idle(n);
	assert_int_equal(net_node(n, N3)->applied, n->committed);
	net_free(n);
}

/* A commit needs the lease holder's acknowledgement. The reads put the leader under load. */
static void appends_to_a_lease_holder_are_not_paced(void **state)
{
	(void)state;
	struct net *n = after_writes(0);
	raft_lease_ask(net_raft(n, N3), /*stamp=*/1);
	net_run_ms(n, 20);
	assert_int_equal(raft_lease(net_raft(n, N3)).stamp, 1);
	for (int i = 0; i < 30; i++) {
		net_request_read(n, N1);
		net_run_until_idle(n);
	}
	write_one(n);
	assert_int_equal(n->committed, net_status(n, N1).log_last);
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(pacing_delays_nothing_under_light_load),
		cmocka_unit_test(under_load_appends_beyond_the_majority_are_delayed),
		cmocka_unit_test(pacing_switches_to_the_other_follower_if_one_crashes),
		cmocka_unit_test(a_paced_follower_catches_up_immediately_when_it_reads),
		cmocka_unit_test(appends_to_a_lease_holder_are_not_paced),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
