/* chunked_write.h: sends writes that are too large for one log entry, or that are throttled. */
#ifndef TALLY_STORE_REPLICA_CHUNKED_WRITE_H
#define TALLY_STORE_REPLICA_CHUNKED_WRITE_H

#include "store/replica/inflight.h"
#include "store/space/throttle.h"
#include "store/replica/waker.h"

/* The parts of the node that all its chunked writes use. */
struct chunked_writes {
	struct inflight *pending;
	struct admission *admission;
	struct throttle *throttle;
	struct waker *waker;
};

/* Takes charge of a write whose verdict is `needs_chunks` or `must_wait`. */
void chunked_write_submit(struct chunked_writes *owner, const struct command *c,
			  const struct admission_verdict *verdict, struct store_op *op);
/* Refreshes a write's space limits and starts to send it, once its wait in the throttle is over. */
void chunked_write_resume(struct staging *g, uint64_t disk_limit);
/* The callback for inflight_new: gives a chunked write its sequence number, and then starts it or
 * queues it in the throttle. */
void chunked_write_numbered(void *staging, uint64_t sequence);

#endif
