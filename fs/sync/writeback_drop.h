/* writeback_drop.h: the only functions that discard data that a program has written.
 * writeback_drop.c lists the rules. The caller of each function holds n->file.lock. */
#ifndef TALLY_FS_SYNC_WRITEBACK_DROP_H
#define TALLY_FS_SYNC_WRITEBACK_DROP_H

#include "fs/fuse/handle.h"

/* Call this when a write through `h` fails. That ends a replacing save, but not a stream. `is_page`
 * is true for a mapped page, which the kernel then drops. */
void writeback_refuse(struct fs *fs, struct handle *h, int error, enum loss_reason reason,
		      bool is_page);
/* Call this at a restart if the keeper has refused a write or a close of `h`. `is_page` is true if
 * a mapped page may have been among them. */
void writeback_drop_by_keeper(struct fs *fs, struct handle *h, bool is_page);
/* Call this when a close of `h` fails without asking the cluster. */
void writeback_drop_at_close(struct fs *fs, struct handle *h, int error, enum loss_reason reason);
/* Call this at the RELEASE of a writer. `held` is true if the cluster stores all its changes.
 * Returns false if its changes still have to be written back. */
bool writeback_drop_at_release(struct fs *fs, struct handle *h, bool held);
/* Call this when a truncation has failed. */
void writeback_drop_truncation(struct fs *fs, struct inode *n, int error);
/* Call this before marking the file as deleted, or when a command with `sent_bytes` found it gone.
 * It reports the uncommitted bytes as lost, unless this mount removed the file. */
void writeback_drop_removed(struct fs *fs, struct inode *n, uint64_t sent_bytes);
/* Drops the pending writes if they were made under a lock that is lost. */
void writeback_drop_unlocked(struct fs *fs, struct inode *n);
/* Drops changes that the previous daemon left behind and that cannot be written back. Call it once
 * the file's handles are restored. */
void writeback_drop_at_restart(struct fs *fs, struct inode *n);
/* Drops the changes of a file that is still open when the mount ends. `connected` is false if the
 * kernel may have dropped the file's RELEASE. */
void writeback_drop_at_unmount(struct fs *fs, struct inode *n, bool connected);

/* Only the files writeback*.c call the rest. */

/* Call this when a command has failed, and before its changes (`sent`) become pending again.
 * `is_unknown` is true if the command may have taken effect. `abandoned` is true if the file was in
 * WRITEBACK_ABANDONED. */
void writeback_drop_sent(struct fs *fs, struct inode *n, int error, bool is_unknown,
			 bool abandoned);
/* Call this after a writeback has failed for good, if no program is waiting for it. */
void writeback_drop_unwanted(struct fs *fs, struct inode *n);
/* Call this if an unlock waits for changes that are refused, and whose writers are gone. */
void writeback_drop_for_unlock(struct fs *fs, struct inode *n);
/* Call this when the cluster has stored a held save whose close(2) had timed out. The cluster is
 * told to commit its copy. */
void writeback_drop_copied(struct fs *fs, struct inode *n);
/* Frees the buffer of a file that is deleted and no longer open. */
void writeback_drop_deleted(struct fs *fs, struct inode *n);

/* Returns the error for an fsync(2) or close(2) that has nothing to write back because writes were
 * dropped. A handle that keeps appending gets it only while *told is false, and this call sets
 * *told. `told` points to h->told_by_sync or h->told_child, or is NULL for the opener's close. */
int writeback_take_error(struct fs *fs, struct handle *h, bool *told);

#endif
