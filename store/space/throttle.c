/* throttle.c: delays a write while compaction frees space, or while the log is too long for a small
 * disk.
 *
 * Writers are faster than compaction. Without the delay they would overrun the quota, or be refused
 * space that is free a moment later. A write's space limits are set after the delay. */
#include "store/space/throttle.h"

#include "base/alloc.h"
#include "base/clock.h"

#include <stdlib.h>
#include <sys/param.h>

#define WAIT_NS_MAX INT64_C(2000000000)

struct throttled {
	struct throttled *next;
	struct staging *staging;
	struct space_need need;
	int64_t until_ns;
};

static void throttle_push(struct throttle *throttle, struct throttled *t)
{
	t->next = atomic_load(&throttle->waiting);
	while (!atomic_compare_exchange_weak(&throttle->waiting, &t->next, t))
		continue;
}

void throttle_add(struct throttle *throttle, struct staging *staging, const struct space_need *need)
{
	struct throttled *t = xmalloc(sizeof(*t));
	int64_t until_ns =
		clock_mono_ns() + MIN(WAIT_NS_MAX, throttle->admission->config->timeout_ns / 2);
	*t = (struct throttled){.staging = staging, .need = *need, .until_ns = until_ns};
	throttle_push(throttle, t);
}

/* Removes all waiting writes, and returns them with the oldest first. */
static struct throttled *throttle_take(struct throttle *throttle)
{
	struct throttled *oldest = NULL;
	for (struct throttled *t = atomic_exchange(&throttle->waiting, NULL), *next; t; t = next) {
		next = t->next;
		t->next = oldest;
		oldest = t;
	}
	return oldest;
}

/* Resumes each write that now has space or has waited too long; all if `now_ns` is INT64_MAX. */
void throttle_run(struct throttle *throttle, int64_t now_ns)
{
	for (struct throttled *t = throttle_take(throttle), *next; t; t = next) {
		next = t->next;
		const uint64_t disk_limit = admission_disk_limit(throttle->admission, t->need.uid);
		if (now_ns < t->until_ns &&
		    !admission_claim_space(throttle->admission, &t->need, disk_limit)) {
			throttle_push(throttle, t);
			continue;
		}
		throttle->resume(t->staging, disk_limit);
		free(t);
	}
}
