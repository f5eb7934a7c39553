/* receive.h: the receiving side of a snapshot transfer, as a state machine without a thread or
 * clock. Private to store/.
 *
 * The receiver loads one snapshot at a time into DATA/store.new, and other members that offer a
 * snapshot must wait. It requests at most RECEIVER_AHEAD chunks beyond those stored, so its disk
 * sets the pace. If the sender stops answering, the receiver gives up but retains the chunks. A new
 * offer of the same snapshot resumes from there, even after a crash.
 *
 * A complete and verified snapshot is opened as a store, and passed to the `ready` callback. The
 * receiver then waits until receiver_settled reports whether that store was installed. */
#ifndef TALLY_STORE_SNAPSHOT_RECEIVE_H
#define TALLY_STORE_SNAPSHOT_RECEIVE_H

#include "store/snapshot/protocol.h"

/* The receiver requests at most this many chunks beyond those that it has stored. */
#define RECEIVER_AHEAD 4u
/* The receiver repeats its request for snapshot chunks after this time without a chunk. On a slow
 * line it waits twice as long as the last chunk took, so that duplicates do not fill the line. */
#define RECEIVER_AGAIN_NS INT64_C(1000000000)
#define RECEIVER_AGAIN_NS_MAX INT64_C(20000000000)
/* The receiver gives up on the snapshot's sender after this many unanswered requests for chunks. */
#define RECEIVER_ATTEMPTS 15u
/* After this many unanswered requests for chunks, the receiver switches to a different member if
 * that member offers a snapshot. */
#define RECEIVER_DOUBT 3u

struct receiver_config {
	/* The path of the data directory, borrowed for the receiver's lifetime. */
	const char *data;
	uint64_t cluster_id;
	uint64_t map_bytes; /* The size of LMDB's memory map, as for mvcc_open. */
	/* The space that must stay free, because installing a snapshot begins a new log segment. */
	uint64_t segment_bytes;
	bool no_sync; /* If true, nothing is synced to disk. Only tests set this. */
};

struct receiver_callbacks {
	void *ctx;
	/* Sends a PEER_SNAPSHOT frame to a member. The frame may get lost. */
	void (*send)(void *ctx, uint64_t to, struct span payload);
	/* Returns this node's applied index. The receiver declines a snapshot that does not go
	 * beyond this index. */
	uint64_t (*applied)(void *ctx);
	/* Hands over the received snapshot as an open store in DATA/store.new. Its last applied log
	 * entry is (index, term). The callee owns the store, and must later call
	 * receiver_settled. */
	void (*ready)(void *ctx, struct mvcc *store, uint64_t index, uint64_t term);
	/* Writes one line to the daemon's log. */
	void (*say)(void *ctx, const char *line);
};

struct receiver_stats {
	uint64_t id; /* The id of the snapshot that is being received or installed, or 0. */
	uint64_t bytes;
	/* The number of snapshot bytes that an earlier, interrupted transfer had already stored.
	 * `bytes` includes them. */
	uint64_t resumed_bytes;
	uint64_t total_bytes; /* The estimated size of the whole snapshot. */
	/* The first log index that this node had not applied when a transfer last failed, or 0. */
	uint64_t stuck_at;
	bool lacks_space; /* That transfer failed, and the disk is too small for it. */
};

struct receiver;

struct receiver *receiver_new(const struct receiver_config *config,
			      const struct receiver_callbacks *callbacks);
/* Frees the receiver, and leaves the received chunks on disk. `k` may be NULL. */
void receiver_free(struct receiver *k);

/* Handles a snapshot frame from another member. Call receiver_run afterwards. */
void receiver_frame(struct receiver *k, uint64_t from, const struct transfer_frame *f,
		    int64_t now_ns);
/* Reports whether the store passed to `ready` was installed (TRANSFER_TAKEN) or not
 * (TRANSFER_NEEDLESS). Informs the sender, and deletes the old store, or else the unused new one,
 * which the caller must have closed. */
void receiver_settled(struct receiver *k, enum transfer_outcome outcome);
/* Deletes the chunks that are retained for resuming, because they may hold erased content. During a
 * transfer, that waits until it has ended. */
void receiver_drop_partial(struct receiver *k);
/* Handles the timer. During a transfer, repeats the request for chunks or gives up. When idle after
 * a full disk, checks the space, and tells the sender once it may offer again. */
void receiver_run(struct receiver *k, int64_t now_ns);
int64_t receiver_deadline_ns(const struct receiver *k);
void receiver_stats(const struct receiver *k, struct receiver_stats *out);

#endif
