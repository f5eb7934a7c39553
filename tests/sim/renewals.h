/* renewals.h: clients renew leases, and no lease may expire within its TTL after a renewal. */
#ifndef TALLY_TESTS_SIM_RENEWALS_H
#define TALLY_TESTS_SIM_RENEWALS_H

#include "tests/sim/machine.h"

/* The monotonic clocks of all machines at one moment. */
struct moment {
	bool known;
	int64_t mono_ns[MACHINES_MAX];
};

struct moment moment_now(void);
/* Returns true if `ns` lie between the moments on some machine's clock, or if one is not known. */
bool moments_span(const struct moment *from, const struct moment *to, int64_t ns);

void renewals_begin(void);
/* Grants and renews leases until the machine stops or the run ends. This is a thread's function. */
void *renewals_main(void *machine);
/* Ends the renewals, so that the cluster can come to rest. */
void renewals_finish(void);

#endif
