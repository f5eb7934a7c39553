/* sim: runs the simulator. Environment variables select the runs:
 *
 *	SEED=n [TRACE=1]  Runs this seed twice. Both runs must be identical. TRACE=1 prints
 *	                  every event.
 *	RUNS=n [FROM=s]   Runs n seeds, starting at s (default 1), on all processors.
 *	DRIFT=p           In either mode, gives every run read leases, and clocks that drift by
 *	                  up to p %. Above 10, the simulator should find stale reads.
 *	MIRRORS=1         In either mode, gives every run mirrors.
 *
 * The exit status is 0 if no invariant was violated. */
#include "tests/sim/campaign.h"
#include "tests/sim/simulation.h"
#include "tests/sim/world.h"

#include <stdio.h>
#include <stdlib.h>

static uint64_t number(const char *name, uint64_t otherwise)
{
	const char *text = getenv(name);
	return text && *text ? strtoull(text, NULL, 10) : otherwise;
}

static int replay(uint64_t seed, enum trace trace)
{
	bool good = simulation_run(seed, trace);
	uint64_t hash = world_hash();
	if (good)
		good = simulation_run(seed, TRACE_OFF);
	else if (trace == TRACE_EVERY_EVENT)
		return 1;
	else
		simulation_run(seed, TRACE_OFF);
	printf("seed %llu: %s, hash %016llx and again %016llx\n", (unsigned long long)seed,
	       good ? "nothing violated" : "VIOLATION", (unsigned long long)hash,
	       (unsigned long long)world_hash());
	if (hash != world_hash())
		printf("the two runs differ: the simulator is not deterministic\n");
	return good && hash == world_hash() ? 0 : 1;
}

int main(void)
{
	struct campaign c;
	uint64_t seed = number("SEED", 0);
	simulation_setup();
	simulation_use_leases((uint32_t)number("DRIFT", 0) % 100);
	simulation_use_mirrors(number("MIRRORS", 0) != 0);
	if (seed != 0)
		return replay(seed, number("TRACE", 0) ? TRACE_EVERY_EVENT : TRACE_OFF);
	campaign_run(&c, number("FROM", 1), number("RUNS", 200), (uint32_t)number("JOBS", 0));
	campaign_print(&c, stdout);
	return c.failed == 0 ? 0 : 1;
}
