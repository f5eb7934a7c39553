/* tallyctl join with a mirror's token: fetches the secret key, and sets up or repairs a mirror, a
 * read-only node that "follows" (replicates from) upstream nodes. A key is issued for a label,
 * which names a group of mirrors. With --foreground, this process becomes the daemon, and a child
 * (is_child) finishes the join. */
#include "base/clock.h"
#include "base/error.h"
#include "base/shell_word.h"
#include "cmd/lib/pidfile.h"
#include "ext/mirror/ctl/mirror.h"
#include "ext/mirror/ctl/mirror_poll.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/setup/ctl/setup.h"
#include "ext/mirror/feed/keyring.h"
#include "ext/setup/join/mirror.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct mirror_join {
	struct setup *setup;
	const struct token *token; /* A mirror that is set up needs no token, and may have NULL. */
	struct join_conn connection;
	struct admit_reply reply;
	/* The first key in the member's reply. Its label is empty if there is no reply. */
	struct mirror_secret key;
	char data[PATH_MAX]; /* The data directory that the user has given, or an empty string. */
	/* The mount point that the user has given, or an empty string. */
	char mountpoint[PATH_MAX];
};

/* Returns true if a key file is for the token's label. If no member has replied, the label is
 * unknown, so the file must hold the very key that the token describes. */
static bool key_file_matches(const struct mirror_join *j, const char *file)
{
	const struct span tickets = {j->token->terms.tickets, j->token->terms.tickets_size};
	struct mirror_secret keys[SECRET_KEYS_MAX];
	struct keyring *keyring;
	bool matches = false;

	if (keyring_load(file, &keyring, NULL) != 0)
		return false;
	for (unsigned i = keyring_secrets(keyring, keys); i-- > 0;)
		matches |=
			strcmp(keys[i].grant.label.name, j->key.grant.label.name) == 0 ||
			span_equal(tickets, (struct span){keys[i].tickets, keys[i].tickets_size});
	keyring_secrets_wipe(keys);
	keyring_free(keyring);
	return matches;
}

/* Returns true if the configuration has the paths that the user gave, and a key for this label. */
static bool is_this_mirror(const struct service_conf *c, const void *join)
{
	const struct mirror_join *j = join;
	char file[NODE_FILE_BYTES];

	return (!j->data[0] || strcmp(j->data, c->data) == 0) &&
	       (!j->mountpoint[0] || strcmp(j->mountpoint, c->mountpoint) == 0) &&
	       key_file_matches(j, service_conf_path(c, "key", file));
}

/* Asks a member for the mirror's keys, and parses the first line of the reply into j->key. */
static int fetch_key(struct mirror_join *j, struct error *why)
{
	int error = join_mirror_ask(&j->connection, j->token, j->setup->options.timeout_ns,
				    &j->reply, why);
	const struct span lines = j->reply.secret;
	const char *end = error || lines.size == 0 ? NULL : memchr(lines.data, '\n', lines.size);

	if (error ||
	    (end && mirror_secret_parse(
			    (struct span){lines.data, (size_t)(end - (const char *)lines.data)},
			    &j->key) == 0))
		return error;
	return error_fail(why, -EPERM, "the key is from a newer version: upgrade this machine");
}

/* Copies those of the cluster's options that concern the mount, and not Raft or writing. */
static void inherit_options(const char *all, char out[JOIN_OPTIONS_BYTES])
{
	static const char wanted[] = "timeout,rev_mark,inotify,acl,noacl,allow_other,noallow_other,"
				     "allow_suid,allow_dev,noexec,max_threads,max_read";

	out[0] = '\0';
	for (struct option_item o; option_list_take(&all, &o);)
		if (option_list_has(wanted, o.name))
			snprintf(out + strlen(out), JOIN_OPTIONS_BYTES - strlen(out), "%s%.*s",
				 out[0] ? "," : "", (int)o.text.size, (const char *)o.text.data);
}

