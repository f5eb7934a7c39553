/* address.c: turns the addresses of members into nanomsg URLs. */
#include "raft/transport/address.h"

#include "base/host_port.h"

#include <stdio.h>
#include <string.h>

#define SCHEME "tcp://"

bool peer_address_valid(const char *address)
{
	char host[HOST_BYTES];
	uint16_t port;

	return host_port_split(address, host, &port);
}

int peer_address_url(const char *address, char url[PEER_URL_BYTES])
{
	strcpy(url, SCHEME);
	return host_port_resolve(address, url + strlen(SCHEME));
}

int peer_address_listen_url(const char *address, char url[PEER_URL_BYTES])
{
	strcpy(url, SCHEME);
	return host_port_resolve_local(address, url + strlen(SCHEME));
}

void peer_address_toward(const char *listen, const char *url, char *out, size_t size)
{
	char host[HOST_BYTES], source[HOST_PORT_NUMERIC_BYTES];
	uint16_t port;

	bool wildcard =
		host_port_split(listen, host, &port) &&
		(strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0);
	bool routed = wildcard && host_port_source(url + strlen(SCHEME), port, source);
	snprintf(out, size, "%s", routed ? source : listen);
}
