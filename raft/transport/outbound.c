/* outbound.c: sets a timeout on the TCP connection to a peer, and reads its statistics. nanomsg
 * hides its sockets, so they are found through /proc/self/fd. */
#include "raft/transport/outbound.h"

#include "base/host_port.h"

#include <dirent.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* A leader hands over after a link has been silent for 5 seconds. A shorter timeout would revive a
 * bad link just often enough to prevent that. */
#define UNACKNOWLEDGED_MS_MAX 8000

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

int outbound_set_timeout(const char *address)
{
	DIR *descriptors = opendir("/proc/self/fd");
	uint32_t idle_ms = UINT32_MAX;
	int found = -1;

	if (!descriptors)
		return -1;
	for (struct dirent *e; (e = readdir(descriptors));) {
		const int fd = (int)strtol(e->d_name, NULL, 10);
		struct tcp_info info = {0};
		if (!leads_to(fd, address, &info))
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
