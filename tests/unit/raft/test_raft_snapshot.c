/* Tests the core's handling of members that need entries which were trimmed from the log: chapter 5
 * of the Raft dissertation. The driver transfers the snapshot itself. Here a snapshot is only an
 * index, a term and a configuration.
 *
 * The driver is the code that calls Raft. n->snapshots lists the transfers in flight. net_run_ms
 * delivers them, and net_lose_snapshot ends one without delivering it. The last argument of
 * install_on_n1 is the snapshot's configuration.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - Sent messages wait in n->wire, and net_deliver(n, 0) delivers the oldest.
 * - A member's writes become durable at net_sync_disk.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - net_inject hands a member a message that the test has made up.
 * - After net_elect_n1_by_hand, the test plays the other members, and N1's log ends with one
 *   uncommitted entry of its own term.
 * - net_set_log_terms gives a member one entry for each digit, of that term.
 * - The configuration "12,learners=3" has the voters N1 and N2, and the learner N3.
 * - A joiner is a running node that has no configuration yet.
 * - A node's read_id is that of its last confirmed read, which may be served once read_index is
 *   applied.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net_members.h"

static void commit_some(struct net *n, uint64_t leader, int count)
{
	for (int i = 0; i < count; i++) {
		assert_int_equal(net_propose(n, leader, "x"), 0);
		net_run_until_idle(n);
	}
}

/* Member 1 leads. Member 3 was cut off while ten entries were committed, and both other members
 * have trimmed their logs. */
static struct net *n3_behind_trimmed_logs(void)
{
	struct net *n = net_new_led_by_n1(3);
	net_isolate(n, N3);
	commit_some(n, N1, 10);
	net_run_ms(n, 500);
	for (uint64_t id = 1; id <= 2; id++)
		assert_true(net_trim(n, id, net_status(n, id).log_last - 2));
	return n;
}

static uint32_t snapshots_in_flight(const struct net *n)
{
	uint32_t count = 0;
	for (const struct net_snapshot *s = n->snapshots; s; s = s->next)
		count++;
	return count;
}

/* Delivers messages and completes saves for `ms`, but delivers no snapshot. */
static void run_without_snapshots(struct net *n, uint64_t ms)
{
	for (uint64_t end = n->now_ms + ms; n->now_ms < end;) {
		n->now_ms += 10;
		for (uint64_t id = 1; id <= n->count; id++)
			net_tick_node(n, id);
		while (n->wire.count > 0) {
			net_deliver(n, 0);
			for (uint64_t id = 1; id <= n->count; id++)
				net_sync_disk(n, id);
		}
	}
}

/* Runs until member 1 has asked its driver to send a snapshot to member 3. */
static struct net *n1_sending_snapshot_to_n3(void)
{
	struct net *n = n3_behind_trimmed_logs();
	net_restore_all_links(n);
	run_without_snapshots(n, 200);
	assert_int_equal(snapshots_in_flight(n), 1);
	return n;
}

static struct raft_progress progress(struct net *n, uint64_t leader, uint64_t id)
{
	struct raft_status s = net_status(n, leader);
	for (uint32_t i = 0; i < s.members_count; i++)
		if (s.members[i].id == id)
			return s.members[i];
	fail();
	return (struct raft_progress){0};
}

/* --- the leader --- */

static void a_leader_requests_one_snapshot_for_a_member_behind_its_log(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	assert_int_equal(n->snapshots->from, N1);
	assert_int_equal(n->snapshots->to, N3);
	assert_true(progress(n, N1, N3).snapshot);
	run_without_snapshots(n, 3000);
	assert_int_equal(snapshots_in_flight(n), 1);
	net_free(n);
}

static void a_member_that_needs_a_snapshot_is_sent_heartbeats_but_no_entries(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	uint64_t last = net_status(n, N3).log_last;
	net_drop_messages(n);
	net_propose(n, N1, "x");
	n->now_ms += HEARTBEAT_MS;
	net_tick_node(n, N1);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_APPEND).type, NOT_SENT);
	assert_int_equal(net_last_sent_to(n, N3, RAFT_HEARTBEAT).type, RAFT_HEARTBEAT);
	/* Member 3 must not commit entries that it does not have. */
	assert_true(net_last_sent_to(n, N3, RAFT_HEARTBEAT).commit <= last);
	run_without_snapshots(n, 3000);
	assert_int_equal(net_status(n, N3).leader, N1);
	assert_int_equal(net_leader(n), N1);
	net_free(n);
}

