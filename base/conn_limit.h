/* conn_limit.h: limits the number of inbound connections to a listening port of this process.
 *
 * nanomsg accepts any number of connections before authentication, and each costs a descriptor and
 * memory. So the owner of the listening socket calls conn_limit_enforce periodically.
 *
 * If there are too many connections, the hosts that have the most lose some. Connections that sent
 * only nanomsg's greeting are closed first, and then those that have been idle longest. So a host
 * that floods the port does not displace other hosts. A member or client that is disconnected by
 * mistake reconnects immediately.
 *
 * Each IPv4 or IPv6 address counts as one host. The struct belongs to one thread. */
#ifndef TALLY_BASE_CONN_LIMIT_H
#define TALLY_BASE_CONN_LIMIT_H

#include <dirent.h>
#include <stdint.h>

struct conn_limit {
	/* The directory /proc/self/fd, which the limiter scans to find connections. It stays open,
	 * because a flood of connections may leave no descriptor to open it with. */
	DIR *descriptors;
	uint16_t port;
	unsigned max;
	uint64_t accepted; /* The number of accepted connections at the last scan. */
	int64_t due_ns;
};

/* Sets up a limit of `max` connections for `address`, which ends in :PORT. Call it in the listening
 * process, after the last fork. Without /proc, the limit is not enforced. */
void conn_limit_open(struct conn_limit *v, const char *address, unsigned max);
/* Closes the descriptor of /proc/self/fd. It is safe on a zeroed limiter too. */
void conn_limit_close(struct conn_limit *v);
/* Makes the kernel close the TCP socket `fd` about two minutes after its peer has disappeared. */
void conn_enable_keepalive(int fd);
/* Raises the listen(2) backlog from nanomsg's 100 to the kernel's maximum. When the backlog
 * overflows, the kernel drops SYNs, which delays those clients by a second or more.
 *
 * Also enables TCP keepalives for the connections accepted from now on. A peer that reconnects
 * after a partition abandons its old connection, which would otherwise stay open here forever. */
void conn_limit_tune_listener(struct conn_limit *v);
/* The minimum time between two scans of the connections. */
#define CONN_LIMIT_PAUSE_NS INT64_C(200000000)
/* Closes the connections in excess of `max`, or of a quarter of the descriptor limit if that is
 * lower. Returns the number closed. `accepted` counts all connections that the port has accepted.
 * A scan visits every descriptor of the process. So the function does nothing if `accepted` has not
 * changed since the last scan, or within CONN_LIMIT_PAUSE_NS of that scan. */
unsigned conn_limit_enforce(struct conn_limit *v, uint64_t accepted, int64_t now_ns);

#endif
