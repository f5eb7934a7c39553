/* owners.h: compares the owners and groups of local files with those of shared files.
 *
 * The cluster stores numbers, and each machine gives them its own names. */
#ifndef TALLY_CMD_TALLYCTL_TREE_OWNERS_H
#define TALLY_CMD_TALLYCTL_TREE_OWNERS_H

#include "cmd/tallyctl/tree/import.h"

#define OWNERS_TEXT_BYTES 512

/* Returns true if a local file has another owner or group than the shared file of its name. `text`
 * then names the first such file, with both names as this machine knows them. */
bool owners_differ(const struct import *i, char text[OWNERS_TEXT_BYTES]);
/* Warns of the first shared file that belongs to a system user or group, and has no local file to
 * compare with. Machines number those accounts in the order of installation. */
void owners_warn_unchecked(const struct listing *local, const struct listing *shared);
/* Warns in one line if publishing `local` gives files in `shared` to another owner. Otherwise, and
 * only with `groups`, it warns of another group. */
void owners_warn_changed(const struct listing *local, const struct listing *shared, bool groups);

#endif
