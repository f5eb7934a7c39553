/* part.h: creates and frees this folder's part of struct fs. */
#ifndef TALLY_FS_WRITEBACK_PART_H
#define TALLY_FS_WRITEBACK_PART_H

#include "fs/fuse/mount.h"

/* Creates fs->sync. It starts no thread. */
void fs_sync_init(struct fs *fs);
/* Frees fs->sync. The mount's threads must have ended. */
void fs_sync_free(struct fs *fs);

#endif
