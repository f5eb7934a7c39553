/* room.h: keeps a mirror's history within quota=, and within the room on its own disk.
 *
 * Members pack their history and mirrors do not, so the members' limits set no bound here. Only the
 * `follow` thread calls these functions once it runs, and it must not hold `writing`. */
#ifndef TALLY_STORE_MIRRORING_MIRROR_ROOM_H
#define TALLY_STORE_MIRRORING_MIRROR_ROOM_H

#include "store/mirroring/mirror/internal.h"

/* Deletes the history before `revision`, which is rounded down to a revision with a record. Only
 * those have a known time. Returns true if the compact revision has risen. */
bool room_compact(struct mirror *m, uint64_t revision);
/* Deletes the oldest history while it takes too much of the disk, or more than `quota` bytes. A
 * quota of 0 sets no limit. The call waits up to about two seconds for compaction. */
void room_limit_history(struct mirror *m, uint64_t quota);
/* Allocates DATA/reserve, if the store has history and the disk has room. */
void room_reserve(struct mirror *m);
/* Frees the reserve, and deletes all history. Call it after a write has found the disk full. */
void room_free_all(struct mirror *m);

#endif