static void no_snapshot_is_requested_for_an_unreachable_member(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->inflight_max = 4; /* Entries beyond this limit are not even sent. */
	net_elect(n, N1);
	net_restart(n, N1);
	net_elect(n, N1);
	net_isolate(n, N3);
	commit_some(n, N1, /*count=*/10);
	net_run_ms(n, 500);
	assert_true(net_trim(n, N1, net_status(n, N1).log_last - 2));
	assert_true(net_trim(n, N2, net_status(n, N2).log_last - 2));
	run_without_snapshots(n, 2000);
	assert_int_equal(snapshots_in_flight(n), 0);
	net_restore_all_links(n);
	run_without_snapshots(n, 200);
	assert_int_equal(snapshots_in_flight(n), 1);
	net_free(n);
}

static void a_lagging_member_catches_up_from_a_snapshot(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	commit_some(n, N1, /*count=*/5); /* The snapshot is in flight meanwhile. */
	net_run_ms(n, 200);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	assert_false(progress(n, N1, N3).snapshot);
	assert_true(net_status(n, N3).log_first > 1);
	net_free(n);
}

static void a_failed_snapshot_transfer_is_retried(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	net_lose_snapshot(n, n->snapshots);
	assert_int_equal(snapshots_in_flight(n), 0);
	run_without_snapshots(n, 100);
	assert_int_equal(snapshots_in_flight(n), 1);
	net_run_ms(n, 200);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

/* The leader does not know whether the snapshot has arrived, so it sends an empty append to find
 * out. */
static void after_a_transfer_the_leader_probes_from_the_end_of_its_log(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	net_drop_messages(n);
	net_lose_snapshot(n, n->snapshots);
	struct raft_message m = net_last_sent_to(n, N3, RAFT_APPEND);
	assert_int_equal(m.type, RAFT_APPEND);
	assert_int_equal(m.log_index, net_status(n, N1).log_last);
	assert_int_equal(m.entries_count, 0);
	net_free(n);
}

/* See etcd-io/raft #110. Replication resumes when the follower acknowledges the snapshot, not when
 * the driver reports the end of the transfer. */
static void replication_resumes_when_the_snapshot_is_acknowledged(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	struct net_snapshot *s = n->snapshots;
	const struct raft_members members = net_members("123");
	assert_int_equal(raft_install(net_raft(n, N3), s->index, s->term, &members), 0);
	net_handle_ready(n, net_node(n, N3));
	run_without_snapshots(n, 100);
	net_propose(n, N1, "x");
	run_without_snapshots(n, 100);
	assert_int_equal(net_status(n, N3).log_last, net_status(n, N1).log_last);
	assert_true(progress(n, N1, N3).snapshot); /* The driver has not ended the transfer yet. */
	uint64_t appends = n->appends;
	net_lose_snapshot(n, s);
	run_without_snapshots(n, 100);
	assert_false(progress(n, N1, N3).snapshot);
	assert_int_equal(n->appends, appends);
	net_free(n);
}

/* N3 has installed the first snapshot, and falls behind the trimmed log again while that transfer
 * is still open. */
static void a_second_snapshot_waits_for_the_first_transfer_to_finish(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	struct net_snapshot *s = n->snapshots;
	const struct raft_members members = net_members("123");
	assert_int_equal(raft_install(net_raft(n, N3), s->index, s->term, &members), 0);
	net_handle_ready(n, net_node(n, N3));
	run_without_snapshots(n, 100);
	assert_int_equal(progress(n, N1, N3).match, s->index);
	net_isolate(n, N3);
	for (int i = 0; i < 10; i++) {
		net_propose(n, N1, "x");
		run_without_snapshots(n, 10);
	}
	assert_true(net_trim(n, N1, net_status(n, N1).log_last - 1));
	net_restore_all_links(n);
	run_without_snapshots(n, 300);
	assert_int_equal(snapshots_in_flight(n), 1); /* The driver has only the first transfer. */
	net_lose_snapshot(n, s);
	run_without_snapshots(n, 300);
	assert_int_equal(snapshots_in_flight(n), 1); /* Now the driver has a second transfer. */
	net_run_ms(n, 300);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

static void a_snapshot_that_is_too_old_by_now_is_followed_by_another(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	for (int i = 0; i < 10; i++) {
		net_propose(n, N1, "x");
		run_without_snapshots(n, 10);
	}
	assert_true(net_trim(n, N1, net_status(n, N1).log_last - 1));
	assert_true(n->snapshots->index + 1 < net_status(n, N1).log_first);
	assert_int_equal(net_deliver_snapshot(n, n->snapshots), 0);
	run_without_snapshots(n, 200);
	assert_int_equal(snapshots_in_flight(n), 1);
	net_run_ms(n, 300);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

static void a_new_leader_starts_its_own_snapshot_transfer(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	assert_int_equal(raft_transfer(net_raft(n, N1), N2), 0);
	run_without_snapshots(n, 300);
	assert_int_equal(net_leader(n), N2);
	assert_int_equal(snapshots_in_flight(n), 2);
	assert_int_equal(n->snapshots->from, N2);
	raft_snapshot_over(net_raft(n, N1), N3); /* A follower ignores this. */
	assert_false(raft_has_ready(net_raft(n, N1)));
	net_run_ms(n, 300);
	assert_all_logs_agree(n, net_status(n, N2).log_last);
	net_free(n);
}

/* The cache is tiny, so the leader must fetch N3's entries from its disk. It trims them before the
 * fetch completes. */
static void trimming_entries_during_their_fetch_triggers_a_snapshot(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	n->cache_bytes_max = 100;
	net_restart_all(n);
	net_elect(n, N1);
	net_isolate(n, N3);
	commit_some(n, N1, /*count=*/30);
	n->fetches_fail = true;
	net_restore_all_links(n);
	run_without_snapshots(n, 200);
	assert_int_equal(snapshots_in_flight(n), 0);
	uint64_t lo = net_status(n, N3).log_last + 1;
	assert_true(net_trim(n, N1, net_status(n, N1).log_last - 1));
	/* The fetch completes late, with entries that the log no longer has. */
	const struct raft_entry late = {.term = net_status(n, N1).term, .index = lo};
	net_drop_messages(n);
	raft_fetched(net_raft(n, N1), N3, &late, 1);
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(net_last_sent_to(n, N3, RAFT_APPEND).entries_count, 0);
	assert_int_equal(snapshots_in_flight(n), 1);
	net_run_ms(n, 300);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

/* --- the follower --- */

/* Member 1 has entries of the terms "1122", of which two are committed. It follows member 2 in term
 * 3, and has nothing unsaved. */
static struct net *n1_following_n2_with_4_entries(void)
{
	struct net *n = net_new(3);
	net_set_log_terms(n, N1, /*entry_terms=*/"1122", /*term=*/2);
	net_inject(n,
		   (struct raft_message){
			   .type = RAFT_HEARTBEAT, .from = N2, .to = N1, .term = 3, .commit = 2});
	net_sync_disk(n, N1);
	net_drop_messages(n);
	return n;
}

static int install_on_n1(struct net *n, uint64_t index, uint64_t term, const char *members)
{
	const struct raft_members m = net_members(members);
	return raft_install(net_raft(n, N1), index, term, &m);
}

static void raft_install_restarts_the_log_after_the_snapshot(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "123,learners=4"), 0);
	struct raft_status s = net_status(n, N1);
	assert_int_equal(s.commit, 9);
	assert_int_equal(s.stored, 9);
	assert_int_equal(s.log_first, 10);
	assert_int_equal(s.log_last, 9);
	assert_int_equal(raft_term_at(net_raft(n, N1), /*index=*/9), 3);
	assert_int_equal(raft_term_at(net_raft(n, N1), /*index=*/4), 0);
	assert_string_equal(net_member_ids(n, N1), "123,learners=4");
	const struct raft_ready *ready = raft_ready(net_raft(n, N1));
	assert_true(ready->install);
	assert_int_equal(ready->install_index, 9);
	assert_int_equal(ready->install_term, 3);
	assert_int_not_equal(ready->save, 0);
	assert_int_equal(ready->entries_count, 0);
	assert_int_equal(ready->committed_count, 0);
	assert_string_equal(net_members_text(ready->members), "123,learners=4");
	assert_false(raft_has_ready(net_raft(n, N1)));
	net_free(n);
}

static void a_follower_acknowledges_a_snapshot_only_after_syncing_it(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "123"), 0);
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(n->wire.count, 0);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 9);
	assert_false(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).reject);
	net_free(n);
}

