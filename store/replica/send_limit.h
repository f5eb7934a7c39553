/* send_limit.h: limits the bytes of content that this node has sent and not yet applied.
 *
 * Commands, heartbeats and read index requests share one connection to each member, so all of them
 * wait behind the content in flight. The limit follows the measured latency, as the congestion
 * window of TCP Vegas does: it grows on a fast link, and shrinks if content starts to queue up.
 *
 * Writes beyond the limit wait for their turn. The writes of one user that have a similar size form
 * a flow, in which they keep their order, and all flows get an equal share of the bytes (fair
 * queuing). So a save waits neither for another user's copy nor for much larger files.
 *
 * This module does no I/O, and its owner (inflight.c) does the locking. */
#ifndef TALLY_STORE_REPLICA_SEND_LIMIT_H
#define TALLY_STORE_REPLICA_SEND_LIMIT_H

#include "store/command/op.h"

/* A command with no more content than this is not counted, and never waits for a turn. */
#define SEND_LIMIT_SMALL_BYTES 1024u
#define SEND_LIMIT_BYTES_MIN (64u << 10)
#define SEND_LIMIT_BYTES_INITIAL (128u << 10)
#define SEND_LIMIT_BYTES_MAX (8u << 20)

struct send_limit {
	/* The writes that wait for their turn, ordered by op->turn.start. */
	TAILQ_HEAD(send_queue, store_op) waiting;
	uint64_t bytes_max; /* The current limit. */
	uint64_t bytes;     /* The size of the counted commands in flight. */
	uint64_t position;  /* Where the last turn ended. A new flow starts here. */
	int64_t base_ns;    /* The latency without a queue, or 0 until it is measured. */
	int64_t latency_ns_max;
	int64_t progress_ns; /* When a counted command was last applied, or 0. */
};

/* Sets up an empty limit, which aims at a latency well below `timeout_ns`. */
void send_limit_init(struct send_limit *l, int64_t timeout_ns);
/* Queues a new write of the user `uid` with `content_bytes` of content, behind the others of its
 * flow. op->bytes is empty if the content will follow in chunks, or after a delay. */
void send_limit_add(struct send_limit *l, struct store_op *op, uint32_t uid, uint64_t content_bytes,
		    int64_t now_ns);
/* Queues `op`, which carries the next part of the content of `write`. That write has had its turn,
 * and may be `op` itself. */
void send_limit_add_part(struct send_limit *l, struct store_op *op, struct store_op *write);
/* Returns whether a waiting write fits below the limit. Any write does if none is in flight. */
bool send_limit_allows(const struct send_limit *l, const struct store_op *op);
/* Returns whether the link is slow, or is in use and has not yet shown that it is fast. */
bool send_limit_is_tight(const struct send_limit *l);
/* Ends the wait of `op`, and counts its command as in flight. */
void send_limit_grant(struct send_limit *l, struct store_op *op);
/* Adjusts the limit to the latency of a command that was just applied, whether counted or not.
 * `content_ns` is when this node last applied an earlier entry with content, of any member. */
void send_limit_measure(struct send_limit *l, const struct store_op *op, int64_t now_ns,
			int64_t content_ns);
/* Forgets an operation that has ended, whether it was waiting, in flight or never added. */
void send_limit_remove(struct send_limit *l, struct store_op *op);

#endif
