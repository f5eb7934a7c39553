/* campaign.h: runs many simulations, in one process per processor, and sums their event counts. */
#ifndef TALLY_TESTS_SIM_CAMPAIGN_H
#define TALLY_TESTS_SIM_CAMPAIGN_H

#include "tests/sim/world.h"

#include <stdio.h>

struct campaign {
	uint64_t runs; /* The number of finished runs, whether they passed or failed. */
	uint64_t failed;
	uint64_t first_failed; /* The lowest seed that failed. */
	double seconds;
	uint32_t jobs;
	uint64_t counts[HAPPENINGS_COUNT];
};

/* Runs `runs` seeds, starting at `from`. If `jobs` is 0, uses one process per processor. Each
 * process stops at its first failure. */
void campaign_run(struct campaign *c, uint64_t from, uint64_t runs, uint32_t jobs);
void campaign_print(const struct campaign *c, FILE *out);

#endif
