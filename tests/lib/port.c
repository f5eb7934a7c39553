/* port.c: implements the functions that port.h describes. */
#include "tests/lib/port.h"

#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

/* These ports are below the ephemeral range. Otherwise a peer that reconnects to a dead node could
 * take the port that the node needs again. */
#define PORT_MIN 20000
#define PORT_MAX 32000

/* An abstract socket named after the port serves as the reservation. Only one process can bind the
 * socket, and the kernel removes it when that process ends. */
static bool port_reserve(int port)
{
	struct sockaddr_un name = {.sun_family = AF_UNIX};
	int length = snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1, "tallyfs-test-port-%d",
			      port);
	socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool reserved = fd >= 0 && bind(fd, (struct sockaddr *)&name, size) == 0;
	if (fd >= 0 && !reserved)
		close(fd);
	return reserved;
}

static int port_bind(int port)
{
	struct sockaddr_in at = {.sin_family = AF_INET,
				 .sin_port = htons((uint16_t)port),
				 .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd >= 0 && bind(fd, (struct sockaddr *)&at, sizeof(at)) == 0)
		return fd;
	if (fd >= 0)
		close(fd);
	return -1;
}

/* Reserves a free port, and returns a socket that is bound to it. */
static int port_take(int *port)
{
	static int next;
	if (next == 0)
		next = PORT_MIN + (int)(getpid() * 37 % (PORT_MAX - PORT_MIN));
	for (int tries = 0; tries < PORT_MAX - PORT_MIN; tries++) {
		*port = next++;
		if (next == PORT_MAX)
			next = PORT_MIN;
		/* An unrelated program may be using the port. */
		int fd = port_reserve(*port) ? port_bind(*port) : -1;
		if (fd >= 0)
			return fd;
	}
	fail_msg("no free port");
	return -1;
}

int free_port(void)
{
	int port;
	close(port_take(&port));
	return port;
}

void free_address(char address[64])
{
	snprintf(address, 64, "127.0.0.1:%d", free_port());
}

int listen_on_free_port(int *port)
{
	int fd = port_take(port);
	assert_int_equal(listen(fd, 4), 0);
	return fd;
}
