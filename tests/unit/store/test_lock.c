/* Tests how apply grants, queues and releases locks.
 *
 * A lock belongs to a mount's lease, and to an owner on that mount. Ranges include their `end`. A
 * "fenced" command fails with -EIO if its lease has ended, because its locks are then lost. A lease
 * whose TTL has run out is revoked, unless it has only locks that nobody wants. It is then just
 * "expired", and keeps them until somebody does.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * last_outcome has the result of the last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/tables/lease.h"
#include "store/tables/lock.h"
#include "store/tables/lock_internal.h"

#include <stdint.h>

/* Each mount has one lease for all its locks. The setup grants the first three. */
enum { LEASE_A = 1, LEASE_B, LEASE_C, UNKNOWN_LEASE = 9 };
enum { OWNER_1 = 1, OWNER_2, OWNER_3, OWNER_4, OWNER_5 };
/* A request that may wait has an id. */
enum { NO_WAIT, WAIT_1, WAIT_2, WAIT_3, WAIT_4, WAIT_7 = 7 };
enum { FILE_INO = 50 };

#define LEASES 3u

struct locked {
	struct world w; /* This must be first, for the world's setup and teardown. */
	struct locks *l;
	struct leases *leases;
};

/* Makes apply use lock and lease tables that the test can read. */
static void share(struct locked *x)
{
	x->l = locks_new();
	assert_int_equal(apply_share_locks(x->w.a, x->l), 0);
	x->leases = leases_new();
	assert_int_equal(apply_share_leases(x->w.a, x->leases), 0);
}

static void begin(struct locked *x)
{
	world_make(&x->w);
	share(x);
	for (uint64_t id = 1; id <= LEASES; id++)
		assert_int_equal(APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = id,
				       .lease.ttl_s = 10),
				 0);
}

static int lock_setup(void **state)
{
	struct locked *x = calloc(1, sizeof(*x));
	assert_non_null(x);
	begin(x);
	*state = x;
	return 0;
}

static int lock_teardown(void **state)
{
	struct locked *x = *state;
	locks_free(x->l);
	leases_free(x->leases);
	return teardown(state);
}

static void restart(struct locked *x)
{
	struct locks *was = x->l;
	struct leases *leases = x->leases;
	restart_store(&x->w);
	share(x);
	locks_free(was);
	leases_free(leases);
}

enum lock_access { READ_LOCK, WRITE_LOCK };

/* Returns an fcntl(2) lock on FILE_INO. Each owner has its own file handle and pid. */
static struct lock posix_lock(uint64_t lease, uint64_t owner, enum lock_access access,
			      uint64_t start, uint64_t end)
{
	return (struct lock){.lease = lease,
			     .ino = FILE_INO,
			     .owner = owner,
			     .handle = owner,
			     .start = start,
			     .end = end,
			     .pid = (uint32_t)(100 * lease + owner),
			     .kind = LOCK_KIND_POSIX,
			     .exclusive = access == WRITE_LOCK};
}

static struct lock flock_of(uint64_t lease, enum lock_access access)
{
	struct lock l = posix_lock(lease, OWNER_1, access, /*start=*/0, /*end=*/UINT64_MAX);
	l.kind = LOCK_KIND_FLOCK;
	return l;
}

#define QUEUED (-1000)

/* Requests a lock. Returns 0 if it is granted, QUEUED if the request is queued, or the error. */
static int acquire(struct locked *x, struct lock l, uint64_t request)
{
	int err = APPLY(&x->w, .type = COMMAND_LOCK, .locking.lock = l,
			.locking.flags = request ? LOCK_WAITS : 0, .locking.request = request);
	return err < 0 ? err : x->w.last_outcome.result.count ? 0 : QUEUED;
}

/* Releases a lock. Returns the number of locks left, or the error. */
static int release(struct locked *x, struct lock l)
{
	int err = APPLY(&x->w, .type = COMMAND_UNLOCK, .locking.lock = l);
	return err < 0 ? err : (int)x->w.last_outcome.result.count;
}

/* Releases all locks that were set through the handle of `l`. Returns the number left on that
 * handle, or the error. */
static int drop_handle(struct locked *x, struct lock l)
{
	int err = APPLY(&x->w, .type = COMMAND_UNLOCK, .locking.lock = l,
			.locking.flags = LOCK_BY_HANDLE);
	return err < 0 ? err : (int)x->w.last_outcome.result.count;
}

/* Cancels a lock request. Returns 1 if the lock was already granted, and 0 if not. */
static int cancel(struct locked *x, struct lock l, uint64_t request)
{
	int err = APPLY(&x->w, .type = COMMAND_LOCK_CANCEL, .locking.lock = l,
			.locking.request = request);
	return err < 0 ? err : (int)x->w.last_outcome.result.count;
}

static int revoke_lease(struct locked *x, uint64_t id)
{
	return APPLY(&x->w, .type = COMMAND_LEASE_REVOKE, .lease.id = id);
}

static void assert_counts(struct locked *x, uint32_t held, uint32_t waiting)
{
	assert_int_equal(x->l->has.held_count, held);
	assert_int_equal(x->l->has.waiting_count, waiting);
}

static bool holds(struct locked *x, struct lock l)
{
	return locks_holds(x->l, &l);
}

