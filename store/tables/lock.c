/* lock.c: acquires, queues and releases file locks. Each lock belongs to the lease of its mount. A
 * table entry with a nonzero `request` is a waiter. `ended` lists the leases that the current
 * command revokes, whose entries are ignored. l->has is the table. An `owner` is a process or open
 * file, and a `handle` the FUSE file handle. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"
#include "store/tables/lock_internal.h"

#include "store/tables/user_share.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct locks *locks_new(void)
{
	struct locks *l = xcalloc(1, sizeof(*l));
	pthread_mutex_init(&l->lock, NULL);
	pthread_mutex_init(&l->listener_lock, NULL);
	return l;
}

void locks_free(struct locks *l)
{
	if (!l)
		return;
	table_clear(&l->has);
	free(l->changed);
	pthread_mutex_destroy(&l->lock);
	pthread_mutex_destroy(&l->listener_lock);
	free(l);
}

static bool lease_set_has(const struct lease_set *s, uint64_t lease)
{
	for (uint32_t i = 0; i < s->count; i++)
		if (s->ids[i] == lease)
			return true;
	return false;
}

void lease_set_add(struct lease_set *s, uint64_t lease)
{
	if (lease_set_has(s, lease))
		return;
	s->ids = xrealloc(s->ids, (s->count + 1) * sizeof(*s->ids));
	s->ids[s->count++] = lease;
}

/* Returns true if two more entries (a lock, and the split that it may cause) fit into the user's
 * share of both the whole table and the entries allowed per mount. */
static bool has_room(const struct lock_table *t, const struct lock *want,
		     const struct lease_set *ended)
{
	uint32_t used = 0, own = 0, own_in_mount = 0;
	for (uint32_t i = 0; i < t->counts_count; i++) {
		const struct lock_count *c = &t->counts[i];
		if (lease_set_has(ended, c->lease))
			continue;
		used += c->count;
		own += c->uid == want->uid ? c->count : 0;
		own_in_mount += c->uid == want->uid && c->lease == want->lease ? c->count : 0;
	}
	return user_share_allows(want->uid, own, used, LOCKS_MAX, 2) &&
	       user_share_allows(want->uid, own_in_mount, table_count_of(t, want->lease),
				 LOCKS_PER_LEASE_MAX, 2);
}

static bool is_blocked(const struct locked_file *f, const struct lock *want,
		       const struct lease_set *ended)
{
	const struct entry *e;
	uint32_t at = 0;
	while (f && (e = rules_blocker(f, want, f->waiting.count, &at)))
		if (!lease_set_has(ended, e->lock.lease))
			return true;
	return false;
}

/* Returns LOCK_AVAILABLE, LOCK_MUST_WAIT if the caller `waits`, or the error for fcntl(2). */
int locks_check(struct locks *l, const struct lock *want, bool waits, const struct lease_set *ended)
{
	const struct lock_table *t = &l->has;
	if (!has_room(t, want, ended))
		return -ENOLCK;
	if (!is_blocked(table_file(t, want->ino), want, ended))
		return LOCK_AVAILABLE;
	if (!waits)
		return -EAGAIN;
	return want->kind == LOCK_KIND_POSIX && rules_deadlock(t, want) ? -EDEADLK : LOCK_MUST_WAIT;
}

void locks_conflicting_leases(struct locks *l, const struct lock *want, struct lease_set *out)
{
	const struct locked_file *f = table_file(&l->has, want->ino);
	for (uint32_t i = 0; f && i < f->held.count; i++)
		if (lock_conflicts(&f->held.items[i]->lock, want))
			lease_set_add(out, f->held.items[i]->lock.lease);
}

uint64_t locks_next_lease(struct locks *l, uint64_t after)
{
	uint64_t next = 0;
	for (uint32_t i = 0; i < l->has.counts_count; i++) {
		uint64_t lease = l->has.counts[i].lease;
		if (lease > after && (next == 0 || lease < next))
			next = lease;
	}
	return next;
}

static bool blocks_other_lease(const struct locked_file *f, const struct lock *held)
{
	for (uint32_t i = 0; i < f->waiting.count; i++) {
		const struct lock *wanted = &f->waiting.items[i]->lock;
		if (wanted->lease != held->lease && lock_conflicts(held, wanted))
			return true;
	}
	return false;
}

bool locks_uncontended(struct locks *l, uint64_t lease)
{
	bool holds = false;
	for (uint32_t slot = 0; slot < l->has.slots_count; slot++) {
		const struct entry *e = l->has.slots[slot];
		if (!e || e->request != 0 || e->lock.lease != lease)
			continue;
		if (blocks_other_lease(table_file(&l->has, e->lock.ino), &e->lock))
			return false;
		holds = true;
	}
	return holds;
}

