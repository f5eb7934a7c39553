/* direct_read.h: a read with O_DIRECT returns the newest committed content, on every mount.
 *
 * Programs such as sanlock coordinate by reading what other machines wrote. Such a read passes a
 * read barrier, and lays this mount's pending writes over the newest record. The inode keeps its
 * version unless the size has changed, so its other readers usually notice nothing. */
#ifndef TALLY_FS_WRITEBACK_DIRECT_READ_H
#define TALLY_FS_WRITEBACK_DIRECT_READ_H

#include "fs/fuse/request.h"

/* Returns whether this READ bypasses the kernel's pages. */
bool is_direct_read(const struct fuse_file_info *file);
/* Replies with up to rq->io.size bytes of rq->inode, a file, from rq->io.offset on. */
void direct_read(struct request *rq);
/* The kernel ends a read at the file size that it knows, and first asks for the size if the read
 * goes further. This function passes a read barrier, and advances rq->inode to the newest version
 * if the size has changed. It then calls `next` with 0 and the attributes in rq->reply.attr, or
 * replies with an error. */
void direct_read_size(struct request *rq, request_step *next);

#endif
