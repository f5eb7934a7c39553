/* hold_sync.h: makes an operation wait until it knows whether the files of held saves were closed.
 * A held save is a write that is stored, but not applied before its file's last close (hold.h).
 *
 * If an operation depends on a held save, this node asks the node that wrote the save whether the
 * file is still open. The operation waits until a question that was sent after its start gets the
 * answer "still open", or until the save ends or gets more data. If the leader gets no answer
 * either, it proposes a command that applies the save. */
#ifndef TALLY_STORE_REPLICA_HOLD_SYNC_H
#define TALLY_STORE_REPLICA_HOLD_SYNC_H

#include "raft/raft.h"
#include "store/health/peers.h"
#include "store/health/quorum_check.h"
#include "store/replica/applier.h"
#include "store/retention/submitter.h"
#include "store/replica/waker.h"
#include "store/store.h"

struct hold_sync;

/* The parts of the node that this module uses. All pointers are borrowed. */
struct hold_sync_config {
	uint64_t self;  /* The id of this node. */
	uint64_t epoch; /* The number that identifies this boot of the node. */
	int64_t timeout_ns;
	struct mvcc *mvcc;
	struct apply *apply;
	struct inflight *pending;
	struct applier *applier;
	const struct peers *peers;
	const struct quorum_check *reach;
	struct waker *waker;
	struct submitter submitter;
};

struct hold_sync *hold_sync_new(void);
/* Starts the module. Call it once, before the first log entry is applied. Until then, frames from
 * other nodes are ignored. */
void hold_sync_start(struct hold_sync *t, const struct hold_sync_config *config);
/* Registers the callback that asks the mount which held saves belong to open files (store.h). */
void hold_sync_on_question(struct hold_sync *s, void (*ask)(void *ctx), void *ctx);
/* Takes the mount's answer to that callback, and wakes the loop thread to send it. */
void hold_sync_set_answer(struct hold_sync *s, const uint64_t *open, size_t count);
void hold_sync_free(struct hold_sync *s);

/* Returns whether this node's mount has a held save. Any thread may call it, after the start. */
bool hold_sync_has_own(struct hold_sync *s);
/* Returns whether a read has to wait for a write that is stored but not applied yet (a held save).
 * The caller must have paused the apply thread (applier.h). */
bool hold_sync_needed(struct hold_sync *s, struct store_op *op);
/* Completes the reads that have passed their barrier, and reads that were waiting already. A read
 * that must wait for a held save stays pending. The apply thread calls it. */
void hold_sync_reads(struct hold_sync *s, struct store_op *reads);
/* Apply has skipped the command `sequence`, because it conflicts with stored but unapplied writes
 * (held saves). This function resends it once it need not wait for them any more. `own` is the
 * number of the command's own held save, or 0. The apply thread calls it. */
void hold_sync_write(struct hold_sync *s, uint64_t sequence, uint64_t own);

/* Handles or relays a question or answer about held saves (PEER_HOLD). Loop thread only. */
void hold_sync_frame(struct hold_sync *s, uint64_t from, struct span payload);
/* Answers and asks the questions that are due, and counts ticks. Loop thread only. */
void hold_sync_run(struct hold_sync *s, const struct raft_status *status, int64_t now_ns);
/* Returns when hold_sync_run must be called next. Loop thread only. */
int64_t hold_sync_deadline_ns(struct hold_sync *s);

#endif
