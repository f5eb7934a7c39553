/* Parses HOST:PORT, and chooses among the IPv4 and IPv6 addresses of a name. */
#include "base/host_port.h"

#include "base/loopback.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DIGITS "0123456789"
/* Of a name's addresses, this many are tried. Each has this head start on the next (RFC 8305). */
#define CANDIDATES_MAX 16u
#define HEAD_START_MS 250
#define RANK_MAX 7

static bool is_ipv6(const char *host)
{
	struct in6_addr in6;

	return inet_pton(AF_INET6, host, &in6) == 1;
}

/* Accepts printable ASCII, except for the delimiters of addresses in options and lists. */
static bool is_name_or_ipv4(const char *host)
{
	for (const char *c = host; *c; c++)
		if (*c <= ' ' || *c > '~' || strchr("/,=;@:[]", *c))
			return false;
	return host[0] != '\0';
}

/* Copies the HOST at the start of `text`. Returns the rest of the text, or NULL for a bad HOST. */
static const char *take_host(const char *text, char host[HOST_BYTES])
{
	bool brackets = text[0] == '[';
	const char *start = text + brackets;
	size_t size = strcspn(start, brackets ? "]" : ":");

	if (size >= HOST_BYTES || (brackets && start[size] != ']'))
		return NULL;
	memcpy(host, start, size);
	host[size] = '\0';
	return (brackets ? is_ipv6(host) : is_name_or_ipv4(host)) ? start + size + brackets : NULL;
}

/* Returns the port in ":PORT", or 0 if the text is anything else. */
static uint16_t parse_port(const char *text)
{
	if (text[0] != ':' || strlen(text + 1) > 5 || text[1 + strspn(text + 1, DIGITS)])
		return 0;
	unsigned long port = strtoul(text + 1, NULL, 10);
	return port <= UINT16_MAX ? (uint16_t)port : 0;
}

bool host_port_split(const char *text, char host[HOST_BYTES], uint16_t *port)
{
	const char *rest = take_host(text, host);

	*port = rest ? parse_port(rest) : 0;
	return *port != 0;
}

int host_port_format(const char *host, uint16_t port, char *out, size_t out_size)
{
	char canonical[INET6_ADDRSTRLEN];
	struct in6_addr in6;
	int size;

	if (inet_pton(AF_INET6, host, &in6) == 1)
		size = snprintf(out, out_size, "[%s]:%u",
				inet_ntop(AF_INET6, &in6, canonical, sizeof(canonical)), port);
	else
		size = snprintf(out, out_size, "%s:%u", host, port);
	return (size_t)size < out_size ? 0 : -EINVAL;
}

int host_port_parse(const char *text, uint16_t default_port, char *out, size_t out_size)
{
	char host[HOST_BYTES];

	/* A bare IPv6 address gets the default port, unless it ends in four or more digits. In
	 * fd00::1:7701, the user has probably meant port 7701 and forgotten the brackets. */
	if (default_port && is_ipv6(text) && strspn(strrchr(text, ':') + 1, DIGITS) < 4)
		return host_port_format(text, default_port, out, out_size);
	const char *rest = take_host(text, host);
	if (!rest)
		return -EINVAL;
	uint16_t port = rest[0] ? parse_port(rest) : default_port;
	/* Text that has only digits, such as 7701, is a port without a host, and is rejected. The C
	 * library would read it as an IPv4 address. */
	if (port == 0 || !text[strspn(text, DIGITS)])
		return -EINVAL;
	return host_port_format(host, port, out, out_size);
}

/* A word without a port may be a typo, so it is accepted only if it resolves. */
int host_port_parse_known(const char *text, uint16_t default_port, char *out, size_t out_size)
{
	char numeric[HOST_PORT_NUMERIC_BYTES];

	if (host_port_parse(text, default_port, out, out_size))
		return -EINVAL;
	return strchr(text, ':') || host_port_resolve_local(out, numeric) == 0 ? 0 : -EINVAL;
}

int host_port_join(const char *address, const char *port, char *out, size_t out_size)
{
	const char *colon = strrchr(address, ':');
	char text[HOST_BYTES + 16];

	if (!colon)
		return -EINVAL;
	snprintf(text, sizeof(text), "%.*s%s", (int)(colon - address), address, port);
	return host_port_parse(text, 0, out, out_size);
}

