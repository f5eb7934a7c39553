/* Decides where a TCP port listens, and checks again until it has its configured address. A "wide"
 * port listens on all addresses meanwhile. p->due_ns is 0 if no check is due. */
#include "base/listen_port.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/resolver.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define CHECK_NS INT64_C(500000000)
/* Behind NAT the checks never end, so a port that already works asks DNS less often. */
#define WIDE_NAME_CHECK_NS INT64_C(10000000000)

static _Atomic enum port_state states[PORT_KINDS];

bool port_state_is_wide(enum port_state state)
{
	return state == PORT_WIDE_MISSING || state == PORT_WIDE_ALIAS;
}

const char *port_kind_option(enum port_kind kind)
{
	static const char *const options[PORT_KINDS] = {"listen", "client", "etcd", "metrics"};

	return options[kind];
}

void port_states_text(struct writer *out)
{
	for (enum port_kind kind = 0; kind < PORT_KINDS; kind++)
		writer_line(out, "%s_port_state: %d", port_kind_option(kind), (int)states[kind]);
}

/* Records and logs a change of state. `detail` is why the port waits, or its numeric address. */
static void set_state(struct listen_port *p, enum port_state state, const char *detail)
{
	const char *option = port_kind_option(p->kind);

	states[p->kind] = state;
	if (state == p->state)
		return;
	p->state = state;
	if (state == PORT_WAITING)
		log_warn("%s=%s: %s; nobody can connect until that changes, so check the address",
			 option, p->address, detail);
	else if (state == PORT_LOOPBACK)
		log_warn("%s=%s resolves to the loopback address %s, where no other machine can "
			 "connect; fix /etc/hosts, or give an IP address",
			 option, p->address, detail);
	else if (state == PORT_WIDE_MISSING)
		log_warn("this machine does not have the address %s, so that port listens on all "
			 "addresses until it does%s",
			 p->address,
			 p->kind == PORT_MEMBER
				 ? "; if it has moved, run tallyctl member update NAME HOST:PORT"
				 : "");
	else if (state == PORT_WIDE_ALIAS)
		log_warn("%s resolves to the loopback address 127.0.1.1 here (see /etc/hosts), so "
			 "that port listens on all addresses; set %s= to use only one",
			 p->address, option);
	else
		log_info("%s=%s: now listening on %s only", option, p->address, detail);
}

static enum port_state choose_state(const struct listen_port *p, const char *numeric)
{
	if (host_port_can_bind(numeric) == -EADDRNOTAVAIL)
		return p->may_widen ? PORT_WIDE_MISSING : PORT_WAITING;
	if (p->may_widen && host_port_is_own_alias(p->address, numeric))
		return PORT_WIDE_ALIAS;
	return host_port_hides_loopback(p->address, numeric) ? PORT_LOOPBACK : PORT_AS_CONFIGURED;
}

/* Acts on a lookup. `numeric` is NULL if it failed, which leaves a wide port as it is. */
static int apply_lookup(struct listen_port *p, const char *numeric, int64_t now_ns)
{
	const enum port_state state = numeric ? choose_state(p, numeric) : PORT_WAITING;

	p->due_ns = now_ns + CHECK_NS;
	if (state == PORT_WAITING) {
		if (!port_state_is_wide(p->state))
			set_state(p, state,
				  numeric ? "this machine does not have that address"
					  : "the name has no address");
		return 0;
	}
	const int error = p->bind(p->ctx, numeric, state);
	if (error)
		return error;
	set_state(p, state, numeric);
	if (!port_state_is_wide(state))
		p->due_ns = 0;
	else if (!host_port_is_numeric(p->address))
		p->due_ns = now_ns + WIDE_NAME_CHECK_NS;
	return 0;
}

int listen_port_open(struct listen_port *p, const char *address)
{
	char numeric[HOST_PORT_NUMERIC_BYTES];
	const int error = host_port_resolve_local(address, numeric);

	snprintf(p->address, sizeof(p->address), "%s", address);
	return error == -EINVAL ? error : apply_lookup(p, error ? NULL : numeric, clock_mono_ns());
}

void listen_port_tick(struct listen_port *p, int64_t now_ns)
{
	char numeric[HOST_PORT_NUMERIC_BYTES];

	if (p->due_ns == 0 || now_ns < p->due_ns)
		return;
	if (!p->lookup)
		p->lookup = resolver_start(p->address, host_port_resolve_local);
	int error = resolver_poll(p->lookup, numeric);
	if (error == -EAGAIN)
		return;
	resolver_release(p->lookup);
	p->lookup = NULL;
	error = apply_lookup(p, error ? NULL : numeric, now_ns);
	if (error)
		set_state(p, PORT_WAITING, strerror(-error));
}

void listen_port_move(struct listen_port *p, const char *address)
{
	if (strcmp(p->address, address) == 0)
		return;
	listen_port_close(p);
	snprintf(p->address, sizeof(p->address), "%s", address);
	p->due_ns = clock_mono_ns();
}

void listen_port_close(struct listen_port *p)
{
	resolver_release(p->lookup);
	p->lookup = NULL;
	p->due_ns = 0;
}
