/* Tests read leases, with one test for each rule of raft/core/read_lease.c.
 *
 * A member with a lease reads without asking anybody, once it has applied the lease's index. For
 * that, a majority promises not to vote for RAFT_PROMISE_MS, and the leader commits nothing that
 * the holder has not acknowledged. n->committed is the highest index that any member has
 * committed.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - Sent messages wait in n->wire, and net_deliver(n, 0) delivers the oldest.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - n->cut[A][B] drops the messages from A to B.
 * - net_inject hands a member a message that the test has made up.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "base/burst.h"
#include "base/clock.h"
#include "store/replica/read_lease.h"
#include "tests/unit/fixtures/raft_net.h"

enum { NO_LEASE }; /* Any other stamp is the time at which the lease was requested. */

/* Makes member `id` request a lease. Returns the time of the request. */
static uint64_t request_lease(struct net *n, uint64_t id)
{
	raft_lease_ask(net_raft(n, id), n->now_ms);
	net_run_until_idle(n);
	return n->now_ms;
}

static uint64_t lease_stamp(struct net *n, uint64_t id)
{
	return raft_lease(net_raft(n, id)).stamp;
}

static uint64_t acquire_lease(struct net *n, uint64_t id)
{
	uint64_t asked = request_lease(n, id);
	net_run_ms(n, 10);
	assert_int_equal(lease_stamp(n, id), asked);
	return asked;
}

/* Asserts that nothing commits until the promise for a lease requested at `asked` has ended. An
 * entry must then commit within `slack_ms`. `before` is the commit index until then. */
static void assert_commit_waits_for_lease(struct net *n, uint64_t before, uint64_t asked,
					  uint64_t slack_ms)
{
	net_run_ms(n, asked + RAFT_PROMISE_MS - 10 - n->now_ms);
	assert_int_equal(n->committed, before);
	net_run_ms(n, 10 + slack_ms);
	assert_true(n->committed > before);
}

static void writes_commit_while_every_member_holds_a_lease(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	for (uint64_t id = 1; id <= 3; id++)
		acquire_lease(n, id);
	uint64_t before = n->committed;
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	assert_all_logs_agree(n, before + 1);
	for (uint64_t id = 1; id <= 3; id++)
		assert_int_equal(raft_lease(net_raft(n, id)).index, before + 1);
	net_free(n);
}

static void an_unreachable_lease_holder_delays_only_the_first_write(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	uint64_t asked = acquire_lease(n, N3), before = n->committed;
	net_isolate(n, N3);
	net_propose(n, N1, "x");
	assert_commit_waits_for_lease(n, before, asked, /*slack_ms=*/0);
	net_propose(n, N1, "y");
	net_run_until_idle(n);
	assert_int_equal(n->committed, before + 2);
	net_free(n);
}

/* With three of five members cut off, N1 gets no lease, and N2 no renewal. */
static void a_lease_needs_a_majority_of_replies_after_its_request(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(5);
	uint64_t first = acquire_lease(n, N2);
	for (uint64_t id = 3; id <= 5; id++)
		net_isolate(n, id);
	request_lease(n, N1);
	request_lease(n, N2);
	net_run_ms(n, 300);
	assert_int_equal(lease_stamp(n, N1), NO_LEASE);
	assert_int_equal(lease_stamp(n, N2), first);
	net_free(n);
}

static void a_heartbeat_reply_without_a_promise_grants_no_lease(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	uint64_t asked = request_lease(n, N1);
	n->now_ms += 10;
	net_tick_node(n, N1);
	struct raft_message beat = net_last_sent_to(n, N2, RAFT_HEARTBEAT);
	struct raft_message reply = {.type = RAFT_HEARTBEAT_REPLY,
				     .from = N2,
				     .to = N1,
				     .term = beat.term,
				     .round = beat.round};
	net_inject(n, reply);
	assert_int_equal(lease_stamp(n, N1), NO_LEASE);
	reply.promises = true;
	net_inject(n, reply);
	assert_int_equal(lease_stamp(n, N1), asked);
	net_free(n);
}

