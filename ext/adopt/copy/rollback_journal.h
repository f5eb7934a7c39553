/* rollback_journal.h: the record from which an unfinished install is rolled back. This header is
 * private to the folder. A function that returns an int returns 0 or a negative errno.
 *
 * An install is finished when the state is saved with a higher `installs`. */
#ifndef TALLY_EXT_ADOPT_COPY_ROLLBACK_JOURNAL_H
#define TALLY_EXT_ADOPT_COPY_ROLLBACK_JOURNAL_H

#include "ext/adopt/copy/state.h"

/* Writes the journal. The lists have the same paths, and `before` has durable contents. */
int copy_journal_write(const struct copy *c, const struct copy_files *before,
		       const struct copy_files *after);
/* Records that COMMAND and the reloads of `units` (load.h) are about to begin. */
int copy_journal_note_commands(const struct copy *c, struct writer *units);
/* Records that the commands have run with the old files, which needs no free space. */
void copy_journal_note_reloaded(const struct copy *c);
/* Restores the old files, except those that were edited since. *ran is set if the reload commands
 * had begun, and the empty `units` gets their units. *restored is set if the old files are back,
 * which can be true after an error if they are not durable. The journal stays. Returns -ENOENT if
 * no install is unfinished, and prints other errors. */
int copy_journal_undo(const struct copy *c, bool *ran, bool *restored, struct writer *units);
void copy_journal_remove(const struct copy *c);

#endif
