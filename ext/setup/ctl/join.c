/* tallyctl join: makes this machine a member of the cluster that issued a token. A member admits it
 * as a learner, which catches up and is then promoted to a voter. Running the command again resumes
 * an interrupted join. With --foreground (containers), this process becomes the daemon, and a child
 * (is_child) finishes the join. A witness is a member without a mount. */
#include "base/clock.h"
#include "base/error.h"
#include "base/shell_word.h"
#include "cmd/lib/cluster_option.h"
#include "cmd/tallyctl/cluster/capacity.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/setup/ctl/join_copies.h"
#include "store/members/identity.h"
#include "ext/setup/join/client.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define RETRY_MS 20
/* The leader refuses to promote a learner that has not caught up. The promotion is retried for this
 * many times --timeout. */
#define PROMOTE_TIMEOUTS 4
/* The learner must also fetch what was written while it copied the store. Under a load of 90 % of
 * the link, that takes this many times as long as the copy. */
#define PROMOTE_COPY_TIMES 9

struct joining {
	struct setup setup;
	struct token token;
	bool has_token;
	const char *mountpoint;      /* The user's argument, or NULL. */
	struct join_conn connection; /* The connection to the member that admits this machine. */
	struct admit_reply reply;
	int64_t began_ns;
	int inherited;   /* The result of join_inherit_copies. */
	bool configured; /* True if this machine had a configuration for the cluster already. */
};

/* Returns true if `file` holds the key of the cluster that has issued the token. */
static bool is_key_of(const char *file, const struct token *token)
{
	struct secret *key = NULL;
	bool same = secret_load(file, &key, NULL) == 0 && token_is_of(token, key);

	secret_free(key);
	return same;
}

/* Several nodes of one cluster can share a machine and --config, if each has its own --data. */
static bool is_this_node(const struct service_conf *c, const void *join)
{
	const struct joining *j = join;
	const char *given = j->setup.given->data;
	char file[PATH_MAX], data[PATH_MAX];

	return option_list_get(c->options, "secret", file) && is_key_of(file, &j->token) &&
	       (!given ||
		(setup_path(&j->setup, given, data) == CTL_DONE && strcmp(data, c->data) == 0));
}

/* Promotes or removes a member, and retries while the learner lags (-ESTALE) or the call times out.
 * The errno `done_before` counts as success: it shows that the change was already made. */
static int change_member(struct setup *s, uint8_t type, const char *name, int done_before,
			 int64_t deadline_ns)
{
	const struct rpc_request r = {.type = type, .key = span_of_string(name)};
	const int64_t began_ns = clock_mono_ns();

	for (;; ctl_pause_for("the change of members", began_ns, RETRY_MS)) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		int error = client_call(s->ctl.client, &call, &r);
		error = error ? error : call.response.error;
		bool done = error == 0 || error == done_before;
		bool again = (error == -ESTALE || error == -ETIMEDOUT) &&
			     clock_mono_ns() < deadline_ns && !ctl_interrupted();
		s->changed |= error == 0;
		s->removed = !done && error == -ENOENT;
		if (!done && !again && !s->removed)
			ctl_message("the node is running, but may not be a voter yet; run this "
				    "command again: %.*s",
				    call.error ? (int)strlen(call.why)
					       : (int)call.response.text.size,
				    call.error ? call.why : (const char *)call.response.text.data);
		client_call_done(&call);
		if (done || !again)
			return done ? CTL_DONE : error == -ENOENT ? CTL_REFUSED : CTL_NO_ANSWER;
	}
}

