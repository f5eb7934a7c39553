/* Tests how apply grants, queues and releases locks. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/machine/state/lease.h"
#include "store/machine/state/lock.h"
#include "store/machine/state/lock_internal.h"

#include <stdint.h>

#define LEASES 3u

struct locked {
	struct world w; /* This must be first, for the world's setup and teardown. */
	struct locks *l;
	struct leases *leases;
};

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
		assert_int_equal(
			RUN(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = id, .lease.ttl_s = 10),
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
	world_restart(&x->w);
	share(x);
	locks_free(was);
	leases_free(leases);
}

enum { READ_LOCK, WRITE_LOCK };

static struct lock posix_lock(uint64_t lease, uint64_t owner, bool exclusive, uint64_t start,
			      uint64_t end)
{
	return (struct lock){.lease = lease,
			     .ino = 50,
			     .owner = owner,
			     .handle = owner,
			     .start = start,
			     .end = end,
			     .pid = (uint32_t)(100 * lease + owner),
			     .kind = LOCK_KIND_POSIX,
			     .exclusive = exclusive};
}

static struct lock whole(uint64_t lease, bool exclusive)
{
	struct lock l = posix_lock(lease, 1, exclusive, 0, UINT64_MAX);
	l.kind = LOCK_KIND_FLOCK;
	return l;
}

#define WAITS (-1000)

/* Requests a lock. Returns 0 if it is granted, WAITS if the request is queued, or the error. */
static int get(struct locked *x, struct lock l, uint64_t request)
{
	int err = RUN(&x->w, .type = COMMAND_LOCK, .locking.lock = l,
		      .locking.flags = request ? LOCK_WAITS : 0, .locking.request = request);
	return err < 0 ? err : x->w.out.result.count ? 0 : WAITS;
}

/* Releases a lock. Returns the number of locks left, or the error. */
static int give(struct locked *x, struct lock l)
{
	int err = RUN(&x->w, .type = COMMAND_UNLOCK, .locking.lock = l);
	return err < 0 ? err : (int)x->w.out.result.count;
}

static int drop_handle(struct locked *x, struct lock l)
{
	int err = RUN(&x->w, .type = COMMAND_UNLOCK, .locking.lock = l,
		      .locking.flags = LOCK_BY_HANDLE);
	return err < 0 ? err : (int)x->w.out.result.count;
}

/* Cancels a lock request. Returns 1 if the lock was already granted, and 0 if not. */
static int cancel(struct locked *x, struct lock l, uint64_t request)
{
	int err = RUN(&x->w, .type = COMMAND_LOCK_CANCEL, .locking.lock = l,
		      .locking.request = request);
	return err < 0 ? err : (int)x->w.out.result.count;
}

static int end_lease(struct locked *x, uint64_t id)
{
	return RUN(&x->w, .type = COMMAND_LEASE_REVOKE, .lease.id = id);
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

static void one_writer_or_many_readers(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, false), 0), 0);
	assert_int_equal(get(x, whole(2, false), 0), 0);
	assert_int_equal(get(x, whole(3, true), 0), -EAGAIN);
	assert_int_equal(give(x, whole(1, false)), 0);
	assert_int_equal(get(x, whole(3, true), 0), -EAGAIN);
	assert_int_equal(give(x, whole(2, false)), 0);
	assert_int_equal(get(x, whole(3, true), 0), 0);
	assert_int_equal(get(x, whole(1, false), 0), -EAGAIN);
	/* fcntl locks do not conflict with flock locks. */
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, 5), 0), 0);
	assert_int_equal(mvcc_revision(x->w.m), 1);
}

static void waiters_are_granted_in_the_order_in_which_they_came(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, true), 1), 0);
	assert_int_equal(get(x, whole(2, true), 7), WAITS);
	assert_int_equal(get(x, whole(3, true), 7), WAITS);
	assert_int_equal(give(x, whole(1, true)), 0);
	assert_true(holds(x, whole(2, true)) && !holds(x, whole(3, true)));
	assert_false(locks_waits(x->l, 50, 2, 7));
	assert_true(locks_waits(x->l, 50, 3, 7));
	restart(x);
	assert_int_equal(get(x, whole(1, true), 2), WAITS);
	assert_int_equal(give(x, whole(2, true)), 0);
	assert_true(holds(x, whole(3, true)) && !holds(x, whole(1, true)));
	assert_int_equal(give(x, whole(3, true)), 0);
	assert_true(holds(x, whole(1, true)));
	assert_counts(x, 1, 0);
}

