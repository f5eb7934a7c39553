/* in_mount.h: checks the FILE of `hold` or `lock`, without asking a node. */
#ifndef TALLY_CMD_TALLYCTL_PROGRAMS_IN_MOUNT_H
#define TALLY_CMD_TALLYCTL_PROGRAMS_IN_MOUNT_H

#include <limits.h>

/* Resolves the directory of `path` into `dir`, and refuses it unless it is in a tallyfs mount.
 * Elsewhere, as before the mount is up, a lock would work but guard nothing. Returns an enum
 * ctl_exit, and has printed any error. */
int in_mount_check(const char *path, char dir[PATH_MAX]);

#endif
