/* stale_name.h: with consistency=serial, keeps a call by path from changing a file that no longer
 * has that path.
 *
 * The kernel caches the names of files on a serial mount. A call such as chmod(2) can therefore
 * arrive for a file that another machine has replaced, moved or deleted. Such a call passes a read
 * barrier, and gets ESTALE if the name may be stale. The kernel then walks the path again and
 * repeats the call (retry.h). Any thread may call these functions. */
#ifndef TALLY_FS_RENAMED_STALE_NAME_H
#define TALLY_FS_RENAMED_STALE_NAME_H

#include "fs/fuse/request.h"

/* Checks that the file rq->inode still has the name by which the kernel reached it. Use it for
 * calls that the kernel always repeats after ESTALE, such as truncate(2) or link(2). The inode must
 * also stand for the newest version. Calls `next` with 0, -ESTALE, or the error of the barrier.
 * If the kernel caches no name of the file, it calls `next` at once. */
void stale_name_check(struct request *rq, request_step *next);
/* Like stale_name_check, for a change of attributes. FUSE does not tell chmod(2) from fchmod(2),
 * and the kernel repeats no call through a descriptor. So a process that has the file open never
 * gets ESTALE. */
void stale_name_check_attributes(struct request *rq, request_step *next);
enum file_use { FOR_READING, FOR_WRITING };
/* Checks whether an OPEN reached rq->inode through an outdated dentry, with consistency=serial. It
 * uses this node's state, without a read barrier. Returns 0 or -ESTALE. */
int stale_name_check_open(const struct request *rq, enum file_use use);
/* Call this for an OPEN on a linearizable mount if rq->inode is outdated and in use. It returns
 * -ESTALE once, so that a call by path gets a new inode, and the other descriptors keep their
 * version. If the retry comes without a LOOKUP, the inode switches to the newest version. A call
 * that can't be refused does that unless it may have come `by_path`. */
int stale_name_check_outdated(const struct request *rq, bool by_path);
/* Returns -ESTALE if a reader may have come by path to an inode that has switched to a shorter
 * version, and otherwise 0. The kernel may still have the old size for that inode, and the repeated
 * call gets a new one. Only linearizable mounts have such calls (fs/cache/README.md). A result of 0
 * ends the retry of the open, so call it for a writer too, with `by_path` false. */
int stale_name_check_shrunk(const struct request *rq, bool by_path);

/* Returns whether the LOOKUP `rq`, which has found `n`, may be for the target of a rename(2) whose
 * source is `n` under a name that another machine has just taken from it. The kernel reports
 * success for two names of one inode, without asking, so this LOOKUP must return another inode.
 * This applies to every kind of mount. */
bool stale_name_may_be_source(const struct request *rq, const struct inode *n);

/* Returns whether the call has got ESTALE for a file, and its retry has looked rq->inode up. */
bool stale_name_is_found_by_retry(const struct request *rq);

/* Returns the error for a link(2) whose file `n` has lost its last name during the call. That is
 * -ESTALE, or -ENOENT as on a local disk if the kernel may have repeated the call already. */
int stale_name_refuse_deleted(const struct request *rq, const struct inode *n);

/* Records that this mount renamed or unlinked file `ino` in `revision`. The kernel's dentry is then
 * already correct. */
void stale_name_changed_here(struct fs *fs, uint64_t ino, uint64_t revision);

#endif
