/* part.h: creates and frees this folder's part of struct fs. */
#ifndef TALLY_FS_LOCKS_PART_H
#define TALLY_FS_LOCKS_PART_H

#include "fs/fuse/mount.h"

/* Creates fs->locks. The store may call this folder from then on, so create the other parts
 * first. */
void fs_locks_init(struct fs *fs);
/* Frees fs->locks. Call it after store_stop. */
void fs_locks_free(struct fs *fs);

/* Fails the waiting lock requests at unmount, and stops watching the owners of locks. */
void fs_locks_stop(struct fs *fs);

#endif
