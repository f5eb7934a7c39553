/* feed.h: answers the requests of mirrors, on a member or on another mirror.
 *
 * The feed's only state per mirror is its open request. It has no socket, thread or clock of its
 * own. One thread owns it, passes it messages and the time, and supplies the callbacks in struct
 * feed_ports.
 *
 * The feed limits its own processor time, so a thousand mirrors don't slow their upstream down.
 * After each round of long polls it pauses, which lets the next round carry more changes. */
#ifndef TALLY_EXT_MIRROR_FEED_FEED_H
#define TALLY_EXT_MIRROR_FEED_FEED_H

#include "ext/mirror/feed/keyring.h"
#include "ext/mirror/feed/message.h"

/* The limit for open requests. A request gets FEED_UNAVAILABLE if its label already holds as many
 * slots as are still free. So one label takes at most half, and leaves slots for the others. */
#define FEED_REQUESTS_MAX 8192u
/* The owner of the feed must call feed_barrier_done within this time after a read barrier has
 * begun. */
#define FEED_BARRIER_NS INT64_C(2000000000)
/* No request waits longer than this, whatever it asks for. */
#define FEED_WAIT_NS_MAX INT64_C(8000000000)

/* What the node that runs the feed knows about itself. */
struct feed_source {
	uint8_t status;     /* FEED_OK, or the status with which each request is refused. */
	uint64_t keep_from; /* Mirrors delete older history, even if this node still has it. */
	/* True on a mirror, which sets the fields below. On a member, the feed learns from read
	 * barriers whether the store is current. */
	bool is_mirror;
	struct mirror_paths paths; /* The paths that the store holds. */
	int64_t current_ns;        /* The store had every completed write at this monotonic time. */
	bool stale;                /* The node has lost touch with the cluster. */
};

enum feed_verdict { FEED_ADMITTED, FEED_REFUSED_HISTORY };

/* None of these callbacks may block, or call a function of the feed. */
struct feed_ports {
	void *ctx;
	void (*describe)(void *ctx, struct feed_source *out);
	/* Sends an answer to the place that `route` names. */
	void (*reply)(void *ctx, struct span route, struct span message);
	/* Begins a read barrier, whose result the owner passes to feed_barrier_done. If `birth` is
	 * true, the owner must also propose the cluster's birth number
	 * (ext/mirror/tables/labels.h). Only one barrier runs at a time. */
	void (*barrier)(void *ctx, bool birth);
	/* Reports each request that was admitted, or refused because its mirror has another
	 * history. This callback may be NULL. */
	void (*heard)(void *ctx, const struct feed_request *r, const struct grant *g,
		      const struct exchange *x, enum feed_verdict verdict, int64_t now_ns);
	/* Reports that no revision above `after`, up to `last`, changes the paths of a long poll.
	 * This callback may be NULL. */
	void (*quiet)(void *ctx, const struct mirror_paths *paths, uint64_t after, uint64_t last);
	/* Returns the processor time that the owner's thread has used. */
	int64_t (*cpu_ns)(void *ctx);
};

struct feed;

/* Creates a feed. The store and the keyring are borrowed until feed_free. */
struct feed *feed_new(struct mvcc *m, struct keyring *keyring, const struct feed_ports *ports);
/* Frees the feed, which may be NULL. Open requests get no answer. */
void feed_free(struct feed *f);
/* Copies and queues a message from the network, which feed_run will answer. Returns false if the
 * message was denied, because it was not encrypted with a valid secret. */
bool feed_receive(struct feed *f, struct span route, struct span message, int64_t now_ns);
/* On a member, sets the addresses that mirrors learn (feed_answer.members). A change completes the
 * long polls at the next feed_run. */
void feed_set_members(struct feed *f, const char *members, int64_t now_ns);
void feed_barrier_done(struct feed *f, int error);
/* Does a bounded amount of work, and returns the monotonic time at which to call it again. Also
 * call it after feed_receive and feed_barrier_done, and after each new revision while
 * feed_has_polls returns true. */
int64_t feed_run(struct feed *f, int64_t now_ns);
/* Returns true if the owner must call feed_run as soon as the store has a new revision. */
bool feed_has_polls(const struct feed *f);
/* Returns the number of requests that have no answer yet. */
unsigned feed_open_requests(const struct feed *f);

#endif