int locks_check_release(struct locks *l, const struct lock *what)
{
	const struct locked_file *f = table_file(&l->has, what->ino);
	if (table_count_of(&l->has, what->lease) < LOCKS_PER_LEASE_MAX)
		return 0;
	for (uint32_t i = 0; f && i < f->held.count; i++) {
		const struct lock *has = &f->held.items[i]->lock;
		if (lock_same_owner(has, what) && has->start < what->start && has->end > what->end)
			return -ENOLCK;
	}
	return 0;
}

/* Removes a byte range from its owner's locks. The parts before and after the range stay locked. */
static void unlock_range(struct locks *l, const struct lock *range)
{
	struct locked_file *f = table_file(&l->has, range->ino);
	struct lock *left = NULL;
	uint32_t count = 0;
	for (uint32_t i = f ? f->held.count : 0; i-- > 0;) {
		struct entry *e = f->held.items[i];
		if (!lock_same_owner(&e->lock, range) || !lock_overlaps(&e->lock, range))
			continue;
		left = xrealloc(left, (count + 2) * sizeof(*left));
		left[count] = left[count + 1] = e->lock;
		left[count].end = range->start - 1;
		left[count + 1].start = range->end + 1;
		bool before = e->lock.start < range->start;
		bool after = e->lock.end > range->end;
		if (after && !before)
			left[count] = left[count + 1];
		count += (uint32_t)before + (uint32_t)after;
		bool last = f->held.count + f->waiting.count == 1;
		table_drop(l, e);
		if (last) /* Dropping the file's last entry has freed `f`. */
			break;
	}
	for (uint32_t i = 0; i < count; i++)
		table_add(l, &left[i], 0, 0);
	free(left);
}

static bool locks_mergeable(const struct lock *a, const struct lock *b)
{
	bool touch = lock_overlaps(a, b) || (a->end != UINT64_MAX && a->end + 1 == b->start) ||
		     (b->end != UINT64_MAX && b->end + 1 == a->start);
	return lock_same_owner(a, b) && a->exclusive == b->exclusive && a->handle == b->handle &&
	       touch;
}

static bool conflicts_with_held(const struct lock_table *t, const struct lock *lock)
{
	const struct locked_file *f = table_file(t, lock->ino);
	for (uint32_t i = 0; f && i < f->held.count; i++)
		if (lock_conflicts(&f->held.items[i]->lock, lock))
			return true;
	return false;
}

/* Adds a file lock. As in POSIX, it replaces its owner's locks in that range. It merges with the
 * owner's adjacent locks that have the same type and file handle. Dropping a lock can free the
 * file's struct, so the loop looks the file up again. */
static void insert_and_merge(struct locks *l, struct lock lock)
{
	struct locked_file *f;
	bool joined = true;
	/* No two owners hold conflicting locks. */
	ASSERT(!conflicts_with_held(&l->has, &lock));
	unlock_range(l, &lock);
	while (joined && (f = table_file(&l->has, lock.ino))) {
		joined = false;
		for (uint32_t i = 0; !joined && i < f->held.count; i++) {
			struct entry *e = f->held.items[i];
			if (!locks_mergeable(&e->lock, &lock))
				continue;
			lock.start = e->lock.start < lock.start ? e->lock.start : lock.start;
			lock.end = e->lock.end > lock.end ? e->lock.end : lock.end;
			table_drop(l, e);
			joined = true;
		}
	}
	table_add(l, &lock, 0, 0);
}

/* Grants a file's unblocked waiters in order. The scan restarts after each grant, because a
 * downgrade to shared can unblock an earlier waiter. */
static void grant_waiters(struct locks *l, uint64_t ino)
{
	bool granted = true;
	while (granted) {
		struct locked_file *f = table_file(&l->has, ino);
		granted = false;
		for (uint32_t i = 0; !granted && f && i < f->waiting.count; i++) {
			struct entry *e = f->waiting.items[i];
			uint32_t at = 0;
			if (rules_blocker(f, &e->lock, i, &at))
				continue;
			struct lock lock = e->lock;
			table_drop(l, e);
			insert_and_merge(l, lock);
			granted = l->needs_wakeup = true;
		}
	}
}

static void unlock_and_persist(struct locks *l, struct mvcc *m)
{
	pthread_mutex_unlock(&l->lock);
	lock_table_persist(l, m);
}

/* The new lock may downgrade an exclusive lock of its owner, so waiters are checked afterwards. */
void locks_take(struct locks *l, struct mvcc *m, const struct lock *want)
{
	pthread_mutex_lock(&l->lock);
	insert_and_merge(l, *want);
	grant_waiters(l, want->ino);
	unlock_and_persist(l, m);
}

