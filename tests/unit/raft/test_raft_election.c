/* Tests elections: sections 3.4 and 3.6 of the Raft dissertation, pre-vote (9.6) and check-quorum
 * (6.2, 4.2.3).
 *
 * A precandidate has asked for pre-votes, and becomes a candidate once a majority grants them.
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
 * - net_set_log_terms gives a member one entry for each digit, of that term.
 * - A node's read_id is that of its last confirmed read, which may be served once read_index is
 *   applied.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net.h"

#include <errno.h>

/* The one entry in the log is the new leader's first. */
static void a_cluster_elects_one_leader_that_all_follow(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_run_ms(n, 3 * ELECTION_MS);
	uint64_t leader = net_leader(n);
	assert_int_not_equal(leader, NOBODY);
	for (uint64_t id = 1; id <= 3; id++) {
		assert_int_equal(net_status(n, id).leader, leader);
		assert_int_equal(net_status(n, id).term, 1);
		assert_int_equal(net_status(n, id).role,
				 id == leader ? RAFT_LEADER : RAFT_FOLLOWER);
	}
	assert_all_logs_agree(n, /*last=*/1);
	net_free(n);
}

/* The command, too, is applied only once it is synced. */
static void a_single_member_leads_at_its_first_tick_once_its_vote_is_stored(void **unused)
{
	(void)unused;
	struct net *n = net_new(1);
	assert_true(raft_deadline_ms(net_raft(n, N1)) <= n->now_ms);
	net_tick_node(n, N1);
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	net_sync_disk(n, N1);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_run_until_idle(n);
	assert_int_equal(net_propose(n, N1, "x"), 0);
	assert_int_equal(net_node(n, N1)->applied, 1);
	net_sync_disk(n, N1);
	assert_int_equal(net_node(n, N1)->applied, 2);
	net_free(n);
}

/* Over 200 seeds, the waits must cover nearly the whole range from 500 to 1,000 ms. */
static void a_follower_campaigns_at_random_between_one_and_two_election_timeouts(void **unused)
{
	(void)unused;
	uint64_t least = 5000, most = 0;
	for (uint64_t seed = 1; seed <= 200; seed++) {
		struct net *n = net_new_seeded(3, seed);
		uint64_t wait = raft_deadline_ms(net_raft(n, N1)) - n->now_ms;
		least = wait < least ? wait : least;
		most = wait > most ? wait : most;
		raft_tick(net_raft(n, N1), n->now_ms + wait - 1);
		assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
		raft_tick(net_raft(n, N1), n->now_ms + wait);
		assert_int_equal(net_status(n, N1).role, RAFT_PRECANDIDATE);
		net_free(n);
	}
	assert_true(least >= 500 && least < 550);
	assert_true(most < 1000 && most > 950);
}

/* Over 200 seeds, the waits after a heartbeat must cover nearly the whole range from 500 to 750
 * ms. */
static void a_follower_gives_up_its_leader_within_one_and_a_half_election_timeouts(void **unused)
{
	(void)unused;
	uint64_t least = 5000, most = 0;
	for (uint64_t seed = 1; seed <= 200; seed++) {
		struct net *n = net_new_seeded(3, seed);
		net_inject(n, (struct raft_message){.type = RAFT_HEARTBEAT,
						    .from = N2,
						    .to = N1,
						    .term = 1,
						    .round = 1});
		net_sync_disk(n, N1);
		uint64_t wait = 0;
		while (wait < 1000 && net_status(n, N1).role == RAFT_FOLLOWER)
			raft_tick(net_raft(n, N1), n->now_ms + ++wait);
		least = wait < least ? wait : least;
		most = wait > most ? wait : most;
		net_free(n);
	}
	assert_in_range(least, 500, 525);
	assert_in_range(most, 725, 749);
}

static void a_leader_that_heartbeats_is_not_challenged(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_run_ms(n, 3 * ELECTION_MS);
	uint64_t leader = net_leader(n);
	net_run_ms(n, 20000);
	assert_int_equal(net_leader(n), leader);
	assert_int_equal(net_status(n, leader).term, 1);
	net_free(n);
}

