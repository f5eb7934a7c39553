/* A channel: one client connection over a raw nanomsg REQ socket, with one request in flight. Over
 * TCP, messages are encrypted (sealed), and the client first asks for a session with a HELLO.
 * c->last is the header of the last sealed message. c->rest is a large request, sent in pieces. */
#include "store/client/channel.h"

#include "base/alloc.h"
#include "base/tcp_url.h"
#include "base/clock.h"

#include <errno.h>
#include <nanomsg/nn.h>
#include <nanomsg/reqrep.h>
#include <nanomsg/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

/* The nanomsg header of a request is its ID as a big-endian u32. The top bit marks the end of the
 * routing stack (nanomsg RFC sp-request-reply). */
#define HEADER_BYTES 4u
#define HEADER_END 0x80000000u
/* This reconnect interval is so long that nanomsg in effect never reconnects. The client opens a
 * new connection (channel) instead. */
#define RECONNECT_MS 86400000
#define SEALED_KEPT_BYTES (1u << 20)

union header_control {
	size_t align;
	struct nn_cmsghdr head;
	unsigned char bytes[NN_CMSG_SPACE(sizeof(size_t) + HEADER_BYTES)];
};

static void channel_set_option(int s, int level, int option, int value)
{
	/* Errors are ignored: a transport that lacks the option is only slower. */
	(void)nn_setsockopt(s, level, option, &value, sizeof(value));
}

static int channel_poll_fd(int s, int option)
{
	int fd = -1;
	size_t size = sizeof(fd);
	return nn_getsockopt(s, NN_SOL_SOCKET, option, &fd, &size) == 0 ? fd : -1;
}

struct channel *channel_open(const char *url, const struct secret *secret, int *error)
{
	int s = nn_socket(AF_SP_RAW, NN_REQ);

	if (s < 0) {
		*error = -nn_errno();
		return NULL;
	}
	channel_set_option(s, NN_SOL_SOCKET, NN_RCVMAXSIZE, -1); /* No size limit. */
	channel_set_option(s, NN_SOL_SOCKET, NN_RECONNECT_IVL, RECONNECT_MS);
	channel_set_option(s, NN_TCP, NN_TCP_NODELAY, 1);
	tcp_url_set_family(s, url);
	int send_fd = channel_poll_fd(s, NN_SNDFD);
	int receive_fd = channel_poll_fd(s, NN_RCVFD);
	if (send_fd < 0 || receive_fd < 0 || nn_connect(s, url) < 0) {
		*error = -nn_errno();
		nn_close(s);
		return NULL;
	}
	struct channel *c = xmalloc(sizeof(*c));
	*c = (struct channel){.socket = s,
			      .send_fd = send_fd,
			      .receive_fd = receive_fd,
			      .secret = secret,
			      .seal = secret ? CHANNEL_NEW : CHANNEL_PLAIN};
	return c;
}

void channel_close(struct channel *c)
{
	nn_close(c->socket);
	writer_free(&c->sealed);
	writer_free(&c->rest);
	free(c);
}

/* Sends a message under a new request ID. A raw socket takes the ID as an SP_HDR control message: a
 * size_t length, then the big-endian ID. Returns -EAGAIN if the socket can't take it yet. */
static int send_bytes(struct channel *c, struct span bytes)
{
	union header_control control = {0};
	size_t header_bytes = HEADER_BYTES;
	uint32_t id = (c->id + 1) & ~HEADER_END;
	uint32_t header = __builtin_bswap32(id | HEADER_END);

	control.head = (struct nn_cmsghdr){
		.cmsg_len = sizeof(control.bytes), .cmsg_level = PROTO_SP, .cmsg_type = SP_HDR};
	memcpy(control.bytes + sizeof(struct nn_cmsghdr), &header_bytes, sizeof(header_bytes));
	memcpy(control.bytes + sizeof(struct nn_cmsghdr) + sizeof(size_t), &header, sizeof(header));
	struct nn_iovec piece = {.iov_base = (void *)bytes.data, .iov_len = bytes.size};
	struct nn_msghdr message = {.msg_iov = &piece,
				    .msg_iovlen = 1,
				    .msg_control = control.bytes,
				    .msg_controllen = sizeof(control.bytes)};
	if (nn_sendmsg(c->socket, &message, NN_DONTWAIT) < 0)
		return -EAGAIN;
	c->id = id;
	return 0;
}

