/* simulation.h: one run of the simulator, which simulates a cluster for one minute from a seed. */
#ifndef TALLY_TESTS_SIM_SIMULATION_H
#define TALLY_TESTS_SIM_SIMULATION_H

#include "tests/sim/world.h"

#include <stdbool.h>
#include <stdint.h>

/* This many seeds, starting at this one, simulate a pair (pairs.h). */
#define SIMULATION_PAIR_SEEDS 1000000u
/* As many seeds, starting at this one, simulate a promotion over a slow link (promotions.h). */
#define SIMULATION_PROMOTION_SEEDS 2000000u
/* As many seeds, starting at this one, have cuts (cuts.h). Half of them have mirrors. */
#define SIMULATION_CUT_SEEDS 3000000u
/* As many seeds, starting at this one, have cuts and paused writers (paused_saves.h). */
#define SIMULATION_PAUSE_SEEDS 4000000u
/* As many seeds, starting at this one, bind account names (accounts.h), and have mirrors. */
#define SIMULATION_ACCOUNT_SEEDS 5000000u
/* As many seeds, starting at this one, have leased files (entries.h) and conditional renames. */
#define SIMULATION_ENTRY_SEEDS 6000000u

/* Call this once per process. */
void simulation_setup(void);
/* Gives all later runs read leases, and clocks that drift by up to `drift_percent` (below 100).
 * With 0, a third of the runs have leases, with a drift of 10 %. */
void simulation_use_leases(uint32_t drift_percent);
/* Runs one seed. If an invariant is violated, prints the violation and returns false. The run's
 * event counts and hash stay available through world.h until the next run. */
bool simulation_run(uint64_t seed, enum trace trace);
/* With `always`, every run has mirrors, and not only one in four. */
void simulation_use_mirrors(bool always);

#endif
