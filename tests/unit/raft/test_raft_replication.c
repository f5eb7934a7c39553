/* Tests replication: sections 3.5 and 3.6 of the Raft dissertation, and pipelining and durability
 * (10.2).
 *
 * In an append, log_index and log_term describe the entry before the new ones. In its reply,
 * log_index is the last entry acknowledged.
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
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net.h"

#include <errno.h>

static void a_proposal_is_applied_on_every_member(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	uint64_t last = net_status(n, N1).log_last;
	assert_int_equal(net_propose(n, N1, "hello"), 0);
	net_run_until_idle(n);
	assert_all_logs_agree(n, last + 1);
	assert_memory_equal(net_node(n, N3)->log[last + 1].data, "hello", 5);
	net_free(n);
}

static void only_a_leader_takes_proposals(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	assert_int_equal(net_propose(n, N1, "x"), -EAGAIN);
	net_elect(n, N1);
	assert_int_equal(net_propose(n, N2, "x"), -EAGAIN);
	net_free(n);
}

/* One Ready has both the save of the two entries, and an append of them for each follower. */
static void a_leader_sends_and_saves_proposals_in_parallel(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	struct raft *r = net_raft(n, N1);
	assert_int_equal(raft_propose(r, "a", 1), 0);
	assert_int_equal(raft_propose(r, "b", 1), 0);
	const struct raft_ready *ready = raft_ready(r);
	assert_int_equal(ready->entries_count, 2);
	assert_int_not_equal(ready->save, 0);
	assert_int_equal(ready->send_count, 2);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(ready->send[i].type, RAFT_APPEND);
		assert_int_equal(ready->send[i].entries_count, 2);
	}
	assert_false(raft_has_ready(r));
	net_free(n);
}

static void a_new_leader_appends_a_no_op(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"1", /*term=*/1);
	uint64_t term = net_elect_n1_by_hand(n);
	struct raft_message m = net_last_sent_to(n, N2, RAFT_APPEND);
	assert_int_equal(m.entries_count, 1);
	assert_int_equal(m.entries[0].type, RAFT_ENTRY_NOOP);
	assert_int_equal(m.entries[0].term, term);
	net_free(n);
}

/* Of five members, the leader needs two others. N2's second acknowledgement does not count. */
static void an_entry_is_committed_once_a_majority_has_it_on_disk(void **unused)
{
	(void)unused;
	struct net *n = net_new(5);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	assert_int_equal(net_status(n, N1).commit, 0);
	net_ack_append(n, N2, term, /*index=*/1);
	assert_int_equal(net_status(n, N1).commit, 0);
	net_ack_append(n, N3, term, /*index=*/1);
	assert_int_equal(net_status(n, N1).commit, 1);
	net_free(n);
}

static void a_leader_counts_itself_only_up_to_what_it_has_stored(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	assert_int_equal(net_propose(n, N1, "x"), 0);
	/* The leader sends the entry while its own sync is still running. */
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND).type, RAFT_APPEND);
	net_ack_append(n, N2, term, /*index=*/2);
	assert_int_equal(net_status(n, N1).commit, 1);
	net_sync_disk(n, N1);
	assert_int_equal(net_status(n, N1).commit, 2);
	net_free(n);
}

/* Figure 3.7 of the dissertation (figure 8 of the paper). Entry 2 is of an older term, so it
 * commits only with the leader's own entry 3. */
static void a_leader_commits_only_entries_of_its_own_term_by_counting(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"12", /*term=*/3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/2);
	assert_int_equal(net_status(n, N1).commit, 0);
	net_ack_append(n, N2, term, /*index=*/3);
	assert_int_equal(net_status(n, N1).commit, 3);
	net_free(n);
}

static void an_append_is_acknowledged_only_once_it_is_stored(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	const struct raft_entry e = {
		.term = 1, .index = 1, .type = RAFT_ENTRY_COMMAND, .size = 1, .data = "x"};
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N2,
					    .to = N1,
					    .term = 1,
					    .entries = &e,
					    .entries_count = 1});
	assert_int_equal(n->wire.count, 0);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 1);
	net_free(n);
}

