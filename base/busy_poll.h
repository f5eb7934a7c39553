/* busy_poll.h: limits how long a thread polls for a request before it sleeps.
 *
 * Waking a thread can take longer than serving its request. But polling wastes CPU if the caller is
 * slow or needs this CPU. So after each failed attempt, the thread backs off and skips the next 1,
 * 3, 7, ... attempts. A zeroed struct is ready for use. The owner serializes all calls. */
#ifndef TALLY_BASE_BUSY_POLL_H
#define TALLY_BASE_BUSY_POLL_H

#include <stdbool.h>
#include <stdint.h>

#define BUSY_POLL_SKIPS_MAX 255

struct busy_poll {
	int64_t end_ns; /* The monotonic time at which this attempt ends. */
	uint32_t backoff;
	uint32_t skips;
};

/* Begins an attempt of at most `limit_ns`. Returns false if the thread should sleep instead. */
bool busy_poll_begin(struct busy_poll *b, int64_t limit_ns);
/* Returns whether to poll again. A timeout doubles the backoff, and `found` halves it. */
bool busy_poll_again(struct busy_poll *b, bool found);

#endif
