/* offload.h: a thread for the work whose cost a user chooses, such as checking the past.
 *
 * On a worker or on a thread of the store, such work would hold up all requests. Here users take
 * turns, one request each. Requests of root never come here. */
#ifndef TALLY_FS_FUSE_OFFLOAD_H
#define TALLY_FS_FUSE_OFFLOAD_H

#include "fs/fuse/request.h"

/* Users whose numbers are equal modulo this share their turns. */
#define OFFLOAD_QUEUES 61u

int offload_start(struct fs *fs);
/* Call it when no request can come any more. Finishes the requests that wait. */
void offload_end(struct fs *fs);
/* Calls `next` on this thread, or at once if the caller is root. Uses rq->after. */
void offload(struct request *rq, request_step *next);
/* The same after request_read. */
void offload_read(struct request *rq, request_step *next);

#endif
