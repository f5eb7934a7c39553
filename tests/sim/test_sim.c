/* Runs SIM_SEEDS simulations (default 20) of one simulated minute each, and tests that a seed
 * replays exactly. `make sim` runs any number of seeds.
 *
 * The simulator checks its invariants itself, and c.failed counts the seeds that have violated one.
 * c.counts[] sums the events of all runs (happenings.h). The lower limits on them prove that the
 * runs have reached those situations, so that a test can't pass by doing nothing. The first seed
 * selects the kind of run. */
#include "tests/sim/campaign.h"
#include "tests/sim/simulation.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#define SEEDS 20
#define PAIRS 40      /* The number of runs with two members. */
#define PROMOTIONS 30 /* The number of runs that promote a learner. */
#define CUT_SEEDS_MIN 12
#define ACCOUNT_SEEDS 6u
#define ENTRY_SEEDS 12u
#define PAUSE_SEEDS 12
#define SEEDS_PER_CUT_SEED 32
#define JOB_PER_PROCESSOR 0

static uint64_t seeds_given(void)
{
	const char *given = getenv("SIM_SEEDS");
	return given ? strtoull(given, NULL, 10) : SEEDS;
}

static void nothing_is_violated_in_any_schedule(void **state)
{
	struct campaign c;
	const uint64_t seeds = seeds_given();
	(void)state;
	campaign_run(&c, /*from=*/1, seeds, JOB_PER_PROCESSOR);
	campaign_print(&c, stdout);
	assert_int_equal(c.failed, 0);
	assert_int_equal(c.runs, seeds);
	assert_true(c.counts[HAPPENED_write_done] > 50 * seeds);
	assert_true(c.counts[HAPPENED_read_done] > 50 * seeds);
	assert_true(c.counts[HAPPENED_applied_ahead] > 10 * seeds);
	assert_true(c.counts[HAPPENED_leased_read] > seeds);
	assert_true(c.counts[HAPPENED_lease_renewed] > 10 * seeds);
	assert_true(c.counts[HAPPENED_lease_expired] > seeds);
	assert_true(c.counts[HAPPENED_locks_kept] > seeds);
	assert_true(c.counts[HAPPENED_lease_revived] > seeds);
	assert_true(c.counts[HAPPENED_locks_yielded] > seeds);
	assert_true(c.counts[HAPPENED_write_fenced] > seeds);
	assert_true(c.counts[HAPPENED_tree_published] > seeds);
	assert_true(c.counts[HAPPENED_tree_rolled_back] > seeds / 2);
	assert_true(c.counts[HAPPENED_tree_confirmed] > 0 && c.counts[HAPPENED_tree_undone] > 0);
	assert_true(c.counts[HAPPENED_mirror_compared] > 10 * seeds);
	assert_true(c.counts[HAPPENED_mirror_barrier] > 2 * seeds);
	assert_true(c.counts[HAPPENED_leader] > seeds);
	assert_true(c.counts[HAPPENED_exit_noticed] > seeds / 2);
	assert_true(c.counts[HAPPENED_false_exit] > seeds / 2);
}

/* A member continues alone when the other hands its vote over, or when an operator forces it to.
 * The runs must also include refused forces, power cuts during a change of voters, and disks that
 * were rolled back. */
static void a_pair_loses_nothing_when_one_member_continues_alone(void **state)
{
	struct campaign c;
	(void)state;
	campaign_run(&c, SIMULATION_PAIR_SEEDS, PAIRS, JOB_PER_PROCESSOR);
	campaign_print(&c, stdout);
	assert_int_equal(c.failed, 0);
	assert_int_equal(c.runs, PAIRS);
	assert_true(c.counts[HAPPENED_write_done] > 20 * PAIRS);
	assert_true(c.counts[HAPPENED_handed_over] > PAIRS);
	assert_true(c.counts[HAPPENED_forced] > PAIRS);
	assert_true(c.counts[HAPPENED_force_refused] > PAIRS);
	assert_true(c.counts[HAPPENED_change_cut] > PAIRS);
	assert_true(c.counts[HAPPENED_found_older] > 0);
	assert_true(c.counts[HAPPENED_forced_old_disk] > 0);
}

/* In each run, a learner fetches a large backlog under a steady load. Its promotion must commit
 * without waiting for that backlog, and not much later than the link allows. Some learners must
 * need a snapshot. */
static void a_promotion_over_a_slow_link_is_neither_early_nor_starved(void **state)
{
	struct campaign c;
	(void)state;
	campaign_run(&c, SIMULATION_PROMOTION_SEEDS, PROMOTIONS, JOB_PER_PROCESSOR);
	campaign_print(&c, stdout);
	assert_int_equal(c.failed, 0);
	assert_int_equal(c.counts[HAPPENED_promoted], PROMOTIONS);
	assert_true(c.counts[HAPPENED_write_done] > 20 * PROMOTIONS);
	assert_true(c.counts[HAPPENED_installed] > 0);
}

/* Clients cut the history of files, amid crashes, compactions, snapshots and full disks. Each read
 * of an old revision must give its true content, or an error if a cut covers it. */
