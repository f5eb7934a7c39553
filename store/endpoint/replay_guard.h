/*
 * replay_guard.h: admits a request over TCP only if the client has the secret, and at most once.
 *
 * Each client has an RPC session, in which its sequence numbers must increase. The endpoint
 * remembers up to REPLAY_GUARD_SESSIONS sessions, and evicts the least recently used. A request
 * from an unknown session is never executed. So a replay fails even after an eviction or a
 * restart, and no clock is needed.
 *
 * The pieces of a large request wait in its session. If all pieces together exceed
 * REPLAY_GUARD_PARTS_BYTES_MAX, the least recently used session with pieces is evicted.
 *
 * One thread owns the table of sessions.
 */
#ifndef TALLY_STORE_ENDPOINT_REPLAY_GUARD_H
#define TALLY_STORE_ENDPOINT_REPLAY_GUARD_H

#include "store/protocol/sealed.h"

#define REPLAY_GUARD_SESSIONS 4096u
#define REPLAY_GUARD_PARTS_BYTES_MAX (256u << 20)

struct replay_guard;

/* Creates an empty session table. `secret` is borrowed until replay_guard_free. It is NULL if the
 * node has no TCP port; replay_guard_check must then not be called. */
struct replay_guard *replay_guard_new(const struct secret *secret);
void replay_guard_free(struct replay_guard *g);
/* Makes the guard reject a request that was in transit for longer than `delay_ns`, and discard its
 * session. The client has probably given up on such a request. */
void replay_guard_limit_delay(struct replay_guard *g, int64_t delay_ns);

enum replay_guard_verdict {
	/* The message is an authentic, new request, which is now decrypted in *body. The caller
	 * executes it, and encrypts the response with replay_guard_seal. */
	REPLAY_GUARD_PASS,
	/*
	 * There is no request to execute: the message was a handshake, a piece of a large request,
	 * or from an unknown session. The caller sends the buffer `reply` to the client.
	 */
	REPLAY_GUARD_REPLY,
	/*
	 * The message failed authentication. Count it, and send the unencrypted error in `reply`.
	 */
	REPLAY_GUARD_REFUSED,
	REPLAY_GUARD_REPLAYED /* The message is a replay. Count it, and send no reply. */
};

/* Decrypts a message in place, and checks its session and sequence number. */
enum replay_guard_verdict replay_guard_check(struct replay_guard *g, uint8_t *message, size_t size,
					     struct sealed_head *received, struct span *body,
					     struct writer *reply);
/* A large request arrives in several messages. Once the last message is accepted, this function
 * returns the earlier pieces, concatenated. The result is empty for a request of one message. The
 * caller frees the buffer. */
struct writer replay_guard_take_parts(struct replay_guard *g, const struct sealed_head *received);
/* Encrypts the response to an accepted request into `out`. Returns false if the request was not
 * encrypted: send the response as it is. */
bool replay_guard_seal(const struct replay_guard *g, const struct sealed_head *received,
		       struct span head, struct span rest, struct writer *out);

#endif
