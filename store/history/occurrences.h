/* occurrences.h: counts a text in versions of files, for `tallyctl log -S`. As in git, occurrences
 * don't overlap, and the earlier one counts. Errors are those of mvcc.h. */
#ifndef TALLY_STORE_HISTORY_OCCURRENCES_H
#define TALLY_STORE_HISTORY_OCCURRENCES_H

#include "store/mvcc/mvcc.h"

/* Counts `text`, which must not be empty, in `window`. Keeps only the last bytes of the window, in
 * which another occurrence may begin, so that the caller can append the next part of the file. */
uint64_t occurrences_in_window(struct writer *window, struct span text);

/* A search through many versions. It remembers the counts of each file's blocks, so a version costs
 * only the blocks in which it differs from the previous one. The caller sets the first two fields,
 * and zeroes the rest. One thread owns it. */
struct occurrences {
	struct mvcc *m;
	struct span text; /* It is not empty, and at most MVCC_BLOCK_BYTES long. */
	uint64_t work;    /* The reads so far, in the unit of HISTORY_WORK_MAX. */
	struct writer window;
	void *files; /* A tree of tsearch(3). */
};

/* Returns the count in the content of a file or the target of a symlink, or a negative errno. */
int64_t occurrences_count(struct occurrences *o, const struct record *r);
void occurrences_done(struct occurrences *o);

#endif
