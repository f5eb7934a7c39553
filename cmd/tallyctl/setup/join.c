/* tallyctl join: makes this machine a member of the cluster that has issued a token. */
#include "base/clock.h"
#include "cmd/lib/cluster_option.h"
#include "cmd/tallyctl/setup/import.h"
#include "cmd/tallyctl/setup/setup.h"
#include "store/join/client.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RETRY_MS 20
/* A learner that is not yet close enough to the leader is offered for so many times --timeout. */
#define PROMOTE_TIMEOUTS 4

struct join {
	struct setup setup;
	struct token token;
	struct join_conn connection; /* The connection to the member that admits this machine. */
	struct admit_reply reply;
};

static bool is_interrupted(void *ctx)
{
	(void)ctx;
	return ctl_interrupted();
}

static bool has_key_of(const struct service_conf *c, const void *token)
{
	char file[PATH_MAX], why[JOIN_WHY_BYTES];
	struct secret *key = NULL;
	bool same = option_list_get(c->options, "secret", file) &&
		    secret_load(file, &key, why, sizeof(why)) == 0 && token_is_of(token, key);

	secret_free(key);
	return same;
}

/* Several nodes of one cluster can share a machine and --config, if each has its own --data. */
static bool is_this_node(const struct service_conf *c, const void *join)
{
	const struct join *j = join;
	const char *given = j->setup.options.data;
	char data[PATH_MAX];

	return has_key_of(c, &j->token) &&
	       (!given || (realpath(given, data) && strcmp(data, c->data) == 0));
}

/* Promotes or removes a member. The error `done_before` means that there was nothing to do. */
static int change_member(struct setup *s, uint8_t type, const char *name, int done_before)
{
	const struct rpc_request r = {.type = type, .key = {name, strlen(name)}};
	int64_t deadline_ns = clock_mono_ns() + PROMOTE_TIMEOUTS * s->options.timeout_ns;

	for (;; ctl_pause(RETRY_MS)) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		int error = client_call(s->ctl.client, &call, &r);
		error = error ? error : call.response.error;
		bool done = error == 0 || error == done_before;
		bool again =
			(error == -ESTALE || error == -ETIMEDOUT) && clock_mono_ns() < deadline_ns;
		if (!done && error == -ENOENT)
			setup_refuse_removed();
		else if (!done && !again)
			ctl_message(
				"the node runs, but may not vote yet; run this command again: %.*s",
				call.error ? (int)strlen(call.why) : (int)call.response.text.size,
				call.error ? call.why : (const char *)call.response.text.data);
		client_call_done(&call);
		if (done || !again)
			return done ? CTL_DONE : error == -ENOENT ? CTL_REFUSED : CTL_NO_ANSWER;
	}
}

/* Removes the member to replace, and makes this node a voter. Counts the voters in *voters. */
static int become_voter(struct setup *s, unsigned *voters)
{
	const char *old = s->options.replace;
	struct overview v;
	bool old_is_there = false;

	if (!setup_overview(&s->ctl, &v)) {
		ctl_message("the node in %s does not answer: run this command again",
			    s->config.data);
		return CTL_NO_ANSWER;
	}
	for (const struct overview_member *m = v.members; m < v.members + v.count; m++) {
		bool own = strcmp(m->who.name, v.node) == 0;
		bool replaced = !own && old && strcmp(m->who.name, old) == 0 && !overview_is_up(m);
		if (own)
			s->who = m->who;
		old_is_there |= replaced;
		*voters += own || (m->voter && !replaced);
	}
	int status =
		old_is_there ? change_member(s, REQUEST_MEMBER_REMOVE, old, -ENOENT) : CTL_DONE;
	return status == CTL_DONE ? change_member(s, REQUEST_MEMBER_PROMOTE, v.node, -EEXIST)
				  : status;
}

/* Sets the mount point and the name of the configuration. `mountpoint` may be empty. */
static int choose_place(struct setup *s, const char *mountpoint)
{
	bool witness = s->options.given & GIVEN_WITNESS;
	int status = CTL_DONE;

	s->config.mountpoint[0] = '\0';
	if (!witness && !mountpoint[0]) {
		ctl_message(
			"the member that answers knows no mount point: give one after the token");
		return CTL_REFUSED;
	}
	if (!witness)
		status = setup_path(s, mountpoint, s->config.mountpoint);
	service_conf_name(&s->config, witness ? mountpoint : s->config.mountpoint);
	return status == CTL_DONE ? setup_check_place(s) : status;
}

static int ask_for_place(struct join *j)
{
	struct setup *s = &j->setup;
	struct admit_request q = {.who = s->who};
	char why[JOIN_WHY_BYTES];

	snprintf(q.replaces, sizeof(q.replaces), "%s",
		 s->options.replace ? s->options.replace : "");
	int error = join_connect(&j->connection, &j->token, s->who.address, s->listen,
				 s->options.timeout_ns, why);
	if (!error)
		error = join_admit(&j->connection, &q, &j->reply, why);
	if (error && !ctl_interrupted())
		ctl_message("%s", why);
	return error == 0 ? CTL_DONE : error == -ETIMEDOUT ? CTL_NO_ANSWER : CTL_REFUSED;
}

