/*
 * sealed.h: the encrypted and authenticated messages of the client protocol over TCP. sealed.c
 * describes the wire format.
 *
 * A client first sends HELLO, and the endpoint gives it an RPC session with a random name. Each
 * request carries this name and an increasing sequence number. The endpoint accepts no number twice
 * (replay_guard.h). The tag of a response covers the nonce of its request, so a response cannot be
 * replayed for another request.
 */
#ifndef TALLY_STORE_PROTOCOL_SEALED_H
#define TALLY_STORE_PROTOCOL_SEALED_H

#include "base/secret.h"

#define SEALED_HEAD_BYTES 56u
#define SEALED_SESSION_BYTES 16u
#define SEALED_OVERHEAD_BYTES (SEALED_HEAD_BYTES + SECRET_TAG_BYTES)
/*
 * The largest body that a client puts into one message. nanomsg buffers a whole message before the
 * endpoint can authenticate it. So this limit bounds the memory that an attacker can occupy.
 */
#define SEALED_PIECE_MAX (64u << 10)

enum sealed_kind {
	SEALED_HELLO = 1,   /* The client asks for a new session. */
	SEALED_REQUEST = 2, /* The client sends a request, or the last piece of a large request. */
	/*
	 * The endpoint gives the client a new session. In reply to a request, this means that the
	 * endpoint does not know the request's session.
	 */
	SEALED_SESSION = 3,
	SEALED_ANSWER = 4, /* The endpoint sends the response to a request. */
	/*
	 * The client sends a piece of a large request. The endpoint acknowledges each piece with an
	 * empty SEALED_ANSWER.
	 */
	SEALED_PART = 5
};

struct sealed_head {
	uint8_t kind;
	uint8_t nonce[SECRET_NONCE_BYTES];
	uint8_t session[SEALED_SESSION_BYTES];
	uint64_t seq;
};

/* Returns true if the message has the magic number and minimum size of an encrypted message. */
bool is_sealed(struct span message);
/* Encrypts `body` followed by `rest` into `out`, and replaces the old content of `out`. Sets
 * h->nonce to a new random value. An endpoint passes the nonce of the request that it answers as
 * `request_nonce`. A client passes NULL. */
void sealed_encode(const struct secret *s, struct sealed_head *h, const uint8_t *request_nonce,
		   struct span body, struct span rest, struct writer *out);
/* Decrypts a message in place. A client passes the nonce of its request as `request_nonce`, and an
 * endpoint passes NULL. Returns -EBADMSG if the message is malformed or goes in the wrong
 * direction, and -EACCES if it has a different secret, was altered, or answers another request. */
int sealed_decode(const struct secret *s, uint8_t *message, size_t size,
		  const uint8_t *request_nonce, struct sealed_head *out, struct span *body);

#endif
