/* node_config.h: finds out how a node of this machine is set up, without asking the node. */
#ifndef TALLY_CMD_TALLYCTL_SERVICE_NODE_CONFIG_H
#define TALLY_CMD_TALLYCTL_SERVICE_NODE_CONFIG_H

#include "store/config.h"

#include <limits.h>
#include <sys/types.h>

/* A string is empty if its value is unknown. */
struct node_config {
	char data[PATH_MAX];
	char mountpoint[PATH_MAX];
	bool mounted;              /* True if the mount table shows the mount, which may be dead. */
	bool mirror;               /* True if the data directory is that of a mirror. */
	bool options_known;        /* True if the daemon or a file gave the mount options. */
	bool inotify;              /* True if they include inotify. */
	bool etcd_certs_optional;  /* True if they include etcd_client_certs=optional. */
	dev_t device;              /* The device number of the mount, or 0 if it is unknown. */
	char secret[PATH_MAX];     /* The path of the key file. */
	char start[PATH_MAX + 32]; /* The command that starts the node. */
	char unmount[PATH_MAX + 32]; /* The command that unmounts, even without a daemon. */
	char instance[64]; /* The NAME of /etc/tallyfs/NAME.conf, if the node has that file. */
	char name[STORE_NAME_MAX];
	/* The members when the node joined, from DATA/node. The cluster may have changed since. */
	struct store_member members[2 * STORE_MEMBERS_MAX];
	unsigned members_count;
};

/* Looks in /etc/tallyfs and /etc/fstab for the node whose DATA or mount point is `path`. NULL
 * matches the first node. Returns false and zeroes *out if there is none. */
bool node_config_find(const char *path, struct node_config *out);
/* Collects what the files, the mount table and a running daemon tell about the node in `data`. */
void node_config_read(const char *data, struct node_config *out);
/* Reads the daemon's options. Drops a relative secret= path, because it can't be resolved. */
void node_config_read_arguments(pid_t pid, struct node_config *c);
/* Returns the data directory of this machine's only configured node, if no node runs or is mounted.
 * Otherwise returns NULL. The next call overwrites the result. */
const char *node_config_only_stopped(void);
/* If `data` belongs to a stopped node, prints that and how to start it, and returns true. `data`
 * may be NULL, or any endpoint. */
bool node_config_report_stopped(const char *data);
/* Returns true if this user lacks the permission to read `path`, which root would have. */
bool access_is_denied(const char *path);

#endif
