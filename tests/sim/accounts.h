/* accounts.h: clients that bind account names, whose numbers clash between the machines.
 *
 * In every table that a member or mirror shows, a name must have the cluster ID that it had when it
 * was first seen, and no other name may have that ID. An acknowledged binding must not be lost. */
#ifndef TALLY_TESTS_SIM_ACCOUNTS_H
#define TALLY_TESTS_SIM_ACCOUNTS_H

#include "tests/sim/machine.h"

/* Forgets the last run. */
void accounts_begin(void);
/* Binds a random name. Call it on a thread of a member. */
void accounts_bind_any(struct machine *m);
/* Checks the table of a member or mirror. Call it on one of its threads. */
void accounts_check(struct machine *m);

#endif
