/* Limits the inbound TCP connections of a port. nanomsg hides its sockets, so they are found
 * through /proc/self/fd. The idlest connections of the host with the most are closed first. */
#include "base/conn_limit.h"

#include "base/alloc.h"
#include "base/fd_limit.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

/* The size of the protocol header that nanomsg sends at the start of each connection. */
#define GREETING_BYTES 8u
/* This is the value of TCP_ESTABLISHED. The header that defines that constant cannot be included,
 * because it conflicts with <linux/tcp.h>. */
#define ESTABLISHED 1

struct inbound {
	int fd;
	struct in6_addr host; /* The peer's IPv6 address, or its IPv4 address padded with zeros. */
	uint32_t idle_ms;
	/* The rank of this connection among those from the same host. The connection that has been
	 * idle longest has the highest rank. */
	unsigned rank;
};

void conn_limit_open(struct conn_limit *v, const char *address, unsigned max)
{
	const char *colon = strrchr(address, ':');

	*v = (struct conn_limit){.max = max,
				 .port = colon ? (uint16_t)strtoul(colon + 1, NULL, 10) : 0};
	v->descriptors = opendir("/proc/self/fd");
}

void conn_limit_close(struct conn_limit *v)
{
	if (v->descriptors)
		closedir(v->descriptors);
	v->descriptors = NULL;
}

union ip_address {
	struct sockaddr any;
	struct sockaddr_in in;
	struct sockaddr_in6 in6;
};

/* Returns the port of an IP socket address, and 0 for any other family. */
static uint16_t port_of(const union ip_address *a)
{
	if (a->any.sa_family == AF_INET6)
		return ntohs(a->in6.sin6_port);
	return a->any.sa_family == AF_INET ? ntohs(a->in.sin_port) : 0;
}

void conn_enable_keepalive(int fd)
{
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){30}, sizeof(int));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){10}, sizeof(int));
}

void conn_limit_tune_listener(struct conn_limit *v)
{
	if (!v->descriptors)
		return;
	rewinddir(v->descriptors);
	for (struct dirent *e; (e = readdir(v->descriptors));) {
		const int fd = (int)strtol(e->d_name, NULL, 10);
		union ip_address here = {0};
		int listens = 0;
		socklen_t here_size = sizeof(here), listens_size = sizeof(listens);
		if (getsockname(fd, &here.any, &here_size) == 0 && port_of(&here) == v->port &&
		    getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &listens_size) == 0 &&
		    listens) {
			listen(fd, SOMAXCONN); /* A second listen(2) only changes the backlog. */
			conn_enable_keepalive(fd); /* Accepted connections inherit this. */
		}
	}
}

static struct in6_addr host_of(const union ip_address *a)
{
	struct in6_addr host = {0};

	if (a->any.sa_family == AF_INET6)
		return a->in6.sin6_addr;
	memcpy(&host, &a->in.sin_addr, sizeof(a->in.sin_addr));
	return host;
}

/* Returns true and fills `out` if `fd` is an established inbound TCP connection to the port. */
static bool inbound_from_fd(const struct conn_limit *v, int fd, struct inbound *out)
{
	union ip_address here = {0}, there = {0};
	struct tcp_info info = {0};
	socklen_t here_size = sizeof(here), there_size = sizeof(there), info_size = sizeof(info);

	if (getsockname(fd, &here.any, &here_size) != 0 || port_of(&here) != v->port)
		return false;
	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &info_size) != 0 ||
	    info.tcpi_state != ESTABLISHED || getpeername(fd, &there.any, &there_size) != 0)
		return false;
	bool only_greeted = info.tcpi_bytes_received <= GREETING_BYTES; /* Counts as idlest. */
	uint32_t idle_ms = only_greeted ? UINT32_MAX : info.tcpi_last_data_recv;
	*out = (struct inbound){.fd = fd, .host = host_of(&there), .idle_ms = idle_ms};
	return true;
}

static struct inbound *inbound_list(struct conn_limit *v, unsigned *count)
{
	unsigned capacity = 0;
	struct inbound *list = NULL, one;

	*count = 0;
	rewinddir(v->descriptors);
	for (struct dirent *e; (e = readdir(v->descriptors));) {
		if (e->d_name[0] == '.' ||
		    !inbound_from_fd(v, (int)strtol(e->d_name, NULL, 10), &one))
			continue;
		ARRAY_RESERVE(list, capacity, *count + 1);
		list[(*count)++] = one;
	}
	return list;
}

static int by_host(const void *a, const void *b)
{
	const struct inbound *x = a, *y = b;
	int order = memcmp(&x->host, &y->host, sizeof(x->host));
	if (order != 0)
		return order;
	return (x->idle_ms > y->idle_ms) - (x->idle_ms < y->idle_ms);
}

static int highest_rank_first(const void *a, const void *b)
{
	const struct inbound *x = a, *y = b;
	if (x->rank != y->rank)
		return x->rank > y->rank ? -1 : 1;
	return (x->idle_ms < y->idle_ms) - (x->idle_ms > y->idle_ms);
}

/* Ranks the connections of each host by idle time, and sorts the highest ranks to the front. */
static void inbound_sort(struct inbound *list, unsigned count)
{
	qsort(list, count, sizeof(*list), by_host);
	for (unsigned i = 1; i < count; i++)
		if (IN6_ARE_ADDR_EQUAL(&list[i].host, &list[i - 1].host))
			list[i].rank = list[i - 1].rank + 1;
	qsort(list, count, sizeof(*list), highest_rank_first);
}

/* Returns the number of connections closed. It scans only if the count `accepted` has changed. */
unsigned conn_limit_enforce(struct conn_limit *v, uint64_t accepted, int64_t now_ns)
{
	unsigned count;

	if (!v->descriptors || accepted == v->accepted || now_ns < v->due_ns)
		return 0;
	v->accepted = accepted;
	v->due_ns = now_ns + CONN_LIMIT_PAUSE_NS;
	unsigned quarter = fd_limit_get() / 4, max = v->max < quarter ? v->max : quarter;
	struct inbound *list = inbound_list(v, &count);
	unsigned closed = count > max ? count - max : 0;
	if (closed > 0)
		inbound_sort(list, count);
	/* Shut the excess sockets down, but do not close them. nanomsg owns the descriptors, and
	 * closes each one when it notices the EOF. */
	for (unsigned i = 0; i < closed; i++)
		shutdown(list[i].fd, SHUT_RDWR);
	free(list);
	return closed;
}
