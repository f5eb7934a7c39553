/* queue.h: the keys below NAME/ as a queue, which is how etcd's recipes for locks and elections
 * use them. Private to ext/etcd/api/.
 *
 * A candidate puts the key NAME/LEASE with its lease, where LEASE is hexadecimal. The key with the
 * lowest create revision is the head: it holds the lock, or leads. Every other candidate waits for
 * the deletion of the key before its own. The keys are all the state, so clients that run the
 * recipe themselves share a queue with the callers of the services Lock and Election.
 *
 * Each function works on the struct etcd_queue in call->state. If a function fails, it finishes the
 * call with the error, and does not call `then`. */
#ifndef TALLY_EXT_ETCD_API_QUEUE_H
#define TALLY_EXT_ETCD_API_QUEUE_H

#include "ext/etcd/api/methods.h"

struct etcd_queue {
	struct etcd_watch_stream watch; /* This field is first, because watch.c casts the state. */
	struct writer prefix;           /* NAME/ */
	struct writer prefix_end;
	struct writer key; /* The candidate's own key. */
	int64_t lease;
	enum auth_access access; /* The access that the call needs to all keys of the queue. */
	uint64_t created; /* The create revision of the candidate's key, or 0 before it exists. */
	uint64_t before_join; /* The revision before the candidate's put. */
	uint64_t revision;    /* The revision of the last search. */
	bool waits;           /* True while the candidate has a key, and no answer. */
	void (*then)(struct etcd_call *call);
	/* The fields below belong to the search that is running. */
	void (*found)(struct etcd_call *call, const struct kv_pair *pair);
	struct kv_space space;
	struct kv_query *query;
	struct kv_result result;
};

static inline struct kv_range queue_range(const struct etcd_queue *q)
{
	return (struct kv_range){span_of_writer(&q->prefix), span_of_writer(&q->prefix_end)};
}

/* Sets the queue's key range to NAME/. Returns false if it has finished the call with an error. */
bool queue_name(struct etcd_call *call, ProtobufCBinaryData name);
/* Calls `then` if the client has this access to all keys of the queue. A reader always waits for a
 * read barrier first. A candidate does so only if authentication is on, to see current rights. */
void queue_require(struct etcd_call *call, enum auth_access access,
		   void (*then)(struct etcd_call *call));
/* Sets the candidate's lease. As in etcd, the id 0 asks for a new lease of 60 seconds. */
void queue_lease(struct etcd_call *call, int64_t id, void (*then)(struct etcd_call *call));
/* Creates the candidate's key, NAME/ plus its lease id in hexadecimal, and calls `then` once it is
 * the head. An existing key is kept, but a `value` that is not NULL replaces its value. */
void queue_join(struct etcd_call *call, const ProtobufCBinaryData *value,
		void (*then)(struct etcd_call *call));
/* Reads the head at a revision, or at the newest for 0. `head` is NULL if the queue is empty. */
void queue_head(struct etcd_call *call, uint64_t revision,
		void (*then)(struct etcd_call *call, const struct kv_pair *head));
/* Runs a put or a deletion of one key. If `created` is not NULL, the key must have that create
 * revision. `then` gets the errors of apply too, and result->changed says whether the step ran. */
void queue_write(struct etcd_call *call, const struct kv_step *step, const int64_t *created,
		 void (*then)(struct etcd_call *call, const struct command_result *result));

#endif
