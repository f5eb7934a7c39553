/* Tests linearizable reads: section 6.4 of the Raft dissertation. Also tests which replies
 * acknowledge a heartbeat round (etcd #20418).
 *
 * The leader confirms a read with a numbered round of heartbeats, which a majority must answer. In
 * a follower's request and its reply, `round` carries the read id instead.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - Sent messages wait in n->wire.
 * - A member's writes become durable at net_sync_disk.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - net_inject hands a member a message that the test has made up.
 * - After net_elect_n1_by_hand, the test plays the other members, and N1's log ends with one
 *   uncommitted entry of its own term.
 * - net_ack_append tells N1 that a member has stored the log up to an index.
 * - A node's read_id is that of its last confirmed read, which may be served once read_index is
 *   applied.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net.h"

static struct raft_message heartbeat_reply(uint64_t from, uint64_t term, uint64_t round)
{
	return (struct raft_message){.type = RAFT_HEARTBEAT_REPLY,
				     .from = from,
				     .to = N1,
				     .term = term,
				     .round = round,
				     .log_index = 1};
}

/* Makes member 1 a leader that has committed an entry in its term. No message is left in flight. */
static uint64_t elect_n1_and_commit(struct net *n)
{
	uint64_t term = net_elect_n1_by_hand(n);
	for (uint64_t id = 2; id <= n->count / 2 + 1; id++)
		net_ack_append(n, id, term, net_status(n, N1).log_last);
	assert_int_equal(net_status(n, N1).commit, net_status(n, N1).log_last);
	net_drop_messages(n);
	return term;
}

static void a_read_on_the_leader_waits_for_a_majority_to_confirm_that_it_leads(void **unused)
{
	(void)unused;
	struct net *n = net_new(5);
	uint64_t term = elect_n1_and_commit(n), read_id = net_request_read(n, N1);
	uint64_t round = net_last_sent_to(n, N2, RAFT_HEARTBEAT).round;
	assert_int_not_equal(round, 0);
	net_inject(n, heartbeat_reply(N2, term, round));
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	net_inject(n, heartbeat_reply(N2, term, round)); /* A duplicate reply counts only once. */
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	net_inject(n, heartbeat_reply(N3, term, round));
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	assert_int_equal(net_node(n, N1)->read_index, 1);
	net_free(n);
}

static void a_single_member_confirms_a_read_immediately(void **unused)
{
	(void)unused;
	struct net *n = net_new(1);
	net_run_ms(n, 100);
	uint64_t read_id = net_request_read(n, N1);
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	assert_int_equal(net_node(n, N1)->read_index, net_status(n, N1).commit);
	assert_int_equal(n->wire.count, 0);
	net_free(n);
}

/* Those heartbeats were sent before the read began, so their replies prove nothing about it. */
static void a_heartbeat_reply_of_an_earlier_round_confirms_no_read(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = elect_n1_and_commit(n);
	n->now_ms += HEARTBEAT_MS;
	net_tick_node(n, N1);
	uint64_t early = net_last_sent_to(n, N2, RAFT_HEARTBEAT).round;
	uint64_t read_id = net_request_read(n, N1);
	uint64_t round = net_last_sent_to(n, N2, RAFT_HEARTBEAT).round;
	assert_true(round > early);
	net_inject(n, heartbeat_reply(N2, term, early));
	net_inject(n, heartbeat_reply(N3, term, early));
	net_inject(n, heartbeat_reply(N2, term, /*round=*/0));
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	net_inject(n, heartbeat_reply(N2, term, round));
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	net_free(n);
}