static void nobody_overtakes_a_waiter_that_conflicts(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, posix_lock(1, 1, READ_LOCK, 0, 9), 1), 0);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 0, 4), 1), WAITS);
	assert_int_equal(get(x, posix_lock(3, 1, READ_LOCK, 0, 9), 0), -EAGAIN);
	assert_int_equal(get(x, posix_lock(3, 1, READ_LOCK, 0, 9), 1), WAITS);
	assert_int_equal(get(x, posix_lock(3, 2, READ_LOCK, 5, 9), 0), 0);
	assert_int_equal(give(x, posix_lock(1, 1, READ_LOCK, 0, 9)), 0);
	assert_true(holds(x, posix_lock(2, 1, WRITE_LOCK, 0, 4)) &&
		    !holds(x, posix_lock(3, 1, READ_LOCK, 0, 9)));
	assert_int_equal(give(x, posix_lock(2, 1, WRITE_LOCK, 0, 4)), 0);
	assert_true(holds(x, posix_lock(3, 1, READ_LOCK, 0, 9)));
}

static void who_holds_a_part_does_not_stand_behind_those_who_wait_for_it(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, posix_lock(1, 1, READ_LOCK, 0, 9), 1), 0);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 0, 9), 1), WAITS);
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, 9), 0), 0);
	assert_true(locks_waits(x->l, 50, 2, 1));
}

static void ranges_are_split_joined_and_replaced(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, UINT64_MAX), 0), 0);
	assert_int_equal(give(x, posix_lock(1, 1, WRITE_LOCK, 10, 19)), 2);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 10, 19), 0), 0);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 9, 9), 0), -EAGAIN);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 20, 20), 0), -EAGAIN);
	assert_int_equal(give(x, posix_lock(2, 1, WRITE_LOCK, 0, UINT64_MAX)), 0);
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 10, 19), 0), 0);
	assert_counts(x, 1, 0);
	assert_true(holds(x, posix_lock(1, 1, WRITE_LOCK, 0, UINT64_MAX)));
	/* A part of the range is downgraded to shared. */
	assert_int_equal(get(x, posix_lock(1, 1, READ_LOCK, 100, 199), 0), 0);
	assert_counts(x, 3, 0);
	assert_int_equal(get(x, posix_lock(2, 1, READ_LOCK, 100, 199), 0), 0);
	assert_int_equal(get(x, posix_lock(2, 1, READ_LOCK, 99, 100), 0), -EAGAIN);
	struct lock found, want = posix_lock(3, 1, WRITE_LOCK, 150, 160);
	assert_true(locks_conflict(x->l, &want, &found));
	assert_int_equal(found.start, 100);
	assert_int_equal(found.pid, 101);
}

static void a_downgrade_lets_readers_in(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, true), 1), 0);
	assert_int_equal(get(x, whole(2, false), 1), WAITS);
	assert_int_equal(get(x, whole(1, false), 0), 0);
	assert_true(holds(x, whole(1, false)) && holds(x, whole(2, false)));
	assert_int_equal(give(x, whole(2, false)), 0);
	/* A waiter does not prevent the holder from downgrading the lock. */
	assert_int_equal(get(x, whole(1, true), 0), 0);
	assert_int_equal(get(x, whole(2, true), 2), WAITS);
	assert_int_equal(get(x, whole(1, false), 3), 0);
	assert_true(locks_waits(x->l, 50, 2, 2));
}

/* Both owners drop the shared lock to wait for the exclusive one, so flock(2) has no deadlock
 * here. */
