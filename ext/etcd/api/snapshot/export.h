/* export.h: writes the keys, leases, users and roles of one root as a database of etcd.
 * Private to ext/etcd/api/snapshot/. */
#ifndef TALLY_EXT_ETCD_API_SNAPSHOT_EXPORT_H
#define TALLY_EXT_ETCD_API_SNAPSHOT_EXPORT_H

#include "store/tables/lease.h"

#include <stdatomic.h>

/* etcd advises against a larger database. */
#define EXPORT_BYTES_MAX (UINT64_C(8) << 30)

struct export_job {
	struct mvcc *mvcc;
	struct leases *leases;
	struct span root;
	int fd;               /* An empty file, which gets the database. */
	atomic_bool canceled; /* Any thread may set this flag, to end the work soon. */
	/* The export sets the next two fields. */
	uint64_t revision;
	uint64_t size;
};

/* Writes the current state, and the history that clients can read. The call blocks, and delays
 * compaction meanwhile. Returns 0, an error of mvcc.h or pwrite(2), or one of these:
 *   -ECANCELED  job->canceled was set.
 *   -EFBIG      The file would exceed EXPORT_BYTES_MAX, or a value is too large for etcd.
 *   -ENOSPC     The file would take over half of the free disk.
 *   -EBUSY      Users or roles changed all the time. */
int export_database(struct export_job *job);

#endif
