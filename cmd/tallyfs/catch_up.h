/* catch_up.h: delays the mount until the node has received the cluster's data. If the daemon
 * mounted earlier, programs would see a file system that seems empty. */
#ifndef TALLY_CMD_TALLYFS_CATCH_UP_H
#define TALLY_CMD_TALLYFS_CATCH_UP_H

#include "base/error.h"
#include "cmd/tallyfs/daemonize.h"
#include "store/store.h"

#include <signal.h>

/* Waits until the store has caught up with its cluster, and prints the progress on stderr.
 *
 * Returns 0 if the daemon should mount now. That includes a new cluster whose members have not
 * reached each other yet, and a cluster that answers but cannot serve yet. Reads on the mount then
 * wait.
 *
 * Returns -ETIMEDOUT if the node has no data and no member answered within timeout=. Returns -EINTR
 * if one of the blocked `signals` arrived, or the waiting parent process has gone. Both errors
 * write one line into `why`. */
int catch_up(struct store *s, const struct daemonize *background, const sigset_t *signals,
	     struct error *why);
/* Call this after the mount. If the store has still not caught up, it prints on stderr what the
 * mount waits for. */
void catch_up_warn_if_behind(struct store *s, const char *mountpoint);
/* Pauses briefly. Returns true if one of `signals` has arrived, or the waiting parent has gone. */
bool catch_up_cancelled(const struct daemonize *background, const sigset_t *signals);

#endif