/* Chooses and checks the mount point (the user's, or else the cluster's) and the service name. */
static int choose_mountpoint(struct mirror_join *j)
{
	struct setup *s = j->setup;
	const char *mountpoint = j->mountpoint[0] ? j->mountpoint : j->reply.mountpoint;
	char file[NODE_FILE_BYTES];
	const bool mounts = !option_list_has(s->given->mount_options, "nomount");

	if (!mounts && j->mountpoint[0])
		return ctl_misuse("a mirror with -o nomount has no mount point");
	if (mounts && !mountpoint[0])
		return ctl_refuse("the cluster reported no mount point: give one after the token");
	s->config.mountpoint[0] = '\0';
	int status = mounts ? setup_path(s, mountpoint, s->config.mountpoint) : CTL_DONE;
	if (status != CTL_DONE)
		return status;
	service_conf_name(&s->config, mounts ? s->config.mountpoint : mountpoint);
	/* A join that was killed may have written the key, but not the configuration. */
	if (access(service_conf_path(&s->config, "conf", file), F_OK) != 0 &&
	    key_file_matches(j, service_conf_path(&s->config, "key", file)))
		unlink(file);
	return setup_check_place(s);
}

/* Configures and starts a new mirror, and undoes that after a failure. */
static int install_mirror(struct mirror_join *j)
{
	struct setup *s = j->setup;
	char own[JOIN_OPTIONS_BYTES + 8] = "", inherited[JOIN_OPTIONS_BYTES];
	int status = setup_choose_mirror(s);

	if (status == CTL_DONE)
		status = choose_mountpoint(j);
	if (status != CTL_DONE)
		return status;
	if (!option_list_has(s->given->mount_options, "mirror"))
		snprintf(own, sizeof(own), "mirror=%s", j->reply.voters);
	inherit_options(j->reply.options, inherited);
	status = setup_install(s, j->reply.secret, own, inherited);
	if (status == CTL_DONE)
		status = setup_start(s);
	if (status == CTL_DONE)
		status = setup_enable(s);
	if (status != CTL_DONE)
		setup_undo(s);
	return status;
}

static bool file_holds(const char *file, struct span content)
{
	struct span found = {0};
	bool same = secret_file_read(file, &found, NULL) == 0 && span_equal(found, content);

	secret_file_free(found);
	return same;
}

/* Replaces the mirror's key file by the member's reply. SIGHUP makes the daemon reload it. */
static int renew_key(struct mirror_join *j)
{
	struct setup *s = j->setup;
	int error = service_conf_replace_secret(&s->config, j->reply.secret);
	if (error)
		return ctl_refuse("cannot write to %s: %s", s->config.dir, strerror(-error));
	s->changed = true;
	const pid_t pid = pidfile_read_pid(s->config.data);
	if (pid > 0)
		kill(pid, SIGHUP);
	return CTL_DONE;
}

/* Restarts the mirror with the upstreams of -o mirror=, or else with the members in the reply. A
 * child can't restart its daemon, so it saves the change and fails, which stops the daemon. */
static int switch_upstreams(struct mirror_join *j)
{
	struct setup *s = j->setup;
	char *options = s->config.options, given[PATH_MAX];
	const char *wanted =
		option_list_get(s->given->mount_options, "mirror", given) ? given : j->reply.voters;

	char current[PATH_MAX];
	if (s->is_child && option_list_get(options, "mirror", current) &&
	    strcmp(current, wanted) == 0)
		return CTL_DONE;
	option_list_remove(options, "mirror");
	const size_t used = strlen(options), left = NODE_OPTIONS_BYTES - used;
	const bool fits = (size_t)snprintf(options + used, left, ",mirror=%s", wanted) < left;
	int error = fits && !strpbrk(wanted, "'\n") ? service_conf_replace(&s->config) : -EINVAL;
	if (error)
		return ctl_refuse("cannot write to %s: %s", s->config.dir, strerror(-error));
	if (s->is_child)
		return ctl_refuse("the mirror is not following the cluster and will stop: at its "
				  "next start it will connect to %s",
				  wanted);
	int status = daemon_stop_for_restart(s->config.data);
	return status == CTL_DONE ? setup_resume(s) : status;
}