static void a_heartbeat_is_acknowledged_without_waiting_for_the_disk(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_inject(n, (struct raft_message){
			      .type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1, .round = 7});
	assert_non_null(net_node(n, N1)->saves);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT_REPLY).round, 7);
	net_free(n);
}

static void an_entry_is_applied_only_once_it_is_stored_here(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	const struct raft_entry e = {
		.term = 1, .index = 1, .type = RAFT_ENTRY_COMMAND, .size = 1, .data = "x"};
	struct raft_message m = {.type = RAFT_APPEND,
				 .from = N2,
				 .to = N1,
				 .term = 1,
				 .commit = 1,
				 .entries = &e,
				 .entries_count = 1};
	net_inject(n, m);
	assert_int_equal(net_status(n, N1).commit, 1);
	assert_int_equal(net_node(n, N1)->applied, 0);
	net_sync_disk(n, N1);
	assert_int_equal(net_node(n, N1)->applied, 1);
	net_free(n);
}

/* The hint names the last entry at which the logs could match. */
static void a_mismatched_append_is_rejected_with_a_hint(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"11133", /*term=*/3);
	/* The follower's log is too short, which would leave a gap. */
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N2,
					    .to = N1,
					    .term = 4,
					    .log_index = 9,
					    .log_term = 4});
	struct raft_message m = net_last_sent_to(n, N2, RAFT_APPEND_REPLY);
	assert_true(m.reject);
	assert_int_equal(m.log_index, 9);
	assert_int_equal(m.hint_index, 5);
	assert_int_equal(m.hint_term, 3);
	/* The follower has another term at that index. No entry of a later term can match. */
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N2,
					    .to = N1,
					    .term = 4,
					    .log_index = 5,
					    .log_term = 2});
	m = net_last_sent_to(n, N2, RAFT_APPEND_REPLY);
	assert_int_equal(m.log_index, 5);
	assert_int_equal(m.hint_index, 3);
	assert_int_equal(m.hint_term, 1);
	assert_int_equal(net_status(n, N1).log_last, 5);
	net_free(n);
}

/* Entry 2 matches and stays stored. The new entry 3 replaces the old 3 and 4. */
static void a_conflicting_tail_is_replaced(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"1122", /*term=*/2);
	const struct raft_entry e[] = {{.term = 1, .index = 2}, {.term = 3, .index = 3}};
	struct raft_message m = {.type = RAFT_APPEND,
				 .from = N2,
				 .to = N1,
				 .term = 3,
				 .log_index = 1,
				 .log_term = 1,
				 .entries = e,
				 .entries_count = 2};
	net_inject(n, m);
	assert_int_equal(net_status(n, N1).log_last, 3);
	assert_int_equal(raft_term_at(net_raft(n, N1), /*index=*/3), 3);
	assert_int_equal(net_status(n, N1).stored, 2);
	net_sync_disk(n, N1);
	assert_int_equal(net_status(n, N1).stored, 3);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 3);
	net_free(n);
}

static void a_delayed_append_does_not_truncate_later_entries(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"1111", /*term=*/1);
	const struct raft_entry e = {.term = 1, .index = 2};
	struct raft_message m = {.type = RAFT_APPEND,
				 .from = N2,
				 .to = N1,
				 .term = 1,
				 .log_index = 1,
				 .log_term = 1,
				 .entries = &e,
				 .entries_count = 1};
	net_inject(n, m);
	assert_int_equal(net_status(n, N1).log_last, 4);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 2);
	net_free(n);
}

/* An append of only committed entries is then acknowledged with the commit index. */
static void an_append_that_overlaps_committed_entries_adds_the_new_ones(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"111", /*term=*/1);
	net_inject(n,
		   (struct raft_message){
			   .type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 1, .commit = 3});
	const struct raft_entry e[] = {
		{.term = 1, .index = 2}, {.term = 1, .index = 3}, {.term = 1, .index = 4}};
	struct raft_message m = {.type = RAFT_APPEND,
				 .from = N2,
				 .to = N1,
				 .term = 1,
				 .log_index = 1,
				 .log_term = 1,
				 .entries = e,
				 .entries_count = 3};
	net_inject(n, m);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 4);
	m.entries_count = 1;
	net_inject(n, m);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 3);
	assert_int_equal(net_status(n, N1).log_last, 4);
	net_free(n);
}

