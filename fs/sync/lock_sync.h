/* lock_sync.h: brings the in-memory inodes for all versions of a file up to date when a lock on the
 * file is taken or released.
 *
 * A mount has several inodes for one file if programs opened different versions. A program may lock
 * one of them, and write to or map another.
 *
 * Both functions take the file from rq->inode and keep their state in rq->ask. They then call
 * `next` with 0 or the error of a writeback. No thread waits. */
#ifndef TALLY_FS_SYNC_LOCK_SYNC_H
#define TALLY_FS_SYNC_LOCK_SYNC_H

#include "fs/fuse/request.h"

/* Makes the kernel write out and drop the pages of each version of the file that may have a
 * writable mapping. Sets rq->ask->found_dirty if a page was written. If rq->ask->publishes is set,
 * it then commits the changes that were made under the lock through inodes other than rq->inode. */
void lock_sync_write_back(struct request *rq, request_step *next);
/* Call this after a lock is granted. The caller may have mapped older versions of the file, which
 * have their own in-memory inodes. This function switches those inodes to the newest version. */
void lock_sync_refresh(struct request *rq, request_step *next);

#endif