/* Locks make no revision. */
static void flock_allows_one_writer_or_many_readers(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_B, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_C, WRITE_LOCK), NO_WAIT), -EAGAIN);
	assert_int_equal(release(x, flock_of(LEASE_A, READ_LOCK)), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_C, WRITE_LOCK), NO_WAIT), -EAGAIN);
	assert_int_equal(release(x, flock_of(LEASE_B, READ_LOCK)), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_C, WRITE_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_A, READ_LOCK), NO_WAIT), -EAGAIN);
	/* fcntl locks do not conflict with flock locks. */
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/5),
				 NO_WAIT),
			 0);
	assert_int_equal(mvcc_revision(x->w.m), 1);
}

static void lock_waiters_are_granted_in_fifo_order(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_1), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_B, WRITE_LOCK), WAIT_7), QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_C, WRITE_LOCK), WAIT_7), QUEUED);
	assert_int_equal(release(x, flock_of(LEASE_A, WRITE_LOCK)), 0);
	assert_true(holds(x, flock_of(LEASE_B, WRITE_LOCK)) &&
		    !holds(x, flock_of(LEASE_C, WRITE_LOCK)));
	assert_false(locks_waits(x->l, FILE_INO, LEASE_B, WAIT_7));
	assert_true(locks_waits(x->l, FILE_INO, LEASE_C, WAIT_7));
	restart(x);
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_2), QUEUED);
	assert_int_equal(release(x, flock_of(LEASE_B, WRITE_LOCK)), 0);
	assert_true(holds(x, flock_of(LEASE_C, WRITE_LOCK)) &&
		    !holds(x, flock_of(LEASE_A, WRITE_LOCK)));
	assert_int_equal(release(x, flock_of(LEASE_C, WRITE_LOCK)), 0);
	assert_true(holds(x, flock_of(LEASE_A, WRITE_LOCK)));
	assert_counts(x, /*held=*/1, /*waiting=*/0);
}

/* C's read lock would fit with A's, but B already waits for the bytes 0 to 4. Other bytes are free
 * to take. */
static void lock_request_cannot_overtake_a_conflicting_waiter(void **state)
{
	struct locked *x = *state;
	assert_int_equal(
		acquire(x, posix_lock(LEASE_A, OWNER_1, READ_LOCK, /*start=*/0, /*end=*/9), WAIT_1),
		0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/4),
				 WAIT_1),
			 QUEUED);
	assert_int_equal(acquire(x, posix_lock(LEASE_C, OWNER_1, READ_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 -EAGAIN);
	assert_int_equal(
		acquire(x, posix_lock(LEASE_C, OWNER_1, READ_LOCK, /*start=*/0, /*end=*/9), WAIT_1),
		QUEUED);
	assert_int_equal(acquire(x, posix_lock(LEASE_C, OWNER_2, READ_LOCK, /*start=*/5, /*end=*/9),
				 NO_WAIT),
			 0);
	assert_int_equal(
		release(x, posix_lock(LEASE_A, OWNER_1, READ_LOCK, /*start=*/0, /*end=*/9)), 0);
	assert_true(holds(x, posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/4)) &&
		    !holds(x, posix_lock(LEASE_C, OWNER_1, READ_LOCK, /*start=*/0, /*end=*/9)));
	assert_int_equal(
		release(x, posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/4)), 0);
	assert_true(holds(x, posix_lock(LEASE_C, OWNER_1, READ_LOCK, /*start=*/0, /*end=*/9)));
}

/* If the holder queued, it would wait for a waiter that waits for it. */
static void lock_holder_can_upgrade_ahead_of_waiters(void **state)
{
	struct locked *x = *state;
	assert_int_equal(
		acquire(x, posix_lock(LEASE_A, OWNER_1, READ_LOCK, /*start=*/0, /*end=*/9), WAIT_1),
		0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 WAIT_1),
			 QUEUED);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 0);
	assert_true(locks_waits(x->l, FILE_INO, LEASE_B, WAIT_1));
}

/* The pid 101 at the end is that of LEASE_A's OWNER_1. */
static void ranges_are_split_joined_and_replaced(void **state)
{
	struct locked *x = *state;
	assert_int_equal(
		acquire(x,
			posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/UINT64_MAX),
			NO_WAIT),
		0);
	assert_int_equal(
		release(x, posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/10, /*end=*/19)), 2);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/10, /*end=*/19),
				 NO_WAIT),
			 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/9, /*end=*/9),
				 NO_WAIT),
			 -EAGAIN);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/20, /*end=*/20),
				 NO_WAIT),
			 -EAGAIN);
	assert_int_equal(release(x, posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/0,
					       /*end=*/UINT64_MAX)),
			 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/10, /*end=*/19),
				 NO_WAIT),
			 0);
	assert_counts(x, /*held=*/1, /*waiting=*/0);
	assert_true(holds(
		x, posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/UINT64_MAX)));
	/* A part of the range is downgraded to shared. */
	assert_int_equal(
		acquire(x, posix_lock(LEASE_A, OWNER_1, READ_LOCK, /*start=*/100, /*end=*/199),
			NO_WAIT),
		0);
	assert_counts(x, /*held=*/3, /*waiting=*/0);
	assert_int_equal(
		acquire(x, posix_lock(LEASE_B, OWNER_1, READ_LOCK, /*start=*/100, /*end=*/199),
			NO_WAIT),
		0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, READ_LOCK, /*start=*/99, /*end=*/100),
				 NO_WAIT),
			 -EAGAIN);
	struct lock found,
		want = posix_lock(LEASE_C, OWNER_1, WRITE_LOCK, /*start=*/150, /*end=*/160);
	assert_true(locks_conflict(x->l, &want, &found));
	assert_int_equal(found.start, 100);
	assert_int_equal(found.pid, 101);
}

