/* delayed_unlock.h: unlocks that complete in the background.
 *
 * Programs do not retry an unlock, so it must not fail for lack of space or of a quorum. It enters
 * this table instead, as does the release of a closed handle's locks. The cluster keeps the lock
 * until the failed writes under its fence (fence.h) are committed or dropped, so that a retried
 * write can't overwrite the next holder's data. With keep_mount=, the table outlives the daemon.
 *
 * Any thread may call these functions, but must hold no mutex. */
#ifndef TALLY_FS_LOCKS_DELAYED_UNLOCK_H
#define TALLY_FS_LOCKS_DELAYED_UNLOCK_H

#include "fs/fuse/mount.h"
#include "store/command/file_lock.h"

struct unlock {
	struct lock lock; /* The range to release. `uid` is the user of the lock's fence. */
	uint64_t dir;     /* The inode number of the fence's directory. */
	bool for_all;     /* True if the lock may cover other users' writes to its file. */
	bool by_handle;   /* True if all locks of lock.handle are released. */
};

struct delayed_unlocks *delayed_unlocks_new(void);
void delayed_unlocks_free(struct delayed_unlocks *t);

/* Returns whether writes have failed under the lock's fence, and may still be committed by a
 * retry. */
bool delayed_unlock_is_needed(struct fs *fs, const struct unlock *u);
/* Adds an unlock. If the id `request` is not 0, the unlock waits for delayed_unlock_resume. Returns
 * -ENOLCK if the user's share of the table is full, but never for an unlock by handle. */
int delayed_unlock_add(struct fs *fs, const struct unlock *u, uint64_t request);
/* Suspends the owner's pending unlocks of the range `wanted` until delayed_unlock_resume, because
 * they would release the new lock that `request` asks for. Returns their count, -EAGAIN if one is
 * already sent or suspended, or -ENOLCK if the table is too full to split one. */
int delayed_unlock_suspend(struct fs *fs, const struct lock *wanted, uint64_t request);
/* Resumes the unlocks that have waited for `request`. */
void delayed_unlock_resume(struct fs *fs, uint64_t request);
/* Cancels those unlocks instead, because that request was granted its lock. */
void delayed_unlock_cancel(struct fs *fs, uint64_t request);

/* Restores an unlock that an earlier daemon left. Call it in slot order. */
void delayed_unlock_restore(struct fs *fs, uint32_t slot, const struct unlock *u);
/* Schedules one retry of the pending unlocks, for when the cluster next answers. */
void delayed_unlocks_start(struct fs *fs);

#endif
