/* dentry_inval.h: a thread that expires the kernel's dentries after remote changes.
 *
 * The kernel blocks such a notification until creations and lookups in the same directory are
 * answered. So a request may wait for this thread only for a limited time.
 * fs/writeback/revalidate.c fills its queue. If the queue is full, names of files are dropped, and
 * their dentries time out after ENTRY_NAME_SECONDS. */
#ifndef TALLY_FS_CACHE_DENTRY_INVAL_H
#define TALLY_FS_CACHE_DENTRY_INVAL_H

#include "base/clock.h"
#include "fs/fuse/request.h"

/* The kernel may take this long to process a reply that renews a dentry. It holds no lock
 * meanwhile, so the reply would make an expired dentry valid again. Such a dentry is dropped. */
#define DENTRY_RENEWAL_NS NS_PER_S
/* After the expiry of a directory's name, calls that have passed it get this long to arrive. This
 * grace period lasts longer if the daemon is paused. */
#define DENTRY_GRACE_NS NS_PER_S

/* Starts the thread that expires stale dentries. Returns 0 or a negative errno. */
int dentry_inval_start(struct fs *fs);
/* Finishes the requests in dentry_inval_await, and gives later ones -ESHUTDOWN. Call it once, while
 * the threads that those requests need still run, and before dentry_inval_end. */
void dentry_inval_end_waits(struct fs *fs);
/* Stops and joins the thread that expires stale dentries, if it was started. That thread may be
 * blocked in the kernel until the FUSE connection is closed. */
void dentry_inval_end(struct fs *fs);

/* Queues the dentry `name` in `parent` for expiry, if the store's change event `e` has made it
 * stale. */
void dentry_inval_queue(struct fs *fs, struct inode *parent, const char *name,
			const struct mvcc_event *e);
/* Queues the dentry of a file for removal, even on a mount that caches no names. If the queue is
 * full, the dentry stays until its next lookup, or until the kernel needs the memory. */
void dentry_inval_drop(struct fs *fs, struct inode *parent, const char *name);
/* Returns whether the store has the directory `n` under the parent and name that the inode table
 * has for it. The destination of a rename that this mount is making counts too. */
bool dentry_is_current(struct fs *fs, const struct inode *n);
/* Writes the temporary name that the directory `ino` has while fs/inotify needs its real name for
 * another file. It looks like a past revision, so no file can have it. It is never cached. */
void dentry_temporary_name(struct fs *fs, uint64_t ino, char name[NAME_MAX + 1]);
/* Returns whether the inode table has the directory `n` under its temporary name. */
bool dentry_is_evicted(struct fs *fs, const struct inode *n);
/* Queues the dentry of the directory `n` for expiry, ahead of all files, if the kernel may have it
 * cached and the store no longer has the directory there. `n` may be NULL, or a file. */
void dentry_inval_dir(struct fs *fs, struct inode *n);
/* Like dentry_inval_dir, for the directory `ino`. It then blocks until no directory's dentry is
 * queued, or for half a second. */
void dentry_inval_dir_and_wait(struct fs *fs, uint64_t ino);
/* Calls `next` on another thread once no directory's dentry is queued, or after half a second. A
 * request for a control file also waits for all names that are stale by now. */
void dentry_inval_await(struct request *rq, request_step *next);

#endif
