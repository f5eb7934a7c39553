/* tallyctl rollback: finds the revision that the user means, and restores a path to it. */
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ext.h"
#include "cmd/tallyctl/history/version_arg.h"
#include "cmd/tallyctl/tree/publish.h"
#include "cmd/tallyctl/tree/listing.h"

#include <inttypes.h>
#include <stdio.h>

static int ctl_rollback(struct ctl *ctl)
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

static const struct ctl_option rollback_options[] = {
	{"dry-run", NULL, "only list what would change", FIELD(dry_run)},
	COMMIT_OPTIONS,
	{0},
};
const struct ctl_command rollback_command = {
	.name = "rollback",
	.arguments = "PATH REV",
	.arguments_min = 2,
	.arguments_max = 2,
	.options = rollback_options,
	.run = ctl_rollback,
	.path = MARK_PATH_AND_REVISION,
	.everyday = true,
	.summary = "restore a file or directory to an earlier revision",
	.help = "Restores PATH to its state at REV, in one new revision. Files that were added\n"
		"since then are deleted. Give / as PATH to roll back everything.\n"
		"REV can be a revision (120), a time (2026-11-22T10:00:00Z), an age (10m), or -1\n"
		"for the state before the latest change. It may also come before PATH.\n",
	.example = "  tallyctl rollback nginx 120\n",
};
