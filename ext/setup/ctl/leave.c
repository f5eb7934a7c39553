/* tallyctl leave: removes this machine from its cluster. DATA is the node's data directory. */
#include "base/error.h"
#include "base/path_trust.h"
#include "base/secret.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/question.h"
#include "ext/adopt/copy_service.h"
#include "ext/setup/ctl/data.h"
#include "ext/setup/ctl/links.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/setup/ctl/setup.h"
#include "fs/fs.h"
#include "store/datadir.h"
#include "store/recovery/renumber.h"
#include "store/recovery/unsaved.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool has_real_data(const struct service_conf *c, const void *data)
{
	char real[PATH_MAX];

	return realpath(c->data, real) && strcmp(real, data) == 0;
}

/* Looks for the node's configuration in DATA, in /etc/tallyfs, in --config, and beside the key. */
static bool find_config(const char *data, struct service_conf *c)
{
	struct node_config running;

	/* Accept any configuration inside DATA: a container knows DATA by another path. */
	if ((size_t)snprintf(c->dir, sizeof(c->dir), "%s/" DATADIR_CONFIG, data) < sizeof(c->dir) &&
	    service_conf_find(c, service_conf_has_data, NULL))
		return true;
	snprintf(c->dir, sizeof(c->dir), SERVICE_CONF_DIR);
	if (service_conf_find(c, has_real_data, data))
		return true;
	if (data_noted_config(data, c) && service_conf_find(c, has_real_data, data))
		return true;
	node_config_read(data, &running);
	snprintf(c->dir, sizeof(c->dir), "%s", dirname(running.secret));
	return c->dir[0] == '/' && service_conf_find(c, has_real_data, data);
}

/* Removes the node from the membership, unless that has happened. Counts the other voters. */
static int remove_self(struct ctl *ctl, const struct overview *v, unsigned *voters)
{
	const struct rpc_request r = {.type = REQUEST_MEMBER_REMOVE,
				      .key = span_of_string(v->node)};
	struct client_call call = {.endpoint = CLIENT_ANY};
	bool removed = false;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		if (strcmp(m->who.name, v->node) != 0)
			*voters += m->voter;
		else
			removed = m->report.health_code == HEALTH_REMOVED;
	}
	if (removed)
		return CTL_DONE;
	if (*voters == 0)
		return ctl_refuse("%s is the last voter, but has learners: first run tallyctl "
				  "member promote NAME, or remove them",
				  v->node);
	int error = client_call(ctl->client, &call, &r);
	removed = !error && (call.response.error == 0 || call.response.error == -ENOENT);
	int status = removed ? CTL_DONE : ctl_report_failure(ctl, &call);
	client_call_done(&call);
	return status;
}

/* Removes the node from this machine: stops its services and daemon, deletes its configuration (if
 * `config` is not NULL), and moves its data aside. */
static int dismantle(struct ctl *ctl, const char *name, const char *data,
		     const struct service_conf *config)
{
	char old[DATA_ASIDE_BYTES];

	copy_service_unadopt_all(ctl, data);
	if (config && service_possible(config))
		service_disable(config);
	int status = daemon_terminate(data);
	if (status != CTL_DONE)
		return status;
	if (config && config->mountpoint[0]) {
		mountpoint_detach_dead(config->mountpoint);
		setup_release_mountpoint(config->mountpoint);
	}
	int error = config ? service_conf_delete(config) : 0;
	if (error)
		return ctl_refuse("%s has left, but its files in %s could not be removed: %s", name,
				  config->dir, strerror(-error));
	ctl_print_step(ctl, "%s has left the cluster, and its node is stopped.", name);
	const char *kept = data_set_aside(data, old) == 0 ? old : data;
	const int unsaved = unsaved_count(kept);
	ctl_print_step(ctl,
		       "Its copy of the files is in %s. Delete that when you no longer need it.",
		       kept);
	if (unsaved > 0)
		ctl_message("warning: %d unsaved %s, which no other machine has, %s in %s/%s",
			    unsaved, unsaved == 1 ? "file" : "files", unsaved == 1 ? "is" : "are",
			    kept, DATADIR_UNSAVED);
	if (!config)
		ctl_print_step(ctl,
			       "Delete its key too, and its line in /etc/fstab if it has one.");
	else if (config->mountpoint[0])
		links_warn(config->mountpoint);
	return CTL_DONE;
}

static int ask_to_leave(const struct ctl *ctl, const char *name)
{
	return question_ask(
		ctl,
		"The node stops, and its files are unmounted. The other machines keep theirs.\n"
		"To come back, it must join as a new node.\n"
		"Take %s out of its cluster?",
		name);
}

/* A mirror is not part of the Raft membership. So `leave` asks no member, and works even if the
 * mirror is stopped. */
static int leave_as_mirror(struct ctl *ctl, const char *data)
{
	char name[STORE_NAME_MAX] = "this mirror";
	struct service_conf config;
	bool configured = find_config(data, &config);

	store_read_name(data, name);
	if (ask_to_leave(ctl, name) != CTL_DONE)
		return CTL_REFUSED;
	ctl_catch_interrupts();
	int status = dismantle(ctl, name, data, configured ? &config : NULL);
	if (status == CTL_DONE)
		ctl_print_step(ctl,
			       "The members will report it as missing until you run `tallyctl "
			       "mirror forget %s` on one of them",
			       shell_word(name).text);
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:s}", "left", name);
	return status;
}

/* Returns 1 if the node knows no other member, 0 if it does, or a negative errno with `why`. */
static int is_only_member(struct ctl *ctl, const char *data, struct error *why)
{
	struct overview v;

	if (!daemon_runs(data))
		return store_is_only_member(data, why);
	return ctl_overview(ctl, &v) && v.count == 1 && v.members[0].voter;
}

