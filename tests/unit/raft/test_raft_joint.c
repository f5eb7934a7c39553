/* Tests changes of several voters at a time: joint consensus, section 4.3 of the Raft
 * dissertation.
 *
 * In the joint configuration "145,outgoing=123", each decision needs a majority of both sets. A
 * second entry leaves it. net_partition separates the listed members from all others.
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
 * - The configuration "12,learners=3" has the voters N1 and N2, and the learner N3.
 * - A joiner is a running node that has no configuration yet.
 * - A node's read_id is that of its last confirmed read, which may be served once read_index is
 *   applied.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net_members.h"

/* Member 1 leads 2 and 3. Members 4 and 5 are running, and become learners if `config` says so. */
static struct net *five_nodes_with_config(const char *config)
{
	struct net *n = net_new_led_by_n1(3);
	net_start_joiner(n);
	net_start_joiner(n);
	if (strcmp(config, "123") != 0)
		net_commit_config(n, config);
	return n;
}

/* Like five_nodes_with_config, with an uncommitted change to "145". Only the members in `side` can
 * reach each other, and have the joint configuration in their logs. */
static struct net *changing_123_to_145_in_partition(const char *side)
{
	struct net *n = five_nodes_with_config("123,learners=45");
	net_partition(n, side);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"145"), 0);
	net_run_until_idle(n);
	for (const char *id = side; *id; id++)
		assert_string_equal(net_member_ids(n, (uint64_t)(*id - '0')), "145,outgoing=123");
	return n;
}

/* The change takes two entries: the joint configuration, and the new one. */
static void changing_several_voters_uses_a_joint_configuration(void **unused)
{
	(void)unused;
	struct net *n = five_nodes_with_config("123,learners=45");
	uint64_t last = net_status(n, N1).log_last;
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"145"), 0);
	assert_string_equal(net_member_ids(n, N1), "145,outgoing=123");
	assert_true(net_status(n, N1).joint);
	net_run_until_idle(n);
	assert_int_equal(net_status(n, N1).log_last, last + 2);
	for (uint64_t id = 1; id <= 5; id += 3)
		assert_string_equal(net_member_ids(n, id), "145");
	assert_false(net_status(n, N1).joint);
	assert_int_equal(net_status(n, N1).commit, last + 2);
	net_free(n);
}

static void changing_one_voter_needs_no_joint_configuration(void **unused)
{
	(void)unused;
	struct net *n = five_nodes_with_config("123,learners=45");
	const char *const single[] = {"1234,learners=5", "123,learners=45", "12,learners=345",
				      "123,learners=4"};
	for (size_t i = 0; i < sizeof(single) / sizeof(single[0]); i++) {
		assert_int_equal(net_propose_config(n, N1, single[i]), 0);
		assert_string_equal(net_member_ids(n, N1), single[i]);
		net_run_until_idle(n);
	}
	net_free(n);
}

/* The context is opaque data of the caller that travels with a configuration. */
static void one_change_can_promote_demote_and_set_the_context(void **unused)
{
	(void)unused;
	struct net *n = five_nodes_with_config("123,learners=45");
	struct raft_members next = net_members("124,learners=35");
	next.context = "names", next.context_size = 5;
	assert_int_equal(raft_change(net_raft(n, N1), &next), 0);
	net_handle_ready(n, net_node(n, N1));
	/* Member 3 is an outgoing voter and a learner. Its vote counts until the joint
	 * configuration is left. */
	assert_string_equal(net_member_ids(n, N1), "124,outgoing=123,learners=35");
	assert_true(net_status(n, N1).members[2].voter);
	net_run_until_idle(n);
	for (uint64_t id = 1; id <= 5; id++) {
		assert_string_equal(net_member_ids(n, id), "124,learners=35");
		assert_memory_equal(raft_members_now(net_raft(n, id))->context, "names", 5);
	}
	net_free(n);
}

static void the_old_majority_alone_cannot_commit_in_a_joint_configuration(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"145"), 0);
	net_sync_disk(n, N1);
	net_ack_append(n, N2, term, /*index=*/2);
	net_ack_append(n, N3, term, /*index=*/2);
	/* All old voters have the entry, but only one new voter has. */
	assert_int_equal(net_status(n, N1).commit, 1);
	net_ack_append(n, N4, term, /*index=*/2);
	assert_int_equal(net_status(n, N1).commit, 2);
	net_free(n);
}

