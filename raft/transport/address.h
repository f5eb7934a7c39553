/* address.h: HOST:PORT, as members are addressed. Private to raft/peer*.c. */
#ifndef TALLY_RAFT_TRANSPORT_ADDRESS_H
#define TALLY_RAFT_TRANSPORT_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>

#define PEER_URL_BYTES 300

/* Is it HOST:PORT? */
bool peer_address_valid(const char *address);
/* Is its host A.B.C.D? Then peer_address_url waits for nobody. */
bool peer_address_is_numeric(const char *address);
/* tcp://A.B.C.D:PORT for nanomsg, which binds no names, and does not connect to all. 0, -EINVAL for
 * what is not HOST:PORT, -ENOENT for a name without an IPv4 address. May wait for a resolver. */
int peer_address_url(const char *address, char url[PEER_URL_BYTES]);
/* Writes the address at which the node at `url` reaches one that listens at `listen`. The two
 * differ only if `listen` names all addresses of this machine. It sends nothing, and never
 * waits. */
void peer_address_toward(const char *listen, const char *url, char *out, size_t size);

#endif
