/* busy_poll.c: limits how long a thread polls before it sleeps, and backs off after failures. */
#include "base/busy_poll.h"

#include "base/clock.h"

#include <sys/param.h>

bool busy_poll_begin(struct busy_poll *b, int64_t limit_ns)
{
	if (b->skips > 0) {
		b->skips--;
		return false;
	}
	b->end_ns = clock_mono_ns() + limit_ns;
	return true;
}

/* Returns true to keep polling. After a timeout, ever more of the following polls are skipped. */
bool busy_poll_again(struct busy_poll *b, bool found)
{
	if (found) {
		b->backoff /= 2;
		return false;
	}
	if (clock_mono_ns() < b->end_ns)
		return true;
	b->skips = b->backoff;
	b->backoff = MIN(b->backoff * 2 + 1, BUSY_POLL_SKIPS_MAX);
	return false;
}
