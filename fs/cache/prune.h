/* prune.h: asks the kernel to forget inodes that it does not use.
 *
 * If the kernel kept the dentry of a file's outdated version, the next call would need a second
 * LOOKUP. The kernel also retains inodes until memory is short, so pruning bounds the inode table.
 * Pruning only saves time and memory. Correctness does not depend on it. */
#ifndef TALLY_FS_CACHE_PRUNE_H
#define TALLY_FS_CACHE_PRUNE_H

#include "fs/fuse/request.h"

/* The daemon starts asking the kernel to forget unused inodes when all inodes together take more
 * memory than this. */
#define PRUNE_BYTES (UINT64_C(128) << 20)

/* Asks the kernel to forget `n`, whose file at `key` was rewritten, renamed or deleted. The caller
 * holds a reference, but not the file's lock. Only the event thread of fs/writeback/revalidate.c
 * calls this. */
void prune_superseded(struct fs *fs, struct inode *n, struct span key);

/* Charges the memory of an inode that the kernel is about to get to the calling user's budget, if
 * that inode can be pruned. */
void prune_charge(struct request *rq, struct inode *n);
/* Call this on a worker before a request that can create up to `count` inodes. It asks the kernel
 * to forget other inodes if the inode table is large. Returns -ENOMEM if the caller exceeds its
 * share of inode memory. That error from a LOOKUP does not make the kernel drop the dentry. */
int prune_admit(struct request *rq, size_t count);

#endif
