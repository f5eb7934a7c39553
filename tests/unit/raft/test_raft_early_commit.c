/* Tests the rules of docs/design/early-commit.md. Member 1 leads, and member 2 has forwarded the
 * write. */
#include "tests/unit/fixtures/raft_net_members.h"

static struct net *led_by_1(uint32_t count)
{
	struct net *n = net_new(count, 1);
	n->abandon_ms = 1000;
	net_crash(n, 1);
	net_start(n, 1);
	net_elect(n, 1);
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
static uint64_t forward(struct net *n)
{
	net_propose(n, 1, "x");
	raft_forwarded(net_raft(n, 1), 2);
	deliver_all(n);
	return net_status(n, 1).log_last;
}

static uint64_t forward_and_announce(struct net *n)
{
	uint64_t index = forward(n);
	net_store(n, 1);
	deliver_all(n);
	return index;
}

/* Lets member 2 store the write, and loses its acknowledgement. */
static void store_unheard(struct net *n)
{
	net_store(n, 2);
	net_clear(n);
}

static void lease(struct net *n, uint64_t id)
{
	uint64_t asked = n->now_ms;
	raft_lease_ask(net_raft(n, id), asked);
	net_run(n, 30);
	assert_int_equal(raft_lease(net_raft(n, id)).stamp, asked);
}

static void a_follower_commits_after_both_syncs_in_either_order(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	uint64_t index = forward_and_announce(n);
	assert_int_equal(commit_of(n, 2), index - 1);
	store_unheard(n);
	assert_int_equal(commit_of(n, 2), index);
	assert_int_equal(commit_of(n, 1), index - 1);

	index = forward(n);
	store_unheard(n);
	assert_int_equal(commit_of(n, 2), index - 1);
	net_store(n, 1);
	deliver_all(n);
	assert_int_equal(commit_of(n, 2), index);
	net_free(n);
}

static void the_leader_announces_only_what_it_has_synced(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	uint64_t first = forward(n);
	forward(n);
	store_unheard(n);
	net_store_one(n, net_at(n, 1));
	net_pump(n, net_at(n, 1));
	deliver_all(n);
	assert_int_equal(commit_of(n, 2), first);
	net_free(n);
}

static void assert_no_early_commit(struct net *n)
{
	uint64_t index = forward_and_announce(n);
	store_unheard(n);
	assert_true(commit_of(n, 2) < index);
	net_free(n);
}

static void two_members_must_be_a_majority(void **state)
{
	(void)state;
	assert_no_early_commit(led_by_1(4));
	struct net *n = led_by_1(3);
	net_changed(n, "13+2");
	assert_no_early_commit(n);
}

static void nothing_is_announced_during_a_change_of_members(void **state)
{
	(void)state;
	struct net *n = led_by_1(4);
	assert_int_equal(net_change(n, 1, "123"), 0);
	forward(n);
	net_store(n, 1);
	assert_int_equal(net_sent(n, 2, RAFT_HEARTBEAT).log_index, 0);
	net_free(n);
}

static void only_the_lease_of_the_writer_allows_it(void **state)
{
	(void)state;
	for (uint64_t holder = 1; holder <= 3; holder++) {
		struct net *n = led_by_1(3);
		lease(n, holder);
		uint64_t index = forward_and_announce(n);
		store_unheard(n);
		assert_int_equal(commit_of(n, 2), holder == 2 ? index : index - 1);
		assert_true(raft_lease(net_raft(n, holder)).index >= commit_of(n, 2));
		net_free(n);
	}
}

static void a_new_lease_covers_what_was_announced(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	raft_lease_ask(net_raft(n, 3), n->now_ms);
	net_settle(n);
	uint64_t index = forward_and_announce(n);
	store_unheard(n);
	n->now_ms += 10;
	net_tick_one(n, 1);
	deliver_all(n);
	assert_int_not_equal(raft_lease(net_raft(n, 3)).stamp, 0);
	assert_int_equal(raft_lease(net_raft(n, 3)).index, index);
	net_free(n);
}

static void a_read_anywhere_waits_for_a_write_that_was_answered(void **state)
{
	(void)state;
	for (uint64_t reader = 1; reader <= 3; reader++) {
		struct net *n = led_by_1(3);
		uint64_t index = forward_and_announce(n);
		store_unheard(n);
		net_crash(n, 2);
		net_at(n, 2)->applied = index - 1;
		net_start(n, 2);
		/* Member 2 has forgotten its commit index. It learns only who leads. */
		net_step(n, (struct raft_message){.type = RAFT_HEARTBEAT,
						  .from = 1,
						  .to = 2,
						  .term = net_status(n, 1).term});
		assert_true(commit_of(n, 2) < index);
		net_read(n, reader);
		deliver_all(n);
		assert_int_equal(net_at(n, reader)->read_id, 0);
		net_store(n, 3);
		deliver_all(n);
		assert_int_equal(net_at(n, reader)->read_index, index);
		net_free(n);
	}
}

/* The leader waits for the disk of member 3, which still answers heartbeats. */
static void a_read_waits_for_the_write_of_a_member_that_is_being_removed(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	uint64_t index = forward_and_announce(n);
	store_unheard(n);
	net_crash(n, 2);
	assert_int_equal(net_change(n, 1, "13"), 0);
	net_store(n, 1);
	for (uint64_t end_ms = n->now_ms + 3000; n->now_ms < end_ms; n->now_ms += 10) {
		net_tick_one(n, 1);
		deliver_all(n);
	}
	net_read(n, 1);
	deliver_all(n);
	assert_int_equal(net_at(n, 1)->read_id, 0);
	net_store(n, 3);
	deliver_all(n);
	assert_int_equal(net_at(n, 1)->read_index, index);
	net_free(n);
}

static void reads_go_on_while_the_disks_of_both_followers_hang(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	uint64_t index = forward_and_announce(n);
	for (uint64_t reader = 1; reader <= 3; reader++) {
		net_read(n, reader);
		deliver_all(n);
		assert_int_equal(net_at(n, reader)->read_index, index - 1);
	}
	net_free(n);
}

/* Release 0.3.0 sends such requests. The member may have run a later release a moment ago. */
static void a_request_without_a_durable_index_waits(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	forward_and_announce(n);
	net_step(n, (struct raft_message){.type = RAFT_READ_INDEX,
					  .from = 2,
					  .to = 1,
					  .term = net_status(n, 1).term,
					  .round = 1});
	assert_int_equal(net_sent(n, 2, RAFT_READ_INDEX_REPLY).type, 0);
	net_free(n);
}

static void an_announcement_ends_with_its_term(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	const struct raft_status s = net_status(n, 2);
	net_step(n, (struct raft_message){.type = RAFT_HEARTBEAT,
					  .from = 1,
					  .to = 2,
					  .term = s.term,
					  .log_index = s.log_last + 1});
	const struct raft_entry noop = {.term = s.term + 1, .index = s.log_last + 1};
	net_step(n, (struct raft_message){.type = RAFT_APPEND,
					  .from = 3,
					  .to = 2,
					  .term = noop.term,
					  .log_index = s.log_last,
					  .log_term = s.term,
					  .entries = &noop,
					  .entries_count = 1});
	net_store(n, 2);
	assert_int_equal(commit_of(n, 2), s.log_last);
	net_free(n);
}

static void an_announcement_commits_no_entry_of_an_earlier_leader(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	net_propose(n, 1, "only member 2 stores this");
	deliver_all(n);
	store_unheard(n);
	const struct raft_status s = net_status(n, 2);
	net_step(n, (struct raft_message){.type = RAFT_HEARTBEAT,
					  .from = 3,
					  .to = 2,
					  .term = s.term + 1,
					  .log_index = s.log_last + 1});
	assert_int_equal(commit_of(n, 2), s.log_last - 1);
	net_free(n);
}

static void a_leader_that_returns_keeps_what_it_has_announced(void **state)
{
	(void)state;
	struct net *n = led_by_1(3);
	uint64_t term = net_status(n, 1).term;
	net_crash(n, 3);
	uint64_t index = forward_and_announce(n);
	store_unheard(n);
	net_crash(n, 2);
	net_propose(n, 1, "abandoned");
	net_run(n, 3000);
	net_start(n, 3);
	net_run(n, 3000);
	assert_int_equal(net_leader(n), 1);
	assert_int_equal(raft_term_at(net_raft(n, 1), index), term);
	assert_true(raft_term_at(net_raft(n, 1), index + 1) > term);
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_follower_commits_after_both_syncs_in_either_order),
		cmocka_unit_test(the_leader_announces_only_what_it_has_synced),
		cmocka_unit_test(two_members_must_be_a_majority),
		cmocka_unit_test(nothing_is_announced_during_a_change_of_members),
		cmocka_unit_test(only_the_lease_of_the_writer_allows_it),
		cmocka_unit_test(a_new_lease_covers_what_was_announced),
		cmocka_unit_test(a_read_anywhere_waits_for_a_write_that_was_answered),
		cmocka_unit_test(a_read_waits_for_the_write_of_a_member_that_is_being_removed),
		cmocka_unit_test(reads_go_on_while_the_disks_of_both_followers_hang),
		cmocka_unit_test(a_request_without_a_durable_index_waits),
		cmocka_unit_test(an_announcement_ends_with_its_term),
		cmocka_unit_test(an_announcement_commits_no_entry_of_an_earlier_leader),
		cmocka_unit_test(a_leader_that_returns_keeps_what_it_has_announced),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
