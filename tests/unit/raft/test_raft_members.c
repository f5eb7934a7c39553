/* Tests members that join, become learners or voters, and leave, one at a time: chapter 4 of the
 * Raft dissertation.
 *
 * net_partition separates the listed members from all others. In a member's status, `learner` is
 * true whenever it has no vote, also after its removal.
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
 * - A joiner is a running node that has no configuration yet.
 * - A node's read_id is that of its last confirmed read, which may be served once read_index is
 *   applied.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net_members.h"

static struct net *led_by_n1_with_joiner_n4(void)
{
	struct net *n = net_new_led_by_n1(3);
	assert_int_equal(net_start_joiner(n), 4);
	return n;
}

/* --- the configuration as an entry --- */

static void the_first_entry_of_a_new_log_is_its_configuration(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	struct raft_members m;
	net_elect_n1_by_hand(n);
	struct raft_message first = net_last_sent_to(n, N2, RAFT_APPEND);
	assert_int_equal(first.entries_count, 1);
	assert_int_equal(first.entries[0].type, RAFT_ENTRY_CONFIG);
	assert_int_equal(raft_members_decode(
				 (struct span){first.entries[0].data, first.entries[0].size}, &m),
			 0);
	assert_string_equal(net_members_text(&m), "123");
	net_free(n);
}

static void a_configuration_takes_effect_when_it_is_appended(void **unused)
{
	(void)unused;
	struct net *n = net_new(2);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123"), 0);
	net_sync_disk(n, N1);
	assert_string_equal(net_member_ids(n, N1), "123");
	net_ack_append(n, N2, term, /*index=*/2); /* Two of three members have the entry. */
	assert_int_equal(net_status(n, N1).commit, 2);
	net_free(n);
}