/* N3's request reaches the leader, but no entry reaches N3. */
static void a_lagging_member_gets_no_lease_that_would_delay_writes(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	n->cut[N1][N3] = true;
	net_propose(n, N1, "x");
	request_lease(n, N3);
	net_run_ms(n, 20);
	uint64_t before = n->committed;
	net_propose(n, N1, "y");
	net_run_until_idle(n);
	assert_int_equal(n->committed, before + 1);
	net_free(n);
}

/* N3 is cut off between its request and the grant, while x commits. */
static void a_lease_index_includes_commits_that_the_holder_missed(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	request_lease(n, N3);
	n->cut[N1][N3] = n->cut[N3][N1] = true;
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	n->cut[N1][N3] = false;
	net_run_ms(n, 10);
	assert_int_not_equal(lease_stamp(n, N3), NO_LEASE);
	assert_true(net_status(n, N3).log_last < n->committed);
	assert_int_equal(raft_lease(net_raft(n, N3)).index, n->committed);
	net_free(n);
}

static void a_lease_requested_before_a_restart_is_ignored(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	request_lease(n, N3);
	net_restart(n, N3);
	net_run_ms(n, 100);
	assert_int_equal(lease_stamp(n, N3), NO_LEASE);
	net_free(n);
}

/* The holder N3 is cut off, so the new leader must commit nothing until its lease has ended. */
static void a_leader_transfer_waits_for_leases_to_expire(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(5);
	uint64_t asked = acquire_lease(n, N3), before = n->committed;
	net_isolate(n, N3);
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), 0);
	assert_commit_waits_for_lease(n, before, asked, /*slack_ms=*/70);
	assert_int_equal(net_leader(n), N2);
	net_free(n);
}

/* The election timeout, which normally aborts a transfer, is shorter than RAFT_PROMISE_MS here. */
static void a_leader_transfer_does_not_time_out_while_leases_expire(void **state)
{
	(void)state;
	struct net *n = net_new(3);
	n->election_ms = 100;
	net_restart_all(n);
	net_run_ms(n, 2000);
	uint64_t leader = net_leader(n), heir = leader % 3 + 1, term = net_status(n, leader).term;
	acquire_lease(n, leader);
	assert_int_equal(raft_transfer(net_raft(n, leader), heir), 0);
	net_run_ms(n, 2000);
	assert_int_equal(net_leader(n), heir);
	assert_int_equal(net_status(n, heir).term, term + 1);
	net_free(n);
}

enum promiser { N2_KEEPS_RUNNING, N2_RESTARTS };

/* Members 1 and 2 make the promise for a lease, and 3 does not. Then member 1 is cut off. */
static void assert_election_waits_for_lease(uint64_t candidate, enum promiser n2)
{
	struct net *n = net_new_led_by_n1(3);
	n->cut[N1][N3] = true;
	uint64_t asked = acquire_lease(n, N1), before = n->committed;
	net_isolate(n, N1);
	if (n2 == N2_RESTARTS)
		net_restart(n, N2);
	net_inject(n, (struct raft_message){.type = RAFT_TIMEOUT_NOW,
					    .from = N1,
					    .to = candidate,
					    .term = net_status(n, N1).term});
	assert_commit_waits_for_lease(n, before, asked, /*slack_ms=*/70);
	net_free(n);
}

/* N2 has promised to honour the lease of N1, which is then cut off. N3 has promised nothing. */
static void a_restarted_voter_elects_no_leader_until_the_lease_expires(void **state)
{
	(void)state;
	assert_election_waits_for_lease(/*candidate=*/3, N2_RESTARTS);
}

/* N2 has promised to honour the lease of N1, which is then cut off. */
static void a_candidate_waits_for_a_lease_that_it_promised_to_honour(void **state)
{
	(void)state;
	assert_election_waits_for_lease(/*candidate=*/2, N2_KEEPS_RUNNING);
}

