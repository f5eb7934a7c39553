/* prune.h: lets the kernel forget versions that were replaced elsewhere. Their dentries would cost the next caller a second LOOKUP.
 * This only saves time and memory: freshness does not depend on it. */
#ifndef TALLY_FS_PRUNE_H
#define TALLY_FS_PRUNE_H

#include "fs/mount.h"

/* `n` is a superseded inode of the file at `key`. The caller holds it, but not its lock. Only the `changes` thread calls this. */
void prune_superseded(struct fs *fs, struct inode *n, struct span key);

#endif