/* Removes the dead member that --replace names, promotes this node, and counts the voters. */
static int become_voter(struct joining *j, unsigned *voters)
{
	struct setup *s = &j->setup;
	const int64_t patience_ns = PROMOTE_TIMEOUTS * s->options.timeout_ns,
		      copy_ns = clock_mono_ns() - j->began_ns;
	const char *old_name = s->given->replace;
	struct overview v;
	bool old_is_there = false;

	*voters = 0;
	if (!ctl_overview(&s->ctl, &v))
		return ctl_give_up("the node in %s does not answer: run this command again",
				   s->config.data);
	for (const struct overview_member *m = v.members; m < v.members + v.count; m++) {
		bool own = strcmp(m->who.name, v.node) == 0;
		bool replaced = !own && old_name && strcmp(m->who.name, old_name) == 0 &&
				!overview_is_up(m);
		if (own)
			s->who = m->who;
		old_is_there |= replaced;
		*voters += own || (m->voter && !replaced);
	}
	/* Take over the old member's adopted directories ("copies") before it is removed, so that
	 * status is never healthy without them. */
	j->inherited = join_inherit_copies(s, &v);
	if (j->inherited != CTL_DONE && old_is_there) {
		ctl_message("%s has not replaced %s, because it could not take over the copies",
			    v.node, old_name);
		return j->inherited;
	}
	const int status = old_is_there ? change_member(s, REQUEST_MEMBER_REMOVE, old_name, -ENOENT,
							clock_mono_ns() + patience_ns)
					: CTL_DONE;
	if (status != CTL_DONE)
		return status;
	if (old_is_there)
		ctl_print_step(&s->ctl, "%s is no longer a member.", old_name);
	return change_member(s, REQUEST_MEMBER_PROMOTE, v.node, -EEXIST,
			     clock_mono_ns() + patience_ns + PROMOTE_COPY_TIMES * copy_ns);
}

/* Deletes the key of a join that was killed before it had written the configuration. */
static void drop_stray_key(const struct joining *j)
{
	char file[NODE_FILE_BYTES];

	if (access(service_conf_path(&j->setup.config, "conf", file), F_OK) != 0 &&
	    is_key_of(service_conf_path(&j->setup.config, "key", file), &j->token))
		unlink(file);
}

/* Sets the mount point, and names the configuration after it. A witness gets only the name. */
static int choose_mountpoint(struct joining *j, const char *mountpoint)
{
	struct setup *s = &j->setup;
	bool witness = s->given->witness;
	int status = CTL_DONE;

	s->config.mountpoint[0] = '\0';
	if (!witness && !mountpoint[0])
		return ctl_refuse("the cluster reported no mount point: give one after the token");
	if (!witness)
		status = setup_path(s, mountpoint, s->config.mountpoint);
	service_conf_name(&s->config, witness ? mountpoint : s->config.mountpoint);
	if (status != CTL_DONE)
		return status;
	drop_stray_key(j);
	return setup_check_place(s);
}

/* Asks a member to admit this machine as a learner. j->reply gets the key and the options. */
static int request_admission(struct joining *j)
{
	struct setup *s = &j->setup;
	struct admit_request q = {.who = s->who};
	struct error why;
	/* A machine that joins again after losing its data may still be listed as a member. It then
	 * asks to replace the member of its own name. */
	const char *own_name = j->configured ? s->who.name : "";

	snprintf(q.replaces, sizeof(q.replaces), "%s",
		 s->given->replace ? s->given->replace : own_name);
	int error = join_connect(&j->connection, &j->token, s->who.address, s->listen,
				 s->options.timeout_ns, &why);
	if (!error)
		error = join_admit(&j->connection, &q, &j->reply, &why);
	if (error && !ctl_interrupted())
		ctl_message("%s", why.text);
	return error == 0 ? CTL_DONE : error == -ETIMEDOUT ? CTL_NO_ANSWER : CTL_REFUSED;
}

/* Tells the admitting member that the node has been set up, so that it keeps the new learner. */
static int confirm_admission(struct joining *j)
{
	if (join_keep(&j->connection) == 0)
		return CTL_DONE;
	return ctl_give_up("the member that admitted this machine is gone: try again");
}