static void two_flocks_can_be_upgraded_one_after_the_other(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, false), 0), 0);
	assert_int_equal(get(x, whole(2, false), 0), 0);
	assert_int_equal(get(x, whole(1, true), 0), -EAGAIN);
	assert_true(holds(x, whole(1, false)));
	assert_int_equal(get(x, whole(1, true), 1), WAITS);
	assert_int_equal(get(x, whole(2, true), 1), WAITS);
	assert_true(holds(x, whole(1, true)));
	assert_int_equal(give(x, whole(1, true)), 0);
	assert_true(holds(x, whole(2, true)));
}

static void a_circle_of_waiting_is_a_deadlock(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, 0), 1), 0);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 1, 1), 1), 0);
	assert_int_equal(get(x, posix_lock(3, 1, WRITE_LOCK, 2, 2), 1), 0);
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 1, 1), 2), WAITS);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 2, 2), 2), WAITS);
	assert_int_equal(get(x, posix_lock(3, 1, WRITE_LOCK, 0, 0), 0), -EAGAIN);
	assert_int_equal(get(x, posix_lock(3, 1, WRITE_LOCK, 0, 0), 2), -EDEADLK);
	assert_counts(x, 3, 2);
	/* Another owner under the same lock lease does not close the cycle. */
	assert_int_equal(get(x, posix_lock(3, 2, WRITE_LOCK, 0, 0), 2), WAITS);
	/* Two readers both try to upgrade to a write lock. */
	struct lock a = posix_lock(1, 5, READ_LOCK, 9, 9), b = posix_lock(2, 5, READ_LOCK, 9, 9);
	assert_int_equal(get(x, a, 0), 0);
	assert_int_equal(get(x, b, 0), 0);
	a.exclusive = b.exclusive = true;
	assert_int_equal(get(x, a, 3), WAITS);
	assert_int_equal(get(x, b, 3), -EDEADLK);
}

/* Several owners have the same pid only if they are open file descriptions. */
static void what_an_open_file_description_waits_for_is_no_deadlock(void **state)
{
	struct locked *x = *state;
	struct lock a = posix_lock(1, 1, WRITE_LOCK, 0, 0), b = posix_lock(1, 2, WRITE_LOCK, 1, 1),
		    c = posix_lock(2, 1, WRITE_LOCK, 2, 2);
	b.pid = a.pid;
	assert_int_equal(get(x, a, 0), 0);
	assert_int_equal(get(x, b, 0), 0);
	assert_int_equal(get(x, c, 0), 0);
	a.start = a.end = 1;
	b.start = b.end = 2;
	c.start = c.end = 0;
	assert_int_equal(get(x, a, 1), WAITS);
	assert_int_equal(get(x, b, 2), WAITS);
	assert_int_equal(get(x, c, 1), WAITS);
}

static void who_is_interrupted_waits_no_more_or_has_it_already(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, true), 1), 0);
	assert_int_equal(get(x, whole(2, true), 1), WAITS);
	assert_int_equal(get(x, whole(3, false), 1), WAITS);
	assert_int_equal(cancel(x, whole(2, true), 1), 0);
	assert_int_equal(give(x, whole(1, true)), 0);
	assert_true(holds(x, whole(3, false)) && !holds(x, whole(2, true)));
	assert_int_equal(cancel(x, whole(3, false), 1), 1);
	assert_int_equal(cancel(x, whole(2, true), 1), 0);
	/* A cancelled request unblocks the requests behind it. */
	assert_int_equal(get(x, whole(1, true), 2), WAITS);
	assert_int_equal(get(x, whole(2, false), 2), WAITS);
	assert_int_equal(cancel(x, whole(1, true), 2), 0);
	assert_true(holds(x, whole(2, false)));
}

