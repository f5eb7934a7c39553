/* Tests read leases, with one test for each rule of raft/core/read_lease.c. */
#include "base/burst.h"
#include "base/clock.h"
#include "store/node/server/read_lease.h"
#include "tests/unit/fixtures/raft_net.h"

static struct net *led_by_1(uint32_t count)
{
	struct net *n = net_new_led(count);
	return n;
}

/* Makes member `id` request a lease. Returns the time of the request. */
static uint64_t ask(struct net *n, uint64_t id)
{
	raft_lease_ask(net_raft(n, id), n->now_ms);
	net_settle(n);
	return n->now_ms;
}

static uint64_t stamp(struct net *n, uint64_t id)
{
	return raft_lease(net_raft(n, id)).stamp;
}

static uint64_t acquire(struct net *n, uint64_t id)
{
	uint64_t asked = ask(n, id);
	net_run(n, 10);
	assert_int_equal(stamp(n, id), asked);
	return asked;
}

/* Asserts that nothing commits until the promise for a lease requested at `asked` has ended. An
 * entry must then commit within `slack_ms`. */
static void assert_commit_waits(struct net *n, uint64_t before, uint64_t asked, uint64_t slack_ms)
{
	net_run(n, asked + RAFT_PROMISE_MS - 10 - n->now_ms);
	assert_int_equal(n->committed, before);
	net_run(n, 10 + slack_ms);
	assert_true(n->committed > before);
}

static void leader_and_followers_get_leases_and_writes_go_on(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	for (uint64_t id = 1; id <= 3; id++)
		acquire(n, id);
	uint64_t before = n->committed;
	net_propose(n, 1, "x");
	net_settle(n);
	net_assert_agreed(n, before + 1);
	for (uint64_t id = 1; id <= 3; id++)
		assert_int_equal(raft_lease(net_raft(n, id)).index, before + 1);
	net_free(n);
}

static void a_silent_holder_delays_writes_once(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	uint64_t asked = acquire(n, 3), before = n->committed;
	net_isolate(n, 3, true);
	net_propose(n, 1, "x");
	assert_commit_waits(n, before, asked, 0);
	net_propose(n, 1, "y");
	net_settle(n);
	assert_int_equal(n->committed, before + 2);
	net_free(n);
}

static void promises_from_before_the_request_grant_nothing(void **state)
{
	(void)state;
	struct net *n = led_by_1(5);
	uint64_t first = acquire(n, 2);
	for (uint64_t id = 3; id <= 5; id++)
		net_isolate(n, id, true);
	ask(n, 1);
	ask(n, 2);
	net_run(n, 300);
	assert_int_equal(stamp(n, 1), 0);
	assert_int_equal(stamp(n, 2), first);
	net_free(n);
}

static void a_reply_without_a_promise_grants_nothing(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	uint64_t asked = ask(n, 1);
	n->now_ms += 10;
	net_tick_one(n, 1);
	struct raft_message beat = net_sent(n, 2, RAFT_HEARTBEAT);
	struct raft_message reply = {.type = RAFT_HEARTBEAT_REPLY,
				     .from = 2,
				     .to = 1,
				     .term = beat.term,
				     .round = beat.round};
	net_step(n, reply);
	assert_int_equal(stamp(n, 1), 0);
	reply.promises = true;
	net_step(n, reply);
	assert_int_equal(stamp(n, 1), asked);
	net_free(n);
}

static void a_member_that_stores_nothing_gets_no_lease(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	n->cut[1][3] = true;
	net_propose(n, 1, "x");
	ask(n, 3);
	net_run(n, 20);
	uint64_t before = n->committed;
	net_propose(n, 1, "y");
	net_settle(n);
	assert_int_equal(n->committed, before + 1);
	net_free(n);
}

static void a_grant_names_what_was_committed_without_the_member(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	ask(n, 3);
	n->cut[1][3] = n->cut[3][1] = true;
	net_propose(n, 1, "x");
	net_settle(n);
	n->cut[1][3] = false;
	net_run(n, 10);
	assert_int_not_equal(stamp(n, 3), 0);
	assert_true(net_status(n, 3).log_last < n->committed);
	assert_int_equal(raft_lease(net_raft(n, 3)).index, n->committed);
	net_free(n);
}

static void a_grant_from_before_a_restart_is_ignored(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	ask(n, 3);
	net_restart(n, 3);
	net_run(n, 100);
	assert_int_equal(stamp(n, 3), 0);
	net_free(n);
}

static void a_hand_over_waits_for_the_leases(void **state)
{
	(void)state;
	struct net *n = led_by_1(5);
	uint64_t asked = acquire(n, 3), before = n->committed;
	net_isolate(n, 3, true);
	assert_int_equal(raft_transfer(net_raft(n, 1), 2), 0);
	assert_commit_waits(n, before, asked, 70);
	assert_int_equal(net_leader(n), 2);
	net_free(n);
}

static void a_hand_over_outlasts_an_election_timeout_shorter_than_a_promise(void **state)
{
	(void)state;
	struct net *n = net_new(3, 1);
	n->election_ms = 100;
	net_restart_all(n);
	net_run(n, 2000);
	uint64_t leader = net_leader(n), heir = leader % 3 + 1, term = net_status(n, leader).term;
	acquire(n, leader);
	assert_int_equal(raft_transfer(net_raft(n, leader), heir), 0);
	net_run(n, 2000);
	assert_int_equal(net_leader(n), heir);
	assert_int_equal(net_status(n, heir).term, term + 1);
	net_free(n);
}

