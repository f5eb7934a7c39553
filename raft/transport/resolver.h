/* resolver.h: the IPv4 address of a HOST:PORT, looked up without waiting. Private to raft/peer*.c.
 *
 * nanomsg looks names up too, but refuses those with an underscore, and says nothing about those
 * that don't exist. A resolver can take half a minute, so each look-up has a thread of its own,
 * which ends by itself when nobody wants the answer any more. */
#ifndef TALLY_RAFT_TRANSPORT_RESOLVER_H
#define TALLY_RAFT_TRANSPORT_RESOLVER_H

#include "raft/transport/address.h"

struct peer_lookup;

/* Begins. `address` is valid (peer_address_valid). For a numeric one the answer is there at
 * once. */
struct peer_lookup *peer_lookup_begin(const char *address);
/* 0: the tcp://A.B.C.D:PORT to connect to; -EAGAIN: not known yet; -ENOENT: the name has no IPv4
 * address. */
int peer_lookup_url(struct peer_lookup *l, char url[PEER_URL_BYTES]);
/* NULL is fine. */
void peer_lookup_end(struct peer_lookup *l);

#endif
