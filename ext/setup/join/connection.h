/* connection.h: a TCP connection of the join protocol, on which every wait has a deadline.
 *
 * One thread owns a connection. Functions return 0 or a negative errno. -ETIMEDOUT means that the
 * deadline has passed, -EINTR that the owner has cancelled, and -ECONNRESET that the other side has
 * closed. All addresses are numeric. */
#ifndef TALLY_EXT_SETUP_JOIN_CONNECTION_H
#define TALLY_EXT_SETUP_JOIN_CONNECTION_H

#include "ext/setup/join/handshake.h"

struct join_conn {
	int fd;              /* The socket, or -1. */
	int64_t deadline_ns; /* Waits time out at this monotonic time. */
	/* An optional callback that is polled 20 times a second during each wait. If it returns
	 * true, the wait fails with -EINTR. */
	bool (*cancelled)(void *ctx);
	void *ctx;
	/* The session keys with which the connection's messages are encrypted and decrypted. */
	struct session session;
	/* The buffer that holds the last message received. */
	struct writer received;
};

/* Sets the deadline to `wait_ns` from now. */
void join_conn_set_timeout(struct join_conn *c, int64_t wait_ns);
/* Connect, listen or accept, and store the new socket in c->fd. Connect and accept wait until the
 * deadline; accept retries after any error. Call join_conn_close even if they fail. */
int join_conn_connect(struct join_conn *c, const char *address);
int join_conn_listen(struct join_conn *c, const char *address);
int join_conn_accept(struct join_conn *listener, struct join_conn *c);
/* Closes the socket, and wipes the session keys and the last message. The struct is reusable. */
void join_conn_close(struct join_conn *c);

/* These two functions transfer exactly `size` bytes, unencrypted. */
int join_conn_write(struct join_conn *c, const void *data, size_t size);
int join_conn_read(struct join_conn *c, void *data, size_t size);

/* Encrypts and sends one message. Then wipes and frees `message`, also after an error. */
int join_conn_send(struct join_conn *c, struct writer *message);
/* Receives one message, which is valid until the next call. Returns -EACCES if the message is
 * forged or longer than `size_max`. */
int join_conn_receive(struct join_conn *c, size_t size_max, struct span *message);

#endif