/* raft_step, unlike net_inject, leaves the effects pending, so one Ready has both. */
static void a_snapshot_and_the_entries_after_it_share_one_save(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	const struct raft_entry e = {.term = 3, .index = 10};
	const struct raft_message m = {.type = RAFT_APPEND,
				       .from = N2,
				       .to = N1,
				       .term = 3,
				       .log_index = 9,
				       .log_term = 3,
				       .commit = 10,
				       .entries = &e,
				       .entries_count = 1};
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "123"), 0);
	raft_step(net_raft(n, N1), &m);
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(net_node(n, N1)->applied, 9);
	assert_null(net_node(n, N1)->saves->next);
	net_sync_disk(n, N1);
	assert_int_equal(net_node(n, N1)->applied, 10);
	assert_int_equal(net_node(n, N1)->log_first, 10);
	assert_int_equal(net_node(n, N1)->log_last, 10);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 10);
	net_free(n);
}

/* The old log has the entries 1 to 4, of which two are committed. N1 restarts before and after the
 * snapshot's save is durable, and must have only the old state or only the new. */
static void installing_a_snapshot_is_atomic_across_a_crash(void **unused)
{
	(void)unused;
	for (int stored = 0; stored < 2; stored++) {
		struct net *n = n1_following_n2_with_4_entries();
		struct raft_entry config = {.index = 9, .term = 3, .type = RAFT_ENTRY_CONFIG};
		struct writer w = {0};
		const struct raft_members members = net_members("12");
		raft_members_encode(&w, &members);
		config.data = w.data, config.size = (uint32_t)w.size;
		net_keep_config(n, &config);
		assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "12"), 0);
		net_handle_ready(n, net_node(n, N1));
		if (stored)
			net_sync_disk(n, N1);
		net_restart(n, N1);
		assert_int_equal(net_status(n, N1).log_last, stored ? 9 : 4);
		assert_int_equal(net_status(n, N1).log_first, stored ? 10 : 1);
		assert_int_equal(net_status(n, N1).commit, stored ? 9 : 2);
		assert_string_equal(net_member_ids(n, N1), stored ? "12" : "123");
		assert_int_equal(raft_term_at(net_raft(n, N1), /*index=*/9), stored ? 3 : 0);
		writer_free(&w);
		net_free(n);
	}
}

