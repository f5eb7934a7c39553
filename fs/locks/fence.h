/* fence.h: keeps a machine that has lost a lock from changing the locked file and its neighbours.
 *
 * Programs lock one descriptor and write through another, as `flock f sh -c '... > f'` does. They
 * also write other files beside the locked one, as SQLite writes its journal. So each handle with
 * locks has a fence. The lock's user is the user ID of the call that took the lock.
 *
 * - For the lock's user, the fence covers the locked file, and all files and names in the directory
 *   in which that file was opened.
 * - For other users, it covers only the locked file and the name by which it was opened. It does so
 *   only if the lock is exclusive, and the lock's user may write the file.
 * - An exclusive lock also covers its holder's job (job.h) in the whole mount, whatever the user.
 *   That part ends when the program lets go, even if the cluster has not confirmed it yet.
 *
 * Each command that changes what a fence covers names the lock's lease (lock_lease.h), and the
 * cluster rejects it if that lease has ended. Once the mount knows of that end, the fence is lost,
 * and changes fail at once with EIO.
 *
 * A fence ends when the cluster has confirmed the handle's last unlock. A lost fence ends when its
 * holder lets go. Files and directories go by inode number, so no rename moves a fence.
 *
 * Any thread may call these functions. The table's mutex is taken after an inode's file.lock. */
#ifndef TALLY_FS_LOCKS_FENCE_H
#define TALLY_FS_LOCKS_FENCE_H

#include "fs/fuse/handle.h"
#include "fs/fuse/job.h"
#include "fs/fuse/request.h"

struct fences *fences_new(void);
void fences_free(struct fences *t);

/* --- Beginning and ending. The caller holds no mutex. --- */

/* Call this after the user `uid` was granted `lock` through the handle. */
void fence_add(struct fs *fs, struct handle *h, const struct lock *lock, uint32_t uid);
/* Makes the handle's fence, if it has one, cover `job` in place of any earlier job. */
void fence_set_job(struct fs *fs, struct handle *h, struct job job);
/* Restores the local ID that fence_job has given to an earlier daemon. */
void fence_set_local_uid(struct fs *fs, struct handle *h, uint32_t uid);
/* Restores the fence of a handle that an earlier daemon has closed, but not unlocked. */
void fence_add_closed(struct fs *fs, const struct lock *lock, uint64_t dir);
/* Call this at a restart with the earlier daemon's lease, once its fences are restored. */
void fence_adopt(struct fs *fs, uint64_t lease);
/* Detaches the fence from its handle at RELEASE, and clears the handle's fields about locks. The
 * fence stays until fence_unlocked. */
void fence_close(struct fs *fs, struct handle *h);
/* Call this after a release of locks on the file. It ends the fences of handles that have no lock
 * left. */
void fence_unlocked(struct fs *fs, uint64_t ino);
/* Call this when the owner `of` unlocks or closes the file. It removes the lost fence of of->handle
 * if all its locks belonged to of->owner. The handle itself remains unusable for writes. */
void fence_remove_lost(struct fs *fs, const struct lock *of);
/* Works like fence_remove_lost, if `of` has unlocked the whole file before its lock was lost. The
 * program does not rely on that lock, so the handle can be used again. */
void fence_forget(struct fs *fs, const struct lock *of);
/* Call this after a lease has ended. It drops the pending changes that name such a lease. */
void fence_lease_ended(struct fs *fs);

/* --- Queries --- */

/* Returns whether this mount has any fence. It takes no mutex. */
bool fence_any(const struct fs *fs);
/* Returns whether an open handle of this mount holds a lock on the file, or has lost one. */
bool fence_exists(struct fs *fs, uint64_t ino);
/* Returns whether the process of `thread` has an fcntl(2) lock in the directory in which `h` was
 * opened. */
bool fence_has_record_lock(struct fs *fs, const struct handle *h, pid_t thread);
/* Returns a lock from which fence_add would make the handle's fence. It is zeroed if the handle has
 * no fence. */
struct lock fence_lock(struct fs *fs, const struct handle *h);
/* Returns the job that the handle's fence covers, and its user's local ID, or zeros. */
struct job fence_job(struct fs *fs, const struct handle *h, uint32_t *local_uid);
/* Returns whether the handle's fence covers its file for all users. */
bool fence_is_for_all(struct fs *fs, const struct handle *h);

/* The fences of one user in one directory form a group. This returns its number. */
uint64_t fence_group(uint64_t dir, uint32_t uid);
/* Returns the group (one user's fences in one directory) whose unlocks must wait for the file's
 * changes. It always belongs to the file's writer. The caller holds n->file.lock. */
uint64_t fence_group_of_writer(const struct inode *n);
/* Returns whether the handle has a fence, and no other handle has one in the same group. */
bool fence_is_last(struct fs *fs, const struct handle *h);

struct lost_fence {
	/* The first lock of the handle. Its `pid` is that of the lock's owner, or else that of the
	 * process that opened the file. */
	struct lock lock;
	uint64_t dir; /* The inode number of the directory, or 0 if it is unknown. */
};
/* Writes at most `max` of the lost fences to `out`, newest first. Returns how many there are. */
size_t fence_list_lost(struct fs *fs, struct lost_fence *out, size_t max);

/* --- Checking. Each function returns -EIO if a lost fence covers the change, and otherwise 0. A
 * parameter `lease` receives the lease that the command must name, if there is one. `thread` is
 * the caller. --- */

/* Call this before a change of `n` by the user `uid` becomes pending, with n->file.lock held. `h`
 * is the handle that makes the change, or NULL. A handle with a valid lock is exempt from lost
 * fences on its own file and name. A handle whose writes were dropped gets that error again. */
int fence_write(struct fs *fs, struct inode *n, struct handle *h, uint32_t uid, pid_t thread);
/* Ties the pending changes of `n` to the lease if a fence now covers them, and unties them if their
 * fences have ended. Locks and unlocks do not update dirty files, so call this before using the
 * file's lease. The caller holds n->file.lock. */
void fence_refresh(struct fs *fs, struct inode *n);
/* Works like fence_write, for a mapped page. The kernel does not tell which user has changed the
 * page. So the check covers the opener of each handle that allows a writable mapping. */
int fence_page(struct fs *fs, struct inode *n);
/* Call this before a command changes the attributes of the file or directory `n`. */
int fence_attributes(struct fs *fs, const struct inode *n, uint32_t uid, pid_t thread,
		     uint64_t *lease);
/* Call this before a user creates, removes or replaces `name` in `parent`. */
int fence_name(struct fs *fs, const struct inode *parent, const char *name, uint32_t uid,
	       pid_t thread, uint64_t *lease);
/* Works like fence_name, for the directory with the inode number `dir`. */
int fence_name_in(struct fs *fs, uint64_t dir, const char *name, uint32_t uid, pid_t thread,
		  uint64_t *lease);
/* Call this for the new file `n` with the lease from fence_name, and with n->file.lock held. */
void fence_created(struct fs *fs, struct inode *n, uint32_t uid, pid_t thread, uint64_t lease);
/* Checks a write through the handle without making one. *locked tells whether a fence covers the
 * file as the locked one, and not only as its neighbour. The caller holds file.lock. */
int fence_check(struct fs *fs, const struct handle *h, uint32_t uid, bool *locked);

#endif
