/* The main function of tallyctl, the command-line client for keys and cluster administration. */
#include "base/error.h"
#include "cmd/lib/completion.h"
#include "cmd/tallyctl/cli/advice.h"
#include "cmd/tallyctl/cli/complete.h"
#include "cmd/tallyctl/cli/help.h"
#include "cmd/tallyctl/cli/options.h"
#include "cmd/tallyctl/cli/page.h"
#include "cmd/tallyctl/cli/search.h"
#include "cmd/tallyctl/ext.h"
#include "cmd/tallyctl/history/reading.h"
#include "cmd/tallyctl/history/version_arg.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/pager.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/tree/publish.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Looks up the command, and checks its arguments. On a usage error, prints it and returns NULL. */
static const struct ctl_command *find_command(const struct command_line *line)
{
	const struct ctl_options *o = &line->options;
	const struct ctl_command *e = ctl_command_find(o->args[0]);

	if (!e) {
		advise_command(o->args[0], "no such command");
		return NULL;
	}
	if (o->args_count - 1 < e->arguments_min || o->args_count - 1 > e->arguments_max) {
		/* `rollback PATH@REV` gets specific advice instead of the usage. */
		if (e->path != MARK_PATH_AND_REVISION || o->args_count != 2 ||
		    !version_arg_refuse(e->name, o->args[1]))
			ctl_usage(o);
		return NULL;
	}
	return e;
}

/* Runs `help WORD...` as a search of the manual. For a subcommand such as `remove`, first prints
 * the help of its command. */
static int search_help(const struct ctl_options *o)
{
	const struct ctl_command *command =
		o->args_count == 1 ? ctl_command_find_by_action(o->args[0]) : NULL;

	if (command) {
		ctl_command_help(command);
		putchar('\n');
	}
	if (search_print(o->args, NULL) || command)
		return CTL_DONE;
	if (o->args_count > 1)
		ctl_message("nothing in the manual matches all of these words: try fewer words");
	else
		advise_command(o->args[0], "no such command, and not in the manual");
	return CTL_USAGE;
}

/* A word such as "stale" finds one heading, but the user may have meant another section. */
static void show_topic(const struct topic *t, const struct ctl_options *o)
{
	page_show(t);
	if (t->level > 1)
		search_print(o->args, t);
}

static int print_requested_help(const struct ctl_options *o)
{
	const char *word = o->args[0];

	if (o->args_count == 0) {
		ctl_short_help(stdout);
		return CTL_DONE;
	}
	if (ctl_command_find(word)) {
		ctl_command_help(ctl_command_find(word));
		return CTL_DONE;
	}
	pager_start(o);
	if (strcmp(word, "all") == 0)
		ctl_full_help();
	else if (strcmp(word, "topics") == 0)
		topics_list();
	else if (recipes_print_help(word))
		return CTL_DONE;
	else if (o->args_count == 1 && topic_find(word))
		show_topic(topic_find(word), o);
	else
		return search_help(o);
	return CTL_DONE;
}

static int print_version(const struct ctl_options *o)
{
	if (o->json)
		ctl_json_print_line(json_pack("{s:s}", "version", TALLYFS_VERSION));
	else
		printf("tallyctl %s\n", TALLYFS_VERSION);
	return CTL_DONE;
}

/* Returns `status`, or a failure if stdout can't be written. */
static int flush_output(int status)
{
	if (fflush(stdout) == 0 && !ferror(stdout))
		return status;
	ctl_message("standard output: %s", strerror(errno));
	return publish_has_committed() ? CTL_INCOMPLETE : CTL_REFUSED;
}

static enum version_use version_use_of(const struct ctl_command *command)
{
	if (command->reads_keys)
		return VERSIONS_OF_KEY;
	return command->reads_history ? VERSIONS_OF_PATH : VERSIONS_REFUSED;
}

