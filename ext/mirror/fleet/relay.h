/* relay.h: fetches a page of another member's fleet table for a client, over the Raft port.
 *
 * Tables are not replicated, so mirrors cause no traffic between members until a client asks.
 * Frames may be lost, and a question is repeated until it times out. */
#ifndef TALLY_EXT_MIRROR_FLEET_RELAY_H
#define TALLY_EXT_MIRROR_FLEET_RELAY_H

#include "store/command/op.h"

#include <pthread.h>
#include <stdatomic.h>

/* The limit on pending questions. It keeps the pages in flight from filling the transport's queue,
 * which Raft uses too. */
#define RELAY_QUESTIONS_MAX 32u
#define RELAY_SELF 0 /* As a member's id, this means the node itself. */
#define RELAY_TIMEOUT_NS INT64_C(1000000000)

/* The loop thread calls these functions. */
struct relay_ports {
	void *ctx;
	void (*send)(void *ctx, uint64_t to, struct span payload);
	/* Appends the encoded page of this node's table that begins at `cursor`. If it appends
	 * nothing, each relay_run tries again, with the same time `asked_ns`. */
	void (*page)(void *ctx, uint32_t cursor, int64_t asked_ns, struct writer *out);
};

struct relay_question {
	struct store_op *op; /* The operation that waits for the page. */
	uint64_t id;
	uint64_t member;
	uint32_t cursor;
	int64_t send_ns;
	int64_t deadline_ns;
};

struct relay {
	struct relay_ports ports;
	/* The questions that this node has yet to answer. Only the loop thread uses them. */
	struct relay_question held[RELAY_QUESTIONS_MAX];
	unsigned held_count;
	pthread_mutex_t mutex; /* This mutex protects the following fields. */
	uint64_t last_id;
	atomic_uint count; /* relay_run reads this without the mutex, in each turn of the loop. */
	struct relay_question questions[RELAY_QUESTIONS_MAX];
};

/* `first_id` is the wall-clock time, so an answer to an earlier process matches no question. */
void relay_init(struct relay *r, const struct relay_ports *ports, uint64_t first_id);
/* Frees the relay's resources. No question may be pending. */
void relay_done(struct relay *r);
/* Asks a member for the page at `cursor`. op->done gets the page in result.reply, -ETIMEDOUT, or an
 * immediate -EBUSY. Any thread may call this, and must then make the loop call relay_run. */
void relay_ask(struct relay *r, uint64_t member, uint32_t cursor, struct store_op *op,
	       int64_t now_ns);
/* Sends the questions and answers that are due, and fails the overdue ones. Returns when to call it
 * again, or INT64_MAX. */
int64_t relay_run(struct relay *r, int64_t now_ns);
/* Takes a question or an answer from another member. A malformed frame is ignored. */
void relay_frame(struct relay *r, uint64_t from, struct span payload, int64_t now_ns);

#endif
