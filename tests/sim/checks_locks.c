/* Checks each command of the workload of locks.h on each machine, by comparing the tables of leases
 * and locks before and after apply. The rules here use none of the product's functions. */
#include "store/tables/lock_internal.h"
#include "tests/sim/checks_view.h"
#include "tests/sim/locks.h"

#include <errno.h>

#define ROWS_MAX 512u

/* A copy of one machine's tables. */
struct tables {
	uint8_t fates[LOCKERS_MAX];
	struct row {
		struct lock lock;
		bool waits;
	} rows[ROWS_MAX];
	uint32_t count;
	uint64_t hash;
};

/* One command, and its effect on one machine. */
struct change {
	struct command command;
	uint64_t lease; /* The lease that the command names. */
	bool ran;       /* False if apply has skipped the command. */
	int error;
	struct tables before, after;
};

/* The tables of each daemon. It can apply entries before machine.store is set. */
static struct {
	struct leases *leases;
	struct locks *locks;
	struct change change;
} daemons[MACHINES_MAX];

int __real_apply_share_leases(struct apply *a, struct leases *l);
int __real_apply_share_locks(struct apply *a, struct locks *l);
void __real_apply_entry(struct apply *a, uint64_t index, uint64_t term, struct span command,
			struct apply_outcome *out);
int __wrap_apply_share_leases(struct apply *a, struct leases *l);
int __wrap_apply_share_locks(struct apply *a, struct locks *l);
void __wrap_apply_entry(struct apply *a, uint64_t index, uint64_t term, struct span command,
			struct apply_outcome *out);

int __wrap_apply_share_leases(struct apply *a, struct leases *l)
{
	daemons[machine_now()->number - 1].leases = l;
	return __real_apply_share_leases(a, l);
}

int __wrap_apply_share_locks(struct apply *a, struct locks *l)
{
	daemons[machine_now()->number - 1].locks = l;
	return __real_apply_share_locks(a, l);
}

static void copy_tables(struct leases *leases, const struct locks *locks, struct tables *t)
{
	t->hash = t->count = 0;
	for (uint32_t i = 0; i < LOCKERS_MAX; i++) {
		uint64_t id = LOCKERS_FIRST_ID + i;
		uint64_t renewals =
			i < lockers.count ? leases_renewals(leases, id, &(uint32_t){0}) : 0;
		t->fates[i] = !renewals                    ? FATE_ABSENT
			      : leases_expired(leases, id) ? FATE_EXPIRED
							   : FATE_LIVE;
		if (renewals)
			t->hash = checks_hash_number(t->hash + id, 4 * renewals + t->fates[i]);
	}
	for (uint32_t slot = 0; slot < locks->has.slots_count; slot++) {
		const struct entry *e = locks->has.slots[slot];
		if (!e)
			continue;
		if (t->count == ROWS_MAX) {
			violated("the table of locks is too large for the checker");
			return;
		}
		t->rows[t->count++] = (struct row){e->lock, e->request != 0};
		const uint64_t fields[] = {e->lock.lease,     e->lock.ino, e->lock.owner,
					   e->lock.start,     e->lock.end, e->lock.kind,
					   e->lock.exclusive, e->request};
		t->hash = checks_hash(t->hash, fields, sizeof(fields));
	}
}

static enum fate fate_in(const struct tables *t, uint64_t lease)
{
	return t->fates[lease - LOCKERS_FIRST_ID];
}

static bool exclude(const struct lock *a, const struct lock *b)
{
	return a->ino == b->ino && a->kind == b->kind && (a->exclusive || b->exclusive) &&
	       a->start <= b->end && b->start <= a->end &&
	       (a->lease != b->lease || a->owner != b->owner);
}

/* Counts the locks of a lease. If `want` is not NULL, only those count that exclude it. */
static uint32_t count_held(const struct tables *t, uint64_t lease, const struct lock *want)
{
	uint32_t count = 0;
	for (const struct row *r = t->rows; r < t->rows + t->count; r++)
		count += !r->waits && r->lock.lease == lease && (!want || exclude(&r->lock, want));
	return count;
}

static bool is_awaited(const struct tables *t, uint64_t lease)
{
	for (const struct row *r = t->rows; r < t->rows + t->count; r++)
		if (r->waits && r->lock.lease != lease && count_held(t, lease, &r->lock) > 0)
			return true;
	return false;
}

/* Returns the invariant that the tables break, or NULL. */
static const char *tables_fault(const struct tables *t)
{
	for (const struct row *r = t->rows; r < t->rows + t->count; r++) {
		enum fate fate = fate_in(t, r->lock.lease);
		if (fate == FATE_ABSENT)
			return "a lock outlives its lease";
		if (fate == FATE_EXPIRED && r->waits)
			return "an expired lease has a waiter";
		for (const struct row *o = t->rows; !r->waits && o < t->rows + t->count; o++) {
			if (!exclude(&r->lock, &o->lock))
				continue;
			if (!o->waits)
				return "two owners hold conflicting locks";
			if (fate == FATE_EXPIRED)
				return "an expired lease blocks a waiter";
		}
	}
	return NULL;
}

static bool did(const struct change *x, uint8_t type, uint64_t lease)
{
	return x->ran && x->error == 0 && x->command.type == type && x->lease == lease;
}

