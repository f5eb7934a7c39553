/* Implements the workload of locks.h. Each machine acts like a mount with one lock lease.
 *
 * The machine often stays silent for about its TTL or longer. So its renewals and locks race with
 * the expiry, and with the requests of other machines. */
#include "tests/sim/locks.h"

#include "tests/sim/clients.h"

#include <errno.h>
#include <string.h>

#define FILES 5u

struct lockers lockers;

void lockers_begin(void)
{
	memset(&lockers, 0, sizeof(lockers));
}

void locker_check_lifetime(const struct locker *l)
{
	if (l->fate != FATE_LIVE && !moments_span(&l->renewed, &l->lapsed, l->ttl_s * SECOND))
		violated("lock lease %llx is not live for %u s after an acknowledged renewal began",
			 (unsigned long long)locker_id(l), l->ttl_s);
}

static int submit(struct machine *m, struct command c)
{
	struct command_result result;
	c.write.truncate_to = COMMAND_NO_TRUNCATE;
	return clients_submit(m, &c, &result, NULL);
}

/* Grants or renews the lease. */
static int prolong(struct machine *m, uint8_t type, struct locker *l)
{
	const struct command c = {.type = type, .lease.id = locker_id(l), .lease.ttl_s = l->ttl_s};
	const struct moment began = moment_now();
	int error = submit(m, c);
	if (error == -ENOENT && l->fate != FATE_ABSENT)
		violated("machine %u cannot renew lock lease %llx, which exists", m->number,
			 (unsigned long long)c.lease.id);
	if (error == 0) {
		l->renewed = began;
		locker_check_lifetime(l);
	}
	return error;
}

static struct lock draw_lock(const struct locker *l)
{
	struct lock lock = {.lease = locker_id(l),
			    .ino = 1 + draw_below(FILES),
			    .owner = 1 + draw_below(2),
			    .end = UINT64_MAX,
			    .kind = LOCK_KIND_FLOCK,
			    .exclusive = one_in(2)};
	lock.handle = lock.owner;
	if (one_in(2)) {
		lock.kind = LOCK_KIND_POSIX;
		lock.start = draw_below(4);
		lock.end = lock.start + draw_below(3);
	}
	return lock;
}

static void lock_or_unlock(struct machine *m, const struct locker *l)
{
	struct command c = {.type = one_in(4) ? COMMAND_UNLOCK : COMMAND_LOCK,
			    .locking.lock = draw_lock(l)};
	if (c.type == COMMAND_LOCK && one_in(3)) {
		c.locking.flags = LOCK_WAITS;
		c.locking.request = draw() | 1;
	}
	if (submit(m, c) == 0 && c.locking.request && one_in(2)) {
		c.type = COMMAND_LOCK_CANCEL;
		c.locking.flags = 0;
		submit(m, c);
	}
}

static void write_fenced(struct machine *m, const struct locker *l)
{
	const struct command_range range = {0, {&l->ttl_s, sizeof(l->ttl_s)}};
	submit(m, (struct command){.type = COMMAND_WRITE,
				   .key = {"fenced", 6},
				   .mode = 0644,
				   .write.flags = WRITE_CREATE | WRITE_FENCED,
				   .write.ranges = &range,
				   .write.ranges_count = 1,
				   .lease.id = locker_id(l)});
}

static void rest(const struct machine *m, int64_t ns)
{
	int64_t until_ns = world_now() + ns;
	while (!m->stopping && world_now() < until_ns)
		fiber_sleep(until_ns - world_now() < 100 * MS ? until_ns - world_now() : 100 * MS);
}

/* Revokes a lease that this machine sees as expired, as F_GETLK does. The revoke may come late. */
static void revoke_expired(struct machine *m)
{
	for (uint32_t i = 0; i < lockers.count; i++) {
		struct command c = {.type = COMMAND_LEASE_REVOKE, .lease.id = LOCKERS_FIRST_ID + i};
		c.lease.renewals = leases_expired(store_leases(m->store), c.lease.id);
		if (c.lease.renewals == 0)
			continue;
		rest(m, draw_between(0, 500 * MS));
		submit(m, c);
		return;
	}
}

/* Does one thing under the lease. Returns false if the lease has ended. */
static bool act(struct machine *m, struct locker *l)
{
	uint64_t what = draw_below(16);
	if (what < 7)
		lock_or_unlock(m, l);
	else if (what < 9)
		write_fenced(m, l);
	else if (what < 10)
		revoke_expired(m);
	else
		return prolong(m, COMMAND_LEASE_KEEPALIVE, l) != -ENOENT;
	return true;
}

void *lockers_main(void *machine)
{
	struct machine *m = machine;
	struct locker *l = NULL;
	while (!m->stopping && !lockers.finishing && lockers.count < LOCKERS_MAX) {
		if (!l) {
			l = &lockers.all[lockers.count++];
			l->ttl_s = 1;
			l = prolong(m, COMMAND_LEASE_GRANT, l) == 0 ? l : NULL;
		} else if (!act(m, l)) {
			l = NULL;
		}
		rest(m, one_in(6) ? draw_between(800 * MS, 1500 * MS) : draw_between(0, 200 * MS));
	}
	return NULL;
}
