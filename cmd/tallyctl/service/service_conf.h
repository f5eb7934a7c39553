/* service_conf.h: the file NAME.conf that describes a node to the service tallyfs@NAME. Functions
 * return 0 or a negative errno, and print nothing. */
#ifndef TALLY_CMD_TALLYCTL_SERVICE_SERVICE_CONF_H
#define TALLY_CMD_TALLYCTL_SERVICE_SERVICE_CONF_H

#include "base/codec.h"
#include "base/error.h"
#include "cmd/lib/option_list.h"

#include <limits.h>

#define SERVICE_CONF_DIR "/etc/tallyfs"

struct service_conf {
	char dir[PATH_MAX];
	char instance[64]; /* The NAME in NAME.conf, NAME.key and tallyfs@NAME. */
	char data[PATH_MAX];
	/* The node's mount point. It is empty for a witness, which mounts nothing. */
	char mountpoint[PATH_MAX];
	char options[NODE_OPTIONS_BYTES];
	char backups[PATH_MAX]; /* SNAPSHOTS=, or an empty string. It is never written. */
	char problem[200]; /* The first line that can't be read, and why, or an empty string. */
};

#define NODE_FILE_BYTES (PATH_MAX + 80)

/* Writes the path DIR/NAME.SUFFIX into `out`, and returns `out`. */
const char *service_conf_path(const struct service_conf *c, const char *suffix,
			      char out[NODE_FILE_BYTES]);
/* Derives the NAME of the service tallyfs@NAME from the last component of a mount point. An empty
 * mount point gives "shared". */
void service_conf_name(struct service_conf *c, const char *mountpoint);
/* Reads the configuration file that c->dir and c->instance name into the other fields of `c`.
 * Paths and options are normalized. A wrong line only sets c->problem. */
int service_conf_read(struct service_conf *c);
/* Reads each configuration in c->dir into *c, until `wanted` returns true. Returns false if it
 * never does. */
bool service_conf_find(struct service_conf *c,
		       bool (*wanted)(const struct service_conf *c, const void *ctx),
		       const void *ctx);
/* Returns -EINVAL if a node's file in `directory` has a problem. A command that stops or changes a
 * node calls this first, because such a file may be that node's, whatever it seems to say. */
int service_conf_check(const char *directory, struct error *why);
/* Two values for `wanted`. They compare the text of a path, and NULL matches any. */
bool service_conf_has_data(const struct service_conf *c, const void *data);
bool service_conf_mounts_at(const struct service_conf *c, const void *mountpoint);
/* Durably creates NAME.conf and NAME.key, or neither. Returns -EEXIST if one of them exists. */
int service_conf_create(const struct service_conf *c, struct span secret);
/* Updates the settings in NAME.conf, atomically and durably. All other lines are preserved. */
int service_conf_replace(const struct service_conf *c);
/* Replaces NAME.key, atomically and durably. */
int service_conf_replace_secret(const struct service_conf *c, struct span secret);
/* Deletes NAME.conf and NAME.key. */
int service_conf_delete(const struct service_conf *c);

#endif