/* Members 1 and 2 make the promise for a lease, and 3 does not. Then member 1 is cut off. */
static void campaign_without_the_holder(uint64_t candidate, bool restart)
{
	struct net *n = led_by_1(3);
	n->cut[1][3] = true;
	uint64_t asked = acquire(n, 1), before = n->committed;
	net_isolate(n, 1, true);
	if (restart)
		net_restart(n, 2);
	net_step(n, (struct raft_message){.type = RAFT_TIMEOUT_NOW,
					  .from = 1,
					  .to = candidate,
					  .term = net_status(n, 1).term});
	assert_commit_waits(n, before, asked, 70);
	net_free(n);
}

static void a_voter_keeps_its_promise_across_a_restart(void **state)
{
	(void)state;
	campaign_without_the_holder(3, true);
}

static void a_candidate_keeps_its_own_promise(void **state)
{
	(void)state;
	campaign_without_the_holder(2, false);
}

static void the_old_leader_keeps_its_promise(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	n->cut[1][3] = true;
	uint64_t asked = acquire(n, 2), before = n->committed;
	n->cut[1][3] = false;
	net_isolate(n, 2, true);
	assert_int_equal(raft_transfer(net_raft(n, 1), 3), 0);
	assert_commit_waits(n, before, asked, 70);
	net_free(n);
}

static void a_change_of_members_waits_for_the_leases_and_none_is_renewed(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	const struct raft_members two = {.voters = {1, 2}, .voters_count = 2};
	uint64_t asked = acquire(n, 2), before = n->committed;
	assert_int_equal(raft_change(net_raft(n, 1), &two), 0);
	net_run(n, 100);
	ask(n, 2);
	assert_commit_waits(n, before, asked, 0);
	net_free(n);
}

static void no_lease_is_granted_in_the_middle_of_a_joint_change(void **state)
{
	(void)state;
	struct net *n = led_by_1(5);
	const struct raft_members three = {.voters = {1, 2, 3}, .voters_count = 3};
	uint64_t before = n->committed;
	assert_int_equal(raft_change(net_raft(n, 1), &three), 0);
	raft_lease_ask(net_raft(n, 1), 1);
	n->now_ms += 10;
	net_tick_one(n, 1);
	while (n->wire.count > 0)
		net_deliver(n, 0); /* The promises arrive before anything is stored. */
	net_settle(n);
	assert_int_equal(n->committed, before + 2);
	net_free(n);
}

static void a_member_whose_grants_come_too_late_stops_asking_for_a_while(void **state)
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

static void a_gap_ends_a_burst_and_a_wait_does_not(void **state)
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
	/* The next burst wants a lease at once, but a new one. A short burst passes nothing on. */
	const int64_t later_ns = clock_boot_ns();
	now_ns += BURST_GAP_NS + 1;
	assert_true(burst_read(&b, now_ns, now_ns) >= later_ns);
	now_ns += BURST_GAP_NS + 1;
	assert_int_equal(burst_read(&b, now_ns, now_ns), 0);
}

static bool asks_at(struct read_lease *l, struct net *n, int64_t ms)
{
	read_lease_renew(l, net_raft(n, 2), ms * 1000000, ms * 1000000);
	net_settle(n);
	return l->asked_ns == ms * 1000000;
}

static void a_member_asks_only_for_a_burst_and_not_beside_a_steady_writer(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	struct read_lease l = {0};
	uint64_t index;
	read_lease_serves(&l, 0, &index);
	assert_false(asks_at(&l, n, 1));
	read_lease_serves(&l, 1, &index);
	assert_true(asks_at(&l, n, 2));
	read_lease_serves(&l, 1, &index);
	assert_false(asks_at(&l, n, 3));
	read_lease_serves(&l, 3000000, &index); /* A new burst does not wait for the renewal. */
	assert_true(asks_at(&l, n, 4));
	assert_false(asks_at(&l, n, 100));
	assert_int_equal(l.due_ns, 0);

	for (int i = 0; i < 1000; i++)
		read_lease_note_remote_write(&l, 100000000);
	read_lease_serves(&l, 1, &index);
	assert_false(asks_at(&l, n, 1000));
	assert_false(asks_at(&l, n, 1200));
	read_lease_serves(&l, 1, &index);
	assert_true(asks_at(&l, n, 1201));
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(leader_and_followers_get_leases_and_writes_go_on),
		cmocka_unit_test(a_silent_holder_delays_writes_once),
		cmocka_unit_test(promises_from_before_the_request_grant_nothing),
		cmocka_unit_test(a_reply_without_a_promise_grants_nothing),
		cmocka_unit_test(a_member_that_stores_nothing_gets_no_lease),
		cmocka_unit_test(a_grant_names_what_was_committed_without_the_member),
		cmocka_unit_test(a_grant_from_before_a_restart_is_ignored),
		cmocka_unit_test(a_hand_over_waits_for_the_leases),
		cmocka_unit_test(a_hand_over_outlasts_an_election_timeout_shorter_than_a_promise),
		cmocka_unit_test(a_voter_keeps_its_promise_across_a_restart),
		cmocka_unit_test(a_candidate_keeps_its_own_promise),
		cmocka_unit_test(the_old_leader_keeps_its_promise),
		cmocka_unit_test(a_change_of_members_waits_for_the_leases_and_none_is_renewed),
		cmocka_unit_test(no_lease_is_granted_in_the_middle_of_a_joint_change),
		cmocka_unit_test(a_gap_ends_a_burst_and_a_wait_does_not),
		cmocka_unit_test(a_member_asks_only_for_a_burst_and_not_beside_a_steady_writer),
		cmocka_unit_test(a_member_whose_grants_come_too_late_stops_asking_for_a_while),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
