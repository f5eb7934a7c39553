/* address.c: parses and resolves HOST:PORT addresses. */
#include "raft/transport/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define HOST_BYTES 256

static bool split_host_port(const char *address, char host[HOST_BYTES], uint16_t *port)
{
	const char *colon = strrchr(address, ':');
	if (!colon || colon == address || (size_t)(colon - address) >= HOST_BYTES)
		return false;
	const char *digits = colon + 1;
	size_t length = strlen(digits);
	if (length == 0 || length > 5 || strspn(digits, "0123456789") != length)
		return false;
	unsigned long value = strtoul(digits, NULL, 10);
	if (value == 0 || value > UINT16_MAX)
		return false;
	memcpy(host, address, (size_t)(colon - address));
	host[colon - address] = '\0';
	if (strpbrk(host, ":/; \t"))
		return false;
	*port = (uint16_t)value;
	return true;
}

bool peer_address_valid(const char *address)
{
	char host[HOST_BYTES];
	uint16_t port;

	return split_host_port(address, host, &port);
}

bool peer_address_is_numeric(const char *address)
{
	char host[HOST_BYTES];
	uint16_t port;
	struct in_addr in;

	return split_host_port(address, host, &port) && inet_pton(AF_INET, host, &in) == 1;
}

int peer_address_url(const char *address, char url[PEER_URL_BYTES])
{
	char host[HOST_BYTES];
	char numeric[INET_ADDRSTRLEN];
	uint16_t port;
	struct addrinfo hints = {
		.ai_family = AF_INET, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
	struct addrinfo *found = NULL;

	if (!split_host_port(address, host, &port))
		return -EINVAL;
	if (strcmp(host, "*") == 0) {
		snprintf(url, PEER_URL_BYTES, "tcp://*:%u", port);
		return 0;
	}
	if (getaddrinfo(host, NULL, &hints, &found) != 0)
		return -ENOENT;
	const struct sockaddr_in *in = (const struct sockaddr_in *)(const void *)found->ai_addr;
	inet_ntop(AF_INET, &in->sin_addr, numeric, sizeof(numeric));
	freeaddrinfo(found);
	snprintf(url, PEER_URL_BYTES, "tcp://%s:%u", numeric, port);
	return 0;
}

void peer_address_toward(const char *listen, const char *url, char *out, size_t size)
{
	char host[HOST_BYTES];
	uint16_t port, other_port;
	struct sockaddr_in in = {.sin_family = AF_INET};
	socklen_t in_size = sizeof(in);

	snprintf(out, size, "%s", listen);
	if (!split_host_port(listen, host, &port) ||
	    (strcmp(host, "*") != 0 && strcmp(host, "0.0.0.0") != 0))
		return;
	if (!split_host_port(url + strlen("tcp://"), host, &other_port) ||
	    inet_pton(AF_INET, host, &in.sin_addr) != 1)
		return;
	in.sin_port = htons(other_port);
	/* Connecting a UDP socket sends nothing, but makes the kernel choose a source address. */
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return;
	if (connect(fd, (struct sockaddr *)&in, sizeof(in)) == 0 &&
	    getsockname(fd, (struct sockaddr *)&in, &in_size) == 0)
		snprintf(out, size, "%s:%u", inet_ntop(AF_INET, &in.sin_addr, host, sizeof(host)),
			 port);
	close(fd);
}
