/* Tests leadership transfer after link failures. Members exchange notes over links that the test
 * cuts, and the leader hands over when it is advised to.
 *
 * A member's "contacts" are the members that it reaches in both directions. A leader hands over to
 * a voter that has had more contacts for 3 s, or that is much nearer to a majority. It pauses for
 * 10 s between attempts, and for up to 600 s if they don't help. A witness is a member without a
 * mount, which leads only if it must. */
#include "store/health/contacts.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#define NODES 5

/* The arrays are indexed by member id. */
struct world {
	struct contacts contacts[NODES + 1];
	struct liveness_table heard[NODES + 1];
	bool cut[NODES + 1][NODES + 1]; /* Frames from the first member to the second are lost. */
	bool unfit[NODES + 1];          /* The member says that it can't lead. */
	bool lags[NODES + 1];           /* The member's log is behind. */
	int64_t latency_us[NODES + 1];  /* A round trip takes the sum of this time for both ends. */
	int64_t jitter_us[NODES + 1];   /* Each end adds up to this time. */
	unsigned seed;
	bool transfers_fail;
	uint64_t leader;
	int transfers;
	int64_t now_ns;
};

/* Returns this member's random share of a round trip. */
static int64_t end_ns(struct world *w, uint64_t id)
{
	return 1000 * (w->latency_us[id] + rand_r(&w->seed) % (w->jitter_us[id] + 1));
}

/* Runs one tick of a member: it sends its notes, and hands over if it leads and is advised to. */
static void run_node(struct world *w, uint64_t id)
{
	struct raft_status status = {.id = id,
				     .leader = w->leader,
				     .role = id == w->leader ? RAFT_LEADER : RAFT_FOLLOWER,
				     .commit = 9,
				     .members_count = NODES};
	struct contacts *c = &w->contacts[id];
	c->heard = &w->heard[id];
	w->heard[id].count = NODES;
	for (uint64_t i = 1; i <= NODES; i++) {
		w->heard[id].of[i - 1].id = i;
		status.members[i - 1] = (struct raft_progress){
			.id = i, .voter = true, .recent = true, .match = w->lags[i] ? 8 : 9};
	}
	contacts_set_members(c, &status);
	for (const struct contact *to = c->of; to < c->of + NODES; to++) {
		struct writer note = {0};
		if (to->id == 0 || w->cut[id][to->id])
			continue;
		if (w->now_ns % (2 * CONTACTS_NOTE_NS) == 0) {
			int64_t own_ns = end_ns(w, id);
			contacts_take_round_trip(c, to->id, own_ns + end_ns(w, to->id));
		}
		contacts_encode_note(c, to, !w->unfit[id], w->now_ns, &note);
		liveness_record(&w->heard[to->id], id, w->now_ns);
		contacts_handle_note(&w->contacts[to->id], id, (struct span){note.data, note.size});
		writer_free(&note);
	}
	uint64_t better = contacts_better_leader(c, &status, w->now_ns);
	w->transfers += better != 0;
	w->leader = better && !w->transfers_fail ? better : w->leader;
}

static void run_seconds(struct world *w, int seconds)
{
	for (int i = 0; i < 2 * seconds; i++) {
		w->now_ns += CONTACTS_NOTE_NS;
		for (uint64_t id = 1; id <= NODES; id++)
			run_node(w, id);
	}
}

/* Member 2 has lost a contact too, 3 is unfit and 4 lags, which leaves 5. The repair causes no
 * second transfer. */
static void leader_transfers_once_if_a_link_fails_in_either_direction(void **state)
{
	(void)state;
	for (int ways = 1; ways <= 3; ways++) {
		struct world w = {.leader = 1};
		run_seconds(&w, /*seconds=*/10);
		w.cut[1][2] = ways & 1;
		w.cut[2][1] = ways & 2;
		w.unfit[3] = w.lags[4] = true;
		run_seconds(&w, /*seconds=*/7);
		assert_int_equal(w.leader, 5);
		run_seconds(&w, /*seconds=*/100);
		w.cut[1][2] = w.cut[2][1] = false;
		run_seconds(&w, /*seconds=*/100);
		assert_int_equal(w.transfers, 1);
	}
}