static void when_the_leader_dies_another_is_elected_within_two_timeouts(void **unused)
{
	(void)unused;
	for (uint64_t seed = 1; seed <= 20; seed++) {
		struct net *n = net_new_seeded(3, seed);
		net_run_ms(n, 3 * ELECTION_MS);
		uint64_t old = net_leader(n);
		net_crash(n, old);
		net_run_ms(n, 2 * ELECTION_MS + 100);
		assert_int_not_equal(net_leader(n), NOBODY);
		assert_int_not_equal(net_leader(n), old);
		net_free(n);
	}
}

/* N1 never wins a pre-vote, so it never starts a term. */
static void without_a_majority_no_leader_is_elected_and_the_term_stays(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_crash(n, N2);
	net_crash(n, N3);
	net_run_ms(n, 10000);
	assert_int_equal(net_leader(n), NOBODY);
	assert_int_equal(net_status(n, N1).term, 0);
	net_free(n);
}

/* N2 asks twice, and gets the vote both times. N3 asks in between. */
static void a_member_votes_once_per_term(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n, (struct raft_message){.type = RAFT_VOTE, .from = N2, .to = N1, .term = 1});
	net_inject(n, (struct raft_message){.type = RAFT_VOTE, .from = N3, .to = N1, .term = 1});
	net_inject(n, (struct raft_message){.type = RAFT_VOTE, .from = N2, .to = N1, .term = 1});
	net_sync_disk(n, N1);
	assert_false(net_last_sent_to(n, N2, RAFT_VOTE_REPLY).reject);
	assert_true(net_last_sent_to(n, N3, RAFT_VOTE_REPLY).reject);
	/* The member does not vote again after a crash either, because it stored the vote first. */
	net_restart(n, N1);
	net_drop_messages(n);
	net_inject(n, (struct raft_message){.type = RAFT_VOTE, .from = N3, .to = N1, .term = 1});
	assert_true(net_last_sent_to(n, N3, RAFT_VOTE_REPLY).reject);
	net_free(n);
}

static void a_vote_is_not_given_before_it_is_stored(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n, (struct raft_message){.type = RAFT_VOTE, .from = N2, .to = N1, .term = 1});
	assert_int_equal(n->wire.count, 0);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_VOTE_REPLY).type, RAFT_VOTE_REPLY);
	assert_int_equal(net_node(n, N1)->hard.vote, N2);
	net_free(n);
}

/* The term was stored earlier without a vote, when the member refused another candidate of that
 * term. */
static void a_vote_given_later_in_a_term_is_stored(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"112", /*term=*/2);
	net_inject(n, (struct raft_message){.type = RAFT_VOTE,
					    .from = N3,
					    .to = N1,
					    .term = 4,
					    .log_index = 2,
					    .log_term = 1});
	net_sync_disk(n, N1);
	assert_true(net_last_sent_to(n, N3, RAFT_VOTE_REPLY).reject);
	assert_int_equal(net_node(n, N1)->hard.term, 4);
	assert_int_equal(net_node(n, N1)->hard.vote, NOBODY);
	net_inject(n, (struct raft_message){.type = RAFT_VOTE,
					    .from = N2,
					    .to = N1,
					    .term = 4,
					    .log_index = 3,
					    .log_term = 2});
	net_sync_disk(n, N1);
	assert_false(net_last_sent_to(n, N2, RAFT_VOTE_REPLY).reject);
	assert_int_equal(net_node(n, N1)->hard.vote, N2);
	net_free(n);
}

/* N1's last entry has index 3 and term 2. Each case gives the candidate's last entry, and is tried
 * as a vote and as a pre-vote. */
