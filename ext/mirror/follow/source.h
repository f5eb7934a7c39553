/* source.h: chooses among a mirror's upstreams, sends it requests, and reports failures.
 *
 * After a failure, the mirror immediately fails over to the next upstream. Once all have failed, it
 * backs off for a random, growing time, and its health text shows the most severe failure. Only the
 * `follow` thread uses a struct source. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_SOURCE_H
#define TALLY_EXT_MIRROR_FOLLOW_SOURCE_H

#include "ext/mirror/follow/addresses.h"
#include "ext/mirror/follow/internal.h"

struct source {
	struct mirror *m;
	struct upstream upstream;
	struct mirror_addresses addresses;
	unsigned index; /* The index of the chosen upstream in `addresses`. */
	char address[HOST_PORT_NUMERIC_BYTES];
	uint64_t serial;     /* The number of connections so far. */
	uint64_t answers;    /* The number of answers on this connection. */
	int64_t answered_ns; /* When the last answer arrived, on any connection. */
	/* A bit for each upstream. It is set if requests to that upstream use the second secret in
	 * the secret file. */
	uint32_t second_secrets;
	/* The value of keyring_reloads when `second_secrets` was last cleared. */
	unsigned secret_reloads;

	unsigned failures; /* The number of failures since the last success. */
	int64_t pause_ns;
	unsigned severity; /* The rank of `problem`, or 0 if this round has had no failure. */
	char problem[STORE_HEALTH_BYTES];
	enum health_code problem_code;
};

void source_open(struct source *s, struct mirror *m);
/* Closes the connection, and chooses an upstream at random. */
void source_choose_random(struct source *s);
void source_close(struct source *s);

/* Sends a request, and waits for the answer, which stays valid until the next request. The upstream
 * may be silent for `patience_ns`. Returns -EINTR if the mirror stops or is reset, -EAGAIN if a
 * barrier has failed on this upstream, or an error of upstream_receive. */
int source_ask(struct source *s, const struct feed_request *r, int64_t patience_ns,
	       struct feed_answer *out);
/* Publishes the current upstream to the threads for read barriers and reports. `birth` is the
 * random number that identifies the cluster, or 0 to announce that there is no usable upstream. */
void source_offer_route(struct source *s, uint64_t birth);

/* Adds the members listed in an answer to the possible upstreams. */
void source_learn(struct source *s, struct span members);

/* Records that the store has caught up with the upstream. */
void source_succeeded(struct source *s);
/* Fails over to the next upstream. `error` is an error of source_ask, or -EPROTO for invalid
 * content. If `error` is 0, `status` is the upstream's refusal, and FEED_OK means that the upstream
 * is stale. */
void source_failed(struct source *s, int error, uint8_t status);

/* Sets the health. Any problem but catching up means that following has stopped, and is logged. */
void source_set_health(struct source *s, enum health_code code, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
enum sleep_mode { SLEEP_FULL_TIME, SLEEP_UNTIL_BARRIER };
/* Sleeps until `until_ns`, unless the mirror stops or is reset. With SLEEP_UNTIL_BARRIER, a read
 * barrier that waits for a revision also interrupts the sleep. */
void source_sleep(struct source *s, int64_t until_ns, enum sleep_mode mode);

#endif
