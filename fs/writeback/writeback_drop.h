/* writeback_drop.h: the only functions that discard data that a program has written.
 * writeback_drop.c lists the rules. The caller of each function holds n->file.lock. */
#ifndef TALLY_FS_WRITEBACK_WRITEBACK_DROP_H
#define TALLY_FS_WRITEBACK_WRITEBACK_DROP_H

#include "fs/fuse/handle.h"

/* Call this when a write through `h` fails. That ends a replacing save, but not a stream. `is_page`
 * is true for a mapped page, which the kernel then drops. */
void writeback_refuse(struct fs *fs, struct handle *h, int error, enum loss_reason reason,
		      bool is_page);
/* Call this at a restart if the keeper refused a write or close of `h`, which may have included a
 * mapped page if `is_page`. A replacing save or page is lost; other writes count as timed out. */
void writeback_drop_by_keeper(struct fs *fs, struct handle *h, bool is_page);
/* Drops the pending changes because a close of `h` has failed without asking the cluster. */
void writeback_drop_at_close(struct fs *fs, struct handle *h, int error, enum loss_reason reason);
/* At a writer's RELEASE, drops its changes if they were refused, failed or timed out. `held` is
 * true if the cluster has them as a held save. Returns false if they still need a writeback. */
bool writeback_drop_at_release(struct fs *fs, struct handle *h, bool held);
/* Discards a truncation that has failed, so that it can't take effect after the error. */
void writeback_drop_truncation(struct fs *fs, struct inode *n, int error);
/* Call this before marking the file as deleted, or when a command with `sent_bytes` found it gone.
 * It reports the uncommitted bytes as lost, unless this mount removed the file. */
void writeback_drop_removed(struct fs *fs, struct inode *n, uint64_t sent_bytes);
/* Drops the pending writes if they were made under a lock that is lost. */
void writeback_drop_unlocked(struct fs *fs, struct inode *n);
/* Drops changes of the previous daemon that cannot be written back, once the file's handles are
 * restored. All writers get EIO, and only those that append to a stored file can continue. */
void writeback_drop_at_restart(struct fs *fs, struct inode *n);
/* Reports the loss of a file's changes at unmount. Its held save is committed if it was closed, or
 * if that is unknown because the kernel may have dropped the RELEASE (`connected` is false). */
void writeback_drop_at_unmount(struct fs *fs, struct inode *n, bool connected);

/* Returns -EIO if open(2) with these flags would read what is left of a dropped save (losses.h), or
 * 0. The caller must not hold n->file.lock. */
int writeback_check_readable(struct fs *fs, struct inode *n, int flags);

/* Only the files writeback*.c call the rest. */

/* Drops the changes of a failed command (`sent`) if they must not be resent; otherwise the caller
 * makes them pending again. `abandoned` is true if its writers had got an error and closed the
 * file (WRITEBACK_ABANDONED). */
void writeback_drop_sent(struct fs *fs, struct inode *n, int error, bool abandoned);
/* Drops the changes of a command (`sent`) that may have been committed. Writers get ETIMEDOUT. */
void writeback_drop_unknown(struct fs *fs, struct inode *n);
/* Unlinks a new file whose command has failed, so that it is never sent. Writers get `error`. */
void writeback_drop_new_file(struct fs *fs, struct inode *n, int error, enum loss_reason reason);
/* Drops the changes of a failed writeback that no program awaits, except appends safe to retry. */
void writeback_drop_unwanted(struct fs *fs, struct inode *n);
/* Drops refused changes whose writers are gone, because they keep an unlock waiting. */
void writeback_drop_for_unlock(struct fs *fs, struct inode *n);
/* Call this when the cluster has stored a held save whose close(2) had timed out. It commits the
 * cluster's copy unless the rest of the save was dropped, and drops the local one unless another
 * handle is writing the file. */
void writeback_drop_copied(struct fs *fs, struct inode *n);
/* Frees the buffer of a file that is deleted and no longer open. */
void writeback_drop_deleted(struct fs *fs, struct inode *n);

/* Returns the error that fsync(2) or close(2) must report for dropped writes, or 0. A fenced handle
 * gets its own error. One that still appends gets it once, as recorded in *told (h->told_by_sync or
 * h->told_child), or every time if `told` is NULL, as for the opener's close. */
int writeback_take_error(struct fs *fs, struct handle *h, bool *told);

#endif
