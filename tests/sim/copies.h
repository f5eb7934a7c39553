/* copies.h: rolls machines back to a snapshot of their disk, and starts clones from such snapshots.
 *
 * A rollback is safe only if the other voters answer the node's first hellos ("Rollbacks and
 * clones" in store/members/README.md). So a rollback waits until the other faults have ended,
 * and no new fault begins until the node has caught up. A clone may run during any fault. */
#ifndef TALLY_TESTS_SIM_COPIES_H
#define TALLY_TESTS_SIM_COPIES_H

#include "tests/sim/machine.h"

/* Schedules snapshots, rollbacks and clones until `until_ns`, if `wanted` is true. */
void copies_begin(bool wanted, int64_t until_ns);
/* Returns true while no other fault may begin. */
bool copies_need_calm(void);
/* Takes a snapshot of the machine's disk. */
void copies_take(struct machine *m);
/* Kills the machine of the last snapshot, and rolls its disk back. */
void copies_restore(void);
/* The store's callback `went_back`; the argument is the machine. */
void copies_went_back(void *machine);

#endif
