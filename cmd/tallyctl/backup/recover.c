/* tallyctl recover: makes a new cluster from the data of one node, after a permanent quorum
 * loss. */
#include "base/error.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/backup/backup.h"
#include "cmd/tallyctl/command.h"
#include "store/config.h"
#include "store/datadir.h"
#include "base/host_port.h"
#include "cmd/lib/pidfile.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "store/recovery/force_new_cluster.h"
#include "store/recovery/poison.h"
#include "cmd/tallyctl/question.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

/* The options. Each is zero or NULL if it was not given. */
static struct {
	const char *address; /* This machine's new HOST[:PORT], as it was typed. */
	uint64_t before;     /* The index of the first log entry to discard. */
	bool force;          /* Recover even if the other member of a pair had the only vote. */
} given;

static void print_lost_record(void *ctx, const char *line)
{
	(void)ctx;
	ctl_message("damaged and lost: %s", line);
}

static void print_dropped_entry(uint64_t index, const struct command *c)
{
	if (!c) {
		ctl_message("dropping entry %" PRIu64 ": it changes no file", index);
		return;
	}
	char what[32];
	snprintf(what, sizeof(what), "a command of type %u", c->type);
	ctl_message("dropping entry %" PRIu64 ", by uid %" PRIu32 "%s%s: %.*s", index, c->uid,
		    c->author.node[0] ? " on " : "", c->author.node,
		    (int)(c->key.size ? c->key.size : sizeof(what)),
		    c->key.size ? (const char *)c->key.data : what);
}

static void print_next_steps(const char *data)
{
	char real[PATH_MAX];
	const struct shell_word node = shell_word(realpath(data, real) ? real : data);
	/* The steps for a lost quorum would discard the live cluster next to kept data. */
	if (strstr(node.text, "/" DATADIR_KEPT_PREFIX)) {
		fputs("You can now mount this data; see \"Kept data\" in tallyctl help failures.\n",
		      stderr);
		return;
	}
	fprintf(stderr,
		"WARNING: This node is now a cluster of its own.\n"
		"Changes that had not reached it are lost.\n"
		"Never start another old member with its old data: it could serve the old files.\n"
		"Members that wait with damaged data join this node by themselves. For the rest:\n"
		"  1. On each other member, stop the node and its mount, and move its data away.\n"
		"  2. Start this node, unless it is running.\n"
		"  3. Here, run: tallyctl --endpoints %s token\n"
		"  4. On each other member, run: tallyctl join - <<< TOKEN\n"
		"  5. On each mirror, run: tallyctl mirror reset\n"
		"If you set up the cluster by hand, then in place of steps 3 and 4, add each\n"
		"machine with: tallyctl --endpoints %s member add NAME HOST:PORT\n"
		"Before you start a machine, change its cluster=: it must name that machine and "
		"this node.\n"
		"For the details, run: tallyctl help lost-majority\n",
		node.text, node.text);
}

static int ctl_recover(struct ctl *ctl)
{
	const char *data = ctl->args[0];
	struct error why;
	struct restored got;
	const struct mvcc_salvage_events events = {NULL, print_lost_record};
	const char *typed = given.address;
	char address[STORE_ADDRESS_MAX];
	if (mirror_owns_data(data))
		return ctl_refuse(
			"%s belongs to a mirror, which has no vote and may lack files: recover a "
			"member instead, and then run `tallyctl mirror reset --endpoints %s` here",
			data, shell_word(data).text);
	if (typed && host_port_parse_known(typed, HOST_PORT_MEMBER, address, sizeof(address)))
		return ctl_misuse("--address: '%s' is not HOST:PORT or a known host", typed);
	const struct recover_options options = {.address = typed ? address : NULL,
						.before = given.before,
						.force = given.force,
						.dropped = print_dropped_entry,
						.salvage = &events};
	if (question_ask(ctl,
			 "This node leaves its cluster permanently, and becomes a new cluster.\n"
			 "Changes that have not reached it are lost.\n"
			 "%sRecover %s?",
			 options.before ? "Its log entries from --before onward are lost too.\n"
					: "",
			 data) != CTL_DONE)
		return CTL_REFUSED;
	poison_watch(); /* If applying a log entry crashes this process, report which one. */
	int tries = 0;
	int rc = store_recover(data, &options, &got, &why);
	/* A node that waits for this command releases DATA when it sees the announcement. */
	const int announcement = rc == -EBUSY ? datadir_announce_recovery(data) : -1;
	while (rc == -EBUSY && pidfile_wait_for_exit(&tries))
		rc = store_recover(data, &options, &got, &why);
	datadir_end_recovery(data, announcement);
	if (rc == -EBUSY)
		pidfile_describe_owner(data, &why);
	if (rc < 0)
		return ctl_refuse("%s", why.text);
	ctl_print_restored(ctl, &got);
	if (got.kept_original)
		ctl_message("the data as it was before stays in %s/%s, until you delete it", data,
			    got.kept);
	print_next_steps(data);
	return CTL_DONE;
}

static const struct ctl_option recover_options[] = {
	{"address", "HOST[:PORT]", "this machine's address, if it has changed", OWN(given.address)},
	{"before", "INDEX", "discard this log entry and all later ones, if it crashes the members",
	 OWN_AS(given.before, positive)},
	{"force", NULL, "even if the other member of a pair had the only vote", OWN(given.force)},
	{0},
};
const struct ctl_command recover_command = {
	.name = "recover",
	.arguments = "DATA",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = recover_options,
	.begin = backup_begin_on_data,
	.run = ctl_recover,
	.offline = true,
	.summary = "rebuild a cluster from one surviving member",
	.help = "Turns the node in DATA into a new one-node cluster. Use this only if a majority\n"
		"of the members is permanently lost, because changes that had not reached this\n"
		"node are lost too. Stop the node first, unless tallyctl status names this\n"
		"command. Read tallyctl help lost-majority first.\n",
	.example = "  tallyctl recover /var/lib/tallyfs\n",
};
