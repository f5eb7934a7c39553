/* tallyctl doctor: asks one node for its view of the cluster, and runs all checks. */

#include "cmd/tallyctl/command.h"
#include "ext/doctor/checks.h"
#include "ext/mirror/inventory/copy_walk.h"
#include "ext/mirror/inventory/fresh_reports.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/keep_mount/keeper.h"
#include "store/protocol/address.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* Members exchange status reports twice a second, so after this long all reports are new. */
#define FRESH_REPORTS_MS 1500
#define NEEDS_ANSWER "this check needs a node that answers"

/* Points o->endpoints at the data directory of a configured node that does not run. This happens
 * if the user has named its mount point, or has named nothing and no node runs. */
static void doctor_find_stopped_node(struct ctl_options *o)
{
	static struct node_config config;
	struct local_node *nodes;
	size_t running = local_nodes_list(&nodes);

	free(nodes);
	if ((o->endpoints || running == 0) && node_config_find(o->endpoints, &config))
		o->endpoints = config.data;
}

/* Returns true if no daemon listens in DATA. The client would find that out only by a timeout. */
static bool doctor_is_stopped(const char *data)
{
	struct sockaddr_un to = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	bool fits = (size_t)snprintf(to.sun_path, sizeof(to.sun_path), "%s/ctl", data) <
		    sizeof(to.sun_path);
	bool stopped = fd >= 0 && fits && connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0 &&
		       (errno == ECONNREFUSED || errno == ENOENT);

	if (fd >= 0)
		close(fd);
	return stopped;
}

static const char *doctor_log(void)
{
	return service_manager_runs() ? "`journalctl -t tallyfs`" : "the system log";
}

/* Reports a stopped node, and warns if its keeper process still holds the mount open. */
static void doctor_report_stopped(struct findings *f, const struct node_config *c)
{
	struct keeper_message held;
	bool kept = c->mounted && keeper_ask(c->data, &held);

	if (kept) {
		keeper_message_close(&held);
		findings_add(f, FINDING_WARNING, "mount",
			     "programs that use %s wait for the node, and get errors when "
			     "keep_mount= expires",
			     c->mountpoint);
		findings_remedy(f, "start the node, or unmount with `%s`", c->unmount);
	}
	findings_add(f, FINDING_FAULT, "node", "the node in %s is not running%s", c->data,
		     c->mounted && !kept ? ", and has left a dead mount" : "");
	findings_remedy(f, "%s%s%s; %s shows why it stopped",
			c->start[0] ? "run `" : "start it again", c->start, c->start[0] ? "`" : "",
			doctor_log());
}

static void doctor_report_silent(struct findings *f, const struct client_call *call)
{
	findings_add(f, FINDING_FAULT, "node", "the node does not answer: %s", call->why);
	if (call->error == -EACCES)
		findings_remedy(f, "run doctor as root on the node's machine, or give the "
				   "cluster's key in --secret");
	else
		findings_remedy(
			f,
			"check on its machine that its daemon runs and is not stuck, and read %s",
			doctor_log());
}

/* Fetches all members' status from the first endpoint, or records a fault and returns false. */
static bool doctor_ask(struct ctl *ctl, struct findings *f, struct overview *out)
{
	struct client_call call = {.endpoint = 0, .no_failover = true};
	int error = client_call(
		ctl->client, &call,
		&(struct rpc_request){.type = REQUEST_MEMBER_LIST, .wants_report = true});
	bool answered = !error && !call.response.error && call.response.count > 0 &&
			overview_decode(call.response.text, out) == 0 && out->count > 0;

	if (error) {
		doctor_report_silent(f, &call);
	} else if (!answered) {
		findings_add(f, FINDING_FAULT, "node", "the node does not provide status reports");
		findings_remedy(f, "restart it, so that it runs the same version as tallyctl");
	}
	client_call_done(&call);
	return answered;
}

/* Returns true if there is no leader, or if a trial run of check_network finds a fault. */
static bool doctor_sees_network_fault(const struct overview *v)
{
	struct findings trial = {.list = json_array()};

	check_network(&trial, v);
	json_decref(trial.list);
	return trial.faults > 0 || v->leader == 0;
}

