/* tallyctl compact: deletes the history before a revision. */
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/revision_arg.h"

#include <inttypes.h>
#include <stdio.h>

int ctl_compact(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct rpc_request r = {.type = REQUEST_COMPACT};
	int rc = revision_arg_number(ctl, ctl->args[0], &r.rev);

	if (rc != CTL_DONE)
		return rc;
	rc = ctl_call(ctl, &call, &r);
	if (rc == CTL_DONE && ctl->options->json)
		ctl_json_print_line(json_pack("{s:o, s:o}", "revision",
					      ctl_json_u64(call.response.revision),
					      "compact_revision", ctl_json_u64(r.rev)));
	else if (rc == CTL_DONE)
		printf("compacted revision %" PRIu64 "\n", r.rev);
	client_call_done(&call);
	return rc;
}
