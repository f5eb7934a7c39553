/* trees.h: publishes and rolls back one tree, with and without an undo, as tallyctl does.
 *
 * Each revision must show one whole version of the tree, and the same one on all machines. Each
 * change of that version must have exactly one cause: a publish, a rollback, or an undo that was
 * neither confirmed nor cancelled. */
#ifndef TALLY_TESTS_SIM_TREES_H
#define TALLY_TESTS_SIM_TREES_H

#include "tests/sim/machine.h"

/* Forgets the last run. */
void trees_begin(void);
/* Publishes, rolls back or reads the tree once. Call it on a thread of the machine. */
void trees_act(struct machine *m);
/* Drops the drafts whose clients have died, so that no lease ends during the audit. Call it on a
 * thread of the machine. */
void trees_finish(struct machine *m);
/* Reads the last revisions. All undos must be over by now. Call it on a thread of the machine. */
void trees_audit(struct machine *m);
/* Checks the causes of all changes, after the audit. */
void trees_check(void);

#endif
