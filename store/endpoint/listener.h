/*
 * listener.h: the server side of client connections, a bound nanomsg REP socket. The socket is raw,
 * so that requests can be answered in any order. One thread owns a listener.
 */
#ifndef TALLY_STORE_ENDPOINT_LISTENER_H
#define TALLY_STORE_ENDPOINT_LISTENER_H

#include "base/codec.h"

#include <stddef.h>

/* A route is the nanomsg header of a request. It leads the reply back to the right client. */
#define LISTENER_ROUTE_MAX 64
struct listener_route {
	unsigned char bytes[LISTENER_ROUTE_MAX];
	size_t size;
};

struct listener {
	int socket; /* The nanomsg socket, or -1 if the listener is closed. */
	int receive_fd;
	int binding; /* nanomsg's id for the address of listener_bind, or 0. */
};

/* Binds a socket to `url`. A client that sends more than `message_max` bytes in one message is
 * disconnected. Returns -EADDRINUSE if the port is taken. A NULL `url` binds nothing. */
int listener_open(const char *url, size_t message_max, struct listener *out);
/* Binds the socket to a numeric HOST:PORT. The address of an earlier call and its connections are
 * closed first, even if this call fails. */
int listener_bind(struct listener *l, const char *numeric);
void listener_close(struct listener *l);
/* Returns the number of connections that the listener has accepted since it was opened. */
uint64_t listener_accepted(const struct listener *l);
/* Returns 1 with the next request, or 0 if no request is waiting. Free *body with
 * listener_message_free. */
int listener_receive(struct listener *l, struct listener_route *route, void **body, size_t *size);
void listener_message_free(void *body);
/* Allocates a message that holds `first` followed by `second`. */
void *listener_message_join(struct span first, struct span second);
/* Sends `head` and `rest` as one message, without blocking. The reply is dropped if the client is
 * gone or does not read. */
void listener_reply(struct listener *l, const struct listener_route *route, struct span head,
		    struct span rest);

#endif
