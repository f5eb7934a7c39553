/* replay.h: stores the rows of etcd's snapshot as revisions. Private to ext/etcd/import/. */
#ifndef TALLY_EXT_ETCD_IMPORT_REPLAY_H
#define TALLY_EXT_ETCD_IMPORT_REPLAY_H

#include "ext/etcd/import/etcd_db.h"

/* Fills a new store, which has its leases already, up to the snapshot's revision. It stops early
 * if the store outgrows the quota. On failure, it writes one line to s->why. */
int replay_rows(struct etcd_db *s, struct mvcc *m, struct apply *a, struct leases *leases);
/* Fails if the new store has an I/O error, is far larger than etcd's rows (-E2BIG), or nearly fills
 * the quota (-EDQUOT). `done_bytes` of the rows are stored so far. Errors go to s->why. */
int replay_check_store(const struct etcd_db *s, struct mvcc *m, uint64_t done_bytes);

#endif
