/* feed_thread.h: the thread that runs the feed for mirrors (ext/mirror/feed/feed.h) on this
 * node.
 *
 * The endpoint hands it the requests of mirrors, and it sends the answers itself. So mirrors never
 * delay other clients. The thread starts with the first such request. */
#ifndef TALLY_EXT_MIRROR_ENDPOINT_FEED_THREAD_H
#define TALLY_EXT_MIRROR_ENDPOINT_FEED_THREAD_H

#include "store/endpoint/listener.h"
#include "store/store.h"

struct feed_thread;

/* Sets up the feed, but leaves starting the thread to the first feed_thread_add. The store must
 * have a keyring. The store and the listener are borrowed until feed_thread_free. */
struct feed_thread *feed_thread_new(struct store *s, struct listener *l);
/* Copies and queues a mirror's message, and starts the thread on first use. If that fails or the
 * queue is full, the message is dropped and the mirror retries. Only one thread may call this. */
void feed_thread_add(struct feed_thread *t, const struct listener_route *route,
		     struct span message);
/* Stops the thread, and frees it. `t` may be NULL. The store must still run. */
void feed_thread_free(struct feed_thread *t);

#endif