/* The leader has committed up to 4, but the append shows only that entry 1 is the same here. */
static void a_follower_commits_no_further_than_an_append_proves_to_match(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"1222", /*term=*/2);
	struct raft_message m = {.type = RAFT_APPEND,
				 .from = N2,
				 .to = N1,
				 .term = 3,
				 .log_index = 1,
				 .log_term = 1,
				 .commit = 4};
	net_inject(n, m);
	assert_int_equal(net_status(n, N1).commit, 1);
	net_free(n);
}

static void an_append_with_inconsistent_indexes_or_terms_is_dropped(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	const struct raft_entry gap[] = {{.term = 1, .index = 1}, {.term = 1, .index = 3}};
	const struct raft_entry falling[] = {{.term = 2, .index = 1}, {.term = 1, .index = 2}};
	const struct raft_entry future[] = {{.term = 9, .index = 1}, {.term = 9, .index = 2}};
	const struct raft_entry *bad[] = {gap, falling, future};
	for (int i = 0; i < 3; i++) {
		struct raft_message m = {.type = RAFT_APPEND,
					 .from = N2,
					 .to = N1,
					 .term = 2,
					 .entries = bad[i],
					 .entries_count = 2};
		raft_step(net_raft(n, N1), &m);
		assert_int_equal(net_status(n, N1).log_last, 0);
	}
	net_free(n);
}

/* The limit on appends shows that the leader does not probe blindly. */
static void logs_that_diverged_agree_after_backing_off_a_term_at_a_time(void **unused)
{
	(void)unused;
	/* These are the followers of figure 3.6. They lack entries, have extra entries, or both. */
	const char *const leader = "1114455666", *const others[] = {"111445566",   "1114",
								    "11144556666", "111445566677",
								    "1114444",     "11122233333"};
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
		struct net *n = net_new_seeded(3, i + 1);
		net_set_log_terms(n, N1, leader, /*term=*/7);
		net_set_log_terms(n, N2, leader, /*term=*/7);
		net_set_log_terms(n, N3, others[i], /*term=*/7);
		/* Member 1 leads with a majority whose logs agree. */
		net_isolate(n, N3);
		net_run_ms(n, 3 * ELECTION_MS);
		net_elect(n, N1);
		uint64_t before = n->appends;
		net_reconnect(n, N3);
		net_run_ms(n, 300);
		if (net_leader(n) != N1)
			net_run_ms(n, 2000);
		assert_all_logs_agree(n, net_status(n, net_leader(n)).log_last);
		assert_true(n->appends - before < 30);
		net_free(n);
	}
}

static void a_leader_pipelines_at_most_inflight_max_appends(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->inflight_max = 4;
	net_restart(n, N1);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	net_drop_messages(n);
	for (int i = 0; i < 10; i++)
		assert_int_equal(net_propose(n, N1, "x"), 0);
	/* This is the fourth append. */
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND).log_index, 4);
	/* Member 3 is still being probed, with one append at a time. */
	assert_int_equal(net_last_sent_to(n, N3, RAFT_APPEND).type, NOT_SENT);
	net_ack_append(n, N2, term, /*index=*/3);
	struct raft_message m = net_last_sent_to(n, N2, RAFT_APPEND);
	assert_int_equal(m.log_index, 5);
	assert_int_equal(m.entries_count, 6); /* The waiting entries go in one append. */
	net_free(n);
}

static uint32_t count_large_frames(const struct net *n, uint64_t to)
{
	uint32_t count = 0;
	for (const struct net_frame *f = n->wire.head; f; f = f->next)
		count += f->to == to && f->bytes.size > 1000;
	return count;
}

/* Twelve entries of 256 KiB fill RAFT_INFLIGHT_BYTES_MAX. Acknowledging two lets two more
 * follow. */
