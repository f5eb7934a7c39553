/* address.h: turns the addresses of members into nanomsg URLs. Private to raft/transport. */
#ifndef TALLY_RAFT_TRANSPORT_ADDRESS_H
#define TALLY_RAFT_TRANSPORT_ADDRESS_H

#include "base/resolver.h"

#include <stdbool.h>
#include <stddef.h>

#define PEER_URL_BYTES 300

/* Returns true if the address has the form HOST:PORT. */
bool peer_address_valid(const char *address);
/* Like resolver_poll, but writes a numeric tcp:// URL. nanomsg handles host names poorly. */
int peer_lookup_url(struct host_lookup *l, char url[PEER_URL_BYTES]);
/* Resolves the HOST:PORT that this node listens on to a numeric tcp:// URL. May block on DNS.
 * Returns 0, -EINVAL for a malformed address, or -ENOENT for an unknown name. */
int peer_address_listen_url(const char *address, char url[PEER_URL_BYTES]);
/* Returns the numeric HOST:PORT in a URL. */
const char *peer_url_address(const char *url);
/* Turns a URL into the URL for all addresses of this machine, with the same port. */
void peer_url_widen(char url[PEER_URL_BYTES]);
/* Writes the address at which the peer at `url` can reach this node. That is `listen`, with a
 * wildcard host replaced by the local source address. Sends nothing, and never blocks. */
void peer_address_toward(const char *listen, const char *url, char *out, size_t size);

#endif
