/* Implements renewals.h. Each machine holds one lease at a time, and no client revokes it.
 *
 * The holder often waits for nearly the whole TTL, so that its renewal races with the expiry. Any
 * machine may be the leader that expires the lease. So an expiry is too early if the TTL has not
 * passed on any machine's clock since the last acknowledged renewal began. */
#include "tests/sim/renewals.h"

#include "tests/sim/clients.h"

#include <errno.h>
#include <string.h>

/* The ids start here, apart from the leases of the other workloads. */
#define FIRST_ID UINT64_C(0x7e000000)
#define HELD_MAX 1024u

struct held_lease {
	uint32_t ttl_s;
	struct moment renewed; /* The start of the last acknowledged grant or renewal. */
	struct moment expired; /* The first time that a machine applied the expiry. */
};

static struct {
	struct held_lease leases[HELD_MAX];
	uint32_t count;
	bool finishing;
} held;

void __real_leases_revoke(struct leases *l, struct mvcc *m, uint64_t id);
void __wrap_leases_revoke(struct leases *l, struct mvcc *m, uint64_t id);

void renewals_begin(void)
{
	memset(&held, 0, sizeof(held));
}

void renewals_finish(void)
{
	held.finishing = true;
}

struct moment moment_now(void)
{
	struct moment now = {.known = true};
	for (uint32_t i = 0; i < machines_count; i++)
		now.mono_ns[i] = machine_mono_ns(&machines[i]);
	return now;
}

bool moments_span(const struct moment *from, const struct moment *to, int64_t ns)
{
	if (!from->known || !to->known)
		return true;
	for (uint32_t i = 0; i < machines_count; i++)
		if (to->mono_ns[i] - from->mono_ns[i] >= ns)
			return true;
	return false;
}

static void check_lifetime(const struct held_lease *h)
{
	if (moments_span(&h->renewed, &h->expired, h->ttl_s * SECOND))
		return;
	violated("lease %llx has expired less than %u s after an acknowledged renewal began",
		 (unsigned long long)(FIRST_ID + (uint64_t)(h - held.leases)), h->ttl_s);
}

void __wrap_leases_revoke(struct leases *l, struct mvcc *m, uint64_t id)
{
	if (id - FIRST_ID < held.count && !held.leases[id - FIRST_ID].expired.known) {
		held.leases[id - FIRST_ID].expired = moment_now();
		happened(HAPPENED_lease_expired, machine_now()->number, id, 0);
		check_lifetime(&held.leases[id - FIRST_ID]);
	}
	__real_leases_revoke(l, m, id);
}

static int submit_for(struct machine *m, uint8_t type, struct held_lease *h)
{
	struct command c = {.type = type,
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .lease.id = FIRST_ID + (uint64_t)(h - held.leases),
			    .lease.ttl_s = h->ttl_s};
	struct command_result result;
	struct moment began = moment_now();
	uint64_t sequence;
	int error = clients_submit(m, &c, &result, &sequence);
	if (error == -ENOENT && !h->expired.known)
		violated("machine %u cannot renew lease %llx, which exists", m->number,
			 (unsigned long long)c.lease.id);
	if (error != 0)
		return error;
	if (sequence == 0)
		happened(HAPPENED_lease_renewed, m->number, c.lease.id, 0);
	h->renewed = began;
	check_lifetime(h);
	return 0;
}

/* Returns the pause before the next renewal, which is short or ends near the expiry. */
static int64_t draw_pause(const struct held_lease *h)
{
	int64_t ttl_ns = h->ttl_s * SECOND;
	return one_in(4) ? ttl_ns + draw_between(-50 * MS, 120 * MS) : draw_between(0, ttl_ns / 2);
}

void *renewals_main(void *machine)
{
	struct machine *m = machine;
	struct held_lease *h = NULL;
	while (!m->stopping && !held.finishing && held.count < HELD_MAX) {
		if (!h) {
			h = &held.leases[held.count++];
			h->ttl_s = (uint32_t)draw_between(1, 2);
			h = submit_for(m, COMMAND_LEASE_GRANT, h) == 0 ? h : NULL;
		} else if (submit_for(m, COMMAND_LEASE_KEEPALIVE, h) == -ENOENT) {
			h = NULL;
		}
		int64_t until_ns = world_now() + (h ? draw_pause(h) : 200 * MS);
		while (!m->stopping && world_now() < until_ns)
			fiber_sleep(until_ns - world_now() < 100 * MS ? until_ns - world_now()
								      : 100 * MS);
	}
	return NULL;
}