void locks_wait(struct locks *l, struct mvcc *m, const struct lock *want, uint64_t request)
{
	ASSERT(request != 0);
	pthread_mutex_lock(&l->lock);
	if (want->kind == LOCK_KIND_FLOCK) /* flock(2) drops the old lock before it waits. */
		unlock_range(l, want);
	const struct locked_file *f = table_file(&l->has, want->ino);
	uint32_t waiting = f ? f->waiting.count : 0;
	table_add(l, want, request, waiting ? f->waiting.items[waiting - 1]->order + 1 : 1);
	grant_waiters(l, want->ino);
	unlock_and_persist(l, m);
}

enum drop_mode { COUNT_ONLY, DROP_ALL };

/* Returns the number of an open file handle's locks, after dropping them with DROP_ALL. */
static uint64_t drop_handle(struct locks *l, const struct lock *what, enum drop_mode mode)
{
	const struct locked_file *f;
	uint64_t left = 0;
	for (uint32_t i = 0; (f = table_file(&l->has, what->ino)) && i < f->held.count;) {
		struct entry *e = f->held.items[i];
		bool of_handle = e->lock.lease == what->lease && e->lock.handle == what->handle;
		if (mode == DROP_ALL && of_handle) {
			table_drop(l, e);
			continue;
		}
		left += of_handle;
		i++;
	}
	return left;
}

/* Unlocks a range, or all locks of a file handle. Returns how many locks that handle has left. */
uint64_t locks_release(struct locks *l, struct mvcc *m, const struct lock *what, bool by_handle)
{
	pthread_mutex_lock(&l->lock);
	if (!by_handle)
		unlock_range(l, what);
	uint64_t left = drop_handle(l, what, by_handle ? DROP_ALL : COUNT_ONLY);
	grant_waiters(l, what->ino);
	unlock_and_persist(l, m);
	return left;
}

static struct entry *waiter(const struct locks *l, uint64_t ino, uint64_t lease, uint64_t request)
{
	const struct locked_file *f = table_file(&l->has, ino);
	for (uint32_t i = 0; f && i < f->waiting.count; i++)
		if (f->waiting.items[i]->request == request &&
		    f->waiting.items[i]->lock.lease == lease)
			return f->waiting.items[i];
	return NULL;
}

/* Removes a waiter. Returns true if it came too late, because the lock has been granted. */
bool locks_cancel(struct locks *l, struct mvcc *m, const struct lock *want, uint64_t request)
{
	pthread_mutex_lock(&l->lock);
	struct entry *e = waiter(l, want->ino, want->lease, request);
	if (e) {
		table_drop(l, e);
		grant_waiters(l, want->ino);
	}
	bool holds = !e && rules_covered(table_file(&l->has, want->ino), want);
	unlock_and_persist(l, m);
	return holds;
}

enum drop { DROP_WAITERS, DROP_WAITERS_AND_LOCKS };

/* Removes the waiters of a lease, and if asked also its locks. Other waiters are granted only
 * afterwards, so no lock is granted to this lease. */
static void drop_entries(struct locks *l, struct mvcc *m, uint64_t lease, enum drop what)
{
	pthread_mutex_lock(&l->lock);
	uint64_t *touched = NULL;
	uint32_t count = 0;
	if (table_count_of(&l->has, lease) > 0)
		touched = xmalloc(table_count_of(&l->has, lease) * sizeof(*touched));
	for (uint32_t slot = l->has.slots_count;
	     slot-- > 0 && table_count_of(&l->has, lease) > 0;) {
		if (slot >= l->has.slots_count || !l->has.slots[slot] ||
		    l->has.slots[slot]->lock.lease != lease ||
		    (what == DROP_WAITERS && l->has.slots[slot]->request == 0))
			continue;
		touched[count++] = l->has.slots[slot]->lock.ino;
		table_drop(l, l->has.slots[slot]);
	}
	for (uint32_t i = 0; i < count; i++)
		grant_waiters(l, touched[i]);
	ASSERT(what == DROP_WAITERS || table_count_of(&l->has, lease) == 0);
	l->needs_wakeup |= count > 0;
	free(touched);
	unlock_and_persist(l, m);
}

void locks_end_lease(struct locks *l, struct mvcc *m, uint64_t lease)
{
	drop_entries(l, m, lease, DROP_WAITERS_AND_LOCKS);
}

void locks_drop_waiters(struct locks *l, struct mvcc *m, uint64_t lease)
{
	drop_entries(l, m, lease, DROP_WAITERS);
}

