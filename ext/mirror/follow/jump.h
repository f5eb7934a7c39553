/* jump.h: builds a new store for a mirror, with the state of its paths at one revision.
 *
 * A "jump" is the alternative to replaying each change. It is used for the initial sync, when the
 * upstream has compacted the missing history, and for a repair or reset. The new store is built in
 * DATA/store.new while the old one continues to serve reads and supplies the unchanged files. A
 * checksum verifies each file.
 *
 * One thread owns a jump. Errors are negative errnos, and each aborts the jump. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_JUMP_H
#define TALLY_EXT_MIRROR_FOLLOW_JUMP_H

#include "ext/mirror/feed/message.h"
#include "store/command/paths.h"

struct jump;

enum jump_mode { JUMP_REUSE_OLD, JUMP_FETCH_ALL };

/* Begins a jump to the position `to`, which the upstream's first answer has named. With
 * JUMP_FETCH_ALL, nothing is taken from `old`. `old` and `data` are borrowed until jump_free. */
int jump_begin(struct mvcc *old, const char *data, const struct mirror_paths *paths,
	       const struct feed_position *to, enum jump_mode mode, struct jump **out);
/* Adds the items of one answer. Returns -EPROTO if they are invalid. Returns FEED_DATA_MISMATCH if
 * the old store differs from what the upstream has assumed, in which case the caller must start
 * over with JUMP_FETCH_ALL. */
int jump_add(struct jump *j, struct span items);
/* Makes the new store durable, and opens it. Errors are those of jump_add. */
int jump_finish(struct jump *j, struct mvcc **out);
/* Frees the jump, which may be NULL, and removes DATA/store.new if it still exists. */
void jump_free(struct jump *j);

#endif
