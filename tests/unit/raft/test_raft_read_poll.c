/* Tests how a follower confirms its reads by polling the voters. Member 1 leads, and 2 reads.
 *
 * The follower asks the leader for its commit index, and at the same time enough other voters for
 * their term to make a majority. That saves the leader's round of heartbeats.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - Sent messages wait in n->wire, and net_deliver(n, 0) delivers the oldest.
 * - A member's writes become durable at net_sync_disk.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - n->cut[A][B] drops the messages from A to B.
 * - net_inject hands a member a message that the test has made up.
 * - After net_elect_n1_by_hand, the test plays the other members, and N1's log ends with one
 *   uncommitted entry of its own term.
 * - net_ack_append tells N1 that a member has stored the log up to an index.
 * - net_set_log_terms gives a member one entry for each digit, of that term.
 * - The configuration "12,learners=3" has the voters N1 and N2, and the learner N3.
 * - A node's read_id is that of its last confirmed read, which may be served once read_index is
 *   applied.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net_members.h"

/* Reads without letting time pass, and returns the number of messages that it took. */
static uint32_t read_and_count_messages(struct net *n)
{
	uint64_t read_id = net_request_read(n, N2);
	uint32_t count = 0;
	for (; n->wire.count > 0; count++)
		net_deliver(n, 0);
	assert_int_equal(net_node(n, N2)->read_id, read_id);
	assert_int_equal(net_node(n, N2)->read_index, net_status(n, N1).commit);
	return count;
}

static void assert_read_completes_immediately(struct net *n)
{
	read_and_count_messages(n);
}

/* Returns a cluster in which member 2 has chosen its voters, from member 3 on. */
static struct net *new_with_n2_polling(uint32_t count)
{
	struct net *n = net_new_led_by_n1(count);
	assert_read_completes_immediately(n);
	return n;
}

/* Begins a read whose requests are lost, so that the test can play the other members. */
static uint64_t read_on_n2_and_lose_requests(struct net *n)
{
	uint64_t read_id = net_request_read(n, N2);
	net_drop_messages(n);
	return read_id;
}

/* Hands member 2 an answer of its own term. Returns true if its read is confirmed then. */
static bool poll_reply_confirms(struct net *n, uint64_t from, uint64_t read_id, uint64_t index)
{
	net_inject(n, (struct raft_message){.type = RAFT_POLL_REPLY,
					    .from = from,
					    .to = N2,
					    .term = net_status(n, N2).term,
					    .round = read_id,
					    .log_index = index});
	return net_node(n, N2)->read_id >= read_id;
}

/* Returns true if the leader leaves the majority to a follower with this commit index. */
static bool leader_allows_polling(struct net *n, uint64_t commit)
{
	net_drop_messages(n);
	net_inject(n, (struct raft_message){.type = RAFT_READ_INDEX,
					    .from = N2,
					    .to = N1,
					    .term = net_status(n, N1).term,
					    .round = 7,
					    .commit = commit});
	return net_last_sent_to(n, N2, RAFT_POLL_REPLY).round == 7;
}

/* Each polled member costs a request and a reply. After a second, a follower of more than three
 * voters polls all of them once, to choose again. */
static void a_follower_read_polls_only_a_majority(void **unused)
{
	(void)unused;
	for (uint32_t count = 3; count <= NET_MEMBERS_MAX; count++) {
		struct net *n = new_with_n2_polling(count);
		assert_int_equal(read_and_count_messages(n), count / 2 * 2);
		net_run_ms(n, 1000);
		assert_int_equal(read_and_count_messages(n), count == 3 ? 2 : 2 * (count - 1));
		assert_int_equal(read_and_count_messages(n), count / 2 * 2);
		net_free(n);
	}
}

/* N2 reaches only the leader, which must then confirm each read by its own heartbeats. */
static void voters_that_never_answer_delay_no_read(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(5);
	n->cut[N2][N3] = n->cut[N4][N2] = n->cut[N2][N5] = true;
	for (int i = 0; i < 10; i++) {
		assert_read_completes_immediately(n);
		net_run_ms(n, 300);
	}
	net_free(n);
}

/* In the end a read costs four messages again: a request and a reply, for the leader and one live
 * voter. */
static void a_crashed_voter_delays_one_read_and_is_no_longer_polled(void **unused)
{
	(void)unused;
	struct net *n = new_with_n2_polling(5);
	net_crash(n, N3);
	uint64_t read_id = net_request_read(n, N2);
	net_run_ms(n, HEARTBEAT_MS);
	assert_int_equal(net_node(n, N2)->read_id, read_id);
	assert_read_completes_immediately(n);
	net_run_ms(n, 1000);
	assert_read_completes_immediately(n);
	assert_int_equal(read_and_count_messages(n), 4);
	net_free(n);
}