/* N3, the new leader, has never heard of N2's lease. */
static void a_former_leader_honours_a_lease_that_it_granted(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	n->cut[N1][N3] = true;
	uint64_t asked = acquire_lease(n, N2), before = n->committed;
	n->cut[N1][N3] = false;
	net_isolate(n, N2);
	assert_int_equal(raft_transfer(net_raft(n, N1), N3), 0);
	assert_commit_waits_for_lease(n, before, asked, /*slack_ms=*/70);
	net_free(n);
}

/* The change waits for N2's lease, and N2's second request must not extend that wait. */
static void a_membership_change_waits_for_leases_and_blocks_renewals(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	const struct raft_members two = {.voters = {1, 2}, .voters_count = 2};
	uint64_t asked = acquire_lease(n, N2), before = n->committed;
	assert_int_equal(raft_change(net_raft(n, N1), &two), 0);
	net_run_ms(n, 100);
	request_lease(n, N2);
	assert_commit_waits_for_lease(n, before, asked, /*slack_ms=*/0);
	net_free(n);
}

/* Both entries of the change commit without time passing. A lease would have delayed them. */
static void no_lease_is_granted_in_the_middle_of_a_joint_change(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(5);
	const struct raft_members three = {.voters = {1, 2, 3}, .voters_count = 3};
	uint64_t before = n->committed;
	assert_int_equal(raft_change(net_raft(n, N1), &three), 0);
	raft_lease_ask(net_raft(n, N1), /*stamp=*/1);
	n->now_ms += 10;
	net_tick_node(n, N1);
	while (n->wire.count > 0)
		net_deliver(n, 0); /* The promises arrive before anything is stored. */
	net_run_until_idle(n);
	assert_int_equal(n->committed, before + 2);
	net_free(n);
}

/* Each stamp is a time long ago, so each lease has expired when it arrives. due_ns, the time of the
 * next request, must move by more than a second only after several of them. */
static void lease_requests_back_off_after_repeated_expired_grants(void **state)
{
	(void)state;
	struct read_lease l = {0};
	const int64_t second_ns = 1000000000, began_ns = clock_mono_ns();
	read_lease_publish(&l, (struct raft_lease){.stamp = 1});
	assert_true(l.due_ns < clock_mono_ns() + second_ns);
	for (uint64_t expired = 2; expired < 10; expired++)
		read_lease_publish(&l, (struct raft_lease){.stamp = expired});
	assert_true(l.due_ns > began_ns + second_ns);
}

/* burst_read returns the burst's start time once it has BURST_READS reads, and 0 before that. */
static void a_read_burst_survives_slow_replies_but_not_an_idle_gap(void **state)
{
	(void)state;
	struct burst b = {0};
	int64_t now_ns = 1;
	for (unsigned i = 1; i < BURST_READS; i++) {
		assert_int_equal(burst_read(&b, now_ns, now_ns), 0);
		burst_note(&b, now_ns, now_ns + 9 * BURST_GAP_NS);
		now_ns += 10 * BURST_GAP_NS;
	}
	assert_true(burst_read(&b, now_ns, now_ns) > 0);
	/* The next burst wants a new lease immediately, unless the last one was short. */
	const int64_t later_ns = clock_boot_ns();
	now_ns += BURST_GAP_NS + 1;
	assert_true(burst_read(&b, now_ns, now_ns) >= later_ns);
	now_ns += BURST_GAP_NS + 1;
	assert_int_equal(burst_read(&b, now_ns, now_ns), 0);
}

/* Lets N2 renew its lease at this time, and returns true if it has sent a request. */
static bool requests_lease_at_ms(struct read_lease *l, struct net *n, int64_t ms)
{
	read_lease_renew(l, net_raft(n, N2), ms * 1000000, ms * 1000000);
	net_run_until_idle(n);
	return l->asked_ns == ms * 1000000;
}