static void all_members_have_a_change_once_they_have_its_entry(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	for (uint64_t id = 1; id <= 4; id++)
		assert_string_equal(net_member_ids(n, id), "123,learners=4");
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

static void raft_ready_reports_a_new_configuration_once(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	struct raft *r = net_raft(n, N1);
	struct raft_members next = net_members("123,learners=4");
	next.context = "names", next.context_size = 5;
	assert_false(raft_has_ready(r));
	assert_int_equal(raft_change(r, &next), 0);
	const struct raft_ready *ready = raft_ready(r);
	assert_string_equal(net_members_text(ready->members), "123,learners=4");
	assert_memory_equal(ready->members->context, "names", 5);
	assert_null(raft_ready(r)->members);
	net_free(n);
}

/* The context is opaque data of the caller that travels with a configuration. */
static void a_change_of_the_context_alone_reaches_everybody(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	struct raft_members next = net_members("123");
	next.context = "moved", next.context_size = 5;
	assert_int_equal(raft_change(net_raft(n, N1), &next), 0);
	net_run_until_idle(n);
	for (uint64_t id = 1; id <= 3; id++)
		assert_memory_equal(raft_members_now(net_raft(n, id))->context, "moved", 5);
	net_free(n);
}

static void a_new_leader_reverts_an_uncommitted_configuration(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_isolate(n, N1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123,learners=4"), 0);
	net_sync_disk(n, N1);
	assert_string_equal(net_member_ids(n, N1), "123,learners=4");
	net_run_ms(n, 5 * ELECTION_MS);
	assert_int_not_equal(net_leader(n), N1);
	net_restore_all_links(n);
	net_run_ms(n, 500);
	assert_string_equal(net_member_ids(n, N1), "123");
	assert_int_equal(net_status(n, N1).members_count, 3);
	net_free(n);
}

static void a_restart_restores_an_unapplied_configuration_from_the_log(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_isolate(n, N1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123,learners=4"), 0);
	net_sync_disk(n, N1);
	net_restart(n, N1); /* The member starts with the applied configuration, "123". */
	assert_string_equal(net_member_ids(n, N1), "123,learners=4");
	net_handle_ready(n, net_node(n, N1));
	net_free(n);
}

static void a_restart_prefers_the_applied_configuration_to_older_ones_in_the_log(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	net_commit_config(n, /*voter_ids=*/"123");
	net_restart(n, N2);
	assert_string_equal(net_member_ids(n, N2), "123");
	net_crash(n, N2);
	net_node(n, N2)->applied--; /* Its store has not applied the last change. */
	net_start(n, N2);
	assert_string_equal(net_member_ids(n, N2), "123");
	net_free(n);
}

/* --- learners --- */

static void a_learner_receives_the_log_but_does_not_count(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	net_partition(n, "14");
	uint64_t last = net_status(n, N1).log_last;
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	assert_int_equal(net_status(n, N4).log_last, last + 1);
	assert_int_equal(net_status(n, N4).stored, last + 1);
	assert_int_equal(net_status(n, N1).commit, last);
	/* A learner does not keep a leader in office that cannot reach a voter. */
	net_run_ms(n, ELECTION_MS + 100);
	assert_int_not_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

/* The leader reaches only the learner. */
static void a_learner_confirms_no_read(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	net_partition(n, "14");
	uint64_t read_id = net_request_read(n, N1);
	net_run_ms(n, 200);
	assert_true(net_node(n, N1)->read_id < read_id);
	net_free(n);
}

static void a_learner_reads_like_any_follower(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	uint64_t read_id = net_request_read(n, N4);
	net_run_until_idle(n);
	assert_int_equal(net_node(n, N4)->read_id, read_id);
	assert_int_equal(net_node(n, N4)->read_index, net_status(n, N1).commit);
	net_free(n);
}

/* Not even RAFT_TIMEOUT_NOW, a leader's order to campaign, makes it a candidate. */
static void a_learner_never_campaigns_but_notices_that_its_leader_is_gone(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	assert_int_equal(net_status(n, N4).leader, N1);
	assert_true(net_status(n, N4).learner);
	uint64_t term = net_status(n, N4).term;
	net_isolate(n, N4);
	for (int i = 0; i < 1000; i++) {
		n->now_ms += 10;
		net_tick_node(n, N4);
		assert_int_equal(net_status(n, N4).role, RAFT_FOLLOWER);
		/* The deadline is in the future, so the learner's driver does not spin. */
		assert_true(raft_deadline_ms(net_raft(n, N4)) > n->now_ms);
	}
	assert_int_equal(net_status(n, N4).term, term);
	assert_int_equal(net_status(n, N4).leader, NOBODY);
	net_inject(n, (struct raft_message){
			      .type = RAFT_HEARTBEAT, .from = N1, .to = N4, .term = term});
	net_inject(n, (struct raft_message){
			      .type = RAFT_TIMEOUT_NOW, .from = N1, .to = N4, .term = term});
	assert_int_equal(net_status(n, N4).role, RAFT_FOLLOWER);
	net_free(n);
}

/* A transfer to NOBODY picks the most advanced member, which must be a voter. */
static void leadership_is_never_handed_to_a_learner(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	assert_int_equal(raft_transfer(net_raft(n, N1), N4), -ENOENT);
	net_isolate(n, N2);
	n->cut[N1][N3] = true; /* The learner gets ahead of both followers. */
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	net_restore_all_links(n);
	assert_int_equal(raft_transfer(net_raft(n, N1), NOBODY), 0);
	net_run_ms(n, 200);
	assert_true(net_leader(n) == N2 || net_leader(n) == N3);
	net_free(n);
}

/* After a restart, N1 may have promised the learner a read lease, so it waits RAFT_PROMISE_MS. Then
 * it needs the learner for nothing. */
static void a_sole_voter_leads_without_its_learner_once_leases_expire(void **unused)
{
	(void)unused;
	struct net *n = net_new(1);
	net_run_ms(n, 20);
	net_start_joiner(n);
	net_commit_config(n, /*voter_ids=*/"1,learners=2");
	net_restart(n, N1);
	assert_true(raft_deadline_ms(net_raft(n, N1)) <= n->now_ms);
	net_run_ms(n, RAFT_PROMISE_MS - 10);
	assert_int_equal(net_leader(n), NOBODY);
	net_run_ms(n, 10);
	assert_int_equal(net_leader(n), N1);
	net_run_ms(n, HEARTBEAT_MS + 10);
	assert_int_equal(net_status(n, N2).leader, N1);
	assert_true(raft_deadline_ms(net_raft(n, N1)) <= n->now_ms + 50); /* Heartbeats are due. */
	net_isolate(n, N2);
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	assert_int_equal(net_status(n, N1).commit, net_status(n, N1).log_last);
	net_run_ms(n, 2000);
	assert_int_equal(net_leader(n), N1);
	net_free(n);
}

/* --- members that are behind on the configuration --- */

static void a_member_without_a_configuration_neither_campaigns_nor_votes(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_start_joiner(n);
	for (int i = 0; i < 500; i++) {
		n->now_ms += 10;
		net_tick_node(n, N4);
		assert_true(raft_deadline_ms(net_raft(n, N4)) > n->now_ms);
	}
	assert_int_equal(net_status(n, N4).term, 0);
	assert_int_equal(net_status(n, N4).role, RAFT_FOLLOWER);
	assert_int_equal(n->wire.count, 0);
	for (int pre = 0; pre < 2; pre++) {
		net_inject(n, (struct raft_message){.type = pre ? RAFT_PREVOTE : RAFT_VOTE,
						    .from = N1,
						    .to = N4,
						    .term = 5});
		net_sync_disk(n, N4);
		assert_true(
			net_last_sent_to(n, N1, pre ? RAFT_PREVOTE_REPLY : RAFT_VOTE_REPLY).reject);
	}
	net_free(n);
}

static void a_member_without_a_configuration_adopts_that_of_any_leader(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	assert_string_equal(net_member_ids(n, N4), "");
	net_inject(n, (struct raft_message){
			      .type = RAFT_HEARTBEAT, .from = N2, .to = N4, .term = 1, .round = 3});
	assert_int_equal(net_status(n, N4).leader, N2);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT_REPLY).round, 3);
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	assert_string_equal(net_member_ids(n, N4), "123,learners=4");
	net_restart(n, N4);
	assert_string_equal(net_member_ids(n, N4), "123,learners=4");
	net_free(n);
}

static void a_member_votes_for_a_candidate_that_it_does_not_know(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n, (struct raft_message){.type = RAFT_PREVOTE,
					    .from = N7,
					    .to = N1,
					    .term = 2,
					    .log_index = 5,
					    .log_term = 1});
	assert_false(net_last_sent_to(n, N7, RAFT_PREVOTE_REPLY).reject);
	assert_int_equal(net_last_sent_to(n, N7, RAFT_PREVOTE_REPLY).type, RAFT_PREVOTE_REPLY);
	net_inject(n, (struct raft_message){.type = RAFT_VOTE,
					    .from = N7,
					    .to = N1,
					    .term = 2,
					    .log_index = 5,
					    .log_term = 1});
	net_sync_disk(n, N1);
	assert_int_equal(net_node(n, N1)->hard.vote, N7);
	net_free(n);
}

/* N4 is cut off while it is promoted. */
static void a_learner_votes_since_it_may_be_a_voter_without_knowing(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	net_isolate(n, N4);
	net_commit_config(n, /*voter_ids=*/"1234");
	assert_string_equal(net_member_ids(n, N4), "123,learners=4");
	/* Member 2 stays down. Members 1 and 3 have a majority of the four only if member 4
	 * votes. */
	net_crash(n, N2);
	net_crash(n, N3);
	net_crash(n, N1);
	net_restore_all_links(n);
	net_start(n, N1);
	net_start(n, N3);
	net_run_ms(n, 5 * ELECTION_MS);
	assert_int_not_equal(net_leader(n), NOBODY);
	assert_string_equal(net_member_ids(n, N4), "1234");
	net_free(n);
}

/* The leader N7 is not in N1's configuration. Its reply counts, but not that of another
 * stranger. */
static void a_follower_reads_from_a_leader_that_it_does_not_know(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n,
		   (struct raft_message){.type = RAFT_HEARTBEAT, .from = N7, .to = N1, .term = 1});
	uint64_t read_id = net_request_read(n, N1);
	assert_int_equal(net_last_sent_to(n, N7, RAFT_READ_INDEX).round, read_id);
	struct raft_message m = {
		.type = RAFT_READ_INDEX_REPLY, .from = N8, .to = N1, .term = 1, .round = read_id};
	net_inject(n, m);
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	m.from = N7;
	net_inject(n, m);
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	net_free(n);
}

