/* locks.h: cluster-wide flock(2) and fcntl(2) locks.
 *
 * A command in the log decides each lock. A request that must wait is parked, without a thread or a
 * timeout. The wait ends when this node applies the grant, a signal arrives, or the handle loses a
 * lock. A cancellation is a command too, so all nodes agree whether it or the grant came first.
 *
 * Changes made under a lock are committed before the lock is released. A handle that gets a lock
 * reads the newest version of the file. */
#ifndef TALLY_FS_LOCKS_LOCKS_H
#define TALLY_FS_LOCKS_LOCKS_H

#include "fs/fuse/handle.h"
#include "fs/locks/lock_request.h"

struct lock_waits;
/* Creates the wait lists. The store's apply thread may wake waiters from then on, so the rest of
 * `fs` must be initialized. */
void lock_waits_begin(struct fs *fs);
void lock_waits_free(struct fs *fs);
/* Fails all waiting lock requests with -EIO at unmount. */
void lock_waits_end(struct fs *fs);
/* Call this when the mount has lost a lease. It logs the lost locks, and drops the changes that
 * were made under them. A waiter asks again, or gets -EIO if its handle has lost a lock. */
void locks_lease_ended(struct fs *fs);
/* Returns the table that a mirror uses in place of the cluster (mirror_locks.h). */
struct mirror_locks *locks_of_mirror(const struct fs *fs);
/* Returns whether an earlier daemon has given this id to a handle or a waiting request. */
bool locks_id_is_inherited(const struct fs *fs, uint64_t id);

/* Allocates the parameters of a lock request, and attaches them to `rq`. They describe a lock on
 * the whole file through the request's handle, which must stay open until the reply. */
struct lock_ask *locks_request_new(struct request *rq, enum lock_kind kind, uint64_t owner);
/* Takes the file lock that the request describes (locks_request_new), replies to the kernel, and
 * ends the request. */
void locks_get(struct request *rq);
/* Releases the file lock that the request describes, replies to the kernel, and ends the request.
 * The file's uncommitted changes are written back first, unless `error` is already set. Without
 * free space or a quorum, the unlock succeeds and takes effect later (delayed_unlock.h). */
void locks_unlock(struct request *rq, int error);

/* Resumes the parked requests that have left the cluster's queue, usually by being granted. */
void lock_waits_wake(struct fs *fs);

/* Carries out an unlock through `h` that the keeper acknowledged while no daemon was running.
 * `range` has its kind, owner and byte range, and the user and thread of its caller. */
void locks_unlock_answered(struct fs *fs, struct handle *h, struct lock range);

/* Returns whether this lock owner has fcntl(2) locks on the file, through any handle. POSIX
 * releases them at any close(2) of the file. */
bool locks_released_by_close(struct fs *fs, const struct handle *h, uint64_t owner);
/* Call this at each FLUSH. If the lock owner has lost its locks on the handle, their fence ends. */
void locks_close(struct fs *fs, struct handle *h, uint64_t owner);
/* Releases all locks of a handle at its RELEASE, in the background. Pending changes are written
 * back first. */
void locks_drop_handle(struct fs *fs, struct handle *h);

/* Returns whether the handle had locks under a lease that has ended. Its writes must
 * then never commit. The caller holds file.lock. */
bool locks_lost(const struct fs *fs, const struct handle *h);

#endif