static void saves_from_before_a_snapshot_do_not_advance_the_stored_index(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	struct raft_entry e[8];
	for (uint64_t i = 0; i < 8; i++)
		e[i] = (struct raft_entry){.term = 2, .index = 5 + i};
	struct raft_message m = {.type = RAFT_APPEND,
				 .from = N2,
				 .to = N1,
				 .term = 3,
				 .log_index = 4,
				 .log_term = 2,
				 .entries = e,
				 .entries_count = 8};
	net_inject(n, m); /* The entries up to 12 are in a save that is in flight. */
	assert_int_equal(net_status(n, N1).log_last, 12);
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "123"), 0);
	net_handle_ready(n, net_node(n, N1));
	net_sync_one_save(n, net_node(n, N1));
	assert_int_equal(net_status(n, N1).stored, 9);
	/* Entries after the snapshot count as stored when their own save completes. */
	for (uint64_t i = 0; i < 2; i++)
		e[i] = (struct raft_entry){.term = 3, .index = 10 + i};
	m.log_index = 9, m.log_term = 3, m.commit = 11, m.entries_count = 2;
	net_inject(n, m);
	net_sync_one_save(n, net_node(n, N1));
	assert_int_equal(net_status(n, N1).stored, 9);
	assert_int_equal(net_node(n, N1)->applied, 9);
	net_sync_one_save(n, net_node(n, N1));
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(net_status(n, N1).stored, 11);
	assert_int_equal(net_node(n, N1)->applied, 11);
	net_free(n);
}

static void raft_install_drops_pending_acks_of_the_old_log(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	const struct raft_entry e = {.term = 2, .index = 5};
	const struct raft_message m = {.type = RAFT_APPEND,
				       .from = N2,
				       .to = N1,
				       .term = 3,
				       .log_index = 4,
				       .log_term = 2,
				       .entries = &e,
				       .entries_count = 1};
	raft_step(net_raft(n, N1), &m);
	assert_int_equal(install_on_n1(n, /*index=*/3, /*term=*/3, "123"), 0);
	net_handle_ready(n, net_node(n, N1));
	net_sync_disk(n, N1);
	/* Index 5 is not acknowledged. */
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 3);
	assert_int_equal(net_node(n, N1)->log_last, 3);
	net_free(n);
}

