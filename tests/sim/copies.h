/* copies.h: machines that are put back to a snapshot of their disk, and clones made from one.
 *
 * A rollback is safe only if the other voters answer the node's first hellos (boots.md).
 * So a rollback waits until the other faults have ended, and no new one begins until the node has
 * caught up. A clone may run during any fault. */
#ifndef TALLY_TESTS_SIM_COPIES_H
#define TALLY_TESTS_SIM_COPIES_H

#include "tests/sim/machine.h"

/* Makes snapshots, rollbacks and clones until that time, if `wanted`. */
void copies_begin(bool wanted, int64_t until_ns);
/* Returns true while no other fault may begin. */
bool copies_need_calm(void);
/* The store's callback `went_back`; the argument is the machine. */
void copies_went_back(void *machine);

#endif