static void a_leader_limits_the_bytes_in_flight_to_a_follower(void **unused)
{
	(void)unused;
	static char data[256 << 10];
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	net_drop_messages(n);
	for (uint64_t i = 0; i < 15; i++) {
		assert_int_equal(raft_propose(net_raft(n, N1), data, sizeof(data)), 0);
		net_handle_ready(n, net_node(n, N1));
		net_ack_append(n, N3, term, i + 2);
		net_sync_disk(n, N1);
	}
	assert_int_equal(count_large_frames(n, N2), 12);
	net_ack_append(n, N2, term, /*index=*/3);
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(count_large_frames(n, N2), 14);
	net_free(n);
}

/* Nine entries of 100 kB must reach N2 in three appends. */
static void large_entries_are_split_into_appends_that_fit_a_frame(void **unused)
{
	(void)unused;
	static char data[100000];
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_ack_append(n, N2, term, /*index=*/1);
	net_drop_messages(n);
	for (int i = 0; i < 9; i++)
		assert_int_equal(raft_propose(net_raft(n, N1), data, sizeof(data)), 0);
	net_handle_ready(n, net_node(n, N1));
	uint32_t entries = 0;
	for (struct net_frame *f = n->wire.head; f; f = f->next) {
		assert_true(f->bytes.size < RAFT_ENTRY_BYTES_MAX + 1000);
		entries += f->to == 2;
	}
	assert_int_equal(entries, 3);
	net_free(n);
}

static void a_lost_append_is_sent_again_when_the_next_heartbeat_is_answered(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	n->cut[N1][N2] = true;
	net_propose(n, N1, "lost");
	net_run_until_idle(n);
	n->cut[N1][N2] = false;
	uint64_t last = net_status(n, N1).log_last;
	assert_int_equal(net_status(n, N2).log_last, last - 1);
	net_run_ms(n, HEARTBEAT_MS + 20);
	assert_all_logs_agree(n, last);
	net_free(n);
}

static void a_lost_ack_is_recovered_without_resending_entries(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	n->cut[N2][N1] = n->cut[N3][N1] = true;
	net_propose(n, N1, "x");
	net_run_until_idle(n);
	n->cut[N2][N1] = n->cut[N3][N1] = false;
	uint64_t entries = n->append_entries;
	assert_true(net_status(n, N1).commit < net_status(n, N1).log_last);
	net_run_ms(n, 120);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	assert_int_equal(n->append_entries, entries);
	net_free(n);
}

static void appends_that_wait_for_a_slow_disk_are_not_sent_again(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_propose(n, N1, "x");
	uint64_t entries = n->append_entries;
	for (int i = 0; i < 40; i++) { /* Messages are delivered, but no save completes. */
		while (n->wire.count > 0)
			net_deliver(n, 0);
		n->now_ms += 10;
		for (uint64_t id = 1; id <= 3; id++)
			net_tick_node(n, id);
	}
	assert_int_equal(n->append_entries, entries);
	assert_int_equal(net_leader(n), N1);
	net_run_until_idle(n);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

static void a_follower_gets_unsynced_entries_again_after_a_crash(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	for (int i = 0; i < 5; i++)
		net_propose(n, N1, "x");
	while (n->wire.count > 0)
		net_deliver(n, 0);
	net_crash(n, N2);
	net_run_until_idle(n);
	net_start(n, N2);
	net_run_ms(n, 200);
	assert_int_equal(net_leader(n), N1);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

static void followers_learn_of_a_commit_without_waiting_for_a_heartbeat(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_propose(n, N1, "x");
	net_run_until_idle(n); /* No time passes. */
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

/* N3 has acknowledged nothing, so its log may hold other entries at those indexes. */
static void a_heartbeats_commit_index_is_capped_at_the_match_index(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	uint64_t term = net_elect_n1_by_hand(n);
	net_propose(n, N1, "x");
	net_sync_disk(n, N1);
	net_ack_append(n, N2, term, /*index=*/2);
	net_drop_messages(n);
	n->now_ms += HEARTBEAT_MS;
	net_tick_node(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT).commit, 2);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_HEARTBEAT).commit, 0);
	net_free(n);
}

