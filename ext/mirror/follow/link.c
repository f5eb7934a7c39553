/* A mirror's TCP connection to its upstream. It speaks to a nanomsg REP socket directly, following
 * nanomsg's RFC "TCP Mapping for Scalability Protocols". Integers are big-endian.
 *
 *   header   0, 'S', 'P', 0, u16 protocol (48 for REQ, 49 for REP), u16 0; each side sends it first
 *   message  u64 size of the rest, u32 request id with its top bit set, body */
#include "ext/mirror/follow/link.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/host_port.h"
#include "ext/mirror/feed/message.h"

#include <endian.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define HEADER_BYTES 8u
#define SIZE_BYTES 8u
#define ID_BYTES 4u
/* The time that an upstream has to send its protocol header. The kernel accepts connections for a
 * frozen daemon too, so only the header shows that the daemon runs. */
#define GREETING_NS INT64_C(2000000000)
/* No answer may take longer than this, however steadily its bytes arrive. */
#define ANSWER_NS_MAX INT64_C(120000000000)

static const uint8_t own_header[HEADER_BYTES] = {0, 'S', 'P', 0, 0, 48, 0, 0};
static const uint8_t peer_header[HEADER_BYTES] = {0, 'S', 'P', 0, 0, 49, 0, 0};
static const uint8_t request_id[ID_BYTES] = {0x80, 0, 0, 1};

int link_open(struct link *l, const char *address)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
				       .ai_socktype = SOCK_STREAM};
	char host[HOST_BYTES], service[8];
	struct addrinfo *to;
	uint16_t port;

	ASSERT(!l->is_open);
	if (!host_port_split(address, host, &port))
		return -EINVAL;
	snprintf(service, sizeof(service), "%u", port);
	if (getaddrinfo(host, service, &hints, &to) != 0)
		return -EINVAL;
	int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int error = fd < 0 || (connect(fd, to->ai_addr, to->ai_addrlen) && errno != EINPROGRESS)
			    ? -errno
			    : 0;
	freeaddrinfo(to);
	if (error && fd >= 0)
		close(fd);
	if (error)
		return error;
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	*l = (struct link){.is_open = true, .fd = fd};
	writer_raw(&l->out, own_header, sizeof(own_header));
	return 0;
}

void link_close(struct link *l)
{
	if (l->is_open)
		close(l->fd);
	writer_free(&l->out);
	writer_free(&l->in);
	*l = (struct link){0};
}

/* Queues a request, which times out after `patience_ns` of silence. */
void link_send(struct link *l, struct span message, int64_t patience_ns)
{
	const uint64_t size = htobe64(ID_BYTES + message.size);

	ASSERT(l->is_open);
	if (l->out_sent == l->out.size)
		l->out_sent = l->out.size = 0;
	writer_raw(&l->out, &size, sizeof(size));
	writer_raw(&l->out, request_id, sizeof(request_id));
	writer_raw(&l->out, message.data, message.size);
	writer_free(&l->in);
	l->patience_ns = patience_ns;
	l->sent_ns = l->moved_ns = clock_mono_ns();
}

static int send_some(struct link *l)
{
	if (l->out_sent == l->out.size)
		return 0;
	ssize_t sent =
		send(l->fd, l->out.data + l->out_sent, l->out.size - l->out_sent, MSG_NOSIGNAL);
	if (sent < 0)
		return errno == EAGAIN || errno == EINTR ? 0 : -errno;
	l->out_sent += (size_t)sent;
	return 0;
}

/* Returns how many more bytes to read, 0 if the answer is complete, or -EPROTO. It first checks and
 * discards the peer's protocol header, which is as long as a message's size field. */
static ssize_t missing_bytes(struct link *l)
{
	uint64_t size;

	if (!l->greeted && l->in.size == HEADER_BYTES) {
		if (memcmp(l->in.data, peer_header, HEADER_BYTES) != 0)
			return -EPROTO;
		l->greeted = true;
		writer_clear(&l->in);
	}
	if (l->in.size < SIZE_BYTES)
		return (ssize_t)(SIZE_BYTES - l->in.size);
	memcpy(&size, l->in.data, sizeof(size));
	size = be64toh(size);
	if (size < ID_BYTES || size > FEED_ANSWER_BYTES_MAX)
		return -EPROTO;
	/* receive_some never reads beyond the end of an answer. */
	ASSERT(l->in.size <= SIZE_BYTES + size);
	return (ssize_t)(SIZE_BYTES + size - l->in.size);
}

/* Reads what has arrived. Returns 0 once the answer is whole, and -EAGAIN before. */
static int receive_some(struct link *l)
{
	ssize_t missing;

	while ((missing = missing_bytes(l)) > 0) {
		const size_t size = l->in.size;
		ssize_t got =
			recv(l->fd, writer_reserve(&l->in, (size_t)missing), (size_t)missing, 0);
		l->in.size = size + (size_t)MAX(got, 0);
		if (got <= 0)
			return got == 0 ? -ECONNRESET : errno == EINTR ? -EAGAIN : -errno;
		l->moved_ns = clock_mono_ns();
	}
	return (int)missing;
}

static int64_t deadline_ns(const struct link *l)
{
	return MIN(l->moved_ns + (l->greeted ? l->patience_ns : GREETING_NS),
		   l->sent_ns + ANSWER_NS_MAX);
}

/* Sends the request, and waits for the answer, which is valid until the next link_send. Returns
 * -EAGAIN, and may be called again, once `wake_fd` is readable or `until_ns` has come. */
int link_receive(struct link *l, int wake_fd, int64_t until_ns, uint8_t **answer, size_t *size)
{
	int error;

	ASSERT(l->is_open);
	while (!(error = send_some(l))) {
		const int64_t left_ns = MIN(until_ns, deadline_ns(l)) - clock_mono_ns();
		struct pollfd fds[] = {
			{.fd = l->fd, .events = POLLIN | (l->out_sent < l->out.size ? POLLOUT : 0)},
			{.fd = wake_fd, .events = POLLIN}};
		poll(fds, 2, left_ns > 0 ? (int)(left_ns / NS_PER_MS) + 1 : 0);
		error = fds[0].revents ? receive_some(l) : -EAGAIN;
		if (!error) {
			*answer = l->in.data + SIZE_BYTES + ID_BYTES;
			*size = l->in.size - SIZE_BYTES - ID_BYTES;
		}
		if (error != -EAGAIN)
			return error;
		if (clock_mono_ns() >= deadline_ns(l))
			return -ETIMEDOUT;
		if (fds[1].revents || clock_mono_ns() >= until_ns)
			return -EAGAIN;
	}
	return error;
}
