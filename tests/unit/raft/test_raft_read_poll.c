/* Tests how a follower confirms its reads by polling the voters. Member 1 leads, and 2 reads. */
#include "tests/unit/fixtures/raft_net_members.h"

/* Reads without letting time pass, and returns the number of messages that it took. */
static uint32_t messages_of_a_read(struct net *n)
{
	uint64_t read_id = net_read(n, 2);
	uint32_t count = 0;
	for (; n->wire.count > 0; count++)
		net_deliver(n, 0);
	assert_int_equal(net_at(n, 2)->read_id, read_id);
	assert_int_equal(net_at(n, 2)->read_index, net_status(n, 1).commit);
	return count;
}

/* Returns a cluster in which member 2 has chosen its voters, from member 3 on. */
static struct net *polling(uint32_t count)
{
	struct net *n = net_new_led(count);
	messages_of_a_read(n);
	return n;
}

/* Begins a read whose requests are lost, so that the test can play the other members. */
static uint64_t read_alone(struct net *n)
{
	uint64_t read_id = net_read(n, 2);
	net_clear(n);
	return read_id;
}

/* Hands member 2 an answer of its own term. Returns true if its read is confirmed then. */
static bool echo(struct net *n, uint64_t from, uint64_t read_id, uint64_t index)
{
	net_step(n, (struct raft_message){.type = RAFT_POLL_REPLY,
					  .from = from,
					  .to = 2,
					  .term = net_status(n, 2).term,
					  .round = read_id,
					  .log_index = index});
	return net_at(n, 2)->read_id >= read_id;
}

/* Returns true if the leader leaves the majority to a follower with this commit index. */
static bool leader_echoes(struct net *n, uint64_t commit)
{
	net_clear(n);
	net_step(n, (struct raft_message){.type = RAFT_READ_INDEX,
					  .from = 2,
					  .to = 1,
					  .term = net_status(n, 1).term,
					  .round = 7,
					  .commit = commit});
	return net_sent(n, 2, RAFT_POLL_REPLY).round == 7;
}

static void a_read_asks_just_a_majority(void **unused)
{
	(void)unused;
	for (uint32_t count = 3; count <= NET_MEMBERS_MAX; count++) {
		struct net *n = polling(count);
		assert_int_equal(messages_of_a_read(n), count / 2 * 2);
		net_run(n, 1000);
		assert_int_equal(messages_of_a_read(n), count == 3 ? 2 : 2 * (count - 1));
		assert_int_equal(messages_of_a_read(n), count / 2 * 2);
		net_free(n);
	}
}

static void voters_that_never_answer_delay_no_read(void **unused)
{
	(void)unused;
	struct net *n = net_new_led(5);
	n->cut[2][3] = n->cut[4][2] = n->cut[2][5] = true;
	for (int i = 0; i < 10; i++) {
		messages_of_a_read(n);
		net_run(n, 300);
	}
	net_free(n);
}

static void a_voter_that_falls_silent_costs_one_heartbeat_and_is_replaced(void **unused)
{
	(void)unused;
	struct net *n = polling(5);
	net_crash(n, 3);
	uint64_t read_id = net_read(n, 2);
	net_run(n, 50);
	assert_int_equal(net_at(n, 2)->read_id, read_id);
	messages_of_a_read(n);
	net_run(n, 1000);
	messages_of_a_read(n);
	assert_int_equal(messages_of_a_read(n), 4);
	net_free(n);
}

static void learners_count_for_nothing(void **unused)
{
	(void)unused;
	struct net *n = polling(5);
	net_changed(n, "145+23");
	uint64_t read_id = read_alone(n);
	assert_false(echo(n, 1, read_id, net_status(n, 1).commit));
	assert_false(echo(n, 3, read_id, 0));
	assert_true(echo(n, 4, read_id, 0));
	net_free(n);
}

static void an_echo_from_before_a_restart_confirms_nothing(void **unused)
{
	(void)unused;
	struct net *n = polling(5);
	uint64_t old = read_alone(n);
	net_restart(n, 2);
	net_run(n, 100);
	uint64_t read_id = read_alone(n);
	assert_false(echo(n, 3, old, 0));
	assert_false(echo(n, 1, read_id, net_status(n, 1).commit));
	assert_true(echo(n, 3, read_id, 0));
	net_free(n);
}

static void a_follower_does_not_count_by_a_later_configuration(void **unused)
{
	(void)unused;
	struct net *n = polling(5);
	uint64_t read_id = read_alone(n);
	assert_false(echo(n, 1, read_id, net_status(n, 1).commit));
	assert_int_equal(net_change(n, 1, "123"), 0);
	net_settle(n);
	assert_string_equal(net_config(n, 2), "123");
	assert_false(echo(n, 3, read_id, 0));
	net_run(n, 50);
	assert_int_equal(net_at(n, 2)->read_id, read_id);
	net_free(n);
}

static void a_leader_echoes_only_with_the_same_committed_configuration(void **unused)
{
	(void)unused;
	struct net *n = polling(5);
	uint64_t before = net_status(n, 1).commit;
	assert_true(leader_echoes(n, before));
	assert_false(leader_echoes(n, 0));
	assert_int_equal(net_change(n, 1, "1234"), 0);
	assert_false(leader_echoes(n, before + 1));
	net_run(n, 200);
	assert_false(leader_echoes(n, before));
	assert_true(leader_echoes(n, before + 1));
	net_free(n);
}

static void a_leader_echoes_only_after_a_commit_in_its_term(void **unused)
{
	(void)unused;
	struct net *n = net_new(5, 1);
	net_give_log(n, 1, "1", 1);
	uint64_t term = net_lead_alone(n);
	assert_false(leader_echoes(n, 1));
	net_acknowledge(n, 3, term, 2);
	net_acknowledge(n, 4, term, 2);
	assert_true(leader_echoes(n, 1));
	net_free(n);
}

static void a_leader_does_not_echo_while_a_follower_may_be_ahead(void **unused)
{
	(void)unused;
	struct net *n = polling(4);
	net_changed(n, "134+2");
	uint64_t commit = net_status(n, 1).commit;
	assert_int_equal(net_propose(n, 1, "x"), 0);
	raft_forwarded(net_raft(n, 1), 3);
	assert_true(leader_echoes(n, commit));
	net_store(n, 1);
	assert_false(leader_echoes(n, commit));
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_read_asks_just_a_majority),
		cmocka_unit_test(voters_that_never_answer_delay_no_read),
		cmocka_unit_test(a_voter_that_falls_silent_costs_one_heartbeat_and_is_replaced),
		cmocka_unit_test(learners_count_for_nothing),
		cmocka_unit_test(an_echo_from_before_a_restart_confirms_nothing),
		cmocka_unit_test(a_follower_does_not_count_by_a_later_configuration),
		cmocka_unit_test(a_leader_echoes_only_with_the_same_committed_configuration),
		cmocka_unit_test(a_leader_echoes_only_after_a_commit_in_its_term),
		cmocka_unit_test(a_leader_does_not_echo_while_a_follower_may_be_ahead),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
