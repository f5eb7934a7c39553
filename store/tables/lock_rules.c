/* lock_rules.c: pure functions that find lock conflicts and deadlocks. */
#include "base/assertion.h"
#include "store/tables/lock_internal.h"

bool lock_same_owner(const struct lock *a, const struct lock *b)
{
	return a->kind == b->kind && a->lease == b->lease && a->owner == b->owner;
}

bool lock_overlaps(const struct lock *a, const struct lock *b)
{
	return a->start <= b->end && b->start <= a->end;
}

bool lock_conflicts(const struct lock *a, const struct lock *b)
{
	return a->kind == b->kind && (a->exclusive || b->exclusive) && lock_overlaps(a, b) &&
	       !lock_same_owner(a, b);
}

/* Returns true if the request must queue behind earlier waiters. An owner that holds an
 * overlapping lock skips the queue, because the waiters may be waiting for it. An upgrade of a
 * shared flock does queue. */
static bool must_queue(const struct locked_file *f, const struct lock *want)
{
	for (uint32_t i = 0; i < f->held.count; i++)
		if (lock_same_owner(&f->held.items[i]->lock, want) &&
		    lock_overlaps(&f->held.items[i]->lock, want))
			return want->kind == LOCK_KIND_FLOCK && !f->held.items[i]->lock.exclusive;
	return true;
}

/* Returns the next held lock, or waiter among the first `upto`, that blocks `want`, or NULL. *at is
 * the iterator, and starts at 0. */
const struct entry *rules_blocker(const struct locked_file *f, const struct lock *want,
				  uint32_t upto, uint32_t *at)
{
	ASSERT(upto <= f->waiting.count);
	for (; *at < f->held.count; ++*at)
		if (lock_conflicts(&f->held.items[*at]->lock, want))
			return f->held.items[(*at)++];
	if (!must_queue(f, want))
		return NULL;
	for (uint32_t i; (i = *at - f->held.count) < upto; ++*at)
		if (lock_conflicts(&f->waiting.items[i]->lock, want)) {
			++*at;
			return f->waiting.items[i];
		}
	return NULL;
}

/* Returns true if the process of the lock `of` appears in the list under another lock owner id. */
static bool list_has_other_owner(const struct list *l, const struct lock *of)
{
	for (uint32_t i = 0; i < l->count; i++) {
		const struct lock *other = &l->items[i]->lock;
		if (other->kind == of->kind && other->lease == of->lease && other->pid == of->pid &&
		    other->owner != of->owner)
			return true;
	}
	return false;
}

/* Returns true if the lock may belong to an open file description (F_OFD_SETLKW) rather than to a
 * process. FUSE does not say which, so this is assumed if the same pid appears with several lock
 * owners. Any thread can release such a lock, so waiting for it is no deadlock. */
static bool may_be_description(const struct lock_table *t, const struct lock *of)
{
	for (uint32_t i = 0; i < t->files_count; i++)
		if (list_has_other_owner(&t->files[i]->held, of) ||
		    list_has_other_owner(&t->files[i]->waiting, of))
			return true;
	return false;
}

struct search {
	const struct lock_table *t;
	const struct lock *want;
	/* The lock owners that the deadlock search has reached so far. */
	const struct lock *owners[LOCKS_DEADLOCK_OWNERS_MAX];
	uint32_t count;
};

/* Adds the owners that block `want` to the search. Returns true if one of them is the original
 * requester, which is a deadlock. */
static bool visit_blockers(struct search *s, const struct locked_file *f, const struct lock *want,
			   uint32_t upto)
{
	const struct entry *e;
	uint32_t at = 0;
	while ((e = rules_blocker(f, want, upto, &at))) {
		bool met = false;
		if (lock_same_owner(&e->lock, s->want))
			return true;
		for (uint32_t i = 0; i < s->count && !met; i++)
			met = lock_same_owner(s->owners[i], &e->lock);
		if (!met && s->count < LOCKS_DEADLOCK_OWNERS_MAX)
			s->owners[s->count++] = &e->lock;
	}
	return false;
}

/* Extends the deadlock search to whatever `owner` waits for. Returns true on a deadlock. */
static bool follow_waiters_of(struct search *s, const struct lock *owner)
{
	for (uint32_t i = 0; i < s->t->files_count; i++) {
		const struct locked_file *f = s->t->files[i];
		for (uint32_t k = 0; k < f->waiting.count; k++)
			if (lock_same_owner(&f->waiting.items[k]->lock, owner) &&
			    visit_blockers(s, f, &f->waiting.items[k]->lock, k))
				return true;
	}
	return false;
}

bool rules_deadlock(const struct lock_table *t, const struct lock *want)
{
	struct search s = {.t = t, .want = want};
	const struct locked_file *f = table_file(t, want->ino);
	if (!f || t->waiting_count == 0 || may_be_description(t, want))
		return false;
	bool found = visit_blockers(&s, f, want, f->waiting.count);
	for (uint32_t i = 0; i < s.count && !found; i++)
		found = !may_be_description(t, s.owners[i]) && follow_waiters_of(&s, s.owners[i]);
	return found;
}

/* Returns true if the owner of `want` already holds that type of lock on the whole range. An
 * owner's locks never overlap, so adding up their lengths suffices. `missing` starts one short,
 * because 2^64 would overflow. The first lock makes up for that by also counting one byte less. */
bool rules_covered(const struct locked_file *f, const struct lock *want)
{
	uint64_t missing = want->end - want->start;
	bool one = false; /* True once a lock has been counted. */
	for (uint32_t i = 0; f && i < f->held.count; i++) {
		const struct lock *has = &f->held.items[i]->lock;
		if (!lock_same_owner(has, want) || !lock_overlaps(has, want) ||
		    has->exclusive != want->exclusive)
			continue;
		uint64_t from = has->start > want->start ? has->start : want->start;
		uint64_t to = has->end < want->end ? has->end : want->end;
		if (!one && to - from == missing)
			return true;
		missing -= to - from + one;
		one = true;
		if (missing == 0)
			return true;
	}
	return false;
}