/* Only N1 of the old voters has the entry. The link to N2 completes their majority. */
static void the_new_majority_alone_cannot_commit_in_a_joint_configuration(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	uint64_t joint = net_status(n, N1).log_last;
	assert_int_equal(net_status(n, N4).stored, joint);
	assert_int_equal(net_status(n, N5).stored, joint);
	assert_int_equal(net_status(n, N1).commit, joint - 1);
	n->cut[N1][N2] = n->cut[N2][N1] = false;
	net_run_ms(n, 200);
	/* The joint configuration is left. */
	assert_int_equal(net_status(n, N1).commit, joint + 1);
	net_free(n);
}

/* Runs until member `id` (4 or 5) leads, and returns false if it never does. Each member that
 * receives its vote request grants it. */
static bool wins_election(struct net *n, uint64_t id)
{
	for (int i = 0; i < 600 && net_status(n, id).role != RAFT_LEADER; i++)
		net_run_ms(n, 10);
	return net_status(n, id).role == RAFT_LEADER;
}

/* Members 2 and 3 have not seen the change, and elect a leader by the old majority. If the new
 * majority were enough, 1, 4 and 5 would elect another leader in the same term. */
static void an_election_in_a_joint_configuration_needs_both_majorities(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	uint64_t term = net_status(n, N1).term;
	net_isolate(n, N1);
	/* The old leader has stepped down, and its lease has ended on all members. */
	net_run_ms(n, ELECTION_MS + 100);
	n->cut[N1][N4] = n->cut[N4][N1] = n->cut[N1][N5] = n->cut[N5][N1] = false;
	assert_false(wins_election(n, N4));
	assert_true(net_leader(n) == N2 || net_leader(n) == N3);
	assert_int_equal(net_status(n, net_leader(n)).term, term + 1);
	/* Repeats this with hand-made replies. Two replies from new voters are not enough. One more
	 * from an old voter is. */
	net_crash(n, N1);
	net_crash(n, N5);
	net_isolate(n, N4);
	while (net_status(n, N4).role != RAFT_PRECANDIDATE)
		net_run_ms(n, 10);
	term = net_status(n, N4).term + 1;
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N1, .to = N4, .term = term});
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N5, .to = N4, .term = term});
	assert_int_equal(net_status(n, N4).role, RAFT_PRECANDIDATE);
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N3, .to = N4, .term = term});
	assert_int_equal(net_status(n, N4).role, RAFT_CANDIDATE);
	net_free(n);
}

/* N2 and N3 are a majority of the outgoing voters. */
static void a_candidate_that_either_majority_refuses_has_lost(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	net_isolate(n, N4);
	while (net_status(n, N4).role != RAFT_PRECANDIDATE)
		net_run_ms(n, 10);
	uint64_t term = net_status(n, N4).term;
	net_inject(n, (struct raft_message){.type = RAFT_PREVOTE_REPLY,
					    .from = N2,
					    .to = N4,
					    .term = term,
					    .reject = true});
	assert_int_equal(net_status(n, N4).role, RAFT_PRECANDIDATE);
	net_inject(n, (struct raft_message){.type = RAFT_PREVOTE_REPLY,
					    .from = N3,
					    .to = N4,
					    .term = term,
					    .reject = true});
	assert_int_equal(net_status(n, N4).role, RAFT_FOLLOWER);
	net_free(n);
}

static void a_new_leader_completes_the_joint_change_of_a_crashed_one(void **unused)
{
	(void)unused;
	struct net *n = five_nodes_with_config("123,learners=45");
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"145"), 0);
	while (n->wire.count > 0) /* The entry arrives, but the acknowledgements do not. */
		net_deliver(n, 0);
	n->cut[N2][N1] = n->cut[N3][N1] = n->cut[N4][N1] = n->cut[N5][N1] = true;
	net_run_until_idle(n);
	assert_string_equal(net_member_ids(n, N5), "145,outgoing=123");
	net_crash(n, N1);
	net_run_ms(n, 3000);
	uint64_t leader = net_leader(n);
	assert_int_not_equal(leader, NOBODY);
	for (uint64_t id = 4; id <= 5; id++)
		assert_string_equal(net_member_ids(n, id), "145");
	assert_int_equal(net_status(n, leader).commit, net_status(n, leader).log_last);
	net_free(n);
}

/* Only 1, 4 and 5 have the joint entry. N2 and N3 elect a leader without it, which overwrites
 * it. */
static void a_new_leader_reverts_an_uncommitted_joint_configuration(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	net_isolate(n, N1);
	net_run_ms(n, 3000);
	assert_true(net_leader(n) == N2 || net_leader(n) == N3);
	net_restore_all_links(n);
	net_run_ms(n, 1000);
	for (uint64_t id = 1; id <= 5; id++)
		assert_string_equal(net_member_ids(n, id), "123,learners=45");
	assert_all_logs_agree(n, net_status(n, net_leader(n)).log_last);
	net_free(n);
}

