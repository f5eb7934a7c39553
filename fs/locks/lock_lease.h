/* lock_lease.h: the cluster lease to which all file locks of this mount belong.
 *
 * The lease is granted for the first lock, and renewed after each third of its lifetime. It is
 * revoked when nothing has needed it for timeout=, and at unmount.
 *
 * Only the cluster ends a lease that is in use. A lease is "in doubt" while its last renewal is
 * older than two thirds of its lifetime. It is also in doubt while the node is cut off. Its locks
 * then still count as held, and the renewal is repeated until the cluster answers. That is safe,
 * because the cluster rejects each change that names an ended lease (fence.h).
 *
 * The lease is "lost" once this node has applied its end. All its locks are then gone, and the next
 * lock obtains a new lease.
 *
 * Any thread may call these functions. */
#ifndef TALLY_FS_LOCKS_LOCK_LEASE_H
#define TALLY_FS_LOCKS_LOCK_LEASE_H

#include "fs/fuse/request.h"

#include <time.h>

struct lock_lease;

/* Creates the lease state. `ended` is called, with no mutex held, whenever a lease is lost. */
struct lock_lease *lock_lease_new(struct fs *fs, void (*ended)(struct fs *fs));
/* Frees the lease state. Call it after store_stop. */
void lock_lease_free(struct lock_lease *s);

/* Obtains the lease for this mount's file locks if there is none, and adds a reference to it. It
 * stores the lease's id in the request's lock parameters, and calls `next` with 0 or an error. A
 * lease in doubt is confirmed first. */
void lock_lease_join(struct request *rq, request_step *next);
/* Renews the lease if it is in its last third, or this node has no quorum. `next` gets 0 if that
 * was not needed, or once the lease is renewed or lost. Else it gets -ETIMEDOUT or -EINTR. */
void lock_lease_confirm(struct request *rq, request_step *next);
/* Parks a background request until the cluster answers again, and schedules an early renewal to
 * find out. (Without a quorum, commands fail immediately, so a retry loop would spin.) `next` gets
 * 0 after that renewal or once the lease has ended, or -ESHUTDOWN if the mount stops first. */
void lock_lease_await_cluster(struct request *rq, request_step *next);
/* Returns whether `id` is the mount's lease, and this node has not applied its end. */
bool lock_lease_valid(struct lock_lease *s, uint64_t id);
/* Returns the id of the mount's lease, or 0 if it has none. */
uint64_t lock_lease_current(struct lock_lease *s);
/* Adds `change` to the number of handles and requests that need the lease. */
void lock_lease_use(struct lock_lease *s, int change);
/* Calls `ended` if this node has applied the end of the lease. The caller holds no file.lock. */
void lock_lease_notice_end(struct lock_lease *s);
/* Revokes the lease at unmount, and rejects further lock requests. Waits for the cluster until the
 * monotonic time `until`, or until the lease expires. */
void lock_lease_end(struct lock_lease *s, const struct timespec *until);
/* Stops the renewals and rejects further lock requests, but leaves the lease to the next daemon. */
void lock_lease_stop(struct lock_lease *s);
/* Takes over the lease of an earlier daemon, which is in doubt until lock_lease_resume has renewed
 * it. Returns false if this node has applied its end. */
bool lock_lease_adopt(struct lock_lease *s, uint64_t id);
/* Begins to renew an adopted lease. Call it once the mount's state is restored. */
void lock_lease_resume(struct lock_lease *s);

/* Returns the mount's lease state. */
struct lock_lease *lock_lease_of(const struct fs *fs);

#endif
