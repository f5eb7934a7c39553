/* thread.h: starts the daemon's background threads. */
#ifndef TALLY_BASE_THREAD_H
#define TALLY_BASE_THREAD_H

#include <pthread.h>

/* Runs run(ctx) on a new thread that blocks all signals, which leaves them to the main thread.
 * `name` has at most 15 characters. Returns 0 or a negative errno. */
int thread_start(pthread_t *thread, const char *name, void *(*run)(void *ctx), void *ctx);

#endif
