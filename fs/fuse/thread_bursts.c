/* thread_bursts.c: a set-associative cache of each calling thread's "burst", which is its current
 * run of closely spaced reads (base/burst.h). Only consistency=leased uses it. */
#include "fs/fuse/thread_bursts.h"

#include "base/burst.h"
#include "base/clock.h"

#define SETS 127u
#define WAYS 4u

static pthread_mutex_t table_lock = PTHREAD_MUTEX_INITIALIZER;
static struct thread_burst {
	pid_t thread;
	struct burst burst;
} table[SETS][WAYS];

/* Returns the thread's burst. A new thread starts empty, in the set's least recent slot. */
static struct burst *burst_of(pid_t thread)
{
	struct thread_burst *set = table[(uint32_t)thread % SETS], *oldest = set;

	for (uint32_t i = 0; i < WAYS; i++) {
		if (set[i].thread == thread)
			return &set[i].burst;
		if (set[i].burst.last_ns < oldest->burst.last_ns)
			oldest = &set[i];
	}
	*oldest = (struct thread_burst){.thread = thread};
	return &oldest->burst;
}

static bool may_have_burst(const struct request *rq)
{
	return rq->req && store_settings(rq->fs->store)->leased;
}

/* Adds a read to the caller's burst. Returns the monotonic time when the burst began, or 0. */
int64_t thread_bursts_read(const struct request *rq)
{
	if (!may_have_burst(rq))
		return 0;
	pthread_mutex_lock(&table_lock);
	int64_t began_ns = burst_read(burst_of(rq->pid), rq->arrived_ns, clock_mono_ns());
	pthread_mutex_unlock(&table_lock);
	return began_ns;
}

void thread_bursts_reply(const struct request *rq)
{
	/* Skip waits for a lock or a change (no_signal_grace), which are idle time. The kernel's
	 * own requests also have thread 0, so that counts only if it has waited for the store. */
	if (!may_have_burst(rq) || rq->wait.no_signal_grace ||
	    (rq->pid == 0 && rq->wait.finished == 0))
		return;
	pthread_mutex_lock(&table_lock);
	burst_note(burst_of(rq->pid), rq->arrived_ns, clock_mono_ns());
	pthread_mutex_unlock(&table_lock);
}