static int install_admitted(struct join *j)
{
	struct setup *s = &j->setup;
	const struct admit_reply *a = &j->reply;
	char own[JOIN_OPTIONS_BYTES + PATH_MAX + 256];
	bool witness = s->options.given & GIVEN_WITNESS;
	int status = s->ctl.args_count > 1 ? CTL_DONE : choose_place(s, a->mountpoint);

	/* A witness remembers the mount point for the machines that join through it. */
	snprintf(own, sizeof(own), "cluster=%s/%s=%s%s%s", a->voters, s->who.name, s->who.address,
		 witness ? ",nomount,x-mountpoint=" : "",
		 witness && !strpbrk(a->mountpoint, "',\n") ? a->mountpoint : "");
	if (status == CTL_DONE)
		status = setup_install(s, a->key, own, a->options);
	if (status == CTL_DONE)
		status = setup_enable(s);
	if (status == CTL_DONE && join_keep(&j->connection) != 0) {
		ctl_message("the member that admitted this machine is gone: try again");
		status = CTL_NO_ANSWER;
	}
	return status;
}

static int join_new(struct join *j)
{
	struct setup *s = &j->setup;
	int status = setup_choose(s, j->token.addresses[0]);

	if (status == CTL_DONE && s->ctl.args_count > 1)
		status = choose_place(s, s->ctl.args[1]);
	if (status == CTL_DONE)
		status = ask_for_place(j);
	if (status != CTL_DONE)
		return status;
	status = install_admitted(j);
	if (status == CTL_DONE)
		return CTL_DONE;
	setup_undo(s);
	if (!join_undo(&j->connection))
		ctl_message("the cluster may still list this machine: run tallyctl member remove "
			    "%s there",
			    s->who.name);
	return status;
}

static int check_arguments(struct join *j)
{
	const struct ctl *ctl = &j->setup.ctl;
	int error = token_parse(ctl->args[0], &j->token);

	if (error == -EBADMSG)
		ctl_message("the token is mistyped or cut off: copy it again");
	else if (error)
		ctl_message("the token is of a newer version of tallyfs: upgrade this machine");
	else if ((ctl->options->given & GIVEN_WITNESS) && ctl->args_count > 1)
		ctl_message("a witness has no mount point");
	else if (ctl->options->replace && !cluster_option_name(ctl->options->replace))
		ctl_message("--replace: '%s' is not the name of a node", ctl->options->replace);
	else
		return CTL_DONE;
	return error ? CTL_REFUSED : CTL_USAGE;
}

static void report_kept_files(struct setup *s)
{
	struct import files;

	setup_say(&s->ctl, "The local files that were there are now in %s.", s->kept);
	if (s->options.json)
		return;
	if (import_open(&s->ctl, s->kept, (struct span){"", 0}, &files) == CTL_DONE) {
		bool differ = import_count_differences(&files) > 0;
		setup_say(&s->ctl, differ ? "The cluster's files differ from them:"
					  : "The cluster's files are the same.");
		if (differ)
			import_print_differences(&s->ctl, &files);
	}
	import_close(&files);
}

static void report_joined(struct setup *s, bool again, unsigned voters)
{
	if (again)
		setup_say(&s->ctl, "%s is a member already, and its node runs.", s->who.name);
	else
		setup_describe(s, "has joined");
	if (s->kept[0])
		report_kept_files(s);
	setup_advise(&s->ctl, voters);
	if (s->options.json)
		ctl_json_print_line(json_pack("{s:s, s:s, s:o, s:o}", "joined", s->who.name,
					      "address", s->who.address, "mountpoint",
					      ctl_json_string_or_null(s->config.mountpoint), "kept",
					      ctl_json_string_or_null(s->kept)));
}

int ctl_join(struct ctl *ctl)
{
	struct join j = {.connection = {.fd = -1, .cancelled = is_interrupted}};
	struct setup *s = &j.setup;
	unsigned voters = 0;
	int status = setup_begin(s, ctl);

	if (status == CTL_DONE)
		status = check_arguments(&j);
	bool again = status == CTL_DONE && service_conf_find(&s->config, is_this_node, &j);
	if (status == CTL_DONE)
		status = again ? setup_resume(s) : join_new(&j);
	join_conn_close(&j.connection);
	/* From here on nothing is undone, because the cluster may depend on this node's vote. */
	if (status == CTL_DONE)
		status = become_voter(s, &voters);
	if (status == CTL_DONE)
		report_joined(s, again, voters);
	return setup_end(s, status);
}
