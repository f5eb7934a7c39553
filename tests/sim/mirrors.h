/* mirrors.h: two mirrors, of which the first follows the members and feeds the second.
 *
 * A mirror's content must equal the cluster's at each of its revisions (revisions.h). It must never
 * go back, not even after a crash. A read barrier must bring every revision that a member has
 * applied before. Once the faults have ended, a mirror must catch up by itself. */
#ifndef TALLY_TESTS_SIM_MIRRORS_H
#define TALLY_TESTS_SIM_MIRRORS_H

#include "tests/sim/machine.h"

/* Forgets the last run, and starts the mirrors if machine_settings asks for them. */
void mirrors_begin(void);
/* Adds the keyring, and for a mirror its upstreams, to a daemon's configuration. */
void mirrors_configure(struct machine *m, struct store_config *c);
/* Starts a mirror's readers, once its daemon is up. */
void mirrors_start_readers(struct machine *m);
/* Waits until the mirror's readers have ended. Call it on a thread of the mirror. */
void mirrors_await_readers(struct machine *m);
/* Notes the revision that a reader could see when the mirror died. */
void mirrors_machine_died(struct machine *m);
/* Stops the read barriers, so that only long polls bring changes from now on. */
void mirrors_finish(void);
/* Starts the last read on each mirror. */
void mirrors_audit(void);
/* Checks that the last reads have succeeded. Call it some time after the audit. */
void mirrors_check_converged(void);

#endif
