/* applier.h: the thread that applies committed entries, and completes their operations. */
#ifndef TALLY_STORE_REPLICA_APPLIER_H
#define TALLY_STORE_REPLICA_APPLIER_H

#include "base/histogram.h"
#include "store/apply/apply.h"
#include "store/members/rollback_guard.h"
#include "store/replica/inflight.h"
#include "store/replica/waker.h"

struct applier;

struct applier_events {
	void *ctx;
	/* A snapshot has replaced the store. All these callbacks run on the apply thread. */
	void (*replaced)(void *ctx);
	/* Apply has stopped permanently, with the error of apply_outcome.stopped. Called once. */
	void (*stopped)(void *ctx, int error);
	/* The log holds a command with this node's id that this process did not issue. So the node
	 * was rolled back to an earlier state. */
	void (*went_back)(void *ctx, enum rollback_guard_verdict verdict);
	/* A batch of entries has been applied. */
	void (*applied)(void *ctx);
	/* These reads have passed their barrier, and the callback must complete them. It runs after
	 * `applied`, or in applier_complete_reads, but never on two threads at once. */
	void (*reads)(void *ctx, struct store_op *reads);
	/* Apply has skipped a command of this node, because the command conflicts with a held save
	 * (store/tables/hold.h). */
	void (*blocked)(void *ctx, uint64_t sequence, uint64_t own_hold);
	/* The applier records here how long each entry takes, without its callbacks. */
	struct histogram *durations;
	/* Wakes the loop after a batch if writes wait for their turn, which may have come now. */
	struct waker *waker;
	/* This learns of each erasure that is applied. It may be NULL. */
	struct unsaved_writer *unsaved;
};

/* Starts the apply thread. `self` and `epoch` identify this node's own commands. All pointers are
 * borrowed. */
struct applier *applier_start(struct mvcc *m, struct apply *a, struct inflight *p, uint64_t self,
			      uint64_t epoch, const struct applier_events *events);
/* Queues copies of committed entries, each padded to align the next. Only one thread may call
 * it. */
void applier_add(struct applier *a, const struct raft_entry *entries, uint32_t count);
/* Replaces the store by the snapshot `with`, after the entries that are already queued. */
void applier_replace(struct applier *a, struct mvcc *with);
/* Wakes the apply thread, so that it completes the reads that were confirmed. */
void applier_wake(struct applier *a);
/* Pauses the applier until applier_release, if it is idle and has applied `index`. Otherwise
 * returns false. Several threads may pause it at once, and the call never waits. */
bool applier_hold(struct applier *a, uint64_t index);
void applier_release(struct applier *a);
/* Until applier_leave, applier_wake wakes nobody, and the caller polls applier_has_reads instead.
 * Returns false if another thread does so already. */
bool applier_attend(struct applier *a);
bool applier_has_reads(struct applier *a);
void applier_leave(struct applier *a);
/* Like applier_leave, but if apply is idle, first completes the confirmed reads on this thread. */
void applier_complete_reads(struct applier *a);
/* Returns whether more than APPLIER_BYTES_MAX bytes are queued. Any thread may call it. */
bool applier_is_full(struct applier *a);
/* Applies the queued entries, stops the thread, and frees the applier. */
void applier_stop(struct applier *a);

#define APPLIER_BYTES_MAX (64u << 20)

#endif
