/* Shell completion for tallyctl, driven by the commands' tables. An argument's name in the
 * usage, such as KEY or FILE, determines what is offered. */
#include "cmd/tallyctl/cli/complete.h"

#include "base/clock.h"
#include "cmd/lib/completion.h"
#include "cmd/tallyctl/cli/commands.h"
#include "cmd/tallyctl/cli/options.h"
#include "cmd/tallyctl/cli/topics.h"
#include "cmd/tallyctl/ext.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <glob.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define TIMEOUT_NS NS_PER_S
#define KEYS_MAX 10000

/* Offers each key up to the next slash after `typed`, as a shell completes directories. */
static void offer_keys(const char *typed, const struct response *r)
{
	for (const struct kv *kv = r->kvs; kv < r->kvs + r->kvs_count; kv++) {
		const char *key = kv->key.data;
		size_t size = strlen(typed);
		while (size < kv->key.size && key[size] != '/')
			size++;
		if (size <= kv->key.size)
			completion_offer(typed, "%.*s%s", (int)size, key,
					 size < kv->key.size || S_ISDIR(kv->mode) ? "/" : "");
	}
}

/* Offers the names in a member list, where the name is the second word of each line. */
static void offer_members(const char *typed, const struct response *r)
{
	const char *text = r->text.data;

	for (size_t i = 0, start = 0, word = 0; i < r->text.size; i++) {
		if (text[i] != ' ' && text[i] != '\n')
			continue;
		if (word == 1)
			completion_offer(typed, "%.*s", (int)(i - start), text + start);
		word = text[i] == '\n' ? 0 : word + 1;
		start = i + 1;
	}
}

/* Offers the names in the mount, for a user who may not ask the node, and so types `sudo`. */
static void offer_mounted_keys(const char *typed)
{
	struct local_node *nodes;
	char pattern[PATH_MAX];
	glob_t found = {0};

	alarm(1); /* The mount may have no quorum. */
	snprintf(pattern, sizeof(pattern), "%s*", typed);
	if (local_nodes_list(&nodes) == 1 && chdir(nodes->mountpoint) == 0)
		glob(pattern, GLOB_MARK, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++)
		completion_offer(typed, "%s", found.gl_pathv[i]);
	globfree(&found);
	free(nodes);
}

/* Sends `r` to the node with a short default timeout, and passes a good response to `offer`. */
static void ask_node(struct ctl_options o, const char *typed, const struct rpc_request *r,
		     void (*offer)(const char *typed, const struct response *r))
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct ctl_location location;
	struct ctl ctl = {.options = &o};
	struct error why;

	if (!o.timeout_given)
		o.timeout_ns = TIMEOUT_NS;
	if (ctl_locate(&o, &(struct ctl_path_rules){.mark = MARK_NONE}, &location) == CTL_DONE &&
	    (!o.secret || secret_load(o.secret, &ctl.secret, &why) == 0) &&
	    ctl_connect(&ctl, &ctl.client, &why) == 0 && ctl_call(&ctl, &call, r) == CTL_DONE)
		offer(typed, &call.response);
	else if (offer == offer_keys && geteuid() != 0)
		offer_mounted_keys(typed);
	client_call_done(&call);
	client_close(ctl.client);
	secret_free(ctl.secret);
}

static bool cwd_is_in_tallyfs(void)
{
	struct mount_table table;
	char here[PATH_MAX];

	mount_table_read(&table);
	const struct mount_entry *m =
		getcwd(here, sizeof(here)) ? mount_table_find(&table, here) : NULL;
	const bool inside = m && m->tallyfs;
	mount_table_free(&table);
	return inside;
}

/* Completes an argument whose usage name is `value`. The shell completes file system paths, and the
 * node supplies keys and member names. */
