/* owners.h: chooses and checks the owners and groups that `publish` gives to shared files.
 *
 * The cluster stores numbers, and each machine gives them its own names. */
#ifndef TALLY_CMD_TALLYCTL_TREE_OWNERS_H
#define TALLY_CMD_TALLYCTL_TREE_OWNERS_H

#include "cmd/tallyctl/tree/listing.h"

/* Gives each file in `local` the owner and group that its name has in `shared`, and new names those
 * of the caller. So do hard links whose names have different ones. Drops all set-ID bits. */
void owners_keep_shared(struct listing *local, const struct listing *shared);
/* Warns in one line if publishing `local` gives files in `shared` to another owner. Otherwise, and
 * only with `groups`, it warns of another group. */
void owners_warn_changed(const struct listing *local, const struct listing *shared, bool groups);

#endif