static void the_past_is_right_or_hidden_whatever_meets_a_cut(void **state)
{
	struct campaign c;
	const uint64_t seeds = seeds_given() / SEEDS_PER_CUT_SEED + CUT_SEEDS_MIN;
	(void)state;
	campaign_run(&c, SIMULATION_CUT_SEEDS, seeds, JOB_PER_PROCESSOR);
	campaign_print(&c, stdout);
	assert_int_equal(c.failed, 0);
	assert_int_equal(c.runs, seeds);
	assert_true(c.counts[HAPPENED_history_cut] > 3 * seeds);
	assert_true(c.counts[HAPPENED_past_hidden] > 50 * seeds);
	assert_true(c.counts[HAPPENED_past_spared] > 50 * seeds);
	assert_true(c.counts[HAPPENED_past_restored] > seeds);
	assert_true(c.counts[HAPPENED_past_open] > 0);
	assert_true(c.counts[HAPPENED_past_gap] > 0);
	assert_true(c.counts[HAPPENED_cut_refused] > 0);
	assert_true(c.counts[HAPPENED_cut_compacted] > 0);
	assert_true(c.counts[HAPPENED_cut_installed] > 0);
	assert_true(c.counts[HAPPENED_sweep_unpacked] > 0);
	assert_true(c.counts[HAPPENED_sweep_died] > 0);
	assert_true(c.counts[HAPPENED_sweep_full] > 0);
	assert_true(c.counts[HAPPENED_store_copied] > seeds);
	assert_true(c.counts[HAPPENED_erased] > seeds);
	assert_true(c.counts[HAPPENED_mirror_jump] > 0);
}

/* Writers pause with a held save, while others change the file and delete its history. The runs
 * must reach every answer to the question whether the save was committed. */
static void a_paused_writer_never_repeats_its_held_save(void **state)
{
	struct campaign c;
	(void)state;
	campaign_run(&c, SIMULATION_PAUSE_SEEDS, PAUSE_SEEDS, JOB_PER_PROCESSOR);
	campaign_print(&c, stdout);
	assert_int_equal(c.failed, 0);
	assert_int_equal(c.runs, PAUSE_SEEDS);
	assert_true(c.counts[HAPPENED_save_found] > 3 * PAUSE_SEEDS);
	assert_true(c.counts[HAPPENED_save_found_after_cut] > PAUSE_SEEDS);
	assert_true(c.counts[HAPPENED_save_unknown] > PAUSE_SEEDS / 2);
	assert_true(c.counts[HAPPENED_save_absent] > 0);
	assert_true(c.counts[HAPPENED_save_still_held] > 0);
}

/* Members bind names whose numbers clash, amid crashes, snapshots and partitions. */
static void an_account_keeps_its_cluster_id_on_members_and_mirrors(void **state)
{
	struct campaign c;
	(void)state;
	campaign_run(&c, SIMULATION_ACCOUNT_SEEDS, ACCOUNT_SEEDS, JOB_PER_PROCESSOR);
	campaign_print(&c, stdout);
	assert_int_equal(c.failed, 0);
	assert_int_equal(c.runs, ACCOUNT_SEEDS);
	assert_true(c.counts[HAPPENED_accounts_read] > 10 * ACCOUNT_SEEDS);
	assert_true(c.counts[HAPPENED_accounts_mirrored] > ACCOUNT_SEEDS);
}

/* A quarter of these seeds have a full quota, and another quarter have cuts. */
static void no_swap_is_lost_and_no_entry_takes_over_a_file(void **state)
{
	struct campaign c;
	(void)state;
	campaign_run(&c, SIMULATION_ENTRY_SEEDS, ENTRY_SEEDS, JOB_PER_PROCESSOR);
	campaign_print(&c, stdout);
	assert_int_equal(c.failed, 0);
	assert_int_equal(c.runs, ENTRY_SEEDS);
	assert_true(c.counts[HAPPENED_swap_done] > 10 * ENTRY_SEEDS);
	assert_true(c.counts[HAPPENED_swap_cancelled] > ENTRY_SEEDS);
	assert_true(c.counts[HAPPENED_entry_written] > ENTRY_SEEDS);
	assert_true(c.counts[HAPPENED_entry_restored] > 0);
	assert_true(c.counts[HAPPENED_entry_taken] > 0);
	assert_true(c.counts[HAPPENED_entry_no_space] > 0);
}

static void a_seed_replays_exactly(void **state)
{
	(void)state;
	/* Seed 1 keeps the linearizability checker busy for seconds, so only the test above runs
	 * it. */
	for (uint64_t seed = 2; seed <= 4; seed++) {
		assert_true(simulation_run(seed, TRACE_OFF));
		uint64_t hash = world_hash();
		assert_true(simulation_run(seed, TRACE_OFF));
		assert_int_equal(world_hash(), hash);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_seed_replays_exactly),
		cmocka_unit_test(a_promotion_over_a_slow_link_is_neither_early_nor_starved),
		cmocka_unit_test(nothing_is_violated_in_any_schedule),
		cmocka_unit_test(the_past_is_right_or_hidden_whatever_meets_a_cut),
		cmocka_unit_test(a_paused_writer_never_repeats_its_held_save),
		cmocka_unit_test(an_account_keeps_its_cluster_id_on_members_and_mirrors),
		cmocka_unit_test(no_swap_is_lost_and_no_entry_takes_over_a_file),
		cmocka_unit_test(a_pair_loses_nothing_when_one_member_continues_alone),
	};
	simulation_setup();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
