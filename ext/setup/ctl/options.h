/* options.h: the options of `init` and `join`. */
#ifndef TALLY_EXT_SETUP_CTL_OPTIONS_H
#define TALLY_EXT_SETUP_CTL_OPTIONS_H

#include "cmd/tallyctl/command.h"

#define CTL_MOUNT_OPTIONS_BYTES 2048

/* Each field is zero or NULL if its option was not given. */
struct ctl_setup_options {
	const char *name;    /* The name of the new node. */
	const char *address; /* Its HOST[:PORT], as it was typed. */
	const char *data;    /* Its data directory. */
	const char *config;  /* The directory for its key and configuration. */
	char mount_options[CTL_MOUNT_OPTIONS_BYTES]; /* All -o options, joined by commas. */
	const char *from;                            /* init: the backup to restore. */
	const char *keep_key; /* init: the key file of the restored cluster. */
	const char *replace;  /* join: the failed member to replace. */
	const char *like;     /* join: the member whose copies to adopt. */
	bool witness;         /* join: vote, but do not mount. */
};

extern struct ctl_setup_options setup_options;

/* Appends a value of -o to a char[CTL_MOUNT_OPTIONS_BYTES]. */
bool option_parse_mount_options(const struct option_value *v);

/* `init` and `join` share these rows and texts. */
/* clang-format off */
#define SETUP_OPTIONS \
	{"name", "NAME", "this node's name (default: the host name)", \
	 OWN(setup_options.name)}, \
	{"address", "HOST[:PORT]", \
	 "the address that other members connect to (default: " \
	 "this machine's address on the default route, port 7701)", \
	 OWN(setup_options.address)}, \
	{"data", "DIR", "the data directory (default: /var/lib/tallyfs)", \
	 OWN(setup_options.data)}, \
	{"config", "DIR", \
	 "the directory for the key and the configuration (default: /etc/tallyfs)", \
	 OWN(setup_options.config)}, \
	{"options", "LIST", "mount options; see tallyctl help options", \
	 OWN_AS(setup_options.mount_options, mount_options), .letter = 'o'}, \
	{"no-service", NULL, \
	 "start the daemon directly instead of as a systemd service", \
	 FIELD(no_service)}, \
	{"foreground", NULL, \
	 "run the daemon in the foreground, as in a container; " \
	 "the key and the configuration are then kept in DATA/config", \
	 FIELD(foreground)}
/* clang-format on */
#define SETUP_HELP                                                                                 \
	"To change the options or the address later, run the command again. You can also\n"        \
	"set TALLYCTL_NAME, TALLYCTL_ADDRESS and TALLYCTL_OPTIONS in the environment.\n"           \
	"See also tallyctl help set-up, and tallyctl help restore.\n"
#define SETUP_MIRROR_ADVICE "for a mirror, join with a token from tallyctl token --mirror LABEL"

#endif
