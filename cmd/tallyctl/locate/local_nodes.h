/* local_nodes.h: lists the nodes of this machine that belong to root or to the calling user. No
 * function here touches a mount, so a dead or hung mount blocks none of them. */
#ifndef TALLY_CMD_TALLYCTL_LOCATE_LOCAL_NODES_H
#define TALLY_CMD_TALLYCTL_LOCATE_LOCAL_NODES_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct local_node {
	/* The data directory. It is empty if fsname= or a container hides it. */
	char data[PATH_MAX];
	/* Where the whole tree is mounted. It is empty for nomount, or if only a part is bound. */
	char mountpoint[PATH_MAX];
	char source[PATH_MAX]; /* The source in the mount table: DATA, or the value of fsname=. */
	unsigned daemons;      /* The number of running daemons that have recorded this mount. */
	dev_t device;          /* The device number of the node's mount, or 0 for nomount. */
	pid_t pid;             /* The daemon, or 0 if it has died or this user can't examine it. */
};

/* Lists each node that is mounted, even if its daemon has died, and each running node without a
 * mount. A node appears once, however many bind mounts it has. Returns the number of nodes. The
 * caller frees *out. */
size_t local_nodes_list(struct local_node **out);
/* Returns true if that list has only the node with this data directory. */
bool local_node_is_only(const char *data);

/* Returns true if a mirror has used this data directory. */
bool mirror_owns_data(const char *data);

#endif
