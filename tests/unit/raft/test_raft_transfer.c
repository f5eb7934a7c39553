/* Tests leadership transfer: section 3.10 of the Raft dissertation.
 *
 * The leader stops taking proposals, brings the target up to date, and sends it RAFT_TIMEOUT_NOW,
 * which starts an election immediately.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - A member's writes become durable at net_sync_disk.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - n->cut[A][B] drops the messages from A to B.
 * - net_inject hands a member a message that the test has made up.
 * - After net_elect_n1_by_hand, the test plays the other members, and N1's log ends with one
 *   uncommitted entry of its own term.
 * - net_ack_append tells N1 that a member has stored the log up to an index.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net.h"

#include <errno.h>

static void leadership_moves_to_the_member_named_without_waiting_for_a_timeout(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t term = net_status(n, N1).term;
	assert_int_equal(raft_transfer(net_raft(n, N1), N3), 0);
	net_run_until_idle(n); /* No time passes. */
	assert_int_equal(net_leader(n), N3);
	assert_int_equal(net_status(n, N3).term, term + 1);
	assert_int_equal(net_status(n, N1).leader, N3);
	net_free(n);
}

/* N2 has missed x, so N3 must be chosen. */
static void a_transfer_without_a_target_picks_the_most_caught_up_member(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_isolate(n, N2);
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	net_reconnect(n, N2);
	assert_int_equal(raft_transfer(net_raft(n, N1), NOBODY), 0);
	net_run_until_idle(n);
	assert_int_equal(net_leader(n), N3);
	net_free(n);
}

static void a_transfer_waits_until_its_target_has_caught_up(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	net_propose(n, N1, "x");
	net_sync_disk(n, N1);
	net_drop_messages(n);
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), 0);
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(net_last_sent_to(n, N2, RAFT_TIMEOUT_NOW).type, NOT_SENT);
	net_ack_append(n, N2, term, /*index=*/2);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_TIMEOUT_NOW).term, term);
	net_free(n);
}

static void a_leader_refuses_proposals_during_a_transfer(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	n->cut[N1][N2] = true;
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), 0);
	assert_int_equal(raft_propose(net_raft(n, N1), "x", 1), -EAGAIN);
	net_free(n);
}

static void a_transfer_is_aborted_after_an_election_timeout(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_isolate(n, N2);
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), 0);
	net_run_ms(n, ELECTION_MS - 20);
	assert_int_equal(raft_propose(net_raft(n, N1), "x", 1), -EAGAIN);
	net_run_ms(n, 40);
	assert_int_equal(net_leader(n), N1);
	assert_int_equal(raft_propose(net_raft(n, N1), "x", 1), 0);
	net_free(n);
}

static void a_lost_timeout_now_message_is_resent(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), 0);
	net_handle_ready(n, net_node(n, N1));
	net_drop_messages(n);
	net_run_ms(n, HEARTBEAT_MS + 10);
	assert_int_equal(net_leader(n), N2);
	net_free(n);
}

/* -EAGAIN means that the caller does not lead. -ENOENT is for the leader itself, a stranger, or no
 * other voter. */
static void raft_transfer_needs_a_leader_and_another_voter(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), -EAGAIN);
	net_elect(n, N1);
	assert_int_equal(raft_transfer(net_raft(n, N2), N3), -EAGAIN);
	assert_int_equal(raft_transfer(net_raft(n, N1), N1), -ENOENT);
	assert_int_equal(raft_transfer(net_raft(n, N1), N9), -ENOENT);
	net_free(n);
	n = net_new(1);
	net_run_ms(n, 100);
	assert_int_equal(raft_transfer(net_raft(n, N1), NOBODY), -ENOENT);
	net_free(n);
}

static void timeout_now_starts_an_election_without_a_pre_vote(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n,
		   (struct raft_message){.type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1});
	net_inject(n, (struct raft_message){
			      .type = RAFT_TIMEOUT_NOW, .from = N2, .to = N1, .term = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_PREVOTE).type, NOT_SENT);
	assert_true(net_last_sent_to(n, N3, RAFT_VOTE).transfer);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_VOTE).term, 2);
	net_free(n);
}

static void timeout_now_from_an_earlier_term_is_ignored(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n,
		   (struct raft_message){.type = RAFT_HEARTBEAT, .from = N3, .to = N1, .term = 2});
	net_inject(n, (struct raft_message){
			      .type = RAFT_TIMEOUT_NOW, .from = N2, .to = N1, .term = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	net_free(n);
}

static void raft_step_down_leaves_no_leader_until_the_next_election(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	raft_step_down(net_raft(n, N1));
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	assert_int_equal(net_status(n, N1).leader, NOBODY);
	net_run_ms(n, 5 * ELECTION_MS);
	assert_int_not_equal(net_leader(n), NOBODY);
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			leadership_moves_to_the_member_named_without_waiting_for_a_timeout),
		cmocka_unit_test(a_transfer_without_a_target_picks_the_most_caught_up_member),
		cmocka_unit_test(a_transfer_waits_until_its_target_has_caught_up),
		cmocka_unit_test(a_leader_refuses_proposals_during_a_transfer),
		cmocka_unit_test(a_transfer_is_aborted_after_an_election_timeout),
		cmocka_unit_test(a_lost_timeout_now_message_is_resent),
		cmocka_unit_test(raft_transfer_needs_a_leader_and_another_voter),
		cmocka_unit_test(timeout_now_starts_an_election_without_a_pre_vote),
		cmocka_unit_test(timeout_now_from_an_earlier_term_is_ignored),
		cmocka_unit_test(raft_step_down_leaves_no_leader_until_the_next_election),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