/* N1 leads twice. The replies from its first term try every round number that it may have used. */
static void a_heartbeat_reply_of_an_earlier_term_confirms_no_read(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t old = elect_n1_and_commit(n);
	for (int i = 0; i < 5; i++)
		net_request_read(n, N1);
	raft_step_down(net_raft(n, N1));
	net_handle_ready(n, net_node(n, N1));
	net_node(n, N1)->read_id = 0;
	uint64_t term = elect_n1_and_commit(n);
	assert_true(term > old);
	uint64_t read_id = net_request_read(n, N1);
	for (uint64_t round = 0; round < 10; round++)
		net_inject(n, heartbeat_reply(N2, old, round));
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	net_inject(n, heartbeat_reply(N2, term, net_last_sent_to(n, N2, RAFT_HEARTBEAT).round));
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	net_free(n);
}

static void no_read_is_served_before_the_leader_has_committed_in_its_term(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	uint64_t read_id = net_request_read(n, N1);
	for (uint64_t round = 1; round < 5; round++) {
		n->now_ms += HEARTBEAT_MS;
		net_tick_node(n, N1);
		net_inject(n, heartbeat_reply(N2, term, round));
		net_inject(n, heartbeat_reply(N3, term, round));
	}
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	net_ack_append(n, N2, term, /*index=*/1);
	net_inject(n, heartbeat_reply(N2, term, net_last_sent_to(n, N2, RAFT_HEARTBEAT).round));
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	assert_int_equal(net_node(n, N1)->read_index, 1);
	net_free(n);
}

/* x commits at index 2 during the round. The read began before that, and need not wait for it. */
static void the_read_index_is_the_commit_index_when_the_round_began(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = elect_n1_and_commit(n);
	net_request_read(n, N1);
	uint64_t round = net_last_sent_to(n, N2, RAFT_HEARTBEAT).round;
	net_propose(n, N1, "x");
	net_sync_disk(n, N1);
	net_ack_append(n, N2, term, /*index=*/2);
	assert_int_equal(net_status(n, N1).commit, 2);
	net_inject(n, heartbeat_reply(N2, term, round));
	assert_int_equal(net_node(n, N1)->read_index, 1);
	net_free(n);
}

/* The two messages are one heartbeat for each follower. */
static void a_batch_of_reads_shares_one_heartbeat_round(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = elect_n1_and_commit(n), last = 0;
	for (int i = 0; i < 100; i++)
		last = raft_read(net_raft(n, N1));
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(n->wire.count, 2);
	net_inject(n, heartbeat_reply(N2, term, net_last_sent_to(n, N2, RAFT_HEARTBEAT).round));
	assert_int_equal(net_node(n, N1)->read_id, last);
	net_free(n);
}

/* Each round sends one heartbeat to each of the two followers. The remaining reads share a
 * ninth. */
static void at_most_eight_read_rounds_are_in_flight(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = elect_n1_and_commit(n), last = 0;
	for (int i = 0; i < 50; i++)
		last = net_request_read(n, N1);
	assert_int_equal(n->wire.count, 2 * 8);
	net_inject(n, heartbeat_reply(N2, term, net_last_sent_to(n, N2, RAFT_HEARTBEAT).round));
	assert_int_equal(n->wire.count, 2 * 9);
	net_inject(n, heartbeat_reply(N2, term, net_last_sent_to(n, N2, RAFT_HEARTBEAT).round));
	assert_int_equal(net_node(n, N1)->read_id, last);
	net_free(n);
}

static void the_next_heartbeat_confirms_a_read_whose_round_was_lost(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t read_id = net_request_read(n, N1);
	net_drop_messages(n);
	net_run_until_idle(n);
	assert_true(net_node(n, N1)->read_id < read_id);
	net_run_ms(n, HEARTBEAT_MS + 10);
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	net_free(n);
}

static void a_follower_gets_its_read_index_from_the_leader(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	uint64_t read_id = net_request_read(n, N2);
	assert_int_equal(net_node(n, N2)->read_id, NO_READ_CONFIRMED);
	net_run_until_idle(n);
	assert_int_equal(net_node(n, N2)->read_id, read_id);
	assert_int_equal(net_node(n, N2)->read_index, net_status(n, N1).commit);
	net_free(n);
}

