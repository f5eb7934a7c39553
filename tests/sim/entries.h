/* entries.h: clients hold leased files (NAME@lease@TTL) under a few names, for which they compete
 * with each other and with plain files. Call these functions on a thread of the machine. */
#ifndef TALLY_TESTS_SIM_ENTRIES_H
#define TALLY_TESTS_SIM_ENTRIES_H

#include "tests/sim/machine.h"

/* Leased files and conditional renames belong to this user, whose share of the quota runs out. */
#define ENTRIES_UID 1000u

void entries_begin(void);
/* Holds a leased file for a while, changes a plain file of such a name, or fills the quota. */
void entries_act(struct machine *m);
/* Checks that no leased file is left. Call it long after the clients have finished. */
void entries_check_gone(struct machine *m);

#endif