/* Only the leader sends large frames, so a wrong MTU at member 5 blocks only the leader's link. */
static void run_with_wrong_mtu(struct world *w, int seconds)
{
	for (int second = 0; second < seconds; second++) {
		const uint64_t leader = w->leader;
		w->cut[leader][5] = true;
		run_seconds(w, /*seconds=*/1);
		w->cut[leader][5] = false;
	}
}

/* The fault follows each new leader. In the end, each leader waits 600 s between its attempts. */
static void transfers_that_do_not_help_become_rare_but_never_stop(void **state)
{
	struct world w = {.leader = 1, .lags[5] = true};
	(void)state;
	run_with_wrong_mtu(&w, /*seconds=*/300);
	assert_in_range(w.transfers, 2, 8);
	w.transfers = 0;
	run_with_wrong_mtu(&w, /*seconds=*/3600);
	assert_in_range(w.transfers, 10, 12);
}

static void the_pause_between_transfers_is_short_again_after_a_quiet_time(void **state)
{
	struct world w = {.leader = 1, .lags[5] = true};
	(void)state;
	run_with_wrong_mtu(&w, /*seconds=*/300);
	run_seconds(&w, /*seconds=*/700);
	w.transfers = 0;
	run_with_wrong_mtu(&w, /*seconds=*/30);
	assert_int_equal(w.transfers, 4);
}

/* Member 2 goes down and comes back twice. The others notice that two seconds apart, which is less
 * than the 3 s that a transfer needs. */
static void member_outage_causes_no_leadership_transfer(void **state)
{
	struct world w = {.leader = 1};
	(void)state;
	for (int round = 0; round < 4; round++) {
		run_seconds(&w, /*seconds=*/20);
		/* The leader's link is cut first and restored last. */
		for (uint64_t i = 1; i <= NODES; i++) {
			uint64_t other = round % 2 ? NODES + 1 - i : i;
			w.cut[2][other] = w.cut[other][2] = round % 2 == 0;
			run_seconds(&w, other == 3 ? 2 : 0);
		}
	}
	run_seconds(&w, /*seconds=*/20);
	assert_int_equal(w.transfers, 0);
}

/* The links fail in a ring, so all members have the same number of contacts. */
static void no_transfer_if_no_member_reaches_all_others(void **state)
{
	struct world w = {.leader = 1};
	(void)state;
	for (uint64_t i = 1; i <= NODES; i++)
		w.cut[i][i % NODES + 1] = true;
	run_seconds(&w, /*seconds=*/100);
	assert_int_equal(w.transfers, 0);
}

static void a_witness_hands_over_once_a_member_with_a_mount_can_lead(void **state)
{
	struct world w = {.leader = 1, .unfit[3] = true, .lags[4] = true};
	(void)state;
	w.contacts[1].witness = w.contacts[2].witness = w.contacts[5].witness = true;
	run_seconds(&w, /*seconds=*/100);
	assert_int_equal(w.transfers, 0);
	w.lags[4] = false;
	run_seconds(&w, /*seconds=*/5);
	assert_int_equal(w.leader, 4);
	run_seconds(&w, /*seconds=*/100);
	assert_int_equal(w.transfers, 1);
}

/* Two broken links leave the witness as the only member with four contacts. */
static void a_witness_leads_if_only_it_reaches_everybody(void **state)
{
	struct world w = {.leader = 2};
	(void)state;
	w.contacts[1].witness = w.cut[2][3] = w.cut[4][5] = true;
	run_seconds(&w, /*seconds=*/100);
	assert_int_equal(w.leader, 1);
	assert_int_equal(w.transfers, 1);
}

