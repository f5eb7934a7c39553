/* outbound.c: sets a timeout on the TCP connection to a peer, and reads its statistics. nanomsg
 * hides its sockets, so they are found through /proc/self/fd. It also reports no closed
 * connection, so a separate, idle one watches for the exit of a peer. */
#include "raft/transport/outbound.h"

#include "base/clock.h"

#include <dirent.h>
#include <errno.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

/* A leader hands over after a link has been silent for 5 seconds. A shorter timeout would revive a
 * bad link just often enough to prevent that. */
#define UNACKNOWLEDGED_MS_MAX 8000
/* An exit can take two attempts to connect, because the listener may close last. */
#define CONNECTS_PER_S_MAX 4

/* Returns true and fills `info` if `fd` is a TCP connection to the numeric HOST:PORT `address`. */
static bool leads_to(int fd, const char *address, struct tcp_info *info)
{
	struct sockaddr_storage peer;
	socklen_t size = sizeof(peer), info_size = sizeof(*info);
	char host[HOST_BYTES], peer_host[HOST_BYTES], peer_port[NI_MAXSERV];
	uint16_t port;

	return getpeername(fd, (struct sockaddr *)&peer, &size) == 0 &&
	       getnameinfo((struct sockaddr *)&peer, size, peer_host, sizeof(peer_host), peer_port,
			   sizeof(peer_port), NI_NUMERICHOST | NI_NUMERICSERV) == 0 &&
	       host_port_split(address, host, &port) && strcmp(host, peer_host) == 0 &&
	       port == strtoul(peer_port, NULL, 10) &&
	       getsockopt(fd, IPPROTO_TCP, TCP_INFO, info, &info_size) == 0;
}

/* Sets the timeout on all connections to `address`. Returns the one that sent last, or -1. */
int outbound_set_timeout(const char *address, int except_fd)
{
	DIR *descriptors = opendir("/proc/self/fd");
	uint32_t idle_ms = UINT32_MAX;
	int found = -1;

	if (!descriptors)
		return -1;
	for (struct dirent *e; (e = readdir(descriptors));) {
		const int fd = (int)strtol(e->d_name, NULL, 10);
		struct tcp_info info = {0};
		if (fd == except_fd || !leads_to(fd, address, &info))
			continue;
		setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){UNACKNOWLEDGED_MS_MAX},
			   sizeof(int));
		if (info.tcpi_last_data_sent <= idle_ms) {
			idle_ms = info.tcpi_last_data_sent;
			found = fd;
		}
	}
	closedir(descriptors);
	return found;
}

void outbound_measure(int fd, const char *address, struct peer_link *out)
{
	struct tcp_info info = {0};

	if (!leads_to(fd, address, &info))
		return;
	out->packets = info.tcpi_data_segs_out;
	/* Retransmissions that arrived as duplicates (DSACK) were only late, and not lost. */
	out->packets_lost =
		info.tcpi_total_retrans - MIN(info.tcpi_dsack_dups, info.tcpi_total_retrans);
	out->round_trip_ms = info.tcpi_rtt / 1000;
}

/* Closes the watch's connection, and starts another if it has an address and the rate allows. */
static void watch_reconnect(struct exit_watch *w, int epoll_fd)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
	const int64_t now_ns = clock_mono_ns();
	struct addrinfo *to;
	char host[HOST_BYTES];

	if (w->fd >= 0) {
		epoll_ctl(epoll_fd, EPOLL_CTL_DEL, w->fd, NULL);
		close(w->fd);
	}
	w->fd = -1;
	if (now_ns < w->connect_ns || !host_port_split(w->address, host, &(uint16_t){0}) ||
	    getaddrinfo(host, strrchr(w->address, ':') + 1, &hints, &to) != 0)
		return;
	w->connect_ns = MAX(w->connect_ns, now_ns - NS_PER_S) + NS_PER_S / CONNECTS_PER_S_MAX;
	w->fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	/* After any failure here, the next recv fails too. */
	if (w->fd >= 0 &&
	    (connect(w->fd, to->ai_addr, to->ai_addrlen) == 0 || errno == EINPROGRESS))
		epoll_ctl(epoll_fd, EPOLL_CTL_ADD, w->fd, &(struct epoll_event){.events = EPOLLIN});
	freeaddrinfo(to);
}

/* Returns true, once, when a peer that had greeted this watch refuses a new connection. */
bool outbound_exited(struct exit_watch *w, const char *address, int epoll_fd)
{
	/* The greeting of a PUSH socket. nanomsg closes a connection that sends none. */
	static const char greeting[8] = {0, 'S', 'P', 0, 0, 0x50, 0, 0};
	char theirs[sizeof(greeting)];

	if (strcmp(w->address, address) != 0) {
		snprintf(w->address, sizeof(w->address), "%s", address);
		w->was_alive = false;
		w->connect_ns = 0;
		watch_reconnect(w, epoll_fd);
	}
	const ssize_t size = w->fd < 0 ? 0 : recv(w->fd, theirs, sizeof(theirs), 0);
	const bool exited = size < 0 && errno == ECONNREFUSED && w->was_alive;
	if (size == sizeof(theirs))
		w->was_alive = send(w->fd, greeting, sizeof(greeting), MSG_NOSIGNAL) > 0;
	else if (size >= 0 || errno != EAGAIN)
		watch_reconnect(w, epoll_fd);
	w->was_alive &= !exited;
	return exited;
}