/* The fixture allows 1 MiB of uncommitted entries. */
static void proposals_over_the_uncommitted_limit_are_refused_until_some_commit(void **unused)
{
	(void)unused;
	static char data[300000];
	struct net *n = net_new_led_by_n1(3);
	struct raft *r = net_raft(n, N1);
	for (int i = 0; i < 3; i++)
		assert_int_equal(raft_propose(r, data, sizeof(data)), 0);
	assert_int_equal(raft_propose(r, data, sizeof(data)), -ENOBUFS);
	assert_int_equal(raft_propose(r, data, RAFT_ENTRY_BYTES_MAX + 1), -EMSGSIZE);
	net_run_until_idle(n);
	assert_int_equal(raft_propose(r, data, sizeof(data)), 0);
	net_free(n);
}

static void entries_older_than_the_cache_are_fetched_for_a_follower_that_is_behind(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->cache_bytes_max = 1000;
	net_restart_all(n);
	net_elect(n, N1);
	net_isolate(n, N3);
	for (int i = 0; i < 200; i++) {
		net_propose(n, N1, "twenty bytes of data");
		net_run_until_idle(n);
	}
	net_reconnect(n, N3);
	net_run_ms(n, 500);
	assert_all_logs_agree(n, net_status(n, net_leader(n)).log_last);
	net_free(n);
}

/* A fetch reads entries that have left the tiny cache from the leader's disk. */
static void a_failed_fetch_from_the_log_is_retried(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->cache_bytes_max = 100;
	net_restart_all(n);
	net_elect(n, N1);
	net_isolate(n, N3);
	for (int i = 0; i < 50; i++) {
		net_propose(n, N1, "x");
		net_run_until_idle(n);
	}
	n->fetches_fail = true;
	net_reconnect(n, N3);
	net_run_ms(n, 300);
	assert_true(net_node(n, N3)->applied < 50);
	n->fetches_fail = false;
	net_run_ms(n, 300);
	assert_all_logs_agree(n, net_status(n, net_leader(n)).log_last);
	net_free(n);
}

/* Returns whether member 3 gets an entry without a read from disk, after it was away so long. */
static bool stays_cached(uint64_t away_ms)
{
	struct net *n = net_new(3);
	n->election_ms = 2000;
	net_restart_all(n);
	net_elect(n, N1);
	net_isolate(n, N3);
	net_propose(n, N1, "x");
	net_run_ms(n, away_ms);
	n->fetches_fail = true;
	net_reconnect(n, N3);
	net_run_ms(n, 200);
	bool cached = net_node(n, N3)->applied == net_status(n, N1).log_last;
	net_free(n);
	return cached;
}

static void entries_that_an_absent_member_lacks_are_cached_only_briefly(void **unused)
{
	(void)unused;
	assert_true(stays_cached(/*away_ms=*/300));
	assert_false(stays_cached(/*away_ms=*/1200));
}

/* Counts the heartbeats that member 1 sends to member 2 in 1.2 seconds. */
static int count_heartbeats(struct net *n)
{
	int count = 0;
	for (int i = 0; i < 24; i++) {
		n->now_ms += HEARTBEAT_MS;
		net_tick_node(n, N1);
		count += net_last_sent_to(n, N2, RAFT_HEARTBEAT).type == RAFT_HEARTBEAT;
		net_run_until_idle(n);
	}
	return count;
}

/* Each row is an election timeout, and the heartbeats expected in 24 heartbeat intervals. */
static void an_idle_leader_skips_heartbeats_while_all_members_answer(void **unused)
{
	(void)unused;
	static const int expected[][2] = {{450, 24}, {500, 12}, {750, 8}, {2000, 8}};
	for (size_t i = 0; i < sizeof(expected) / sizeof(expected[0]); i++) {
		struct net *n = net_new(3);
		n->election_ms = (uint32_t)expected[i][0];
		net_restart_all(n);
		net_elect(n, N1);
		net_run_ms(n, 1200);
		assert_int_equal(count_heartbeats(n), expected[i][1]);
		net_isolate(n, N3);
		net_run_ms(n, 200);
		assert_int_equal(count_heartbeats(n), 24);
		net_free(n);
	}
}