static void a_lease_takes_all_its_locks_with_it_and_the_next_get_theirs(void **state)
{
	struct locked *x = *state;
	struct lock other = whole(1, true);
	other.ino = 51;
	assert_int_equal(get(x, whole(1, true), 1), 0);
	assert_int_equal(get(x, other, 2), 0);
	assert_int_equal(get(x, posix_lock(1, 4, WRITE_LOCK, 0, 9), 3), 0);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 5, 5), 1), WAITS);
	assert_int_equal(get(x, posix_lock(1, 5, WRITE_LOCK, 5, 5), 4), WAITS);
	assert_int_equal(get(x, whole(2, true), 2), WAITS);
	other.lease = 3;
	assert_int_equal(get(x, other, 1), WAITS);
	restart(x);
	assert_int_equal(end_lease(x, 1), 0);
	assert_true(holds(x, posix_lock(2, 1, WRITE_LOCK, 5, 5)) && holds(x, whole(2, true)) &&
		    holds(x, other));
	assert_counts(x, 3, 0);
	assert_int_equal(get(x, whole(1, true), 0), -EIO);
	assert_int_equal(give(x, whole(1, true)), -EIO);
	assert_int_equal(cancel(x, whole(1, true), 1), -EIO);
}

static void the_last_close_takes_what_was_set_through_its_handle(void **state)
{
	struct locked *x = *state;
	struct lock through_other = posix_lock(1, 1, WRITE_LOCK, 5, 9);
	through_other.handle = 77;
	assert_int_equal(get(x, whole(1, false), 0), 0);
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, 9), 0), 0);
	assert_int_equal(get(x, through_other, 0), 0);
	assert_int_equal(drop_handle(x, posix_lock(1, 1, READ_LOCK, 0, 0)), 0);
	assert_counts(x, 1, 0);
	assert_true(holds(x, posix_lock(1, 1, WRITE_LOCK, 5, 9)));
}

static int fenced_write(struct locked *x, uint64_t lease)
{
	struct command_range range = {0, text("x")};
	return RUN(&x->w, .type = COMMAND_WRITE, .key = text("f"), .mode = 0644,
		   .write.flags = WRITE_CREATE | WRITE_FENCED, .lease.id = lease,
		   .write.ranges = &range, .write.ranges_count = 1);
}

static void what_was_written_under_a_lease_that_is_over_never_lands(void **state)
{
	struct locked *x = *state;
	assert_int_equal(fenced_write(x, 9), -EIO);
	assert_false(is_there(&x->w, "f"));
	assert_int_equal(fenced_write(x, 1), 0);
	uint64_t revision = mvcc_revision(x->w.m);
	assert_int_equal(end_lease(x, 1), 0);
	assert_int_equal(fenced_write(x, 1), -EIO);
	assert_int_equal(mvcc_revision(x->w.m), revision);
	assert_int_equal(fenced_write(x, 2), 0);
}

static void a_name_does_not_change_under_a_lease_that_is_over(void **state)
{
	struct locked *x = *state;
	assert_int_equal(fenced_write(x, 1), 0);
	assert_int_equal(RUN(&x->w, .type = COMMAND_RENAME, .key = text("f"), .key2 = text("g"),
			     .checks.fence = 1),
			 0);
	assert_int_equal(end_lease(x, 1), 0);
	assert_int_equal(RUN(&x->w, .type = COMMAND_RENAME, .key = text("g"), .key2 = text("f"),
			     .checks.fence = 1),
			 -EIO);
	assert_int_equal(RUN(&x->w, .type = COMMAND_UNLINK, .key = text("g"), .checks.fence = 1),
			 -EIO);
	assert_true(is_there(&x->w, "g"));
}

static void locks_are_bounded(void **state)
{
	struct locked *x = *state;
	for (uint64_t i = 0; i < LOCKS_PER_LEASE_MAX - 1; i++)
		assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 4 * i, 4 * i + 2), 0), 0);
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, UINT32_MAX, UINT32_MAX), 0), -ENOLCK);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, UINT32_MAX, UINT32_MAX), 0), 0);
	/* Unlocking the middle of a range splits one lock into two. */
	assert_int_equal(give(x, posix_lock(1, 1, WRITE_LOCK, 1, 1)), LOCKS_PER_LEASE_MAX);
	assert_int_equal(give(x, posix_lock(1, 1, WRITE_LOCK, 5, 5)), -ENOLCK);
	assert_int_equal(give(x, posix_lock(1, 1, WRITE_LOCK, 0, UINT32_MAX)), 0);
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, UINT32_MAX - 1, UINT32_MAX - 1), 0),
			 0);
}

