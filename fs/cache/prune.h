/* prune.h: lets the kernel forget versions that were replaced elsewhere. Their dentries would cost
 * the next caller a second LOOKUP. This only saves time and memory: freshness does not depend on
 * it.
 *
 * The kernel keeps inodes until the machine is short of memory. So pruning also limits their
 * table. */
#ifndef TALLY_FS_CACHE_PRUNE_H
#define TALLY_FS_CACHE_PRUNE_H

#include "fs/fuse/request.h"

/* Above this memory for inodes, the kernel is asked to forget some. */
#define PRUNE_BYTES (UINT64_C(128) << 20)

/* `n` is a superseded inode of the file at `key`. The caller holds it, but not its lock. Only the
 * `changes` thread calls this. */
void prune_superseded(struct fs *fs, struct inode *n, struct span key);

/* Counts an inode that the kernel is about to get, if the kernel can be asked to forget it. */
void prune_charge(struct request *rq, struct inode *n);
/* Call it on a worker before a request that can make up to `count` inodes. It prunes others if the
 * table is large. -ENOMEM: the caller keeps more inodes in use than its share. The kernel takes
 * this error from a LOOKUP without dropping the name. */
int prune_admit(struct request *rq, size_t count);

#endif
