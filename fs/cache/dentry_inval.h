/* dentry_inval.h: a thread that expires the kernel's dentries after remote changes.
 *
 * The kernel blocks such a notification until creations and lookups in the same directory are
 * answered. So no request may wait for this thread. fs/sync/revalidate.c fills its queue. If the
 * queue is full, names are dropped, and their dentries time out after ENTRY_NAME_SECONDS. */
#ifndef TALLY_FS_CACHE_DENTRY_INVAL_H
#define TALLY_FS_CACHE_DENTRY_INVAL_H

#include "fs/fuse/mount.h"

/* Starts the thread that expires stale dentries. Returns 0 or a negative errno. */
int dentry_inval_start(struct fs *fs);
/* Stops and joins the thread that expires stale dentries, if it was started. That thread may be
 * blocked in the kernel until the FUSE connection is closed. */
void dentry_inval_end(struct fs *fs);

/* Queues the dentry of `key` for expiry, if the store's change event `e` has made it stale. `key`
 * is e->key or e->to. */
void dentry_inval_queue(struct fs *fs, struct span key, const struct mvcc_event *e);

#endif