static void a_downgrade_lets_readers_in(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_1), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_B, READ_LOCK), WAIT_1), QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_A, READ_LOCK), NO_WAIT), 0);
	assert_true(holds(x, flock_of(LEASE_A, READ_LOCK)) &&
		    holds(x, flock_of(LEASE_B, READ_LOCK)));
	assert_int_equal(release(x, flock_of(LEASE_B, READ_LOCK)), 0);
	/* A waiter does not prevent the holder from downgrading the lock. */
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_B, WRITE_LOCK), WAIT_2), QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_A, READ_LOCK), WAIT_3), 0);
	assert_true(locks_waits(x->l, FILE_INO, LEASE_B, WAIT_2));
}

/* Both owners drop the shared lock to wait for the exclusive one, so flock(2) has no deadlock
 * here. */
static void two_flocks_can_be_upgraded_one_after_the_other(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_B, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), NO_WAIT), -EAGAIN);
	assert_true(holds(x, flock_of(LEASE_A, READ_LOCK)));
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_1), QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_B, WRITE_LOCK), WAIT_1), QUEUED);
	assert_true(holds(x, flock_of(LEASE_A, WRITE_LOCK)));
	assert_int_equal(release(x, flock_of(LEASE_A, WRITE_LOCK)), 0);
	assert_true(holds(x, flock_of(LEASE_B, WRITE_LOCK)));
}

/* A waits for B, and B for C. C closes the cycle only if it asks to wait. */
static void cycle_of_lock_waiters_fails_with_edeadlk(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/0),
				 WAIT_1),
			 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/1, /*end=*/1),
				 WAIT_1),
			 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_C, OWNER_1, WRITE_LOCK, /*start=*/2, /*end=*/2),
				 WAIT_1),
			 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/1, /*end=*/1),
				 WAIT_2),
			 QUEUED);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/2, /*end=*/2),
				 WAIT_2),
			 QUEUED);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_C, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/0),
				 NO_WAIT),
			 -EAGAIN);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_C, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/0),
				 WAIT_2),
			 -EDEADLK);
	assert_counts(x, /*held=*/3, /*waiting=*/2);
	/* Another owner under the same lock lease does not close the cycle. */
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_C, OWNER_2, WRITE_LOCK, /*start=*/0, /*end=*/0),
				 WAIT_2),
			 QUEUED);
	/* Two readers both try to upgrade to a write lock. */
	struct lock a = posix_lock(LEASE_A, OWNER_5, READ_LOCK, /*start=*/9, /*end=*/9),
		    b = posix_lock(LEASE_B, OWNER_5, READ_LOCK, /*start=*/9, /*end=*/9);
	assert_int_equal(acquire(x, a, NO_WAIT), 0);
	assert_int_equal(acquire(x, b, NO_WAIT), 0);
	a.exclusive = b.exclusive = true;
	assert_int_equal(acquire(x, a, WAIT_3), QUEUED);
	assert_int_equal(acquire(x, b, WAIT_3), -EDEADLK);
}

/* Several owners have the same pid only if they are open file descriptions. The three requests form
 * a cycle, but Linux does not report deadlocks of such locks either. */
static void ofd_locks_are_exempt_from_deadlock_detection(void **state)
{
	struct locked *x = *state;
	struct lock a = posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/0),
		    b = posix_lock(LEASE_A, OWNER_2, WRITE_LOCK, /*start=*/1, /*end=*/1),
		    c = posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/2, /*end=*/2);
	b.pid = a.pid;
	assert_int_equal(acquire(x, a, NO_WAIT), 0);
	assert_int_equal(acquire(x, b, NO_WAIT), 0);
	assert_int_equal(acquire(x, c, NO_WAIT), 0);
	a.start = a.end = 1;
	b.start = b.end = 2;
	c.start = c.end = 0;
	assert_int_equal(acquire(x, a, WAIT_1), QUEUED);
	assert_int_equal(acquire(x, b, WAIT_2), QUEUED);
	assert_int_equal(acquire(x, c, WAIT_1), QUEUED);
}

static void cancel_dequeues_a_waiter_or_reports_that_it_was_granted(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_1), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_B, WRITE_LOCK), WAIT_1), QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_C, READ_LOCK), WAIT_1), QUEUED);
	assert_int_equal(cancel(x, flock_of(LEASE_B, WRITE_LOCK), WAIT_1), 0);
	assert_int_equal(release(x, flock_of(LEASE_A, WRITE_LOCK)), 0);
	assert_true(holds(x, flock_of(LEASE_C, READ_LOCK)) &&
		    !holds(x, flock_of(LEASE_B, WRITE_LOCK)));
	assert_int_equal(cancel(x, flock_of(LEASE_C, READ_LOCK), WAIT_1), 1);
	assert_int_equal(cancel(x, flock_of(LEASE_B, WRITE_LOCK), WAIT_1), 0);
	/* A cancelled request unblocks the requests behind it. */
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_2), QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_B, READ_LOCK), WAIT_2), QUEUED);
	assert_int_equal(cancel(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_2), 0);
	assert_true(holds(x, flock_of(LEASE_B, READ_LOCK)));
}

/* LEASE_A holds three locks on two files, and has a waiter of its own, which is dropped. Its later
 * commands fail with -EIO. */
