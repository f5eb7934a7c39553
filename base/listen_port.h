/* listen_port.h: decides where a TCP port of the daemon listens, and waits for a late address.
 *
 * At boot, the machine may not have its address yet, or its name may not resolve, as on a VPN. The
 * port then opens as soon as it can. A late address looks the same as one behind NAT, which never
 * arrives. So a port that demands the cluster key may listen on all addresses in the meantime.
 *
 * Each change is logged. One thread at a time owns a struct listen_port. */
#ifndef TALLY_BASE_LISTEN_PORT_H
#define TALLY_BASE_LISTEN_PORT_H

#include "base/codec.h"
#include "base/host_port.h"

enum port_kind { PORT_MEMBER, PORT_CLIENT, PORT_ETCD, PORT_METRICS, PORT_KINDS };

/* tallyctl reads these numbers, so they never change. */
enum port_state {
	PORT_AS_CONFIGURED = 0,
	PORT_WAITING = 1,      /* It is unreachable until its address or name appears. */
	PORT_LOOPBACK = 2,     /* Its name resolves to loopback, so only this machine reaches it. */
	PORT_WIDE_MISSING = 3, /* It listens on all addresses until the machine has its own. */
	PORT_WIDE_ALIAS = 4    /* It listens on all addresses, as its name resolves to 127.0.1.1. */
};

struct listen_port {
	/* The owner sets these four fields, and zeroes the others. */
	enum port_kind kind;
	bool may_widen;
	/* Makes the socket listen on `numeric`, or on all addresses if `state` is wide, unless it
	 * does so already. It never gets PORT_WAITING. Returns 0 or a negative errno. */
	int (*bind)(void *ctx, const char *numeric, enum port_state state);
	void *ctx;

	char address[HOST_BYTES + 8];
	enum port_state state;
	struct host_lookup *lookup;
	int64_t due_ns; /* When to check the address again, or 0 for never. */
};

/* Opens the port on HOST:PORT, or starts waiting for that address. May block on DNS. Returns 0,
 * -EINVAL for a malformed address, or the error of `bind`. */
int listen_port_open(struct listen_port *p, const char *address);
/* Checks whether a late address has arrived. Call it at least once per second. It never blocks on
 * DNS, and does nothing for a zeroed or closed port. */
void listen_port_tick(struct listen_port *p, int64_t now_ns);
/* Replaces the address, after the owner has made its socket serve the new one. */
void listen_port_move(struct listen_port *p, const char *address);
/* Stops waiting. The socket is the owner's to close. */
void listen_port_close(struct listen_port *p);

bool port_state_is_wide(enum port_state state);
/* Returns the name of the mount option that sets the port's address. */
const char *port_kind_option(enum port_kind kind);
/* Appends "OPTION_port_state: NUMBER" for each port of this process. Any thread may call it. */
void port_states_text(struct writer *out);

#endif
