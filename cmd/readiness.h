/* readiness.h: can programs read from this node now? /readyz and systemd get the same answer. */
#ifndef TALLY_CMD_READINESS_H
#define TALLY_CMD_READINESS_H

#include "store/store.h"

#include <stdatomic.h>

struct readiness {
	struct store *store;
	bool needs_quorum;  /* reads ask the cluster */
	atomic_bool serves; /* the mount answers, or the node runs without one */
};

/* Tries a read, and waits for it at most a second. If it fails, `why` has one line. Any thread but those of the store, until store_stop. */
bool readiness_check(struct readiness *r, char why[STORE_HEALTH_BYTES]);

#endif