static void revoking_a_lease_passes_its_locks_to_the_waiters(void **state)
{
	struct locked *x = *state;
	struct lock other = flock_of(LEASE_A, WRITE_LOCK);
	other.ino = 51;
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_1), 0);
	assert_int_equal(acquire(x, other, WAIT_2), 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_4, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 WAIT_3),
			 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/5, /*end=*/5),
				 WAIT_1),
			 QUEUED);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_5, WRITE_LOCK, /*start=*/5, /*end=*/5),
				 WAIT_4),
			 QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_B, WRITE_LOCK), WAIT_2), QUEUED);
	other.lease = LEASE_C;
	assert_int_equal(acquire(x, other, WAIT_1), QUEUED);
	restart(x);
	assert_int_equal(revoke_lease(x, LEASE_A), 0);
	assert_true(holds(x, posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/5, /*end=*/5)) &&
		    holds(x, flock_of(LEASE_B, WRITE_LOCK)) && holds(x, other));
	assert_counts(x, /*held=*/3, /*waiting=*/0);
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), NO_WAIT), -EIO);
	assert_int_equal(release(x, flock_of(LEASE_A, WRITE_LOCK)), -EIO);
	assert_int_equal(cancel(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_1), -EIO);
}

/* The same owner locks the bytes 5 to 9 again through another handle, which takes them over. */
static void last_close_releases_only_the_locks_of_its_handle(void **state)
{
	struct locked *x = *state;
	struct lock through_other =
		posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/5, /*end=*/9);
	through_other.handle = 77;
	assert_int_equal(acquire(x, flock_of(LEASE_A, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 0);
	assert_int_equal(acquire(x, through_other, NO_WAIT), 0);
	assert_int_equal(
		drop_handle(x, posix_lock(LEASE_A, OWNER_1, READ_LOCK, /*start=*/0, /*end=*/0)), 0);
	assert_counts(x, /*held=*/1, /*waiting=*/0);
	assert_true(holds(x, posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/5, /*end=*/9)));
}

static int fenced_write(struct locked *x, uint64_t lease)
{
	struct command_range range = {0, text("x")};
	return APPLY(&x->w, .type = COMMAND_WRITE, .key = text("f"), .mode = 0644,
		     .write.flags = WRITE_CREATE | WRITE_FENCED, .lease.id = lease,
		     .write.ranges = &range, .write.ranges_count = 1);
}

static void write_fenced_by_a_revoked_lease_fails(void **state)
{
	struct locked *x = *state;
	assert_int_equal(fenced_write(x, UNKNOWN_LEASE), -EIO);
	assert_false(key_exists(&x->w, "f"));
	assert_int_equal(fenced_write(x, LEASE_A), 0);
	uint64_t revision = mvcc_revision(x->w.m);
	assert_int_equal(revoke_lease(x, LEASE_A), 0);
	assert_int_equal(fenced_write(x, LEASE_A), -EIO);
	assert_int_equal(mvcc_revision(x->w.m), revision);
	assert_int_equal(fenced_write(x, LEASE_B), 0);
}

static void rename_and_unlink_fenced_by_a_revoked_lease_fail(void **state)
{
	struct locked *x = *state;
	assert_int_equal(fenced_write(x, LEASE_A), 0);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_RENAME, .key = text("f"), .key2 = text("g"),
			       .checks.fence = LEASE_A),
			 0);
	assert_int_equal(revoke_lease(x, LEASE_A), 0);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_RENAME, .key = text("g"), .key2 = text("f"),
			       .checks.fence = LEASE_A),
			 -EIO);
	assert_int_equal(
		APPLY(&x->w, .type = COMMAND_UNLINK, .key = text("g"), .checks.fence = LEASE_A),
		-EIO);
	assert_true(key_exists(&x->w, "g"));
}

/* The gaps keep the locks from being joined. Each lease has its own limit, and a new lock needs two
 * free slots, because it may split another. */
static void locks_are_bounded(void **state)
{
	struct locked *x = *state;
	for (uint64_t i = 0; i < LOCKS_PER_LEASE_MAX - 1; i++)
		assert_int_equal(acquire(x,
					 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, 4 * i, 4 * i + 2),
					 NO_WAIT),
				 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/UINT32_MAX,
					    /*end=*/UINT32_MAX),
				 NO_WAIT),
			 -ENOLCK);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/UINT32_MAX,
					    /*end=*/UINT32_MAX),
				 NO_WAIT),
			 0);
	/* Unlocking the middle of a range splits one lock into two. */
	assert_int_equal(
		release(x, posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/1, /*end=*/1)),
		LOCKS_PER_LEASE_MAX);
	assert_int_equal(
		release(x, posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/5, /*end=*/5)),
		-ENOLCK);
	assert_int_equal(release(x, posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0,
					       /*end=*/UINT32_MAX)),
			 0);
	assert_int_equal(
		acquire(x, posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, UINT32_MAX - 1, UINT32_MAX - 1),
			NO_WAIT),
		0);
}

/* Takes one-byte locks as this user until one is refused. Returns the number granted. */
static uint32_t lock_until_refused(struct locked *x, uint32_t uid)
{
	uint32_t count = 0;
	int err;
	x->w.uid = uid;
	while ((err = acquire(x,
			      posix_lock(LEASE_A, uid + 1, WRITE_LOCK,
					 2 * (count + uid * LOCKS_PER_LEASE_MAX),
					 2 * (count + uid * LOCKS_PER_LEASE_MAX)),
			      NO_WAIT)) == 0)
		count++;
	assert_int_equal(err, -ENOLCK);
	return count;
}

/* The limit always leaves space for two more locks, so a share may fall short by one or two. A user
 * may take half of what is free, and root all of it. */
