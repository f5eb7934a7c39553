/* offload.h: a thread for work whose cost an unprivileged user controls, such as permission checks
 * on old revisions.
 *
 * On a FUSE worker or a store thread, such work would delay all requests. This thread serves users
 * round-robin, one request each. Most of root's requests bypass it. A request that has waited
 * behind a second of its own queue's work gets the error -EBUSY. */
#ifndef TALLY_FS_FUSE_OFFLOAD_H
#define TALLY_FS_FUSE_OFFLOAD_H

#include "fs/fuse/request.h"

/* The number of queues. A request goes to the queue with the index uid % OFFLOAD_QUEUES. */
#define OFFLOAD_QUEUES 61u

int offload_start(struct fs *fs);
/* Finishes the queued requests and stops the thread. Call it when no new request can arrive. */
void offload_end(struct fs *fs);
/* Calls `next` on the offload thread, or directly if the caller is root. */
void offload(struct request *rq, request_step *next);
/* Calls `next` on the offload thread, even if the caller is root. */
void offload_always(struct request *rq, request_step *next);
/* Like offload, but it first waits until this node may serve a read (request_read). */
void offload_read(struct request *rq, request_step *next);
/* Returns whether the read barrier of some offload_read began within the last second. */
bool offload_read_is_recent(const struct request *rq);
/* Waits until this node may serve a read, and then calls `next` on the offload thread, even if the
 * caller is root. Use it for work that is slow for every user. */
void offload_read_always(struct request *rq, request_step *next);

#endif
