/* replica.h: drives Raft, and moves operations to and from it.
 *
 * The replica has no thread, clock or disk of its own. Inputs are function calls, and outputs are
 * the callbacks in struct replica_callbacks. Only the loop thread uses it.
 *
 * A write goes from the table of operations to the leader's Raft, directly or in a PEER_PROPOSE
 * frame. It returns as a committed entry. A lost write is resent with the same id, and is applied
 * once. */
#ifndef TALLY_STORE_REPLICA_REPLICA_H
#define TALLY_STORE_REPLICA_REPLICA_H

#include "raft/raft.h"
#include "raft/transport/peer.h"
#include "store/replica/freshness.h"
#include "store/replica/inflight.h"

struct replica;

struct replica_callbacks {
	void *ctx;
	/* Sends a frame, which may be lost. */
	void (*send)(void *ctx, uint64_t to, enum peer_kind kind, struct span payload);
	/* Writes a copy of Raft's hard state and of the entries to disk, in the order of the calls.
	 * Once they are durable, the replica's owner calls replica_stored. */
	void (*save)(void *ctx, uint64_t save, const struct raft_hard_state *hard,
		     const struct raft_entry *entries, uint32_t count);
	/* Announces that the next call of the callback `save` must install the received snapshot.
	 * That call durably replaces the store, and restarts the Raft log after the entry (index,
	 * term). */
	void (*reset)(void *ctx, uint64_t index, uint64_t term);
	/* The snapshot is now durable. The applier must switch to it after the entries already
	 * passed to `apply`. */
	void (*installed)(void *ctx);
	/* Sends a snapshot to a member. The owner calls replica_snapshot_over afterwards. */
	void (*snapshot)(void *ctx, uint64_t to);
	/* Reads entries from the log on disk. The owner then calls replica_fetched. */
	void (*fetch)(void *ctx, uint64_t to, uint64_t lo, uint64_t hi);
	/* Applies copies of these committed entries, in order. */
	void (*apply)(void *ctx, const struct raft_entry *entries, uint32_t count);
	/* Some reads have received their read index, so the applier may complete them. */
	void (*reads_confirmed)(void *ctx);
	/* Reports this node's read lease, before anything that depends on it is sent or applied.
	 * The callback is NULL if this node uses no read lease. */
	void (*lease)(void *ctx, struct raft_lease lease);
	/* Raft uses a new configuration, so the transport must connect to its members. The
	 * configuration may still be rolled back. */
	void (*members)(void *ctx, const struct raft_members *in_force);
	/* Reports that Raft has committed a new configuration of members. */
	void (*members_committed)(void *ctx, const struct raft_members *committed);
	/* Returns whether the applier's queue is full, or the log must be trimmed first. The
	 * replica then accepts no new entries, and their senders repeat them. */
	bool (*is_backlogged)(void *ctx);
	/* Returns whether stale reads may succeed after replica_fail. NULL means that none may. */
	bool (*is_readable)(void *ctx);
	/* Writes the cluster's time into a command before the leader proposes it. Returns false if
	 * the command is malformed or the time is unknown. */
	bool (*stamp_time)(void *ctx, struct span command);
	/* Filters each Raft message that arrives or leaves; false drops the message. With NULL, all
	 * messages pass. */
	bool (*passes)(void *ctx, const struct raft_message *m);
};

/* Creates a replica that borrows `raft` and `pending`. The caller frees both after the replica. */
struct replica *replica_new(struct raft *raft, struct inflight *pending,
			    const struct replica_callbacks *callbacks);
void replica_free(struct replica *r);
/* Returns what the leader's messages have shown about the age of this member's state. */
struct freshness *replica_freshness(struct replica *r);

/* Sets the current time. Call it before the inputs that arrive at that time. */
void replica_tick(struct replica *r, int64_t now_ns);
/* Handles a Raft message, or commands that a follower forwards. Like the next four functions, it
 * delivers an input: call replica_run after any number of them. */
void replica_frame(struct replica *r, uint64_t from, uint8_t kind, struct span payload);
/* Reports that the log is durable up to the write `save`, and sends what waited for that. */
void replica_stored(struct replica *r, uint64_t save);
void replica_fetched(struct replica *r, uint64_t to, const struct raft_entry *entries,
		     uint32_t count);
void replica_trimmed(struct replica *r, uint64_t first);
void replica_snapshot_over(struct replica *r, uint64_t to);
/* Offers Raft a completely received snapshot. On success, the callbacks `reset` and `installed`
 * follow. Returns -EBUSY while another snapshot is being installed, or an error of raft_install. */
int replica_install(struct replica *r, uint64_t index, uint64_t term,
		    const struct raft_members *members);
/* While `quiet` is set, the replica requests no votes. A node that was removed from its cluster
 * sets it. */
void replica_keep_quiet(struct replica *r, bool quiet);
/* While `defer` is set, replica_run does not send new operations. */
void replica_defer(struct replica *r, bool defer);
/* Steps down and stops the replica permanently, because this node's disk has failed. */
void replica_fail(struct replica *r);

/* Sends new operations, performs Raft's output, and fails the operations that are overdue. */
void replica_run(struct replica *r);
/* Returns for how long writes to the Raft log have waited without the disk finishing one, or 0 if
 * none waits. */
int64_t replica_disk_wait_ns(const struct replica *r);
/* Returns the time at which replica_tick and replica_run should be called again if nothing else
 * happens. */
int64_t replica_deadline_ns(const struct replica *r);

#endif