/* Writes the configuration from the member's reply, starts the node, and confirms the admission. */
static int install_admitted(struct joining *j)
{
	struct setup *s = &j->setup;
	const struct admit_reply *a = &j->reply;
	char own[JOIN_OPTIONS_BYTES + PATH_MAX + 256], client[SETUP_CLIENT_BYTES] = "";
	bool witness = s->given->witness && !j->configured;
	int status =
		j->mountpoint || j->configured ? CTL_DONE : choose_mountpoint(j, a->mountpoint);

	if (!j->configured)
		setup_choose_client(s, client);
	/* A witness mounts nothing, but records the cluster's mount point to pass it on to machines
	 * that join through it. */
	snprintf(own, sizeof(own), "cluster=%s/%s=%s%s%s%s", a->voters, s->who.name, s->who.address,
		 client, witness ? ",nomount,x-mountpoint=" : "",
		 witness && !strpbrk(a->mountpoint, "',\n") ? a->mountpoint : "");
	if (status == CTL_DONE)
		status = j->configured ? setup_reinstall(s, own)
				       : setup_install(s, a->secret, own, a->options);
	/* With --foreground nothing is undone, so confirm early: a restart needs the learner. */
	if (status == CTL_DONE && setup_in_foreground(s))
		status = confirm_admission(j);
	if (status == CTL_DONE)
		status = setup_start(s);
	if (status == CTL_DONE)
		status = setup_enable(s);
	return status == CTL_DONE && !s->is_child ? confirm_admission(j) : status;
}

/* Asks a member to add this machine as a learner, and starts a node with no data. Undoes both after
 * a failure. */
static int enter_cluster(struct joining *j)
{
	struct setup *s = &j->setup;
	int status = request_admission(j);

	/* The first start may have used the token up, and the cluster may still list the node. */
	if (status != CTL_DONE && j->configured && setup_in_foreground(s) && !ctl_interrupted())
		return setup_start(s);
	if (status != CTL_DONE)
		return status;
	status = install_admitted(j);
	if (status == CTL_DONE || s->is_child)
		return status;
	setup_undo(s);
	if (!join_undo(&j->connection))
		ctl_message("the cluster may still list this machine: run tallyctl member remove "
			    "%s there",
			    shell_word(s->who.name).text);
	return status;
}

/* Joins from a machine that has no configuration for this cluster. */
static int join_new(struct joining *j)
{
	struct setup *s = &j->setup;
	int status = setup_choose(s, j->token.addresses[0]);

	if (status == CTL_DONE && j->mountpoint)
		status = choose_mountpoint(j, j->mountpoint);
	return status == CTL_DONE ? enter_cluster(j) : status;
}

/* Takes the node's name and address from its configuration, unless --address is given. They are
 * passed to setup_choose_member by overriding s->given temporarily. */
static int choose_as_configured(struct joining *j)
{
	struct setup *s = &j->setup;
	const struct ctl_setup_options given = *s->given;
	char name[PATH_MAX], list[PATH_MAX];
	const struct store_member *own = NULL;
	struct store_config initial = {0};

	if (option_list_get(s->config.options, "name", name) &&
	    option_list_get(s->config.options, "cluster", list) &&
	    cluster_option_parse(list, &initial, NULL) == 0)
		own = cluster_option_find(&initial, name);
	s->given->name = own ? own->name : given.name;
	const bool keeps = own && !given.address && !setup_has_lost_address(s, own->address);
	s->given->address = keeps ? own->address : given.address;
	if (option_list_get(s->config.options, "listen", list))
		snprintf(s->given->mount_options, sizeof(given.mount_options), "listen=%.300s",
			 list);
	int status = setup_choose_member(s, j->token.addresses[0]);
	*s->given = given;
	return status;
}

/* Joins again with the configuration file that this machine already has. That happens after a
 * lost disk, after the member was removed, or after a killed join. */
