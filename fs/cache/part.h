/* part.h: creates and frees this folder's part of struct fs. */
#ifndef TALLY_FS_CACHE_PART_H
#define TALLY_FS_CACHE_PART_H

#include "fs/fuse/mount.h"

/* Creates fs->cache. It starts no thread. */
void fs_cache_init(struct fs *fs);
/* Frees fs->cache. The mount's threads must have ended. */
void fs_cache_free(struct fs *fs);

#endif
