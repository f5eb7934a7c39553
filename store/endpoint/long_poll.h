/* long_poll.h: WATCH requests that wait for an event (long polls). The endpoint thread owns
 * them. */
#ifndef TALLY_STORE_ENDPOINT_LONG_POLL_H
#define TALLY_STORE_ENDPOINT_LONG_POLL_H

#include "store/endpoint/handler.h"
#include "store/watch/watch.h"

#include <stdatomic.h>
#include <sys/queue.h>

/* The longest time that a long poll waits, even if the client asks for more. */
#define LONG_POLL_WAIT_MS_MAX 60000u

struct long_poll {
	struct watch watch;
	int64_t deadline_ns;
	LIST_ENTRY(long_poll) link;
};

struct long_polls {
	/* This field must be first: the wake callback casts it to the whole struct. */
	struct watch_listener listener;
	struct watch_hub *hub;
	/* The eventfd of the endpoint thread. It is signalled when a long poll may have events. */
	int wake_fd;
	LIST_HEAD(, long_poll) waiting;
	int64_t deadline_ns; /* No waiting long poll times out before this monotonic time. */
	atomic_uint count;   /* The number of long polls that have begun and not yet ended. */
	atomic_bool wake_pending;
};

void long_polls_open(struct long_polls *ws, struct watch_hub *hub, int wake_fd);
/* Stops receiving change events from the store's watch hub. No long poll may still be waiting. */
void long_polls_close(struct long_polls *ws);

/* Starts a long poll, and copies what it needs from the request. Returns false if the request is
 * rejected; `out` then holds the error. */
bool long_poll_begin(struct long_polls *ws, struct long_poll *w, const struct rpc_request *r,
		     int64_t now_ns, struct answer *out);
void long_poll_end(struct long_polls *ws, struct long_poll *w);
/* Reads the new events of a long poll into `out`. Returns true if the response is ready to send. */
bool long_poll_answer(struct long_polls *ws, struct long_poll *w, int64_t now_ns,
		      struct answer *out);
/* Adds a long poll to the list of polls that wait for an event. It stays there until
 * long_polls_serve answers it. */
void long_poll_wait(struct long_polls *ws, struct long_poll *w);
/* Answers each long poll that has events or has timed out. For each, builds the response in `out`
 * and calls `answered`, which must end the long poll. */
void long_polls_serve(struct long_polls *ws, int64_t now_ns, struct answer *out,
		      void (*answered)(void *ctx, struct long_poll *w), void *ctx);
/* Fails all waiting long polls with `error` and the text `why`, and calls `answered` for each. */
void long_polls_stop(struct long_polls *ws, int error, const char *why, struct answer *out,
		     void (*answered)(void *ctx, struct long_poll *w), void *ctx);
/* Returns the monotonic time by which long_polls_serve must run, even without an event. */
int64_t long_polls_deadline_ns(const struct long_polls *ws);

#endif
