/* tallyctl rollback: finds the revision that the user means, and restores a path to it. */
#include "ext/adopt/copy/arguments.h"
#include "cmd/tallyctl/history/version_arg.h"
#include "cmd/tallyctl/tree/publish.h"
#include "cmd/tallyctl/tree/listing.h"

#include <inttypes.h>
#include <stdio.h>

int ctl_rollback(struct ctl *ctl)
{
	uint64_t revision = 0;
	struct span path;
	char number[24];
	int status = publish_path(ctl->args[0], &path);

	if (status == CTL_DONE)
		status = copy_refuse_if_edited(ctl);
	if (status == CTL_DONE)
		status = version_arg_resolve(ctl, path, ctl->args[1], &revision);
	if (status != CTL_DONE)
		return status;
	if (!ctl->options->dry_run)
		return publish_revision(ctl, path, revision);
	snprintf(number, sizeof(number), "%" PRIu64, revision);
	json_t *files = ctl->options->json ? json_array() : NULL;
	status = ctl_diff_between(ctl, ctl->args[0], "now", number, DIFF_NAMES, files);
	if (status == CTL_DONE)
		status = publish_report(ctl, &(struct published){0}, ctl->location->whole_path,
					files);
	json_decref(files);
	return status;
}