/* Takes one-byte locks as this user until one is refused. Returns the number granted. */
static uint32_t fill(struct locked *x, uint32_t uid)
{
	uint32_t count = 0;
	int err;
	x->w.uid = uid;
	while ((err = get(x,
			  posix_lock(1, uid + 1, WRITE_LOCK,
				     2 * (count + uid * LOCKS_PER_LEASE_MAX),
				     2 * (count + uid * LOCKS_PER_LEASE_MAX)),
			  0)) == 0)
		count++;
	assert_int_equal(err, -ENOLCK);
	return count;
}

/* The limit always leaves space for two more locks, so a share may fall short by one or two. */
static void each_user_has_a_share_of_the_locks(void **state)
{
	struct locked *x = *state;
	assert_in_range(fill(x, 1), LOCKS_PER_LEASE_MAX / 2 - 2, LOCKS_PER_LEASE_MAX / 2);
	restart(x);
	assert_int_equal(fill(x, 1), 0);
	assert_in_range(fill(x, 2), LOCKS_PER_LEASE_MAX / 4 - 2, LOCKS_PER_LEASE_MAX / 4);
	assert_in_range(fill(x, 0), LOCKS_PER_LEASE_MAX / 4 - 2, LOCKS_PER_LEASE_MAX / 4 + 2);
	/* Other users can take the locks that one user releases. */
	x->w.uid = 1;
	assert_int_equal(give(x, posix_lock(1, 2, WRITE_LOCK, 0, UINT64_MAX)), 0);
	assert_true(fill(x, 2) > 0);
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
	return posix_lock(1 + (uint64_t)w->owner % LEASES, (uint64_t)w->owner, w->exclusive,
			  (uint64_t)w->start, (uint64_t)w->end);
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
		assert_true(locks_waits(x->l, 50, lock_of(&m->waiters[i]).lease,
					m->waiters[i].request));
	assert_int_equal(x->l->has.waiting_count, m->count);
}

static void model_get(struct locked *x, struct model *m, struct model_waiter w)
{
	int rc = get(x, lock_of(&w), w.request);
	if (rc == 0) {
		assert_false(model_blocked(m, &w, m->count));
		model_set(m, &w, w.exclusive ? EXCLUSIVE : SHARED);
	} else {
		assert_true(model_blocked(m, &w, m->count));
		assert_int_equal(rc == WAITS || rc == -EDEADLK, w.request != 0);
	}
	if (rc == WAITS)
		m->waiters[m->count++] = w;
	model_turn(m);
}

static void model_end_lease(struct locked *x, struct model *m, uint64_t id)
{
	assert_int_equal(end_lease(x, id), 0);
	assert_int_equal(RUN(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = id, .lease.ttl_s = 10),
			 0);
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
		assert_true(give(x, lock_of(&w)) >= 0);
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
static void random_locks_are_those_of_a_model_and_the_same_after_a_restart(void **state)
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
		assert_counts(x, 0, 0);
	}
	locks_free(other.l);
	leases_free(other.leases);
	world_end(&other.w);
}

/* --- expired leases --- */

enum fate { ENDED, EXPIRED, LIVE };

static uint64_t renewals(struct locked *x, uint64_t id)
{
	return leases_renewals(x->leases, id, &(uint32_t){0});
}

static enum fate fate(struct locked *x, uint64_t id)
{
	return renewals(x, id) == 0 ? ENDED : leases_expired(x->leases, id) ? EXPIRED : LIVE;
}

static int expire_at(struct locked *x, uint64_t id, uint64_t count)
{
	return RUN(&x->w, .type = COMMAND_LEASE_EXPIRE, .format = MVCC_FORMAT_6, .lease.id = id,
		   .lease.renewals = count);
}

static enum fate expire(struct locked *x, uint64_t id)
{
	assert_int_equal(expire_at(x, id, renewals(x, id)), 0);
	return fate(x, id);
}

static void count_call(void *ctx)
{
	++*(int *)ctx;
}

