/* waker.c: writes and reads the eventfd that wakes the loop thread. */
#include "store/replica/waker.h"

#include "base/assertion.h"

#include <errno.h>
#include <stdint.h>
#include <unistd.h>

void waker_wake(struct waker *w)
{
	uint64_t one = 1;
	if (!atomic_exchange(&w->woken, true) && !atomic_load(&w->polled) &&
	    write(w->fd, &one, sizeof(one)) < 0 && errno != EAGAIN)
		abort_because("an eventfd has failed");
}

void waker_reset(struct waker *w)
{
	uint64_t count;
	if (read(w->fd, &count, sizeof(count)) < 0 && errno != EAGAIN)
		abort_because("an eventfd has failed");
	atomic_store(&w->woken, false);
}
