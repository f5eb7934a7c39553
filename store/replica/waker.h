/* waker.h: wakes the loop thread from its poll(2). */
#ifndef TALLY_STORE_REPLICA_WAKER_H
#define TALLY_STORE_REPLICA_WAKER_H

#include <stdatomic.h>
#include <stdbool.h>

struct waker {
	int fd;             /* The loop polls this eventfd. */
	atomic_bool woken;  /* The loop has been told, so another write is not needed. */
	atomic_bool polled; /* The loop polls `woken`, and checks it again after clearing this. */
};

/* Tells the loop that work is waiting. Any thread may call it. */
void waker_wake(struct waker *w);
/* Consumes the wake-up. The loop calls it when the eventfd is readable. */
void waker_reset(struct waker *w);

#endif
