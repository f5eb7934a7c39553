/* undo.h: chooses the names that `tallyctl undo` restores, and their old states. These functions
 * only read. The change itself is a DRAFT_REVERT (store/state/draft.h).
 *
 * Any thread may call these functions. Besides the errors of mvcc.h, they return:
 *   -ESRCH   There is nothing to undo.
 *   -E2BIG   The search has spent HISTORY_WORK_MAX without finding a change.
 *   -EFBIG   The save has too many changes for one undo. */
#ifndef TALLY_STORE_HISTORY_UNDO_H
#define TALLY_STORE_HISTORY_UNDO_H

#include "store/history/change.h"

/* Receives one name. The change is valid only during the call. An ancestor may come twice. */
struct change_sink {
	void (*add)(void *ctx, const struct name_change *c);
	void *ctx;
};

/* Lists the names of the last save at or below `path` that changed more than times. The save of a
 * single file reaches back no further than its previous content. */
int undo_last_save(struct mvcc *m, struct span path, const struct change_sink *out);
/* Lists the names that a revision has touched, each as undo_last_save would for a single file. */
int undo_revision(struct mvcc *m, uint64_t revision, const struct change_sink *out);
/* Compares a name of a single revision `s` with its state before the name's own save. */
int change_in_revision(struct mvcc *m, const struct save *s, const struct save_name *n,
		       struct name_change *out, uint64_t *work);

#endif
