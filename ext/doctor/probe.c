/* Tries to connect to the addresses of members, or to bind such an address. */
#include "ext/doctor/probe.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/host_port.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#define PROBE_NS (2 * NS_PER_S)

enum probe_kind { PROBE_CONNECT, PROBE_BIND };

/* Returns a socket that is bound, or that has begun to connect. Fails with a negative errno. */
static int probe_open(const char *address, enum probe_kind kind)
{
	const bool binds = kind == PROBE_BIND;
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
	char numeric[HOST_PORT_NUMERIC_BYTES], host[HOST_BYTES], service[8];
	struct addrinfo *a;
	uint16_t port;

	if ((binds ? host_port_resolve_local : host_port_resolve)(address, numeric) != 0 ||
	    !host_port_split(numeric, host, &port))
		return -ENOENT;
	snprintf(service, sizeof(service), "%u", port);
	if (getaddrinfo(host, service, &hints, &a) != 0)
		return -ENOENT;
	int fd = socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int result = fd < 0 ? -errno : fd;
	if (fd >= 0) {
		setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
		int rc = binds ? bind(fd, a->ai_addr, a->ai_addrlen)
			       : connect(fd, a->ai_addr, a->ai_addrlen);
		if (rc != 0 && errno != EINPROGRESS) {
			result = -errno;
			close(fd);
		}
	}
	freeaddrinfo(a);
	return result;
}

/* Waits for the connection until `end_ns`, closes `fd`, and returns 0 or a negative errno. */
static int probe_finish(int fd, int64_t end_ns)
{
	int64_t left_ms = (end_ns - clock_mono_ns()) / NS_PER_MS;
	int error = ETIMEDOUT;

	if (poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, left_ms > 0 ? (int)left_ms : 0) >
	    0)
		getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)});
	close(fd);
	return -error;
}

void probe_connect(const struct store_member *members, unsigned count, int *errors)
{
	int fds[PROBES_MAX];

	ASSERT(count <= PROBES_MAX);
	for (unsigned i = 0; i < count; i++)
		fds[i] = probe_open(members[i].address, PROBE_CONNECT);
	int64_t end_ns = clock_mono_ns() + PROBE_NS;
	for (unsigned i = 0; i < count; i++)
		errors[i] = fds[i] < 0 ? fds[i] : probe_finish(fds[i], end_ns);
}

int probe_bind(const char *address)
{
	int fd = probe_open(address, PROBE_BIND);

	if (fd >= 0)
		close(fd);
	return fd < 0 ? fd : 0;
}
