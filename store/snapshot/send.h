/* send.h: the sending side of snapshot transfers, as a state machine without a thread or clock.
 * Private to store/.
 *
 * When a member's turn comes, the sender opens a snapshot of the last LMDB commit, and offers
 * it. It then sends the chunks that the member requests. At most SOURCE_AT_ONCE transfers run at
 * a time. Together they send at most SOURCE_BYTES_PER_S, which leaves disk and network capacity
 * for other work. The log entries after a snapshot are retained until some time after its
 * installation (source_floor).
 *
 * Only the leader opens a new snapshot. A started transfer continues after a change of leader,
 * because its data is committed. */
#ifndef TALLY_STORE_SNAPSHOT_SEND_H
#define TALLY_STORE_SNAPSHOT_SEND_H

#include "store/snapshot/protocol.h"

#define SOURCE_AT_ONCE 2
#define SOURCE_BYTES_PER_S (32u << 20)
/* The sender repeats its offer after this time without a request. */
#define SOURCE_OFFER_NS INT64_C(1000000000)
/* The sender abandons a transfer after this time without a request. It also retains the log for
 * this long after a successful transfer. */
#define SOURCE_IDLE_NS INT64_C(60000000000)
/* The delay before a new offer, after a snapshot was damaged or a disk was full. */
#define SOURCE_FAILED_NS INT64_C(5000000000)
/* The delay before a new offer, after the member was busy with another snapshot. */
#define SOURCE_RETRY_NS INT64_C(2000000000)

struct source_ports {
	void *ctx;
	/* Sends a PEER_SNAPSHOT frame to a member. The frame may get lost. */
	void (*send)(void *ctx, uint64_t to, struct span payload);
	/* Reports that the transfer to a member has ended (see raft_snapshot_over). */
	void (*over)(void *ctx, uint64_t to);
	/* Reports each failure to read the local store. Another member must become leader, and
	 * send the snapshot. */
	void (*damaged)(void *ctx);
};

struct source;

/* Creates the sender. `seed` must differ for each boot, so that snapshot ids are not reused. */
struct source *source_new(struct mvcc *m, uint64_t seed, const struct source_ports *callbacks);
/* Frees the sender. `s` may be NULL. */
void source_free(struct source *s);

/* Queues a snapshot for the member `to`. Call source_run after this and the other inputs below. */
void source_want(struct source *s, uint64_t to);
/* Reports whether this node is the leader. A former leader drops the transfers that have not
 * started. */
void source_lead(struct source *s, bool leads);
void source_frame(struct source *s, uint64_t from, const struct transfer_frame *f, int64_t now_ns);
/* Reports that a member has caught up after its snapshot, so no log entries are retained for it
 * any more. */
void source_caught_up(struct source *s, uint64_t to);
/* Handles the timers that are due, and reads and sends at most one chunk. */
void source_run(struct source *s, int64_t now_ns);
/* Returns the time of the next source_run, or INT64_MAX if there is no work. */
int64_t source_deadline_ns(const struct source *s);
/* Returns the index after which the log must retain all entries, or UINT64_MAX if no transfer
 * needs any. */
uint64_t source_floor(const struct source *s);

#endif