/* Copies the cluster's key into DATA. The only member may have the last copy, and the keys of all
 * mirrors derive from it. A key that the node could not load either is not kept. */
static int keep_key(const struct service_conf *config, const char *data)
{
	struct service_conf copy = *config;
	char file[NODE_FILE_BYTES];
	struct span key;

	if (secret_file_read(service_conf_path(config, "key", file), &key, NULL) != 0)
		return CTL_DONE;
	snprintf(copy.dir, sizeof(copy.dir), "%s", data);
	const int error = service_conf_replace_secret(&copy, key);
	secret_file_free(key);
	if (error)
		ctl_message("cannot copy the key into %s: %s: move %s to a safe place, and run "
			    "this command again",
			    data, strerror(-error), file);
	return error ? CTL_REFUSED : CTL_DONE;
}

/* Shuts down a one-member cluster. There is no membership to change, but the key is preserved. */
static int leave_as_only_member(struct ctl *ctl, const char *data)
{
	char name[STORE_NAME_MAX] = "this node";
	struct service_conf config;
	struct error why;
	bool configured = find_config(data, &config);

	store_read_name(data, name);
	int status = question_ask(
		ctl,
		"%s is the only member, so its cluster is shut down, and its files are unmounted.\n"
		"%sThe data in %s is set aside.\n"
		"Shut down this cluster?",
		name,
		configured ? "Its configuration is deleted, and its key stays with the data.\n"
			   : "",
		data);
	if (status != CTL_DONE)
		return status;
	if (question_wanted(ctl) && is_only_member(ctl, data, &why) != 1)
		return ctl_refuse("%s may no longer be the only member: run this command again",
				  name);
	if (configured && keep_key(&config, data) != CTL_DONE)
		return CTL_REFUSED;
	ctl_catch_interrupts();
	status = dismantle(ctl, name, data, configured ? &config : NULL);
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:s}", "left", name);
	return status;
}

/* Refuses to remove the only voter of two members, because the other lacks the latest files. */
static int refuse_while_alone(const struct overview *v)
{
	const char *partner = v->members[overview_self(v) == &v->members[0] ? 1 : 0].who.name;

	return ctl_refuse("%s works alone, and has the only current files: let %s catch up first, "
			  "or give it up with tallyctl member remove %s",
			  v->node, partner, shell_word(partner).text);
}

static int ctl_leave(struct ctl *ctl)
{
	struct service_conf config;
	struct overview v;
	char data[PATH_MAX];
	struct error why;
	unsigned voters = 0;

	/* The endpoint is the path of DATA. This command kills the process that DATA/lock names, so
	 * it refuses a DATA that another user can change. */
	int error = path_trust_content(ctl->options->endpoints, &why);
	if (error == -EPERM)
		return ctl_refuse("%s. Or stop the node, and run tallyctl member remove NAME on "
				  "another member",
				  why.text);
	bool local = !error && realpath(ctl->options->endpoints, data);
	if (local && daemon_check_reachable(data) != CTL_DONE)
		return CTL_REFUSED;
	if (local &&
	    (service_conf_check(SERVICE_CONF_DIR, &why) != 0 ||
	     (data_noted_config(data, &config) && service_conf_check(config.dir, &why) != 0)))
		return ctl_refuse("%s", why.text);
	if (local && mirror_owns_data(data))
		return leave_as_mirror(ctl, data);
	int only_member = local ? is_only_member(ctl, data, &why) : 0;
	if (only_member == 1)
		return leave_as_only_member(ctl, data);
	if (local && !daemon_runs(data) && access(data, W_OK) == 0)
		return ctl_refuse("%s: start the node first, or run tallyctl member remove NAME on "
				  "another member",
				  only_member < 0
					  ? why.text
					  : "the node is stopped, and is not the only member");
	if (!local || !daemon_runs(data) || !ctl_overview(ctl, &v))
		return ctl_refuse("%s: leave needs root and a node that runs on this machine; for "
				  "a dead node, run tallyctl member remove NAME on a member",
				  ctl->options->endpoints);
	if (v.count == 2 && overview_self(&v)->report.alone)
		return refuse_while_alone(&v);
	bool configured = find_config(data, &config);
	if (ask_to_leave(ctl, v.node) != CTL_DONE)
		return CTL_REFUSED;
	/* Signals are caught from here on, so that Ctrl-C can't leave a node running after its
	 * removal from the cluster. Each remaining step has a time limit. */
	ctl_catch_interrupts();
	int status = remove_self(ctl, &v, &voters);
	if (status == CTL_DONE)
		status = dismantle(ctl, v.node, data, configured ? &config : NULL);
	if (status == CTL_DONE)
		setup_advise(ctl, voters, configured ? config.options : "");
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:s}", "left", v.node);
	return status;
}

/* `leave` also works on the data directory of a stopped node. */
static void choose_stopped_node(struct ctl_options *o)
{
	if (!o->endpoints)
		o->endpoints = node_config_only_stopped();
}

const struct ctl_command leave_command = {
	.name = "leave",
	.arguments = "",
	.run = ctl_leave,
	.choose_node = choose_stopped_node,
	.everyday = true,
	.summary = "remove this machine from its cluster",
	.help = "Removes this machine from the cluster, stops its node, and deletes its key and\n"
		"configuration. The data directory is renamed and kept until you delete it.\n"
		"The last member can leave too, even if its node is stopped. The cluster then no\n"
		"longer exists.\n",
	.example = "  tallyctl leave\n",
};
