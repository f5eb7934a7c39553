/* cuts.h: clients that edit files, cut their history, and restore what is left of it.
 *
 * They choose cuts on their own machine, which may be far behind, and for the keys of all
 * workloads. A cut of a path must cover its old versions, and no version of an unrelated file. A
 * restored file must have its old content. past_reads.h and remains.h have the other checks. */
#ifndef TALLY_TESTS_SIM_CUTS_H
#define TALLY_TESTS_SIM_CUTS_H

#include "tests/sim/machine.h"

/* Forgets the last run. */
void cuts_begin(void);
/* Each of these runs one random operation. Call them on a thread of a member. */
void cuts_change(struct machine *m);
void cuts_read(struct machine *m);

#endif
