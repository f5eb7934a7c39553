/*
 * readiness.h: decides whether programs can read from this node now. /readyz and the notification
 * of systemd both use this check.
 */
#ifndef TALLY_CMD_TALLYFS_READINESS_H
#define TALLY_CMD_TALLYFS_READINESS_H

#include "store/store.h"

#include <stdatomic.h>

struct readiness {
	struct store *store;
	/* True if reads need a quorum, which is the case unless consistency=serial. */
	bool needs_quorum;
	/* True once the mount answers requests, or the node has started without a mount. */
	atomic_bool serves;
};

/*
 * Tries a read, and waits at most one second. If the node is not ready, returns false and writes
 * the reason into `why`. Any thread outside the store may call this until store_stop.
 */
bool readiness_check(struct readiness *r, char why[STORE_HEALTH_BYTES]);

#endif