/* The witness asks the same member again only after 600 s. */
static void a_witness_asks_each_member_once_if_transfers_fail(void **state)
{
	struct world w = {.leader = 1, .transfers_fail = true};
	(void)state;
	w.contacts[1].witness = true;
	run_seconds(&w, /*seconds=*/590);
	assert_int_equal(w.transfers, NODES - 1);
	w.transfers_fail = false;
	run_seconds(&w, /*seconds=*/20);
	assert_int_not_equal(w.leader, 1);
}

static void no_transfer_if_all_members_are_witnesses(void **state)
{
	struct world w = {.leader = 1};
	(void)state;
	for (uint64_t i = 1; i <= NODES; i++)
		w.contacts[i].witness = true;
	run_seconds(&w, /*seconds=*/100);
	assert_int_equal(w.transfers, 0);
}

/* majority_us is the round trip to the second nearest member, which completes a majority of five:
 * 30,000 + 700. */
static void a_distant_leader_hands_over_once_to_the_nearest_voter(void **state)
{
	struct world w = {.leader = 1, .latency_us = {0, 500, 900, 700, 300, 700}};
	(void)state;
	run_seconds(&w, /*seconds=*/20);
	w.latency_us[1] = 30000;
	run_seconds(&w, /*seconds=*/11);
	assert_int_equal(w.leader, 4);
	assert_int_equal(w.contacts[1].majority_us, 30700);
	run_seconds(&w, /*seconds=*/2000);
	assert_int_equal(w.transfers, 1);
}

static void jitter_between_equally_distant_members_causes_no_transfer(void **state)
{
	(void)state;
	for (int64_t latency_us = 0; latency_us <= 15000; latency_us += 5000) {
		struct world w = {.leader = 1};
		for (uint64_t i = 1; i <= NODES; i++) {
			w.latency_us[i] = latency_us;
			w.jitter_us[i] = 15000;
		}
		run_seconds(&w, /*seconds=*/3600);
		assert_int_equal(w.transfers, 0);
	}
}

/* The long delay lasts only 8 s. The lasting one is below the margin of 2 ms. */
static void small_latency_gain_or_brief_delay_causes_no_transfer(void **state)
{
	struct world w = {.leader = 1};
	(void)state;
	for (int i = 0; i < 10; i++) {
		w.latency_us[1] = 500000;
		run_seconds(&w, /*seconds=*/8);
		w.latency_us[1] = 1900;
		run_seconds(&w, /*seconds=*/20);
	}
	assert_int_equal(w.transfers, 0);
}

/* The reasons are `move-leader`, large frames that fill the links, and a busy machine. The transfer
 * happens once the reason is gone. */
static void distant_leader_stays_while_manually_chosen_or_under_load(void **state)
{
	const struct contacts_self reasons[] = {
		{.chosen = true}, {.sends_bulk = true}, {.timer_delay_ms = 8}};
	(void)state;
	for (size_t i = 0; i < sizeof(reasons) / sizeof(reasons[0]); i++) {
		struct world w = {.leader = 1, .latency_us[1] = 30000};
		w.contacts[1].self = reasons[i];
		run_seconds(&w, /*seconds=*/1000);
		assert_int_equal(w.transfers, 0);
		w.contacts[1].self = (struct contacts_self){0};
		run_seconds(&w, /*seconds=*/5);
		assert_int_equal(w.transfers, 1);
	}
}

static void a_distant_leader_hands_over_between_large_saves(void **state)
{
	struct world w = {.leader = 1, .latency_us[1] = 30000};
	(void)state;
	for (int second = 0; second < 15; second++) {
		w.contacts[1].self.sends_bulk = second % 3 != 0;
		run_seconds(&w, /*seconds=*/1);
	}
	assert_int_equal(w.transfers, 1);
}

/* The large frames themselves cause that latency. Round trips are measured at every second tick, so
 * both phases are tried. */
static void latency_measured_during_bulk_sends_causes_no_transfer(void **state)
{
	(void)state;
	for (int phase = 0; phase < 2; phase++) {
		struct world w = {
			.leader = 1, .latency_us[1] = 300000, .now_ns = phase * CONTACTS_NOTE_NS};
		w.contacts[1].self.sends_bulk = true;
		run_seconds(&w, /*seconds=*/30);
		w.contacts[1].self.sends_bulk = false;
		w.latency_us[1] = 500;
		run_seconds(&w, /*seconds=*/30);
		assert_int_equal(w.transfers, 0);
	}
}