static void an_expired_lease_keeps_its_locks_also_after_a_restart(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, true), 0), 0);
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, 9), 0), 0);
	assert_int_equal(mvcc_format(x->w.m), MVCC_FORMAT_INODES);
	assert_int_equal(expire(x, 1), EXPIRED);
	restart(x);
	assert_int_equal(mvcc_format(x->w.m), MVCC_FORMAT_6);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 10, 19), 0), 0);
	assert_true(holds(x, whole(1, true)));
	assert_int_equal(fenced_write(x, 1), 0);
	assert_int_equal(give(x, posix_lock(1, 1, WRITE_LOCK, 0, 9)), 1);
	assert_int_equal(cancel(x, whole(1, true), 1), 1);
	assert_int_equal(RUN(&x->w, .type = COMMAND_PUT, .key = text("k"),
			     .write.flags = WRITE_LEASED, .lease.id = 1),
			 -ENOENT);
	assert_int_equal(fate(x, 1), EXPIRED);
}

static void a_lease_without_locks_or_with_keys_or_in_demand_ends_at_once(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, true), 0), 0);
	assert_int_equal(get(x, whole(3, true), 1), WAITS);
	assert_int_equal(get(x, whole(2, true), 1), WAITS);
	assert_int_equal(expire(x, 3), ENDED);
	assert_int_equal(expire(x, 1), ENDED);
	assert_true(holds(x, whole(2, true)));
	assert_int_equal(RUN(&x->w, .type = COMMAND_PUT, .key = text("k"),
			     .write.flags = WRITE_LEASED, .lease.id = 2),
			 0);
	assert_int_equal(expire(x, 2), ENDED);
	assert_false(is_there(&x->w, "k"));
	assert_counts(x, 0, 0);
}

static void expiry_drops_the_waiters_of_its_lease_and_wakes_the_listener(void **state)
{
	struct locked *x = *state;
	int calls = 0;
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, 9), 0), 0);
	assert_int_equal(get(x, posix_lock(1, 2, WRITE_LOCK, 0, 9), 1), WAITS);
	assert_int_equal(get(x, whole(2, false), 0), 0);
	assert_int_equal(get(x, whole(1, true), 2), WAITS);
	assert_int_equal(get(x, whole(3, false), 1), WAITS);
	locks_applied(x->l);
	locks_listen(x->l, count_call, &calls);
	assert_int_equal(expire(x, 1), EXPIRED);
	locks_applied(x->l);
	assert_int_equal(calls, 1);
	assert_true(holds(x, whole(3, false)));
	assert_false(holds(x, whole(1, true)));
	restart(x);
	assert_counts(x, 3, 0);
}

static void a_conflicting_request_ends_each_expired_lease_in_its_way(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, false), 0), 0);
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, 9), 0), 0);
	assert_int_equal(get(x, whole(2, false), 0), 0);
	assert_int_equal(expire(x, 1), EXPIRED);
	assert_int_equal(expire(x, 2), EXPIRED);
	assert_int_equal(get(x, whole(3, true), 0), 0);
	restart(x);
	assert_true(fate(x, 1) == ENDED && fate(x, 2) == ENDED);
	assert_counts(x, 1, 0);
	assert_int_equal(fenced_write(x, 1), -EIO);
}

static void a_refused_request_ends_no_lease_but_a_waiter_does(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(1, false), 0), 0);
	assert_int_equal(get(x, whole(2, false), 0), 0);
	assert_int_equal(expire(x, 1), EXPIRED);
	assert_int_equal(get(x, whole(3, true), 0), -EAGAIN);
	assert_int_equal(give(x, posix_lock(3, 1, WRITE_LOCK, 0, 0)), 0);
	assert_int_equal(fate(x, 1), EXPIRED);
	assert_int_equal(get(x, whole(3, true), 1), WAITS);
	assert_int_equal(fate(x, 1), ENDED);
	assert_int_equal(give(x, whole(2, false)), 0);
	assert_true(holds(x, whole(3, true)));
}

