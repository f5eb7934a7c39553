/* remains.h: looks for deleted versions in the members' LMDB files, in runs with cuts. */
#ifndef TALLY_TESTS_SIM_REMAINS_H
#define TALLY_TESTS_SIM_REMAINS_H

#include "tests/sim/machine.h"

/* If the member reports an erasure as done, checks that its file has never held the versions that
 * were deleted by then. Call it on a thread of the member. */
void remains_check_erasure(struct machine *m);
/* Runs the world until each member has finished its sweep and its erasure. Then checks that it has
 * every version that can be read, and no other. Returns false if a check has failed. */
bool remains_audit(void);

#endif
