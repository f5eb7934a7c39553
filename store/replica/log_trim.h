/* log_trim.h: decides how much of the Raft log may be deleted. */
#ifndef TALLY_STORE_REPLICA_LOG_TRIM_H
#define TALLY_STORE_REPLICA_LOG_TRIM_H

#include <stdbool.h>
#include <stdint.h>

/* The log retains this many entries for absent members, within its newest WAL_KEEP_SEGMENTS
 * segments. A member that lacks more gets a snapshot. */
#define TRIM_KEEP_ENTRIES 10000u
/* While a snapshot is sent to a member, the log retains the entries after that snapshot, until it
 * exceeds the store by TRIM_HELD_BYTES, or reaches the maximum. A second snapshot is cheaper then.
 * If the network is faster than the writes, the log grows by less than the size of the store. */
#define TRIM_HELD_BYTES (UINT64_C(128) << 20)
#define TRIM_HELD_BYTES_MAX (UINT64_C(1) << 30)
/* A log with erased content waits this long for members that lag or are down. */
#define TRIM_ERASURE_WAIT_NS INT64_C(10000000000)

struct trim_facts {
	uint64_t last;       /* The index of the last entry in the log. */
	uint64_t durable;    /* The last index that the store would still have after a power cut. */
	uint64_t everywhere; /* The last index that every member has stored. */
	uint64_t recent;     /* The first index in the newest WAL_KEEP_SEGMENTS segments. */
	/* The index of a snapshot that is being sent, or the last index of a member that lags but
	 * still responds. UINT64_MAX means none. */
	uint64_t held;
	uint64_t bytes;       /* The size of the log. */
	uint64_t store_bytes; /* The used part of the store. */
	/* The log is about to fill this node's disk, so it retains nothing for a snapshot. */
	bool cramped;
	/* The log has had erased content for TRIM_ERASURE_WAIT_NS, so it retains nothing for other
	 * members. */
	bool erasure_is_due;
};

/* Returns the index below which log entries may be deleted: those that all members have, or that
 * are too old to keep for absent ones. Entries after `held` stay unless the log is too large, and
 * those after `durable` always do. */
uint64_t trim_point(const struct trim_facts *f);

#endif