/* Returns 1 if the reply to the last sent message has arrived, or else 0. A reply with another
 * request ID, which nanomsg passes in the control message after a size_t length, is dropped. */
static int receive_bytes(struct channel *c, void **out, size_t *size)
{
	union header_control control = {0};
	void *body = NULL;
	uint32_t header = 0;
	struct nn_iovec piece = {.iov_base = &body, .iov_len = NN_MSG};
	struct nn_msghdr message = {.msg_iov = &piece,
				    .msg_iovlen = 1,
				    .msg_control = control.bytes,
				    .msg_controllen = sizeof(control.bytes)};

	int received = nn_recvmsg(c->socket, &message, NN_DONTWAIT);
	if (received < 0)
		return 0;
	memcpy(&header, control.bytes + sizeof(struct nn_cmsghdr) + sizeof(size_t), sizeof(header));
	if (__builtin_bswap32(header) != (c->id | HEADER_END)) {
		nn_freemsg(body);
		return 0;
	}
	*out = body;
	*size = (size_t)received;
	return 1;
}

static int send_sealed(struct channel *c, enum sealed_kind kind, uint64_t seq, struct span bytes)
{
	const struct span none = {NULL, 0};

	c->last.kind = (uint8_t)kind;
	c->last.seq = seq;
	sealed_encode(c->secret, &c->last, NULL, bytes, none, &c->sealed);
	int rc = send_bytes(c, span_of_writer(&c->sealed));
	if (rc == 0)
		c->used_ns = clock_mono_ns();
	/* Free the buffer after a large request, so that an idle channel holds little memory. */
	if (c->sealed.capacity > SEALED_KEPT_BYTES)
		writer_free(&c->sealed);
	return rc;
}

static void send_hello(struct channel *c)
{
	memset(c->last.session, 0, sizeof(c->last.session));
	if (send_sealed(c, SEALED_HELLO, 0, (struct span){NULL, 0}) == 0)
		c->seal = CHANNEL_HELLO_SENT;
}

/* Reads the endpoint's reply to HELLO, the client's request for a session. A reply that fails
 * authentication may be forged, and is ignored. An unencrypted reply means that the node could not
 * decrypt the HELLO. */
static void receive_session(struct channel *c)
{
	struct sealed_head head;
	struct span body;
	void *message = NULL;
	size_t size = 0;

	if (!receive_bytes(c, &message, &size))
		return;
	if (!is_sealed((struct span){message, size})) {
		c->seal = CHANNEL_DENIED;
	} else if (sealed_decode(c->secret, message, size, c->last.nonce, &head, &body) == 0 &&
		   head.kind == SEALED_SESSION) {
		memcpy(c->last.session, head.session, sizeof(head.session));
		c->last.seq = 0;
		c->seal = CHANNEL_OPEN;
	}
	nn_freemsg(message);
}

/* Sends the next piece of a request that is too large for one message. The last piece has the kind
 * SEALED_REQUEST, which makes the endpoint execute the request. */
static int send_next_piece(struct channel *c)
{
	size_t left = c->rest.size - c->rest_at;
	size_t size = left < SEALED_PIECE_MAX ? left : SEALED_PIECE_MAX;
	int rc = send_sealed(c, size < left ? SEALED_PART : SEALED_REQUEST, c->last.seq + 1,
			     (struct span){c->rest.data + c->rest_at, size});

	c->rest_at += size;
	if (rc || size == left)
		writer_free(&c->rest);
	return rc;
}

