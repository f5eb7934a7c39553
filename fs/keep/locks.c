/* locks.c: takes over the file locks of an earlier daemon. The cluster has the locks themselves, so
 * only their lease and the numbers of their handles are recorded. */
#include "fs/keep/internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/locks/fence.h"
#include "fs/locks/lock_lease.h"
#include "store/machine/state/lease.h"
#include "store/machine/state/lock.h"

#include <stdlib.h>

struct sweep {
	struct writer known;    /* The sorted numbers of the handles that have locks. */
	struct writer commands; /* An array of struct command. */
};

static int by_number(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(uint64_t));
}

/* A request that was waiting asks for its lock again. */
static void cancel_waiter(void *ctx, const struct lock *lock, uint64_t request)
{
	struct sweep *s = ctx;
	const struct command c = {.type = COMMAND_LOCK_CANCEL,
				  .locking = {.lock = *lock, .request = request}};

	if (request)
		writer_raw(&s->commands, &c, sizeof(c));
}

/* The file of an unknown handle was closed, or its program has not heard of the lock. */
static void release_unknown(void *ctx, const struct lock *lock, uint64_t request)
{
	struct sweep *s = ctx;
	const struct command c = {.type = COMMAND_UNLOCK,
				  .locking = {.lock = *lock, .flags = LOCK_BY_HANDLE}};

	if (!request && !bsearch(&lock->handle, s->known.data, s->known.size / sizeof(uint64_t),
				 sizeof(uint64_t), by_number))
		writer_raw(&s->commands, &c, sizeof(c));
}

static int sweep_locks(struct fs *fs, uint64_t lease,
		       void (*visit)(void *ctx, const struct lock *lock, uint64_t request))
{
	struct sweep s = {0};

	writer_u64(&s.known, 0);
	for (const struct handle *h = LIST_FIRST(&fs->handles); h; h = LIST_NEXT(h, link))
		if (h->lock_lease == lease)
			writer_raw(&s.known, &h->lock_number, sizeof(uint64_t));
	qsort(s.known.data, s.known.size / sizeof(uint64_t), sizeof(uint64_t), by_number);
	locks_each(store_locks(fs->store), lease, visit, &s);
	int error =
		kept_submit(fs, (void *)s.commands.data, s.commands.size / sizeof(struct command));
	writer_free(&s.known);
	writer_free(&s.commands);
	return error;
}

static bool adopt_lease(struct fs *fs, uint64_t lease)
{
	const struct command renewal = {.type = COMMAND_LEASE_KEEPALIVE, .lease.id = lease};
	int64_t sent_ns = clock_mono_ns(), left_ns;
	uint32_t ttl_s;

	if (!fs->keep->settled ||
	    leases_get(store_leases(fs->store), lease, sent_ns, &ttl_s, &left_ns, NULL) != 0)
		return false;
	if (kept_submit(fs, &renewal, 1) != 0 || sweep_locks(fs, lease, cancel_waiter) != 0 ||
	    sweep_locks(fs, lease, release_unknown) != 0)
		return false;
	lock_lease_adopt(fs->lock_lease, lease, ttl_s, sent_ns);
	return true;
}

void kept_locks_restore(struct fs *fs)
{
	uint64_t lease = fs->keep->state->lease;

	if (lease && !adopt_lease(fs, lease) && fence_any(fs))
		log_warn("the locks of this mount have ended while it had no daemon: changes of "
			 "the locked files fail until their holders close them");
}