static void a_vote_goes_only_to_a_log_that_is_at_least_as_up_to_date(void **unused)
{
	(void)unused;
	const struct {
		uint64_t index, term;
		bool granted;
	} cases[] = {{.index = 3, .term = 2, .granted = true},
		     {.index = 4, .term = 2, .granted = true},
		     {.index = 2, .term = 2, .granted = false},
		     {.index = 1, .term = 3, .granted = true},
		     {.index = 9, .term = 1, .granted = false},
		     {.index = 0, .term = 0, .granted = false}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		for (int pre = 0; pre < 2; pre++) {
			struct net *n = net_new(3);
			net_set_log_terms(n, N1, /*entry_terms=*/"112", /*term=*/2);
			struct raft_message m = {.type = pre ? RAFT_PREVOTE : RAFT_VOTE,
						 .from = N2,
						 .to = N1,
						 .term = 4};
			m.log_index = cases[i].index;
			m.log_term = cases[i].term;
			net_inject(n, m);
			net_sync_disk(n, N1);
			struct raft_message reply =
				net_last_sent_to(n, N2, pre ? RAFT_PREVOTE_REPLY : RAFT_VOTE_REPLY);
			assert_int_not_equal(reply.type, NOT_SENT);
			assert_int_equal(!reply.reject, cases[i].granted);
			net_free(n);
		}
	}
}

static void a_candidate_asks_for_votes_only_once_its_own_is_stored(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->now_ms += 2 * ELECTION_MS;
	net_tick_node(n, N1);
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N2, .to = N1, .term = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_VOTE).type, NOT_SENT);
	net_sync_disk(n, N1);
	assert_int_equal(net_node(n, N1)->hard.vote, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_VOTE).term, 1);
	net_free(n);
}

static void a_candidate_counts_its_own_vote_only_once_it_is_stored(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->now_ms += 2 * ELECTION_MS;
	net_tick_node(n, N1);
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N2, .to = N1, .term = 1});
	net_inject(n,
		   (struct raft_message){.type = RAFT_VOTE_REPLY, .from = N2, .to = N1, .term = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	net_sync_disk(n, N1);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

static void a_candidate_rejected_by_a_majority_becomes_a_follower(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->now_ms += 2 * ELECTION_MS;
	net_tick_node(n, N1);
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N2, .to = N1, .term = 1});
	net_sync_disk(n, N1);
	net_inject(
		n,
		(struct raft_message){
			.type = RAFT_VOTE_REPLY, .from = N2, .to = N1, .term = 1, .reject = true});
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	/* A duplicate rejection counts only once. */
	net_inject(
		n,
		(struct raft_message){
			.type = RAFT_VOTE_REPLY, .from = N2, .to = N1, .term = 1, .reject = true});
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	net_inject(
		n,
		(struct raft_message){
			.type = RAFT_VOTE_REPLY, .from = N3, .to = N1, .term = 1, .reject = true});
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	assert_int_equal(net_status(n, N1).term, 1);
	net_free(n);
}

/* Of five members, N1 needs the pre-votes of two others. */
static void a_repeated_vote_counts_once(void **unused)
{
	(void)unused;
	struct net *n = net_new(5);
	n->now_ms += 2 * ELECTION_MS;
	net_tick_node(n, N1);
	for (int i = 0; i < 3; i++)
		net_inject(n, (struct raft_message){
				      .type = RAFT_PREVOTE_REPLY, .from = N2, .to = N1, .term = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_PRECANDIDATE);
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N3, .to = N1, .term = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	net_free(n);
}

static void a_candidate_that_hears_a_leader_of_its_term_follows_it(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->now_ms += 2 * ELECTION_MS;
	net_tick_node(n, N1);
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N2, .to = N1, .term = 1});
	net_sync_disk(n, N1);
	net_inject(n, (struct raft_message){
			      .type = RAFT_HEARTBEAT, .from = N3, .to = N1, .term = 1, .round = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	assert_int_equal(net_status(n, N1).leader, N3);
	net_free(n);
}

/* N2 has answered, so after a heartbeat interval only the others are asked again. */
static void a_candidate_resends_unanswered_vote_requests(void **unused)
{
	(void)unused;
	struct net *n = net_new(5);
	n->now_ms += 2 * ELECTION_MS;
	net_tick_node(n, N1);
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N2, .to = N1, .term = 1});
	net_drop_messages(n);
	n->now_ms += HEARTBEAT_MS;
	net_tick_node(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_PREVOTE).type, NOT_SENT);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_PREVOTE).term, 1);
	net_free(n);
}

