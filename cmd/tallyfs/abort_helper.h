/* abort_helper.h: a helper process that aborts the FUSE connection when the daemon is killed.
 *
 * The kernel aborts a connection when its last descriptor is closed. But a daemon thread that
 * invalidates a dentry can wait in the kernel for a directory lock. The process that holds this
 * lock may in turn wait for a FUSE reply. A daemon that is killed in this state could never exit.
 * Its callers would hang, and DATA would stay locked.
 *
 * The helper holds only the abort file of the connection in fusectl. It writes to this file when
 * the kernel signals that the daemon's main thread has died. Its process name is tally-guard, so
 * that `killall tallyfs` does not kill it.
 *
 * With the option auto_unmount, the helper then detaches the dead mount. fusermount3 would do that
 * only if it wins a race (tests/assumptions/fusermount-auto-unmount-order.sh).
 *
 * If the keeper of DATA holds the mount, the helper does all this only if the keeper dies too. */
#ifndef TALLY_CMD_TALLYFS_ABORT_HELPER_H
#define TALLY_CMD_TALLYFS_ABORT_HELPER_H

#include <sys/types.h>

struct abort_helper {
	pid_t pid;  /* The process ID of the helper, or 0 if no helper runs. */
	int socket; /* The daemon's end of a socket pair to the helper. */
};

/* Forks the helper, and waits until it is ready. Call this from the main thread, before other
 * threads exist. The helper overwrites its copy of argv with its name. If the fork fails, the
 * daemon runs without a helper. `unmount` is the mount point to detach after a death, or NULL.
 * `data` is DATA if a keeper can hold the mount, or NULL. The helper then needs no disk. */
void abort_helper_start(struct abort_helper *h, const char *unmount, const char *data, int argc,
			char **argv);
/* Tells the helper the device number of the mount to abort. Call this once. */
void abort_helper_watch(struct abort_helper *h, dev_t device);
/* Kills and reaps the helper, when the daemon exits normally. */
void abort_helper_stop(struct abort_helper *h);

#endif
