/* Tests which messages a leader under load delays (raft/core/pace.c). */
#include "tests/unit/fixtures/raft_net.h"

#define PACE_MS 3

static void write_one(struct net *n)
{
	assert_int_equal(net_propose(n, 1, "x"), 0);
	net_settle(n);
}

/* Returns a cluster after `count` writes. Member 1 leads, and member 2 answers first. */
static struct net *after_writes(int count)
{
	struct net *n = net_new(3, 1);
	n->pace_ms = PACE_MS;
	net_restart(n, 1);
	net_elect(n, 1);
	for (int i = 0; i < count; i++)
		write_one(n);
	return n;
}

static void pass_to_deadline(struct net *n)
{
	assert_in_range(raft_deadline_ms(net_raft(n, 1)), n->now_ms + 1, n->now_ms + PACE_MS);
	n->now_ms = raft_deadline_ms(net_raft(n, 1));
	net_tick_one(n, 1);
	net_settle(n);
}

static void a_few_writes_reach_everybody_at_once(void **state)
{
	(void)state;
	struct net *n = after_writes(10);
	net_assert_agreed(n, net_status(n, 1).log_last);
	net_free(n);
}

static void under_load_a_write_takes_one_append_and_the_rest_follows(void **state)
{
	(void)state;
	struct net *n = after_writes(30);
	uint64_t appends = n->appends;
	write_one(n);
	assert_int_equal(n->appends, appends + 1);
	assert_int_equal(n->committed, net_status(n, 1).log_last);
	pass_to_deadline(n);
	assert_int_equal(n->appends, appends + 2);
	net_assert_agreed(n, n->committed);
	net_free(n);
}

static void another_member_takes_over_from_one_that_fails(void **state)
{
	(void)state;
	struct net *n = after_writes(30);
	net_crash(n, 2);
	write_one(n);
	uint64_t read_id = net_read(n, 1);
	pass_to_deadline(n);
	assert_int_equal(net_at(n, 1)->read_id, read_id);
	write_one(n);
	assert_int_equal(n->committed, net_status(n, 1).log_last);
	net_free(n);
}

static void a_member_that_reads_waits_for_nothing(void **state)
{
	(void)state;
	struct net *n = after_writes(30);
	assert_true(net_at(n, 3)->applied < n->committed);
	net_read(n, 3);
	net_settle(n);
	assert_int_equal(net_at(n, 3)->applied, n->committed);
	net_free(n);
}

static void a_holder_of_a_lease_holds_no_write_up(void **state)
{
	(void)state;
	struct net *n = after_writes(0);
	raft_lease_ask(net_raft(n, 3), 1);
	net_run(n, 20);
	assert_int_equal(raft_lease(net_raft(n, 3)).stamp, 1);
	for (int i = 0; i < 30; i++) {
		net_read(n, 1);
		net_settle(n);
	}
	write_one(n);
	assert_int_equal(n->committed, net_status(n, 1).log_last);
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_few_writes_reach_everybody_at_once),
		cmocka_unit_test(under_load_a_write_takes_one_append_and_the_rest_follows),
		cmocka_unit_test(another_member_takes_over_from_one_that_fails),
		cmocka_unit_test(a_member_that_reads_waits_for_nothing),
		cmocka_unit_test(a_holder_of_a_lease_holds_no_write_up),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
