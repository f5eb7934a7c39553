/* immutable.h: the attribute that `chattr +i` sets.
 *
 * The directory below a mount is immutable, so that no program can save a file on the local disk
 * while nothing is mounted. */
#ifndef TALLY_CMD_LIB_IMMUTABLE_H
#define TALLY_CMD_LIB_IMMUTABLE_H

#include <stdbool.h>

/* These set and clear the immutable attribute of an open directory, and return true if it has
 * changed. Only root can do so, and only on file systems that have the attribute. */
bool immutable_set(int fd);
bool immutable_clear(int fd);

#endif
