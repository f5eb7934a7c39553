/* linux.h: finds out what the running kernel can do, without asking tallyfs.
 *
 * A kernel's version does not tell, because distributions add newer features to old kernels.
 * Both functions call skip_unless_mounts_work first. */
#ifndef TALLY_TESTS_LIB_LINUX_H
#define TALLY_TESTS_LIB_LINUX_H

#include <stdbool.h>

enum linux_feature {
	LINUX_MOUNT_SETATTR, /* A mirror or a read-only mount can raise inotify events. */
	LINUX_NO_FLUSH,      /* The close(2) of a reader does not wait for the daemon. */
	LINUX_EXPIRE_ONLY,   /* A dentry can expire, and keep the mounts below it. */
	LINUX_PRUNE          /* The daemon can ask the kernel to forget inodes. */
};

bool linux_has(enum linux_feature feature);
/* Skips the running test and prints the reason, unless the kernel has the feature. */
void linux_require(enum linux_feature feature);

#endif
