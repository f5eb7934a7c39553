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
 * reply. An inode has at most one cached name, so *n may be replaced by a new inode for the same
 * version. */
bool cached_name_bind(const struct request *rq, const char *name, struct inode **n);
/* Returns whether the calling thread has just got ESTALE, so that this LOOKUP may belong to the
 * kernel's retry of that system call. */
bool cached_name_is_rewalk(const struct request *rq);
/* Records that a LOOKUP has failed, which ends its system call. The thread's next request then does
 * not count as the kernel's retry after ESTALE. */
void cached_name_lookup_failed(const struct request *rq, int error);
/* Records that a GETATTR shows the directory `dir` to the calling thread. The kernel sends a
 * GETATTR before it refuses to search a directory, and that refusal ends its retry after ESTALE. */
void cached_name_dir_shown(const struct request *rq, const struct record *dir);
/* Returns whether the kernel may still have a name for the deleted file `n`, which is not open. */
bool cached_name_may_remain(struct inode *n);

enum cached_name_use {
	/* The system call that came through a cached name is open(2). Its flags are in rq->file. */
	CACHED_NAME_OPEN,
	/* The system call that came through a cached name always takes a path, never a descriptor.
	 * Examples are truncate(2) and link(2). */
	CACHED_NAME_PATH,
	/* The system call that came through a cached name reads or sets attributes. FUSE does not
	 * tell chmod(2) from fchmod(2), and the kernel does not retry the latter after ESTALE. So a
	 * process that has the file open gets no ESTALE. */
	CACHED_NAME_ATTRIBUTES
};

/* If the kernel may have cached a name for rq->inode, passes a read barrier and checks that the
 * name still leads to that inode. It then calls `next` with 0, -ESTALE or the barrier's error, and
 * returns true. It overwrites rq->after. Otherwise, as always without stat=cached, it returns false
 * and does not call `next`. */
bool cached_name_check(struct request *rq, enum cached_name_use use, request_step *next);

/* Records that this request has renamed or unlinked `name` in `parent`, a name of the file `ino`.
 * The kernel moves its dentry to `to_name` in `to`, or drops the dentry if `to` is NULL. */
void cached_name_moved(const struct request *rq, uint64_t ino, struct inode *parent,
		       const char *name, const struct inode *to, const char *to_name);

#endif
