/* merge.h: carries a change over to a file that has changed in another way, for `tallyctl edit`. A
 * function that returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_EXT_ADOPT_COPY_MERGE_H
#define TALLY_EXT_ADOPT_COPY_MERGE_H

#include "ext/adopt/copy/state.h"
#include "cmd/tallyctl/tree/changes.h"

/* The text that an edit began with is kept next to the edited one, with this suffix. The edit of a
 * new file has none. */
#define MERGE_ORIGINAL ".orig"

/* It starts zeroed. One of the three merge_read functions fills it, and the caller frees it. */
struct merge {
	struct writer texts[SIDES];    /* The file before and after the change. */
	struct copy_file local[SIDES]; /* The same for an unpublished edit, without the paths. */
	bool creates_file;             /* True if the file did not exist before the change. */
};

/* Reads the unpublished edit of `path` in the copy `id`, to be merged into `key`. */
int merge_read_local(struct merge *m, const char *id, const char *path, struct span key);
/* Reads the opposite of what `revision` did to `key`. */
int merge_read_undo(struct merge *m, struct ctl *ctl, struct span key, uint64_t revision);
/* Reads the text that a failed edit has left in `file`. */
int merge_read_kept(struct merge *m, const char *file);
/* Removes that text once it is saved, because it may hold a secret. */
void merge_remove_kept(const char *file);

/* Applies the change to `shared`, and writes the result to `file`. Where both have changed the same
 * lines, it has both versions between markers. */
int merge_write(const struct merge *m, const struct writer *shared, const char *file);
bool merge_has_markers(const struct writer *text);
/* Records in the locked copy that the cluster now has the edit from merge_read_local. */
int merge_record(const struct merge *m, struct copy *c, const char *path);

/* Prints the command that resolves the conflict of the local file `here`, if a merge can. */
void merge_advise(const struct copy *c, const struct copy_files *shared,
		  const struct copy_file *here);

#endif