static void each_user_has_a_share_of_the_locks(void **state)
{
	struct locked *x = *state;
	assert_in_range(lock_until_refused(x, /*uid=*/1), LOCKS_PER_LEASE_MAX / 2 - 2,
			LOCKS_PER_LEASE_MAX / 2);
	restart(x);
	assert_int_equal(lock_until_refused(x, /*uid=*/1), 0);
	assert_in_range(lock_until_refused(x, /*uid=*/2), LOCKS_PER_LEASE_MAX / 4 - 2,
			LOCKS_PER_LEASE_MAX / 4);
	assert_in_range(lock_until_refused(x, /*uid=*/0), LOCKS_PER_LEASE_MAX / 4 - 2,
			LOCKS_PER_LEASE_MAX / 4 + 2);
	/* Other users can take the locks that one user releases. */
	x->w.uid = 1;
	assert_int_equal(release(x, posix_lock(LEASE_A, OWNER_2, WRITE_LOCK, /*start=*/0,
					       /*end=*/UINT64_MAX)),
			 0);
	assert_true(lock_until_refused(x, /*uid=*/2) > 0);
}

/* --- comparison with a model that tracks each byte --- */

#define BYTES 8
#define OWNERS 6

enum { FREE, SHARED, EXCLUSIVE };

struct model_waiter {
	int owner;
	bool exclusive;
	int start, end;
	uint64_t request;
};

struct model {
	int has[OWNERS][BYTES];
	struct model_waiter waiters[64];
	int count;
};

/* Returns true if a held lock, or one of the first `upto` waiters, blocks the request. An owner
 * that holds a part of the range does not queue behind waiters. */
static bool model_blocked(const struct model *m, const struct model_waiter *w, int upto)
{
	bool own = false;
	for (int b = w->start; b <= w->end; b++) {
		own |= m->has[w->owner][b] != FREE;
		for (int o = 0; o < OWNERS; o++)
			if (o != w->owner &&
			    (m->has[o][b] == EXCLUSIVE || (m->has[o][b] == SHARED && w->exclusive)))
				return true;
	}
	for (int i = 0; i < upto && !own; i++) {
		const struct model_waiter *e = &m->waiters[i];
		if (e->owner != w->owner && (e->exclusive || w->exclusive) && e->start <= w->end &&
		    w->start <= e->end)
			return true;
	}
	return false;
}

static void model_set(struct model *m, const struct model_waiter *w, int to)
{
	for (int b = w->start; b <= w->end; b++)
		m->has[w->owner][b] = to;
}

static void model_remove(struct model *m, int i)
{
	memmove(&m->waiters[i], &m->waiters[i + 1],
		(size_t)(m->count - i - 1) * sizeof(m->waiters[0]));
	m->count--;
}

/* Grants all waiters that are no longer blocked, in order. */
static void model_turn(struct model *m)
{
	for (int i = 0; i < m->count; i++) {
		struct model_waiter w = m->waiters[i];
		if (model_blocked(m, &w, i))
			continue;
		model_remove(m, i);
		model_set(m, &w, w.exclusive ? EXCLUSIVE : SHARED);
		i = -1;
	}
}

static struct lock lock_of(const struct model_waiter *w)
{
	return posix_lock(1 + (uint64_t)w->owner % LEASES, (uint64_t)w->owner,
			  w->exclusive ? WRITE_LOCK : READ_LOCK, (uint64_t)w->start,
			  (uint64_t)w->end);
}

static uint32_t draw(uint32_t *seed, uint32_t below)
{
	*seed = *seed * 1664525u + 1013904223u;
	return (*seed >> 8) % below;
}

static void assert_like_model(struct locked *x, const struct model *m)
{
	for (int o = 0; o < OWNERS; o++) {
		for (int b = 0; b < BYTES; b++) {
			struct model_waiter byte = {.owner = o,
						    .start = b,
						    .end = b,
						    .exclusive = m->has[o][b] == EXCLUSIVE};
			struct lock l = lock_of(&byte);
			assert_int_equal(holds(x, l), m->has[o][b] != FREE);
		}
	}
	for (int i = 0; i < m->count; i++)
		assert_true(locks_waits(x->l, FILE_INO, lock_of(&m->waiters[i]).lease,
					m->waiters[i].request));
	assert_int_equal(x->l->has.waiting_count, m->count);
}

/* Requests a lock, checks the answer against the model, and updates the model. */
static void model_get(struct locked *x, struct model *m, struct model_waiter w)
{
	int rc = acquire(x, lock_of(&w), w.request);
	if (rc == 0) {
		assert_false(model_blocked(m, &w, m->count));
		model_set(m, &w, w.exclusive ? EXCLUSIVE : SHARED);
	} else {
		assert_true(model_blocked(m, &w, m->count));
		assert_int_equal(rc == QUEUED || rc == -EDEADLK, w.request != 0);
	}
	if (rc == QUEUED)
		m->waiters[m->count++] = w;
	model_turn(m);
}

/* Revokes a lease and grants it again, and does the same in the model. */
static void model_end_lease(struct locked *x, struct model *m, uint64_t id)
{
	assert_int_equal(revoke_lease(x, id), 0);
	assert_int_equal(
		APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = id, .lease.ttl_s = 10), 0);
	for (int o = (int)id - 1; o < OWNERS; o += LEASES)
		memset(m->has[o], 0, sizeof(m->has[o]));
	for (int i = m->count; i-- > 0;)
		if (1 + (uint64_t)m->waiters[i].owner % LEASES == id)
			model_remove(m, i);
	model_turn(m);
}