/* An immediate reply repeats the request's read id, 7. */
static void a_read_needs_no_round_if_follower_and_leader_are_a_majority(void **unused)
{
	(void)unused;
	for (uint32_t count = 2; count <= 5; count++) {
		struct net *n = net_new(count);
		struct raft_message request = {.type = RAFT_READ_INDEX,
					       .from = N2,
					       .to = N1,
					       .term = net_elect_n1_by_hand(n),
					       .round = 7};
		net_inject(n, request);
		/* The leader has not committed an entry of its term yet. */
		assert_int_equal(net_last_sent_to(n, N2, RAFT_READ_INDEX_REPLY).round, 0);
		for (uint64_t id = 2; id <= count; id++)
			net_ack_append(n, id, request.term, /*index=*/1);
		net_inject(n, request);
		assert_int_equal(net_last_sent_to(n, N2, RAFT_READ_INDEX_REPLY).round,
				 count <= 3 ? 7 : 0);
		net_free(n);
	}
}

static void a_follower_sends_one_request_for_a_batch_of_reads(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t last = 0;
	for (int i = 0; i < 100; i++)
		last = raft_read(net_raft(n, N2));
	net_handle_ready(n, net_node(n, N2));
	assert_int_equal(n->wire.count, 1);
	net_run_until_idle(n);
	assert_int_equal(net_node(n, N2)->read_id, last);
	net_free(n);
}

/* The reply to the first read may have been sent before the second began, even if it arrives
 * twice. */
static void a_read_index_reply_does_not_confirm_later_reads(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n,
		   (struct raft_message){.type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1});
	uint64_t first = net_request_read(n, N1), second = net_request_read(n, N1);
	struct raft_message m = {.type = RAFT_READ_INDEX_REPLY,
				 .from = N2,
				 .to = N1,
				 .term = 1,
				 .round = first,
				 .log_index = 5};
	net_inject(n, m);
	assert_int_equal(net_node(n, N1)->read_id, first);
	net_inject(n, m);
	assert_int_equal(net_node(n, N1)->read_id, first);
	m.round = second;
	net_inject(n, m);
	assert_int_equal(net_node(n, N1)->read_id, second);
	net_free(n);
}

static void a_read_index_reply_from_before_a_restart_is_ignored(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n,
		   (struct raft_message){.type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1});
	uint64_t old = net_request_read(n, N1);
	net_sync_disk(n, N1);
	net_restart(n, N1);
	net_inject(n,
		   (struct raft_message){.type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1});
	uint64_t read_id = net_request_read(n, N1);
	assert_true(read_id > old);
	net_inject(n, (struct raft_message){.type = RAFT_READ_INDEX_REPLY,
					    .from = N2,
					    .to = N1,
					    .term = 1,
					    .round = old,
					    .log_index = 1});
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	/* A reply for a read id that was never issued confirms nothing either. */
	net_inject(n, (struct raft_message){.type = RAFT_READ_INDEX_REPLY,
					    .from = N2,
					    .to = N1,
					    .term = 1,
					    .round = read_id + 9,
					    .log_index = 1});
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	net_free(n);
}

static void a_lost_read_index_request_is_resent_after_a_heartbeat_interval(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t read_id = net_request_read(n, N2);
	net_drop_messages(n);
	net_run_ms(n, 40);
	assert_true(net_node(n, N2)->read_id < read_id);
	net_run_ms(n, 30);
	assert_int_equal(net_node(n, N2)->read_id, read_id);
	net_free(n);
}

static void a_followers_read_completes_after_the_leader_crashes(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t read_id = net_request_read(n, N2);
	net_crash(n, N1);
	net_run_ms(n, 5 * ELECTION_MS);
	assert_int_equal(net_node(n, N2)->read_id, read_id);
	net_free(n);
}

static void a_leaders_read_completes_after_it_is_deposed(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_isolate(n, N1);
	uint64_t read_id = net_request_read(n, N1);
	net_run_ms(n, 2000);
	assert_true(net_node(n, N1)->read_id < read_id);
	net_reconnect(n, N1);
	net_run_ms(n, 2000);
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	net_free(n);
}

