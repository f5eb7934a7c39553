/* force_new_cluster.h: makes a new cluster from one node's data after the quorum is lost for
 * good. */
#ifndef TALLY_STORE_NODE_RECOVERY_FORCE_NEW_CLUSTER_H
#define TALLY_STORE_NODE_RECOVERY_FORCE_NEW_CLUSTER_H

#include "base/error.h"
#include "store/node/recovery/restore.h"

/* Makes the stopped node in DATA the only member of a new cluster. The node keeps its name, all
 * keys and all history. It also keeps its address if `address` (HOST:PORT) is NULL.
 * Log entries that are not known to be committed are applied
 * too, because some may have been acknowledged.
 *
 * After a crash or an error, call the function again to resume. No daemon starts on DATA until
 * it has succeeded. On failure, it returns a negative errno and writes one line to `why`. -EBUSY
 * means that a daemon is running. */
int store_recover(const char *data, const char *address, struct restored *out, struct error *why);

#endif