/* `everywhere` is the last index that all members have stored. It waits for the isolated N3. */
static void all_members_learn_the_index_that_is_stored_everywhere(void **unused)
{
	(void)unused;
	struct net *n = net_new_led_by_n1(3);
	net_isolate(n, N3);
	uint64_t before = net_status(n, N1).log_last;
	net_propose(n, N1, "x");
	net_run_ms(n, 100);
	assert_int_equal(net_status(n, N1).everywhere, before);
	net_reconnect(n, N3);
	net_run_ms(n, 200);
	for (uint64_t id = 1; id <= 3; id++)
		assert_int_equal(net_status(n, id).everywhere, before + 1);
	net_free(n);
}

/* The first save has the old entries 1 to 3, of which only entry 1 is still in the log. */
static void syncing_overwritten_entries_does_not_advance_the_stored_index(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	const struct raft_entry old[] = {
		{.term = 1, .index = 1}, {.term = 1, .index = 2}, {.term = 1, .index = 3}};
	const struct raft_entry new[] = {{.term = 2, .index = 2}, {.term = 2, .index = 3}};
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N2,
					    .to = N1,
					    .term = 1,
					    .entries = old,
					    .entries_count = 3});
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N3,
					    .to = N1,
					    .term = 2,
					    .log_index = 1,
					    .log_term = 1,
					    .entries = new,
					    .entries_count = 2});
	net_sync_one_save(n, net_node(n, N1));
	assert_int_equal(net_status(n, N1).stored, 1);
	net_sync_disk(n, N1);
	assert_int_equal(net_status(n, N1).stored, 3);
	net_free(n);
}

static void a_restarted_member_applies_each_remaining_entry_once(void **unused)
{
	(void)unused;
	struct net *n = net_new(1);
	net_run_ms(n, 100);
	for (int i = 0; i < 5; i++)
		net_propose(n, N1, "x");
	net_run_until_idle(n);
	net_crash(n, N1);
	net_node(n, N1)->applied = 3; /* Its store had persisted this much. */
	net_start(n, N1);
	net_run_ms(n, 100);
	/* The log has two no-ops and five commands. The simulated network checks that each is
	 * applied once. */
	assert_int_equal(net_node(n, N1)->applied, 7);
	net_free(n);
}

/* The log continues at index 11, after an entry of term 2, and the member's term is 5. The
 * configuration entry lacks its data. */
static void raft_restore_refuses_a_wrong_index_term_or_type(void **unused)
{
	(void)unused;
	static const struct raft_members members = {.voters = {1}, .voters_count = 1};
	struct raft_config c = {.id = 1,
				.members = &members,
				.election_ms = 500,
				.heartbeat_ms = 50,
				.inflight_max = 1,
				.hard = {.term = 5},
				.log_first = 11,
				.log_base_term = 2,
				.applied = 10};
	struct raft *r;
	assert_int_equal(raft_new(&c, &r), 0);
	assert_int_equal(raft_restore(r, &(struct raft_entry){.index = 12, .term = 2}), -EINVAL);
	assert_int_equal(raft_restore(r, &(struct raft_entry){.index = 11, .term = 1}), -EINVAL);
	assert_int_equal(raft_restore(r, &(struct raft_entry){.index = 11, .term = 6}), -EINVAL);
	assert_int_equal(
		raft_restore(
			r, &(struct raft_entry){.index = 11, .term = 2, .type = RAFT_ENTRY_CONFIG}),
		-EINVAL);
	assert_int_equal(
		raft_restore(r, &(struct raft_entry){.index = 11, .term = 2, .type = 0xff}),
		-EINVAL);
	assert_int_equal(raft_restore(r, &(struct raft_entry){.index = 11, .term = 2}), 0);
	assert_int_equal(raft_term_at(r, /*index=*/10), 2);
	raft_free(r);
}

