/* paused_saves.h: clients that hold a save as a mount does, and then pause, so that the cluster
 * publishes it. Meanwhile other clients overwrite, rename and delete the file, and cut or compact
 * its history (cuts.h).
 *
 * The writer then asks the production code what has become of its save (save_outcome.h), and sends
 * it again if the answer allows that. Each answer must be true, and no save may be applied
 * twice. */
#ifndef TALLY_TESTS_SIM_PAUSED_SAVES_H
#define TALLY_TESTS_SIM_PAUSED_SAVES_H

#include "tests/sim/machine.h"

/* Forgets the last run. */
void paused_saves_begin(void);
/* Runs one such save of the file `key`. In some runs it calls `disturb` before the writer
 * continues. Call it on a thread of a member. */
void paused_saves_run(struct machine *m, const char *key,
		      void (*disturb)(struct machine *m, const char *key));

#endif
