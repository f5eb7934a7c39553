/* ino_alloc.h: allocates inode numbers for new files.
 *
 * Programs compare an early fstat(2) with a later stat(2), so a new file needs its final number at
 * open(2), before the cluster knows the file. The mount therefore reserves numbers in batches. The
 * request that finds the batch empty fetches the next one.
 *
 * The cluster honours only a mount's last two batches. A file that is still not written back by
 * then, at least 256 new files later, gets a different number. */
#ifndef TALLY_FS_FUSE_INO_ALLOC_H
#define TALLY_FS_FUSE_INO_ALLOC_H

#include "fs/fuse/request.h"

/* Stores a unique inode number in rq->create.ino, and then calls `next`. */
void ino_alloc_take(struct request *rq, request_step *next);

#endif
