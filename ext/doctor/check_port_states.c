/* The check of doctor for ports that listen on more or fewer addresses than configured. */
#include "base/listen_port.h"
#include "ext/doctor/checks.h"

#include <stdio.h>
#include <stdlib.h>

void check_port_states(struct findings *f, struct span status)
{
	static const char *const problems[] = {
		[PORT_WAITING] = "is unreachable, because its address is not available here",
		[PORT_LOOPBACK] = "is only local, because its name resolves to a loopback address",
		[PORT_WIDE_MISSING] = "listens on all addresses, because its own is missing here",
		[PORT_WIDE_ALIAS] = "listens on all addresses, as its name resolves to 127.0.1.1"};
	char name[32], text[16];

	for (enum port_kind kind = 0; kind < PORT_KINDS; kind++) {
		const char *option = port_kind_option(kind);
		snprintf(name, sizeof(name), "%s_port_state", option);
		ctl_status_field(status, name, text, sizeof(text));
		const unsigned long state = strtoul(text, NULL, 10);
		if (state == PORT_AS_CONFIGURED || state >= sizeof(problems) / sizeof(*problems))
			continue;
		findings_add(f, FINDING_WARNING, "ports", "the %s port %s",
			     kind == PORT_MEMBER ? "member" : option, problems[state]);
		/* Suggest no other address: etcd=:PORT follows listen=, even to a public one. */
		if (state == PORT_LOOPBACK || state == PORT_WIDE_ALIAS)
			findings_remedy(f, "give the name its real address in /etc/hosts, and "
					   "restart the node");
		else
			findings_remedy(f, "bring up the address that the node's log names; if it "
					   "has changed, see tallyctl help change-address, and for "
					   "NAT, tallyctl help options");
	}
}
