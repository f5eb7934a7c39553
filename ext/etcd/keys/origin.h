/* origin.h: the root below which the keys from a snapshot of etcd were stored.
 *
 * A node with another root serves the old revisions without the old keys, so it warns. */
#ifndef TALLY_EXT_ETCD_KEYS_ORIGIN_H
#define TALLY_EXT_ETCD_KEYS_ORIGIN_H

#include "store/mvcc/mvcc.h"

/* Stores the root. Call it between mvcc_begin and mvcc_end. */
void kv_origin_set(struct mvcc *m, struct span root);
/* Logs a warning if the store began as a snapshot of etcd, and its keys are in another root. */
void kv_origin_check(struct mvcc *m, struct span root);

#endif
