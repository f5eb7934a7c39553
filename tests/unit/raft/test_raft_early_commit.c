/* Tests the rules of raft/core/DESIGN.md. Member 1 leads, and member 2 has forwarded the
 * write.
 *
 * Among three voters, the leader and that follower are a majority. So the leader announces what it
 * has synced, and the follower commits as soon as it has synced too, before the leader knows.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - Sent messages wait in n->wire, and net_deliver(n, 0) delivers the oldest.
 * - A member's writes become durable at net_sync_disk.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - net_inject hands a member a message that the test has made up.
 * - The configuration "12,learners=3" has the voters N1 and N2, and the learner N3.
 * - A node's read_id is that of its last confirmed read, which may be served once read_index is
 *   applied.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net_members.h"

/* N1 restarts to take up abandon_ms, after which a leader without a quorum drops uncommitted
 * commands. */
static struct net *new_led_by_n1(uint32_t count)
{
	struct net *n = net_new(count);
	n->abandon_ms = 1000;
	net_crash(n, N1);
	net_start(n, N1);
	net_elect(n, N1);
	return n;
}

static void deliver_all(struct net *n)
{
	while (n->wire.count > 0)
		net_deliver(n, 0);
}

static uint64_t commit_of(struct net *n, uint64_t id)
{
	return net_status(n, id).commit;
}

/* Proposes a command of member 2, which no disk has stored yet. Returns its index. */
static uint64_t forward_from_n2(struct net *n)
{
	net_propose(n, N1, "x");
	raft_forwarded(net_raft(n, N1), N2);
	deliver_all(n);
	return net_status(n, N1).log_last;
}

static uint64_t forward_from_n2_and_sync_leader(struct net *n)
{
	uint64_t index = forward_from_n2(n);
	net_sync_disk(n, N1);
	deliver_all(n);
	return index;
}

/* Lets member 2 store the write, and loses its acknowledgement. */
static void sync_n2_and_lose_its_ack(struct net *n)
{
	net_sync_disk(n, N2);
	net_drop_messages(n);
}

static void acquire_lease(struct net *n, uint64_t id)
{
	uint64_t asked = n->now_ms;
	raft_lease_ask(net_raft(n, id), asked);
	net_run_ms(n, 30);
	assert_int_equal(raft_lease(net_raft(n, id)).stamp, asked);
}

/* The leader syncs first for one write, and N2 first for the next. The leader never gets N2's
 * acknowledgement. */
static void a_follower_commits_early_once_it_and_the_leader_have_synced(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	uint64_t index = forward_from_n2_and_sync_leader(n);
	assert_int_equal(commit_of(n, N2), index - 1);
	sync_n2_and_lose_its_ack(n);
	assert_int_equal(commit_of(n, N2), index);
	assert_int_equal(commit_of(n, N1), index - 1);

	index = forward_from_n2(n);
	sync_n2_and_lose_its_ack(n);
	assert_int_equal(commit_of(n, N2), index - 1);
	net_sync_disk(n, N1);
	deliver_all(n);
	assert_int_equal(commit_of(n, N2), index);
	net_free(n);
}

/* N2 has synced two entries, and the leader only the first. */
static void early_commit_covers_only_entries_that_the_leader_has_synced(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	uint64_t first = forward_from_n2(n);
	forward_from_n2(n);
	sync_n2_and_lose_its_ack(n);
	net_sync_one_save(n, net_node(n, N1));
	net_handle_ready(n, net_node(n, N1));
	deliver_all(n);
	assert_int_equal(commit_of(n, N2), first);
	net_free(n);
}

static void assert_no_early_commit(struct net *n)
{
	uint64_t index = forward_from_n2_and_sync_leader(n);
	sync_n2_and_lose_its_ack(n);
	assert_true(commit_of(n, N2) < index);
	net_free(n);
}

/* They are no majority of four voters, nor if the writer N2 is a learner. */
static void early_commit_needs_leader_and_writer_to_be_a_majority(void **state)
{
	(void)state;
	assert_no_early_commit(new_led_by_n1(4));
	struct net *n = new_led_by_n1(3);
	net_commit_config(n, /*voter_ids=*/"13,learners=2");
	assert_no_early_commit(n);
}

