/* lock_sync.h: brings the in-memory inodes for all versions of a file up to date when a lock on the
 * file is taken or released.
 *
 * A mount has several inodes for one file if programs opened different versions. A program may lock
 * one of them, and write to or map another.
 *
 * These functions take the file from rq->inode and keep their state in rq->ask. They then call
 * `next` with 0 or the error of a writeback. No thread waits. */
#ifndef TALLY_FS_LOCKS_LOCK_SYNC_H
#define TALLY_FS_LOCKS_LOCK_SYNC_H

#include "fs/fuse/request.h"

/* Collects the changes made through mmap(2) before a file is locked or unlocked. The mount has one
 * inode for each version of the file that is in use. The kernel writes out and drops the pages of
 * each such inode that may be mapped writable. The request notes whether a page was dirty
 * (`found_dirty`). If the lock protects the writes of all users (`commits`), the changes made
 * under it are then committed, except those of rq->inode, which the caller commits. */
void lock_sync_write_back(struct request *rq, request_step *next);
/* Call this before a close(2) releases fcntl(2) locks, and before a user's last unlock in the
 * directory `dir`. It writes back what the calling process has written to other files under its
 * fences, such as a journal, which could otherwise overwrite the next holder's data. An explicit
 * unlock skips appends, and saves that replace a whole file. `next` always gets 0. */
void lock_sync_neighbours(struct request *rq, uint64_t dir, request_step *next);
/* Call this if the writeback before an unlock has failed with `error`. A timer then retries it.
 * That includes all changes of the inode `own`, which may be NULL. */
void lock_sync_leave(struct request *rq, const struct inode *own, int error);
/* Call this after a lock is granted. The caller may have mapped older versions of the file, which
 * have their own in-memory inodes. This function switches those inodes to the newest version. */
void lock_sync_refresh(struct request *rq, request_step *next);

#endif
