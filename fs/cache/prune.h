/* prune.h: asks the kernel to forget inodes that it does not use.
 *
 * The dentry of a replaced version would cost the next caller a second LOOKUP. The kernel also
 * retains inodes until memory is short, so pruning bounds the inode table. Pruning only saves time
 * and memory. Correctness does not depend on it. */
#ifndef TALLY_FS_CACHE_PRUNE_H
#define TALLY_FS_CACHE_PRUNE_H

#include "fs/fuse/request.h"

/* Pruning starts when the inodes take more memory than this. */
#define PRUNE_BYTES (UINT64_C(128) << 20)

/* Prunes `n`, an outdated inode of the file at `key`. The caller holds a reference, but not the
 * file's lock. Only the event thread of fs/sync/revalidate.c calls this. */
void prune_superseded(struct fs *fs, struct inode *n, struct span key);

/* Charges the caller for an inode that the kernel is about to get, if that inode can be pruned. */
void prune_charge(struct request *rq, struct inode *n);
/* Call this on a worker before a request that can create up to `count` inodes. It prunes other
 * inodes if the table is large. Returns -ENOMEM if the caller exceeds its share of inode memory.
 * That error from a LOOKUP does not make the kernel drop the dentry. */
int prune_admit(struct request *rq, size_t count);

#endif
