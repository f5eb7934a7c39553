/* A client's connection: moves bytes between the socket, TLS, and the protocol (gRPC or HTTP/1). It
 * is a newcomer, with separate limits, until its first plaintext bytes reveal the protocol.
 * pages_only marks the metrics= port. A connection that `lingers` has shut down its own side after
 * an error, and drops input, so that the client can still read the response. */
#include "base/alloc.h"
#include "base/conn_limit.h"
#include "base/escape.h"
#include "ext/etcd/http/internal.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

/* A connection gets one read of this size per turn of the loop, so it cannot starve the others. */
#define READ_BYTES (64u << 10)
/* An HTTP/2 connection (gRPC) begins with these bytes, and no HTTP/1 request does. */
#define HTTP2_GREETING "PRI"
#define GREETING_BYTES (sizeof(HTTP2_GREETING) - 1)

static void conn_enter_state(struct conn *c, enum conn_state state)
{
	struct conn_set *set = &c->server->connections[state];

	c->state = state;
	TAILQ_INSERT_TAIL(&set->list, c, state_link);
	set->count++;
	set->per_host[c->host_bucket]++;
}

static void conn_leave_state(struct conn *c)
{
	struct conn_set *set = &c->server->connections[c->state];

	TAILQ_REMOVE(&set->list, c, state_link);
	set->count--;
	set->per_host[c->host_bucket]--;
}

/* Runs epoll_ctl(2). A connection with blocked output is not read, which slows its client down. */
static bool conn_update_epoll(struct conn *c, int operation)
{
	uint32_t reading = c->input_ended ? 0 : EPOLLIN;
	struct epoll_event event = {.events = c->blocked ? EPOLLOUT : reading, .data.ptr = c};
	int epoll_fd =
		c->state == CONNECTION_NEWCOMER ? c->server->newcomers_fd : c->server->epoll_fd;

	return epoll_ctl(epoll_fd, operation, c->fd, &event) == 0;
}

static void set_socket_options(int fd)
{
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	/* The kernel may buffer only a little unsent output, because its buffers do not count
	 * against the server's memory limit. */
	setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){CONNECTION_WRITE_BYTES}, sizeof(int));
	conn_enable_keepalive(fd); /* This ends the watches of a dead machine. */
}

void conn_open(struct http_server *s, int fd, const char *host)
{
	struct conn *c = xmalloc(sizeof(*c));

	*c = (struct conn){.server = s, .fd = fd, .active_ns = s->now_ns, .user = "etcd"};
	TAILQ_INIT(&c->calls);
	snprintf(c->host, sizeof(c->host), "%s", host);
	for (const char *at = host; *at; at++)
		c->host_bucket = (c->host_bucket * 31 + (unsigned char)*at) % HOST_BUCKETS;
	set_socket_options(fd);
	limits_make_room(s, CONNECTION_NEWCOMER);
	conn_enter_state(c, CONNECTION_NEWCOMER);
	if (!conn_update_epoll(c, EPOLL_CTL_ADD) ||
	    (s->tls && !(c->tls = tls_session_new(s->tls, &c->output.buffer))))
		conn_close(c);
}

/* Adds changes in buffer sizes to the memory totals, which cover established connections only. */
static void conn_count_memory(struct conn *c)
{
	size_t memory = c->output.buffer.capacity + c->session_memory;

	if (c->state != CONNECTION_ESTABLISHED)
		return;
	c->memory += memory - c->buffer_memory;
	c->server->memory += memory - c->buffer_memory;
	c->buffer_memory = memory;
}

/* Collects the first bytes of a new connection until they show whether it speaks gRPC or HTTP/1,
 * and then starts that protocol. */
static bool conn_detect_protocol(struct conn *c, struct span bytes)
{
	writer_raw(&c->greeting, bytes.data, bytes.size);
	if (c->greeting.size < GREETING_BYTES)
		return true;
	limits_make_room(c->server, CONNECTION_ESTABLISHED);
	conn_update_epoll(c, EPOLL_CTL_DEL); /* Each state has its own epoll instance. */
	conn_leave_state(c);
	conn_enter_state(c, CONNECTION_ESTABLISHED);
	if (c->tls)
		tls_session_common_name(c->tls, c->common_name);
	if (c->common_name[0]) { /* The certificate names the user; escape it for printing. */
		snprintf(c->user, sizeof(c->user), "%.*s", (int)sizeof(c->user) - 1,
			 c->common_name);
		escape_message(c->user);
	}
	bool http2 = !c->server->pages_only &&
		     memcmp(c->greeting.data, HTTP2_GREETING, GREETING_BYTES) == 0;
	c->protocol = http2 ? &grpc_protocol : &gateway_protocol;
	c->protocol->open(c);
	bool ok = conn_update_epoll(c, EPOLL_CTL_ADD) &&
		  c->protocol->receive(c, span_of_writer(&c->greeting));
	writer_free(&c->greeting);
	if (ok && c->server->draining_ns)
		conn_drain(c);
	return ok;
}

/* Decrypts received bytes, and passes them to the protocol. False means close. */
static bool conn_receive(struct conn *c, struct span bytes)
{
	struct writer *plain = &c->server->decrypted;

	if (c->tls) {
		writer_clear(plain);
		const char *problem;
		if (!tls_session_decrypt(c->tls, bytes, plain, &problem)) {
			if (problem)
				limits_warn(c, problem);
			/* Before the connection is closed, the pending TLS alert is sent to tell
			 * the client why. It is lost if the socket is full. */
			if (byte_queue_size(&c->output) > 0)
				send(c->fd, byte_queue_front(&c->output),
				     byte_queue_size(&c->output), MSG_NOSIGNAL);
			return false;
		}
		bytes = span_of_writer(plain);
	}
	if (bytes.size == 0 || c->lingers)
		return true;
	/* A newcomer keeps its time of accept, so that slow input can't extend the handshake. */
	c->active_ns = c->protocol ? c->server->now_ns : c->active_ns;
	return c->protocol ? c->protocol->receive(c, bytes) : conn_detect_protocol(c, bytes);
}

