/* floor.h: the oldest revision that the clients of one root may read, as etcd's Compact sets it.
 *
 * The floor is replicated, and deletes nothing. The store's own compact revision can be higher.
 * Errors are those of mvcc.h. */
#ifndef TALLY_EXT_ETCD_KEYS_FLOOR_H
#define TALLY_EXT_ETCD_KEYS_FLOOR_H

#include "store/mvcc/mvcc.h"

/* Reads the floor of a root, on any thread. A restore or a recovery raises it for all roots
 * (mvcc/leap.h). *out is -1 if nothing has set one. */
int kv_floor_get(struct mvcc *m, struct span root, int64_t *out);
/* Gets the oldest revision that the clients of a root can read, on any thread. That is the floor or
 * the store's compact revision, and at least 1. */
int kv_oldest_revision(struct mvcc *m, struct span root, uint64_t *out);
/* Stores the floor of a root. Call it between mvcc_begin and mvcc_end. */
void kv_floor_set(struct mvcc *m, struct span root, uint64_t revision);

#endif
