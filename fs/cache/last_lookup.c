/* last_lookup.c: a lock-free table of each thread's last LOOKUP of a file. */
#include "fs/cache/last_lookup.h"

#include "base/clock.h"

/* A LOOKUP always counts for this long, which is too short for a save on another machine. */
#define SURE_NS INT64_C(150000)
/* A LOOKUP counts for this long while no log entry arrives. The caller may wait for a processor. */
#define QUIET_NS INT64_C(100000000)

/* FUSE reports thread 0 for all callers outside the daemon's PID namespace. */
static struct last_lookup *slot_of(const struct request *rq, const struct inode *n)
{
	return &rq->fs->last_lookups[(rq->pid ? (uint64_t)rq->pid : n->number) % LAST_LOOKUPS];
}

void last_lookup_note(const struct request *rq, const struct inode *n)
{
	struct last_lookup *last = slot_of(rq, n);

	last->thread = rq->pid;
	last->number = n->number;
	last->log_last = store_log_last(rq->fs->store);
	last->at_ns = clock_mono_ns();
}

bool last_lookup_matches(const struct request *rq)
{
	const struct last_lookup *last = slot_of(rq, rq->inode);

	return last->thread == rq->pid && last->number == rq->inode->number && last->at_ns != 0;
}

bool last_lookup_counts(const struct request *rq)
{
	const struct last_lookup *last = slot_of(rq, rq->inode);
	bool quiet = last->log_last == store_log_last(rq->fs->store);

	return last_lookup_matches(rq) &&
	       rq->arrived_ns - last->at_ns < (quiet ? QUIET_NS : SURE_NS);
}

bool last_lookup_take(const struct request *rq)
{
	bool counts = last_lookup_counts(rq);

	if (last_lookup_matches(rq))
		slot_of(rq, rq->inode)->at_ns = 0;
	return counts;
}
