/* metrics.h: the counters of a node, for @metrics. Reading them never waits for the cluster, or
 * for a write to the disk. */
#ifndef TALLY_STORE_REPLICA_METRICS_H
#define TALLY_STORE_REPLICA_METRICS_H

#include "base/histogram.h"
#include "store/store.h"

/* The replication state of one member. */
struct store_peer {
	char name[STORE_NAME_MAX];
	bool voter;
	/* The member answered within the election timeout. Only the leader knows this. */
	bool recent;
	/* The last log index that the member has stored. Only the leader knows this. */
	uint64_t match;
};

/* The fields whose names end in a verb count events since the daemon started. */
struct store_metrics {
	struct store_status status;
	bool leads;
	bool has_leader;
	bool voter;
	/* The number of entries in `peers`, which includes this node if it is a member. */
	uint32_t peers_count;
	struct store_peer peers[STORE_MEMBERS_MAX];
	uint64_t elections_begun;
	uint64_t leaders_seen;
	uint64_t read_rounds_begun;
	uint64_t read_index_requests;
	/* The number of reads that this node answered under its read lease, without asking another
	 * node. */
	uint64_t leased_reads;
	/* The number of reads that needed a read index from the cluster. */
	uint64_t barriers_asked;
	uint64_t commands_submitted;
	size_t reads_pending;
	size_t writes_pending;
	uint64_t frames_sent;
	uint64_t frames_received;
	uint64_t frames_dropped;
	uint64_t frames_stale;
	uint64_t saves_made;
	uint64_t syncs_made;
	uint64_t live_bytes;
	uint64_t quota_bytes;
	int64_t history_ns;           /* The age of the oldest readable revision. */
	bool member_full;             /* A member's disk has no space for new data. */
	bool history_short;           /* Lack of space keeps the history shorter than retain=. */
	double seconds_since_current; /* This is valid only on a member. */
	uint64_t watchers;
	struct histogram_snapshot log_writes; /* The time to write and sync one batch of the log. */
	struct histogram_snapshot applies;    /* The time to apply one log entry. */
	struct histogram_snapshot commits;    /* The time of one commit to LMDB. */
};

/* Collects the current metrics. Any thread may call it. */
void store_metrics(struct store *s, struct store_metrics *out);

#endif