/* Repairs a mirror that is not following: points it at the token's cluster, and discards its data
 * if that cluster has a different ID or history. */
static int repair_mirror(struct mirror_join *j)
{
	struct setup *s = j->setup;
	struct mirror_poll now = {.health = "it does not answer"};
	int status = switch_upstreams(j);

	if (status != CTL_DONE)
		return status;
	mirror_poll_until_verdict(&s->ctl, &now);
	/* If an upstream refuses the mirror's copy, only a reset helps. */
	if (now.cluster_id != j->reply.cluster_id || now.health_code == HEALTH_OTHER_HISTORY) {
		ctl_print_step(
			&s->ctl,
			"The cluster has a different history, so the mirror replaces its copy.");
		return mirror_reset_and_wait(&s->ctl, &now);
	}
	if (mirror_poll_until_following(&s->ctl, &j->key.grant.paths, &now))
		return CTL_DONE;
	return ctl_give_up(
		"the mirror is still not following the cluster (%s): see tallyctl doctor",
		now.health);
}

/* Starts a configured mirror. If a member has sent a key, also installs it if it differs
 * (*renewed), and waits until the mirror follows that cluster, repairing it if necessary. */
static int resume_mirror(struct mirror_join *j, bool *renewed)
{
	struct setup *s = j->setup;
	char file[NODE_FILE_BYTES];
	struct mirror_poll now = {0};

	*renewed = j->reply.secret.size > 0 &&
		   !file_holds(service_conf_path(&s->config, "key", file), j->reply.secret);
	int status = setup_repeat(s, j->mountpoint[0] ? j->mountpoint : NULL);
	if (status == CTL_DONE && j->reply.secret.size == 0)
		return setup_resume(s);
	/* Don't wait for a read: a mirror without data can't serve until it is repaired. */
	if (status != CTL_DONE || (status = setup_ensure_running(s)) != CTL_DONE)
		return status;
	mirror_poll_until_verdict(&s->ctl, &now);
	if (now.follows && now.cluster_id != j->reply.cluster_id)
		return ctl_refuse("the mirror at %s follows another cluster: run `tallyctl leave "
				  "--endpoints %s` first",
				  s->config.mountpoint, shell_word(s->config.data).text);
	if (*renewed && (status = renew_key(j)) != CTL_DONE)
		return status;
	/* A mirror that needs only the new key keeps its upstreams, which may be other mirrors. */
	if (now.cluster_id != j->reply.cluster_id || (!now.follows && !*renewed) ||
	    !mirror_poll_until_following(&s->ctl, &j->key.grant.paths, &now))
		status = repair_mirror(j);
	return status;
}

enum mirror_start { MIRROR_INSTALLED, MIRROR_RESUMED };

/* Prints the result of `join`. `renewed` is true if a resumed mirror has got a new key. */
static void report_mirror(struct mirror_join *j, enum mirror_start start, bool renewed)
{
	struct setup *s = j->setup;
	const char *label = j->key.grant.label.name;
	char name[STORE_NAME_MAX] = "";

	store_read_name(s->config.data, name);
	if (start == MIRROR_RESUMED)
		ctl_print_step(&s->ctl, "%s is already a mirror, and %s.%s", name,
			       setup_node_state(s),
			       renewed ? " It now uses this token's key." : "");
	else if (!s->config.mountpoint[0])
		ctl_print_step(&s->ctl, "%s is a mirror with the label %s. It mounts nothing.",
			       name, label);
	else
		ctl_print_step(&s->ctl,
			       "%s is a mirror with the label %s. The files are in %s, read-only.",
			       name, label, s->config.mountpoint);
	if (start == MIRROR_INSTALLED)
		setup_describe_service(s);
	if (s->kept[0])
		setup_report_kept_files(s);
	if (s->options.json)
		ctl_json_result(s->changed, "{s:s, s:n, s:o, s:o, s:o, s:[]}", "joined", name,
				"address", "mountpoint",
				ctl_json_string_or_null(s->config.mountpoint), "kept",
				ctl_json_string_or_null(s->kept), "label",
				ctl_json_string_or_null(label), "copies");
}

