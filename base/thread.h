/* thread.h: starts the daemon's background threads, and lets them wait with a deadline. */
#ifndef TALLY_BASE_THREAD_H
#define TALLY_BASE_THREAD_H

#include <pthread.h>
#include <stdint.h>

/* Runs run(ctx) on a new thread that blocks all signals, which leaves them to the main thread.
 * `name` has at most 15 characters. Returns 0 or a negative errno. */
int thread_start(pthread_t *thread, const char *name, void *(*run)(void *ctx), void *ctx);

/* Initializes a condition variable whose deadlines are times of clock_mono_ns. */
void cond_init_monotonic(pthread_cond_t *cond);
/* Waits on such a variable. Like pthread_cond_timedwait, it returns 0 or a positive ETIMEDOUT. */
int cond_wait_until(pthread_cond_t *cond, pthread_mutex_t *mutex, int64_t until_ns);

#endif
