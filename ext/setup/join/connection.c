/* Non-blocking TCP for the join protocol. An encrypted message follows its length, a u32. */
#include "ext/setup/join/connection.h"

#include "base/clock.h"
#include "base/host_port.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SLICE_MS 50
#define BACKLOG 32
#define KEEPALIVE_S 5

void join_conn_set_timeout(struct join_conn *c, int64_t wait_ns)
{
	c->deadline_ns = clock_mono_ns() + wait_ns;
}

/* Waits for the socket until the deadline, in short slices so that a cancellation is noticed. */
static int join_conn_wait(struct join_conn *c, short events)
{
	struct pollfd p = {.fd = c->fd, .events = events};

	for (;;) {
		if (c->cancelled && c->cancelled(c->ctx))
			return -EINTR;
		if (clock_mono_ns() >= c->deadline_ns)
			return -ETIMEDOUT;
		if (poll(&p, 1, SLICE_MS) > 0)
			return 0;
	}
}

static void join_conn_set_option(struct join_conn *c, int level, int option, int value)
{
	setsockopt(c->fd, level, option, &value, sizeof(value));
}

/* Creates a socket, and calls `use`, which is connect(2) or bind(2), with the numeric address. */
static int join_conn_open(struct join_conn *c, const char *address,
			  int (*use)(int, __CONST_SOCKADDR_ARG, socklen_t))
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
	struct addrinfo *found;
	char host[HOST_BYTES], service[8];
	uint16_t port;

	if (!host_port_split(address, host, &port))
		return -EINVAL;
	snprintf(service, sizeof(service), "%u", port);
	if (getaddrinfo(host, service, &hints, &found) != 0)
		return -EINVAL;
	c->fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int error = c->fd < 0 ? -errno : 0;
	if (!error) {
		/* SO_REUSEADDR is needed because the joining machine's daemon binds the same port
		 * while the join's connection is still open. */
		join_conn_set_option(c, SOL_SOCKET, SO_REUSEADDR, 1);
		/* Keepalives reveal within a minute that the other machine has died. */
		join_conn_set_option(c, SOL_SOCKET, SO_KEEPALIVE, 1);
		join_conn_set_option(c, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_S);
		join_conn_set_option(c, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_S);
		join_conn_set_option(c, IPPROTO_TCP, TCP_NODELAY, 1);
		error = use(c->fd, found->ai_addr, found->ai_addrlen) != 0 ? -errno : 0;
	}
	freeaddrinfo(found);
	return error;
}

int join_conn_connect(struct join_conn *c, const char *address)
{
	int result = 0, error = join_conn_open(c, address, connect);
	socklen_t size = sizeof(result);

	if (error == -EINPROGRESS && (error = join_conn_wait(c, POLLOUT)) == 0)
		getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &result, &size);
	return error ? error : -result;
}

int join_conn_listen(struct join_conn *c, const char *address)
{
	int error = join_conn_open(c, address, bind);

	return !error && listen(c->fd, BACKLOG) != 0 ? -errno : error;
}

/* Accepts one connection into *c. Retries after any error but a lack of descriptors. */
int join_conn_accept(struct join_conn *listener, struct join_conn *c)
{
	int error;

	while ((error = join_conn_wait(listener, POLLIN)) == 0) {
		c->fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
		if (c->fd >= 0 || errno == EMFILE || errno == ENFILE)
			return c->fd < 0 ? -errno : 0;
	}
	return error;
}

void join_conn_close(struct join_conn *c)
{
	if (c->fd >= 0)
		close(c->fd);
	c->fd = -1;
	explicit_bzero(&c->session, sizeof(c->session));
	writer_wipe(&c->received);
}

int join_conn_write(struct join_conn *c, const void *data, size_t size)
{
	int error = 0;

	for (size_t at = 0; at < size && (error = join_conn_wait(c, POLLOUT)) == 0;) {
		ssize_t sent = send(c->fd, (const char *)data + at, size - at, MSG_NOSIGNAL);
		if (sent < 0 && errno != EAGAIN)
			return -errno;
		at += sent > 0 ? (size_t)sent : 0;
	}
	return error;
}

int join_conn_read(struct join_conn *c, void *data, size_t size)
{
	int error = 0;

	for (size_t at = 0; at < size && (error = join_conn_wait(c, POLLIN)) == 0;) {
		ssize_t got = recv(c->fd, (char *)data + at, size - at, 0);
		if (got == 0 || (got < 0 && errno != EAGAIN))
			return got == 0 ? -ECONNRESET : -errno;
		at += got > 0 ? (size_t)got : 0;
	}
	return error;
}

int join_conn_send(struct join_conn *c, struct writer *message)
{
	struct writer w = {0};

	writer_u32(&w, (uint32_t)message->size + HANDSHAKE_TAG_BYTES);
	session_seal(&c->session, span_of_writer(message), &w);
	writer_wipe(message);
	int error = join_conn_write(c, w.data, w.size);
	writer_free(&w);
	return error;
}

int join_conn_receive(struct join_conn *c, size_t size_max, struct span *message)
{
	uint32_t size = 0;
	int error = join_conn_read(c, &size, sizeof(size));

	if (error)
		return error;
	if (size < HANDSHAKE_TAG_BYTES || size - HANDSHAKE_TAG_BYTES > size_max)
		return -EACCES; /* As for a forged message. */
	writer_wipe(&c->received);
	error = join_conn_read(c, writer_reserve(&c->received, size), size);
	return error ? error : session_open(&c->session, c->received.data, size, message);
}
