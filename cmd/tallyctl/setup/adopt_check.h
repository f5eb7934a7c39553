/* adopt_check.h: finds what must not be shared. The functions return an enum ctl_exit, and have
 * printed any error. */
#ifndef TALLY_CMD_TALLYCTL_SETUP_ADOPT_CHECK_H
#define TALLY_CMD_TALLYCTL_SETUP_ADOPT_CHECK_H

#include "cmd/tallyctl/copy/state.h"

/* Refuses a path with the key, configuration or data of a node. `local` is absolute. */
int adopt_check_local(const char *local);
/* Refuses to import what no copy would install, and without `all` the private files of a directory.
 * Warns if more users can reach the files in the mount. `files` is not empty. */
int adopt_check_import(const struct copy *c, const struct copy_files *files, bool all);

#endif
