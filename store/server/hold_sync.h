/* hold_sync.h: finds out whether held saves (hold.h) were closed, before an operation goes on.
 *
 * A hold is settled for an operation once it has ended or got another part, or once its holder has
 * said that the file is still open. The question must have been sent after the operation met the
 * hold. If the holder does not answer, this node publishes the hold. Private to store/. */
#ifndef TALLY_STORE_SERVER_HOLD_SYNC_H
#define TALLY_STORE_SERVER_HOLD_SYNC_H

#include "raft/raft.h"
#include "store/monitor/peers.h"
#include "store/server/applier.h"
#include "store/server/submitter.h"
#include "store/server/waker.h"
#include "store/store.h"

struct settle;

/* The parts of the node that this module uses. All pointers are borrowed. */
struct settle_config {
	uint64_t self;  /* The id of this node. */
	uint64_t epoch; /* The number that identifies this boot of the node. */
	int64_t timeout_ns;
	struct mvcc *mvcc;
	struct apply *apply;
	struct pending *pending;
	struct applier *applier;
	const struct peers *peers;
	struct waker *waker;
	struct submitter submitter;
};

struct settle *settle_new(void);
/* Call this once, before the first entry is applied. Until then, frames are ignored. */
void settle_start(struct settle *t, const struct settle_config *config);
/* These two implement store_on_hold_question and store_answer_holds. */
void settle_on_question(struct settle *s, void (*ask)(void *ctx), void *ctx);
void settle_set_answer(struct settle *s, const uint64_t *open, size_t count);
void settle_free(struct settle *s);

/* Does a read have to wait for a hold? Nothing is applied during the call. */
bool settle_needed(struct settle *s, struct store_op *op);
/* Takes a list of reads that have passed their barrier. Finishes them, and those that have waited,
 * unless they have to wait for holds. On the apply thread. */
void settle_reads(struct settle *s, struct store_op *reads);
/* Apply has skipped a command of this node because of holds. The command is sent again when they
 * are settled. `own` is the number of the command's own hold, or 0. On the apply thread. */
void settle_write(struct settle *s, uint64_t sequence, uint64_t own);

/* These three are for the loop. The first takes a PEER_HOLD frame. */
void settle_frame(struct settle *s, uint64_t from, struct span payload);
void settle_run(struct settle *s, const struct raft_status *status, int64_t now_ns);
int64_t settle_deadline_ns(struct settle *s);

#endif