static void a_leader_steps_down_when_it_sees_a_higher_term(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_inject(n, (struct raft_message){.type = RAFT_APPEND_REPLY,
					    .from = N2,
					    .to = N1,
					    .term = term + 1,
					    .reject = true,
					    .log_index = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	assert_int_equal(net_status(n, N1).term, term + 1);
	assert_int_equal(net_status(n, N1).leader, NOBODY);
	net_free(n);
}

static void a_pre_vote_changes_nobodys_term(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n, (struct raft_message){.type = RAFT_PREVOTE, .from = N2, .to = N1, .term = 5});
	assert_false(net_last_sent_to(n, N2, RAFT_PREVOTE_REPLY).reject);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_PREVOTE_REPLY).term, 5);
	assert_int_equal(net_status(n, N1).term, 0);
	assert_null(net_node(n, N1)->saves);
	net_free(n);
}

static void a_member_that_was_cut_off_comes_back_without_disturbing_the_leader(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t term = net_status(n, N1).term;
	net_isolate(n, N3);
	net_run_ms(n, 5000);
	net_reconnect(n, N3);
	net_run_ms(n, 2000);
	assert_int_equal(net_leader(n), N1);
	assert_int_equal(net_status(n, N1).term, term);
	assert_int_equal(net_status(n, N3).leader, N1);
	net_free(n);
}

/* N1 ignores an ordinary vote or pre-vote request altogether, but grants one with the transfer
 * flag. */
static void a_member_with_a_live_leader_votes_only_in_a_leader_transfer(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n, (struct raft_message){
			      .type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1, .round = 1});
	net_sync_disk(n, N1);
	net_drop_messages(n);
	for (int pre = 0; pre < 2; pre++)
		net_inject(n, (struct raft_message){.type = pre ? RAFT_PREVOTE : RAFT_VOTE,
						    .from = N3,
						    .to = N1,
						    .term = 2});
	assert_int_equal(n->wire.count, 0);
	assert_int_equal(net_status(n, N1).term, 1);
	net_inject(n,
		   (struct raft_message){
			   .type = RAFT_VOTE, .from = N3, .to = N1, .term = 2, .transfer = true});
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_VOTE_REPLY).type, RAFT_VOTE_REPLY);
	assert_int_equal(net_node(n, N1)->hard.vote, N3);
	net_free(n);
}

static void a_member_that_has_not_heard_a_leader_for_an_election_timeout_votes(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n, (struct raft_message){
			      .type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1, .round = 1});
	net_sync_disk(n, N1);
	n->now_ms += ELECTION_MS - 1;
	raft_tick(net_raft(n, N1), n->now_ms);
	net_inject(n, (struct raft_message){.type = RAFT_PREVOTE, .from = N3, .to = N1, .term = 2});
	assert_int_equal(net_last_sent_to(n, N3, RAFT_PREVOTE_REPLY).type, NOT_SENT);
	n->now_ms += 1;
	raft_tick(net_raft(n, N1), n->now_ms);
	net_inject(n, (struct raft_message){.type = RAFT_PREVOTE, .from = N3, .to = N1, .term = 2});
	assert_int_equal(net_last_sent_to(n, N3, RAFT_PREVOTE_REPLY).term, 2);
	net_free(n);
}

static void a_leader_that_hears_no_majority_for_an_election_timeout_steps_down(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(5);
	net_isolate(n, N1);
	n->cut[N1][N2] = n->cut[N2][N1] = false; /* One reachable follower is not a majority. */
	net_run_ms(n, ELECTION_MS - 20);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_run_ms(n, 100);
	assert_int_not_equal(net_status(n, N1).role, RAFT_LEADER);
	assert_int_equal(raft_propose(net_raft(n, N1), "x", 1), -EAGAIN);
	net_free(n);
}

/* Runs for five election timeouts, or until member 1 steps down. */
static void run_while_the_disk_of_1_hangs(struct net *n)
{
	for (int ms = 0; ms < 500 * 5 && net_status(n, N1).role == RAFT_LEADER; ms += 10) {
		n->now_ms += 10;
		for (uint64_t id = 1; id <= 3; id++)
			net_tick_node(n, id);
		while (n->wire.count > 0) {
			net_deliver(n, 0);
			net_sync_disk(n, N2);
			net_sync_disk(n, N3);
		}
	}
}

