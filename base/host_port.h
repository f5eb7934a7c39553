/* host_port.h: parses and resolves network addresses of the form HOST:PORT.
 *
 * HOST is a name, an IPv4 address, or an IPv6 address in brackets: [fd00::1]:7701. In an address
 * to listen on, the HOST `*` stands for all addresses of this machine. Any thread may call these
 * functions. */
#ifndef TALLY_BASE_HOST_PORT_H
#define TALLY_BASE_HOST_PORT_H

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HOST_PORT_MEMBER 7701 /* The default port for connections between members. */
#define HOST_PORT_CLIENT 7800 /* The default port of client=. */
#define HOST_BYTES 256        /* The buffer size for a HOST. */
#define HOST_PORT_NUMERIC_BYTES 64

/* Splits HOST:PORT, and strips the brackets of an IPv6 address. Returns false if the text is
 * malformed or has no port. */
bool host_port_split(const char *text, char host[HOST_BYTES], uint16_t *port);
/* Turns HOST[:PORT], as a user types it, into the canonical HOST:PORT that strcmp can compare. If
 * `default_port` is 0, the text must have a port. An IPv6 address without a port needs no brackets,
 * unless its last group looks like a port. Returns 0, or -EINVAL if the text is malformed or too
 * long for `out`. */
int host_port_parse(const char *text, uint16_t default_port, char *out, size_t out_size);
/* Like host_port_parse, but a name without a port must resolve. Any mistyped word would otherwise
 * pass as an address. May block on DNS. */
int host_port_parse_known(const char *text, uint16_t default_port, char *out, size_t out_size);
/* Writes HOST:PORT, with an IPv6 address in brackets and in canonical form. Use it for a host that
 * nobody has typed, because host_port_parse takes fd00::1:7701 for a mistake. Returns 0, or -EINVAL
 * if `out` is too small. */
int host_port_format(const char *host, uint16_t port, char *out, size_t out_size);
/* Writes the HOST of `address` with `port`, which is ":PORT". Fails like host_port_parse. */
int host_port_join(const char *address, const char *port, char *out, size_t out_size);
/* Returns true if a HOST from host_port_split means all addresses of this machine. */
bool host_is_wildcard(const char *host);
/* Returns true if HOST is an IP address, so that resolving it never blocks. */
bool host_port_is_numeric(const char *text);

/* Resolves HOST:PORT to the numeric address to connect to. IPv4 is preferred, unless only the IPv6
 * address has a route. If the name has several addresses, it takes the first that accepts a test
 * connection. May block on DNS and on those tests. Returns 0, -EINVAL for a malformed address, or
 * -ENOENT for an unknown name. */
int host_port_resolve(const char *text, char numeric[HOST_PORT_NUMERIC_BYTES]);
/* Does the same, but begins with the next address after each of the caller's failures, because a
 * node that hangs still accepts connections. */
int host_port_resolve_next(const char *text, unsigned failures,
			   char numeric[HOST_PORT_NUMERIC_BYTES]);
/* Resolves HOST:PORT to the numeric address to bind. Addresses of this machine are preferred, among
 * them those that are not loopback, and then IPv4. Blocks and fails like host_port_resolve. */
int host_port_resolve_local(const char *text, char numeric[HOST_PORT_NUMERIC_BYTES]);
/* Returns 0 if a TCP socket could bind the numeric address now, or else the error of bind(2). */
int host_port_can_bind(const char *numeric);
/* Returns a non-blocking socket that listens on the numeric address, or a negative errno. The
 * machine need not have that address yet. */
int host_port_listen(const char *numeric, int backlog);
/* Returns true if the name `text` is not localhost, but resolves to the loopback address `numeric`.
 * Debian maps a machine's own name to 127.0.1.1, which other machines cannot reach. */
bool host_port_hides_loopback(const char *text, const char *numeric);
/* Like host_port_hides_loopback, but only for 127.0.1.1. */
bool host_port_is_own_alias(const char *text, const char *numeric);
/* Writes the source address that this machine uses to reach the numeric address `to`, with `port`
 * as its port. Sends nothing, and never blocks. Returns false if there is no route. */
bool host_port_source(const char *to, uint16_t port, char numeric[HOST_PORT_NUMERIC_BYTES]);

#endif
