/* page_inval.h: threads that invalidate a file's page cache after its content has changed.
 *
 * The invalidation waits for reads in flight, so neither a worker nor a store thread may do it.
 * Until it is done, replies with the inode's attributes are delayed. Otherwise the kernel could
 * combine the new size with an old page, and show zeros after the old end. An inode is queued at
 * most once.
 *
 * The kernel writes dirty mapped pages one by one before it drops them, which can take minutes. So
 * files that a user may have mapped for writing have their own queues and threads. */
#ifndef TALLY_FS_CACHE_PAGE_INVAL_H
#define TALLY_FS_CACHE_PAGE_INVAL_H

#include "fs/fuse/request.h"

struct page_inval;

/* Starts the threads that invalidate stale pages. Returns 0 or a negative errno. */
int page_inval_start(struct fs *fs);
/* Stops and joins the threads that invalidate stale pages, if they were started. They may be
 * blocked in the kernel until the FUSE connection is closed. */
void page_inval_end(struct fs *fs);

/* Queues the invalidation of all pages of `n`. The caller holds n->file.lock. */
void page_inval(struct fs *fs, struct inode *n);
/* Calls `next` once the kernel has dropped the pages of the file `n` that are stale now.
 * rq->reply.attr then holds attributes that are no older than this call. The request or the kernel
 * must hold a reference to `n`. */
void page_inval_await(struct request *rq, struct inode *n, request_step *next);
/* Invalidates only the attributes that the kernel has cached for the inode. It never blocks. */
void page_inval_attr(struct fs *fs, struct inode *n);
/* Returns whether the kernel may cache the reply to a GETATTR of the directory `n`. Call it before
 * reading the attributes. It is false for the first GETATTR of the root. A cached reply could need
 * an invalidation, and the kernel drops a reply that an invalidation overtakes. The root would then
 * keep its initial mode 0, and the caller would get EACCES
 * (tests/assumptions/fuse-first-root-getattr-lost.sh). */
bool page_inval_attr_may_cache(struct fs *fs, struct inode *n);
/* Call this when the permissions of the directory `n` change. The kernel discards a reply that an
 * invalidation overtakes, and then checks the call against the old permissions. So this pauses
 * attribute caching, and all invalidations but the next, until a reply has had time to arrive. */
void page_inval_new_permissions(struct inode *n);
/* Returns whether that pause is in effect. `n` may be any inode. */
bool page_inval_attr_is_paused(const struct inode *n);

/* These get and set the count of the root's GETATTR requests, which ext/keep_mount passes on. */
unsigned page_inval_root_getattrs(const struct fs *fs);
void page_inval_set_root_getattrs(struct fs *fs, unsigned count);

#endif
