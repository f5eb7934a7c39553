/* resolver.h: resolves HOST:PORT to an IP address without blocking.
 *
 * nanomsg's own resolver rejects names with underscores, and does not report unknown names. DNS
 * can take half a minute, so each lookup runs in its own detached thread. */
#ifndef TALLY_BASE_RESOLVER_H
#define TALLY_BASE_RESOLVER_H

#include "base/host_port.h"

struct host_lookup;

/* Starts a DNS lookup of a valid HOST:PORT. A numeric address is resolved inline. `resolve` is
 * host_port_resolve, or host_port_resolve_local for an address to bind. */
struct host_lookup *resolver_start(const char *address,
				   int (*resolve)(const char *address, char *numeric));
/* Polls a DNS lookup. Returns 0 and writes a numeric address, -EAGAIN while it runs, or -ENOENT if
 * the host has no address. */
int resolver_poll(struct host_lookup *l, char numeric[HOST_PORT_NUMERIC_BYTES]);
/* Releases a DNS lookup, even if it is still running. Accepts NULL. */
void resolver_release(struct host_lookup *l);

#endif
