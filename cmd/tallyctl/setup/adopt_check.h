/* adopt_check.h: finds what would break if a local directory became a link into the mount. */
#ifndef TALLY_CMD_TALLYCTL_SETUP_ADOPT_CHECK_H
#define TALLY_CMD_TALLYCTL_SETUP_ADOPT_CHECK_H

#include "cmd/tallyctl/tree/import.h"

/*
 * Refuses a directory that can't be renamed, or that a node of this machine needs in order to
 * start. `directory` is absolute, without symlinks. Returns an enum ctl_exit, and has printed any
 * error.
 */
int adopt_check_directory(const char *directory);
/*
 * Refuses a directory in which a package owns a file, and names the directories in it that are
 * safe. An update or a purge on one machine would change the files of all. Returns as above.
 */
int adopt_check_packages(const char *directory);
/* Refuses if the link would give a file another owner or group. Returns as above. */
int adopt_check_owners(const struct import *i);
/*
 * Warns on stderr of files that booting or a login needs, of symlinks that leave the tree, and of
 * files that more users can reach in the mount. The directory's name is absolute, without symlinks.
 */
void adopt_warn(const struct import *i);

#endif
