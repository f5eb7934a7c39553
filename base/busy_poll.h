/* busy_poll.h: lets a thread poll briefly before it sleeps, while its work arrives back to back.
 *
 * On a virtual machine, waking a thread on another processor can cost 30 us, which is more than
 * most requests need. The thread yields between two polls, because its work comes from threads that
 * may need its processor. The clock decides only whether a thread sleeps, never what it finds.
 *
 *     for (bool again = busy_poll_begin(b, limit); again && !found(); again = busy_poll_again(b));
 *     if (!found()) sleep();
 *     busy_poll_end(b);
 *
 * A zeroed struct is ready for use. The owner serializes all calls. */
#ifndef TALLY_BASE_BUSY_POLL_H
#define TALLY_BASE_BUSY_POLL_H

#include <stdbool.h>
#include <stdint.h>

#define BUSY_POLL_NS_MAX 200000

struct busy_poll {
	int64_t began_ns;  /* When this wait began. */
	int64_t polled_ns; /* When this wait last polled. */
	int64_t limit_ns;
	int64_t mean_ns; /* A moving average of the waits, in which a failed one counts as long. */
};

enum busy_poll_mode {
	BUSY_POLL_NEVER, /* The default, because a simulated clock would not end the polling. */
	BUSY_POLL_WHEN_USEFUL,
	BUSY_POLL_ALWAYS /* For tests. */
};
/* Call this before any thread starts. With one processor, polling is never useful. */
void busy_poll_set_mode(enum busy_poll_mode mode);

/* Begins a wait that polls for at most `limit_ns`. Returns false if the thread should sleep. */
bool busy_poll_begin(struct busy_poll *b, int64_t limit_ns);
/* Yields after a poll that found nothing. Returns false if the thread should sleep now. */
bool busy_poll_again(struct busy_poll *b);
/* Ends each wait, whether the thread has polled or slept. */
void busy_poll_end(struct busy_poll *b);

#endif
