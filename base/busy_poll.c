/* busy_poll.c: decides whether a thread polls before it sleeps, and stops all polling while other
 * programs need the processors. */
#include "base/busy_poll.h"

#include "base/clock.h"

#include <sched.h>
#include <stdatomic.h>
#include <sys/param.h>

/* A thread polls only while the mean of its waits is below this. */
#define MEAN_NS_MAX 300000
#define MEAN_WEIGHT 8
/* A long wait, or a poll in vain, counts as this many times the limit. One of them stops a thread
 * with the highest limit from polling, while one with a low limit wastes less, and continues. */
#define FAILURE_TIMES 12
/* A thread that sleeps preempts a busy program when its work arrives, but one that has yielded
 * waits for a whole time slice. So a slow yield bars all threads from polling. Each bar is four
 * times as long as the last, and HEALING_WAITS waits that poll undo one such step. */
#define SLOW_YIELD_NS 1000000
#define BAR_NS_MIN INT64_C(8000000)
#define BAR_STEPS_MAX 4
#define HEALING_WAITS 512

static enum busy_poll_mode mode;
/* No thread polls before this time. */
static _Atomic int64_t barred_ns;
/* This counts HEALING_WAITS for each step. A lost update is harmless. */
static atomic_int distrust;

void busy_poll_set_mode(enum busy_poll_mode wanted)
{
	cpu_set_t allowed;
	const bool is_alone =
		sched_getaffinity(0, sizeof(allowed), &allowed) == 0 && CPU_COUNT(&allowed) == 1;

	mode = wanted == BUSY_POLL_WHEN_USEFUL && is_alone ? BUSY_POLL_NEVER : wanted;
}

bool busy_poll_begin(struct busy_poll *b, int64_t limit_ns)
{
	if (mode == BUSY_POLL_NEVER)
		return false;
	b->began_ns = b->polled_ns = clock_mono_ns();
	b->limit_ns = MIN(limit_ns, BUSY_POLL_NS_MAX);
	if (b->mean_ns >= MEAN_NS_MAX || b->began_ns < barred_ns)
		return mode == BUSY_POLL_ALWAYS;
	const int left = distrust;
	if (left > 0)
		distrust = left - 1;
	return true;
}

bool busy_poll_again(struct busy_poll *b)
{
	sched_yield();
	const int64_t now_ns = clock_mono_ns(), took_ns = now_ns - b->polled_ns;
	b->polled_ns = now_ns;
	if (took_ns >= SLOW_YIELD_NS && now_ns >= barred_ns && mode != BUSY_POLL_ALWAYS) {
		const int steps = MIN(howmany(distrust, HEALING_WAITS), BAR_STEPS_MAX);
		barred_ns = now_ns + (BAR_NS_MIN << 2 * steps);
		distrust = (steps + 1) * HEALING_WAITS;
	}
	return now_ns - b->began_ns < b->limit_ns && now_ns >= barred_ns;
}

void busy_poll_end(struct busy_poll *b)
{
	if (mode == BUSY_POLL_NEVER)
		return;
	const int64_t waited_ns = clock_mono_ns() - b->began_ns;
	const bool failed = waited_ns >= MEAN_NS_MAX || b->polled_ns - b->began_ns >= b->limit_ns;

	b->mean_ns +=
		((failed ? FAILURE_TIMES * b->limit_ns : waited_ns) - b->mean_ns) / MEAN_WEIGHT;
}
