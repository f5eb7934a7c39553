/* Tests leadership transfer after link failures. Members exchange notes over links that the test
 * cuts, and the leader hands over when it is advised to. */
#include "store/node/monitor/contacts.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define NODES 5

/* The arrays are indexed by member id. */
struct world {
	struct contacts contacts[NODES + 1];
	struct liveness_table heard[NODES + 1];
	bool cut[NODES + 1][NODES + 1];
	bool unfit[NODES + 1];
	bool lags[NODES + 1];
	bool old[NODES + 1]; /* The member does not say whether it is a witness. */
	bool transfers_fail;
	uint64_t leader;
	int hand_overs;
	int64_t now_ns;
};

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
		if (!w->old[id])
			contacts_encode_witness(c, &note);
		contacts_take_note(&w->contacts[to->id], id, (struct span){note.data, note.size});
		writer_clear(&note);
		contacts_encode_note(c, to, !w->unfit[id], w->now_ns, &note);
		liveness_record(&w->heard[to->id], id, w->now_ns);
		contacts_take_note(&w->contacts[to->id], id, (struct span){note.data, note.size});
		writer_free(&note);
	}
	uint64_t better = contacts_better_leader(c, &status, w->now_ns);
	w->hand_overs += better != 0;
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

static void the_leader_hands_over_once_whichever_way_its_link_is_broken(void **state)
{
	(void)state;
	for (int ways = 1; ways <= 3; ways++) {
		struct world w = {.leader = 1};
		run_seconds(&w, 10);
		w.cut[1][2] = ways & 1;
		w.cut[2][1] = ways & 2;
		w.unfit[3] = w.lags[4] = true;
		run_seconds(&w, 7);
		assert_int_equal(w.leader, 5);
		run_seconds(&w, 100);
		w.cut[1][2] = w.cut[2][1] = false;
		run_seconds(&w, 100);
		assert_int_equal(w.hand_overs, 1);
	}
}

static void a_member_that_dies_and_returns_moves_nothing(void **state)
{
	struct world w = {.leader = 1};
	(void)state;
	for (int round = 0; round < 4; round++) {
		run_seconds(&w, 20);
		/* The leader's link is cut first and restored last. */
		for (uint64_t i = 1; i <= NODES; i++) {
			uint64_t other = round % 2 ? NODES + 1 - i : i;
			w.cut[2][other] = w.cut[other][2] = round % 2 == 0;
			run_seconds(&w, other == 3 ? 2 : 0);
		}
	}
	run_seconds(&w, 20);
	assert_int_equal(w.hand_overs, 0);
}

static void leadership_rests_if_nobody_reaches_everybody(void **state)
{
	struct world w = {.leader = 1};
	(void)state;
	for (uint64_t i = 1; i <= NODES; i++)
		w.cut[i][i % NODES + 1] = true;
	run_seconds(&w, 100);
	assert_int_equal(w.hand_overs, 0);
}

static void a_witness_hands_over_once_a_member_with_a_mount_can_lead(void **state)
{
	struct world w = {.leader = 1, .unfit[3] = true, .lags[4] = true, .old[4] = true};
	(void)state;
	w.contacts[1].witness = w.contacts[2].witness = w.contacts[5].witness = true;
	run_seconds(&w, 100);
	assert_int_equal(w.hand_overs, 0);
	w.lags[4] = false;
	run_seconds(&w, 5);
	assert_int_equal(w.leader, 4);
	run_seconds(&w, 100);
	assert_int_equal(w.hand_overs, 1);
}

static void a_witness_leads_if_only_it_reaches_everybody(void **state)
{
	struct world w = {.leader = 2};
	(void)state;
	w.contacts[1].witness = w.cut[2][3] = w.cut[4][5] = true;
	run_seconds(&w, 100);
	assert_int_equal(w.leader, 1);
	assert_int_equal(w.hand_overs, 1);
}

static void a_witness_asks_each_member_once_if_transfers_fail(void **state)
{
	struct world w = {.leader = 1, .transfers_fail = true};
	(void)state;
	w.contacts[1].witness = true;
	run_seconds(&w, 590);
	assert_int_equal(w.hand_overs, NODES - 1);
	w.transfers_fail = false;
	run_seconds(&w, 20);
	assert_int_not_equal(w.leader, 1);
}

static void leadership_rests_among_witnesses(void **state)
{
	struct world w = {.leader = 1};
	(void)state;
	for (uint64_t i = 1; i <= NODES; i++)
		w.contacts[i].witness = true;
	run_seconds(&w, 100);
	assert_int_equal(w.hand_overs, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_leader_hands_over_once_whichever_way_its_link_is_broken),
		cmocka_unit_test(a_member_that_dies_and_returns_moves_nothing),
		cmocka_unit_test(leadership_rests_if_nobody_reaches_everybody),
		cmocka_unit_test(a_witness_hands_over_once_a_member_with_a_mount_can_lead),
		cmocka_unit_test(a_witness_leads_if_only_it_reaches_everybody),
		cmocka_unit_test(a_witness_asks_each_member_once_if_transfers_fail),
		cmocka_unit_test(leadership_rests_among_witnesses),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
