/* salvage.h: repairs the damaged data of a node when no other member has a copy. Only store/
 * uses it. */
#ifndef TALLY_STORE_RECOVERY_SALVAGE_H
#define TALLY_STORE_RECOVERY_SALVAGE_H

#include "base/error.h"
#include "store/mvcc/mvcc.h"

/* Makes the store and the log in DATA readable by dropping their damaged parts, even if the node
 * has renamed them out of the way. Each loss and each unreadable file is reported through `events`.
 * Undamaged data is not changed.
 *
 * The node then needs a new id (force_new_cluster.h), because it may have forgotten votes and
 * acknowledged entries. On failure, the function returns a negative errno and writes one line to
 * `why`. -EBUSY means that a daemon is running, and -ENODATA that neither log nor store exists. */
int store_salvage(const char *data, const struct mvcc_salvage_events *events, struct error *why);

#endif