/* --- the rules of a change --- */

static void a_second_membership_change_waits_for_the_first_to_commit(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), 0);
	net_sync_disk(n, N1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12345"), -EBUSY);
	net_ack_append(n, N2, term, /*index=*/2);
	/* Two of four are not a majority. */
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12345"), -EBUSY);
	net_ack_append(n, N3, term, /*index=*/2);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12345"), 0);
	net_free(n);
}

/* Index 3 is the leader's own first entry. */
static void a_new_leader_changes_nothing_before_it_has_committed_in_its_own_term(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"12", /*term=*/3);
	uint64_t term = net_elect_n1_by_hand(n);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), -EAGAIN);
	net_ack_append(n, N2, term, /*index=*/2);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), -EAGAIN);
	net_ack_append(n, N2, term, /*index=*/3);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), 0);
	net_free(n);
}

/* This is the bug reported on raft-dev in 2015. Majorities of "12345" and of "234" need not
 * overlap. Member 4 lacks "234", but has an entry of the new leader's term, which prevents a second
 * leader. The new leader could not start a change before a majority of "1234" had that entry. */
static void conflicting_changes_of_two_leaders_cannot_both_commit(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(4);
	net_start_joiner(n);
	net_partition(n, "15");
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12345"), 0);
	net_run_ms(n, 3 * ELECTION_MS);
	assert_string_equal(net_member_ids(n, N5), "12345");
	net_elect(n, N2);
	net_partition(n, "4");
	net_commit_config(n, /*voter_ids=*/"234");
	net_crash(n, N2);
	net_crash(n, N3);
	net_restore_all_links(n);
	net_run_ms(n, 5000);
	assert_int_equal(net_leader(n), NOBODY);
	net_start(n, N2);
	net_start(n, N3);
	net_run_ms(n, 3000);
	assert_string_equal(net_member_ids(n, net_leader(n)), "234");
	assert_all_logs_agree(n, net_status(n, net_leader(n)).log_last);
	net_free(n);
}