static void a_snapshot_of_a_later_term_raises_the_members_term(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/6, "123"), 0);
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(net_status(n, N1).term, 6);
	assert_int_equal(net_status(n, N1).leader, NOBODY);
	/* An append from the old leader was still in flight, and arrives too late. */
	const struct raft_entry e = {.term = 3, .index = 10};
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N2,
					    .to = N1,
					    .term = 3,
					    .log_index = 9,
					    .log_term = 3,
					    .entries = &e,
					    .entries_count = 1});
	assert_int_equal(net_status(n, N1).log_last, 9);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_HEARTBEAT_REPLY).term, 6);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).type, NOT_SENT);
	net_sync_disk(n, N1);
	net_restart(n, N1); /* The log's first term must not be above the term of the hard state. */
	assert_int_equal(net_status(n, N1).term, 6);
	net_free(n);
}

/* The reply acknowledges the snapshot's index, once that is durable. */
static void appends_from_before_the_snapshot_change_nothing(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "123"), 0);
	const struct raft_entry e[] = {{.term = 2, .index = 4}, {.term = 3, .index = 5}};
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N2,
					    .to = N1,
					    .term = 3,
					    .log_index = 3,
					    .log_term = 2,
					    .entries = e,
					    .entries_count = 2});
	assert_int_equal(net_status(n, N1).log_last, 9);
	assert_int_equal(n->wire.count, 0);
	net_sync_disk(n, N1);
	assert_int_equal(net_last_sent_to(n, N2, RAFT_APPEND_REPLY).log_index, 9);
	net_free(n);
}

/* The log's entries have the terms 1, 1, 2 and 2. Two are committed. */
static void a_snapshot_that_is_not_needed_is_refused(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	/* This index is already committed. */
	assert_int_equal(install_on_n1(n, /*index=*/2, /*term=*/1, "12"), -EALREADY);
	/* The snapshot is stale, whatever its term. */
	assert_int_equal(install_on_n1(n, /*index=*/1, /*term=*/9, "12"), -EALREADY);
	assert_int_equal(net_status(n, N1).term, 3);
	assert_int_equal(net_status(n, N1).commit, 2);
	assert_string_equal(net_member_ids(n, N1), "123");
	/* The log has the snapshot's last entry. So that entry is committed, and the log is
	 * kept. */
	assert_int_equal(install_on_n1(n, /*index=*/4, /*term=*/2, "12"), -EALREADY);
	assert_int_equal(net_status(n, N1).commit, 4);
	assert_int_equal(net_status(n, N1).log_first, 1);
	net_handle_ready(n, net_node(n, N1));
	assert_int_equal(net_node(n, N1)->applied, 4);
	assert_null(net_node(n, N1)->saves);
	net_free(n);
}

/* The log's entry 4 has term 2. */
static void a_snapshot_replaces_a_conflicting_entry_at_its_index(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	assert_int_equal(install_on_n1(n, /*index=*/4, /*term=*/3, "123"), 0);
	net_handle_ready(n, net_node(n, N1));
	net_sync_disk(n, N1);
	assert_int_equal(raft_term_at(net_raft(n, N1), /*index=*/4), 3);
	assert_int_equal(net_node(n, N1)->log_first, 5);
	net_free(n);
}

static void a_leader_refuses_to_install_a_snapshot(void **unused)
{
	(void)unused;
	struct net *n = net_new(3);
	net_elect_n1_by_hand(n);
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/1, "123"), -EALREADY);
	assert_int_equal(net_status(n, N1).role, RAFT_LEADER);
	net_free(n);
}

static void a_candidate_that_installs_a_snapshot_becomes_a_follower(void **unused)
{
	(void)unused;
	for (int pre = 0; pre < 2; pre++) {
		struct net *n = net_new(3);
		n->now_ms += 2 * ELECTION_MS;
		net_tick_node(n, N1);
		if (!pre)
			net_inject(n, (struct raft_message){.type = RAFT_PREVOTE_REPLY,
							    .from = N2,
							    .to = N1,
							    .term = 1});
		net_sync_disk(n, N1);
		assert_int_equal(net_status(n, N1).role, pre ? RAFT_PRECANDIDATE : RAFT_CANDIDATE);
		assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/1, "123"), 0);
		assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
		net_handle_ready(n, net_node(n, N1));
		/* A vote that was granted for the old log does not count for the new one. */
		net_inject(n, (struct raft_message){
				      .type = RAFT_VOTE_REPLY, .from = N2, .to = N1, .term = 1});
		assert_int_equal(net_status(n, N1).role, RAFT_FOLLOWER);
		net_free(n);
	}
}

