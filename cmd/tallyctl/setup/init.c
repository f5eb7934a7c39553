/* tallyctl init: makes this machine a new cluster of one. */
#include "cmd/tallyctl/setup/import.h"
#include "cmd/tallyctl/setup/setup.h"
#include "store/join/token.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#define KEY_BYTES 32
#define KEY_TEXT_BYTES sodium_base64_ENCODED_LEN(KEY_BYTES, sodium_base64_VARIANT_ORIGINAL)

static int install_with_new_key(struct setup *s)
{
	char key[KEY_TEXT_BYTES], own[512];
	uint8_t random[KEY_BYTES];

	secret_random(random, sizeof(random));
	sodium_bin2base64(key, sizeof(key), random, sizeof(random), sodium_base64_VARIANT_ORIGINAL);
	key[sizeof(key) - 1] = '\n';
	/* A single node draws a random cluster id. With listen= instead of cluster=, the node could
	 * not follow a later `member update`. */
	snprintf(own, sizeof(own), "cluster=%s=%s", s->who.name, s->who.address);
	return setup_install(s, (struct span){key, sizeof(key)}, own, "");
}

static int import_kept_files(struct setup *s)
{
	struct import files;
	struct published result;
	int status = import_open(&s->ctl, s->kept, (struct span){"", 0}, &files);

	if (status == CTL_DONE)
		status = import_commit(&s->ctl, &files, &result);
	import_close(&files);
	return status;
}

static int init_new(struct setup *s)
{
	int status = setup_choose(s, NULL);

	if (status == CTL_DONE)
		status = setup_check_place(s);
	if (status == CTL_DONE)
		status = install_with_new_key(s);
	if (status == CTL_DONE && s->kept[0])
		status = import_kept_files(s);
	if (status == CTL_DONE)
		status = setup_enable(s);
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
	if (service_conf_find(&s->config, mounts_at, mountpoint)) {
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
