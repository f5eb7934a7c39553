/* dentry_inval.h: a thread that has the kernel look up again names that lead elsewhere by now.
 *
 * The kernel holds such a notification back until creations and look-ups in the same directory are
 * answered, so nothing waits for this thread. It is told by revalidate.c. If it is far behind, it
 * is not told: the kernel keeps no name for longer than ENTRY_NAME_SECONDS. */
#ifndef TALLY_FS_CACHE_DENTRY_INVAL_H
#define TALLY_FS_CACHE_DENTRY_INVAL_H

#include "fs/fuse/mount.h"

/* A negative errno if there can be no thread. */
int names_start(struct fs *fs);
/* Waits for the thread, which the kernel may hold until the mount is cut off. Without one that is
 * fine. */
void names_end(struct fs *fs);

/* Something happened to the key: it belongs to `e`, or is its `to`. */
void names_changed(struct fs *fs, struct span key, const struct mvcc_event *e);

#endif
