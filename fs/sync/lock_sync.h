/* lock_sync.h: brings all inodes of a file up to date when a lock on the file changes hands.
 *
 * A mount has several inodes of one file if programs opened different versions. A program may lock
 * one of them, and write to or map another.
 *
 * Both functions take the file from rq->inode and keep their state in rq->ask. They go on with
 * `next`, with 0 or the error of a writeback. No thread waits. */
#ifndef TALLY_FS_SYNC_LOCK_SYNC_H
#define TALLY_FS_SYNC_LOCK_SYNC_H

#include "fs/fuse/request.h"

/* Makes the kernel write out and drop the pages of each inode that may have a writable mapping.
 * Sets rq->ask->found_dirty if a page was written. With rq->ask->publishes it then commits the
 * changes made under the lock to inodes other than rq->inode. */
void lock_sync_write_back(struct request *rq, request_step *next);
/* Call this after a lock is granted. It advances the file's other inodes that the caller may have
 * mapped to the newest version. */
void lock_sync_refresh(struct request *rq, request_step *next);

#endif