/* A new commit index alone normally causes no write. Two requests must cause exactly one. */
static void a_commit_index_is_saved_once_on_request(void **state)
{
	struct net *n = net_new_led_by_n1(3);
	(void)state;
	for (uint64_t id = 1; id <= 3; id++) {
		const struct net_node *node = net_node(n, id);
		const uint64_t saved = node->saved, commit = net_status(n, id).commit;
		assert_true(node->hard.commit < commit);
		for (int request = 0; request < 2; request++) {
			raft_save_commit(net_raft(n, id));
			net_handle_ready(n, net_node(n, id));
			net_run_until_idle(n);
		}
		assert_int_equal(node->hard.commit, commit);
		assert_int_equal(node->saved, saved + 1);
	}
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_commit_index_is_saved_once_on_request),
		cmocka_unit_test(a_proposal_is_applied_on_every_member),
		cmocka_unit_test(only_a_leader_takes_proposals),
		cmocka_unit_test(a_leader_sends_and_saves_proposals_in_parallel),
		cmocka_unit_test(a_new_leader_appends_a_no_op),
		cmocka_unit_test(an_entry_is_committed_once_a_majority_has_it_on_disk),
		cmocka_unit_test(a_leader_counts_itself_only_up_to_what_it_has_stored),
		cmocka_unit_test(a_leader_commits_only_entries_of_its_own_term_by_counting),
		cmocka_unit_test(an_append_is_acknowledged_only_once_it_is_stored),
		cmocka_unit_test(a_heartbeat_is_acknowledged_without_waiting_for_the_disk),
		cmocka_unit_test(an_entry_is_applied_only_once_it_is_stored_here),
		cmocka_unit_test(a_mismatched_append_is_rejected_with_a_hint),
		cmocka_unit_test(a_conflicting_tail_is_replaced),
		cmocka_unit_test(a_delayed_append_does_not_truncate_later_entries),
		cmocka_unit_test(an_append_that_overlaps_committed_entries_adds_the_new_ones),
		cmocka_unit_test(a_follower_commits_no_further_than_an_append_proves_to_match),
		cmocka_unit_test(an_append_with_inconsistent_indexes_or_terms_is_dropped),
		cmocka_unit_test(logs_that_diverged_agree_after_backing_off_a_term_at_a_time),
		cmocka_unit_test(a_leader_pipelines_at_most_inflight_max_appends),
		cmocka_unit_test(large_entries_are_split_into_appends_that_fit_a_frame),
		cmocka_unit_test(a_leader_limits_the_bytes_in_flight_to_a_follower),
		cmocka_unit_test(a_lost_append_is_sent_again_when_the_next_heartbeat_is_answered),
		cmocka_unit_test(a_lost_ack_is_recovered_without_resending_entries),
		cmocka_unit_test(appends_that_wait_for_a_slow_disk_are_not_sent_again),
		cmocka_unit_test(a_follower_gets_unsynced_entries_again_after_a_crash),
		cmocka_unit_test(followers_learn_of_a_commit_without_waiting_for_a_heartbeat),
		cmocka_unit_test(a_heartbeats_commit_index_is_capped_at_the_match_index),
		cmocka_unit_test(
			proposals_over_the_uncommitted_limit_are_refused_until_some_commit),
		cmocka_unit_test(
			entries_older_than_the_cache_are_fetched_for_a_follower_that_is_behind),
		cmocka_unit_test(a_failed_fetch_from_the_log_is_retried),
		cmocka_unit_test(entries_that_an_absent_member_lacks_are_cached_only_briefly),
		cmocka_unit_test(an_idle_leader_skips_heartbeats_while_all_members_answer),
		cmocka_unit_test(all_members_learn_the_index_that_is_stored_everywhere),
		cmocka_unit_test(syncing_overwritten_entries_does_not_advance_the_stored_index),
		cmocka_unit_test(a_restarted_member_applies_each_remaining_entry_once),
		cmocka_unit_test(raft_restore_refuses_a_wrong_index_term_or_type),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