static void raft_change_refuses_invalid_configurations(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	struct raft_members m;
	assert_int_equal(net_propose_config(n, N2, /*voter_ids=*/"1234"), -EAGAIN);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123"), -EINVAL); /* no change */
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"321"),
			 -EINVAL);                                /* only a different order */
	assert_int_equal(net_propose_config(n, N1, ""), -EINVAL); /* no member */
	assert_int_equal(net_propose_config(n, N1, ",learners=123"), -EINVAL); /* no voter */
	/* both voter and learner */
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123,learners=3"), -EINVAL);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1233"), -EINVAL);
	/* Only the leader builds a joint configuration. */
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12,outgoing=123"), -EINVAL);
	m = net_members("123");
	m.voters_count = RAFT_MEMBERS_MAX + 1;
	assert_int_equal(raft_change(net_raft(n, N1), &m), -EINVAL);
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), 0);
	/* A leadership transfer is in flight. */
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), -EAGAIN);
	net_free(n);
}

/* The four proposals fill the limit of 1 MiB. */
static void raft_change_honours_the_limit_on_uncommitted_bytes(void **unused)
{
	(void)unused;
	static char data[300000];
	struct net *n = led_by_n1_with_joiner_n4();
	for (int i = 0; i < 3; i++)
		assert_int_equal(raft_propose(net_raft(n, N1), data, sizeof(data)), 0);
	struct raft_members next = net_members("123,learners=4");
	assert_int_equal(raft_propose(net_raft(n, N1), data, 148000), 0);
	assert_int_equal(raft_change(net_raft(n, N1), &next), -ENOBUFS);
	net_run_until_idle(n);
	assert_int_equal(raft_change(net_raft(n, N1), &next), 0);
	net_free(n);
}

/* --- promotion --- */

static void a_learner_that_was_never_heard_is_not_promoted(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_isolate(n, N4);
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), -ESTALE);
	net_restore_all_links(n);
	net_run_ms(n, 200);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), 0);
	net_free(n);
}

/* After 400 ms, N4 still counts as recently heard. After 550 ms, more than an election timeout, it
 * does not. */
static void a_learner_that_fell_silent_is_not_promoted(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	net_isolate(n, N4);
	net_run_ms(n, 400);
	assert_int_equal(net_status(n, N1).members[3].recent, true);
	net_run_ms(n, 150);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), -ESTALE);
	net_free(n);
}

static void a_learner_that_lags_is_not_promoted(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	n->cut[N1][N4] = true; /* The leader still receives the learner's replies. */
	for (uint32_t i = 0; i < 1001; i++) {
		net_propose(n, N1, "These commands are small, but together they exceed 64 KiB.");
		net_run_until_idle(n);
	}
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), -ESTALE);
	n->cut[N1][N4] = false;
	net_run_ms(n, 200);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1234"), 0);
	net_free(n);
}

/* With N3 down, the commit needs N4. */
static void a_promoted_learner_counts_and_can_lead(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	net_commit_config(n, /*voter_ids=*/"1234");
	assert_false(net_status(n, N4).learner);
	net_crash(n, N3);
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	assert_int_equal(net_status(n, N1).commit, net_status(n, N1).log_last);
	assert_int_equal(raft_transfer(net_raft(n, N1), N4), 0);
	net_run_until_idle(n);
	assert_int_equal(net_leader(n), N4);
	net_free(n);
}

