/* locks.h: a workload of file locks whose leases expire, and the checks of what apply does to
 * them. README.md lists the invariants. */
#ifndef TALLY_TESTS_SIM_LOCKS_H
#define TALLY_TESTS_SIM_LOCKS_H

#include "tests/sim/renewals.h"

/* The ids of the lock leases start here, apart from the leases of the other workloads. */
#define LOCKERS_FIRST_ID UINT64_C(0x7f000000)
#define LOCKERS_MAX 512u

enum fate { FATE_ABSENT, FATE_LIVE, FATE_EXPIRED };

/* A locker is one lease of the workload. */
struct locker {
	uint32_t ttl_s;
	struct moment renewed; /* The start of the last acknowledged grant or renewal. */
	enum fate fate;        /* The state after the latest entry that any machine has applied. */
	struct moment lapsed;  /* The time at which the lease last ceased to be live. */
};

extern struct lockers {
	struct locker all[LOCKERS_MAX];
	uint32_t count;
	uint64_t index; /* The latest entry that has set the fates. */
	bool finishing;
} lockers;

void lockers_begin(void);
/* Runs on a thread of a machine, until the machine stops or lockers.finishing is set. */
void *lockers_main(void *machine);
/* Checks that a lease that is not live has had its TTL since its last acknowledged renewal. */
void locker_check_lifetime(const struct locker *l);

static inline uint64_t locker_id(const struct locker *l)
{
	return LOCKERS_FIRST_ID + (uint64_t)(l - lockers.all);
}

#endif