/* Fetches the status of all members. A member that has just started looks unreachable, or has no
 * reports yet. In these cases, the status is fetched once more. */
static bool doctor_fetch(struct ctl *ctl, struct findings *f, struct overview *out)
{
	if (!doctor_ask(ctl, f, out))
		return false;
	fresh_reports_await(ctl, 0, out);
	if (!doctor_sees_network_fault(out) && !overview_lacks_report(out))
		return true;
	ctl_pause(FRESH_REPORTS_MS);
	return doctor_ask(ctl, f, out);
}

/* Asks the node for its discarded writes, its lost locks and the states of its ports. */
static void doctor_check_losses(struct ctl *ctl, struct findings *f)
{
	const struct rpc_request r = {.type = REQUEST_STATUS, .detail = STATUS_LOSSES};
	struct client_call call = {.endpoint = 0, .no_failover = true};

	if (client_call(ctl->client, &call, &r) == 0 && !call.response.error) {
		check_saves(f, call.response.text, doctor_log());
		check_locks(f, call.response.text);
		check_port_states(f, call.response.text);
	}
	client_call_done(&call);
}

/* Returns how many frames the node has refused for their key or their cluster, or 0 if unknown. */
static uint64_t doctor_count_refused(struct ctl *ctl)
{
	struct client_call call = {.endpoint = 0, .no_failover = true};
	uint64_t count = 0;

	if (client_call(ctl->client, &call, &(struct rpc_request){.type = REQUEST_STATUS}) == 0)
		count = ctl_status_number(call.response.text, "frames_forged") +
			ctl_status_number(call.response.text, "frames_unsealed") +
			ctl_status_number(call.response.text, "frames_foreign");
	client_call_done(&call);
	return count;
}

/* Warns while refused frames keep arriving. If a reinstalled member has run `init` again, they are
 * its only sign of the old cluster. Anyone can send such frames, so they are not a fault. */
static void doctor_check_refused(struct ctl *ctl, struct findings *f, const struct overview *v)
{
	const uint64_t before = doctor_count_refused(ctl);

	if (before == 0)
		return;
	ctl_pause(FRESH_REPORTS_MS);
	if (doctor_count_refused(ctl) <= before)
		return;
	findings_add(f, FINDING_WARNING, "keys",
		     "%s keeps receiving messages with a wrong key, or from outside its cluster",
		     v->node);
	findings_remedy(f, "`ss -tn` there shows who connects; %s",
			v->count > 1 ? "this is normal just after join --replace"
				     : "if it was reinstalled and ran init instead of join, run "
				       "`tallyctl leave` there, and see tallyctl help replace");
}

static int doctor_finish(struct ctl *ctl, struct findings *f)
{
	findings_print(f, ctl->options->json, ctl->options->verbose);
	return f->faults > 0 ? CTL_REFUSED : CTL_DONE;
}

/* Runs the checks for a mirror: a read-only node that doesn't vote, and reports on no members. */
static int doctor_mirror(struct ctl *ctl, struct findings *f, const struct node_config *config)
{
	struct client_call call = {.endpoint = 0, .no_failover = true};
	const struct rpc_request r = {.type = REQUEST_STATUS, .detail = STATUS_LOSSES};
	const bool stopped = doctor_is_stopped(config->data);
	const bool node_answers = !stopped && client_call(ctl->client, &call, &r) == 0;

	if (stopped)
		doctor_report_stopped(f, config);
	else if (!node_answers)
		doctor_report_silent(f, &call);
	check_machine(f, config, node_answers);
	if (node_answers)
		check_copy_files(f, ctl, config);
	check_copies(f);
	check_inotify(f, config, ctl->options->timeout_ns);
	if (node_answers) {
		check_covered(f, ctl, config);
		check_mirror(f, call.response.text);
		check_port_states(f, call.response.text);
		check_copy_reports(f, ctl);
	}
	findings_skip(f, "upstream", NEEDS_ANSWER);
	findings_skip(f, "members", "run doctor on a member to check the members");
	client_call_done(&call);
	return doctor_finish(ctl, f);
}

