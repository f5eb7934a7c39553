/* revisions.h: the content of the cluster at each revision, as a hash for each version of a key.
 *
 * A member adds each revision before any reader can see it. Nothing is ever compacted here, and the
 * feed has no part in it. So a mirror can be compared with it at any revision. */
#ifndef TALLY_TESTS_SIM_REVISIONS_H
#define TALLY_TESTS_SIM_REVISIONS_H

#include "store/mirroring/feed/paths.h"
#include "tests/sim/machine.h"

/* Forgets the last run. */
void revisions_begin(void);
/* Adds the changes of the command that a member is applying. Call it just before mvcc_end. */
void revisions_add(struct mvcc *store);
/* Returns the newest revision that any member has applied. */
uint64_t revisions_newest(void);
/* Returns the last revision up to `revision` that has changed a key inside the paths, or 0. */
uint64_t revisions_last_change(const struct mirror_paths *paths, uint64_t revision);
/* Checks that a mirror has exactly the cluster's keys and contents at this revision, within the
 * paths. Returns 0, or the error of a read. Call it on a thread of the mirror. */
int revisions_compare(struct machine *m, const struct mirror_paths *paths, uint64_t revision);

#endif
