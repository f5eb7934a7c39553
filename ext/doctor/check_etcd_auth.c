/* The checks of doctor for who can reach etcd's keys, through the port or through the mount. */
#include "base/escape.h"
#include "base/loopback.h"
#include "ext/doctor/checks.h"

#include <string.h>

/* Warns if other users can bypass etcd's roles by entering the keys' directory in the mount. */
static void check_root(struct findings *f, struct span root, bool admits_others)
{
	struct writer name = {0};

	if (!admits_others)
		return;
	writer_u8(&name, '/');
	escape_name(&name, root);
	findings_add(f, FINDING_WARNING, "etcd-auth",
		     "etcd's authentication is on for %.*s, but users other than its owner can "
		     "access that directory through the mount",
		     (int)name.size, name.data);
	findings_remedy(
		f, "run `chmod 700` on the directory, because etcd's roles protect only the port");
	writer_free(&name);
}

/* Warns of etcd ports that are reachable without credentials. Members report their URL, but not
 * etcd_client_certs=, which only the local node reveals. */
static void check_ports(struct findings *f, const struct overview *v,
			const struct node_config *local)
{
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		const char *url = m->report.etcd_url, *separator = strstr(url, "://");
		const bool plain = strncmp(url, "http:", 5) == 0;
		if (!separator || is_loopback(separator + 3) ||
		    !(plain || (m == overview_self(v) && local->etcd_certs_optional)))
			continue;
		findings_add(f, FINDING_WARNING, "etcd-auth",
			     "the etcd port of %s is open to all: anyone who can reach %s can read "
			     "and change files without a password or certificate",
			     m->who.name, url);
		findings_remedy(f,
				"%s, turn on etcd's authentication, or restrict the port with a "
				"firewall; see tallyctl help etcd",
				plain ? "set etcd_tls=DIR" : "remove etcd_client_certs=optional");
	}
}

void check_etcd_auth(struct findings *f, struct ctl *ctl, const struct overview *v,
		     const struct node_config *local)
{
	const struct rpc_request r = {.type = REQUEST_ETCD_AUTH, .flags = REQUEST_SERIAL};
	struct client_call call = {.endpoint = 0, .no_failover = true};

	/* With authentication on, the answer lists each key directory and if others may enter. */
	if (client_call(ctl->client, &call, &r) == 0 && !call.response.error &&
	    call.response.count > 0) {
		struct reader in = reader_over(call.response.text.data, call.response.text.size);
		while (reader_left(&in) > 0 && !in.failed) {
			const struct span root = reader_bytes(&in, PROTOCOL_KEY_MAX);
			check_root(f, root, reader_u8(&in));
		}
		findings_pass(f, "etcd-auth",
			      "only their owner may enter the directories of the keys");
	} else if (!call.error && !call.response.error) {
		check_ports(f, v, local);
	} else {
		findings_skip(f, "etcd-auth", "the node did not say whether authentication is on");
	}
	client_call_done(&call);
}