/* The last two configurations have no voter, and a duplicate one. */
static void raft_install_refuses_invalid_arguments(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	assert_int_equal(install_on_n1(n, /*index=*/0, /*term=*/3, "123"), -EINVAL);
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/0, "123"), -EINVAL);
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, ""), -EINVAL);
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "11"), -EINVAL);
	assert_int_equal(net_status(n, N1).log_last, 4);
	assert_false(raft_has_ready(net_raft(n, N1)));
	net_free(n);
}

static void raft_install_discards_configurations_of_the_old_log(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	struct writer w = {0};
	const struct raft_members members = net_members("12345");
	raft_members_encode(&w, &members);
	const struct raft_entry e = {.term = 3,
				     .index = 5,
				     .type = RAFT_ENTRY_CONFIG,
				     .size = (uint32_t)w.size,
				     .data = w.data};
	net_inject(n, (struct raft_message){.type = RAFT_APPEND,
					    .from = N2,
					    .to = N1,
					    .term = 3,
					    .log_index = 4,
					    .log_term = 2,
					    .entries = &e,
					    .entries_count = 1});
	assert_string_equal(net_member_ids(n, N1), "12345");
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "12"), 0);
	assert_string_equal(net_member_ids(n, N1), "12");
	assert_int_equal(net_status(n, N1).members_count, 2);
	writer_free(&w);
	net_free(n);
}

static void a_snapshots_joint_configuration_takes_effect(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "145,outgoing=123,learners=2"),
			 0);
	assert_true(net_status(n, N1).joint);
	assert_string_equal(net_member_ids(n, N1), "145,outgoing=123,learners=2");
	net_free(n);
}

static void a_pending_read_survives_a_snapshot_install(void **unused)
{
	(void)unused;
	struct net *n = n1_following_n2_with_4_entries();
	uint64_t read_id = net_request_read(n, N1);
	assert_int_equal(install_on_n1(n, /*index=*/9, /*term=*/3, "123"), 0);
	net_handle_ready(n, net_node(n, N1));
	net_inject(n, (struct raft_message){.type = RAFT_READ_INDEX_REPLY,
					    .from = N2,
					    .to = N1,
					    .term = 3,
					    .round = read_id,
					    .log_index = 8});
	assert_int_equal(net_node(n, N1)->read_id, read_id);
	assert_int_equal(net_node(n, N1)->read_index, 8);
	net_free(n);
}

/* --- leader and follower together --- */

/* At the end, the new voter must survive a restart, and help to replace the crashed N1. */
static void a_joiner_gets_a_snapshot_learns_and_becomes_a_voter(void **unused)
{
	(void)unused;
	struct net *n = n3_behind_trimmed_logs();
	net_restore_all_links(n);
	net_run_ms(n, 300);
	uint64_t id = net_start_joiner(n);
	net_commit_config(n, /*voter_ids=*/"123,learners=4");
	net_run_ms(n, 300);
	assert_true(net_status(n, id).log_first > 1);
	assert_string_equal(net_member_ids(n, id), "123,learners=4");
	net_commit_config(n, /*voter_ids=*/"1234");
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_crash(n, N1);
	net_restart(n, id);
	net_run_ms(n, 5 * ELECTION_MS);
	net_propose(n, net_leader(n), "x");
	net_run_until_idle(n);
	assert_all_logs_agree(n, net_status(n, net_leader(n)).log_last);
	net_free(n);
}

static void a_member_that_is_being_sent_a_snapshot_may_be_removed(void **unused)
{
	(void)unused;
	struct net *n = n1_sending_snapshot_to_n3();
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"12"), 0);
	run_without_snapshots(n, 100);
	net_deliver_snapshot(n, n->snapshots);
	run_without_snapshots(n, 1000);
	assert_int_equal(net_leader(n), N1);
	assert_int_equal(net_status(n, N1).commit, net_status(n, N1).log_last);
	net_commit_config(
		n, /*voter_ids=*/"12,learners=3"); /* The removed member can also be added again. */
	net_run_ms(n, 300);
	assert_all_logs_agree(n, net_status(n, N1).log_last);
	net_free(n);
}

