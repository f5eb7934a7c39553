/* status.h: the status, the faults and the counters that a node shows to all its threads. */
#ifndef TALLY_STORE_SERVER_STATUS_H
#define TALLY_STORE_SERVER_STATUS_H

#include "base/histogram.h"
#include "store/monitor/liveness.h"

#include <pthread.h>
#include <stdatomic.h>

/* This node's standing, as other threads see it. */
struct standing {
	uint64_t id; /* its incarnation while it has none */
	uint64_t cluster_id;
	char name[STORE_NAME_MAX];
	struct members members;
	char health[STORE_HEALTH_BYTES]; /* empty: nothing to say */
	struct hearing heard;
	char silent[STORE_HEALTH_BYTES]; /* members that are not heard; "none" */
	/* the address of a member whose host name does not resolve; empty: none */
	char unresolved[128];
	int64_t forged_ns; /* when a frame came whose seal does not open; 0: never */
	/* when one came that was sealed, and this node has no secret, or the other way round */
	int64_t unsealed_ns;
	int64_t at_ns; /* when all this was so */
	bool begins;   /* struct store_progress */
};

/* The status that the loop thread publishes. Other threads read `raft` and `cluster` under the
 * mutex. Only the loop thread uses the remaining fields. */
struct status_board {
	pthread_mutex_t mutex;
	pthread_cond_t changed; /* The loop signals this when the role, leader or term changes. */
	struct raft_status raft;
	struct standing cluster;
	int64_t health_ns;        /* The monotonic time at which cluster.health last changed. */
	bool health_logged;       /* The current text of cluster.health has been logged. */
	uint64_t frames_forged;   /* The transport's count of forged frames at the last update. */
	uint64_t frames_unsealed; /* The transport's count of unsealed frames at the last update. */
};

/* The faults of this node. Any thread may read and set them. */
struct node_health {
	atomic_int disk_error; /* The negative errno that has stopped this node's replica, or 0. */
	atomic_bool disk_stalls; /* The log has waited for the disk for STORE_STALL_S seconds. */
	atomic_bool damaged;     /* Some data in the store has failed its checksum. */
	atomic_int boot_verdict; /* An enum boots_verdict: was this node rolled back or cloned? */
	atomic_bool
		boot_unchecked; /* The members have not yet confirmed that its data is current. */
};

/* The counters behind @status and @metrics. Any thread may change them. */
struct node_counters {
	atomic_uint_fast64_t barriers;
	atomic_uint_fast64_t leased_reads;
	atomic_uint_fast64_t commands;
	atomic_uint_fast64_t read_rounds;
	atomic_uint_fast64_t read_questions;
	atomic_uint_fast64_t requests_refused;
	atomic_uint_fast64_t requests_replayed;
	struct histogram applies;
};

#endif
