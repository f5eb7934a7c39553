/* replay.h: applies the revisions in a sealed batch of the journal to a mirror's store.
 *
 * Each revision becomes visible in one step, under its own number. Its blocks go to the store
 * first, a few at a time, so only its records must fit into memory. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_REPLAY_H
#define TALLY_EXT_MIRROR_FOLLOW_REPLAY_H

#include "store/command/paths.h"
#include "ext/mirror/follow/journal.h"
#include "store/observer.h"

/* A revision whose records exceed this size is not replayed. The mirror fetches a snapshot of its
 * paths instead (jump.h). */
#define REPLAY_RECORDS_BYTES_MAX (256u << 20)

/* Verifies the whole current batch, and then applies the revisions that the store does not have
 * yet. The caller must be the store's only writer.
 *
 * Returns -EPROTO for invalid items, -E2BIG if the records exceed the limit above, and -ENODATA if
 * the upstream omitted blocks that the store can't have. In these cases the store is unchanged.
 *
 * Returns FEED_DATA_MISMATCH if a delta does not fit the store. Earlier revisions have been
 * applied, and the store needs a repair. After any other error, such as -ENOSPC, the same batch
 * must be replayed again before any other. */
int replay_journal(struct mvcc *m, const struct mirror_paths *paths, struct journal *j);
/* Works like replay_journal, and announces each revision to `observer`, which may be NULL. */
int replay_journal_observed(struct mvcc *m, const struct mirror_paths *paths, struct journal *j,
			    const struct mirror_observer *observer);

/* If `r` is an ancestor directory of the paths, sets its times to `time_ns`. The feed hides the
 * real times of such directories. */
void replay_stamp_above(const struct mirror_paths *paths, struct record *r, int64_t time_ns);

#endif