static void complete_value(const struct ctl_options *o, const char *typed, const char *value)
{
	const bool path = strstr(value, "PATH"), key = path || strstr(value, "KEY");
	const struct rpc_request keys = {.type = REQUEST_GET,
					 .flags = REQUEST_PREFIX | REQUEST_SERIAL |
						  REQUEST_KEYS_ONLY,
					 .limit = KEYS_MAX,
					 .key = span_of_string(typed)};

	if ((key && typed[0] == '/') || (path && (typed[0] == '.' || cwd_is_in_tallyfs()))) {
		completion_begin(typed, "FILE");
		return;
	}
	completion_begin(typed, strcmp(value, "E[,E...]") == 0 ? "DIR" : value); /* --endpoints */
	if (key)
		ask_node(*o, typed, &keys, offer_keys);
	else if (strcmp(value, "RECIPE") == 0)
		recipes_offer(typed, "", "none");
	else if (strcmp(value, "NAME|ID") == 0)
		ask_node(*o, typed, &(struct rpc_request){.type = REQUEST_MEMBER_LIST},
			 offer_members);
}

/* Returns the placeholder, such as "KEY", for argument `position` (from 1), or "". c->path decides
 * for path arguments, and otherwise the words of the usage in *form do, not counting "--". */
static const char *argument_name(const struct ctl_command *c, struct ctl_form *form, int position)
{
	char *rest = form->text, *name = NULL;

	if (position > c->arguments_max)
		return "";
	if (!form->action[0] && (c->path == MARK_PATH_OR_REVISION_LAST ||
				 (c->path == MARK_PATH_FIRST && position == 1)))
		return "PATH";
	if (c->path == MARK_PATH_AFTER_REVISION && position == 2)
		return "PATH";
	if (c->path == MARK_COPY || c->path == MARK_COPY_OR_TO)
		return "FILE";
	while (position > 0 && (name = strsep(&rest, " ")))
		position -= strcmp(name, "[--") != 0 && strcmp(name, "--") != 0;
	return name ? name : c->arguments_max == INT_MAX ? "FILE" : "";
}

/* Completes a positional argument. For the first one, also offers the subcommands. */
static void complete_argument(const struct ctl_options *o, const struct ctl_command *c,
			      const char *typed)
{
	struct ctl_form form;
	const bool fits = ctl_command_form_for(c, o->args[1], &form);

	complete_value(o, typed, fits ? argument_name(c, &form, o->args_count) : "");
	for (unsigned i = 0; o->args_count == 1 && ctl_command_form(c, i, &form); i++)
		if (form.action[0])
			completion_offer(typed, "%s", form.action);
}

static void offer_options(const char *typed, const struct ctl_option *row)
{
	for (; row && row->name; row++)
		if (row->help)
			completion_offer(typed, "--%s", row->name);
}

/* Prints the completions of the last word in `argv`, which is the one being typed. */
int ctl_complete(int argc, char **argv)
{
	char *typed = argv[argc - 1];
	struct command_line line;
	const struct ctl_options *o = &line.options;

	/* "--name=value" counts as two words. The parser gets all words but the last. */
	if (strncmp(typed, "--", 2) == 0 && strchr(typed, '='))
		strsep(&typed, "=");
	else
		argv[--argc] = NULL;
	command_line_parse(argc, argv, &line);
	const struct ctl_command *c = o->args_count > 0 ? ctl_command_find(o->args[0]) : NULL;
	if (line.unfinished) {
		complete_value(o, typed, line.unfinished->value);
	} else if (typed[0] == '-' && !line.options_ended) {
		completion_begin(typed, "");
		offer_options(typed, c ? c->options : NULL);
		offer_options(typed, ctl_common_options);
	} else if (c) {
		complete_argument(o, c, typed);
	} else if (o->args_count == 0) {
		completion_begin(typed, o->help ? "topics" : "help");
		if (o->help) {
			completion_offer(typed, "all");
			recipes_offer(typed, "recipes/", "recipes");
		}
		for (size_t i = 0; ctl_commands()[i]; i++)
			completion_offer(typed, "%s", ctl_commands()[i]->name);
		for (const struct topic *t = topics; o->help && t->path; t++)
			completion_offer(typed, "%s", topic_name(t));
	}
	return CTL_DONE;
}