static int rejoin(struct joining *j)
{
	struct setup *s = &j->setup;
	int status = choose_as_configured(j);

	s->removed = false;
	if (status == CTL_DONE && setup_in_foreground(s))
		return setup_take_over(s) == CTL_DONE ? enter_cluster(j) : CTL_REFUSED;
	if (status == CTL_DONE && service_possible(&s->config))
		service_disable(&s->config);
	if (status == CTL_DONE)
		status = daemon_terminate(s->config.data);
	return status == CTL_DONE ? enter_cluster(j) : status;
}

/* Starts the node from its existing configuration, and promotes it to a voter. If the node was
 * removed or has lost its data, fails with setup.removed set, so that the caller joins again. */
static int resume(struct joining *j, unsigned *voters)
{
	struct setup *s = &j->setup;

	/* A node without data joins again if the token is still valid. Otherwise it is started
	 * anyway, because it can still contact the members listed in its cluster= option. */
	if (identity_read_cluster_id(s->config.data) == 0 && j->has_token &&
	    !token_expired(&j->token.terms, clock_wall_ns())) {
		const int status = setup_merge(s, j->mountpoint);
		s->removed = status == CTL_DONE;
		return s->removed ? CTL_REFUSED : status;
	}
	int status = setup_repeat(s, j->mountpoint);
	if (s->in_outage) /* All further steps need a quorum. */
		return status;
	if (status == CTL_DONE && setup_in_foreground(s) &&
	    option_list_has(s->config.options, SETUP_UNFINISHED) &&
	    identity_read_cluster_id(s->config.data) != 0)
		status = setup_continue_init(s);
	else if (status == CTL_DONE)
		status = setup_resume(s);
	return status == CTL_DONE ? become_voter(j, voters) : status;
}

static int check_arguments(const struct joining *j)
{
	const struct ctl_setup_options *o = j->setup.given;

	if (o->witness && j->mountpoint)
		return ctl_misuse("a witness has no mount point");
	if (o->witness && o->like)
		return ctl_misuse("a witness follows no copies: leave out --like");
	if (o->like && !cluster_option_name(o->like))
		return ctl_misuse("--like: '%s' is not a valid node name", o->like);
	if (o->replace && !cluster_option_name(o->replace))
		return ctl_misuse("--replace: '%s' is not a valid node name", o->replace);
	return CTL_DONE;
}

/* Warns of voters that are down, because they still count towards the quorum. A new node has not
 * heard from everyone yet, so this first waits up to OVERVIEW_DOWN_NS. */
static void warn_of_dead_voters(struct setup *s)
{
	const int64_t deadline_ns = clock_mono_ns() + OVERVIEW_DOWN_NS;
	struct overview v;

	for (bool again = true; again && !ctl_interrupted() && ctl_overview(&s->ctl, &v);) {
		const bool late = clock_mono_ns() >= deadline_ns;
		again = false;
		for (const struct overview_member *m = v.members; m < v.members + v.count; m++) {
			if (!m->voter || overview_is_up(m))
				continue;
			again = !late;
			if (late)
				ctl_message("warning: the voter %s is down; if it is gone for "
					    "good, run this command again with --replace %s",
					    m->who.name, shell_word(m->who.name).text);
		}
		ctl_pause(again ? RETRY_MS : 0);
	}
}

/* Warns of each disk that the store can outgrow. Old members are checked too, because the new disk
 * may complete a majority of larger ones. */
static void warn_of_small_disks(struct setup *s)
{
	struct overview v;

	if (ctl_interrupted() || !ctl_overview(&s->ctl, &v))
		return;
	/* This node may not have applied its own promotion yet. */
	for (struct overview_member *m = v.members; m < v.members + v.count; m++)
		m->voter |= strcmp(m->who.name, v.node) == 0;
	for (const struct overview_member *m = v.members; m < v.members + v.count; m++)
		if (store_can_outgrow(&v, m))
			ctl_message("warning: the store can outgrow the disk of %s; enlarge the "
				    "disk, or set quota= to a third of its size on all members",
				    m->who.name);
}

