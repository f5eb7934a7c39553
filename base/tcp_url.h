/* tcp_url.h: prepares a nanomsg socket for an IPv4 or IPv6 URL. */
#ifndef TALLY_BASE_TCP_URL_H
#define TALLY_BASE_TCP_URL_H

#include <nanomsg/nn.h>
#include <string.h>

/* Sets the socket's address family to that of a numeric URL, such as tcp://[fd00::1]:7701. Call it
 * before each nn_bind or nn_connect, while the socket has no other endpoint. A nanomsg socket
 * cannot serve both families. */
static inline void tcp_url_set_family(int socket, const char *url)
{
	int ipv4_only = strncmp(url, "tcp://[", strlen("tcp://[")) != 0;

	(void)nn_setsockopt(socket, NN_SOL_SOCKET, NN_IPV4ONLY, &ipv4_only, sizeof(ipv4_only));
}

#endif