/* The voters are N1, N4 and N5. So the leader and N4 are a majority, but not the leader and N3. */
static void a_learners_poll_reply_does_not_confirm_a_read(void **unused)
{
	(void)unused;
	struct net *n = new_with_n2_polling(5);
	net_commit_config(n, /*voter_ids=*/"145,learners=23");
	uint64_t read_id = read_on_n2_and_lose_requests(n);
	assert_false(poll_reply_confirms(n, N1, read_id, net_status(n, N1).commit));
	assert_false(poll_reply_confirms(n, N3, read_id, /*index=*/0));
	assert_true(poll_reply_confirms(n, N4, read_id, /*index=*/0));
	net_free(n);
}

/* N3's reply with the old read id must not count toward the majority of the new read. */
static void a_poll_reply_from_before_a_restart_confirms_no_read(void **unused)
{
	(void)unused;
	struct net *n = new_with_n2_polling(5);
	uint64_t old = read_on_n2_and_lose_requests(n);
	net_restart(n, N2);
	net_run_ms(n, 100);
	uint64_t read_id = read_on_n2_and_lose_requests(n);
	assert_false(poll_reply_confirms(n, N3, old, /*index=*/0));
	assert_false(poll_reply_confirms(n, N1, read_id, net_status(n, N1).commit));
	assert_true(poll_reply_confirms(n, N3, read_id, /*index=*/0));
	net_free(n);
}

/* The poll began among five voters. N1, N2 and N3 would be a majority, but after the change, the
 * read must start again. */
static void a_poll_is_not_decided_by_a_later_configuration(void **unused)
{
	(void)unused;
	struct net *n = new_with_n2_polling(5);
	uint64_t read_id = read_on_n2_and_lose_requests(n);
	assert_false(poll_reply_confirms(n, N1, read_id, net_status(n, N1).commit));
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123"), 0);
	net_run_until_idle(n);
	assert_string_equal(net_member_ids(n, N2), "123");
	assert_false(poll_reply_confirms(n, N3, read_id, /*index=*/0));
	net_run_ms(n, HEARTBEAT_MS);
	assert_int_equal(net_node(n, N2)->read_id, read_id);
	net_free(n);
}

/* The follower's commit index shows which configuration it knows. The change is the entry before +
 * 1. */
static void a_leader_allows_polling_only_with_the_same_committed_config(void **unused)
{
	(void)unused;
	struct net *n = new_with_n2_polling(5);
	uint64_t before = net_status(n, N1).commit;
	assert_true(leader_allows_polling(n, before));
	assert_false(leader_allows_polling(n, /*commit=*/0));
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), 0);
	assert_false(leader_allows_polling(n, before + 1));
	net_run_ms(n, 200);
	assert_false(leader_allows_polling(n, before));
	assert_true(leader_allows_polling(n, before + 1));
	net_free(n);
}

static void a_leader_allows_polling_only_after_a_commit_in_its_term(void **unused)
{
	(void)unused;
	struct net *n = net_new(5);
	net_set_log_terms(n, N1, /*entry_terms=*/"1", /*term=*/1);
	uint64_t term = net_elect_n1_by_hand(n);
	assert_false(leader_allows_polling(n, /*commit=*/1));
	net_ack_append(n, N3, term, /*index=*/2);
	net_ack_append(n, N4, term, /*index=*/2);
	assert_true(leader_allows_polling(n, /*commit=*/1));
	net_free(n);
}

/* Once the leader has synced, N3 may commit the write that it forwarded before the leader does. */
static void a_leader_forbids_polling_while_an_early_commit_is_possible(void **unused)
{
	(void)unused;
	struct net *n = new_with_n2_polling(4);
	net_commit_config(n, /*voter_ids=*/"134,learners=2");
	uint64_t commit = net_status(n, N1).commit;
	assert_int_equal(net_propose(n, N1, "x"), 0);
	raft_forwarded(net_raft(n, N1), N3);
	assert_true(leader_allows_polling(n, commit));
	net_sync_disk(n, N1);
	assert_false(leader_allows_polling(n, commit));
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_follower_read_polls_only_a_majority),
		cmocka_unit_test(voters_that_never_answer_delay_no_read),
		cmocka_unit_test(a_crashed_voter_delays_one_read_and_is_no_longer_polled),
		cmocka_unit_test(a_learners_poll_reply_does_not_confirm_a_read),
		cmocka_unit_test(a_poll_reply_from_before_a_restart_confirms_no_read),
		cmocka_unit_test(a_poll_is_not_decided_by_a_later_configuration),
		cmocka_unit_test(a_leader_allows_polling_only_with_the_same_committed_config),
		cmocka_unit_test(a_leader_allows_polling_only_after_a_commit_in_its_term),
		cmocka_unit_test(a_leader_forbids_polling_while_an_early_commit_is_possible),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
