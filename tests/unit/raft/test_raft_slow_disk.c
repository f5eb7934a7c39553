/* Tests the rules of raft/core/DESIGN.md. Member 1 leads, and a disk stores nothing until the
 * test says so.
 *
 * A member may apply an entry that a majority has synced, before its own disk has it. raft_logged
 * is the last applied index that is durable on the member itself.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - Sent messages wait in n->wire, and net_deliver(n, 0) delivers the oldest.
 * - A member's writes become durable at net_sync_disk.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - n->cut[A][B] drops the messages from A to B.
 * - net_inject hands a member a message that the test has made up.
 * - The configuration "12,learners=3" has the voters N1 and N2, and the learner N3.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net_members.h"

#include <errno.h>

static void deliver_all(struct net *n)
{
	while (n->wire.count > 0)
		net_deliver(n, 0);
}

static uint64_t propose_and_deliver(struct net *n)
{
	assert_int_equal(net_propose(n, N1, "x"), 0);
	deliver_all(n);
	return net_status(n, N1).log_last;
}

static void sync_and_deliver(struct net *n, uint64_t id)
{
	net_sync_disk(n, id);
	deliver_all(n);
}

/* The slow member is first the leader, and then N2. `3 - slow` is the other of the two. */
static void a_member_applies_a_committed_entry_before_its_own_sync(void **state)
{
	(void)state;
	for (uint64_t slow = 1; slow <= 2; slow++) {
		struct net *n = net_new_led_by_n1(3);
		uint64_t index = propose_and_deliver(n);
		sync_and_deliver(n, N3);
		assert_int_equal(net_node(n, slow)->applied, index - 1);
		sync_and_deliver(n, 3 - slow);
		assert_int_equal(net_node(n, slow)->applied, index);
		assert_int_equal(raft_logged(net_raft(n, slow)), index - 1);
		sync_and_deliver(n, slow);
		assert_int_equal(raft_logged(net_raft(n, slow)), index);
		net_free(n);
	}
}

static void raft_apply_waits_delays_apply_until_the_local_sync(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	raft_apply_waits(net_raft(n, N2), RAFT_WAIT_FOR_LOCAL_SYNC);
	uint64_t index = propose_and_deliver(n);
	sync_and_deliver(n, N1);
	sync_and_deliver(n, N3);
	assert_int_equal(net_status(n, N2).commit, index);
	assert_int_equal(net_node(n, N2)->applied, index - 1);
	sync_and_deliver(n, N2);
	assert_int_equal(net_node(n, N2)->applied, index);
	net_free(n);
}

/* N3's acknowledgement commits the entry. N2's late one must cause no further message. */
static void a_commit_costs_a_slow_follower_one_message(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	propose_and_deliver(n);
	sync_and_deliver(n, N1);
	net_sync_disk(n, N3);
	net_deliver(n, 0);
	assert_int_equal(n->wire.count, 2); /* One for each follower. */
	deliver_all(n);
	net_sync_disk(n, N2);
	assert_int_equal(n->wire.count, 1); /* The acknowledgement of the entry. */
	net_deliver(n, 0);
	assert_int_equal(n->wire.count, 0);
	net_free(n);
}

/* N2 has an unsynced entry of the old leader. The new leader announces a commit at that index, but
 * of its own term. */
static void a_follower_with_another_entry_at_that_index_commits_nothing(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	const uint64_t term = net_status(n, N1).term, index = net_status(n, N1).log_last + 1;
	const struct raft_entry lost = {.term = term, .index = index};
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N1,
					    .to = N2,
					    .term = term,
					    .log_index = index - 1,
					    .log_term = term,
					    .entries = &lost,
					    .entries_count = 1});
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N3,
					    .to = N2,
					    .term = term + 1,
					    .log_index = index,
					    .log_term = term + 1,
					    .commit = index,
					    .no_reply = true});
	assert_int_equal(net_status(n, N2).log_last, index);
	assert_int_equal(net_node(n, N2)->applied, index - 1);
	net_free(n);
}

/* N2 has applied the entry, but loses it in the crash, and must get it again. */
static void a_member_reapplies_an_unsynced_entry_after_a_crash(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	uint64_t index = propose_and_deliver(n);
	sync_and_deliver(n, N1);
	sync_and_deliver(n, N3);
	assert_int_equal(net_node(n, N2)->applied, index);
	net_restart(n, N2);
	assert_int_equal(net_status(n, N2).log_last, index - 1);
	net_run_ms(n, 300);
	assert_int_equal(net_node(n, N2)->applied, index);
	net_free(n);
}

/* N3 is cut off while its removal commits. */
static void a_removed_member_that_lost_the_entry_still_gets_it(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	n->cut[N1][N3] = true;
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12"), 0);
	net_run_until_idle(n);
	n->cut[N1][N3] = false;
	net_run_ms(n, 500);
	assert_int_equal(net_node(n, N3)->applied, net_status(n, N1).log_last);
	net_free(n);
}

static int install_snapshot_on_n2(struct net *n, uint64_t index)
{
	int rc = raft_install(net_raft(n, N2), index, net_status(n, N1).term, &n->founders);
	net_handle_ready(n, net_node(n, N2));
	return rc;
}

static void a_snapshot_is_refused_until_all_applied_entries_are_synced(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	uint64_t index = propose_and_deliver(n);
	sync_and_deliver(n, N1);
	sync_and_deliver(n, N3);
	assert_int_equal(install_snapshot_on_n2(n, index + 5), -EBUSY);
	sync_and_deliver(n, N2);
	assert_int_equal(install_snapshot_on_n2(n, index + 5), 0);
	net_free(n);
}

/* Entry 10 is committed, but must wait until the snapshot before it is durable. */
static void nothing_is_applied_while_a_snapshot_is_installed(void **state)
{
	(void)state;
	struct net *n = net_new_led_by_n1(3);
	const uint64_t term = net_status(n, N1).term;
	const struct raft_entry next = {.term = term, .index = 10};
	assert_int_equal(install_snapshot_on_n2(n, /*index=*/9), 0);
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N1,
					    .to = N2,
					    .term = term,
					    .log_index = 9,
					    .log_term = term,
					    .commit = 10,
					    .entries = &next,
					    .entries_count = 1});
	assert_int_equal(net_status(n, N2).commit, 10);
	assert_int_equal(net_node(n, N2)->applied, 9);
	net_sync_disk(n, N2);
	assert_int_equal(net_node(n, N2)->applied, 10);
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(raft_apply_waits_delays_apply_until_the_local_sync),
		cmocka_unit_test(a_member_applies_a_committed_entry_before_its_own_sync),
		cmocka_unit_test(a_commit_costs_a_slow_follower_one_message),
		cmocka_unit_test(a_follower_with_another_entry_at_that_index_commits_nothing),
		cmocka_unit_test(a_member_reapplies_an_unsynced_entry_after_a_crash),
		cmocka_unit_test(a_removed_member_that_lost_the_entry_still_gets_it),
		cmocka_unit_test(a_snapshot_is_refused_until_all_applied_entries_are_synced),
		cmocka_unit_test(nothing_is_applied_while_a_snapshot_is_installed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
