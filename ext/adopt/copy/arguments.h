/* arguments.h: lets commands take the local path of a copy. */
#ifndef TALLY_EXT_ADOPT_COPY_ARGUMENTS_H
#define TALLY_EXT_ADOPT_COPY_ARGUMENTS_H

#include "cmd/tallyctl/ext.h"
#include "ext/adopt/copy/state.h"
#include "cmd/tallyctl/locate/locate.h"

/* Returns true if `ctl` is connected to the node of a copy that has no problem. */
bool copy_uses_node(const struct copy_options *o, const struct ctl *ctl);

/* Locks a copy, and rolls back an install that a crash has interrupted. Returns an enum ctl_exit.
 * Always call copy_close. */
int copy_open_recovered(const struct ctl_options *o, const char *id, struct copy *c);
/* Rolls back an interrupted install of the copy that has `path` before connecting, because the node
 * may be down. Also warns of a path that is neither on disk nor tracked. Returns CTL_CONTINUE or an
 * exit status. */
int copy_recover_first(const struct ctl *ctl, const char *path);

#endif
