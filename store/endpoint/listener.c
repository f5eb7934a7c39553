/* Receives requests and sends replies on a raw nanomsg REP socket. Raw mode allows replies in any
 * order: each request has a route, the header that leads its reply back to the client. */
#include "store/endpoint/listener.h"

#include "base/alloc.h"
#include "base/host_port.h"
#include "base/tcp_url.h"

#include <errno.h>
#include <nanomsg/nn.h>
#include <nanomsg/reqrep.h>
#include <nanomsg/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#define SEND_BUFFER_BYTES (1 << 20)
#define UNBIND_WAIT_MS 100

/* A route as nanomsg's control message: a struct nn_cmsghdr, a size_t length, and the bytes. */
union route_control {
	size_t align;
	struct nn_cmsghdr head;
	unsigned char bytes[NN_CMSG_SPACE(sizeof(size_t) + LISTENER_ROUTE_MAX)];
};

static void listener_set_option(int s, int level, int option, int value)
{
	/* Errors are ignored: a transport that lacks the option is only slower. */
	(void)nn_setsockopt(s, level, option, &value, sizeof(value));
}

int listener_open(const char *url, size_t message_max, struct listener *out)
{
	int fd = -1;
	size_t size = sizeof(fd);
	int s = nn_socket(AF_SP_RAW, NN_REP);

	if (s < 0)
		return -nn_errno();
	listener_set_option(s, NN_SOL_SOCKET, NN_RCVMAXSIZE,
			    (int)(message_max + LISTENER_ROUTE_MAX));
	listener_set_option(s, NN_SOL_SOCKET, NN_SNDBUF, SEND_BUFFER_BYTES);
	listener_set_option(s, NN_TCP, NN_TCP_NODELAY, 1);
	if (url)
		tcp_url_set_family(s, url);
	if (nn_getsockopt(s, NN_SOL_SOCKET, NN_RCVFD, &fd, &size) < 0 ||
	    (url && nn_bind(s, url) < 0)) {
		int error = nn_errno();
		nn_close(s);
		return -error;
	}
	*out = (struct listener){.socket = s, .receive_fd = fd};
	return 0;
}

/* Moves the socket to a numeric HOST:PORT. It first waits briefly for the old binding to go. */
int listener_bind(struct listener *l, const char *numeric)
{
	char url[sizeof("tcp://") + HOST_PORT_NUMERIC_BYTES];

	if (l->binding > 0) {
		nn_shutdown(l->socket, l->binding); /* This frees the port in the background. */
		l->binding = 0;
		for (int ms = 0; ms < UNBIND_WAIT_MS && host_port_can_bind(numeric) == -EADDRINUSE;
		     ms++)
			poll(NULL, 0, 1);
	}
	int rc = host_port_can_bind(numeric);
	if (rc)
		return rc;
	snprintf(url, sizeof(url), "tcp://%s", numeric);
	tcp_url_set_family(l->socket, url);
	if ((rc = nn_bind(l->socket, url)) < 0)
		return -nn_errno();
	l->binding = rc;
	return 0;
}

void listener_close(struct listener *l)
{
	if (l->socket >= 0)
		nn_close(l->socket);
	*l = (struct listener){.socket = -1, .receive_fd = -1};
}

uint64_t listener_accepted(const struct listener *l)
{
	return nn_get_statistic(l->socket, NN_STAT_ACCEPTED_CONNECTIONS);
}

/* Returns 1 with the next request in *body, which the caller frees, or 0 if none is waiting. */
int listener_receive(struct listener *l, struct listener_route *route, void **body, size_t *size)
{
	union route_control control = {0};
	void *received = NULL;
	struct nn_iovec piece = {.iov_base = &received, .iov_len = NN_MSG};
	struct nn_msghdr message = {.msg_iov = &piece,
				    .msg_iovlen = 1,
				    .msg_control = control.bytes,
				    .msg_controllen = sizeof(control.bytes)};

	int rc = nn_recvmsg(l->socket, &message, NN_DONTWAIT);
	if (rc < 0)
		return 0;
	memcpy(&route->size, control.bytes + sizeof(struct nn_cmsghdr), sizeof(route->size));
	/* nanomsg leaves the control data empty if the request's routing header does not fit. The
	 * route back to the client then has size 0, and nanomsg drops the reply. */
	if (route->size > LISTENER_ROUTE_MAX)
		route->size = 0;
	memcpy(route->bytes, control.bytes + sizeof(struct nn_cmsghdr) + sizeof(size_t),
	       route->size);
	*body = received;
	*size = (size_t)rc;
	return 1;
}

void listener_message_free(void *body)
{
	if (body)
		nn_freemsg(body);
}

void *listener_message_join(struct span first, struct span second)
{
	uint8_t *message = nn_allocmsg(first.size + second.size, 0);

	alloc_check(message);
	memcpy(message, first.data, first.size);
	memcpy(message + first.size, second.data, second.size);
	return message;
}

void listener_reply(struct listener *l, const struct listener_route *route, struct span head,
		    struct span rest)
{
	union route_control control = {0};
	struct nn_iovec pieces[2] = {{.iov_base = (void *)head.data, .iov_len = head.size},
				     {.iov_base = (void *)rest.data, .iov_len = rest.size}};
	struct nn_msghdr message = {.msg_iov = pieces,
				    .msg_iovlen = rest.size > 0 ? 2 : 1,
				    .msg_control = control.bytes,
				    .msg_controllen = sizeof(control.bytes)};

	control.head = (struct nn_cmsghdr){.cmsg_len = NN_CMSG_SPACE(sizeof(size_t) + route->size),
					   .cmsg_level = PROTO_SP,
					   .cmsg_type = SP_HDR};
	memcpy(control.bytes + sizeof(struct nn_cmsghdr), &route->size, sizeof(route->size));
	memcpy(control.bytes + sizeof(struct nn_cmsghdr) + sizeof(size_t), route->bytes,
	       route->size);
	(void)nn_sendmsg(l->socket, &message, NN_DONTWAIT);
}
