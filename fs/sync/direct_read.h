/* direct_read.h: a read with O_DIRECT returns the newest published content, on every mount.
 *
 * Programs such as sanlock agree on a lease by reading what other machines wrote. Such a read
 * passes a barrier, and reads the newest record below this mount's pending writes. The inode keeps
 * its version unless the size has changed, so its other readers usually notice nothing. */
#ifndef TALLY_FS_SYNC_DIRECT_READ_H
#define TALLY_FS_SYNC_DIRECT_READ_H

#include "fs/fuse/request.h"

/* Returns whether this READ bypasses the kernel's pages. */
bool direct_read_is(const struct fuse_file_info *file);
/* Replies with up to rq->size bytes of rq->inode, a file, from rq->offset on. */
void direct_read(struct request *rq);
/* The kernel ends a read at the size that it knows, and first asks for the size if the read goes
 * beyond it. This passes a barrier and moves rq->inode on if the size has changed. Then it goes
 * on with `next`, with 0 and the attributes in rq->attr, or replies with an error. */
void direct_read_size(struct request *rq, request_step *next);

#endif
