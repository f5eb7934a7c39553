/* old_names.h: finds the earlier names of files that a publish has renamed, for an erasure. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_OLD_NAMES_H
#define TALLY_CMD_TALLYCTL_HISTORY_OLD_NAMES_H

#include "cmd/tallyctl/ctl.h"

/* Appends those names of the files at or below `path` that lie outside of it, encoded as
 * cut_target.renamed. Returns an enum ctl_exit, and has printed any error. */
int old_names_find(struct ctl *ctl, struct span path, struct writer *out);

#endif
