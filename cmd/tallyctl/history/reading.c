/* Prepares the commands that read history. Without a quorum, they fall back to "serial" reads from
 * a single node, which may be stale. */
#include "cmd/tallyctl/history/reading.h"

#include "cmd/tallyctl/history/search.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/pager.h"
#include "cmd/tallyctl/tree/ids.h"

#include <errno.h>
#include <inttypes.h>

/* Returns true if a test read times out. The command itself will report any other error. */
static bool reading_lacks_majority(struct ctl *ctl, struct client_call *call)
{
	const struct rpc_request usual = {.type = REQUEST_REVISION};
	const int error = client_call(ctl->client, call,
				      ctl->options->consistency_given ? &ctl_quorum_read : &usual);

	return (error ? error : call->response.error) == -ETIMEDOUT;
}

/* Chooses serial reads if asked to, without a quorum, or for `log -f`. Then starts the pager. */
int reading_begin(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;
	struct client_call quorum_test = {.endpoint = CLIENT_ANY}, local = {.endpoint = CLIENT_ANY};
	const bool no_quorum = !o->serial && reading_lacks_majority(ctl, &quorum_test);
	int status = CTL_DONE;

	if (no_quorum && o->consistency_given) {
		status = ctl_report_failure(ctl, &quorum_test);
	} else if (no_quorum || o->serial || (o->log.follow && !o->consistency_given)) {
		local.endpoint = no_quorum || o->serial ? CLIENT_ANY : quorum_test.endpoint;
		status = ctl_call(
			ctl, &local,
			&(struct rpc_request){.type = REQUEST_REVISION, .flags = REQUEST_SERIAL});
		ctl->serial = true;
		ctl->serial_endpoint = local.endpoint;
	}
	if (status == CTL_DONE &&
	    !quorum_test.error) /* Otherwise the command reports the failure. */
		status = ids_fetch(ctl);
	/* The pager takes over standard error, where a search shows its progress. */
	if (status == CTL_DONE && !o->log.follow && !search_requested(o))
		pager_start(o);
	if (status == CTL_DONE && no_quorum)
		ctl_message("warning: no quorum, so changes after this node's revision %" PRIu64
			    " may be missing: see tallyctl status",
			    local.response.revision);
	if (status == CTL_DONE && ctl->location->unresolved)
		ctl_message("warning: the mount does not answer, so links in it are not followed");
	client_call_done(&quorum_test);
	client_call_done(&local);
	return status;
}
