/* working_copy.h: copies a node's data, so that `tallyctl recover` can fail without harm. */
#ifndef TALLY_STORE_RECOVERY_WORKING_COPY_H
#define TALLY_STORE_RECOVERY_WORKING_COPY_H

#include "base/error.h"

/* Durably copies identity, log and store into DATA/recovery, which is then a data directory itself.
 * DATA must be locked and settled (store/datadir.h). On failure, returns a negative errno and
 * writes one line to `why`. datadir_settle removes the copy. */
int working_copy_make(const char *data, struct error *why);
/* Adds the unchanged data to the copy, as hard links. When the copy replaces that data, it becomes
 * a store.kept.N. Errors are as above. */
int working_copy_keep_original(const char *data, struct error *why);
/* Rewrites a message about the copy, so that it names the original files. */
void working_copy_name_originals(const char *data, struct error *why);

#endif
