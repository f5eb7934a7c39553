/* uses.h: workloads other than plain reads and writes: transactions, hard links, leases,
 * compaction, old revisions and watches. */
#ifndef TALLY_TESTS_SIM_USES_H
#define TALLY_TESTS_SIM_USES_H

#include "tests/sim/machine.h"

void uses_begin(void);
/* Runs one random operation. Call it on a thread of the machine. */
void uses_act(struct machine *m);
/* The thread function that watches all keys until the machine stops. */
void *uses_watch(void *machine);
/* Writes a part of a file that has holes, changes its size, or renames it. */
void uses_change_sparse(struct machine *m);

#endif
