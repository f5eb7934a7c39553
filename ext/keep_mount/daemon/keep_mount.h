/* keep_mount.h: starts and queries the keeper, the process that holds the FUSE connection open
 * while the daemon restarts (keep_mount=, ext/keep_mount). */
#ifndef TALLY_EXT_KEEP_MOUNT_DAEMON_KEEP_MOUNT_H
#define TALLY_EXT_KEEP_MOUNT_DAEMON_KEEP_MOUNT_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

/* Returns whether the command line is `tallyfs --keeper DATA`, with an optional -f anywhere. */
bool keep_mount_is_keeper(int argc, char **argv);
/* Runs `tallyfs --keeper DATA [-f]`, where a third argument implies -f. Returns an exit status. */
int keep_mount_run_keeper(char **argv);

/* Returns whether the keeper of DATA holds the mount on `mountpoint`, and then writes its absolute
 * path to `real`. It sends the mount no request, because that would wait for this daemon. If the
 * daemon `keeps` its mount, it warns of a mount of DATA that has lost its keeper. */
bool keep_mount_is_held(const char *data, const char *mountpoint, bool keeps, char real[PATH_MAX]);
/* Waits while the keeper of DATA holds the mount of the daemon `dead`. Returns true if another
 * daemon has taken it over. */
bool keep_mount_await_successor(const char *data, pid_t dead);

#endif
