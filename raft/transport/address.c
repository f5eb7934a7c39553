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

int peer_lookup_url(struct host_lookup *l, char url[PEER_URL_BYTES])
{
	memcpy(url, SCHEME, sizeof(SCHEME));
	return resolver_poll(l, url + strlen(SCHEME));
}

int peer_address_listen_url(const char *address, char url[PEER_URL_BYTES])
{
	memcpy(url, SCHEME, sizeof(SCHEME));
	return host_port_resolve_local(address, url + strlen(SCHEME));
}

const char *peer_url_address(const char *url)
{
	return url + strlen(SCHEME);
}

void peer_url_widen(char url[PEER_URL_BYTES])
{
	char all[HOST_PORT_NUMERIC_BYTES];

	snprintf(all, sizeof(all), "*%s", strrchr(url, ':'));
	peer_address_listen_url(all, url);
}

/* Sets `out` to `listen`, or for a wildcard to the local address from which `url` is reached. */
void peer_address_toward(const char *listen, const char *url, char *out, size_t size)
{
	char host[HOST_BYTES], source[HOST_PORT_NUMERIC_BYTES];
	uint16_t port;

	bool wildcard =
		host_port_split(listen, host, &port) &&
		(strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0);
	bool routed = wildcard && host_port_source(peer_url_address(url), port, source);
	snprintf(out, size, "%s", routed ? source : listen);
}
