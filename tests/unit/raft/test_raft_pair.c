/* Tests the rules by which one member of a pair becomes the only voter.
 *
 * To go alone is to become the only voter without the partner's consent, as `tallyctl member down`
 * does. That is allowed only for a member that must have every committed entry.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - Sent messages wait in n->wire, and net_deliver(n, 0) delivers the oldest.
 * - net_run_ms lets time pass, and delivers and syncs everything.
 * - net_inject hands a member a message that the test has made up.
 * - The configuration "12,learners=3" has the voters N1 and N2, and the learner N3.
 * - A joiner is a running node that has no configuration yet.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net_members.h"

static void go_alone(struct net *n, uint64_t id)
{
	const struct raft_members next = net_members(id == N1 ? "1,learners=2" : "2,learners=1");
	raft_go_alone(net_raft(n, id), &next);
	net_handle_ready(n, net_node(n, id));
}

/* The old leader's uncommitted entry must be overwritten. */
static void follower_goes_alone_and_the_old_leader_returns_as_a_learner(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	net_isolate(n, N1);
	net_propose(n, N1, "never committed");
	go_alone(n, N2);
	net_run_ms(n, ELECTION_MS);
	assert_int_equal(net_propose(n, N2, "x"), 0);
	net_restore_all_links(n);
	net_run_ms(n, ELECTION_MS);
	assert_string_equal(net_member_ids(n, N1), "2,learners=1");
	assert_all_logs_agree(n, net_status(n, N2).log_last);
	net_free(n);
}

/* N1 may still read under its lease, so N2 must not lead before its promise has ended. */
static void going_alone_waits_for_the_read_lease_of_the_partner(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	raft_lease_ask(net_raft(n, N1), /*stamp=*/7);
	net_run_ms(n, 20);
	assert_int_equal(raft_lease(net_raft(n, N1)).stamp, 7);
	net_isolate(n, N1);
	go_alone(n, N2);
	net_run_ms(n, RAFT_LEASE_MS);
	assert_int_not_equal(net_status(n, N2).role, RAFT_LEADER);
	net_run_ms(n, RAFT_PROMISE_MS);
	assert_int_equal(net_status(n, N2).role, RAFT_LEADER);
	net_free(n);
}

/* N2 has the entry that removes it, so N1 may already be committing without it. */
static void outgoing_voter_of_a_joint_removal_may_not_go_alone(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	assert_true(raft_may_go_alone(net_raft(n, N2)));
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1"), 0);
	net_deliver(n, 0);
	assert_string_equal(net_member_ids(n, N2), "1,outgoing=12");
	assert_false(raft_may_go_alone(net_raft(n, N2)));
	assert_true(raft_may_go_alone(net_raft(n, N1)));
	net_free(n);
}

/* N2 has the entry of its promotion. Until that commits, N1 may have committed entries alone. */
static void member_may_not_go_alone_before_its_promotion_is_committed(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	net_commit_config(n, /*voter_ids=*/"1,learners=2");
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12"), 0);
	net_deliver(n, 0);
	assert_string_equal(net_member_ids(n, N2), "12");
	assert_false(raft_may_go_alone(net_raft(n, N2)));
	net_run_ms(n, ELECTION_MS);
	assert_true(raft_may_go_alone(net_raft(n, N2)));
	net_free(n);
}

static void member_of_three_may_not_go_alone(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	net_start_joiner(n);
	net_commit_config(n, /*voter_ids=*/"12,learners=3");
	assert_false(raft_may_go_alone(net_raft(n, N1)));
	net_free(n);
}

/* raft_leave announces N2's shutdown, after which it acknowledges nothing as a learner. */
static void stopping_learner_is_not_promoted(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	raft_leave(net_raft(n, N2));
	net_commit_config(n, /*voter_ids=*/"1,learners=2");
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12"), -ESTALE);
	net_free(n);
}

/* raft_hold forbids elections, even on RAFT_TIMEOUT_NOW. The deadline must lie in the future, so
 * that the caller does not spin. */
static void held_only_voter_starts_no_election_until_it_is_released(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	net_commit_config(n, /*voter_ids=*/"1,learners=2");
	raft_hold(net_raft(n, N1));
	raft_step_down(net_raft(n, N1));
	net_inject(n, (struct raft_message){.type = RAFT_TIMEOUT_NOW,
					    .from = N2,
					    .to = N1,
					    .term = net_status(n, N1).term});
	net_run_ms(n, 5 * ELECTION_MS);
	assert_int_equal(net_leader(n), NOBODY);
	assert_true(raft_deadline_ms(net_raft(n, N1)) > n->now_ms);
	raft_release(net_raft(n, N1));
	net_run_ms(n, 20);
	assert_int_equal(net_leader(n), N1);
	net_free(n);
}

/* Such a leader has gone alone too. Following it would overwrite committed entries. */
static void only_voter_ignores_another_leader(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	net_commit_config(n, /*voter_ids=*/"1,learners=2");
	net_inject(n,
		   (struct raft_message){.type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 99});
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(follower_goes_alone_and_the_old_leader_returns_as_a_learner),
		cmocka_unit_test(going_alone_waits_for_the_read_lease_of_the_partner),
		cmocka_unit_test(outgoing_voter_of_a_joint_removal_may_not_go_alone),
		cmocka_unit_test(member_may_not_go_alone_before_its_promotion_is_committed),
		cmocka_unit_test(member_of_three_may_not_go_alone),
		cmocka_unit_test(stopping_learner_is_not_promoted),
		cmocka_unit_test(held_only_voter_starts_no_election_until_it_is_released),
		cmocka_unit_test(only_voter_ignores_another_leader),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
