/* immutable.h: the attribute that `chattr +i` sets.
 *
 * When the daemon replaces its own mount, it makes the underlying mount point directory immutable.
 * So no program can save a file on the local disk between the unmount and the new mount. */
#ifndef TALLY_CMD_TALLYFS_IMMUTABLE_H
#define TALLY_CMD_TALLYFS_IMMUTABLE_H

#include <stdbool.h>

/* These set and clear the immutable attribute of an open directory, and return true if it has
 * changed. Only root can do so, and only on file systems that have the attribute. */
bool immutable_set(int fd);
bool immutable_clear(int fd);

#endif