/* Prints the result and any warnings. `again` means that the node was already a member. */
static void report_joined(struct setup *s, bool again, unsigned voters)
{
	if (again)
		ctl_print_step(&s->ctl, "%s is already a member, and %s.", s->who.name,
			       setup_node_state(s));
	else
		setup_describe(s, "has joined");
	if (s->kept[0])
		setup_report_kept_files(s);
	/* Don't warn when a container restarts, because the others may be starting too. */
	if (!again || !s->is_child)
		warn_of_dead_voters(s);
	if (!again)
		warn_of_small_disks(s);
	if (!again || s->changed)
		setup_advise(&s->ctl, voters, s->config.options);
}

/* Adopts the copies that this member should follow, and prints the JSON result. */
static int finish_machine(struct joining *j)
{
	struct setup *s = &j->setup;
	json_t *copies = json_array();
	int status = j->inherited == CTL_DONE ? join_retire_replaced(s) : j->inherited;

	/* Nobody can answer in a container, and a failure of its child would stop the daemon. */
	if (status == CTL_DONE && !s->in_outage && (!s->is_child || s->options.yes))
		status = join_adopt_copies(s, copies);
	if (s->options.json)
		ctl_json_result(s->changed, "{s:s, s:s, s:o, s:o, s:n, s:O}", "joined", s->who.name,
				"address", s->who.address, "mountpoint",
				ctl_json_string_or_null(s->config.mountpoint), "kept",
				ctl_json_string_or_null(s->kept), "label", "copies", copies);
	json_decref(copies);
	return s->is_child ? CTL_DONE : status;
}

/* Resumes the node if it is configured. Otherwise, or if it was removed, joins with the token. */
static int join_member(struct joining *j)
{
	struct setup *s = &j->setup;
	unsigned voters = 0;
	int status = check_arguments(j);

	if (status != CTL_DONE)
		return status;
	j->began_ns = clock_mono_ns();
	j->configured = j->configured || service_conf_find(&s->config, is_this_node, j);
	if (j->configured)
		status = resume(j, &voters);
	const bool enters = !j->configured || (s->removed && j->has_token && !s->is_child);
	if (enters)
		status = j->configured ? rejoin(j) : join_new(j);
	join_conn_close(&j->connection);
	/* From here on nothing is undone, because the cluster may depend on this node's vote. */
	if (enters && status == CTL_DONE)
		status = become_voter(j, &voters);
	if (s->removed && (s->is_child || !j->has_token))
		ctl_message("this node was removed from the cluster: empty its volume, or run "
			    "tallyctl join - <<< TOKEN once without --foreground");
	else if (s->removed)
		ctl_message(
			"this node has just been removed from the cluster: run this command again");
	if (status != CTL_DONE)
		return status;
	if (!s->in_outage)
		report_joined(s, !enters, voters);
	return finish_machine(j);
}

/* Finds the configuration by data directory, or else by mount point. Sets j->configured. */
static int find_config_by_path(struct joining *j)
{
	struct setup *s = &j->setup;
	char path[PATH_MAX];
	int status = setup_path(s, s->given->data ? s->given->data : SETUP_DATA_DEFAULT, path);

	j->configured =
		status == CTL_DONE && service_conf_find(&s->config, service_conf_has_data, path);
	if (status != CTL_DONE || j->configured || s->given->data)
		return status;
	if (j->mountpoint && (status = setup_path(s, j->mountpoint, path)) != CTL_DONE)
		return status;
	j->configured =
		service_conf_find(&s->config, service_conf_mounts_at, j->mountpoint ? path : NULL);
	return CTL_DONE;
}

/* Ignores a token that does not match the configured node, with a warning. A container must still
 * start with a token from before a key rotation, which looks like another cluster's. */
