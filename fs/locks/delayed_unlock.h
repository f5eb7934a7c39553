/* delayed_unlock.h: the unlocks for which no caller waits.
 *
 * No program repeats an unlock, so an unlock does not fail for lack of room or of a majority. It
 * enters this table instead, as does the release of a closed handle's locks. The cluster keeps the
 * lock until the writes that have failed under its fence have landed or are dropped. So no retried
 * write can overwrite those of the next holder. With keep_mount=, the table outlives the daemon.
 *
 * Any thread may call these functions, but must hold no mutex. */
#ifndef TALLY_FS_LOCKS_DELAYED_UNLOCK_H
#define TALLY_FS_LOCKS_DELAYED_UNLOCK_H

#include "fs/fuse/mount.h"
#include "store/machine/command/file_lock.h"

struct unlock {
	struct lock lock; /* The range to release. `uid` is the user of the lock's fence. */
	uint64_t dir;     /* The inode number of the fence's directory. */
	bool for_all;     /* True if the lock may cover other users' writes to its file. */
	bool by_handle;   /* True if all locks of lock.handle are released. */
};

struct delayed_unlocks *delayed_unlocks_new(void);
void delayed_unlocks_free(struct delayed_unlocks *t);

/* Returns whether writes have failed under the lock's fence, and may still land. */
bool delayed_unlock_is_needed(struct fs *fs, const struct unlock *u);
/* Adds an unlock. If the id `request` is not 0, the unlock waits for delayed_unlock_resume. Returns
 * -ENOLCK if the user's share of the table is full, but never for an unlock by handle. */
int delayed_unlock_add(struct fs *fs, const struct unlock *u, uint64_t request);
/* Call this before the lock request with the id `request` is sent. Its owner's unlocks of that
 * range then wait for delayed_unlock_resume. Returns -EAGAIN if one of them is already on its way,
 * and -ENOLCK if there is no room to split one. Otherwise it returns how many wait. */
int delayed_unlock_suspend(struct fs *fs, const struct lock *wanted, uint64_t request);
/* Lets the unlocks go on that have waited for `request`. If that request has got its lock, they are
 * forgotten instead. */
void delayed_unlock_resume(struct fs *fs, uint64_t request, bool granted);

/* Puts an unlock of an earlier daemon back. Call it in the order of the slots. */
void delayed_unlock_restore(struct fs *fs, uint32_t slot, const struct unlock *u);
/* Makes sure that the unlocks are tried whenever the cluster has answered. */
void delayed_unlocks_start(struct fs *fs);

#endif
