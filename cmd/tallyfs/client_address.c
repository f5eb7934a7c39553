/* Completes client=:PORT and etcd=:PORT with the host of the node's member address. */
#include "cmd/tallyfs/client_address.h"

#include "base/host_port.h"
#include "base/log.h"
#include "store/node/cluster/identity.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

int client_address_complete(const char *own, const char *port, char buffer[STORE_ADDRESS_MAX])
{
	char numeric[HOST_PORT_NUMERIC_BYTES] = "";
	int error = host_port_join(own, port, buffer, STORE_ADDRESS_MAX);

	if (!error)
		error = host_port_resolve_local(buffer, numeric);
	if (!error)
		error = host_port_can_bind(numeric);
	/* Listens on all addresses if the member's address is not local, or if /etc/hosts maps its
	 * name to 127.0.1.1. The Raft port does the same. */
	if (error == -EADDRNOTAVAIL || (!error && strncmp(numeric, "127.0.1.1:", 10) == 0 &&
					host_port_hides_loopback(buffer, numeric))) {
		snprintf(buffer, STORE_ADDRESS_MAX, "%s%s", numeric[0] == '[' ? "[::]" : "0.0.0.0",
			 port);
		error = host_port_can_bind(buffer);
	}
	return error;
}

const char *client_address_choose(const struct store_config *config, const char *option,
				  char buffer[STORE_ADDRESS_MAX])
{
	char own[STORE_ADDRESS_MAX] = "";

	if (option[0] != ':')
		return option[0] ? option : NULL;
	identity_read_address(config->data, own);
	const int error =
		client_address_complete(config->listen ? config->listen : own, option, buffer);
	if (error)
		log_warn("client=%s: cannot listen: %s; this node serves no mirrors", option,
			 strerror(-error));
	return error ? NULL : buffer;
}
