/* remount.h: `mount -o remount`. It changes the kernel's mount flags without involving the daemon,
 * and rejects a change of any other option. */
#ifndef TALLY_CMD_TALLYFS_REMOUNT_H
#define TALLY_CMD_TALLYFS_REMOUNT_H

#include "base/error.h"
#include "cmd/tallyfs/options.h"

/* Remounts with the parsed command line `o`. On failure, returns a negative errno and writes one
 * line into `why`, which must not be NULL. */
int remount(const struct options *o, int argc, char **argv, struct error *why);

#endif