static void conn_read(struct conn *c)
{
	uint8_t bytes[READ_BYTES];
	ssize_t size = recv(c->fd, bytes, sizeof(bytes), 0);

	if (size < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	/* A probe such as nc(1) closes its side after the request, and then reads the page. */
	if (size == 0 && c->server->pages_only && c->calls_count > 0 && !c->input_ended) {
		c->input_ended = true;
		if (conn_update_epoll(c, EPOLL_CTL_MOD))
			return;
	}
	if (size <= 0 || !conn_receive(c, (struct span){bytes, (size_t)size})) {
		conn_close(c);
		return;
	}
	conn_count_memory(c);
	conn_want_flush(c);
}

void conn_handle_event(struct conn *c)
{
	if (c->state == CONNECTION_CLOSED)
		return;
	if (c->blocked)
		conn_want_flush(c);
	else
		conn_read(c);
}

void conn_want_flush(struct conn *c)
{
	if (!c->flushing)
		TAILQ_INSERT_TAIL(&c->server->flushing, c, flush_link);
	c->flushing = true;
}

/* Appends the protocol's next output to c->output, unless that is full. False means close. */
static bool conn_produce(struct conn *c)
{
	struct writer *plain = &c->server->to_encrypt;

	if (!c->protocol || byte_queue_size(&c->output) >= CONNECTION_WRITE_BYTES)
		return true;
	if (!c->tls)
		return c->protocol->produce(c, &c->output.buffer);
	writer_clear(plain);
	return c->protocol->produce(c, plain) && tls_session_encrypt(c->tls, span_of_writer(plain));
}

/* Writes to the socket once, and schedules another write if output remains. Returns false if the
 * connection has ended. */
static bool conn_write(struct conn *c)
{
	size_t size = byte_queue_size(&c->output);
	ssize_t sent = size ? send(c->fd, byte_queue_front(&c->output), size, MSG_NOSIGNAL) : 0;
	bool was_blocked = c->blocked;

	if (sent < 0 && errno != EAGAIN && errno != EINTR)
		return false;
	if (sent > 0)
		byte_queue_take(&c->output, (size_t)sent);
	if (sent > 0 && c->protocol)
		c->active_ns = c->server->now_ns;
	c->blocked = byte_queue_size(&c->output) > 0;
	if (!c->blocked && size >= CONNECTION_WRITE_BYTES) /* The protocol may have more. */
		conn_want_flush(c);
	else if (!c->blocked && c->closing && (!c->lingers || shutdown(c->fd, SHUT_WR) != 0))
		return false;
	return c->blocked == was_blocked || conn_update_epoll(c, EPOLL_CTL_MOD);
}

void conn_flush(struct conn *c)
{
	if (c->state == CONNECTION_CLOSED)
		return;
	if (conn_produce(c) && conn_write(c))
		conn_count_memory(c);
	else
		conn_close(c);
}

void conn_drain(struct conn *c)
{
	if (c->protocol->drain)
		c->protocol->drain(c);
	conn_want_flush(c);
}

void conn_close(struct conn *c)
{
	struct call *call;

	if (c->state == CONNECTION_CLOSED)
		return;
	/* The socket is removed from epoll explicitly. A child process may share it, and close(2)
	 * alone would then leave it registered. */
	conn_update_epoll(c, EPOLL_CTL_DEL);
	close(c->fd);
	conn_leave_state(c);
	conn_enter_state(c, CONNECTION_CLOSED);
	c->server->memory -= c->memory;
	if (c->protocol)
		c->protocol->close(c);
	TAILQ_FOREACH(call, &c->calls, connection_link)
	{
		call_detach(call);
	}
	tls_session_free(c->tls);
	writer_free(&c->greeting);
	writer_free(&c->output.buffer);
}

void conn_free_closed(struct http_server *s)
{
	struct conn *next = TAILQ_FIRST(&s->connections[CONNECTION_CLOSED].list);

	for (struct conn *c; (c = next);) {
		next = TAILQ_NEXT(c, state_link);
		if (c->calls_count > 0)
			continue;
		if (c->flushing)
			TAILQ_REMOVE(&s->flushing, c, flush_link);
		conn_leave_state(c);
		free(c);
	}
}

bool etcd_call_local_host(const struct etcd_call *call, char *host, size_t host_size)
{
	const struct conn *c = call_of(call)->connection;
	struct sockaddr_storage address;
	socklen_t size = sizeof(address);

	if (c->state == CONNECTION_CLOSED ||
	    getsockname(c->fd, (struct sockaddr *)&address, &size) != 0 ||
	    getnameinfo((struct sockaddr *)&address, size, host, (socklen_t)host_size, NULL, 0,
			NI_NUMERICHOST) != 0)
		return false;
	/* A dual-stack socket shows an IPv4 address as ::ffff:A.B.C.D. That form matches no TLS
	 * certificate, so it is converted to plain IPv4. */
	if (strncmp(host, "::ffff:", 7) == 0 && strchr(host, '.'))
		memmove(host, host + 7, strlen(host + 7) + 1);
	return true;
}
