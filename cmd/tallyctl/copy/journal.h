/*
 * journal.h: the record from which an unfinished install is taken back. This header is private to
 * the folder. A function that returns an int returns 0 or a negative errno.
 *
 * An install is finished when the state is saved with a higher `installs`.
 */
#ifndef TALLY_CMD_TALLYCTL_COPY_JOURNAL_H
#define TALLY_CMD_TALLYCTL_COPY_JOURNAL_H

#include "cmd/tallyctl/copy/state.h"

/* Both lists have the same names. The contents of `before` must be durable (content.h). */
int copy_journal_write(const struct copy *c, const struct copy_files *before,
		       const struct copy_files *after);
/* Records that COMMAND is about to begin. */
int copy_journal_note_command(const struct copy *c);
/* Brings the old files back, except those that were edited since. *ran tells whether COMMAND had
 * begun. The journal stays. Returns -ENOENT if no install is unfinished, and prints other
 * errors. */
int copy_journal_undo(const struct copy *c, bool *ran);
void copy_journal_remove(const struct copy *c);

#endif
