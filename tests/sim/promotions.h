/* promotions.h: runs in which a learner fetches a large backlog over a slow link, under a steady
 * load that the link can carry. The promotion must commit without waiting for that backlog, and
 * must not come much later than the link allows. These runs have no other faults or clients. */
#ifndef TALLY_TESTS_SIM_PROMOTIONS_H
#define TALLY_TESTS_SIM_PROMOTIONS_H

#include <stdbool.h>

/* Draws the settings, and plays the whole run. Returns false if a check has failed. */
bool promotions_run(void);

#endif
