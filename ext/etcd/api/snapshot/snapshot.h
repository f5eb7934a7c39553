/* snapshot.h: the method Snapshot of the service Maintenance. ext/etcd/README.md has the design.
 * All functions run on the etcd thread. */
#ifndef TALLY_EXT_ETCD_API_SNAPSHOT_SNAPSHOT_H
#define TALLY_EXT_ETCD_API_SNAPSHOT_SNAPSHOT_H

#include "ext/etcd/api/service.h"

#define ETCD_SNAPSHOTS_MAX 4u /* A node refuses further calls while it serves this many. */
/* A call ends once its client has read nothing for this long. */
#define ETCD_SNAPSHOT_STALL_S 30

/* The state of a call. */
struct etcd_snapshot_call {
	struct etcd_snapshot *snapshot; /* The call's snapshot, or NULL before and after it. */
};

struct etcd_snapshots *etcd_snapshots_new(struct etcd_service *service);
void etcd_snapshots_tick(struct etcd_snapshots *all, int64_t now_ns);
/* Waits until all threads have ended. All calls must have been released. */
void etcd_snapshots_stop(struct etcd_snapshots *all);
void etcd_snapshots_free(struct etcd_snapshots *all);

void etcd_snapshot_request(struct etcd_call *call);
void etcd_snapshot_drained(struct etcd_call *call);
/* Detaches the call from its snapshot, and tells the worker to stop and close the file. */
void etcd_snapshot_release(struct etcd_call *call);

#endif
