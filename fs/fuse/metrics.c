/* metrics.c: counts the requests, errors and durations of each FUSE operation. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "fs/fuse/counters.h"

#include "base/clock.h"
#include "fs/fuse/internal.h"

#include <stdlib.h>

static _Thread_local struct {
	/* The request that this worker is running. call.metrics is NULL if there is none, or after
	 * metrics_take. */
	struct metrics_call call;
	int error;
} current;

struct metrics *metrics_new(void)
{
	struct metrics *m = aligned_alloc(METRICS_LINE, sizeof(*m));

	alloc_check(m);
	*m = (struct metrics){0};
	return m;
}

void metrics_free(struct metrics *m)
{
	free(m);
}

void metrics_begin(struct metrics *m, enum metrics_operation operation)
{
	ASSERT(!current.call.metrics);
	current.call = (struct metrics_call){m, operation, clock_mono_ns()};
	current.error = 0;
	atomic_fetch_add_explicit(&m->operations[operation].requests, 1, memory_order_relaxed);
}

void metrics_end(void)
{
	metrics_answer(&current.call, current.error);
}

struct metrics_call metrics_take(void)
{
	struct metrics_call call = current.call;

	current.call.metrics = NULL;
	return call;
}

void metrics_refuse(int error)
{
	current.error = error;
}

void metrics_answer(struct metrics_call *call, int error)
{
	if (!call->metrics)
		return;
	struct metrics_operation_counts *c = &call->metrics->operations[call->operation];
	if (error < 0)
		atomic_fetch_add_explicit(&c->errors, 1, memory_order_relaxed);
	histogram_add(&c->durations, clock_mono_ns() - call->began_ns);
	call->metrics = NULL;
}

struct metrics *metrics_of(const struct fs *fs)
{
	return fs->fuse->metrics;
}