/* No run lasts a day or fills a table, so those causes never excuse the end of a lease. */
static bool may_end(const struct change *x, uint64_t lease)
{
	const struct command *c = &x->command;
	if (fate_in(&x->before, lease) == FATE_EXPIRED)
		return did(x, COMMAND_LEASE_REVOKE, lease) ||
		       (did(x, COMMAND_LOCK, x->lease) && x->lease != lease &&
			count_held(&x->before, lease, &c->locking.lock) > 0);
	/* A leader revokes a live lease until it is upgraded. Clients mean only expired ones. */
	if (did(x, COMMAND_LEASE_REVOKE, lease))
		return c->author.uid == AUTHOR_NOBODY;
	return did(x, COMMAND_LEASE_EXPIRE, lease) &&
	       (count_held(&x->before, lease, NULL) == 0 || is_awaited(&x->before, lease));
}

/* Returns the rule that the command breaks for one lease, or NULL. */
static const char *lease_fault(const struct change *x, uint64_t lease)
{
	enum fate from = fate_in(&x->before, lease), to = fate_in(&x->after, lease);
	bool revives = did(x, COMMAND_LEASE_KEEPALIVE, lease) || did(x, COMMAND_LOCK, lease);
	if (revives)
		return from != FATE_ABSENT && to == FATE_LIVE ? NULL : "a lease is not revived";
	if (to == FATE_ABSENT)
		return from == FATE_ABSENT || may_end(x, lease) ? NULL
								: "a lease ends without cause";
	if (to == FATE_LIVE)
		return from == FATE_LIVE || did(x, COMMAND_LEASE_GRANT, lease)
			       ? NULL
			       : "a lease becomes live without cause";
	if (from != FATE_EXPIRED && !did(x, COMMAND_LEASE_EXPIRE, lease))
		return "a lease expires without cause";
	bool keeps = count_held(&x->before, lease, NULL) == count_held(&x->after, lease, NULL);
	return keeps || did(x, COMMAND_UNLOCK, lease) ? NULL : "an expired lease's locks change";
}

/* Returns the rule that the command's result breaks, or NULL. */
static const char *result_fault(const struct change *x)
{
	const struct tables *t = &x->before;
	uint8_t type = x->command.type;
	bool fenced =
		type == COMMAND_WRITE || (type >= COMMAND_LOCK && type <= COMMAND_LOCK_CANCEL);
	if (!x->ran || !fenced)
		return NULL;
	if ((x->error == -EIO) != (fate_in(t, x->lease) == FATE_ABSENT))
		return "the fence does not follow the lease";
	if (x->error != -EAGAIN || type != COMMAND_LOCK)
		return NULL;
	for (const struct row *r = t->rows; r < t->rows + t->count; r++)
		if (exclude(&r->lock, &x->command.locking.lock) &&
		    (r->lock.lease == x->lease || fate_in(t, r->lock.lease) == FATE_LIVE))
			return NULL;
	return "a lock is refused, although no live lease is in its way";
}

static const char *change_fault(const struct change *x, uint64_t index)
{
	uint64_t *agreed = &checks.committed[index].locks_hash;
	const char *fault = tables_fault(&x->after);
	for (uint32_t i = 0; !fault && i < lockers.count; i++)
		fault = lease_fault(x, LOCKERS_FIRST_ID + i);
	if (*agreed != 0 && *agreed != (x->after.hash | 1))
		return "the leases or locks differ from those of another machine";
	*agreed = x->after.hash | 1;
	return fault ? fault : result_fault(x);
}

/* Records the fates after an entry that no machine has applied before. */
static void note_fates(const struct change *x, uint32_t machine)
{
	for (uint32_t i = 0; i < lockers.count; i++) {
		struct locker *l = &lockers.all[i];
		enum fate from = l->fate, to = x->after.fates[i];
		l->fate = to;
		if (from == FATE_LIVE && to != FATE_LIVE) {
			l->lapsed = moment_now();
			locker_check_lifetime(l);
		}
		if (from == FATE_LIVE && to == FATE_EXPIRED)
			happened(HAPPENED_locks_kept, machine, locker_id(l), 0);
		else if (from == FATE_EXPIRED && to != FATE_EXPIRED)
			happened(to == FATE_LIVE ? HAPPENED_lease_revived : HAPPENED_locks_yielded,
				 machine, locker_id(l), x->command.type);
	}
	if (x->ran && x->command.type == COMMAND_WRITE && x->error == -EIO)
		happened(HAPPENED_write_fenced, machine, x->lease, 0);
}

/* Decodes a command into `x`. Returns false unless it names a lease of the workload. */
static bool is_of_workload(struct span bytes, struct change *x)
{
	if (lockers.count == 0 || bytes.size == 0 || command_decode(bytes, &x->command) < 0)
		return false;
	command_done(&x->command);
	x->lease = x->command.lease.id ? x->command.lease.id : x->command.locking.lock.lease;
	return x->lease - LOCKERS_FIRST_ID < lockers.count;
}

void __wrap_apply_entry(struct apply *a, uint64_t index, uint64_t term, struct span command,
			struct apply_outcome *out)
{
	uint32_t number = machine_now()->number;
	struct leases *leases = daemons[number - 1].leases;
	const struct locks *locks = daemons[number - 1].locks;
	struct change *x = &daemons[number - 1].change;
	bool checked = is_of_workload(command, x);
	if (checked)
		copy_tables(leases, locks, &x->before);
	__real_apply_entry(a, index, term, command, out);
	if (!checked || out->stopped || world_is_violated())
		return;
	copy_tables(leases, locks, &x->after);
	x->ran = out->fresh;
	x->error = out->result.error;
	const char *fault = change_fault(x, index);
	if (fault)
		violated("%s: entry %llu of type %u for lease %llx, on machine %u", fault,
			 (unsigned long long)index, x->command.type, (unsigned long long)x->lease,
			 number);
	if (index > lockers.index) {
		lockers.index = index;
		note_fates(x, number);
	}
}