/* read_lease_serves notes a read, with the start of its burst, or 0 for none. A lone read asks for
 * no lease, a burst for one, and the same burst not again immediately. After 1,000 remote writes,
 * even a burst must wait. */
static void a_lease_is_requested_for_read_bursts_unless_writes_are_frequent(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	struct read_lease l = {0};
	uint64_t index;
	read_lease_serves(&l, /*burst_ns=*/0, &index);
	assert_false(requests_lease_at_ms(&l, n, 1));
	read_lease_serves(&l, /*burst_ns=*/1, &index);
	assert_true(requests_lease_at_ms(&l, n, 2));
	read_lease_serves(&l, /*burst_ns=*/1, &index);
	assert_false(requests_lease_at_ms(&l, n, 3));
	read_lease_serves(&l, /*burst_ns=*/3000000,
			  &index); /* A new burst does not wait for the renewal. */
	assert_true(requests_lease_at_ms(&l, n, 4));
	assert_false(requests_lease_at_ms(&l, n, 100));
	assert_int_equal(l.due_ns, 0);

	for (int i = 0; i < 1000; i++)
		read_lease_note_remote_write(&l, /*now_ns=*/100000000);
	read_lease_serves(&l, /*burst_ns=*/1, &index);
	assert_false(requests_lease_at_ms(&l, n, 1000));
	assert_false(requests_lease_at_ms(&l, n, 1200));
	read_lease_serves(&l, /*burst_ns=*/1, &index);
	assert_true(requests_lease_at_ms(&l, n, 1201));
	net_free(n);
}

/* N1 is only cut off, and still reads under its lease. The new leader must not commit before that
 * has ended. */
static void false_reports_of_the_leaders_exit_do_not_cut_its_lease_short(void **state)
{
	(void)state;
	for (uint32_t count = 3; count <= 5; count++) {
		struct net *n = net_new_led_by_n1(count);
		uint64_t asked = acquire_lease(n, N1), before = n->committed;
		net_isolate(n, N1);
		for (uint64_t id = N2; id <= count; id++)
			raft_leader_gone(net_raft(n, id));
		assert_commit_waits_for_lease(n, before, asked, /*slack_ms=*/70);
		net_free(n);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(writes_commit_while_every_member_holds_a_lease),
		cmocka_unit_test(an_unreachable_lease_holder_delays_only_the_first_write),
		cmocka_unit_test(a_lease_needs_a_majority_of_replies_after_its_request),
		cmocka_unit_test(a_heartbeat_reply_without_a_promise_grants_no_lease),
		cmocka_unit_test(a_lagging_member_gets_no_lease_that_would_delay_writes),
		cmocka_unit_test(a_lease_index_includes_commits_that_the_holder_missed),
		cmocka_unit_test(a_lease_requested_before_a_restart_is_ignored),
		cmocka_unit_test(a_leader_transfer_waits_for_leases_to_expire),
		cmocka_unit_test(a_leader_transfer_does_not_time_out_while_leases_expire),
		cmocka_unit_test(a_restarted_voter_elects_no_leader_until_the_lease_expires),
		cmocka_unit_test(a_candidate_waits_for_a_lease_that_it_promised_to_honour),
		cmocka_unit_test(a_former_leader_honours_a_lease_that_it_granted),
		cmocka_unit_test(a_membership_change_waits_for_leases_and_blocks_renewals),
		cmocka_unit_test(no_lease_is_granted_in_the_middle_of_a_joint_change),
		cmocka_unit_test(a_read_burst_survives_slow_replies_but_not_an_idle_gap),
		cmocka_unit_test(a_lease_is_requested_for_read_bursts_unless_writes_are_frequent),
		cmocka_unit_test(lease_requests_back_off_after_repeated_expired_grants),
		cmocka_unit_test(false_reports_of_the_leaders_exit_do_not_cut_its_lease_short),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