/* --- removal --- */

static void a_leader_that_removes_itself_hands_over_after_the_commit(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t term = net_status(n, N1).term;
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"23"), 0);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_run_until_idle(n); /* No time passes, so no member waits for an election timeout. */
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	assert_true(net_status(n, N1).learner);
	assert_true(net_leader(n) == N2 || net_leader(n) == N3);
	assert_int_equal(net_status(n, net_leader(n)).term, term + 1);
	net_run_ms(n, 5000);
	assert_int_equal(net_status(n, net_leader(n)).term, term + 1);
	net_free(n);
}

static void a_leader_that_removes_itself_does_not_count_itself(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"23"), 0);
	net_sync_disk(n, N1);
	net_ack_append(n, N2, term, /*index=*/2);
	assert_int_equal(net_status(n, N1).commit, 1);
	net_ack_append(n, N3, term, /*index=*/2);
	assert_int_equal(net_status(n, N1).commit, 2);
	net_free(n);
}

static void an_entry_proposed_after_the_leaders_removal_is_replicated(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t last = net_status(n, N1).log_last;
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"23"), 0);
	assert_int_equal(net_propose(n, N1, "last words"), 0);
	net_run_until_idle(n);
	assert_memory_equal(net_node(n, N2)->log[last + 2].data, "last words", 10);
	net_free(n);
}

static void of_two_members_the_leader_may_remove_itself(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"2"), 0);
	net_run_until_idle(n);
	assert_int_equal(net_leader(n), N2);
	net_crash(n, N1);
	net_propose(n, N2, "x");
	net_run_until_idle(n);
	assert_int_equal(net_status(n, N2).commit, net_status(n, N2).log_last);
	net_free(n);
}

/* This case is from etcd-io/etcd. The remaining member must not need the vote of the removed one,
 * even if it never learned that the removal was committed. */
static void the_last_member_leads_if_the_removed_leader_crashes(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"2"), 0);
	while (!raft_is_only_voter(net_raft(n, N2))) {
		net_sync_disk(n, N1);
		net_deliver(n, 0);
		net_sync_disk(n, N2);
	}
	assert_true(net_status(n, N2).commit < net_status(n, N2).log_last);
	net_crash(n, N1);
	net_run_ms(n, 20);
	assert_int_equal(net_leader(n), N2);
	assert_string_equal(net_member_ids(n, N2), "2");
	net_free(n);
}

/* The change is joint, so it needs N2's disk as well. */
static void removal_from_a_pair_waits_until_the_leaver_has_stored_it(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(2);
	net_crash(n, N2);
	const uint64_t commit = net_status(n, N1).commit;
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"1"), 0);
	net_run_ms(n, 3000);
	assert_int_equal(net_status(n, N1).commit, commit);
	net_start(n, N2);
	net_run_ms(n, 3000);
	assert_string_equal(net_member_ids(n, N1), "1");
	assert_int_equal(net_status(n, N1).commit, net_status(n, N1).log_last);
	net_free(n);
}

/* This is figure 4.6. Member 2 has removed itself, and has the uncommitted configuration "1".
 * Member 1 lacks that entry, so only member 2 can be elected. */
static void a_leader_that_removed_itself_is_elected_again_if_nobody_else_can_be(void **unused)
{
	(void)unused;
	struct net *n = net_new(2);
	net_elect(n, N2);
	assert_int_equal(net_propose_config(n, N2, /*voter_ids=*/"1"), 0);
	while (net_status(n, N2).joint) {
		net_sync_disk(n, N1);
		net_sync_disk(n, N2);
		net_deliver(n, 0);
	}
	net_isolate(n, N2);
	net_drop_messages(n);
	net_sync_disk(n, N2);
	net_restart(n, N2);
	net_restore_all_links(n);
	assert_true(net_status(n, N2).learner);
	net_run_ms(n, 4000);
	assert_int_equal(net_leader(n), N1);
	assert_string_equal(net_member_ids(n, N1), "1");
	assert_int_equal(net_status(n, N1).commit, net_status(n, N1).log_last);
	net_free(n);
}

