/* outbound.h: reaches the TCP socket of a link, which nanomsg hides. Private to raft/transport.
 *
 * nanomsg may close the descriptor at any time, so each call checks where it leads. */
#ifndef TALLY_RAFT_TRANSPORT_OUTBOUND_H
#define TALLY_RAFT_TRANSPORT_OUTBOUND_H

#include "base/host_port.h"
#include "raft/transport/peer.h"

/* Sets TCP_USER_TIMEOUT, as a best effort, on each connection of this process to the numeric
 * HOST:PORT, so that it closes after 8 s without an acknowledgement. Returns the descriptor that
 * sent most recently, or -1. The call visits all descriptors of the process but `except_fd`. */
int outbound_set_timeout(const char *address, int except_fd);
/* Fills in the TCP statistics in `out`, if `fd` is still connected to the address. */
void outbound_measure(int fd, const char *address, struct peer_link *out);

struct exit_watch {
	int fd; /* The idle connection, or -1, as at first. */
	char address[HOST_PORT_NUMERIC_BYTES];
	bool was_alive;     /* The peer has answered since its last reported exit. */
	int64_t connect_ns; /* The earliest time of the next attempt to connect. */
};
/* Keeps a connection to the numeric `address` in `epoll_fd`, or none for "". Returns true, once, if
 * it has closed and the peer refuses a new one. Never blocks. */
bool outbound_exited(struct exit_watch *w, const char *address, int epoll_fd);

#endif
