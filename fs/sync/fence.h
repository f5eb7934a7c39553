/* fence.h: keeps this mount from changing a file after it has lost a lock on the file.
 *
 * Programs often lock one descriptor and write through another, as `flock f sh -c '... > f'` does.
 * So a fence belongs to the file. While the lock lasts, each change of the file names the lock's
 * session, and the cluster refuses the change if that session has ended. Once the mount knows that
 * the session is lost, changes fail at once with EIO. The fence then also covers the name that the
 * file had when it was locked, because another machine may have replaced the file.
 *
 * A fence applies to the user who took the lock. It applies to all users if the lock is exclusive
 * and that user may write the file. So a user who may only read never stops another's writes.
 *
 * A handle has at most one fence. Any thread may call these functions. The table's lock is taken
 * after a file's lock. */
#ifndef TALLY_FS_SYNC_FENCE_H
#define TALLY_FS_SYNC_FENCE_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

struct fences *fences_new(void);
void fences_free(struct fences *t);

/* The lock in rq->ask was granted to rq->handle. Takes the file's lock. */
void fence_add(struct request *rq);
/* Ends the fence of the handle, if it has one. */
void fence_remove(struct fs *fs, struct handle *h);
/* The same if the handle's locks are lost, and all belong to this owner (struct lock). */
void fence_remove_lost(struct fs *fs, struct handle *h, uint64_t owner);
/* The cluster has released locks of this session on the file. Ends the fences of handles that have
 * no lock left. After the last one, pending writes no longer depend on the session. Takes the locks
 * of the file's inodes. */
void fence_unlocked(struct fs *fs, uint64_t ino, uint64_t session);

/* Returns whether this mount has any fence. It takes no lock. */
bool fence_any(const struct fs *fs);
/* Returns whether a handle of this mount has a fence on the file. */
bool fence_exists(struct fs *fs, uint64_t ino);
/* Returns whether the handle has a fence that applies to all users. */
bool fence_is_for_all(struct fs *fs, const struct handle *h);

/* Call this before the content of `n` changes, with n->file.lock held. `h` is the handle of the
 * change, or NULL if there is none, or if the kernel chose it. Returns -EIO if the file is fenced
 * for this user. A handle that holds a valid lock passes the fences of other handles. */
int fence_write(struct fs *fs, struct inode *n, struct handle *h, uint32_t uid);
/* Drops what was written to `n` under a session that is lost, so that later writes do not publish
 * it. The handles that wrote it fail from then on. n->file.lock is held. */
void fence_drop_lost_writes(struct fs *fs, struct inode *n);
/* Call this before a user creates, removes or replaces the name `key`. `ino` is the file that has
 * the name, or 0. Returns -EIO if either is fenced. If the file is locked here, *session becomes
 * the session that the command has to name. */
int fence_name(struct fs *fs, struct span key, uint64_t ino, uint32_t uid, uint64_t *session);

#endif
