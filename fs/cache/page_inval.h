/* page_inval.h: a thread that has the kernel drop the pages that it keeps of a file whose inode
 * stands for other bytes by now.
 *
 * That waits for reads of those pages that are under way, so no worker and no thread of the store
 * may do it. Until it is done no answer with attributes of the inode leaves: a new size beside an
 * old page would show NULs behind the old end. The queue holds an inode at most once. */
#ifndef TALLY_FS_CACHE_PAGE_INVAL_H
#define TALLY_FS_CACHE_PAGE_INVAL_H

#include "fs/fuse/request.h"

struct page_inval;

/* A negative errno if there can be no thread. */
int page_inval_start(struct fs *fs);
/* Waits for the thread, which the kernel may hold until the mount is cut off. Without one that is
 * fine. */
void page_inval_end(struct fs *fs);

/* The pages of `n` are stale. n->file.lock is held. */
void page_inval(struct fs *fs, struct inode *n);
/* Goes on with `next` once the kernel has no stale pages of `n`, a file, whose attributes as of
 * that moment are then in rq->attr. The request or the kernel holds the inode. */
void page_inval_await(struct request *rq, struct inode *n, request_step *next);
/* The kernel is to ask for the attributes of an inode anew. Waits for nothing. */
void page_inval_attr(struct fs *fs, struct inode *n);

#endif
