/* Recognizes the paths of copies among the arguments of `publish` and the commands of history. */
#include "cmd/tallyctl/copy/arguments.h"

#include "cmd/tallyctl/copy/send.h"
#include "cmd/tallyctl/copy/state.h"
#include "cmd/tallyctl/tree/publish.h"
#include "store/machine/command/command.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

bool copy_locate(const char *path, struct copied_path *out)
{
	char name[PATH_MAX];
	struct copy c;

	if (!copy_find(path, &c, name))
		return false;
	const struct copy_file *file = copy_files_find(&c.base, name);
	out->top = !name[0];
	out->directory = file && S_ISDIR(file->mode);
	snprintf(out->key, sizeof(out->key), "%s%s", c.options.key,
		 name + (name[0] && !c.options.key[0]));
	snprintf(out->shared, sizeof(out->shared), "%s%s", c.options.shared, name);
	snprintf(out->endpoints, sizeof(out->endpoints), "%s", c.options.endpoints);
	copy_close(&c);
	return true;
}

int copy_locate_variant(struct ctl *ctl, struct ctl_location *l)
{
	struct client_call about = {.endpoint = CLIENT_ANY}, call = {.endpoint = CLIENT_ANY};
	const size_t end = strlen(l->argument), whole = strlen(l->whole_path);
	const char *key = l->argument + strlen("./");
	char node[NAME_MAX];

	if (!l->copied_file)
		return CTL_DONE;
	int status = ctl_call(ctl, &about, &(struct rpc_request){.type = REQUEST_STATUS});
	ctl_status_field(about.response.text, "name", node, sizeof(node));
	snprintf(l->argument + end, sizeof(l->argument) - end, COPY_VARIANT "%s", node);
	const struct rpc_request r = {
		.type = REQUEST_GET, .flags = REQUEST_KEYS_ONLY, .key = {key, strlen(key)}};
	if (status == CTL_DONE && command_key_valid(r.key) &&
	    (ctl_call_quietly(ctl, &call, &r) ||
	     (call.response.error && call.response.error != -ENOENT)))
		status = ctl_report_failure(ctl, &call);
	if (call.response.kvs_count > 0)
		snprintf(l->whole_path + whole, sizeof(l->whole_path) - whole, COPY_VARIANT "%s",
			 node);
	else
		l->argument[end] = '\0';
	client_call_done(&about);
	client_call_done(&call);
	return status;
}

/* Refuses `publish DIR PATH` if DIR belongs to a copy, and PATH overlaps that copy's source. */
static int copy_refuse_whole_publish(const char *directory, struct span path)
{
	char name[PATH_MAX];
	struct copy c;

	if (!copy_find(directory, &c, name))
		return CTL_DONE;
	const struct span key = {c.options.key, strlen(c.options.key)};
	const bool overlaps = tree_has(key, path) || tree_has(path, key);
	if (overlaps)
		ctl_message(
			"that would delete the variants and newer files of %s; to send the edits "
			"of this copy, run: tallyctl publish %s",
			c.options.shared, c.local);
	copy_close(&c);
	return overlaps ? CTL_REFUSED : CTL_DONE;
}

static int publish_copy(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;

	if (o->own_count == o->excludes_count + o->all + o->force + o->dry_run + o->wait)
		return copy_send(ctl, ctl->args[0]);
	ctl_message("usage: tallyctl publish LOCAL [--all] [--exclude NAME]... [--force] "
		    "[--dry-run] [--wait]");
	return CTL_USAGE;
}

int ctl_publish(struct ctl *ctl)
{
	struct span path;

	if (strcmp(ctl->args[0], "confirm") == 0)
		return publish_confirm(ctl);
	if (ctl->args_count == 1)
		return publish_copy(ctl);
	int status = publish_path(ctl->args[1], &path);
	if (status == CTL_DONE)
		status = copy_refuse_whole_publish(ctl->args[0], path);
	if (status == CTL_DONE && (ctl->options->all || ctl->options->force)) {
		ctl_message("--all and --force are only for a copy, which takes no PATH");
		status = CTL_USAGE;
	}
	return status == CTL_DONE ? publish_directory(ctl, path) : status;
}
