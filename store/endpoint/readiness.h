/*
 * readiness.h: decides whether programs can read from this node now. /readyz and the notification
 * of systemd both use this check.
 */
#ifndef TALLY_STORE_ENDPOINT_READINESS_H
#define TALLY_STORE_ENDPOINT_READINESS_H

#include "store/store.h"

#include <stdatomic.h>

struct readiness {
	struct store *store;
	/* True if reads need a quorum, which is the case unless consistency=serial. */
	bool needs_quorum;
	/* True once the mount answers requests, or the node has started without a mount. */
	atomic_bool serves;
};

/* Any thread outside the store may call these functions until store_stop. */

/* Tries a read if that needs a quorum and one seems available. Otherwise succeeds only if the node
 * has started and may read without one. op->done runs within a second, possibly immediately. */
void readiness_probe(struct readiness *r, struct store_op *op);
/* Returns whether the result of a probe means ready. If not, writes the reason into `why`. */
bool readiness_evaluate(struct readiness *r, int probe_error, char why[STORE_HEALTH_BYTES]);
/* Runs readiness_probe, waits for its result, and passes that to readiness_evaluate. */
bool readiness_check(struct readiness *r, char why[STORE_HEALTH_BYTES]);

#endif