static void a_leader_with_a_hung_disk_steps_down_if_the_others_can_commit(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t commit = net_status(n, N1).commit;
	assert_int_equal(net_propose(n, N1, "x"), 0);
	run_while_the_disk_of_1_hangs(n);
	assert_true(net_status(n, N1).commit >
		    commit); /* The followers have committed the entry. */
	assert_int_not_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

/* N3 lacks an entry that N1 could read only from its disk. */
static void a_leader_whose_disk_hangs_steps_down_if_a_follower_needs_that_disk(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_crash(n, N3);
	assert_int_equal(net_propose(n, N1, "missed"), 0);
	net_run_ms(n, 2000); /* The entry leaves the cache. */
	n->fetches_fail = true;
	net_start(n, N3);
	assert_int_equal(net_propose(n, N1, "x"), 0);
	run_while_the_disk_of_1_hangs(n);
	assert_int_not_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

/* The leader's disk hangs. The disk of member 2 also hangs, once it has stored `x`. So only x
 * commits, and no other leader could commit y either. */
static void a_leader_with_a_hung_disk_stays_if_the_others_cannot_commit(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t commit = net_status(n, N1).commit;
	assert_int_equal(net_propose(n, N1, "x"), 0);
	for (int ms = 0; ms < 500 * 10; ms += 10) {
		n->now_ms += 10;
		for (uint64_t id = 1; id <= 3; id++)
			net_tick_node(n, id);
		while (n->wire.count > 0) {
			net_deliver(n, 0);
			net_sync_disk(n, N3);
			if (ms < 500)
				net_sync_disk(n, N2);
		}
		if (ms == 500)
			assert_int_equal(net_propose(n, N1, "y"), 0);
	}
	assert_int_equal(net_status(n, N1).commit, commit + 1);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

/* After a jump of its clock, the followers' replies may still be queued. One arrives after the
 * first pause, and none after the second. */
static void a_paused_leader_waits_one_heartbeat_before_stepping_down(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	n->now_ms += 2000;
	net_tick_node(n, N1);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_inject(n, (struct raft_message){.type = RAFT_HEARTBEAT_REPLY,
					    .from = N2,
					    .to = N1,
					    .term = term,
					    .round = 1});
	n->now_ms += HEARTBEAT_MS;
	net_tick_node(n, N1);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	n->now_ms += 2000;
	net_tick_node(n, N1);
	n->now_ms += HEARTBEAT_MS;
	net_tick_node(n, N1);
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	net_free(n);
}

/* The reply has round 0, so that it confirms no read of the old leader. */
static void a_leader_of_an_old_term_is_answered_with_the_new_one(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"1", /*term=*/7);
	net_inject(n, (struct raft_message){
			      .type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 3, .round = 9});
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT_REPLY).term, 7);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT_REPLY).round, 0);
	net_drop_messages(n);
	net_inject(n, (struct raft_message){.type = RAFT_APPEND, .from = N2, .to = N1, .term = 3});
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT_REPLY).term, 7);
	net_free(n);
}

static void a_candidate_of_an_old_term_is_refused_with_the_new_one(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"1", /*term=*/7);
	net_inject(n, (struct raft_message){.type = RAFT_PREVOTE,
					    .from = N2,
					    .to = N1,
					    .term = 3,
					    .log_index = 9,
					    .log_term = 3});
	net_inject(n, (struct raft_message){.type = RAFT_VOTE,
					    .from = N2,
					    .to = N1,
					    .term = 3,
					    .log_index = 9,
					    .log_term = 3});
	assert_true(net_last_sent_to(n, N2, RAFT_PREVOTE_REPLY).reject);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_PREVOTE_REPLY).term, 7);
	assert_true(net_last_sent_to(n, N2, RAFT_VOTE_REPLY).reject);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_VOTE_REPLY).term, 7);
	net_free(n);
}

/* N3 restarts in term 40. Its replies depose the leader, and all must then agree on one of a later
 * term. */
static void a_member_with_a_higher_term_rejoins_after_a_new_election(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_crash(n, N3);
	net_node(n, N3)->hard.term = 40;
	net_start(n, N3);
	net_run_ms(n, 3000);
	uint64_t leader = net_leader(n);
	assert_int_not_equal(leader, NOBODY);
	assert_true(net_status(n, leader).term > 40);
	for (uint64_t id = 1; id <= 3; id++)
		assert_int_equal(net_status(n, id).leader, leader);
	net_free(n);
}

