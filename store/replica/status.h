/* status.h: the status, the faults and the counters that a node shows to all its threads. */
#ifndef TALLY_STORE_REPLICA_STATUS_H
#define TALLY_STORE_REPLICA_STATUS_H

#include "base/histogram.h"
#include "store/health/liveness.h"

#include <pthread.h>
#include <stdatomic.h>

/* This node's view of the cluster, as published for other threads. */
struct cluster_status {
	/* The id of this node. Until it has one, this is a random number that identifies the node
	 * (its incarnation). */
	uint64_t id;
	uint64_t cluster_id;
	char name[STORE_NAME_MAX];
	struct members members;
	/* The text that describes a problem with this node's membership, or an empty string. */
	char health[STORE_HEALTH_BYTES];
	enum health_code health_code;
	bool alone; /* See membership_is_alone. */
	struct liveness_table heard;
	/* The names of the members that have gone silent, or "none". */
	char silent[STORE_HEALTH_BYTES];
	/* The address of a member whose host name does not resolve, or an empty string. */
	char unresolved[128];
	int64_t forged_ns;   /* The time of the last frame that failed authentication, or 0. */
	int64_t unsealed_ns; /* The time of the last frame that was not encrypted, or 0. */
	int64_t at_ns;       /* The monotonic time at which this status was published. */
	bool begins;         /* The node is new, and has not found a running cluster. */
};

/* The status that the loop thread publishes. Other threads read `raft` and `cluster` under the
 * mutex. Only the loop thread uses the remaining fields. */
struct status_board {
	pthread_mutex_t mutex;
	pthread_cond_t changed; /* The loop signals this when the role, leader or term changes. */
	struct raft_status raft;
	struct cluster_status cluster;
	int64_t health_ns;  /* The monotonic time at which cluster.health last changed. */
	bool health_logged; /* The current text of cluster.health has been logged. */
	/* The transport's count of frames that failed authentication, at the last update. */
	uint64_t frames_forged;
	/* The transport's count of frames that were not encrypted, at the last update. */
	uint64_t frames_unsealed;
	/* Copies from struct freshness, which any thread may read. */
	_Atomic int64_t contact_ns, current_ns;
};

/* The faults of this node. Any thread may read and set them. */
struct node_health {
	atomic_int disk_error; /* The negative errno that has stopped this node's replica, or 0. */
	atomic_bool disk_stalls; /* The log has waited for the disk for STORE_STALL_S seconds. */
	atomic_bool damaged;     /* Some data in the store has failed its checksum. */
	bool (*_Atomic keeper_is_dead)(void); /* From store_watch_keeper, or NULL. */
	struct unsaved_writer
		*unsaved;        /* It counts the files in DATA/unsaved. This never changes. */
	atomic_int boot_verdict; /* An enum rollback_guard_verdict. */
	/* The other members have not yet confirmed that this node's data was not rolled back to an
	 * earlier state. */
	atomic_bool boot_unchecked;
	_Atomic int erasure_overdue; /* An enum erasure_state that has lasted too long, or 0. */
	int64_t erasure_began_ns;    /* Only history_watch_erasure uses this monotonic time. */
	atomic_uint_fast64_t certificate_expires_s; /* See struct member_report. */
	atomic_uint_fast64_t backup_s;              /* Likewise. */
};

/* The counters behind @status and @metrics. Any thread may change them. */
struct node_counters {
	atomic_uint_fast64_t barriers;
	atomic_uint_fast64_t leased_reads;
	atomic_uint_fast64_t failed_reads;
	atomic_uint_fast64_t commands;
	atomic_uint_fast64_t read_rounds;
	atomic_uint_fast64_t read_index_requests;
	atomic_uint_fast64_t requests_refused;
	atomic_uint_fast64_t requests_replayed;
	struct histogram applies;
};

#endif
