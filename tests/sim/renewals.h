/* renewals.h: clients renew leases, and no lease may expire within its TTL after a renewal. */
#ifndef TALLY_TESTS_SIM_RENEWALS_H
#define TALLY_TESTS_SIM_RENEWALS_H

#include "tests/sim/machine.h"

void renewals_begin(void);
/* Grants and renews leases until the machine stops or the run ends. This is a thread's function. */
void *renewals_main(void *machine);
/* Ends the renewals, so that the cluster can come to rest. */
void renewals_finish(void);

#endif
