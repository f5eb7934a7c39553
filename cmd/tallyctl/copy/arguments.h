/* arguments.h: lets commands take the local path of a copy. */
#ifndef TALLY_CMD_TALLYCTL_COPY_ARGUMENTS_H
#define TALLY_CMD_TALLYCTL_COPY_ARGUMENTS_H

#include "cmd/tallyctl/locate/locate.h"

/* If `path` is in a usable copy, fills `out` with its key and node, and returns true. */
bool copy_locate(const char *path, struct copied_path *out);
/* Appends ##NODE to the key if the path argument names a copy of this node's variant. Returns an
 * enum ctl_exit, and has printed any error. */
int copy_locate_variant(struct ctl *ctl, struct ctl_location *l);

#endif
