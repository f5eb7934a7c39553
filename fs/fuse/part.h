/* part.h: creates and frees this folder's part of struct fs. */
#ifndef TALLY_FS_FUSE_PART_H
#define TALLY_FS_FUSE_PART_H

#include "fs/fuse/mount.h"

/* Creates fs->fuse. `open_bytes_max` is the limit of handles_budget. `file_closed` may be NULL. It
 * runs whenever a handle of a file is closed, with the file's lock held. */
void fs_fuse_init(struct fs *fs, uint64_t open_bytes_max,
		  void (*file_closed)(struct fs *fs, struct inode *n));
/* Frees fs->fuse. The mount's threads must have ended, and its handles must be closed. */
void fs_fuse_free(struct fs *fs);

#endif
