/* lock_owners.h: releases the fcntl(2) read locks of processes that have exited.
 *
 * The kernel reports no close of a read-only descriptor (FOPEN_NOFLUSH), which saves each reader a
 * request. It only sends RELEASE after the last duplicate is closed. So a lock that was set through
 * such a descriptor would last as long as any child that has inherited the descriptor.
 *
 * A thread therefore checks 20 times a second whether the owners of these locks still run. The
 * table has an entry for each owner and file, so the limit on locks bounds it. */
#ifndef TALLY_FS_LOCKS_LOCK_OWNERS_H
#define TALLY_FS_LOCKS_LOCK_OWNERS_H

#include "fs/fuse/request.h"

struct lock_owners *lock_owners_new(struct fs *fs);
/* Stops the thread that polls for exited lock owners. Call it before the mount waits for its last
 * requests. */
void lock_owners_end(struct lock_owners *t);
/* Frees the table of lock owners, which may be NULL. Call it when no request is left. */
void lock_owners_free(struct lock_owners *t);

/* The kernel does not report the close of a read-only descriptor, which should release fcntl(2)
 * locks. For such a lock, this starts polling for the exit of the calling process. Call it after
 * the grant and before the reply. `next` always gets 0. */
void lock_owners_watch(struct request *rq, request_step *next);
/* Calls `next` once the read locks that exited processes had on rq->inode are released. Every
 * fcntl(2) lock request must call this. The kernel soon gives an exited process's owner id to a new
 * process, whose locks must not be released with the old ones. */
void lock_owners_settle(struct request *rq, request_step *next);

#endif