/* N1 restarts with its own removal uncommitted, and campaigns. It needs both N2 and N3. */
static void a_removed_candidate_does_not_count_its_own_vote(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"23"), 0);
	net_sync_disk(n, N1);
	net_restart(n, N1);
	while (net_status(n, N1).role == RAFT_FOLLOWER) {
		n->now_ms += 10;
		net_tick_node(n, N1);
	}
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N2, .to = N1, .term = term + 1});
	assert_int_equal(net_status(n, N1).role, RAFT_PRECANDIDATE);
	net_inject(n, (struct raft_message){
			      .type = RAFT_PREVOTE_REPLY, .from = N3, .to = N1, .term = term + 1});
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	net_sync_disk(n, N1);
	net_inject(n, (struct raft_message){
			      .type = RAFT_VOTE_REPLY, .from = N2, .to = N1, .term = term + 1});
	assert_int_equal(net_status(n, N1).role, RAFT_CANDIDATE);
	net_free(n);
}

static void votes_of_non_members_do_not_count(void **unused)
{
	(void)unused;
	struct net *n = net_new(5);
	n->now_ms += 2 * ELECTION_MS;
	net_tick_node(n, N1);
	for (uint64_t stranger = 6; stranger <= 9; stranger++)
		net_inject(n, (struct raft_message){.type = RAFT_PREVOTE_REPLY,
						    .from = stranger,
						    .to = N1,
						    .term = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_PRECANDIDATE);
	net_free(n);
}

/* The configurations are garbage, empty, and without any member. */
static void an_append_with_a_malformed_configuration_is_dropped(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	struct writer nobody = {0};
	raft_members_encode(&nobody, &(struct raft_members){0});
	const struct raft_entry bad[] = {
		{.term = 1, .index = 1, .type = RAFT_ENTRY_CONFIG, .size = 3, .data = "abc"},
		{.term = 1, .index = 1, .type = RAFT_ENTRY_CONFIG},
		{.term = 1,
		 .index = 1,
		 .type = RAFT_ENTRY_CONFIG,
		 .size = (uint32_t)nobody.size,
		 .data = nobody.data},
	};
	for (size_t i = 0; i < 3; i++) {
		net_inject(n, (struct raft_message){.type = RAFT_APPEND,
						    .from = N2,
						    .to = N1,
						    .term = 1,
						    .entries = &bad[i],
						    .entries_count = 1});
		assert_int_equal(net_status(n, N1).log_last, 0);
		assert_string_equal(net_member_ids(n, N1), "123");
	}
	writer_free(&nobody);
	net_free(n);
}

static void a_leader_demoted_to_learner_steps_down_and_keeps_replicating(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"23,learners=1"), 0);
	net_run_until_idle(n);
	assert_int_not_equal(net_leader(n), N1);
	net_run_ms(n, 100);
	net_propose(n, net_leader(n), "x");
	net_run_until_idle(n);
	assert_all_logs_agree(n, net_status(n, net_leader(n)).log_last);
	assert_int_equal(net_node(n, N1)->applied, net_status(n, N1).log_last);
	net_free(n);
}

static void a_member_unaware_of_its_removal_does_not_disrupt_the_leader(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t term = net_status(n, N1).term;
	net_isolate(n, N3);
	net_commit_config(n, /*voter_ids=*/"12");
	net_run_ms(n, 2000);
	net_restore_all_links(n);
	/* Member 3 was cut off during its removal, and the leader no longer sends to it. */
	assert_string_equal(net_member_ids(n, N3), "123");
	net_run_ms(n, 10000);
	assert_int_equal(net_leader(n), N1);
	assert_int_equal(net_status(n, N1).term, term);
	assert_int_equal(net_status(n, N2).term, term);
	/* Member 3 cannot be elected when the leader is gone, because the others have the entry
	 * that removed it. */
	net_crash(n, N1);
	net_run_ms(n, 5000);
	assert_int_equal(net_leader(n), NOBODY);
	net_free(n);
}

static void a_leader_ignores_replies_from_a_removed_member(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_commit_config(n, /*voter_ids=*/"12");
	uint64_t term = net_status(n, N1).term;
	const uint8_t types[] = {RAFT_APPEND_REPLY, RAFT_HEARTBEAT_REPLY, RAFT_VOTE_REPLY,
				 RAFT_PREVOTE_REPLY, RAFT_READ_INDEX};
	for (size_t i = 0; i < sizeof(types); i++)
		net_inject(n, (struct raft_message){.type = types[i],
						    .from = N3,
						    .to = N1,
						    .term = term + 5,
						    .reject = true,
						    .log_index = 1});
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	assert_int_equal(net_status(n, N1).term, term);
	assert_int_equal(n->wire.count, 0);
	net_free(n);
}

