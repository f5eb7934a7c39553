/* fence.h: keeps this mount from changing a file after it has lost a lock on the file.
 *
 * Programs often lock one descriptor and write through another, as `flock f sh -c '... > f'` does.
 * So a fence belongs to the file. While the lock lasts, each command that changes the file carries
 * the id of the lock's lease (lock_lease.h). The cluster rejects the change if that lease has
 * ended. Once the mount knows that the lease is lost, changes fail at once with EIO. The fence then
 * also covers the path that the file had when it was locked, because another machine may have
 * replaced the file.
 *
 * A fence applies to the user who took the lock. It applies to all users if the lock is exclusive
 * and that user may write the file. So a user who may only read never stops another user's writes.
 *
 * A handle has at most one fence. Any thread may call these functions. The table's mutex is taken
 * after an inode's file.lock. Parameters named `lease` are ids of lock leases. */
#ifndef TALLY_FS_LOCKS_FENCE_H
#define TALLY_FS_LOCKS_FENCE_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

struct fences *fences_new(void);
void fences_free(struct fences *t);

/* Call this after a file lock was granted to the request's handle. It adds a fence, which blocks
 * changes to the file if that lock is lost. Takes the inode's file.lock. */
void fence_add(struct request *rq);
/* Removes the handle's fence, if it has one. A lost lock of this handle then no longer blocks
 * changes to the file. */
void fence_remove(struct fs *fs, struct handle *h);
/* Removes the handle's fence if the handle's locks were lost with their lease, and all belonged to
 * this lock owner. */
void fence_remove_lost(struct fs *fs, struct handle *h, uint64_t owner);
/* Call this after the cluster has released locks of this lease on the file. It removes the fences
 * of handles that have no lock left. Once the file has no fence, pending writes no longer depend on
 * the lease. Takes file.lock of each in-memory inode that stands for a version of the file. */
void fence_unlocked(struct fs *fs, uint64_t ino, uint64_t lease);

/* Returns whether this mount has any fence, that is, any handle with a current or lost file lock.
 * It takes no mutex. */
bool fence_any(const struct fs *fs);
/* Returns whether a handle of this mount has a fence on the file, because of a current or lost file
 * lock. */
bool fence_exists(struct fs *fs, uint64_t ino);
/* Returns a lock from which fence_add would make the handle's fence. It is zeroed if the handle has
 * no fence. */
struct lock fence_lock(struct fs *fs, const struct handle *h);
/* Returns whether losing the handle's lock would block changes to the file by all users, not only
 * by the user who locked it. */
bool fence_is_for_all(struct fs *fs, const struct handle *h);

/* Call this before the content of `n` changes, with n->file.lock held. `h` is the handle that makes
 * the change. It is NULL if there is none, or for a mapped page, where the kernel picks any handle.
 * Returns -EIO if a lost lock forbids this user to change the file. A handle that holds a valid
 * lock passes the fences of other handles. */
int fence_write(struct fs *fs, struct inode *n, struct handle *h, uint32_t uid);
/* Call this before a user creates, removes or replaces the path `key`. `ino` is the file at that
 * path, or 0. Returns -EIO if a lost lock forbids this user to change the path or the file. If this
 * mount has locked the file, *session becomes the id of the lock's lease, which the command must
 * carry. */
int fence_name(struct fs *fs, struct span key, uint64_t ino, uint32_t uid, uint64_t *lease);

#endif