static void drop_foreign_token(struct joining *j)
{
	const bool fits =
		j->token.terms.role == TOKEN_MIRROR
			? setup_is_mirror(&j->setup)
			: !setup_is_mirror(&j->setup) && is_this_node(&j->setup.config, j);

	if (fits)
		return;
	ctl_message("warning: the token is for another cluster, key or role, and is ignored: this "
		    "node keeps its existing setup in %s",
		    j->setup.config.data);
	j->has_token = false;
}

/* Joins as a member or as a mirror, as the existing configuration or else the token says. `error`
 * and `why` describe a bad or missing (-ENOENT) token; a configured node needs none. */
static int join_by_role(struct joining *j, int error, const struct error *why)
{
	struct setup *s = &j->setup;
	const int status =
		error == -ENOENT || setup_in_foreground(s) ? find_config_by_path(j) : CTL_DONE;

	if (status != CTL_DONE)
		return status;
	if (error && !j->configured) {
		ctl_message("%s", why->text);
		return error == -ENOENT ? CTL_USAGE : CTL_REFUSED;
	}
	if (error && error != -ENOENT)
		ctl_message("note: this node is set up, and starts without a token: %s", why->text);
	j->has_token = !error;
	if (j->has_token && j->configured)
		drop_foreign_token(j);
	if (j->configured ? setup_is_mirror(s) : j->token.terms.role == TOKEN_MIRROR)
		return setup_join_mirror(s, j->has_token ? &j->token : NULL, j->mountpoint,
					 j->configured);
	return join_member(j);
}

static int ctl_join(struct ctl *ctl)
{
	struct joining j = {.connection = {.fd = -1, .cancelled = setup_is_interrupted}};
	/* A token has no slash, so a single argument with one is the mount point. */
	const int token_args =
		ctl->args_count == 2 || (ctl->args_count == 1 && !strchr(ctl->args[0], '/'));
	struct error why;

	ctl_catch_interrupts();
	const int token_error = setup_take_token(token_args ? ctl->args[0] : NULL, &j.token, &why);
	const int status = setup_begin(&j.setup, ctl);
	j.mountpoint = ctl->args_count > token_args ? ctl->args[token_args] : NULL;
	return setup_end(&j.setup,
			 status == CTL_DONE ? join_by_role(&j, token_error, &why) : status);
}

static const struct ctl_option join_options[] = {
	{"replace", "NAME", "replace this failed member, and adopt its copies",
	 OWN(setup_options.replace)},
	{"like", "NAME", "adopt the same copies as this member", OWN(setup_options.like)},
	{"witness", NULL, "count towards the quorum, but do not mount the files",
	 OWN(setup_options.witness)},
	SETUP_OPTIONS,
	{0},
};
const struct ctl_command join_command = {
	.name = "join",
	.arguments = "[TOKEN] [MOUNTPOINT]",
	.arguments_max = 2,
	.options = join_options,
	.run = ctl_join,
	.offline = true,
	.missing_option = {"mirror", SETUP_MIRROR_ADVICE},
	.everyday = true,
	.summary = "add this machine to an existing cluster",
	.help = "Fetches the cluster's key, starts the node, and waits until the files can be\n"
		"read. The mount point and the options default to those of the cluster.\n"
		"Then shows the copies that this member should follow, and asks whether to adopt\n"
		"them, because their commands run as root. Without a terminal, that needs --yes.\n"
		"Get TOKEN by running \"tallyctl token\" on a member. To hide it from other "
		"users,\n"
		"give - and pass it on standard input, or set TALLYCTL_TOKEN or\n"
		"TALLYCTL_TOKEN_FILE. A machine that has already joined needs no "
		"token.\n" SETUP_HELP,
	.example = "  tallyctl join - <<< AcBxNGv3kX0aT5mVq8Zr1uYw7LhEo2sdiQAKAAABFR4x9Kfe\n"
		   "  tallyctl join - <<< TOKEN --like n2\n",
};
