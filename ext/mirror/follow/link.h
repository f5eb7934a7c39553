/* link.h: a mirror's TCP connection to the client= port of an upstream.
 *
 * The link speaks the framing of nanomsg's REQ socket, with one request at a time. It does not use
 * nanomsg, because that library hides broken connections, and a mirror must notice them
 * immediately. One thread owns a link. Times are monotonic. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_LINK_H
#define TALLY_EXT_MIRROR_FOLLOW_LINK_H

#include "base/codec.h"

/* A zeroed link is closed. */
struct link {
	bool is_open;
	int fd;
	bool greeted; /* The upstream's protocol header has arrived. */
	struct writer out;
	size_t out_sent;
	struct writer in;
	int64_t patience_ns;
	int64_t sent_ns; /* The time of the last link_send. */
	/* The time of the last link_send, or of the last byte that has arrived. */
	int64_t moved_ns;
};

/* Begins to connect a closed link to a numeric HOST:PORT. Returns 0 or a negative errno. */
int link_open(struct link *l, const char *address);
void link_close(struct link *l);
/* Copies and queues a request, which times out after `patience_ns` of silence. */
void link_send(struct link *l, struct span message, int64_t patience_ns);
/* Sends the request, and waits for the answer, which stays valid until the next link_send. Returns
 * -EAGAIN once `wake_fd` is readable or `until_ns` has come, and the call may then be repeated.
 * After any other error, close the link. -EPROTO means that the peer is not a tallyfs node. */
int link_receive(struct link *l, int wake_fd, int64_t until_ns, uint8_t **answer, size_t *size);

#endif