static void model_step(struct locked *x, struct model *m, uint32_t *seed, uint64_t request)
{
	struct model_waiter w = {.owner = (int)draw(seed, OWNERS),
				 .exclusive = draw(seed, 2),
				 .start = (int)draw(seed, BYTES)};
	uint32_t what = draw(seed, 20);
	w.end = w.start + (int)draw(seed, (uint32_t)(BYTES - w.start));
	w.request = draw(seed, 3) && m->count < 60 ? request : 0;
	if (what < 10) {
		model_get(x, m, w);
	} else if (what < 16) {
		assert_true(release(x, lock_of(&w)) >= 0);
		model_set(m, &w, FREE);
		model_turn(m);
	} else if (what < 19 && m->count > 0) {
		int i = (int)draw(seed, (uint32_t)m->count);
		assert_int_equal(cancel(x, lock_of(&m->waiters[i]), m->waiters[i].request), 0);
		model_remove(m, i);
		model_turn(m);
	} else if (what == 19) {
		model_end_lease(x, m, 1 + draw(seed, LEASES));
	}
}

/* A second store is reloaded at random times. Its persisted state must end up identical, byte for
 * byte. */
static void random_locks_match_a_model_across_restarts(void **state)
{
	struct locked *x = *state;
	struct locked other = {0};
	begin(&other);
	for (uint32_t round = 0; round < 40; round++) {
		struct model m = {0}, again = {0};
		uint32_t seed = round, same = round, restarts = round;
		for (uint64_t request = 1; request <= 150; request++) {
			model_step(x, &m, &seed, request);
			model_step(&other, &again, &same, request);
			assert_like_model(x, &m);
			if (draw(&restarts, 30) == 0)
				restart(&other);
			uint64_t a, b;
			assert_int_equal(mvcc_hash_at(x->w.m, x->w.index, &a), 0);
			assert_int_equal(mvcc_hash_at(other.w.m, other.w.index, &b), 0);
			assert_true(a == b);
		}
		for (uint64_t id = 1; id <= LEASES; id++) {
			model_end_lease(x, &m, id);
			model_end_lease(&other, &again, id);
		}
		assert_counts(x, /*held=*/0, /*waiting=*/0);
	}
	locks_free(other.l);
	leases_free(other.leases);
	world_end(&other.w);
}

/* --- expired leases --- */

enum lease_status { REVOKED, EXPIRED, LIVE };

static uint64_t renewals(struct locked *x, uint64_t id)
{
	return leases_renewals(x->leases, id, &(uint32_t){0});
}

static enum lease_status lease_status(struct locked *x, uint64_t id)
{
	return renewals(x, id) == 0 ? REVOKED : leases_expired(x->leases, id) ? EXPIRED : LIVE;
}

/* Applies the leader's command for a lease whose TTL has run out. It fails with -ESTALE unless the
 * lease has `count` renewals. */
static int expire_at(struct locked *x, uint64_t id, uint64_t count)
{
	return APPLY(&x->w, .type = COMMAND_LEASE_EXPIRE, .format = MVCC_FORMAT_6, .lease.id = id,
		     .lease.renewals = count);
}

/* Lets the TTL of a lease run out, and returns what has become of the lease. */
static enum lease_status expire(struct locked *x, uint64_t id)
{
	assert_int_equal(expire_at(x, id, renewals(x, id)), 0);
	return lease_status(x, id);
}

static void count_call(void *ctx)
{
	++*(int *)ctx;
}

/* The expiry raises the store to format 6. The lease can still write and unlock, but can't get
 * keys. */
static void an_expired_lease_keeps_its_locks_also_after_a_restart(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 0);
	assert_int_equal(mvcc_format(x->w.m), MVCC_FORMAT_INODES);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	restart(x);
	assert_int_equal(mvcc_format(x->w.m), MVCC_FORMAT_6);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/10, /*end=*/19),
				 NO_WAIT),
			 0);
	assert_true(holds(x, flock_of(LEASE_A, WRITE_LOCK)));
	assert_int_equal(fenced_write(x, LEASE_A), 0);
	assert_int_equal(
		release(x, posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9)), 1);
	assert_int_equal(cancel(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_1), 1);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_PUT, .key = text("k"),
			       .write.flags = WRITE_LEASED, .lease.id = LEASE_A),
			 -ENOENT);
	assert_int_equal(lease_status(x, LEASE_A), EXPIRED);
}

/* LEASE_C only waits, LEASE_A blocks a waiter, and LEASE_B has a key. */
static void expiry_revokes_a_lease_unless_it_has_only_uncontended_locks(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_C, WRITE_LOCK), WAIT_1), QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_B, WRITE_LOCK), WAIT_1), QUEUED);
	assert_int_equal(expire(x, LEASE_C), REVOKED);
	assert_int_equal(expire(x, LEASE_A), REVOKED);
	assert_true(holds(x, flock_of(LEASE_B, WRITE_LOCK)));
	assert_int_equal(APPLY(&x->w, .type = COMMAND_PUT, .key = text("k"),
			       .write.flags = WRITE_LEASED, .lease.id = LEASE_B),
			 0);
	assert_int_equal(expire(x, LEASE_B), REVOKED);
	assert_false(key_exists(&x->w, "k"));
	assert_counts(x, /*held=*/0, /*waiting=*/0);
}

/* The listener is the mount, which has to answer its waiting callers. LEASE_C waited only behind
 * LEASE_A's request. */
