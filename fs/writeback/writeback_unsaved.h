/* writeback_unsaved.h: copies a file whose changes the cluster lacks to DATA/unsaved, as its writer
 * saw it. The caller of each function holds n->file.lock. Another thread writes to the disk. */
#ifndef TALLY_FS_WRITEBACK_WRITEBACK_UNSAVED_H
#define TALLY_FS_WRITEBACK_WRITEBACK_UNSAVED_H

#include "fs/fuse/handle.h"

/* Call this before written bytes are discarded. `closed` is the handle that is being closed, or
 * NULL. Nothing is copied if the file is deleted, if write(2) itself has refused its replacing
 * save, or if it has not changed since its last copy. */
void unsaved_copy(struct fs *fs, struct inode *n, enum loss_reason reason,
		  const struct handle *closed);
/* Copies changes whose last close, that of `closed`, has timed out. They may still be committed,
 * but their shell has exited with 0, and the outage can last until this machine is reset. If they
 * are dropped, unsaved_copy replaces this copy. */
void unsaved_copy_early(struct fs *fs, struct inode *n, const struct handle *closed);
/* Removes the early copy, if any, because its changes are committed or their file is deleted. */
void unsaved_remove_early(struct fs *fs, struct inode *n);
/* Copies changes that are left to the keeper, because no daemon may follow. One that takes over the
 * mount with the id `kept_mount` removes the copy. */
void unsaved_copy_for_keeper(struct fs *fs, struct inode *n, uint64_t kept_mount);

#endif