static void a_member_that_knows_of_its_removal_does_not_campaign(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"23"), 0);
	net_run_until_idle(n);
	net_restart(n, N1);
	net_isolate(n, N1);
	uint64_t term = net_status(n, N1).term;
	net_run_ms(n, 5000);
	assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
	assert_int_equal(net_status(n, N1).term, term);
	net_free(n);
}

static void a_removed_member_receives_its_removal_and_nothing_later(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t appends = n->appends;
	net_commit_config(n, /*voter_ids=*/"12");
	assert_string_equal(net_member_ids(n, N3), "12");
	assert_true(net_status(n, N3).learner);
	/* Member 3 also knows that its removal is committed. */
	assert_int_equal(net_node(n, N3)->applied, net_status(n, N3).log_last);
	assert_int_equal(n->appends, appends + 2);
	/* The leader sends nothing more to member 3. */
	net_propose(n, N1, "x");
	net_run_ms(n, 3000);
	assert_int_equal(net_status(n, N3).log_last + 1, net_status(n, N1).log_last);
	assert_int_equal(net_status(n, N3).leader, NOBODY);
	assert_int_equal(net_status(n, N3).role, RAFT_FOLLOWER);
	net_free(n);
}

static void a_lagging_member_still_receives_its_removal(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_isolate(n, N3);
	net_commit_config(n, /*voter_ids=*/"12");
	net_run_ms(n, 200);
	net_restore_all_links(n);
	net_run_ms(n, 200);
	assert_string_equal(net_member_ids(n, N3), "12");
	net_free(n);
}

static void the_ack_of_a_removed_member_does_not_count_for_a_commit(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	net_ack_append(n, N3, term, /*index=*/1);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12"), 0);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_APPEND).log_index, 1);
	net_ack_append(n, N3, term, /*index=*/2);
	assert_int_equal(net_status(n, N1).commit, 1);
	net_inject(n, (struct raft_message){.type = RAFT_APPEND_REPLY,
					    .from = N3,
					    .to = N1,
					    .term = term + 1,
					    .reject = true,
					    .log_index = 1});
	assert_int_equal(net_status(n, N1).term, term); /* Its higher term is ignored too. */
	net_ack_append(n, N2, term, /*index=*/2);
	assert_int_equal(net_status(n, N1).commit, 2);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_HEARTBEAT).commit, 2);
	net_free(n);
}

/* The leader tries to tell N3 of its removal, but gives up after two election timeouts. */
static void a_leader_stops_sending_to_an_unreachable_removed_member(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_isolate(n, N3);
	net_commit_config(n, /*voter_ids=*/"12");
	net_run_ms(n, 2 * ELECTION_MS + 100);
	net_restore_all_links(n);
	net_drop_messages(n);
	n->now_ms += HEARTBEAT_MS;
	net_tick_node(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT).type, RAFT_HEARTBEAT);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_HEARTBEAT).type, NOT_SENT);
	net_free(n);
}

static void a_removed_member_can_be_added_again(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_commit_config(n, /*voter_ids=*/"12");
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	net_commit_config(n, /*voter_ids=*/"12,learners=3");
	net_commit_config(n, /*voter_ids=*/"123");
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	assert_string_equal(net_member_ids(n, N3), "123");
	net_free(n);
}

static void pending_reads_complete_across_a_membership_change(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t own = net_request_read(n, N1), others = net_request_read(n, N3);
	net_deliver(n, n->wire.count - 1); /* Delivers the read request of member 3. */
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"13"), 0);
	net_run_until_idle(n);
	assert_int_equal(net_node(n, N1)->read_id, own);
	assert_int_equal(net_node(n, N3)->read_id, others);
	net_free(n);
}

static void raft_status_distinguishes_voters_from_learners(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	struct raft_status s = net_status(n, N1);
	assert_int_equal(s.members_count, 4);
	for (uint32_t i = 0; i < 4; i++) {
		assert_int_equal(s.members[i].voter, s.members[i].id != 4);
		assert_int_equal(s.members[i].match, s.log_last);
	}
	assert_false(s.learner || s.joint);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"23"), 0);
	/* The status omits the leader itself, and member 4, which is only being notified of its
	 * removal. */
	assert_int_equal(net_status(n, N1).members_count, 2);
	assert_int_equal(net_status(n, N1).members[0].id, N2);
	assert_int_equal(net_status(n, N1).members[1].id, N3);
	net_free(n);
}

