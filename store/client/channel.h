/*
 * channel.h: one connection to one endpoint, with at most one request in flight. One thread owns a
 * channel.
 *
 * The socket is a raw REQ socket. A normal REQ socket resends its request after a reconnect, and a
 * write must never be sent twice. Requests are not pipelined, because an endpoint drops a reply if
 * the connection is still busy with another reply.
 *
 * With a secret, a channel first sends HELLO and receives an RPC session (sealed.h). Until then the
 * channel counts as not connected. Requests and replies are encrypted within the session. A request
 * above SEALED_PIECE_MAX is sent in pieces, and the endpoint acknowledges each piece. After
 * CHANNEL_IDLE_NS without a request, the channel asks for a new session, because the endpoint may
 * have evicted the old session.
 */
#ifndef TALLY_STORE_CLIENT_CHANNEL_H
#define TALLY_STORE_CLIENT_CHANNEL_H

#include "store/protocol/sealed.h"

#include <stdbool.h>
#include <stdint.h>

#define CHANNEL_IDLE_NS INT64_C(10000000000)

enum channel_seal {
	CHANNEL_PLAIN = 0,
	/* The connection has no RPC session yet, and must request one with a HELLO message. */
	CHANNEL_NEW,
	/* The client has requested an RPC session with a HELLO message, and waits for the
	 * answer. */
	CHANNEL_HELLO_SENT,
	CHANNEL_OPEN, /* The channel has a session, and can send requests. */
	/* The endpoint has rejected this channel's request for a session (HELLO). */
	CHANNEL_DENIED
};

struct channel {
	int socket;
	int send_fd; /* This descriptor polls readable when the socket can send a request. */
	int receive_fd;
	bool has_alarm;
	uint32_t id; /* The nanomsg request ID of the last message that was sent. */
	enum channel_seal seal;
	const struct secret *secret;
	/* The header of the last encrypted message. It holds the current session of the channel. */
	struct sealed_head last;
	struct writer sealed;
	/* A large request that is sent in pieces. The bytes before `rest_at` have been sent. */
	struct writer rest;
	size_t rest_at;
	int64_t used_ns;      /* The monotonic time at which the last encrypted message was sent. */
	struct channel *next; /* The client uses this link for its list of idle channels. */
};

/* Starts to connect, and does not wait. `secret` is borrowed until channel_close; NULL disables
 * encryption. If nanomsg fails, returns NULL and sets *error to a negative errno. */
struct channel *channel_open(const char *url, const struct secret *secret, int *error);
void channel_close(struct channel *c);
/* Sends a copy of the request, or advances the session handshake. An idle session is renewed, since
 * the endpoint may have evicted it. -EAGAIN means not connected yet, and certainly not sent. */
int channel_send(struct channel *c, struct span bytes);
/* Returns the descriptor to poll after channel_send has failed. When it is readable, try again. */
int channel_ready_fd(const struct channel *c);
/* Returns 1 with the reply, or 0 if no reply has arrived. Free *message with channel_message_free.
 * Returns -ECONNRESET if the endpoint does not know the session. The request may then have been
 * executed or not, and the channel starts again with HELLO. */
int channel_receive(struct channel *c, void **message, struct span *body);
void channel_message_free(void *message);
/* Returns true if the endpoint has rejected the secret. Only HELLO, and no request, was sent. */
bool channel_denied(const struct channel *c);
/* Returns true if the channel was never connected, and an attempt to connect has failed. */
bool channel_refused(const struct channel *c);
/* Returns true if the connection was lost, so a pending request will get no reply. Close the
 * channel then, even if nanomsg has reconnected. */
bool channel_broken(const struct channel *c);
/* Registers the channel with the epoll descriptor `alarm`, so that a lost connection wakes the
 * caller. Its events have `send_fd` as their data. */
void channel_set_alarm(struct channel *c, int alarm);
/* Returns true if a loss of the connection will cause an event on the `alarm` descriptor. Check
 * again after each event. While this is false, the caller has to poll channel_broken. */
bool channel_is_armed(const struct channel *c);

#endif
