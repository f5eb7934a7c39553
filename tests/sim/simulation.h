/* simulation.h: one run of the simulator: a cluster, a minute, a seed. */
#ifndef TALLY_TESTS_SIM_SIMULATION_H
#define TALLY_TESTS_SIM_SIMULATION_H

#include <stdbool.h>
#include <stdint.h>

/* Once a process. */
void simulation_setup(void);
/* From now on every run has leases, and clocks that run up to so much fast or slow (below 100). 0:
 * a third of the runs, with 10 %. */
void simulation_use_leases(uint32_t drift_percent);
/* False if something was violated, which has been printed then. What happened is in world.h until
 * the next run. */
bool simulation_run(uint64_t seed, bool print);

#endif