static int send_sealed_request(struct channel *c, struct span bytes)
{
	writer_free(&c->rest);
	if (bytes.size <= SEALED_PIECE_MAX)
		return send_sealed(c, SEALED_REQUEST, c->last.seq + 1, bytes);
	writer_raw(&c->rest, bytes.data, bytes.size);
	c->rest_at = 0;
	return send_next_piece(c);
}

/* Sends the request, or advances the handshake and returns -EAGAIN. Idle sessions are renewed. */
int channel_send(struct channel *c, struct span bytes)
{
	if (c->seal == CHANNEL_PLAIN)
		return send_bytes(c, bytes);
	if (c->seal == CHANNEL_OPEN && clock_mono_ns() - c->used_ns > CHANNEL_IDLE_NS)
		c->seal = CHANNEL_NEW;
	if (c->seal == CHANNEL_NEW)
		send_hello(c);
	else if (c->seal == CHANNEL_HELLO_SENT)
		receive_session(c);
	return c->seal == CHANNEL_OPEN ? send_sealed_request(c, bytes) : -EAGAIN;
}

int channel_ready_fd(const struct channel *c)
{
	return c->seal == CHANNEL_HELLO_SENT ? c->receive_fd : c->send_fd;
}

/* Returns 1 with the reply in *body, inside the new *message; 0 if none yet; or an errno. */
int channel_receive(struct channel *c, void **message, struct span *body)
{
	struct sealed_head head;
	void *received = NULL;
	size_t size = 0;

	if (!receive_bytes(c, &received, &size))
		return 0;
	*body = (struct span){received, size};
	if (c->seal == CHANNEL_PLAIN) {
		*message = received;
		return 1;
	}
	int rc = sealed_decode(c->secret, received, size, c->last.nonce, &head, body);
	/* An empty answer acknowledges one piece of a large request, so send the next. */
	if (rc == 0 && head.kind == SEALED_ANSWER && body->size == 0 && c->rest.size > 0) {
		nn_freemsg(received);
		return send_next_piece(c) ? -ECONNRESET : 0;
	}
	if (rc == 0 && head.kind == SEALED_ANSWER) {
		*message = received;
		return 1;
	}
	nn_freemsg(received);
	if (rc) /* Ignore a message that fails authentication: it may be forged. */
		return 0;
	c->seal = CHANNEL_NEW; /* An authentic non-answer: the endpoint has lost our session. */
	return -ECONNRESET;
}

void channel_message_free(void *message)
{
	if (message)
		nn_freemsg(message);
}

static bool has_statistic(const struct channel *c, int statistic)
{
	return nn_get_statistic(c->socket, statistic) > 0;
}

bool channel_denied(const struct channel *c)
{
	return c->seal == CHANNEL_DENIED;
}

bool channel_refused(const struct channel *c)
{
	return !has_statistic(c, NN_STAT_ESTABLISHED_CONNECTIONS) &&
	       has_statistic(c, NN_STAT_CONNECT_ERRORS);
}

/* Makes a lost connection wake the epoll descriptor `alarm`. nanomsg has no signal for that, but it
 * then resets the eventfd `send_fd` by reading it, and each read is an edge of EPOLLOUT. The
 * statistics may show the loss only later. */
void channel_set_alarm(struct channel *c, int alarm)
{
	struct epoll_event reset = {.events = EPOLLOUT | EPOLLET, .data.fd = c->send_fd};

	c->has_alarm = epoll_ctl(alarm, EPOLL_CTL_ADD, c->send_fd, &reset) == 0;
}

/* Returns true if a loss would raise the alarm, because `send_fd` has not been reset yet. */
bool channel_is_armed(const struct channel *c)
{
	return c->has_alarm && poll(&(struct pollfd){.fd = c->send_fd, .events = POLLIN}, 1, 0) > 0;
}

bool channel_broken(const struct channel *c)
{
	return has_statistic(c, NN_STAT_BROKEN_CONNECTIONS) ||
	       has_statistic(c, NN_STAT_DROPPED_CONNECTIONS);
}