static void expiry_drops_the_waiters_of_its_lease_and_wakes_the_listener(void **state)
{
	struct locked *x = *state;
	int calls = 0;
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_2, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 WAIT_1),
			 QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_B, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), WAIT_2), QUEUED);
	assert_int_equal(acquire(x, flock_of(LEASE_C, READ_LOCK), WAIT_1), QUEUED);
	locks_applied(x->l);
	locks_listen(x->l, count_call, &calls);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	locks_applied(x->l);
	assert_int_equal(calls, 1);
	assert_true(holds(x, flock_of(LEASE_C, READ_LOCK)));
	assert_false(holds(x, flock_of(LEASE_A, WRITE_LOCK)));
	restart(x);
	assert_counts(x, /*held=*/3, /*waiting=*/0);
}

/* The lease loses all its locks, not only the conflicting one. */
static void conflicting_lock_request_revokes_expired_leases(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 0);
	assert_int_equal(acquire(x, flock_of(LEASE_B, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	assert_int_equal(expire(x, LEASE_B), EXPIRED);
	assert_int_equal(acquire(x, flock_of(LEASE_C, WRITE_LOCK), NO_WAIT), 0);
	restart(x);
	assert_true(lease_status(x, LEASE_A) == REVOKED && lease_status(x, LEASE_B) == REVOKED);
	assert_counts(x, /*held=*/1, /*waiting=*/0);
	assert_int_equal(fenced_write(x, LEASE_A), -EIO);
}

/* The live LEASE_B makes the trylock fail anyway, so revoking LEASE_A would gain nothing. */
static void failed_trylock_revokes_no_expired_lease_but_a_waiter_does(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_A, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(acquire(x, flock_of(LEASE_B, READ_LOCK), NO_WAIT), 0);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	assert_int_equal(acquire(x, flock_of(LEASE_C, WRITE_LOCK), NO_WAIT), -EAGAIN);
	assert_int_equal(
		release(x, posix_lock(LEASE_C, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/0)), 0);
	assert_int_equal(lease_status(x, LEASE_A), EXPIRED);
	assert_int_equal(acquire(x, flock_of(LEASE_C, WRITE_LOCK), WAIT_1), QUEUED);
	assert_int_equal(lease_status(x, LEASE_A), REVOKED);
	assert_int_equal(release(x, flock_of(LEASE_B, READ_LOCK)), 0);
	assert_true(holds(x, flock_of(LEASE_C, WRITE_LOCK)));
}

/* A revoke names the count of renewals that its sender saw, and fails with -ESTALE if that has
 * changed. */
static void a_renewal_or_a_lock_revives_a_lease_and_voids_a_late_revoke(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 0);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	uint64_t seen = leases_expired(x->leases, LEASE_A);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_LEASE_KEEPALIVE, .lease.id = LEASE_A), 0);
	restart(x);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_LEASE_REVOKE, .lease.id = LEASE_A,
			       .lease.renewals = seen),
			 -ESTALE);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 -EAGAIN);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_A, OWNER_2, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 WAIT_1),
			 QUEUED);
	assert_int_equal(lease_status(x, LEASE_A), LIVE);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_LEASE_REVOKE, .lease.id = LEASE_A,
			       .lease.renewals = leases_expired(x->leases, LEASE_A)),
			 0);
	assert_counts(x, /*held=*/0, /*waiting=*/0);
}

/* The other leases are revoked first, so that only LEASE_A can be due. A repeated expiry with the
 * old count must not revoke it. */
static void expired_lease_is_revoked_after_a_day_and_not_earlier(void **state)
{
	struct locked *x = *state;
	const int64_t day_ns = 86400 * INT64_C(1000000000);
	struct lease_due due;
	assert_true(revoke_lease(x, LEASE_B) == 0 && revoke_lease(x, LEASE_C) == 0);
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), NO_WAIT), 0);
	uint64_t before = renewals(x, LEASE_A);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	assert_int_equal(expire_at(x, LEASE_A, before), -ESTALE);
	assert_int_equal(
		leases_tick(x->leases, /*now_ns=*/0, /*term=*/1, LEASES_AS_LEADER, &due, /*max=*/1),
		0);
	assert_false(leases_prolong(x->leases, LEASE_A, /*now_ns=*/5));
	assert_int_equal(
		leases_tick(x->leases, day_ns - 1, /*term=*/1, LEASES_AS_LEADER, &due, /*max=*/1),
		0);
	assert_int_equal(
		leases_tick(x->leases, day_ns, /*term=*/1, LEASES_AS_LEADER, &due, /*max=*/1), 1);
	assert_int_equal(expire_at(x, due.id, due.renewals), 0);
	assert_int_equal(lease_status(x, LEASE_A), REVOKED);
	assert_counts(x, /*held=*/0, /*waiting=*/0);
}

/* Takes a lock on a file that has no other lock. */
static int lock_new_file(struct locked *x, uint64_t lease)
{
	struct lock l = flock_of(lease, WRITE_LOCK);
	l.ino = 100 + mvcc_applied(x->w.m);
	return acquire(x, l, NO_WAIT);
}

/* The leases from 4 on are the user's. One more lock costs lease 5, and lease 6 is spared. */
static void user_at_the_lock_limit_revokes_only_the_expired_leases_needed(void **state)
{
	struct locked *x = *state;
	uint64_t last = LEASES;
	x->w.uid = 1000;
	/* The user fills one lease after the other, until a new lease can take no lock. */
	for (bool grew = true; grew;) {
		assert_int_equal(APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = ++last,
				       .lease.ttl_s = 10),
				 0);
		for (grew = false; lock_new_file(x, last) == 0;)
			grew = true;
	}
	assert_true(expire(x, /*id=*/5) == EXPIRED && expire(x, /*id=*/6) == EXPIRED);
	/* The end of other leases would not lift the limit for one lease. */
	assert_int_equal(lock_new_file(x, /*lease=*/4), -ENOLCK);
	assert_int_equal(lease_status(x, /*id=*/5), EXPIRED);
	assert_int_equal(lock_new_file(x, last), 0);
	assert_true(lease_status(x, /*id=*/4) == LIVE && lease_status(x, /*id=*/5) == REVOKED &&
		    lease_status(x, /*id=*/6) == EXPIRED);
}

