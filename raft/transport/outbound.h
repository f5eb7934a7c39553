/* outbound.h: reaches the TCP socket of a link, which nanomsg hides. Private to raft/transport.
 *
 * nanomsg may close the descriptor at any time, so each call checks where it leads. */
#ifndef TALLY_RAFT_TRANSPORT_OUTBOUND_H
#define TALLY_RAFT_TRANSPORT_OUTBOUND_H

#include "raft/transport/peer.h"

/* Sets TCP_USER_TIMEOUT, as a best effort, on each connection of this process to the numeric
 * HOST:PORT, so that it closes after 8 s without an acknowledgement. Returns the descriptor that
 * sent most recently, or -1. The call visits all descriptors of the process. */
int outbound_set_timeout(const char *address);
/* Fills in the TCP statistics in `out`, if `fd` is still connected to the address. */
void outbound_measure(int fd, const char *address, struct peer_link *out);

#endif
