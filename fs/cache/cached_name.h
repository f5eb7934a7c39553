/* cached_name.h: with stat=cached, lets the kernel cache the names of files, and checks the calls
 * that come through such a name.
 *
 * An inode is "bound" to the one name that the kernel may cache for it. A call that reaches a bound
 * inode may have sent no LOOKUP. So the call passes a read barrier itself, and gets ESTALE unless a
 * LOOKUP of the name would give the same inode now. The kernel then walks the path again
 * (rewalk.h). That walk finds an inode which is not bound, so the call gets no second ESTALE.
 *
 * The check relies on no timeout and no notification. docs/design/speed.md explains the design. Any
 * thread may call these functions, without file.lock held. */
#ifndef TALLY_FS_CACHE_CACHED_NAME_H
#define TALLY_FS_CACHE_CACHED_NAME_H

#include "fs/fuse/request.h"

/* Prepares a reply that gives the kernel the inode *n as `name` in the directory rq->inode. Returns
 * whether the kernel may cache the name of this file. The lookup count of *n must include the
 * reply. If *n is bound to another name, a new inode of the same version may take its place. */
bool cached_name_bind(const struct request *rq, const char *name, struct inode **n);
/* Returns whether the caller's system call has got ESTALE, so that this LOOKUP may repeat it. */
bool cached_name_is_rewalk(const struct request *rq);
/* Records that a LOOKUP has failed. The thread's next request then belongs to a new call. */
void cached_name_lookup_failed(const struct request *rq, int error);
/* Returns whether the kernel may still have a name for the deleted file `n`, which is not open. */
bool cached_name_may_remain(struct inode *n);

enum cached_name_use {
	/* The call is open(2) with the flags in rq->file. */
	CACHED_NAME_OPEN,
	/* The call always takes a path, as truncate(2) and link(2) do. */
	CACHED_NAME_PATH,
	/* The call reads or sets attributes. FUSE does not tell chmod(2) from fchmod(2), and the
	 * kernel does not repeat the latter. So a process that has the file open gets no ESTALE. */
	CACHED_NAME_ATTRIBUTES
};

/* If the inode rq->inode is bound, passes a read barrier and checks the name. Calls `next` with 0,
 * -ESTALE, or the error of the barrier, and returns true. It overwrites rq->after. Returns false
 * without calling `next` if the inode is not bound, which is always so without stat=cached. */
bool cached_name_check(struct request *rq, enum cached_name_use use, request_step *next);

/* Records that the request's command has taken `name` in `parent` from the file `ino`. The kernel
 * moves its dentry to the directory `to`, or drops the dentry if `to` is NULL. */
void cached_name_moved(const struct request *rq, uint64_t ino, struct inode *parent,
		       const char *name, const struct inode *to);

#endif
