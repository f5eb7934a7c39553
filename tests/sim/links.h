/* links.h: single links that break, one way or both. */
#ifndef TALLY_TESTS_SIM_LINKS_H
#define TALLY_TESTS_SIM_LINKS_H

#include "tests/sim/machine.h"

/* Cuts one link of the machine for a while. This is a fault among others. */
void links_cut_one(struct machine *m);
/* In some runs, makes broken links of the leader the only faults, and returns true. Such a run
 * checks that all members have a leader again, after one hand-over at most. */
bool links_begin_alone(void);

#endif
