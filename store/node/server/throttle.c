/* throttle.c: delays a write while compaction frees space, or while the log is too long for a small
 * disk.
 *
 * Writers are faster than compaction. Without the delay they would overrun the quota, or be refused
 * space that is free a moment later. A write's space limits are set after the delay. */
#include "store/node/server/throttle.h"

#include "base/alloc.h"
#include "base/clock.h"

#include <stdlib.h>
#include <sys/param.h>

#define WAIT_NS_MAX INT64_C(2000000000)
/* Between two disk measurements, this node's writes may take 1/8 of the free space on its disk. */
#define LOG_PART 8u
/* Root's writes of up to this size never wait for the Raft log to be trimmed, unless they are steps
 * of a `tallyctl publish` or `rollback`. */
#define SMALL_BYTES (128u << 10)

struct throttled {
	struct throttled *next;
	struct staging *staging;
	struct throttle_need need;
	int64_t until_ns;
};

/* Returns true if the write must wait, because the Raft log is too long, or has grown too fast
 * since the last disk measurement (log_taken). Root's small writes never wait. */
static bool throttle_awaits_log(struct throttle *throttle, const struct throttle_need *need)
{
	const struct disk_monitor *disks = throttle->admission->disks;
	uint64_t taken = atomic_load(&disks->log_taken), bytes = need->content;
	if (!atomic_load(&disks->known) || (need->uid == 0 && bytes <= SMALL_BYTES && !need->draft))
		return false;
	bool too_much = taken + bytes > atomic_load(&disks->own_free) / LOG_PART;
	return atomic_load(&disks->log_is_long) || (taken > SMALL_BYTES && too_much);
}

bool throttle_passes(struct throttle *throttle, const struct throttle_need *need,
		     uint64_t disk_limit)
{
	if (throttle_awaits_log(throttle, need))
		return false;
	/* A tree upload (draft) may itself block compaction, so it never waits for one. */
	if (!need->draft &&
	    quota_awaits_compaction(throttle->admission, need->content + need->records, need->uid,
				    disk_limit))
		return false;
	atomic_fetch_add(&throttle->admission->disks->log_taken, need->content);
	return true;
}

static void throttle_push(struct throttle *throttle, struct throttled *t)
{
	t->next = atomic_load(&throttle->waiting);
	while (!atomic_compare_exchange_weak(&throttle->waiting, &t->next, t))
		continue;
}

void throttle_add(struct throttle *throttle, struct staging *staging,
		  const struct throttle_need *need)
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

void throttle_run(struct throttle *throttle, int64_t now_ns)
{
	for (struct throttled *t = throttle_take(throttle), *next; t; t = next) {
		next = t->next;
		uint64_t disk_limit = admission_disk_limit(throttle->admission, t->need.uid);
		if (now_ns < t->until_ns && !throttle_passes(throttle, &t->need, disk_limit)) {
			throttle_push(throttle, t);
			continue;
		}
		throttle->resume(t->staging, disk_limit);
		free(t);
	}
}
