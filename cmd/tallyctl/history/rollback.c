/* tallyctl rollback: finds the revision that the user means, and restores a path to it. */
#include "cmd/tallyctl/history/changes.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/tree/publish.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

/* Returns true if the path has a content now. A directory or a deleted file has none. */
static bool rollback_has_content(struct ctl *ctl, struct span path)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct writer query = {0};

	change_query_encode(&query, &(struct change_query){.question = ASK_CONTENTS});
	int error = client_call(ctl->client, &call,
				&(struct rpc_request){.type = REQUEST_SAVES,
						      .key = path,
						      .limit = 1,
						      .value = {query.data, query.size}});
	/* After any other error, the caller's next request fails too, and reports it. */
	bool lacks = !error && (call.response.error == -EISDIR || call.response.error == -ENOENT);
	client_call_done(&call);
	writer_free(&query);
	return !lacks;
}

/* Finds the revision for -N. A file counts its contents, as NAME@-N does. Other paths count the
 * saves that changed more than times. */
static int rollback_count_back(struct ctl *ctl, struct span path, uint64_t steps,
			       uint64_t *revision)
{
	const bool file = path.size > 0 && rollback_has_content(ctl, path);
	struct changes page = {.path = path,
			       .query.question = file ? ASK_CONTENTS : ASK_LOG,
			       .limit = file ? steps : 0};
	uint64_t found = 0;
	int status;

	*revision = UINT64_MAX;
	do {
		status = changes_fetch(ctl, &page);
		for (uint32_t i = 0; i < page.count && found < steps; i++) {
			const uint64_t before = page.all[i].revision[OLD];
			if (before == 0 || before >= *revision || !(file || page.all[i].aspects))
				continue;
			*revision = before;
			found++;
		}
	} while (status == CTL_DONE && page.more && found < steps);
	changes_done(&page);
	if (status != CTL_DONE || found == steps)
		return status;
	ctl_message("%.300s: found no version -%" PRIu64 ": choose a revision from `tallyctl log`",
		    ctl->location->whole_path, steps);
	return CTL_REFUSED;
}

int ctl_rollback(struct ctl *ctl)
{
	const uint64_t steps = revision_arg_steps(ctl->args[1]);
	uint64_t revision = 0;
	struct span path;
	char number[24];
	int status = publish_path(ctl->args[0], &path);

	if (status == CTL_DONE)
		status = steps ? rollback_count_back(ctl, path, steps, &revision)
			       : revision_arg_resolve(ctl, ctl->args[1], &revision);
	if (status != CTL_DONE)
		return status;
	if (!ctl->options->dry_run)
		return publish_revision(ctl, path, revision);
	snprintf(number, sizeof(number), "%" PRIu64, revision);
	return ctl_diff_between(ctl, ctl->args[0], "now", number, false);
}