bool host_is_wildcard(const char *host)
{
	return strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

bool host_port_is_numeric(const char *text)
{
	char host[HOST_BYTES];
	uint16_t port;
	struct in_addr in;

	return host_port_split(text, host, &port) &&
	       (is_ipv6(host) || inet_pton(AF_INET, host, &in) == 1);
}

/* Writes the IP address of a sockaddr_in or sockaddr_in6, and `port`, as HOST:PORT. */
static void format_numeric(const void *socket_address, uint16_t port,
			   char numeric[HOST_PORT_NUMERIC_BYTES])
{
	const struct sockaddr_in *in = socket_address;
	const struct sockaddr_in6 *in6 = socket_address;
	char host[INET6_ADDRSTRLEN] = "";

	if (in->sin_family == AF_INET)
		inet_ntop(AF_INET, &in->sin_addr, host, sizeof(host));
	else
		inet_ntop(AF_INET6, &in6->sin6_addr, host, sizeof(host));
	host_port_format(host, port, numeric, HOST_PORT_NUMERIC_BYTES);
}

/* Writes the source address for a connection to `to`. Returns false if there is no route.
 * Connecting a UDP socket sends nothing, but makes the kernel choose a source address. */
static bool find_source(const struct addrinfo *to, struct sockaddr_storage *source)
{
	socklen_t size = sizeof(*source);
	int fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	bool found = connect(fd, to->ai_addr, to->ai_addrlen) == 0 &&
		     getsockname(fd, (struct sockaddr *)source, &size) == 0;
	close(fd);
	return found;
}

/* Returns true if the address belongs to this machine, which a test bind(2) shows. */
static bool is_local(const struct addrinfo *a)
{
	int fd = socket(a->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	bool bound = bind(fd, a->ai_addr, a->ai_addrlen) == 0;
	close(fd);
	return bound;
}

/* A host name can resolve to several IP addresses, of which those with a high rank are preferred.
 * rank_remote ranks an address to connect to, and rank_local an address to listen on. */
static int rank_remote(const struct addrinfo *a)
{
	struct sockaddr_storage source;

	return 2 * find_source(a, &source) + (a->ai_family == AF_INET);
}

static int rank_local(const struct addrinfo *a)
{
	char numeric[HOST_PORT_NUMERIC_BYTES];

	format_numeric(a->ai_addr, 1, numeric); /* is_loopback needs a port, and any will do. */
	return 4 * is_local(a) + 2 * !is_loopback(numeric) + (a->ai_family == AF_INET);
}

/* Converts a numeric HOST:PORT, or returns NULL. The caller calls freeaddrinfo. */
static struct addrinfo *numeric_address(const char *numeric)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
	struct addrinfo *a = NULL;
	char host[HOST_BYTES];
	uint16_t port;

	return host_port_split(numeric, host, &port) &&
			       getaddrinfo(host, strrchr(numeric, ':') + 1, &hints, &a) == 0
		       ? a
		       : NULL;
}

struct candidates {
	char numeric[CANDIDATES_MAX][HOST_PORT_NUMERIC_BYTES];
	unsigned count;
};

/* Resolves HOST:PORT, and lists its addresses, beginning with those that `rank` rates highest. */
static int resolve_ranked(const char *text, int (*rank)(const struct addrinfo *),
			  struct candidates *out)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	char host[HOST_BYTES];
	uint16_t port;

	out->count = 0;
	if (!host_port_split(text, host, &port))
		return -EINVAL;
	if (getaddrinfo(host, NULL, &hints, &found) != 0)
		return -ENOENT;
	for (int wanted = RANK_MAX; wanted >= 0; wanted--)
		for (const struct addrinfo *a = found; a && out->count < CANDIDATES_MAX;
		     a = a->ai_next)
			if ((found->ai_next ? rank(a) : 0) == wanted)
				format_numeric(a->ai_addr, port, out->numeric[out->count++]);
	freeaddrinfo(found);
	return 0;
}

/* Returns a non-blocking socket that has begun to connect to a numeric address, or -1. */
static int begin_connect(const char *numeric)
{
	struct addrinfo *a = numeric_address(numeric);
	int fd = a ? socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0) : -1;

	if (fd >= 0 && connect(fd, a->ai_addr, a->ai_addrlen) != 0 && errno != EINPROGRESS) {
		close(fd);
		fd = -1;
	}
	if (a)
		freeaddrinfo(a);
	return fd;
}

/* Tries the candidates in turn from `first` on, and returns one that accepts a connection. If none
 * does in time, it returns `first`. */
