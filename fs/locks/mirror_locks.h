/* mirror_locks.h: file locks on a mirror. They hold on this mount only. The kernel could decide
 * them, but then the daemon could not give a lock's holder the newest version of the file.
 *
 * No descriptor is open for writing, so all fcntl(2) locks are read locks. These never conflict,
 * and are not recorded. A handle has at most one flock(2) lock, which a kept mount records. */
#ifndef TALLY_FS_LOCKS_MIRROR_LOCKS_H
#define TALLY_FS_LOCKS_MIRROR_LOCKS_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

struct mirror_locks *mirror_locks_new(void);
void mirror_locks_free(struct mirror_locks *t);
/* Fails all waiting requests with -EIO at unmount. */
void mirror_locks_end(struct mirror_locks *t);
/* Returns the counter of the flock(2) locks that are held. */
const atomic_uint *mirror_locks_held(const struct fs *fs);
/* Returns whether the file `ino` has a flock(2) lock. On a member, this is always false. */
bool mirror_locks_exist(struct fs *fs, uint64_t ino);

/* Takes or releases the lock that rq->ask describes, replies, and ends the request. */
void mirror_locks_serve(struct request *rq, bool unlock);
/* Releases the handle's flock(2) lock, if it has one. The caller holds no file.lock. */
void mirror_locks_release(struct fs *fs, struct handle *h);
/* Gives the handle the lock that an earlier daemon has granted. */
void mirror_locks_restore(struct fs *fs, struct handle *h, bool exclusive);

#endif