bool locks_conflict(struct locks *l, const struct lock *want, struct lock *out)
{
	bool found = false;
	pthread_mutex_lock(&l->lock);
	const struct locked_file *f = table_file(&l->has, want->ino);
	for (uint32_t i = 0; f && i < f->held.count; i++) {
		const struct lock *has = &f->held.items[i]->lock;
		if (!lock_conflicts(has, want) || (found && out->start <= has->start))
			continue;
		*out = *has;
		found = true;
	}
	pthread_mutex_unlock(&l->lock);
	return found;
}

bool locks_has_write_range(struct locks *l, uint64_t ino)
{
	bool has = false;

	pthread_mutex_lock(&l->lock);
	const struct locked_file *f = table_file(&l->has, ino);
	for (uint32_t i = 0; f && i < f->held.count && !has; i++) {
		const struct lock *held = &f->held.items[i]->lock;
		has = held->exclusive && (held->start > 0 || held->end < INT64_MAX);
	}
	pthread_mutex_unlock(&l->lock);
	return has;
}

bool locks_waits(struct locks *l, uint64_t ino, uint64_t lease, uint64_t request)
{
	pthread_mutex_lock(&l->lock);
	bool waits = waiter(l, ino, lease, request) != NULL;
	pthread_mutex_unlock(&l->lock);
	return waits;
}

bool locks_holds(struct locks *l, const struct lock *want)
{
	pthread_mutex_lock(&l->lock);
	bool holds = rules_covered(table_file(&l->has, want->ino), want);
	pthread_mutex_unlock(&l->lock);
	return holds;
}

bool locks_owner_has(struct locks *l, const struct lock *of)
{
	struct lock whole = *of;
	whole.start = 0;
	whole.end = UINT64_MAX;
	return locks_owner_overlaps(l, &whole);
}

bool locks_owner_overlaps(struct locks *l, const struct lock *of)
{
	bool has = false;
	pthread_mutex_lock(&l->lock);
	const struct locked_file *f = table_file(&l->has, of->ino);
	for (uint32_t i = 0; f && i < f->held.count && !has; i++)
		has = lock_same_owner(&f->held.items[i]->lock, of) &&
		      lock_overlaps(&f->held.items[i]->lock, of);
	pthread_mutex_unlock(&l->lock);
	return has;
}

uint64_t locks_of_handle(struct locks *l, const struct lock *of)
{
	pthread_mutex_lock(&l->lock);
	uint64_t count = drop_handle(l, of, COUNT_ONLY);
	pthread_mutex_unlock(&l->lock);
	return count;
}

void locks_each(struct locks *l, uint64_t lease,
		void (*fn)(void *ctx, const struct lock *lock, uint64_t request), void *ctx)
{
	pthread_mutex_lock(&l->lock);
	for (uint32_t slot = 0; slot < l->has.slots_count; slot++) {
		const struct entry *e = l->has.slots[slot];
		if (e && e->lock.lease == lease)
			fn(ctx, &e->lock, e->request);
	}
	pthread_mutex_unlock(&l->lock);
}

size_t locks_list(struct locks *l, struct listed_lock **out)
{
	size_t count = 0;

	pthread_mutex_lock(&l->lock);
	struct listed_lock *all = xcalloc(l->has.slots_count + 1, sizeof(*all));
	for (uint32_t file = 0; file < l->has.files_count; file++) {
		const struct locked_file *f = l->has.files[file];
		for (uint32_t i = 0; i < f->held.count; i++)
			all[count++] = (struct listed_lock){.lock = f->held.items[i]->lock};
		for (uint32_t i = 0; i < f->waiting.count; i++)
			all[count++] = (struct listed_lock){.lock = f->waiting.items[i]->lock,
							    .waits = true};
	}
	pthread_mutex_unlock(&l->lock);
	*out = all;
	return count;
}

/* The low 24 bits are a hash of the member's name, so a lock shows which member holds it. */
uint64_t locks_lease_id(uint64_t random, const char *member)
{
	const uint64_t mask = 0xffffff;

	return (random & ~mask) | (crc32c(0, member, strlen(member)) & mask);
}

void locks_listen(struct locks *l, void (*wake)(void *ctx), void *ctx)
{
	pthread_mutex_lock(&l->listener_lock);
	l->wake = wake;
	l->wake_ctx = ctx;
	pthread_mutex_unlock(&l->listener_lock);
}

void locks_applied(struct locks *l)
{
	pthread_mutex_lock(&l->lock);
	bool needs_wakeup = l->needs_wakeup;
	l->needs_wakeup = false;
	pthread_mutex_unlock(&l->lock);
	if (!needs_wakeup)
		return;
	pthread_mutex_lock(&l->listener_lock);
	if (l->wake)
		l->wake(l->wake_ctx);
	pthread_mutex_unlock(&l->listener_lock);
}
