/* Changes the registry, in which the cluster records its join tokens and mirrors. */
#include "ext/mirror/ctl/registry.h"

#include <errno.h>

/* Stores a record, or deletes it if its value is empty. Prints `missing` if there is none. */
int ctl_register(struct ctl *ctl, const struct registry_record *change, const char *missing)
{
	const struct rpc_request r = {.type = REQUEST_REGISTER,
				      .key = change->name,
				      .value = change->value,
				      .expires_ns = change->expires_ns};
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = CTL_DONE;

	if (client_call(ctl->client, &call, &r) == 0 && call.response.error == -ENOENT) {
		status = ctl_refuse("%s", missing);
	} else if (call.error || call.response.error) {
		status = ctl_report_failure(ctl, &call);
	}
	client_call_done(&call);
	return status;
}
