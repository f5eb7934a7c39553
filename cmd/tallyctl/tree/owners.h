/* owners.h: compares the owners and groups of local files with those of shared files.
 *
 * The cluster stores numbers, and each machine gives them its own names. */
#ifndef TALLY_CMD_TALLYCTL_TREE_OWNERS_H
#define TALLY_CMD_TALLYCTL_TREE_OWNERS_H

#include "cmd/tallyctl/tree/listing.h"

/* Warns in one line if publishing `local` gives files in `shared` to another owner. Otherwise, and
 * only with `groups`, it warns of another group. */
void owners_warn_changed(const struct listing *local, const struct listing *shared, bool groups);

#endif
