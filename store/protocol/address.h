/*
 * address.h: the addresses of endpoints, and their nanomsg URLs. An address has one of three forms:
 *
 *   HOST:PORT         The client= address of a node.
 *   HOST:PORT*WEIGHT  The same, with a weight from 1 to 1000 for load balancing.
 *   DATA              The data directory of a local node. It has a slash, or is a directory
 *                     that belongs to root or the caller.
 *
 * base/host_port.h describes HOST. The port defaults to 7800.
 */
#ifndef TALLY_STORE_PROTOCOL_ADDRESS_H
#define TALLY_STORE_PROTOCOL_ADDRESS_H

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ADDRESS_URL_MAX 128 /* The buffer size for a URL. It equals NN_SOCKADDR_MAX. */
#define ADDRESS_WEIGHT_MAX 1000u

struct address {
	/* The address with its port, and without the weight. The struct owns this string. */
	char *text;
	uint32_t weight;
	unsigned failures; /* The caller counts them, so that a name's next address is tried. */
	bool local; /* True if the address is the data directory of a node on this machine. */
	/*
	 * A descriptor of the data directory if its path is too long for a unix socket, or else -1.
	 */
	int dir_fd;
};

/* Parses an address. Only a host name without a port causes a DNS lookup. If the address is
 * malformed, returns -EINVAL and writes one line into `why`. */
int address_parse(const char *text, size_t size, struct address *out, struct error *why);
/* Returns true if an address without a weight has the form DATA. */
bool address_is_local(const char *text);
void address_done(struct address *a);
/* Checks for errors that would make every connection to a local node fail. Returns -EACCES if this
 * user may not use its socket, -ENOENT if its data directory is missing, and otherwise 0. */
int address_check_access(const struct address *a);
/* Writes the URL to connect to, valid as long as `a`, into url[ADDRESS_URL_MAX]. A directory too
 * long for a socket path is reached through a->dir_fd. A host name causes a DNS lookup. Returns
 * -ENOENT for a missing directory, and -EHOSTUNREACH for an unknown host. */
int address_url(struct address *a, char *url);

/* Writes the URL of the unix socket DATA/ctl. A socket path may have only 107 bytes, so a longer
 * path is reached through a descriptor of DATA. *dir_fd receives this descriptor, or -1. The caller
 * closes the descriptor after the socket. */
int address_ipc_url(const char *data, char *url, int *dir_fd);

#endif
