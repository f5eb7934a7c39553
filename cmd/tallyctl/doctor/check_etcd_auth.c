/* The check of doctor for keys that roles guard at the port, but that lie open on the mount. */
#include "base/escape.h"
#include "cmd/tallyctl/doctor/checks.h"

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

void check_etcd_auth(struct findings *f, struct ctl *ctl)
{
	const struct rpc_request r = {.type = REQUEST_ETCD_AUTH, .flags = REQUEST_SERIAL};
	struct client_call call = {.endpoint = 0, .only = true};

	if (client_call(ctl->client, &call, &r) == 0 && !call.response.error &&
	    call.response.count > 0) {
		struct reader in = reader_over(call.response.text.data, call.response.text.size);
		while (reader_left(&in) > 0 && !in.failed) {
			const struct span root = reader_bytes(&in, PROTOCOL_KEY_MAX);
			check_root(f, root, reader_u8(&in));
		}
		findings_pass(f, "etcd-auth",
			      "only their owner may enter the directories of the keys");
	}
	client_call_done(&call);
}
