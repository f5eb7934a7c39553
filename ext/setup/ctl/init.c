/* tallyctl init: makes this machine a new cluster of one, empty or from a backup (--from). Files
 * that are in the mount point already are moved to the directory s->kept. The option
 * SETUP_UNFINISHED stays in the configuration until the end, so that a killed `init` can resume. */
#include "base/error.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/backup/backup.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/tree/import.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/setup/ctl/join_copies.h"
#include "ext/setup/join/token.h"

#include <stdio.h>
#include <string.h>

/* Writes the key and configuration of the first member, and starts its daemon. */
static int install_first_node(struct setup *s, struct span key, const char *options)
{
	char own[PATH_MAX + 512], kept[sizeof(s->kept)] = "", client[SETUP_CLIENT_BYTES];
	/* A restored cluster does not import the files of the mount point. */
	int status = s->given->from ? CTL_DONE : setup_name_kept(s, kept);

	if (status != CTL_DONE)
		return status;
	setup_choose_client(s, client);
	/* The new node gets cluster= with only itself, which gives it a random cluster id. With
	 * listen= instead, it would keep its old address after a later `tallyctl member update`. */
	snprintf(own, sizeof(own), "cluster=%s=%s%s," SETUP_UNFINISHED "=%s", s->who.name,
		 s->who.address, client, kept);
	status = setup_install(s, key, own, options);
	return status == CTL_DONE ? setup_start(s) : status;
}

/* Appends the content of the file in --keep-key, if that is a valid key of a cluster. */
static int read_kept_key(const char *file, struct writer *out)
{
	struct secret *valid = NULL;
	struct span content = {0};
	struct error why;

	if (secret_load(file, &valid, &why) != 0)
		return ctl_refuse("--keep-key: %s", why.text);
	secret_free(valid);
	if (secret_file_read(file, &content, &why) != 0)
		return ctl_refuse("--keep-key: %s", why.text);
	writer_raw(out, content.data, content.size);
	secret_file_free(content);
	return CTL_DONE;
}

/* Starts the first member, with the options of the backup in --from. A restored cluster gets a new
 * key too, because it has forgotten the mirrors and tokens that were revoked after the backup. */
static int install_new_cluster(struct setup *s)
{
	char options[BACKUP_OPTIONS_BYTES] = "";
	struct writer key = {0};
	int status = CTL_DONE;

	if (s->given->keep_key)
		status = read_kept_key(s->given->keep_key, &key);
	else
		secret_generate(&key);
	if (status == CTL_DONE && s->given->from)
		status = backup_read(s->given->from, options);
	if (status == CTL_DONE)
		status = install_first_node(s, span_of_writer(&key), options);
	writer_wipe(&key);
	return status;
}

static void describe_restore(const struct setup *s)
{
	const char *name = backup_name(s->given->from);

	if (backup_is_of_etcd(s->given->from)) {
		ctl_print_step(&s->ctl, "It has the keys, history, leases and users of %s.", name);
		return;
	}
	ctl_print_step(&s->ctl,
		       "It has the files of %s. If you have mirrors, see tallyctl help restore.",
		       name);
	ctl_print_step(&s->ctl, "%s",
		       s->given->keep_key
			       ? "It keeps its key, so revoke again what you have revoked "
				 "since the backup."
			       : "It has a new key, so each other member and each mirror "
				 "must join again.");
}

static int import_kept_files(struct setup *s)
{
	struct import files;
	int status = import_open(&s->ctl, s->kept, (struct span){"", 0}, &files);

	/* The mount point's old files are imported only into an empty cluster. After an interrupted
	 * `init`, the cluster may already have them, or newer ones. */
	if (status == CTL_DONE && import_key_is_vacant(&files))
		status = publish_listing(&s->ctl, &files.local, &files.shared);
	import_close(&files);
	return status;
}

/* Finishes `init` once the node runs: imports the mount point's old files, enables the service, and
 * marks the configuration as complete. */
static int init_finish(struct setup *s)
{
	int status = s->kept[0] && !s->given->from ? import_kept_files(s) : CTL_DONE;

	if (status == CTL_DONE)
		status = setup_enable(s);
	return status == CTL_DONE ? setup_finish(s) : status;
}

int setup_continue_init(struct setup *s)
{
	char kept[PATH_MAX] = "";

	option_list_get(s->config.options, SETUP_UNFINISHED, kept);
	snprintf(s->kept, sizeof(s->kept), "%s", kept);
	/* If the node has mounted before, the files were moved already. Its mount may be dead. */
	const bool started =
		daemon_runs(s->config.data) || setup_is_in_tallyfs(s->config.mountpoint);
	int status = started ? setup_resume(s) : setup_start(s);

	if (status == CTL_DONE)
		status = init_finish(s);
	if (status == CTL_DONE)
		ctl_print_step(&s->ctl, "%s is set up now.%s%s", s->config.mountpoint,
			       s->kept[0] ? " A copy of its earlier files is kept in " : "",
			       s->kept);
	return status;
}