/* The leader would announce its synced index in the heartbeat's log_index. */
static void early_commit_is_off_during_a_membership_change(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(4);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123"), 0);
	forward_from_n2(n);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT).log_index, 0);
	net_free(n);
}

/* N2 has forwarded the write, so only its own lease is harmless. */
static void early_commit_is_off_if_another_member_holds_a_read_lease(void **state)
{
	(void)state;
	for (uint64_t holder = 1; holder <= 3; holder++) {
		struct net *n = new_led_by_n1(3);
		acquire_lease(n, holder);
		uint64_t index = forward_from_n2_and_sync_leader(n);
		sync_n2_and_lose_its_ack(n);
		assert_int_equal(commit_of(n, N2), holder == 2 ? index : index - 1);
		assert_true(raft_lease(net_raft(n, holder)).index >= commit_of(n, N2));
		net_free(n);
	}
}

/* N3 asks before the write, and gets the lease after N2 has committed it. Reads under that lease
 * must wait for its index. */
static void a_new_read_lease_covers_an_early_committed_write(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	raft_lease_ask(net_raft(n, N3), n->now_ms);
	net_run_until_idle(n);
	uint64_t index = forward_from_n2_and_sync_leader(n);
	sync_n2_and_lose_its_ack(n);
	n->now_ms += 10;
	net_tick_node(n, N1);
	deliver_all(n);
	assert_int_not_equal(raft_lease(net_raft(n, N3)).stamp, 0);
	assert_int_equal(raft_lease(net_raft(n, N3)).index, index);
	net_free(n);
}

/* N2 may have acknowledged the write to its client. So no read is confirmed until N3's disk lets
 * the leader commit it too. */
static void a_read_on_any_member_waits_for_an_early_committed_write(void **state)
{
	(void)state;
	for (uint64_t reader = 1; reader <= 3; reader++) {
		struct net *n = new_led_by_n1(3);
		uint64_t index = forward_from_n2_and_sync_leader(n);
		sync_n2_and_lose_its_ack(n);
		net_crash(n, N2);
		net_node(n, N2)->applied = index - 1;
		net_start(n, N2);
		/* Member 2 has forgotten its commit index. It learns only who leads. */
		net_inject(n, (struct raft_message){.type = RAFT_HEARTBEAT,
						    .from = N1,
						    .to = N2,
						    .term = net_status(n, N1).term});
		assert_true(commit_of(n, N2) < index);
		net_request_read(n, reader);
		deliver_all(n);
		assert_int_equal(net_node(n, reader)->read_id, NO_READ_CONFIRMED);
		net_sync_disk(n, N3);
		deliver_all(n);
		assert_int_equal(net_node(n, reader)->read_index, index);
		net_free(n);
	}
}

/* The leader waits for the disk of member 3, which still answers heartbeats. */
static void a_read_waits_for_the_write_of_a_member_that_is_being_removed(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	uint64_t index = forward_from_n2_and_sync_leader(n);
	sync_n2_and_lose_its_ack(n);
	net_crash(n, N2);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"13"), 0);
	net_sync_disk(n, N1);
	for (uint64_t end_ms = n->now_ms + 3000; n->now_ms < end_ms; n->now_ms += 10) {
		net_tick_node(n, N1);
		deliver_all(n);
	}
	net_request_read(n, N1);
	deliver_all(n);
	assert_int_equal(net_node(n, N1)->read_id, NO_READ_CONFIRMED);
	net_sync_disk(n, N3);
	deliver_all(n);
	assert_int_equal(net_node(n, N1)->read_index, index);
	net_free(n);
}

/* No follower has synced the write, so nobody can have committed it, and reads need not wait for
 * it. */
static void reads_complete_while_the_disks_of_both_followers_hang(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	uint64_t index = forward_from_n2_and_sync_leader(n);
	for (uint64_t reader = 1; reader <= 3; reader++) {
		net_request_read(n, reader);
		deliver_all(n);
		assert_int_equal(net_node(n, reader)->read_index, index - 1);
	}
	net_free(n);
}

