/* receive.h: the receiving side of a snapshot transfer, as a state machine without a thread or
 * clock. Private to store/.
 *
 * The receiver loads one snapshot at a time into DATA/store.new, and other offers must wait. It
 * requests at most SINK_AHEAD chunks beyond those stored, so its disk sets the pace. If the
 * sender stops answering, the receiver gives up but retains the chunks. A new offer of the same
 * snapshot resumes from there, even after a crash.
 *
 * A complete and verified snapshot is opened as a store, and passed to the `ready` callback. The
 * receiver then waits for sink_settled. */
#ifndef TALLY_STORE_SNAPSHOT_RECEIVE_H
#define TALLY_STORE_SNAPSHOT_RECEIVE_H

#include "store/snapshot/protocol.h"

/* The receiver requests at most this many chunks beyond those that it has stored. */
#define SINK_AHEAD 4u
/* The receiver repeats its request after this time without a chunk. */
#define SINK_AGAIN_NS INT64_C(1000000000)
/* The receiver gives up on a sender after this many unanswered requests. */
#define SINK_ATTEMPTS 15u
/* After this many unanswered requests, the receiver accepts another sender's offer. */
#define SINK_DOUBT 3u

struct sink_config {
	/* The path of the data directory, borrowed for the receiver's lifetime. */
	const char *data;
	uint64_t cluster_id;
	uint64_t map_bytes; /* The size of LMDB's memory map, as for mvcc_open. */
	bool no_sync;       /* If true, nothing is synced to disk. Only tests set this. */
};

struct sink_ports {
	void *ctx;
	/* Sends a PEER_SNAPSHOT frame to a member. The frame may get lost. */
	void (*send)(void *ctx, uint64_t to, struct span payload);
	/* Returns this node's applied index. A snapshot that is not newer is declined. */
	uint64_t (*applied)(void *ctx);
	/* Hands over the open store in DATA/store.new, which is current as of (index, term). The
	 * callee owns the store, and must later call sink_settled. */
	void (*ready)(void *ctx, struct mvcc *store, uint64_t index, uint64_t term);
	/* Writes one line to the daemon's log. */
	void (*say)(void *ctx, const char *line);
};

struct sink_stats {
	uint64_t id; /* The id of the snapshot that is being received or installed, or 0. */
	uint64_t bytes;
	/* The part of `bytes` that an earlier, interrupted transfer had stored. */
	uint64_t resumed_bytes;
	uint64_t total_bytes; /* The estimated size of the whole snapshot. */
};

struct sink;

struct sink *sink_new(const struct sink_config *config, const struct sink_ports *callbacks);
/* Frees the receiver, and leaves the received chunks on disk. `k` may be NULL. */
void sink_free(struct sink *k);

/* Handles a received frame. Call sink_run afterwards. */
void sink_frame(struct sink *k, uint64_t from, const struct transfer_frame *f, int64_t now_ns);
/* Reports what happened to the store from the `ready` callback. If `taken` is true, it was
 * installed. Otherwise the caller has closed it, and its directory is removed. */
void sink_settled(struct sink *k, bool taken);
void sink_run(struct sink *k, int64_t now_ns);
int64_t sink_deadline_ns(const struct sink *k);
void sink_stats(const struct sink *k, struct sink_stats *out);

#endif
