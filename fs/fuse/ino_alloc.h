/* ino_alloc.h: allocates inode numbers for new files.
 *
 * A new file needs its final number at open(2), before the cluster knows the file. The reason is
 * that programs compare an early fstat(2) with a later stat(2). So the mount reserves numbers from
 * the cluster in batches. The request that finds the batch empty fetches the next one.
 *
 * The cluster honours the last two batches of a mount. A file gets another number if it is still
 * unpublished after those, that is after 256 later files at the least. */
#ifndef TALLY_FS_FUSE_INO_ALLOC_H
#define TALLY_FS_FUSE_INO_ALLOC_H

#include "fs/fuse/request.h"

/* Stores a unique inode number in rq->new_ino, and then calls `next`. */
void ino_alloc_take(struct request *rq, request_step *next);

#endif