static void a_leader_that_was_replaced_while_it_slept_serves_no_stale_read(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_isolate(n, N1);
	/* Member 1 is paused. It gets no ticks and no messages. */
	for (uint64_t end = n->now_ms + 2500; n->now_ms < end;) {
		n->now_ms += 10;
		net_tick_node(n, N2);
		net_tick_node(n, N3);
		net_run_until_idle(n);
	}
	uint64_t leader = net_leader(n);
	assert_int_not_equal(leader, N1);
	net_propose(n, leader, "newer");
	net_run_until_idle(n);
	/* Member 1 still believes that it leads. */
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_reconnect(n, N1);
	uint64_t read_id = net_request_read(n, N1);
	net_run_until_idle(n);
	assert_true(net_node(n, N1)->read_id < read_id);
	net_run_ms(n, 3000);
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	assert_true(net_node(n, N1)->read_index >= net_status(n, net_leader(n)).commit);
	net_free(n);
}

static void raft_read_forget_cancels_retries_and_ignores_the_reply(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n,
		   (struct raft_message){.type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1});
	uint64_t read_id = net_request_read(n, N1);
	net_sync_disk(n, N1);
	net_drop_messages(n);
	raft_read_forget(net_raft(n, N1), read_id);
	for (int i = 0; i < 6; i++) {
		n->now_ms += HEARTBEAT_MS;
		net_tick_node(n, N1);
	}
	assert_int_equal(n->wire.count, 0);
	net_inject(n, (struct raft_message){.type = RAFT_READ_INDEX_REPLY,
					    .from = N2,
					    .to = N1,
					    .term = 1,
					    .round = read_id,
					    .log_index = 1});
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	net_free(n);
}

static void a_follower_without_pending_reads_sends_no_read_request(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_request_read(n, N2);
	net_run_until_idle(n);
	n->now_ms += 200;
	net_tick_node(n, N2);
	assert_int_equal(net_last_sent_to(n, N1, RAFT_READ_INDEX).type, NOT_SENT);
	assert_false(raft_has_ready(net_raft(n, N2)));
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			a_read_on_the_leader_waits_for_a_majority_to_confirm_that_it_leads),
		cmocka_unit_test(a_single_member_confirms_a_read_immediately),
		cmocka_unit_test(a_heartbeat_reply_of_an_earlier_round_confirms_no_read),
		cmocka_unit_test(a_heartbeat_reply_of_an_earlier_term_confirms_no_read),
		cmocka_unit_test(no_read_is_served_before_the_leader_has_committed_in_its_term),
		cmocka_unit_test(the_read_index_is_the_commit_index_when_the_round_began),
		cmocka_unit_test(a_batch_of_reads_shares_one_heartbeat_round),
		cmocka_unit_test(at_most_eight_read_rounds_are_in_flight),
		cmocka_unit_test(the_next_heartbeat_confirms_a_read_whose_round_was_lost),
		cmocka_unit_test(a_follower_gets_its_read_index_from_the_leader),
		cmocka_unit_test(a_read_needs_no_round_if_follower_and_leader_are_a_majority),
		cmocka_unit_test(a_follower_sends_one_request_for_a_batch_of_reads),
		cmocka_unit_test(a_read_index_reply_does_not_confirm_later_reads),
		cmocka_unit_test(a_read_index_reply_from_before_a_restart_is_ignored),
		cmocka_unit_test(a_lost_read_index_request_is_resent_after_a_heartbeat_interval),
		cmocka_unit_test(a_followers_read_completes_after_the_leader_crashes),
		cmocka_unit_test(a_leaders_read_completes_after_it_is_deposed),
		cmocka_unit_test(a_leader_that_was_replaced_while_it_slept_serves_no_stale_read),
		cmocka_unit_test(raft_read_forget_cancels_retries_and_ignores_the_reply),
		cmocka_unit_test(a_follower_without_pending_reads_sends_no_read_request),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
