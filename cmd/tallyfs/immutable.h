/* immutable.h: the attribute that `chattr +i` sets.
 *
 * A daemon that mounts again by itself sets it on the directory below its mount. So no program can
 * save a file there in the moment between the two mounts. */
#ifndef TALLY_CMD_TALLYFS_IMMUTABLE_H
#define TALLY_CMD_TALLYFS_IMMUTABLE_H

#include <stdbool.h>

/* Sets or clears the attribute of an open directory, and returns true if that changed it. Only root
 * can do so, and only on file systems that have the attribute. */
bool immutable_set(int fd, bool immutable);

#endif