static void a_candidate_starts_no_new_term_until_its_vote_is_stored(void **unused)
{
	(void)unused;
	struct net *n = net_new(1);
	net_tick_node(n, N1);
	for (int i = 0; i < 100; i++) {
		n->now_ms += 100;
		net_tick_node(n, N1);
	}
	assert_int_equal(net_status(n, N1).term, 1);
	net_sync_disk(n, N1);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

static void a_leader_ignores_invalid_messages(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	const struct raft_message odd[] = {
		/* from a non-member */
		{.type = RAFT_APPEND_REPLY, .from = N9, .to = N1, .term = term + 5},
		{.type = RAFT_HEARTBEAT, .from = N1, .to = N1, .term = term + 5}, /* from itself */
		/* from a second leader of the same term */
		{.type = RAFT_APPEND, .from = N2, .to = N1, .term = term},
		{.type = RAFT_APPEND_REPLY, .from = N2, .to = N1, .term = term, .log_index = 999},
		{.type = RAFT_APPEND_REPLY, .from = N2, .to = N1, .term = term, .reject = true},
		{.type = RAFT_HEARTBEAT_REPLY, .from = N2, .to = N1, .term = term, .round = 999},
		{.type = RAFT_TIMEOUT_NOW, .from = N2, .to = N1, .term = term},
		{.type = 0, .from = N2, .to = N1, .term = term},
		{.type = 200, .from = N2, .to = N1, .term = term},
	};
	net_drop_messages(n);
	for (size_t i = 0; i < sizeof(odd) / sizeof(odd[0]); i++)
		net_inject(n, odd[i]);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	assert_int_equal(net_status(n, N1).term, term);
	assert_int_equal(net_status(n, N1).commit, 0);
	assert_int_equal(n->wire.count, 0);
	net_free(n);
}

static int try_raft_new(struct raft_config c)
{
	struct raft *r = NULL;
	int rc = raft_new(&c, &r);
	raft_free(r);
	return rc;
}

/* Gives member `to` a message of this term from the next of three members. */
static void inject_term(struct net *n, uint64_t to, uint8_t type, uint64_t term)
{
	net_inject(n, (struct raft_message){.type = type,
					    .from = to % 3 + 1,
					    .to = to,
					    .term = term,
					    .transfer = type == RAFT_VOTE});
}

/* No term can follow the highest one. If a member believed a single corrupt term, there could be no
 * more elections. */
static void a_message_with_an_implausibly_high_term_is_ignored(void **unused)
{
	static const uint64_t terms[] = {UINT64_MAX, UINT64_MAX - 1, UINT64_MAX / 2,
					 RAFT_TERMS_AHEAD + 2};
	static const uint8_t types[] = {RAFT_PREVOTE,         RAFT_VOTE,
					RAFT_APPEND,          RAFT_HEARTBEAT,
					RAFT_HEARTBEAT_REPLY, RAFT_VOTE_REPLY};
	(void)unused;
	struct net *n = net_new(3);
	net_run_ms(n, 3 * ELECTION_MS);
	for (uint64_t id = 1; id <= 3; id++)
		for (size_t i = 0; i < sizeof(terms) / sizeof(terms[0]); i++)
			for (size_t k = 0; k < sizeof(types); k++)
				inject_term(n, id, types[k], terms[i]);
	for (uint64_t id = 1; id <= 3; id++)
		assert_int_equal(net_status(n, id).term, 1);
	net_free(n);
}

/* The other members have not seen the corrupt term, and their limit is relative to their own term.
 * So the member that was away must catch up with a jump beyond that limit. The fixture's table of
 * leaders is moved to the new terms. */
static void the_cluster_recovers_from_the_largest_accepted_term_jump(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_run_ms(n, 3 * ELECTION_MS);
	uint64_t leader = net_leader(n), away = leader % 3 + 1;
	net_isolate(n, away);
	inject_term(n, leader, RAFT_HEARTBEAT_REPLY, RAFT_TERMS_AHEAD + 1);
	n->terms_from = RAFT_TERMS_AHEAD;
	memset(n->leader_of, 0, sizeof(n->leader_of));
	net_run_ms(n, 10000);
	assert_int_not_equal(net_leader(n), NOBODY);
	assert_true(net_status(n, leader).term > RAFT_TERMS_AHEAD + 1);
	net_reconnect(n, away);
	net_run_ms(n, 10000);
	leader = net_leader(n);
	assert_int_not_equal(leader, NOBODY);
	for (uint64_t id = 1; id <= 3; id++) {
		assert_int_equal(net_status(n, id).leader, leader);
		assert_int_equal(net_status(n, id).term, net_status(n, leader).term);
	}
	net_free(n);
}

/* The cases are: id 0, no members, a duplicate voter, a heartbeat as long as the election timeout,
 * no appends in flight, and a log that begins at 0 or beyond the applied index. */
static void raft_new_refuses_an_invalid_config(void **unused)
{
	(void)unused;
	const struct raft_members members = {.voters = {1, 2, 3}, .voters_count = 3},
				  twice = {.voters = {1, 2, 2}, .voters_count = 3};
	const struct raft_config good = {.id = 1,
					 .members = &members,
					 .election_ms = 500,
					 .heartbeat_ms = 50,
					 .log_first = 1,
					 .inflight_max = 1};
	struct raft_config c = good;
	assert_int_equal(try_raft_new(c), 0);
	c.id = 0;
	assert_int_equal(try_raft_new(c), -EINVAL);
	c = good, c.members = NULL;
	assert_int_equal(try_raft_new(c), -EINVAL);
	c = good, c.members = &twice;
	assert_int_equal(try_raft_new(c), -EINVAL);
	c = good, c.heartbeat_ms = 500;
	assert_int_equal(try_raft_new(c), -EINVAL);
	c = good, c.inflight_max = 0;
	assert_int_equal(try_raft_new(c), -EINVAL);
	c = good, c.log_first = 0;
	assert_int_equal(try_raft_new(c), -EINVAL);
	c = good, c.log_first = 100;
	assert_int_equal(try_raft_new(c), -EINVAL);
}

/* raft_leader_gone tells each follower that the leader's process has exited. */
static struct net *cluster_whose_leader_has_exited(uint32_t count)
{
	struct net *n = net_new_led_by_n1(count);
	net_crash(n, N1);
	for (uint64_t id = N2; id <= count; id++)
		raft_leader_gone(net_raft(n, id));
	return n;
}

/* A heartbeat of the dead N1 still arrives at N2, which must win the next term within 10 ms. */
static void an_exited_leader_is_replaced_immediately_despite_its_late_messages(void **state)
{
	(void)state;
	for (uint32_t count = 3; count <= 5; count++) {
		struct net *n = cluster_whose_leader_has_exited(count);
		uint64_t term = net_status(n, N2).term;
		net_inject(n, (struct raft_message){
				      .type = RAFT_HEARTBEAT, .from = N1, .to = N2, .term = term});
		net_run_ms(n, 10);
		assert_int_equal(net_leader(n), N2);
		assert_int_equal(net_status(n, N2).term, term + 1);
		net_free(n);
	}
}

/* All followers campaign together, the highest id first. The lowest must win, without time
 * passing. */
static void simultaneous_prevotes_after_a_leaders_exit_do_not_split_the_vote(void **state)
{
	(void)state;
	for (uint32_t count = 3; count <= 5; count++) {
		struct net *n = cluster_whose_leader_has_exited(count);
		n->now_ms += HEARTBEAT_MS;
		for (uint64_t id = count; id >= N2; id--)
			net_tick_node(n, id);
		net_run_until_idle(n);
		assert_int_equal(net_leader(n), N2);
		net_free(n);
	}
}

/* Too few followers are told that N1 has exited. Their reads must still complete, and the term must
 * stay. */
static void false_reports_of_an_exit_to_a_minority_depose_no_leader(void **state)
{
	(void)state;
	for (uint32_t count = 3; count <= 5; count++) {
		struct net *n = net_new_led_by_n1(count);
		uint64_t term = net_status(n, N1).term;
		/* Each minority in turn, so an earlier report must have been forgotten. */
		for (uint64_t first = N2; first + count / 2 - 1 <= count; first++) {
			for (uint64_t id = first; id < first + count / 2; id++)
				raft_leader_gone(net_raft(n, id));
			uint64_t read = net_request_read(n, first);
			net_run_until_idle(n);
			assert_int_equal(net_node(n, first)->read_id, read);
			net_run_ms(n, 3 * HEARTBEAT_MS);
			assert_int_equal(net_status(n, first).leader, N1);
			assert_int_equal(net_status(n, first).term, term);
		}
		net_free(n);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			a_leader_whose_disk_hangs_steps_down_if_a_follower_needs_that_disk),
		cmocka_unit_test(a_cluster_elects_one_leader_that_all_follow),
		cmocka_unit_test(a_single_member_leads_at_its_first_tick_once_its_vote_is_stored),
		cmocka_unit_test(
			a_follower_campaigns_at_random_between_one_and_two_election_timeouts),
		cmocka_unit_test(
			a_follower_gives_up_its_leader_within_one_and_a_half_election_timeouts),
		cmocka_unit_test(a_leader_that_heartbeats_is_not_challenged),
		cmocka_unit_test(when_the_leader_dies_another_is_elected_within_two_timeouts),
		cmocka_unit_test(without_a_majority_no_leader_is_elected_and_the_term_stays),
		cmocka_unit_test(a_member_votes_once_per_term),
		cmocka_unit_test(a_vote_is_not_given_before_it_is_stored),
		cmocka_unit_test(a_vote_given_later_in_a_term_is_stored),
		cmocka_unit_test(a_vote_goes_only_to_a_log_that_is_at_least_as_up_to_date),
		cmocka_unit_test(a_candidate_asks_for_votes_only_once_its_own_is_stored),
		cmocka_unit_test(a_candidate_counts_its_own_vote_only_once_it_is_stored),
		cmocka_unit_test(a_candidate_rejected_by_a_majority_becomes_a_follower),
		cmocka_unit_test(a_repeated_vote_counts_once),
		cmocka_unit_test(a_candidate_that_hears_a_leader_of_its_term_follows_it),
		cmocka_unit_test(a_candidate_resends_unanswered_vote_requests),
		cmocka_unit_test(a_leader_steps_down_when_it_sees_a_higher_term),
		cmocka_unit_test(a_pre_vote_changes_nobodys_term),
		cmocka_unit_test(
			a_member_that_was_cut_off_comes_back_without_disturbing_the_leader),
		cmocka_unit_test(a_member_with_a_live_leader_votes_only_in_a_leader_transfer),
		cmocka_unit_test(
			a_member_that_has_not_heard_a_leader_for_an_election_timeout_votes),
		cmocka_unit_test(
			a_leader_that_hears_no_majority_for_an_election_timeout_steps_down),
		cmocka_unit_test(a_leader_with_a_hung_disk_steps_down_if_the_others_can_commit),
		cmocka_unit_test(a_leader_with_a_hung_disk_stays_if_the_others_cannot_commit),
		cmocka_unit_test(a_paused_leader_waits_one_heartbeat_before_stepping_down),
		cmocka_unit_test(a_leader_of_an_old_term_is_answered_with_the_new_one),
		cmocka_unit_test(a_candidate_of_an_old_term_is_refused_with_the_new_one),
		cmocka_unit_test(a_member_with_a_higher_term_rejoins_after_a_new_election),
		cmocka_unit_test(a_candidate_starts_no_new_term_until_its_vote_is_stored),
		cmocka_unit_test(a_leader_ignores_invalid_messages),
		cmocka_unit_test(a_message_with_an_implausibly_high_term_is_ignored),
		cmocka_unit_test(the_cluster_recovers_from_the_largest_accepted_term_jump),
		cmocka_unit_test(raft_new_refuses_an_invalid_config),
		cmocka_unit_test(
			an_exited_leader_is_replaced_immediately_despite_its_late_messages),
		cmocka_unit_test(simultaneous_prevotes_after_a_leaders_exit_do_not_split_the_vote),
		cmocka_unit_test(false_reports_of_an_exit_to_a_minority_depose_no_leader),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
