/* tallyctl publish: with --to, sends a whole directory. Without it, ext/ sends the edits of
 * copies. */
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ext.h"
#include "cmd/tallyctl/tree/publish.h"

#include <limits.h>

static int ctl_publish_begin(struct ctl *ctl)
{
	const struct ctl_publish_options *o = &ctl->options->publish;

	if (o->to && ctl->args_count != 1)
		return ctl_misuse("--to needs exactly one local directory");
	if (!o->to && o->if_unchanged)
		return ctl_misuse("--if-unchanged needs --to; a copy always detects conflicts");
	if (o->to && o->force)
		return ctl_misuse("--force is only for a copy; to publish one, leave out --to");
	return o->to ? CTL_CONTINUE : copy_publish_begin(ctl);
}

static int ctl_publish(struct ctl *ctl)
{
	struct span path;

	if (!ctl->options->publish.to)
		return copy_publish(ctl);
	int status = publish_path(ctl->options->publish.to, &path);
	if (status == CTL_DONE)
		status = copy_refuse_whole_publish(ctl->args[0], path);
	return status == CTL_DONE ? publish_directory(ctl, path) : status;
}

static const struct ctl_option publish_options[] = {
	{"to", "PATH", "replace this shared path with the local directory", FIELD(publish.to)},
	{"if-unchanged", "REV", "refuse if anything in PATH has changed after REV",
	 FIELD_AS(publish.if_unchanged, revision_or_zero)},
	{"chown", "USER[:GROUP]", "set the owner of all files to USER, USER:GROUP or :GROUP",
	 FIELD_AS(publish.override, chown)},
	{"chmod", "MODES", "change all modes as rsync does: D755,F644 or go-w,a+rX",
	 FIELD_AS(publish.override, chmod)},
	{"dry-run", NULL, "only list what would change", FIELD(dry_run)},
	{"confirm", "T", "undo the change after T unless you run tallyctl confirm",
	 FIELD_AS(publish.confirm_s, confirm)},
	{"force", NULL, "resolve conflicts in favour of your local edits", FIELD(publish.force)},
	{"exclude", "NAME", "neither send nor delete names that match; may be repeated",
	 FIELD_AS(publish.excludes, exclude)},
	COMMIT_OPTIONS,
	{0},
};
const struct ctl_command publish_command = {
	.name = "publish",
	.arguments = "[FILE...]",
	.arguments_max = INT_MAX,
	.options = publish_options,
	.begin = ctl_publish_begin,
	.run = ctl_publish,
	.path = MARK_COPY_OR_TO,
	.everyday = true,
	.summary = "send your local edits, or a whole directory, to the cluster",
	.help = "Each FILE is a file or directory in an adopted copy. publish runs the copies'\n"
		"tests, and sends your edits at or below each FILE. Without FILE, it lists the\n"
		"copies that have edits.\n"
		"With --to, it replaces the shared PATH with the contents of one local directory\n"
		"in a single revision, including modes and links, and also owners if root owns\n"
		"that directory. Files that are not in it are deleted from PATH. Excluded names\n"
		"and .git stay.\n"
		"It waits for the running machines, and exits with 4 if one rejects the change.\n",
	.example = "  tallyctl publish ./checkout --to nginx --chown root:root --confirm 10m\n"
		   "  tallyctl publish /etc/nginx -m 'add the shop'\n",
};