static void a_renewal_or_a_lock_revives_a_lease_and_voids_a_late_revoke(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, posix_lock(1, 1, WRITE_LOCK, 0, 9), 0), 0);
	assert_int_equal(expire(x, 1), EXPIRED);
	uint64_t seen = leases_expired(x->leases, 1);
	assert_int_equal(RUN(&x->w, .type = COMMAND_LEASE_KEEPALIVE, .lease.id = 1), 0);
	restart(x);
	assert_int_equal(
		RUN(&x->w, .type = COMMAND_LEASE_REVOKE, .lease.id = 1, .lease.renewals = seen),
		-ESTALE);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 0, 9), 0), -EAGAIN);
	assert_int_equal(expire(x, 1), EXPIRED);
	assert_int_equal(get(x, posix_lock(1, 2, WRITE_LOCK, 0, 9), 1), WAITS);
	assert_int_equal(fate(x, 1), LIVE);
	assert_int_equal(expire(x, 1), EXPIRED);
	assert_int_equal(RUN(&x->w, .type = COMMAND_LEASE_REVOKE, .lease.id = 1,
			     .lease.renewals = leases_expired(x->leases, 1)),
			 0);
	assert_counts(x, 0, 0);
}

static void an_expired_lease_ends_after_a_day_and_not_by_a_repeated_expiry(void **state)
{
	struct locked *x = *state;
	const int64_t day_ns = 86400 * INT64_C(1000000000);
	struct lease_due due;
	assert_true(end_lease(x, 2) == 0 && end_lease(x, 3) == 0);
	assert_int_equal(get(x, whole(1, true), 0), 0);
	uint64_t before = renewals(x, 1);
	assert_int_equal(expire(x, 1), EXPIRED);
	assert_int_equal(expire_at(x, 1, before), -ESTALE);
	assert_int_equal(leases_tick(x->leases, 0, 1, true, &due, 1), 0);
	assert_false(leases_prolong(x->leases, 1, 5));
	assert_int_equal(leases_tick(x->leases, day_ns - 1, 1, true, &due, 1), 0);
	assert_int_equal(leases_tick(x->leases, day_ns, 1, true, &due, 1), 1);
	assert_int_equal(expire_at(x, due.id, due.renewals), 0);
	assert_int_equal(fate(x, 1), ENDED);
	assert_counts(x, 0, 0);
}

/* Takes a lock on a file that has no other lock. */
static int get_fresh(struct locked *x, uint64_t lease)
{
	struct lock l = whole(lease, true);
	l.ino = 100 + mvcc_applied(x->w.m);
	return get(x, l, 0);
}

static void a_full_share_of_the_locks_ends_as_many_expired_leases_as_it_needs(void **state)
{
	struct locked *x = *state;
	uint64_t last = LEASES;
	x->w.uid = 1000;
	/* The user fills one lease after the other, until a new lease can take no lock. */
	for (bool grew = true; grew;) {
		assert_int_equal(RUN(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = ++last,
				     .lease.ttl_s = 10),
				 0);
		for (grew = false; get_fresh(x, last) == 0;)
			grew = true;
	}
	assert_true(expire(x, 5) == EXPIRED && expire(x, 6) == EXPIRED);
	/* The end of other leases would not lift the limit for one lease. */
	assert_int_equal(get_fresh(x, 4), -ENOLCK);
	assert_int_equal(fate(x, 5), EXPIRED);
	assert_int_equal(get_fresh(x, last), 0);
	assert_true(fate(x, 4) == LIVE && fate(x, 5) == ENDED && fate(x, 6) == EXPIRED);
}

static int grant(struct locked *x, uint64_t id)
{
	return RUN(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = id, .lease.ttl_s = 10);
}

static void a_full_table_of_leases_ends_an_expired_one(void **state)
{
	struct locked *x = *state;
	assert_int_equal(get(x, whole(2, true), 0), 0);
	assert_int_equal(expire(x, 2), EXPIRED);
	for (uint64_t id = LEASES + 1; id <= LEASES_MAX; id++)
		assert_int_equal(grant(x, id), 0);
	assert_int_equal(fate(x, 2), EXPIRED);
	assert_int_equal(grant(x, LEASES_MAX + 1), 0);
	assert_int_equal(fate(x, 2), ENDED);
	assert_counts(x, 0, 0);
	assert_int_equal(grant(x, LEASES_MAX + 2), -ENOSPC);
}

