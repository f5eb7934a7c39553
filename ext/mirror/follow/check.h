/* check.h: compares a mirror's store with its upstream, by the checksum of each file.
 *
 * The mirror requests a jump (jump.h) to the revision that it already has, so the upstream sends
 * only checksums. It reads all its own blocks, so a check also finds a damaged disk. One thread
 * owns a check. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_CHECK_H
#define TALLY_EXT_MIRROR_FOLLOW_CHECK_H

#include "store/command/paths.h"

struct check {
	uint64_t revision;
	uint64_t keys_left; /* Local keys that the upstream has not listed yet. */
};

/* Begins a check of the store's current revision. The store must not change during this call. */
void check_begin(struct check *c, struct mvcc *m, uint64_t revision);
/* Compares the items of one answer, which is the last one unless `more` is set. Returns
 * FEED_DATA_MISMATCH if the store differs, -EPROTO for invalid items, and -ENODATA if the revision
 * has been compacted. */
int check_add(struct check *c, struct mvcc *m, const struct mirror_paths *paths, struct span items,
	      bool more);

#endif