static unsigned find_listening(const struct candidates *all, unsigned first)
{
	struct pollfd fds[CANDIDATES_MAX];
	unsigned started = 0, found = all->count;

	while (started < all->count && found == all->count) {
		const int fd = begin_connect(all->numeric[(first + started) % all->count]);
		fds[started++] = (struct pollfd){.fd = fd, .events = POLLOUT};
		poll(fds, started, fd < 0 ? 0 : HEAD_START_MS);
		for (unsigned i = started; i-- > 0;) {
			if (fds[i].revents == POLLOUT) {
				found = i;
			} else if (fds[i].revents) {
				close(fds[i].fd);
				fds[i].fd = -1;
			}
		}
	}
	for (unsigned i = 0; i < started; i++)
		if (fds[i].fd >= 0)
			close(fds[i].fd);
	return (first + found) % all->count;
}

int host_port_resolve_next(const char *text, unsigned failures,
			   char numeric[HOST_PORT_NUMERIC_BYTES])
{
	struct candidates all;
	const int error = resolve_ranked(text, rank_remote, &all);

	if (!error)
		memcpy(numeric,
		       all.numeric[all.count > 1 ? find_listening(&all, failures % all.count) : 0],
		       HOST_PORT_NUMERIC_BYTES);
	return error;
}

int host_port_resolve(const char *text, char numeric[HOST_PORT_NUMERIC_BYTES])
{
	return host_port_resolve_next(text, 0, numeric);
}

/* Returns true if a socket that is bound to [::] accepts both IPv6 and IPv4 on this machine. */
static bool has_dual_stack(void)
{
	int ipv6_only = 1;
	socklen_t size = sizeof(ipv6_only);
	int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	getsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &ipv6_only, &size);
	close(fd);
	return !ipv6_only;
}

int host_port_resolve_local(const char *text, char numeric[HOST_PORT_NUMERIC_BYTES])
{
	char host[HOST_BYTES];
	uint16_t port;

	if (host_port_split(text, host, &port) && strcmp(host, "*") == 0)
		return host_port_format(has_dual_stack() ? "::" : "0.0.0.0", port, numeric,
					HOST_PORT_NUMERIC_BYTES);
	struct candidates all;
	const int error = resolve_ranked(text, rank_local, &all);
	if (!error)
		memcpy(numeric, all.numeric[0], HOST_PORT_NUMERIC_BYTES);
	return error;
}

enum bind_mode { BIND_IF_PRESENT, BIND_FREELY };

/* Returns a TCP socket that is bound to the numeric address, or a negative errno. With
 * BIND_FREELY, the address may be missing or tentative. IP_FREEBIND applies to IPv6 sockets too. */
static int bind_numeric(const char *numeric, enum bind_mode mode)
{
	struct addrinfo *a = numeric_address(numeric);
	int on = 1;

	if (!a)
		return -EINVAL;
	int fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0 && mode == BIND_FREELY)
		setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on));
	bool bound = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
		     bind(fd, a->ai_addr, a->ai_addrlen) == 0;
	int result = bound ? fd : -errno;
	if (fd >= 0 && !bound)
		close(fd);
	freeaddrinfo(a);
	return result;
}

int host_port_can_bind(const char *numeric)
{
	int fd = bind_numeric(numeric, BIND_IF_PRESENT);

	if (fd < 0)
		return fd;
	close(fd);
	return 0;
}

int host_port_listen(const char *numeric, int backlog)
{
	int fd = bind_numeric(numeric, BIND_FREELY);

	if (fd < 0 || listen(fd, backlog) == 0)
		return fd;
	int error = -errno;
	close(fd);
	return error;
}

bool host_port_hides_loopback(const char *text, const char *numeric)
{
	return is_loopback(numeric) && !is_loopback(text);
}

/* Debian's /etc/hosts maps the machine's own name to 127.0.1.1. */
bool host_port_is_own_alias(const char *text, const char *numeric)
{
	return !is_loopback(text) && strncmp(numeric, "127.0.1.1:", 10) == 0;
}

bool host_port_source(const char *to, uint16_t port, char numeric[HOST_PORT_NUMERIC_BYTES])
{
	struct addrinfo *found = numeric_address(to);
	struct sockaddr_storage source = {0};

	if (!found)
		return false;
	bool routed = find_source(found, &source);
	freeaddrinfo(found);
	if (routed)
		format_numeric(&source, port, numeric);
	return routed;
}
