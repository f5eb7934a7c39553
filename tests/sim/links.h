/* links.h: faults of single network links, in one or both directions. */
#ifndef TALLY_TESTS_SIM_LINKS_H
#define TALLY_TESTS_SIM_LINKS_H

#include "tests/sim/machine.h"

/* Cuts one link of the machine for a while. faults.c mixes this with the other faults. */
void links_cut_one(struct machine *m);
/* In some runs, makes broken links of the leader the only faults, and returns true. Such a run
 * checks that all members have a leader again, after one hand-over at most. */
bool links_begin_alone(void);

#endif
