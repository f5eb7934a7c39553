/* internal.h: the state of fs/locks, which no other folder sees. */
#ifndef TALLY_FS_LOCKS_INTERNAL_H
#define TALLY_FS_LOCKS_INTERNAL_H

#include "fs/fuse/mount.h"

struct fs_locks {
	struct lock_lease *lease;
	struct lock_waits *waits;
	struct lock_owners *owners;
	struct fences *fences;
	struct former_jobs *former;
	struct delayed_unlocks *unlocks;
};

#endif
