/* lock.h: the cluster-wide table of flock(2) and fcntl(2) locks.
 *
 * Each lock belongs to a mount's lock lease (lease.h). The command that ends the lease also
 * removes its locks and waiters, and grants the next waiters. Locks and waiters are replicated
 * state, so only commands change them.
 *
 * Waiters are granted in order of arrival. A request waits behind earlier conflicting waiters,
 * unless its owner already holds an overlapping lock, for which they may be waiting. flock(2)
 * and fcntl(2) locks never conflict with each other.
 *
 * Apply checks a request and then changes the table, between mvcc_begin and mvcc_end. Any thread
 * may read the table. */
#ifndef TALLY_STORE_TABLES_LOCK_H
#define TALLY_STORE_TABLES_LOCK_H

#include "store/command/file_lock.h"
#include "store/mvcc/mvcc.h"

/* The limits on locks plus waiters, in total and per lock lease. Each user gets a share of both
 * (user_share.h). */
#define LOCKS_MAX 65536u
#define LOCKS_PER_LEASE_MAX 8192u
/* Deadlock detection visits at most this many lock owners, so it misses larger cycles. */
#define LOCKS_DEADLOCK_OWNERS_MAX 256u

/* A mount claims a file as shared memory by a read lock on the file's inode number with this bit
 * set. */
#define MAPPING_CLAIM_BIT (UINT64_C(1) << 63)

struct locks;

struct locks *locks_new(void);
void locks_free(struct locks *l);
/* Reloads the lock table from the store. Returns 0, -EBADMSG, or an error of mvcc.h. */
int locks_load(struct locks *l, struct mvcc *m);

/* --- Checks, for the apply thread only --- */

/* A set of leases. Its owner frees `ids`. */
struct lease_set {
	uint64_t *ids;
	uint32_t count;
};
/* Adds a lease, unless the set has it already. */
void lease_set_add(struct lease_set *s, uint64_t lease);

enum lock_verdict { LOCK_AVAILABLE, LOCK_MUST_WAIT };
/* Returns a lock_verdict, but -EAGAIN instead of LOCK_MUST_WAIT if `waits` is false. Returns
 * -ENOLCK if the table is full, and -EDEADLK if an fcntl(2) lock would deadlock. The leases in
 * `ended` count as gone, and must neither have nor block waiters. */
int locks_check(struct locks *l, const struct lock *want, bool waits,
		const struct lease_set *ended);
/* Adds each lease with a lock that conflicts with `want` to `out`. */
void locks_conflicting_leases(struct locks *l, const struct lock *want, struct lease_set *out);
/* Returns the lowest lease above `after` that has a lock or a waiter, or 0. */
uint64_t locks_next_lease(struct locks *l, uint64_t after);
/* Returns true if the lease holds a lock, and none of its locks blocks another lease's waiter. */
bool locks_uncontended(struct locks *l, uint64_t lease);
/* Returns -ENOLCK if the unlock would split a lock in two while the lease is at its limit.
 * Otherwise returns 0. */
int locks_check_release(struct locks *l, const struct lock *what);

/* --- Changes, which the apply thread makes after a successful check --- */

void locks_take(struct locks *l, struct mvcc *m, const struct lock *want);
/* Queues a waiter, which the nonzero `request` identifies within its lock lease. As in flock(2),
 * a waiting flock first releases its owner's lock. */
void locks_wait(struct locks *l, struct mvcc *m, const struct lock *want, uint64_t request);
/* Releases the owner's locks in a range, or with `by_handle` all locks set through the file
 * handle. Returns the number of locks left on that handle. */
uint64_t locks_release(struct locks *l, struct mvcc *m, const struct lock *what, bool by_handle);
/* Removes a waiter if it is still queued. Returns true if it is too late, because its owner already
 * holds the requested lock. */
bool locks_cancel(struct locks *l, struct mvcc *m, const struct lock *want, uint64_t request);
void locks_end_lease(struct locks *l, struct mvcc *m, uint64_t lease);
/* Removes the waiters of a lease, and leaves its locks. */
void locks_drop_waiters(struct locks *l, struct mvcc *m, uint64_t lease);

/* --- For any thread --- */

/* These compare the owners, and the ranges, of two locks on one file. */
bool lock_same_owner(const struct lock *a, const struct lock *b);
bool lock_overlaps(const struct lock *a, const struct lock *b);
/* Finds the conflicting lock with the lowest start offset, as for F_GETLK. Returns false if
 * there is none. */
bool locks_conflict(struct locks *l, const struct lock *want, struct lock *out);
/* Returns true if anybody has a write lock on less than the whole file. */
bool locks_has_write_range(struct locks *l, uint64_t ino);
bool locks_waits(struct locks *l, uint64_t ino, uint64_t lease, uint64_t request);
/* Returns true if the owner of `want` holds a lock of that type on the whole range. */
bool locks_holds(struct locks *l, const struct lock *want);
/* Returns true if the owner of `of` holds any lock on the file. */
bool locks_owner_has(struct locks *l, const struct lock *of);
/* Returns true if the owner of `of` holds a lock on any byte of that range. */
bool locks_owner_overlaps(struct locks *l, const struct lock *of);
/* Returns the number of locks on the file that were set through the handle in `of`. */
uint64_t locks_of_handle(struct locks *l, const struct lock *of);
/* Calls `fn` for each lock and waiter of a lease, under the table's mutex. `request` is 0 for a
 * lock that is held. */
void locks_each(struct locks *l, uint64_t lease,
		void (*fn)(void *ctx, const struct lock *lock, uint64_t request), void *ctx);

struct listed_lock {
	struct lock lock;
	bool waits;
};
/* Copies the whole table, and returns the number of entries. The locks of a file come together,
 * followed by its waiters in order of arrival. The caller frees *out. */
size_t locks_list(struct locks *l, struct listed_lock **out);
/* Makes the id of a lock lease: replaces the low 24 bits of `random` by a checksum of the member's
 * name. So any node can tell whose lock it is, even if that member is down. This is only displayed.
 * A lease that a kept mount has inherited from 0.5.0 has a wholly random id. */
uint64_t locks_lease_id(uint64_t random, const char *member);

/* Sets the single callback that the apply thread calls when waiters may have been granted or
 * dropped. `wake` must not block. Passing NULL removes the callback, and waits for a running
 * call. */
void locks_listen(struct locks *l, void (*wake)(void *ctx), void *ctx);
/* Calls the listener if waiters were granted or dropped. The apply thread calls this after each
 * batch. */
void locks_applied(struct locks *l);

#endif
