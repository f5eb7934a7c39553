/* lock_owners.h: releases the fcntl(2) read locks of processes that have ended.
 *
 * The kernel reports no close of a read-only descriptor (FOPEN_NOFLUSH), which saves each reader a
 * request. It only sends RELEASE after the last duplicate is closed. So a lock that was set through
 * such a descriptor would last as long as any child that has inherited the descriptor.
 *
 * A thread therefore checks 20 times a second whether the owners of these locks still run. The
 * table has an entry for each owner and file, so the limit on locks bounds it. */
#ifndef TALLY_FS_SYNC_LOCK_OWNERS_H
#define TALLY_FS_SYNC_LOCK_OWNERS_H

#include "fs/fuse/request.h"

struct lock_owners *lock_owners_new(struct fs *fs);
/* Ends the thread. Call it before the mount waits for its last requests. */
void lock_owners_end(struct lock_owners *t);
/* Call it when no request is left. NULL is fine. */
void lock_owners_free(struct lock_owners *t);

/* The lock in rq->ask was granted, and its caller still waits. Watches the caller's process if the
 * lock needs that, and goes on with `next`, which always gets 0. */
void lock_owners_watch(struct request *rq, request_step *next);
/* Goes on with `next` once no process that has ended has such locks on rq->inode. Every fcntl(2)
 * request has to pass here: the kernel soon gives the owner number of an ended process to a new
 * one, whose locks must not be released with the old ones. */
void lock_owners_settle(struct request *rq, request_step *next);

#endif
