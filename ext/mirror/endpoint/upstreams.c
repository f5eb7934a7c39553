/* Turns the client= options that the members report into addresses that mirrors can fetch from
 * (upstreams). A wildcard host is replaced by the host of the member's Raft address. */
#include "ext/mirror/endpoint/upstreams.h"

#include "base/host_port.h"
#include "base/loopback.h"
#include "store/health/report.h"

#include <stdlib.h>
#include <string.h>

/* The route to this address tells which local address other machines can reach. The address is
 * reserved for documentation, so only a default route leads to it. */
#define FAR_IPV4 "203.0.113.1:9"

/* Writes the address at which the member serves clients. Returns false if it serves none. */
static bool client_address(const struct overview_member *m, char out[STORE_ADDRESS_MAX])
{
	const char *reported = m->report.client, *port = strrchr(reported, ':');
	char host[HOST_BYTES], own[HOST_PORT_NUMERIC_BYTES] = "127.0.0.1:1";
	uint16_t number;

	if (reported[0] != ':' && !host_port_split(reported, host, &number))
		return false;
	if (reported[0] != ':' && !host_is_wildcard(host))
		return host_port_parse(reported, 0, out, STORE_ADDRESS_MAX) == 0;
	/* A single node may have no member address: use its default route's. Port 1 is a dummy. */
	if (!m->who.address[0])
		host_port_source(FAR_IPV4, 1, own);
	return host_port_join(m->who.address[0] ? m->who.address : own, port, out,
			      STORE_ADDRESS_MAX) == 0;
}

enum rank { RANK_SELF, RANK_UP, RANK_DOWN };

static enum rank member_rank(const struct overview *v, const struct overview_member *m)
{
	return m == overview_self(v) ? RANK_SELF : overview_is_up(m) ? RANK_UP : RANK_DOWN;
}

/* Lists this node first, and members that are down last. If none qualifies, lists this node. */
void upstreams_collect(struct store *s, struct upstreams *out)
{
	struct overview *v = store_overview(s);

	out->count = 0;
	for (enum rank rank = RANK_SELF; rank <= RANK_DOWN; rank++) {
		for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
			char *address = out->addresses[out->count];
			/* A loopback address would lead a mirror to its own machine. */
			if (member_rank(v, m) == rank && client_address(m, address) &&
			    (!is_loopback(address) || is_loopback(m->who.address)))
				out->count++;
		}
	}
	if (out->count == 0 && client_address(overview_self(v), out->addresses[0]))
		out->count = 1;
	free(v);
}
