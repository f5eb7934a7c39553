/* leap.h: a leap is a large jump in the revision number after a restore or a recovery.
 *
 * Clients of the old cluster may have seen revisions that the restored data lacks. The leap
 * prevents those numbers from being reused for different changes. It leaves a gap in the history,
 * as in a mirror's store (copy.h). Errors are those of mvcc.h. */
#ifndef TALLY_STORE_MVCC_LEAP_H
#define TALLY_STORE_MVCC_LEAP_H

#include "store/mvcc/mvcc.h"

#define LEAPS_META "leaps" /* The name of the metadata value that lists them. */

/* Makes a revision that changes no file, and raises the store to format 8. Its number comes from
 * the time `now_ns`, so it also exceeds the revisions of earlier restores of the same backup,
 * unless those have averaged more than 10,000 revisions per second.
 * Only for the store of a new cluster, while no node runs on it. */
int mvcc_leap(struct mvcc *m, int64_t now_ns);
/* --- Any thread may call these functions. They don't read the disk. --- */

/* Returns the revision of the last leap, or 0. */
uint64_t mvcc_last_leap(struct mvcc *m);
/* Returns the number that a revision would have without the gaps of leaps. */
uint64_t mvcc_without_gaps(struct mvcc *m, uint64_t revision);
/* Converts a revision count that omits the gaps back to a revision, which is never in a gap. */
uint64_t mvcc_with_gaps(struct mvcc *m, uint64_t count);
/* Returns `revision`, or the last revision before the gap if a leap has skipped it. */
static inline uint64_t mvcc_before_gap(struct mvcc *m, uint64_t revision)
{
	return mvcc_with_gaps(m, mvcc_without_gaps(m, revision));
}
/* Returns true if a leap has skipped `revision`. Whoever takes a revision from a user must then
 * fail with -ENODATA, as for compacted history. The reads of mvcc.h don't: they give the state
 * before the gap, which is right for "revision - 1", but is not what the user once saw. */
bool mvcc_is_lost(struct mvcc *m, uint64_t revision);

#endif