/* `everywhere` is the last index that all members have stored. The new N4 has nothing at first. */
static void a_new_member_resets_the_index_stored_everywhere(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_joiner_n4();
	net_isolate(n, N4);
	assert_true(net_status(n, N1).everywhere > 0);
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	assert_int_equal(net_status(n, N1).everywhere, 0);
	assert_int_equal(net_status(n, N2).everywhere, 0);
	net_restore_all_links(n);
	net_run_ms(n, 200);
	assert_int_equal(net_status(n, N2).everywhere, net_status(n, N1).log_last);
	net_free(n);
}

#define TEST(body) cmocka_unit_test(body)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_first_entry_of_a_new_log_is_its_configuration),
		TEST(a_configuration_takes_effect_when_it_is_appended),
		TEST(all_members_have_a_change_once_they_have_its_entry),
		TEST(raft_ready_reports_a_new_configuration_once),
		TEST(a_change_of_the_context_alone_reaches_everybody),
		TEST(a_new_leader_reverts_an_uncommitted_configuration),
		TEST(a_restart_restores_an_unapplied_configuration_from_the_log),
		TEST(a_restart_prefers_the_applied_configuration_to_older_ones_in_the_log),
		TEST(a_learner_receives_the_log_but_does_not_count),
		TEST(a_learner_confirms_no_read),
		TEST(a_learner_reads_like_any_follower),
		TEST(a_learner_never_campaigns_but_notices_that_its_leader_is_gone),
		TEST(leadership_is_never_handed_to_a_learner),
		TEST(a_sole_voter_leads_without_its_learner_once_leases_expire),
		TEST(a_member_without_a_configuration_neither_campaigns_nor_votes),
		TEST(a_member_without_a_configuration_adopts_that_of_any_leader),
		TEST(a_member_votes_for_a_candidate_that_it_does_not_know),
		TEST(a_learner_votes_since_it_may_be_a_voter_without_knowing),
		TEST(a_follower_reads_from_a_leader_that_it_does_not_know),
	};
	const struct CMUnitTest changes[] = {
		TEST(a_second_membership_change_waits_for_the_first_to_commit),
		TEST(a_new_leader_changes_nothing_before_it_has_committed_in_its_own_term),
		TEST(conflicting_changes_of_two_leaders_cannot_both_commit),
		TEST(raft_change_refuses_invalid_configurations),
		TEST(raft_change_honours_the_limit_on_uncommitted_bytes),
		TEST(a_learner_that_was_never_heard_is_not_promoted),
		TEST(a_learner_that_fell_silent_is_not_promoted),
		TEST(a_learner_that_lags_is_not_promoted),
		TEST(a_promoted_learner_counts_and_can_lead),
		TEST(a_leader_that_removes_itself_hands_over_after_the_commit),
		TEST(a_leader_that_removes_itself_does_not_count_itself),
		TEST(an_entry_proposed_after_the_leaders_removal_is_replicated),
		TEST(of_two_members_the_leader_may_remove_itself),
		TEST(the_last_member_leads_if_the_removed_leader_crashes),
		TEST(removal_from_a_pair_waits_until_the_leaver_has_stored_it),
		TEST(a_leader_that_removed_itself_is_elected_again_if_nobody_else_can_be),
		TEST(a_removed_candidate_does_not_count_its_own_vote),
		TEST(votes_of_non_members_do_not_count),
		TEST(an_append_with_a_malformed_configuration_is_dropped),
		TEST(a_leader_demoted_to_learner_steps_down_and_keeps_replicating),
		TEST(a_member_unaware_of_its_removal_does_not_disrupt_the_leader),
		TEST(a_leader_ignores_replies_from_a_removed_member),
		TEST(a_member_that_knows_of_its_removal_does_not_campaign),
		TEST(a_removed_member_receives_its_removal_and_nothing_later),
		TEST(a_lagging_member_still_receives_its_removal),
		TEST(the_ack_of_a_removed_member_does_not_count_for_a_commit),
		TEST(a_leader_stops_sending_to_an_unreachable_removed_member),
		TEST(a_removed_member_can_be_added_again),
		TEST(pending_reads_complete_across_a_membership_change),
		TEST(raft_status_distinguishes_voters_from_learners),
		TEST(a_new_member_resets_the_index_stored_everywhere),
	};
	return cmocka_run_group_tests(tests, NULL, NULL) +
	       cmocka_run_group_tests(changes, NULL, NULL);
}