static void a_joint_configuration_is_left_only_after_it_commits(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	uint64_t joint = net_status(n, N1).log_last;
	net_run_ms(n, 300);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	assert_int_equal(net_status(n, N1).log_last, joint);
	assert_string_equal(net_member_ids(n, N1), "145,outgoing=123");
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123"), -EBUSY);
	net_free(n);
}

/* N1 restarts with the joint entry uncommitted, and is elected again by hand. */
static void a_new_leader_stays_joint_until_it_commits_in_its_own_term(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"145"), 0);
	net_sync_disk(n, N1);
	net_restart(n, N1);
	while (net_status(n, N1).role == RAFT_FOLLOWER) {
		n->now_ms += 10;
		net_tick_node(n, N1);
	}
	for (uint64_t id = 2; id <= 5; id++)
		net_inject(n, (struct raft_message){.type = RAFT_PREVOTE_REPLY,
						    .from = id,
						    .to = N1,
						    .term = term + 1});
	net_sync_disk(n, N1);
	for (uint64_t id = 2; id <= 5; id++)
		net_inject(n, (struct raft_message){.type = RAFT_VOTE_REPLY,
						    .from = id,
						    .to = N1,
						    .term = term + 1});
	net_sync_disk(n, N1);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	/* The log has the first configuration, the joint one and a no-op. */
	uint64_t last = net_status(n, N1).log_last;
	assert_int_equal(last, 3);
	for (uint64_t id = 2; id <= 4; id++)
		/* All members have the joint configuration, but its entry is from an older term. */
		net_ack_append(n, id, term + 1, /*index=*/2);
	assert_int_equal(net_status(n, N1).log_last, last);
	for (uint64_t id = 2; id <= 4; id++)
		net_ack_append(n, id, term + 1, /*index=*/3);
	assert_int_equal(net_status(n, N1).log_last, last + 1);
	assert_string_equal(net_member_ids(n, N1), "145");
	net_free(n);
}

/* N2's reply commits the joint entry. A change is refused both before the leaving entry is
 * appended, and before that commits. */
static void raft_change_is_busy_until_the_joint_change_has_finished(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	const struct raft_members next = net_members("123,learners=45");
	uint64_t joint = net_status(n, N1).log_last, term = net_status(n, N1).term;
	const struct raft_message m = {
		.type = RAFT_APPEND_REPLY, .from = N2, .to = N1, .term = term, .log_index = joint};
	raft_step(net_raft(n, N1), &m);
	assert_int_equal(net_status(n, N1).commit, joint);
	assert_int_equal(raft_change(net_raft(n, N1), &next), -EBUSY);
	net_handle_ready(n, net_node(n, N1));
	assert_string_equal(net_member_ids(n, N1), "145");
	assert_int_equal(raft_change(net_raft(n, N1), &next), -EBUSY);
	net_free(n);
}

/* The read completes only when the link to N3 gives the outgoing voters a majority too. */
static void reads_are_confirmed_by_both_majorities(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	uint64_t read_id = net_request_read(n, N1);
	net_run_until_idle(n);
	assert_true(net_node(n, N1)->read_id < read_id);
	n->cut[N1][N3] = n->cut[N3][N1] = false;
	net_run_ms(n, HEARTBEAT_MS + 10);
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	net_free(n);
}

static void a_leader_that_one_majority_no_longer_answers_steps_down(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	net_run_ms(n, ELECTION_MS + 100);
	assert_int_not_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

static void a_removed_leader_completes_the_joint_change_first(void **unused)
{
	(void)unused;
	struct net *n = five_nodes_with_config("123,learners=45");
	uint64_t term = net_status(n, N1).term, last = net_status(n, N1).log_last;
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"245"), 0);
	net_run_until_idle(n); /* No time passes. */
	assert_true(strchr("245", (int)('0' + net_leader(n))) != NULL);
	assert_int_equal(net_status(n, net_leader(n)).term, term + 1);
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	/* The old leader appended the entry that leaves the joint configuration. */
	assert_int_equal(raft_term_at(net_raft(n, N2), last + 2), term);
	net_free(n);
}

