/* blocking_op.c: uses a condition variable, because the simulator replaces those. */
#include "store/command/blocking_op.h"

#include "base/thread.h"

static void on_done(struct store_op *op)
{
	struct blocking_op *w = (struct blocking_op *)op;

	pthread_mutex_lock(&w->mutex);
	w->done = true;
	pthread_cond_signal(&w->over);
	pthread_mutex_unlock(&w->mutex);
}

struct store_op *blocking_op_init(struct blocking_op *w)
{
	*w = (struct blocking_op){.op.done = on_done, .mutex = PTHREAD_MUTEX_INITIALIZER};
	cond_init_monotonic(&w->over);
	return &w->op;
}

bool blocking_op_wait(struct blocking_op *w, int64_t until_ns)
{
	pthread_mutex_lock(&w->mutex);
	for (int late = 0; !w->done && !late;)
		late = until_ns == INT64_MAX ? pthread_cond_wait(&w->over, &w->mutex)
					     : cond_wait_until(&w->over, &w->mutex, until_ns);
	const bool done = w->done;
	pthread_mutex_unlock(&w->mutex);
	if (done) {
		pthread_cond_destroy(&w->over);
		pthread_mutex_destroy(&w->mutex);
	}
	return done;
}
