/* rename.h: finds the name that a file had before it was renamed, for `log` and `blame`. A function
 * that returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_RENAME_H
#define TALLY_CMD_TALLYCTL_HISTORY_RENAME_H

#include "cmd/tallyctl/tree/changes.h"

/* A search for a renamed file by its content compares it with at most this many others. */
#define RENAME_CANDIDATES_MAX 100u

/* Returns true if rename_trace has found that the change is a rename. */
static inline bool rename_found(const struct name_change *c)
{
	return c->entry[OLD].mode != 0 && !span_equal(c->entry[OLD].key, c->key);
}

/* If the change `c` from an ASK_LOG of its own key added a file by renaming another, makes that
 * file its old side. The aspects then say what else has changed, and c->entry[OLD].key points into
 * `name`. A rename over an existing file, as in an editor's save, is only a change of that file. */
int rename_trace(struct ctl *ctl, struct name_change *c, char name[MVCC_KEY_MAX]);
/* Finds the last rename to the file whose changes `log` lists. Leaves *out alone if there is none.
 * Of the spans in *out, only the old key is valid. It points into `name`. */
int rename_find_last(struct ctl *ctl, struct changes log, struct name_change *out,
		     char name[MVCC_KEY_MAX]);
/* Replaces *path, a name at the revision `from` (0 for now), by the name that this file had at the
 * earlier revision `to`. If that differs, it points into `name`. */
int rename_rewind(struct ctl *ctl, struct span *path, uint64_t from, uint64_t to,
		  char name[MVCC_KEY_MAX]);

enum likeness { LIKENESS_NONE, LIKENESS_SIMILAR, LIKENESS_SAME };
/* Compares the file that `gone` deleted with the file that `added` created. As in git, they are
 * similar if they share half of their bytes. Files above 1 MiB are not compared. */
int rename_compare(struct ctl *ctl, const struct name_change *gone, const struct name_change *added,
		   enum likeness *out);

#endif