static void no_transfer_to_a_nearer_member_that_has_any_fault(void **state)
{
	(void)state;
	for (int fault = 0; fault < 6; fault++) {
		struct world w = {.leader = 1, .latency_us[1] = 30000};
		for (uint64_t i = 2; i <= NODES; i++) {
			w.unfit[i] = fault == 0;
			w.lags[i] = fault == 1;
			w.cut[i][i ^ 1] = fault == 2;
			w.contacts[i].witness = fault == 3;
			w.contacts[i].self.unhealthy = fault == 4;
			w.contacts[i].self.disk_delay_ms = fault == 5 ? 20 : 0;
		}
		run_seconds(&w, /*seconds=*/100);
		assert_int_equal(w.transfers, 0);
	}
}

/* Each member hands over once, and then does not offer to lead for 600 s. */
static void a_delay_that_follows_the_leader_does_not_bring_leadership_back(void **state)
{
	struct world w = {.leader = 1};
	(void)state;
	for (int second = 0; second < 600; second++) {
		for (uint64_t i = 1; i <= NODES; i++)
			w.latency_us[i] = i == w.leader ? 30000 : 500;
		run_seconds(&w, /*seconds=*/1);
	}
	assert_int_equal(w.transfers, NODES - 1);
}

/* The note has a u32 offer, the flags `witness` and `hears_us`, the count, and one unknown byte. */
static void a_note_can_grow_but_not_shrink(void **state)
{
	static const uint8_t note[] = {200, 0, 0, 0, 1, 1, 4, 99};
	struct contacts c = {.of = {{.id = 1}, {.id = 2}}};
	(void)state;
	contacts_handle_note(&c, /*from=*/1, (struct span){note, sizeof(note) - 2});
	assert_int_equal(c.of[0].offer_us, 0);
	contacts_handle_note(&c, /*from=*/1, (struct span){note, sizeof(note) - 1});
	contacts_handle_note(&c, /*from=*/2, (struct span){note, sizeof(note)});
	for (const struct contact *member = c.of; member < c.of + 2; member++) {
		assert_int_equal(member->offer_us, 200);
		assert_true(member->witness);
		assert_true(member->hears_us);
		assert_int_equal(member->count, 4);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(leader_transfers_once_if_a_link_fails_in_either_direction),
		cmocka_unit_test(transfers_that_do_not_help_become_rare_but_never_stop),
		cmocka_unit_test(the_pause_between_transfers_is_short_again_after_a_quiet_time),
		cmocka_unit_test(member_outage_causes_no_leadership_transfer),
		cmocka_unit_test(no_transfer_if_no_member_reaches_all_others),
		cmocka_unit_test(a_witness_hands_over_once_a_member_with_a_mount_can_lead),
		cmocka_unit_test(a_witness_leads_if_only_it_reaches_everybody),
		cmocka_unit_test(a_witness_asks_each_member_once_if_transfers_fail),
		cmocka_unit_test(no_transfer_if_all_members_are_witnesses),
		cmocka_unit_test(a_distant_leader_hands_over_once_to_the_nearest_voter),
		cmocka_unit_test(jitter_between_equally_distant_members_causes_no_transfer),
		cmocka_unit_test(small_latency_gain_or_brief_delay_causes_no_transfer),
		cmocka_unit_test(distant_leader_stays_while_manually_chosen_or_under_load),
		cmocka_unit_test(a_distant_leader_hands_over_between_large_saves),
		cmocka_unit_test(latency_measured_during_bulk_sends_causes_no_transfer),
		cmocka_unit_test(no_transfer_to_a_nearer_member_that_has_any_fault),
		cmocka_unit_test(a_delay_that_follows_the_leader_does_not_bring_leadership_back),
		cmocka_unit_test(a_note_can_grow_but_not_shrink),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