static void held_saves_are_settled_before_a_request_ends_a_lease(void **state)
{
	struct locked *x = *state;
	struct command_range range = {0, text("y")};
	assert_int_equal(get(x, whole(1, true), 0), 0);
	assert_int_equal(fenced_write(x, 1), 0);
	assert_int_equal(expire(x, 1), EXPIRED);
	assert_int_equal(RUN(&x->w, .type = COMMAND_WRITE, .key = text("f"), .ino = 2,
			     .write.flags = WRITE_NAMES_HOLD | WRITE_HOLD | WRITE_FENCED,
			     .hold.id.number = 1, .lease.id = 1, .write.ranges = &range,
			     .write.ranges_count = 1),
			 0);
	assert_int_equal(get(x, posix_lock(2, 1, WRITE_LOCK, 0, 9), 0), 0);
	struct writer bytes = {0};
	uint64_t sequence = ++x->w.sequence;
	command_encode(&bytes, &(struct command){.type = COMMAND_LOCK,
						 .id = {ORIGIN, x->w.epoch, sequence, sequence},
						 .locking.lock = whole(2, true)});
	apply_bytes(&x->w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	assert_true(x->w.out.blocked);
	assert_int_equal(fate(x, 1), EXPIRED);
	assert_int_equal(
		RUN(&x->w, .type = COMMAND_LOCK, .locking.lock = whole(2, true), .settled = true),
		0);
	assert_int_equal(fate(x, 1), ENDED);
}

#define LOCK_TEST(name) cmocka_unit_test_setup_teardown(name, lock_setup, lock_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		LOCK_TEST(one_writer_or_many_readers),
		LOCK_TEST(waiters_are_granted_in_the_order_in_which_they_came),
		LOCK_TEST(nobody_overtakes_a_waiter_that_conflicts),
		LOCK_TEST(who_holds_a_part_does_not_stand_behind_those_who_wait_for_it),
		LOCK_TEST(ranges_are_split_joined_and_replaced),
		LOCK_TEST(a_downgrade_lets_readers_in),
		LOCK_TEST(two_flocks_can_be_upgraded_one_after_the_other),
		LOCK_TEST(a_circle_of_waiting_is_a_deadlock),
		LOCK_TEST(what_an_open_file_description_waits_for_is_no_deadlock),
		LOCK_TEST(who_is_interrupted_waits_no_more_or_has_it_already),
		LOCK_TEST(a_lease_takes_all_its_locks_with_it_and_the_next_get_theirs),
		LOCK_TEST(the_last_close_takes_what_was_set_through_its_handle),
		LOCK_TEST(what_was_written_under_a_lease_that_is_over_never_lands),
		LOCK_TEST(a_name_does_not_change_under_a_lease_that_is_over),
		LOCK_TEST(locks_are_bounded),
		LOCK_TEST(each_user_has_a_share_of_the_locks),
		LOCK_TEST(random_locks_are_those_of_a_model_and_the_same_after_a_restart),
		LOCK_TEST(an_expired_lease_keeps_its_locks_also_after_a_restart),
		LOCK_TEST(a_lease_without_locks_or_with_keys_or_in_demand_ends_at_once),
		LOCK_TEST(expiry_drops_the_waiters_of_its_lease_and_wakes_the_listener),
		LOCK_TEST(a_conflicting_request_ends_each_expired_lease_in_its_way),
		LOCK_TEST(a_refused_request_ends_no_lease_but_a_waiter_does),
		LOCK_TEST(a_renewal_or_a_lock_revives_a_lease_and_voids_a_late_revoke),
		LOCK_TEST(an_expired_lease_ends_after_a_day_and_not_by_a_repeated_expiry),
		LOCK_TEST(a_full_share_of_the_locks_ends_as_many_expired_leases_as_it_needs),
		LOCK_TEST(a_full_table_of_leases_ends_an_expired_one),
		LOCK_TEST(held_saves_are_settled_before_a_request_ends_a_lease),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
