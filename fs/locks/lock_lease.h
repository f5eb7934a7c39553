/* lock_lease.h: the cluster lease to which all file locks of this mount belong.
 *
 * The lease is granted for the first lock, and renewed after each third of its lifetime. It is
 * revoked when no handle has locks any more, and at unmount. The mount counts the lifetime from
 * before it sent the last successful renewal. So the lease expires here before it expires on any
 * other node.
 *
 * The lease is "lost" when it expires, or when the cluster reports its end. All its locks are then
 * gone, and the next lock obtains a new lease. Correctness does not depend on clocks: the cluster
 * rejects a write that names an ended lease (WRITE_FENCED).
 *
 * Any thread may call these functions. */
#ifndef TALLY_FS_LOCKS_LOCK_LEASE_H
#define TALLY_FS_LOCKS_LOCK_LEASE_H

#include "fs/fuse/request.h"

#include <time.h>

struct lock_lease;

/* Creates the lease state. `lost` is called, with no mutex held, whenever a lease is lost. */
struct lock_lease *lock_lease_new(struct fs *fs, void (*lost)(struct fs *fs));
/* Frees the lease state. Call it after store_stop. */
void lock_lease_free(struct lock_lease *s);

/* Obtains the lease for this mount's file locks if there is none, and adds a reference to it. It
 * stores the lease's id in the request's lock parameters, and calls `next` with 0 or an error. */
void lock_lease_join(struct request *rq, request_step *next);
/* Returns whether `id` is the mount's current lease and has not expired by the local clock. */
bool lock_lease_is_current(struct lock_lease *s, uint64_t id);
/* Like lock_lease_is_current, but also checks that this node has not applied the end of the
 * lease. */
bool lock_lease_valid(struct lock_lease *s, uint64_t id);
/* Returns the id of the current lease, or 0 if there is none or it has expired. */
uint64_t lock_lease_current(struct lock_lease *s);
/* Adds `change` to the number of handles and requests that need the lease. A lease that none needs
 * is revoked when its next renewal is due. */
void lock_lease_use(struct lock_lease *s, int change);
/* Marks the lease as lost, after the cluster has reported its end. */
void lock_lease_lost(struct lock_lease *s, uint64_t id);
/* Revokes the lease at unmount, and rejects further lock requests. Waits for the cluster until the
 * monotonic time `until`, or until the lease expires. */
void lock_lease_end(struct lock_lease *s, const struct timespec *until);
/* Stops the renewals and rejects further lock requests, but leaves the lease to the next daemon. */
void lock_lease_stop(struct lock_lease *s);
/* Takes over the lease of an earlier daemon. A renewal that was sent at the monotonic time
 * `renewed_ns` must have succeeded. */
void lock_lease_adopt(struct lock_lease *s, uint64_t id, uint32_t ttl_s, int64_t renewed_ns);

#endif
