/* room.h: keeps a mirror's history within quota=, and within the free space on its disk.
 *
 * Members pack their history and mirrors do not, so history that fits on a member may not fit here.
 * Only the `follow` thread calls these functions once it runs, and it must not hold `writing`. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_ROOM_H
#define TALLY_EXT_MIRROR_FOLLOW_ROOM_H

#include "ext/mirror/follow/internal.h"

/* Deletes the history before `revision`, rounded down to a revision that this mirror has stored,
 * because only those have a known time. Returns false if there was nothing to delete. */
bool room_compact(struct mirror *m, uint64_t revision);
/* Deletes the oldest history while it takes too much of the disk, or more than `quota` bytes. A
 * quota of 0 sets no limit. The call waits up to about two seconds for compaction. */
void room_limit_history(struct mirror *m, uint64_t quota);
/* Allocates DATA/reserve, which sets space aside for compacting after the disk has filled up. Does
 * nothing if the store has little history or the disk lacks the space. */
void room_reserve(struct mirror *m);
/* Frees the reserve, and deletes all history. Call it after a write has found the disk full. */
void room_free_all(struct mirror *m);

#endif
