/* undo.h: chooses the names that `tallyctl undo` restores, and their old states. These functions
 * only read. The change itself is a DRAFT_REVERT (store/tables/draft.h).
 *
 * Any thread may call these functions. Besides the errors of mvcc.h, they return an undo_error. */
#ifndef TALLY_STORE_HISTORY_UNDO_H
#define TALLY_STORE_HISTORY_UNDO_H

#include "store/history/change.h"

#include <errno.h>

enum undo_error {
	UNDO_NO_CHANGES = -ESRCH,
	UNDO_SEARCH_LIMIT = -E2BIG, /* HISTORY_WORK_MAX was spent without finding a change. */
	UNDO_TOO_LARGE = -EFBIG,
	UNDO_START_COMPACTED = -ENOLINK, /* The save may have begun in compacted revisions. */
};

/* A callback that receives each path of an undo. The change is valid only during the call. A
 * directory above the restored files may be passed twice. */
struct change_sink {
	void (*add)(void *ctx, const struct name_change *c);
	void *ctx;
};

/* Lists the paths to restore in order to undo the last save (a quick run of revisions by one user)
 * at or below `path`. Saves that changed only timestamps, or only keys with leases below `path`,
 * are skipped. A single file goes back no further than its previous content. */
int undo_last_save(struct mvcc *m, struct span path, const struct change_sink *out);
/* Lists the paths to restore in order to undo one revision. A file that was saved in several quick
 * revisions, ending with this one, goes back to its previous content. */
int undo_revision(struct mvcc *m, uint64_t revision, const struct change_sink *out);
/* Fills *out with the change of the path `n` in the revision that `s` holds (save_read_revision).
 * An editor may take several revisions to save a file. So the old side of the change is the file
 * before those revisions, but no older than its previous content. */
int change_in_revision(struct mvcc *m, const struct save *s, const struct save_name *n,
		       struct name_change *out, uint64_t *work);

#endif
