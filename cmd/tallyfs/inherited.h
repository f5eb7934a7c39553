/* inherited.h: collects the mount options that `tallyctl join` copies to a new machine. */
#ifndef TALLY_CMD_TALLYFS_INHERITED_H
#define TALLY_CMD_TALLYFS_INHERITED_H

#include <limits.h>

struct inherited {
	char list[2048]; /* The options that do not depend on the machine, separated by commas. */
	/* The value of x-mountpoint=, in which a witness remembers the cluster's mount point. */
	char mountpoint[PATH_MAX];
};

/* Records a mount option, whose `value` may be NULL. An option that does not fit is left out. */
void inherited_add(struct inherited *in, const char *name, const char *value);

#endif
