/* thread.h: the thread that sends and receives snapshots, so that their disk I/O blocks neither the
 * Raft thread (the replica loop) nor the apply thread. Private to store/.
 *
 * The thread runs one sender (send.h) and one receiver (receive.h). It exchanges frames with the
 * replica loop through two short queues. A full queue drops frames, as the network does. */
#ifndef TALLY_STORE_SNAPSHOT_THREAD_H
#define TALLY_STORE_SNAPSHOT_THREAD_H

#include "store/snapshot/receive.h"
#include "store/snapshot/send.h"

struct snapshots;

struct snapshots_config {
	struct mvcc *mvcc;
	const char *data; /* The path of the data directory, borrowed while the thread runs. */
	uint64_t cluster_id;
	uint64_t epoch;
	uint64_t bytes_per_s;   /* The rate limit for sending, or 0 for none. */
	uint64_t segment_bytes; /* See struct receiver_config. */
	void *ctx;
	/* Tells the replica loop that the snapshot thread has output, which the loop fetches with
	 * snapshots_deliver. Any thread may call this callback. */
	void (*wake)(void *ctx);
};

/* Starts the snapshot thread. Aborts the process if the thread can't be created. */
struct snapshots *snapshots_start(const struct snapshots_config *config);
/* These functions join the thread, and then free its state. Both accept NULL. */
void snapshots_stop(struct snapshots *t);
void snapshots_free(struct snapshots *t);

/* --- calls from the replica loop, which never wait for the disk --- */

void snapshots_frame(struct snapshots *t, uint64_t from, struct span payload);
void snapshots_want(struct snapshots *t, uint64_t to);
/* Reports whether this node is the leader. Losing leadership drops transfers not yet started. */
void snapshots_lead(struct snapshots *t, bool leads);
void snapshots_caught_up(struct snapshots *t, uint64_t member);
/* Asks the thread to call receiver_drop_partial. */
void snapshots_drop_partial(struct snapshots *t);
/* Asks the thread to call datadir_drop_aside. */
void snapshots_drop_aside(struct snapshots *t);
/* Returns the index after which the Raft log must retain all entries for snapshot transfers. It is
 * a recent value of sender_retain_index. */
uint64_t snapshots_retain_index(const struct snapshots *t);

/* Returns the bytes received so far, and the estimated size of the incoming snapshot. Both are 0
 * if no snapshot is being received. Any thread may call this. */
void snapshots_taken(const struct snapshots *t, uint64_t *taken, uint64_t *total);
/* Returns whether this node has failed to receive a snapshot, and has applied nothing since. Any
 * thread may call this. */
bool snapshots_stuck(const struct snapshots *t);
/* Returns whether a snapshot has not fitted on the disk. Any thread may call this. */
bool snapshots_lack_space(const struct snapshots *t);

/* The callbacks through which snapshots_deliver passes the thread's output to the replica loop. */
struct snapshots_events {
	void *ctx;
	void (*send)(void *ctx, uint64_t to, struct span payload);
	void (*over)(void *ctx, uint64_t to);
	/* Reports that this node's store is damaged, so no snapshot can be sent (send.h). */
	void (*damaged)(void *ctx);
	/* Hands over a received snapshot as an open store, whose last applied log entry is (index,
	 * term). The callee must later call snapshots_settled. */
	void (*ready)(void *ctx, struct mvcc *store, uint64_t index, uint64_t term);
};
/* Takes the thread's queued output, and passes it to `events` after releasing the mutex. */
void snapshots_deliver(struct snapshots *t, const struct snapshots_events *events);

/* Tells the snapshot thread what happened to the store that it built from a received snapshot. Pass
 * NULL if the store was installed. Otherwise pass the store, which the thread closes and removes.
 * Any thread may call this. */
void snapshots_settled(struct snapshots *t, struct mvcc *unwanted);

#endif
