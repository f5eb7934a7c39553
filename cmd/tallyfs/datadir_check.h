/* datadir_check.h: rejects a DATA directory that was named by mistake, such as a home directory. */
#ifndef TALLY_CMD_TALLYFS_DATADIR_CHECK_H
#define TALLY_CMD_TALLYFS_DATADIR_CHECK_H

#include "base/error.h"

/* Returns -ENOTEMPTY and writes one line into `why` if no node has used the data directory yet, but
 * it holds unrelated files. lost+found and a directory that leads to the mount point are allowed.
 * Both paths are absolute, and `mountpoint` may be empty. */
int datadir_check_unused(const char *data, const char *mountpoint, struct error *why);

#endif
