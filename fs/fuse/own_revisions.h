/* own_revisions.h: records the revisions that this mount's own commands created. The inotify thread
 * skips them, because the kernel has already raised their events. */
#ifndef TALLY_FS_FUSE_OWN_REVISIONS_H
#define TALLY_FS_FUSE_OWN_REVISIONS_H

#include <stdbool.h>
#include <stdint.h>

struct fs;

/* Begins to record. Only -o inotify needs that. */
void own_revisions_start(struct fs *fs);
/* own_revisions_free and own_revisions_add do nothing before own_revisions_start. */
void own_revisions_free(struct fs *fs);
/* Records a revision. Any thread may call it, but revisions must be added in ascending order. If
 * the ring is full, it is emptied, and all revisions up to this one count as this mount's. */
void own_revisions_add(struct fs *fs, uint64_t revision);
/* Returns whether this mount created the revision, and forgets all earlier revisions. Call it in
 * ascending order. If the ring buffer of revisions has overflowed, it returns true for all
 * revisions up to the overflow. */
bool own_revisions_has(struct fs *fs, uint64_t revision);
/* Returns whether this node has made the revision, by the store's history. Unless `uid` is NULL,
 * it must match too. */
bool own_revisions_is_of_node(struct fs *fs, uint64_t revision, const uint32_t *uid);

#endif