/* Finds the node, connects, resolves the path argument, and runs `e`. Returns the exit status. */
static int connect_and_run(struct ctl_options *o, const struct ctl_command *e)
{
	struct error why;
	struct ctl_location location;
	struct ctl ctl = {.options = o,
			  .args = o->args + 1,
			  .args_count = o->args_count - 1,
			  .location = &location};
	const struct ctl_path_rules rules = {.mark = e->path,
					     .arguments_max = e->arguments_max,
					     .only_reads = e->reads_history,
					     .find_copy = copy_locate};
	int status = ctl_locate(o, &rules, &location);

	if (status != CTL_DONE)
		return status;
	/* The only endpoint is a missing directory, as during a restore. That can be an outage
	 * (CTL_NO_ANSWER) instead of a usage error. */
	if (e->expects_outage && strchr(o->endpoints, '/') && !strchr(o->endpoints, ',') &&
	    access(o->endpoints, F_OK) < 0 && errno == ENOENT)
		return ctl_give_up("%s is missing: start or restore its node", o->endpoints);
	if (o->secret && secret_load(o->secret, &ctl.secret, &why)) {
		if (access_is_denied(o->secret))
			return ctl_misuse("%s needs root to read the key file %s", o->args[0],
					  o->secret);
		return ctl_misuse("%s", why.text);
	}
	if (ctl_connect(&ctl, &ctl.client, &why)) {
		ctl_message("%s", why.text);
		secret_free(ctl.secret);
		return CTL_USAGE;
	}
	paste_set_node(o->endpoints, o->secret, local_node_is_only);
	if (e->reads_history)
		status = reading_begin(&ctl);
	if (status == CTL_DONE)
		status = ctl_location_check(&ctl);
	if (status == CTL_DONE)
		status = version_arg_take(&ctl, version_use_of(e), &location);
	if (status == CTL_DONE)
		status = copy_locate_variant(&ctl, &location);
	if (status == CTL_DONE)
		status = e->run(&ctl);
	/* A dry run prints words such as "deleted" for scripts, which could alarm a person. */
	if (status == CTL_DONE && o->dry_run && !o->json && isatty(STDERR_FILENO)) {
		fflush(stdout);
		ctl_note("this was a dry run, so nothing has changed");
	}
	paste_set_node(NULL, NULL, NULL);
	client_close(ctl.client);
	secret_free(ctl.secret);
	return flush_output(status);
}

/* Runs a command that needs a node. `offline` is the same command line without a client. */
static int find_node_and_run(struct ctl_options *o, const struct ctl_command *e,
			     struct ctl *offline)
{
	if (e->choose_node)
		e->choose_node(o);
	const char *stopped_data = o->endpoints ? NULL : node_config_only_stopped();
	/* Without root, a running node that has no mount looks stopped, so connect anyway to get
	 * the real error. */
	if (stopped_data && access_is_denied(stopped_data))
		o->endpoints = stopped_data;
	if (o->endpoints || !node_config_report_stopped(stopped_data)) {
		const int status = connect_and_run(o, e);
		if (status != CTL_NO_ANSWER || !e->expects_outage)
			return status;
	}
	const int status = e->without_node ? e->without_node(offline) : CTL_USAGE;
	return status == CTL_NO_ANSWER ? status : flush_output(status);
}

/* Parses the command line, and runs the command offline or against a node. */
int main(int argc, char **argv)
{
	struct command_line line;
	struct ctl_options *o = &line.options;

	ctl_json_init();
	if (completion_is_requested(argc, argv))
		return ctl_complete(argc - 1, argv + 1);
	command_line_parse(argc, argv, &line);
	if (o->help)
		return print_requested_help(o);
	if (o->version)
		return print_version(o);
	if (line.wrong[0])
		return ctl_misuse("%s", line.wrong);
	const char *no_wait = getenv("TALLYCTL_NO_WAIT");
	o->commit.no_wait |= !o->commit.wait && no_wait && no_wait[0];
	if (o->commit.wait && o->commit.no_wait)
		return ctl_misuse("give only one of --wait and --no-wait");
	if (o->args_count == 0) {
		ctl_short_help(stderr);
		return CTL_USAGE;
	}
	const struct ctl_command *e = find_command(&line);
	if (!e)
		return CTL_USAGE;
	struct ctl offline = {.options = o, .args = o->args + 1, .args_count = o->args_count - 1};
	int status = e->begin ? e->begin(&offline) : CTL_CONTINUE;
	if (status != CTL_CONTINUE)
		return flush_output(status);
	const bool needs_node =
		!e->offline || (e->online_action && strcmp(o->args[1], e->online_action) == 0);
	return needs_node ? find_node_and_run(o, e, &offline) : e->run(&offline);
}
