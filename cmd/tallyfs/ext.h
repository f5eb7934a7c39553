/* ext.h: all calls from the daemon's main program into ext/. */
#ifndef TALLY_CMD_TALLYFS_EXT_H
#define TALLY_CMD_TALLYFS_EXT_H

#include "cmd/tallyfs/daemon.h"

/* --- The steps of a run, in order ---
 *
 * Those that return an int return 0, or a negative errno with one line in `why` or d->why. After a
 * rollback of the disk, the steps from ext_configure on run again. */

/* Checks that the features' options fit together. */
int ext_check_options(struct options *o, struct error *why);
/* Resolves the paths in these options, before the daemon changes its directory. */
int ext_resolve_paths(struct daemon *d);
/* Loads a mirror's keys, and completes the configuration before the store is opened. */
int ext_configure(struct daemon *d, struct store_config *config);
void ext_store_opened(struct daemon *d);
/* Opens the features' ports, after the endpoint has started and before the mount. */
int ext_serve(struct daemon *d);
/* Reads a mirror's secret= again, as secret_reload does for a member. */
int ext_reload_keys(const char *file, struct error *why);
/* Closes the port of metrics=, so that a node that is stopping does not look ready. */
void ext_stop_reporting(void);
/* Stops the other servers, after the mount has ended, while the endpoint and the store still
 * run. */
void ext_stop(void);
/* Frees what the store has borrowed from ext/. The store must be closed. */
void ext_free(void);

/* --- The keeper, which holds the FUSE connection open while the daemon restarts --- */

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