/* Release 0.3.0 sends such requests. The member may have run a later release a moment ago. */
static void a_read_request_without_a_durable_index_waits_for_the_commit(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	forward_from_n2_and_sync_leader(n);
	net_inject(n, (struct raft_message){.type = RAFT_READ_INDEX,
					    .from = N2,
					    .to = N1,
					    .term = net_status(n, N1).term,
					    .round = 1});
	assert_int_equal(net_last_sent_to(n, N2, RAFT_READ_INDEX_REPLY).type, NOT_SENT);
	net_free(n);
}

/* N1 announces that it has synced the next index. A new leader then puts another entry there. */
static void early_commit_ignores_a_synced_index_from_an_earlier_term(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	const struct raft_status s = net_status(n, N2);
	net_inject(n, (struct raft_message){.type = RAFT_HEARTBEAT,
					    .from = N1,
					    .to = N2,
					    .term = s.term,
					    .log_index = s.log_last + 1});
	const struct raft_entry noop = {.term = s.term + 1, .index = s.log_last + 1};
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N3,
					    .to = N2,
					    .term = noop.term,
					    .log_index = s.log_last,
					    .log_term = s.term,
					    .entries = &noop,
					    .entries_count = 1});
	net_sync_disk(n, N2);
	assert_int_equal(commit_of(n, N2), s.log_last);
	net_free(n);
}

/* The new leader N3 announces a synced index, but N2's last entry came from N1. */
static void early_commit_does_not_commit_an_earlier_leaders_entry(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	net_propose(n, N1, "only member 2 stores this");
	deliver_all(n);
	sync_n2_and_lose_its_ack(n);
	const struct raft_status s = net_status(n, N2);
	net_inject(n, (struct raft_message){.type = RAFT_HEARTBEAT,
					    .from = N3,
					    .to = N2,
					    .term = s.term + 1,
					    .log_index = s.log_last + 1});
	assert_int_equal(commit_of(n, N2), s.log_last - 1);
	net_free(n);
}

/* Without a quorum, N1 drops the later entry as abandoned, but not the one that N2 has
 * committed. */
static void a_reelected_leader_keeps_entries_that_may_be_committed_early(void **state)
{
	(void)state;
	struct net *n = new_led_by_n1(3);
	uint64_t term = net_status(n, N1).term;
	net_crash(n, N3);
	uint64_t index = forward_from_n2_and_sync_leader(n);
	sync_n2_and_lose_its_ack(n);
	net_crash(n, N2);
	net_propose(n, N1, "abandoned");
	net_run_ms(n, 3000);
	net_start(n, N3);
	net_run_ms(n, 3000);
	assert_int_equal(net_leader(n), N1);
	assert_int_equal(raft_term_at(net_raft(n, N1), index), term);
	assert_true(raft_term_at(net_raft(n, N1), index + 1) > term);
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_follower_commits_early_once_it_and_the_leader_have_synced),
		cmocka_unit_test(early_commit_covers_only_entries_that_the_leader_has_synced),
		cmocka_unit_test(early_commit_needs_leader_and_writer_to_be_a_majority),
		cmocka_unit_test(early_commit_is_off_during_a_membership_change),
		cmocka_unit_test(early_commit_is_off_if_another_member_holds_a_read_lease),
		cmocka_unit_test(a_new_read_lease_covers_an_early_committed_write),
		cmocka_unit_test(a_read_on_any_member_waits_for_an_early_committed_write),
		cmocka_unit_test(a_read_waits_for_the_write_of_a_member_that_is_being_removed),
		cmocka_unit_test(reads_complete_while_the_disks_of_both_followers_hang),
		cmocka_unit_test(a_read_request_without_a_durable_index_waits_for_the_commit),
		cmocka_unit_test(early_commit_ignores_a_synced_index_from_an_earlier_term),
		cmocka_unit_test(early_commit_does_not_commit_an_earlier_leaders_entry),
		cmocka_unit_test(a_reelected_leader_keeps_entries_that_may_be_committed_early),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
