/* applier.h: the thread that applies committed entries, and completes their operations. */
#ifndef TALLY_STORE_SERVER_APPLIER_H
#define TALLY_STORE_SERVER_APPLIER_H

#include "base/histogram.h"
#include "store/apply/apply.h"
#include "store/cluster/boots.h"
#include "store/server/inflight.h"

struct applier;

struct applier_events {
	void *ctx;
	/* On the apply thread: another store is in place (applier_replace). */
	void (*replaced)(void *ctx);
	/* On the apply thread, once: this node's disk failed, nothing is applied any more. */
	void (*stopped)(void *ctx, int error);
	/* On the apply thread: this boot can't explain a command of this node in the log. */
	void (*went_back)(void *ctx, enum boots_verdict verdict);
	/* On the apply thread, after a batch. */
	void (*applied)(void *ctx);
	/* On the apply thread, after `applied`: the callee finishes this list of reads. */
	void (*reads)(void *ctx, struct store_op *reads);
	/* On the apply thread: a command of this node was skipped (apply_outcome.blocked). */
	void (*blocked)(void *ctx, uint64_t sequence, uint64_t own_hold);
	struct histogram *durations; /* of each entry, but for what those who waited for it do */
};

/* `self` and `epoch` tell which commands are this node's own. Nothing here owns what it is
 * given. */
struct applier *applier_start(struct mvcc *m, struct apply *a, struct pending *p, uint64_t self,
			      uint64_t epoch, const struct applier_events *events);
/* Queues committed entries; copies them. One thread. */
void applier_add(struct applier *a, const struct raft_entry *entries, uint32_t count);
/* After what is queued, `with` becomes the store (mvcc_replace). */
void applier_replace(struct applier *a, struct mvcc *with);
/* Some reads were confirmed. */
void applier_wake(struct applier *a);
/* If `index` is applied and no entry waits, nothing is applied until applier_release. Else false.
 * Never waits; any thread, many at a time. */
bool applier_hold(struct applier *a, uint64_t index);
void applier_release(struct applier *a);
/* More than APPLIER_BYTES_MAX wait. Any thread. */
bool applier_is_full(struct applier *a);
/* Applies what is queued, ends the thread. */
void applier_stop(struct applier *a);

#define APPLIER_BYTES_MAX (64u << 20)

#endif
