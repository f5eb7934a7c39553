/* tallyctl init: makes this machine a new cluster of one. */
#include "cmd/tallyctl/setup/import.h"
#include "cmd/tallyctl/setup/service.h"
#include "cmd/tallyctl/setup/setup.h"
#include "store/serve/join/token.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#define KEY_BYTES 32
#define KEY_TEXT_BYTES sodium_base64_ENCODED_LEN(KEY_BYTES, sodium_base64_VARIANT_ORIGINAL)

static int install_with_new_key(struct setup *s)
{
	char key[KEY_TEXT_BYTES], own[PATH_MAX + 512], kept[sizeof(s->kept)];
	char client[SETUP_CLIENT_BYTES];
	uint8_t random[KEY_BYTES];
	int status = setup_name_kept(s, kept);

	if (status != CTL_DONE)
		return status;
	secret_random(random, sizeof(random));
	sodium_bin2base64(key, sizeof(key), random, sizeof(random), sodium_base64_VARIANT_ORIGINAL);
	key[sizeof(key) - 1] = '\n';
	setup_choose_client(s, client);
	/* The new node gets cluster= with only itself, which gives it a random cluster id. With
	 * listen= instead, it would keep its old address after a later `tallyctl member update`. */
	snprintf(own, sizeof(own), "cluster=%s=%s%s," SETUP_UNFINISHED "=%s", s->who.name,
		 s->who.address, client, kept);
	return setup_install(s, (struct span){key, sizeof(key)}, own, "");
}

static int import_kept_files(struct setup *s)
{
	struct import files;
	struct published result;
	int status = import_open(&s->ctl, s->kept, (struct span){"", 0}, &files);

	/* The mount point's old files are imported only into an empty cluster. After an interrupted
	 * `init`, the cluster may already have them, or newer ones. */
	if (status == CTL_DONE && import_key_is_vacant(&files))
		status = import_commit(&s->ctl, &files, &result);
	import_close(&files);
	return status;
}

/* Finishes `init` once the node runs: imports the mount point's old files, enables the service, and
 * marks the configuration as complete. */
static int init_finish(struct setup *s)
{
	int status = s->kept[0] ? import_kept_files(s) : CTL_DONE;

	if (status == CTL_DONE)
		status = setup_enable(s);
	return status == CTL_DONE ? setup_finish(s) : status;
}

/* Continues an init that was killed. Nothing is undone, because the mount may have been used. */
static int init_continue(struct setup *s, const char *kept)
{
	snprintf(s->kept, sizeof(s->kept), "%s", kept);
	int status = daemon_runs(s->config.data) ? setup_resume(s) : setup_start(s);

	if (status == CTL_DONE)
		status = init_finish(s);
	if (status == CTL_DONE)
		setup_say(&s->ctl, "%s is set up now.%s%s", s->config.mountpoint,
			  s->kept[0] ? " A copy of its earlier files stays in " : "", s->kept);
	return status;
}

static int init_new(struct setup *s)
{
	int status = setup_choose(s, NULL);

	if (status == CTL_DONE)
		status = setup_check_place(s);
	if (status == CTL_DONE)
		status = install_with_new_key(s);
	if (status == CTL_DONE)
		status = init_finish(s);
	if (status != CTL_DONE) {
		setup_undo(s);
		return status;
	}
	setup_describe(s, "is a new cluster");
	if (s->kept[0])
		setup_say(&s->ctl,
			  "The files that were there are the first revision. A copy stays in %s.",
			  s->kept);
	return CTL_DONE;
}

static bool mounts_at(const struct service_conf *c, const void *mountpoint)
{
	return strcmp(c->mountpoint, mountpoint) == 0;
}

static int init_or_resume(struct setup *s, const char *mountpoint)
{
	char kept[PATH_MAX];

	if (service_conf_find(&s->config, mounts_at, mountpoint)) {
		if (option_list_get(s->config.options, "mirror", kept)) {
			ctl_message("%s is a mirror of a cluster: run tallyctl leave first",
				    mountpoint);
			return CTL_REFUSED;
		}
		if (option_list_get(s->config.options, SETUP_UNFINISHED, kept))
			return init_continue(s, kept);
		int status = setup_resume(s);
		if (status == CTL_DONE)
			setup_say(&s->ctl, "%s is set up already, and its node runs.", mountpoint);
		if (s->removed)
			ctl_message("this node was removed from the cluster: run tallyctl join "
				    "TOKEN, or tallyctl leave");
		return status;
	}
	snprintf(s->config.mountpoint, PATH_MAX, "%s", mountpoint);
	service_conf_name(&s->config, mountpoint);
	return init_new(s);
}

int ctl_init(struct ctl *ctl)
{
	char mountpoint[PATH_MAX];
	struct setup s;
	int status = setup_begin(&s, ctl);

	if (status == CTL_DONE)
		status = setup_path(&s, ctl->args[0], mountpoint);
	if (status == CTL_DONE)
		status = init_or_resume(&s, mountpoint);
	if (status == CTL_DONE) {
		setup_say(&s.ctl, "Within 24 hours, run this as root on each other machine:");
		status = setup_print_token(&s.ctl, TOKEN_TTL_S_DEFAULT);
	}
	return setup_end(&s, status);
}
