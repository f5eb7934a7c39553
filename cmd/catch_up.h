/* catch_up.h: a mount that shows nothing yet would be taken for an empty one: so it appears once there is something to read. */
#ifndef TALLY_CMD_CATCH_UP_H
#define TALLY_CMD_CATCH_UP_H

#include "cmd/daemonize.h"
#include "store/store.h"

#include <signal.h>

/* Waits until the store has caught up with its cluster, and says on stderr how far it is. 0: mount now. That is also the answer if the first members of
 * a new cluster still have to meet, or if those that answer cannot help yet: reads wait then. -ETIMEDOUT and one line in `why`: the node has to copy
 * everything, and nobody answered within timeout=. -EINTR, likewise: one of the signals came, which are blocked, or nobody waits for the daemon any more. */
int catch_up(struct store *s, const struct daemonize *background, const sigset_t *signals,
	     char *why, size_t why_size);
/* Call after the mount. If the store has still not caught up, says on stderr that the mount succeeded and what it waits for. */
void catch_up_tell_mounted(struct store *s, const char *mountpoint);

#endif
