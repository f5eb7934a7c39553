/* hold.h: the local edits that `--edits publish` leaves to a person, because they are more often
 * accidents. A full disk empties a file, and reinstalling a package replaces its directory. With
 * other values of --edits, nothing is held. This header is private to the folder. */
#ifndef TALLY_EXT_ADOPT_COPY_HOLD_H
#define TALLY_EXT_ADOPT_COPY_HOLD_H

#include "ext/adopt/copy/state.h"

/* Counts the held `edits`, and adds them with mode 0 to `held`, unless that is NULL. If there are
 * any, `why` names a path and the remedy. Call it after the scan that has found the edits. */
size_t copy_hold_find(const struct copy *c, const struct copy_files *shared,
		      const struct copy_files *edits, struct copy_files *held, struct error *why);
/* Records the directories of a locked copy, and releases each PATH that has no edits left. After an
 * error, the holds stay as they were. */
void copy_hold_update(const struct copy *c);

/* A pure function. The lists have the same directories, with their identities as digests. Returns
 * true if `top` is another directory now. A purge can't remove a mount point, or a directory with a
 * user's file, so it also counts if most subdirectories, and at least two, were created again. */
bool copy_hold_is_replaced(const struct copy_files *known, const struct copy_files *now,
			   const char *top);

#endif
