/* force_new_cluster.h: a new cluster from the data of one node, when the majority of the old one is
 * lost for good. */
#ifndef TALLY_STORE_RECOVERY_FORCE_NEW_CLUSTER_H
#define TALLY_STORE_RECOVERY_FORCE_NEW_CLUSTER_H

#include "store/recovery/restore.h"

/* Makes the node of DATA, which must not run, the only member of a new cluster. The node keeps its
 * name, its address, all keys and all history. Entries of its log that are not known to be
 * committed are applied as well: some of them may have been acknowledged. After a crash or an
 * error, call it again: it goes on where it was, and until it is done no daemon starts on DATA. On
 * failure a negative errno and one line in `why`; -EBUSY: a daemon runs. */
int store_recover(const char *data, struct restored *out, char *why, size_t why_size);

#endif