static void a_learner_that_is_being_sent_a_snapshot_is_not_promoted(void **unused)
{
	(void)unused;
	struct net *n = n3_behind_trimmed_logs();
	net_commit_config(n, /*voter_ids=*/"12,learners=3");
	net_restore_all_links(n);
	run_without_snapshots(n, 200);
	assert_true(progress(n, N1, N3).snapshot);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123"), -ESTALE);
	net_run_ms(n, 300);
	assert_int_equal(net_propose_config(n, N1, /*voter_ids=*/"123"), 0);
	net_free(n);
}

/* N3 misses both changes, and their entries are trimmed, so it learns the configuration from the
 * snapshot. */
static void a_member_that_was_away_while_several_were_replaced_catches_up(void **unused)
{
	(void)unused;
	struct net *n = n3_behind_trimmed_logs();
	net_start_joiner(n);
	net_start_joiner(n);
	net_isolate(n, N3);
	net_commit_config(n, /*voter_ids=*/"123,learners=45");
	net_commit_config(n, /*voter_ids=*/"145,learners=3");
	net_run_ms(n, 100);
	uint64_t leader = net_leader(n);
	assert_true(net_trim(n, leader, net_status(n, leader).log_last));
	net_restore_all_links(n);
	net_run_ms(n, 1000);
	assert_string_equal(net_member_ids(n, N3), "145,learners=3");
	assert_true(net_status(n, N3).log_first > 1);
	assert_all_logs_agree(n, net_status(n, leader).log_last);
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_leader_requests_one_snapshot_for_a_member_behind_its_log),
		cmocka_unit_test(a_member_that_needs_a_snapshot_is_sent_heartbeats_but_no_entries),
		cmocka_unit_test(no_snapshot_is_requested_for_an_unreachable_member),
		cmocka_unit_test(a_lagging_member_catches_up_from_a_snapshot),
		cmocka_unit_test(a_failed_snapshot_transfer_is_retried),
		cmocka_unit_test(after_a_transfer_the_leader_probes_from_the_end_of_its_log),
		cmocka_unit_test(replication_resumes_when_the_snapshot_is_acknowledged),
		cmocka_unit_test(a_second_snapshot_waits_for_the_first_transfer_to_finish),
		cmocka_unit_test(a_snapshot_that_is_too_old_by_now_is_followed_by_another),
		cmocka_unit_test(a_new_leader_starts_its_own_snapshot_transfer),
		cmocka_unit_test(trimming_entries_during_their_fetch_triggers_a_snapshot),
		cmocka_unit_test(raft_install_restarts_the_log_after_the_snapshot),
		cmocka_unit_test(a_follower_acknowledges_a_snapshot_only_after_syncing_it),
		cmocka_unit_test(a_snapshot_and_the_entries_after_it_share_one_save),
		cmocka_unit_test(installing_a_snapshot_is_atomic_across_a_crash),
		cmocka_unit_test(saves_from_before_a_snapshot_do_not_advance_the_stored_index),
		cmocka_unit_test(raft_install_drops_pending_acks_of_the_old_log),
		cmocka_unit_test(a_snapshot_of_a_later_term_raises_the_members_term),
		cmocka_unit_test(appends_from_before_the_snapshot_change_nothing),
		cmocka_unit_test(a_snapshot_that_is_not_needed_is_refused),
		cmocka_unit_test(a_snapshot_replaces_a_conflicting_entry_at_its_index),
		cmocka_unit_test(a_leader_refuses_to_install_a_snapshot),
		cmocka_unit_test(a_candidate_that_installs_a_snapshot_becomes_a_follower),
		cmocka_unit_test(raft_install_refuses_invalid_arguments),
		cmocka_unit_test(raft_install_discards_configurations_of_the_old_log),
		cmocka_unit_test(a_snapshots_joint_configuration_takes_effect),
		cmocka_unit_test(a_pending_read_survives_a_snapshot_install),
		cmocka_unit_test(a_joiner_gets_a_snapshot_learns_and_becomes_a_voter),
		cmocka_unit_test(a_member_that_is_being_sent_a_snapshot_may_be_removed),
		cmocka_unit_test(a_learner_that_is_being_sent_a_snapshot_is_not_promoted),
		cmocka_unit_test(a_member_that_was_away_while_several_were_replaced_catches_up),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