static int check_arguments(struct mirror_join *j, const char *mountpoint)
{
	const struct setup *s = j->setup;
	int status = s->given->data ? setup_path(s, s->given->data, j->data) : CTL_DONE;

	if (s->given->like)
		return ctl_misuse("this token creates a mirror, which can't take over a member's "
				  "copies: leave out --like, and adopt each path");
	if (s->given->replace || s->given->witness || s->given->address)
		return ctl_misuse("this token creates a mirror, which %s",
				  s->given->replace ? "replaces no member: leave out --replace"
				  : s->given->witness
					  ? "does not vote: leave out --witness; -o nomount makes "
					    "it mount nothing"
					  : "needs no address: leave out --address; -o "
					    "client=HOST:PORT lets it feed other mirrors");
	return status == CTL_DONE && mountpoint ? setup_path(s, mountpoint, j->mountpoint) : status;
}

/* Starts a mirror whose configuration was found by path. A bad token only causes a note. */
static int resume_found(struct mirror_join *j)
{
	char file[NODE_FILE_BYTES];
	struct error why;
	bool renewed = false;
	int error = j->token ? fetch_key(j, &why) : 0;

	if (!error && j->token &&
	    !key_file_matches(j, service_conf_path(&j->setup->config, "key", file)))
		error = error_fail(&why, -EPERM, "the token is for another label");
	if (error && !ctl_interrupted())
		ctl_message("note: this mirror keeps its key: %s", why.text);
	if (error) {
		j->reply.secret.size = 0;
		mirror_secret_wipe(&j->key);
	}
	const int status = resume_mirror(j, &renewed);
	if (status == CTL_DONE)
		report_mirror(j, MIRROR_RESUMED, renewed);
	return status;
}

/* Fetches the key, and then resumes the local mirror that matches it, or installs a new one. */
static int join_or_resume(struct mirror_join *j)
{
	struct setup *s = j->setup;
	struct error why;
	bool renewed = false;
	const int error = fetch_key(j, &why);
	const bool configured = service_conf_find(&s->config, is_this_mirror, j);
	/* An existing mirror starts even if no member answers, or the token has expired or is used
	 * up (`gone`). Any other refusal by a member (`revoked`) is an error. */
	const bool gone = error == -EPERM && strcmp(j->reply.refusal, JOIN_MIRROR_TOKEN_GONE) == 0;
	const bool revoked =
		error == -EPERM && !gone && !token_expired(&j->token->terms, clock_wall_ns());

	if (error && (!configured || revoked || ctl_interrupted())) {
		if (!ctl_interrupted())
			ctl_message("%s", why.text);
		return error == -ETIMEDOUT ? CTL_NO_ANSWER : CTL_REFUSED;
	}
	if (gone)
		ctl_message("note: the token was revoked or used, so this mirror keeps its key");
	int status = configured ? resume_mirror(j, &renewed) : install_mirror(j);
	if (status == CTL_DONE)
		report_mirror(j, configured ? MIRROR_RESUMED : MIRROR_INSTALLED, renewed);
	return status;
}

int setup_join_mirror(struct setup *s, const struct token *token, const char *mountpoint,
		      bool configured)
{
	struct mirror_join j = {.setup = s,
				.token = token,
				.connection = {.fd = -1, .cancelled = setup_is_interrupted}};
	int status = check_arguments(&j, mountpoint);

	if (status == CTL_DONE)
		status = configured ? resume_found(&j) : join_or_resume(&j);
	join_conn_close(&j.connection);
	mirror_secret_wipe(&j.key);
	return status;
}
