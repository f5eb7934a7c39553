/* watch.h: streams the store's changes to any number of watchers.
 *
 * A watcher is a position (its next revision) and a key filter. Watchers pull events and have no
 * queues, so a slow watcher delays no other. Listeners are woken once per applied batch. Recent
 * events come from a shared ring in memory, and older ones from the store. A watcher whose
 * position was compacted gets an error.
 *
 * A watcher sees each matching event once, in revision order. It can resume from its position on
 * any node. */
#ifndef TALLY_STORE_WATCH_WATCH_H
#define TALLY_STORE_WATCH_WATCH_H

#include "store/mvcc/mvcc.h"

#define WATCH_RING_EVENTS 16384u
#define WATCH_RING_BYTES (4u << 20)

struct watch_hub;

/* Creates the hub that all watchers of a store share. Remove all listeners before
 * watch_hub_free, which accepts NULL. */
struct watch_hub *watch_hub_new(struct mvcc *m);
void watch_hub_free(struct watch_hub *h);
/* Wakes the listeners if the store's revision has advanced. Only the apply thread calls this. */
void watch_hub_applied(struct watch_hub *h);

/* Wakes the listeners without a new revision, for example when the store becomes unreadable. Any
 * thread may call this. */
void watch_hub_wake(struct watch_hub *h);

/* A callback for new events, in memory that the caller owns. `wake` runs on the apply thread, or
 * in watch_hub_wake. It must not block or call any watch function. */
struct watch_listener {
	void (*wake)(struct watch_listener *l);
	struct watch_listener *next;
};
void watch_listen(struct watch_hub *h, struct watch_listener *l);
/* Removes a listener. Its callback is not called after this function returns. */
void watch_unlisten(struct watch_hub *h, struct watch_listener *l);

/* A watch matches only its key, or all keys that begin with it. A rename matches by its old or new
 * key. */
enum watch_match { WATCH_EXACT_KEY, WATCH_PREFIX };

struct watch {
	/* The position of the next event. `sub` is nonzero if a large revision was split across
	 * batches. */
	struct rev next;
	enum watch_match match;
	char *key; /* An owned copy of the watched key or prefix. */
	size_t key_size;
	struct watch_hub *hub; /* The hub that counts this watcher. */
};

/* Starts a watcher at revision `rev`, or with 0 after the current revision. The key is copied. */
void watch_begin(struct watch_hub *h, struct watch *w, struct span key, enum watch_match match,
		 uint64_t rev);
/* Ends a watcher, and frees its key. Accepts a zeroed struct. */
void watch_end(struct watch *w);
/* Returns the number of active watchers. Any thread may call this. */
uint64_t watch_count(const struct watch_hub *h);
/* Returns true if the store has revisions that the watcher has not read yet. */
bool watch_ready(const struct watch_hub *h, const struct watch *w);

/* Returns the last revision of which listeners were notified. The callers of all commands up to
 * that revision have received their results. */
uint64_t watch_notified_revision(const struct watch_hub *h);

/* Returns the oldest revision whose events have not been compacted. */
uint64_t watch_oldest(const struct watch_hub *h);

/* The output buffer and the limits for watch_read. */
struct watch_batch {
	void (*format)(struct writer *out, const struct mvcc_event *e);
	/* An optional callback that returns true if the reader may see the event. It may turn a
	 * rename into a delete or a put. It may read the store, but must not block. */
	bool (*admit)(void *ctx, struct mvcc_event *e);
	void *ctx;         /* The first argument of the `admit` callback. */
	struct writer out; /* The formatted events. The caller clears and frees this buffer. */
	uint32_t events;   /* The number of events in `out`. */
	/* The batch takes whole revisions while `out` stays within bytes_soft. A larger revision
	 * gets a batch of its own, and is split only at bytes_hard. */
	size_t bytes_soft;
	size_t bytes_hard;
	/* The `admit` callback may set this to end the batch after the current event. The caller
	 * clears it. */
	bool paused;
};
/* Adds the watcher's next events to the batch. The work is bounded, so it may add none although
 * the watcher is still ready. Returns -ENODATA if the next events were compacted. Any thread may
 * call this, but only one at a time per watcher. */
int watch_read(struct watch_hub *h, struct watch *w, struct watch_batch *b);

/* Formats an event as a tab-separated line: "REV put KEY", "REV delete KEY" or "REV rename OLD
 * NEW". Names are escaped as by ls -b. */
void watch_format_line(struct writer *out, const struct mvcc_event *e);

#endif
