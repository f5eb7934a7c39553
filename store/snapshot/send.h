/* send.h: the sending side of snapshot transfers, as a state machine without a thread or clock.
 * Private to store/.
 *
 * When a member's turn comes, the sender opens a snapshot of the last LMDB commit, and offers it to
 * that member. It then sends the chunks that the member requests. At most SENDER_AT_ONCE transfers
 * run at a time. Together they keep to one rate limit, which leaves disk and network
 * capacity for other work. The log entries after a snapshot are retained until some time after its
 * installation (sender_retain_index).
 *
 * Only the leader opens a new snapshot. A started transfer continues after a change of leader,
 * because its data is committed. */
#ifndef TALLY_STORE_SNAPSHOT_SEND_H
#define TALLY_STORE_SNAPSHOT_SEND_H

#include "store/snapshot/protocol.h"

#define SENDER_AT_ONCE 2
/* The sender offers the snapshot to the member again after this time without a request for
 * chunks. */
#define SENDER_OFFER_NS INT64_C(1000000000)
/* The sender abandons a transfer after this time without a request for chunks. It also retains the
 * log entries after the snapshot for this long after a successful transfer. */
#define SENDER_IDLE_NS INT64_C(60000000000)
/* The delay before the sender offers a member a snapshot again, after a snapshot was damaged or a
 * disk was full. It doubles with each failure in a row that the member reports, up to a limit. */
#define SENDER_FAILED_NS INT64_C(5000000000)
#define SENDER_FAILED_NS_MAX INT64_C(20000000000)
/* The delay before the sender offers a member a snapshot again, after that member was busy loading
 * a different snapshot. */
#define SENDER_RETRY_NS INT64_C(2000000000)

struct sender_callbacks {
	void *ctx;
	/* Sends a PEER_SNAPSHOT frame to a member. The frame may get lost. */
	void (*send)(void *ctx, uint64_t to, struct span payload);
	/* Reports that the snapshot transfer to a member has ended, so that Raft can be told
	 * (raft_snapshot_over). */
	void (*over)(void *ctx, uint64_t to);
	/* Reports each failure to read this node's store for a snapshot. A different member must
	 * then become leader, and send the snapshot. */
	void (*damaged)(void *ctx);
};

struct sender;

/* Creates the sender. `seed` must differ for each start of the node, so that snapshot ids are not
 * reused. `bytes_per_s` is the rate limit, or 0 for none. `dir` is borrowed, and takes temporary
 * files (spool.h). */
struct sender *sender_new(struct mvcc *m, const char *dir, uint64_t seed, uint64_t bytes_per_s,
			  const struct sender_callbacks *callbacks);
/* Frees the sender. `s` may be NULL. */
void sender_free(struct sender *s);

/* Queues a snapshot transfer to the member `to`, unless one is queued or running, or all slots are
 * busy. Call sender_run after this function, and after each of the input functions below. */
void sender_want(struct sender *s, uint64_t to);
/* Tells the sender that this node is no longer the leader. It drops the snapshot transfers that
 * have not started. */
void sender_step_down(struct sender *s);
/* Handles a receiver's request for chunks (PULL) or its final outcome (OVER). An OVER with
 * TRANSFER_ID_ROOM says that it has disk space again, so a delayed retry starts immediately. */
void sender_frame(struct sender *s, uint64_t from, const struct transfer_frame *f, int64_t now_ns);
/* Reports that a member has caught up after its snapshot, so no log entries are retained for it
 * any more. */
void sender_caught_up(struct sender *s, uint64_t to);
/* Handles the timers that are due, and reads and sends at most one chunk. */
void sender_run(struct sender *s, int64_t now_ns);
/* Returns the time at which sender_run must be called next, or INT64_MAX if there is no work. */
int64_t sender_deadline_ns(const struct sender *s);
/* Returns the index after which the Raft log must retain all entries, because members need them
 * after their snapshots. Returns UINT64_MAX if no transfer needs any. */
uint64_t sender_retain_index(const struct sender *s);

#endif