/* Reports only that root is needed, because without access the checks would find false faults. */
static int doctor_without_root(struct ctl *ctl, struct findings *f, const char *data)
{
	findings_add(f, FINDING_FAULT, "node", "doctor needs root to examine the node in %s", data);
	findings_remedy(f, "run it with sudo, or as the user who started the node");
	return doctor_finish(ctl, f);
}

/* Runs the checks that need only the member's answers, and so work from another machine too. */
static void doctor_check_cluster(struct ctl *ctl, struct findings *f,
				 const struct overview *overview, const struct node_config *config)
{
	doctor_check_refused(ctl, f, overview);
	check_network(f, overview);
	check_speed(f, overview);
	check_members(f, overview);
	check_fleet(f, ctl);
	check_copy_reports(f, ctl);
	/* A node with a problem may be unable to read, and has been reported already. */
	if (overview_self(overview)->report.health_code == HEALTH_OK)
		check_definitions(f, ctl);
	check_etcd_auth(f, ctl, overview, config);
	check_history(f, ctl);
	check_owners(f, ctl);
	doctor_check_losses(ctl, f);
}

static int ctl_doctor(struct ctl *ctl)
{
	static struct node_config config;
	static struct overview overview;
	struct findings f = {.list = json_array()};
	struct client_stats endpoint;
	bool answers = false;

	client_stats(ctl->client, 0, &endpoint);
	bool local = address_is_local(endpoint.name);
	if (local && access_is_denied(endpoint.name))
		return doctor_without_root(ctl, &f, endpoint.name);
	if (local)
		node_config_read(endpoint.name, &config);
	if (config.mirror)
		return doctor_mirror(ctl, &f, &config);
	if (local && doctor_is_stopped(config.data))
		doctor_report_stopped(&f, &config);
	else
		answers = doctor_fetch(ctl, &f, &overview);
	if (answers) {
		findings_add(&f, FINDING_OK, "node", "%s answers at %s", overview.node,
			     endpoint.name);
		doctor_check_cluster(ctl, &f, &overview, &config);
	}
	findings_skip(&f, "history owners saves locks", NEEDS_ANSWER);
	check_backups(&f, &config, &overview);
	if (local) {
		check_machine(&f, &config, answers);
	} else {
		findings_add(&f, FINDING_SKIPPED, "keys",
			     "run doctor on the node's machine to check its key file");
		findings_skip(&f, "mount", "run doctor on the node's machine to check its files");
	}
	if (answers) {
		check_covered(&f, ctl, &config);
		check_copy_files(&f, ctl, &config);
	}
	check_copies(&f);
	check_inotify(&f, &config, ctl->options->timeout_ns);
	/* A node behind NAT may be unable to connect to its own address. So doctor tries that only
	 * if the members report a network fault. */
	if (local && answers && doctor_sees_network_fault(&overview))
		check_listener(&f, &overview);
	/* With no list of members from the node, probe the addresses stored on disk. */
	if (local && (!answers || (overview.count == 1 && overview.leader == 0)))
		check_known_addresses(&f, &config, answers);
	if (!answers)
		findings_skip(
			&f,
			"addresses speed majority voters health clocks disks versions options "
			"mirrors tls backup",
			NEEDS_ANSWER);
	return doctor_finish(ctl, &f);
}

static const struct ctl_option doctor_options[] = {
	{"verbose", NULL, "also list the checks that passed or were skipped", FIELD(verbose),
	 .letter = 'v'},
	{0},
};
const struct ctl_command doctor_command = {
	.name = "doctor",
	.arguments = "",
	.options = doctor_options,
	.run = ctl_doctor,
	.choose_node = doctor_find_stopped_node,
	.everyday = true,
	.summary = "check for problems, and explain how to fix them",
	.help = "Checks the keys, the network in both directions, clocks, disks, versions,\n"
		"options that differ between members, files hidden below the mount point, the\n"
		"number of voters, nightly backups, access to etcd's port, and etckeeper.\n"
		"Run it as root. It also works without a quorum, and while the local node is\n"
		"stopped. The exit status is 1 if it finds a fault; warnings don't count.\n",
	.example = "  tallyctl doctor\n",
};
