/* part.c: creates and frees the state of fs/locks. */
#include "fs/locks/part.h"

#include "base/alloc.h"
#include "fs/locks/delayed_unlock.h"
#include "fs/locks/fence.h"
#include "fs/locks/former_jobs.h"
#include "fs/locks/internal.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/lock_owners.h"
#include "fs/locks/locks.h"

#include <stdlib.h>

void fs_locks_init(struct fs *fs)
{
	fs->locks = xcalloc(1, sizeof(*fs->locks));
	fs->locks->lease = lock_lease_new(fs, locks_lease_ended);
	fs->locks->owners = lock_owners_new(fs);
	fs->locks->fences = fences_new();
	fs->locks->former = former_jobs_new();
	fs->locks->unlocks = delayed_unlocks_new();
	lock_waits_begin(fs);
}

void fs_locks_free(struct fs *fs)
{
	lock_waits_free(fs);
	delayed_unlocks_free(fs->locks->unlocks);
	lock_owners_free(fs->locks->owners);
	former_jobs_free(fs->locks->former);
	fences_free(fs->locks->fences);
	lock_lease_free(fs->locks->lease);
	free(fs->locks);
}

void fs_locks_stop(struct fs *fs)
{
	lock_waits_end(fs);
	lock_owners_end(fs->locks->owners);
}
