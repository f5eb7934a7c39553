/* feed_thread.h: the thread that runs the feed for mirrors (store/mirroring/feed/feed.h) on this
 * node.
 *
 * The endpoint hands it the requests of mirrors, and it sends the answers itself. So mirrors never
 * delay other clients. The thread starts with the first such request. */
#ifndef TALLY_STORE_SERVE_API_FEED_THREAD_H
#define TALLY_STORE_SERVE_API_FEED_THREAD_H

#include "store/serve/api/listener.h"
#include "store/store.h"

struct feed_thread;

/* The store must have a keyring. It and the listener are borrowed until feed_thread_free. */
struct feed_thread *feed_thread_new(struct store *s, struct listener *l);
/* Copies and queues a message. If the queue is full, the message is dropped and its mirror retries.
 * Only one thread may call this function. */
void feed_thread_add(struct feed_thread *t, const struct listener_route *route,
		     struct span message);
/* Stops the thread, and frees it. `t` may be NULL. The store must still run. */
void feed_thread_free(struct feed_thread *t);

#endif