/* Runs `init` on a machine that has no configuration yet, and undoes it after a failure. */
static int init_new(struct setup *s)
{
	int status = setup_choose(s, NULL);

	if (status == CTL_DONE)
		status = setup_check_place(s);
	if (status == CTL_DONE)
		status = install_new_cluster(s);
	if (status == CTL_DONE)
		status = init_finish(s);
	if (status != CTL_DONE) {
		setup_undo(s);
		return status;
	}
	setup_describe(s, "is a new cluster");
	if (s->given->from)
		describe_restore(s);
	if (s->given->from && !s->is_child)
		join_advise_copies(s);
	if (s->kept[0] && s->given->from)
		setup_report_kept_files(s);
	else if (s->kept[0])
		ctl_print_step(
			&s->ctl,
			"The existing files became the first revision. A copy is kept in %s.",
			s->kept);
	return CTL_DONE;
}

static int refuse_restore(const struct setup *s)
{
	char conf[NODE_FILE_BYTES], key[NODE_FILE_BYTES];

	return ctl_refuse(
		"%s is already set up: to restore here, stop the node, and move %s, %s and %s away",
		s->config.mountpoint, service_conf_path(&s->config, "conf", conf),
		service_conf_path(&s->config, "key", key), s->config.data);
}

/* Runs `init` on a machine that is set up completely. */
static int init_again(struct setup *s)
{
	/* --from is no error here, because a container starts with the same arguments each time. */
	if (s->given->from)
		ctl_message("note: %s is already set up, so %s is not restored",
			    s->config.mountpoint, backup_name(s->given->from));
	const int status = setup_resume(s);

	if (status == CTL_DONE)
		ctl_print_step(&s->ctl, "%s %s, and %s.%s", s->config.mountpoint,
			       s->restarted || s->is_child ? "was set up earlier"
							   : "is already set up",
			       setup_node_state(s),
			       s->is_child ? "" : " For a new token, run tallyctl token.");
	if (s->removed)
		ctl_message("this node was removed from the cluster: run tallyctl join - <<< "
			    "TOKEN, or `tallyctl leave --endpoints %s`",
			    shell_word(s->config.data).text);
	return status;
}

/* Runs a new, interrupted or repeated `init`. Only the last clears *creates_cluster. */
static int init_or_resume(struct setup *s, const char *mountpoint, bool *creates_cluster)
{
	*creates_cluster = true;
	if (!service_conf_find(&s->config, service_conf_mounts_at, mountpoint)) {
		snprintf(s->config.mountpoint, PATH_MAX, "%s", mountpoint);
		service_conf_name(&s->config, mountpoint);
		return init_new(s);
	}
	if (setup_is_mirror(s))
		return ctl_refuse(
			"%s is a mirror of a cluster: run `tallyctl leave --endpoints %s` first",
			mountpoint, shell_word(s->config.data).text);
	*creates_cluster = option_list_has(s->config.options, SETUP_UNFINISHED);
	if (!*creates_cluster && s->given->from && !setup_in_foreground(s))
		return refuse_restore(s);
	const int status = setup_repeat(s, NULL);
	if (status != CTL_DONE || s->in_outage)
		return status;
	return *creates_cluster ? setup_continue_init(s) : init_again(s);
}

static int ctl_init(struct ctl *ctl)
{
	char mountpoint[PATH_MAX];
	struct setup s;
	bool creates_cluster = false;
	int status = setup_begin(&s, ctl);

	if (status == CTL_DONE && s.given->keep_key && !s.given->from)
		status = ctl_misuse(
			"--keep-key needs --from: only a restored cluster has had a key");
	if (status == CTL_DONE)
		status = setup_path(&s, ctl->args[0], mountpoint);
	if (status == CTL_DONE)
		status = init_or_resume(&s, mountpoint, &creates_cluster);
	/* With --foreground the output goes to a log, which must not contain a token. */
	if (status == CTL_DONE && creates_cluster && !setup_in_foreground(&s)) {
		ctl_print_step(&s.ctl, "Within 24 hours, run this as root on each other machine:");
		status = setup_print_token(&s.ctl, TOKEN_TTL_S_DEFAULT, TOKEN_AFTER_INIT);
	} else if (status == CTL_DONE && s.options.json) {
		ctl_json_result(s.changed, "{s:n, s:n, s:n, s:b}", "token", "expires", "id",
				"created", creates_cluster);
	}
	return setup_end(&s, status);
}

static const struct ctl_option init_options[] = {
	{"from", "FILE",
	 "restore this backup or etcd snapshot; - reads a backup from standard input",
	 OWN(setup_options.from)},
	{"keep-key", "FILE", "with --from, use this key file instead of a new key",
	 OWN(setup_options.keep_key)},
	SETUP_OPTIONS,
	{0},
};
const struct ctl_command init_command = {
	.name = "init",
	.arguments = "MOUNTPOINT",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = init_options,
	.run = ctl_init,
	.offline = true,
	.missing_option = {"mirror", SETUP_MIRROR_ADVICE},
	.heading = "Set up machines",
	.everyday = true,
	.summary = "create a new cluster on this machine",
	.help = "Creates a cluster with this machine as its first member, and mounts it at\n"
		"MOUNTPOINT. Files that are already in MOUNTPOINT become the first revision.\n"
		"When it is done, init prints the command that other machines run to "
		"join.\n" SETUP_HELP,
	.example = "  tallyctl init /etc/shared\n",
};