static int grant(struct locked *x, uint64_t id)
{
	return APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = id, .lease.ttl_s = 10);
}

static void full_lease_table_evicts_an_expired_lease(void **state)
{
	struct locked *x = *state;
	assert_int_equal(acquire(x, flock_of(LEASE_B, WRITE_LOCK), NO_WAIT), 0);
	assert_int_equal(expire(x, LEASE_B), EXPIRED);
	for (uint64_t id = LEASES + 1; id <= LEASES_MAX; id++)
		assert_int_equal(grant(x, id), 0);
	assert_int_equal(lease_status(x, LEASE_B), EXPIRED);
	assert_int_equal(grant(x, LEASES_MAX + 1), 0);
	assert_int_equal(lease_status(x, LEASE_B), REVOKED);
	assert_counts(x, /*held=*/0, /*waiting=*/0);
	assert_int_equal(grant(x, LEASES_MAX + 2), -ENOSPC);
}

/* LEASE_A has a held save, which its revocation would lose. So apply skips a conflicting request as
 * `blocked`, until the issuer has waited for the save and resends it as `settled`. A request
 * without a conflict passes. */
static void held_saves_are_settled_before_a_lock_request_revokes_a_lease(void **state)
{
	struct locked *x = *state;
	struct command_range range = {0, text("y")};
	assert_int_equal(acquire(x, flock_of(LEASE_A, WRITE_LOCK), NO_WAIT), 0);
	assert_int_equal(fenced_write(x, LEASE_A), 0);
	assert_int_equal(expire(x, LEASE_A), EXPIRED);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_WRITE, .key = text("f"), .ino = 2,
			       .write.flags = WRITE_NAMES_HOLD | WRITE_HOLD | WRITE_FENCED,
			       .hold.id.number = 1, .lease.id = LEASE_A, .write.ranges = &range,
			       .write.ranges_count = 1),
			 0);
	assert_int_equal(acquire(x,
				 posix_lock(LEASE_B, OWNER_1, WRITE_LOCK, /*start=*/0, /*end=*/9),
				 NO_WAIT),
			 0);
	struct writer bytes = {0};
	uint64_t sequence = ++x->w.sequence;
	command_encode(&bytes, &(struct command){.type = COMMAND_LOCK,
						 .id = {ORIGIN, x->w.epoch, sequence, sequence},
						 .locking.lock = flock_of(LEASE_B, WRITE_LOCK)});
	apply_bytes(&x->w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	assert_true(x->w.last_outcome.blocked);
	assert_int_equal(lease_status(x, LEASE_A), EXPIRED);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_LOCK,
			       .locking.lock = flock_of(LEASE_B, WRITE_LOCK), .settled = true),
			 0);
	assert_int_equal(lease_status(x, LEASE_A), REVOKED);
}

#define LOCK_TEST(name) cmocka_unit_test_setup_teardown(name, lock_setup, lock_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		LOCK_TEST(flock_allows_one_writer_or_many_readers),
		LOCK_TEST(lock_waiters_are_granted_in_fifo_order),
		LOCK_TEST(lock_request_cannot_overtake_a_conflicting_waiter),
		LOCK_TEST(lock_holder_can_upgrade_ahead_of_waiters),
		LOCK_TEST(ranges_are_split_joined_and_replaced),
		LOCK_TEST(a_downgrade_lets_readers_in),
		LOCK_TEST(two_flocks_can_be_upgraded_one_after_the_other),
		LOCK_TEST(cycle_of_lock_waiters_fails_with_edeadlk),
		LOCK_TEST(ofd_locks_are_exempt_from_deadlock_detection),
		LOCK_TEST(cancel_dequeues_a_waiter_or_reports_that_it_was_granted),
		LOCK_TEST(revoking_a_lease_passes_its_locks_to_the_waiters),
		LOCK_TEST(last_close_releases_only_the_locks_of_its_handle),
		LOCK_TEST(write_fenced_by_a_revoked_lease_fails),
		LOCK_TEST(rename_and_unlink_fenced_by_a_revoked_lease_fail),
		LOCK_TEST(locks_are_bounded),
		LOCK_TEST(each_user_has_a_share_of_the_locks),
		LOCK_TEST(random_locks_match_a_model_across_restarts),
		LOCK_TEST(an_expired_lease_keeps_its_locks_also_after_a_restart),
		LOCK_TEST(expiry_revokes_a_lease_unless_it_has_only_uncontended_locks),
		LOCK_TEST(expiry_drops_the_waiters_of_its_lease_and_wakes_the_listener),
		LOCK_TEST(conflicting_lock_request_revokes_expired_leases),
		LOCK_TEST(failed_trylock_revokes_no_expired_lease_but_a_waiter_does),
		LOCK_TEST(a_renewal_or_a_lock_revives_a_lease_and_voids_a_late_revoke),
		LOCK_TEST(expired_lease_is_revoked_after_a_day_and_not_earlier),
		LOCK_TEST(user_at_the_lock_limit_revokes_only_the_expired_leases_needed),
		LOCK_TEST(full_lease_table_evicts_an_expired_lease),
		LOCK_TEST(held_saves_are_settled_before_a_lock_request_revokes_a_lease),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
