/* event_thread.h: a background thread that passes the store's change events to callbacks.
 *
 * Events arrive in order. An event is delivered only after the local request that caused it has
 * completed (the `done` callback of its store_op). No request waits for this thread, so it may
 * block on kernel locks. If compaction overtakes the thread, it calls `lost` and resumes at the
 * newest revision. */
#ifndef TALLY_FS_CACHE_EVENT_THREAD_H
#define TALLY_FS_CACHE_EVENT_THREAD_H

#include "store/watch/watch.h"

struct event_thread;

struct event_callbacks {
	void *ctx;
	/* The events begin after this revision, or with 0 after the current revision. */
	uint64_t after;
	/* This optional callback runs on the thread before any other callback. */
	void (*begun)(void *ctx);
	/* This callback runs for each change of any key. e->rev.main is the revision. The spans in
	 * `e` are valid only during the call. Without it, the thread only calls `idle`. */
	void (*event)(void *ctx, const struct mvcc_event *e);
	/* This optional callback runs when no more events are ready, to do deferred work. It
	 * returns the milliseconds until it wants another call, or -1 for no timer. */
	int (*idle)(void *ctx);
	/* This optional callback reports that all events up to `revision` were delivered. Changes
	 * of the root directory produce no events. */
	void (*passed)(void *ctx, uint64_t revision);
	/* This callback reports that compaction has removed events before they were delivered. Any
	 * key may have changed up to `revision`. */
	void (*lost)(void *ctx, uint64_t revision);
};

/* Starts a thread that delivers all future events. *out is set before the thread runs. `name` names
 * the thread, in at most 15 characters. On failure it returns a negative errno, and *out is
 * NULL. */
int event_thread_start(struct watch_hub *hub, const char *name,
		       const struct event_callbacks *events, struct event_thread **out);
/* Wakes the thread, so that it calls `idle` soon. Callbacks may call this too. `f` may be NULL. */
void event_thread_wake(struct event_thread *f);
/* Asks the thread to stop before the next event, without waiting. `f` may be NULL. */
void event_thread_stop(struct event_thread *f);
/* Stops the thread, and waits for its current callback. event_thread_wake may still be called. */
void event_thread_join(struct event_thread *f);
/* Stops the thread, waits for its current callback, and frees it. Call this before the store is
 * closed. `f` may be NULL. */
void event_thread_end(struct event_thread *f);
/* Returns whether the thread was asked to stop. Slow callbacks should poll this. */
bool event_thread_stopping(const struct event_thread *f);

#endif