static void all_voters_may_be_replaced(void **unused)
{
	(void)unused;
	struct net *n = five_nodes_with_config("123,learners=45");
	net_commit_config(n, /*voter_ids=*/"45");
	assert_true(net_leader(n) == N4 || net_leader(n) == N5);
	for (uint64_t id = 1; id <= 3; id++)
		net_crash(n, id);
	net_propose(n, net_leader(n), "x");
	net_run_until_idle(n);
	assert_all_logs_agree(n, net_status(n, net_leader(n)).log_last);
	net_free(n);
}

/* All members get the joint entry, but N1 hears no acknowledgement, and crashes. RAFT_TIMEOUT_NOW
 * makes N2 campaign first. */
static void an_outgoing_voter_can_be_elected_and_complete_the_change(void **unused)
{
	(void)unused;
	struct net *n = five_nodes_with_config("123,learners=45");
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"145"), 0);
	while (n->wire.count > 0)
		net_deliver(n, 0);
	n->cut[N2][N1] = n->cut[N3][N1] = n->cut[N4][N1] = n->cut[N5][N1] = true;
	net_run_until_idle(n);
	net_crash(n, N1);
	net_inject(n, (struct raft_message){.type = RAFT_TIMEOUT_NOW,
					    .from = N1,
					    .to = N2,
					    .term = net_status(n, N2).term});
	net_run_until_idle(n);
	/* Member 2 led, committed the change, left the joint configuration, and handed over to a
	 * remaining member. */
	assert_int_equal(n->leader_of[net_status(n, N2).term], 2);
	assert_true(net_leader(n) == N4 || net_leader(n) == N5);
	assert_string_equal(net_member_ids(n, net_leader(n)), "145");
	net_free(n);
}

static void leadership_cannot_be_transferred_to_an_outgoing_voter(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), -ENOENT);
	assert_int_equal(raft_transfer(net_raft(n, N1), N4), 0);
	net_free(n);
}

static void the_member_limit_counts_old_and_new_voters_together(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	struct raft_members next = {0};
	for (uint64_t id = 101; id <= 114; id++)
		next.voters[next.voters_count++] = id;
	/* 14 new and 3 old voters are too many. */
	assert_int_equal(raft_change(net_raft(n, N1), &next), -EINVAL);
	next.voters_count--;
	/* 13 new and 3 old voters make 16 members. The leader is not among the new voters. */
	assert_int_equal(raft_change(net_raft(n, N1), &next), 0);
	assert_int_equal(net_status(n, N1).members_count, 16);
	net_free(n);
}

static void a_restarted_member_is_still_in_the_joint_configuration(void **unused)
{
	(void)unused;
	struct net *n = changing_123_to_145_in_partition("145");
	net_restart(n, N5);
	assert_string_equal(net_member_ids(n, N5), "145,outgoing=123");
	assert_true(net_status(n, N5).joint);
	net_restore_all_links(n);
	net_run_ms(n, 3000);
	assert_string_equal(net_member_ids(n, N5), "145");
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(changing_several_voters_uses_a_joint_configuration),
		cmocka_unit_test(changing_one_voter_needs_no_joint_configuration),
		cmocka_unit_test(one_change_can_promote_demote_and_set_the_context),
		cmocka_unit_test(the_old_majority_alone_cannot_commit_in_a_joint_configuration),
		cmocka_unit_test(the_new_majority_alone_cannot_commit_in_a_joint_configuration),
		cmocka_unit_test(an_election_in_a_joint_configuration_needs_both_majorities),
		cmocka_unit_test(a_candidate_that_either_majority_refuses_has_lost),
		cmocka_unit_test(a_new_leader_completes_the_joint_change_of_a_crashed_one),
		cmocka_unit_test(a_new_leader_reverts_an_uncommitted_joint_configuration),
		cmocka_unit_test(a_joint_configuration_is_left_only_after_it_commits),
		cmocka_unit_test(a_new_leader_stays_joint_until_it_commits_in_its_own_term),
		cmocka_unit_test(raft_change_is_busy_until_the_joint_change_has_finished),
		cmocka_unit_test(reads_are_confirmed_by_both_majorities),
		cmocka_unit_test(a_leader_that_one_majority_no_longer_answers_steps_down),
		cmocka_unit_test(a_removed_leader_completes_the_joint_change_first),
		cmocka_unit_test(all_voters_may_be_replaced),
		cmocka_unit_test(an_outgoing_voter_can_be_elected_and_complete_the_change),
		cmocka_unit_test(leadership_cannot_be_transferred_to_an_outgoing_voter),
		cmocka_unit_test(the_member_limit_counts_old_and_new_voters_together),
		cmocka_unit_test(a_restarted_member_is_still_in_the_joint_configuration),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
