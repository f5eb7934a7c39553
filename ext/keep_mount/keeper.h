/* keeper.h: the process that holds a mount's connection while no daemon runs.
 *
 * The keeper listens on the socket DATA/keeper, for its own user alone. A client sends one message
 * and gets one back. Each may carry two descriptors: /dev/fuse and the shared memory (handover.h).
 * A keeper outlives upgrades, so this protocol must never change. Errors are negative errnos. */
#ifndef TALLY_EXT_KEEP_MOUNT_KEEPER_H
#define TALLY_EXT_KEEP_MOUNT_KEEPER_H

#include "base/error.h"

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/un.h>

#define KEEPER_SOCKET "keeper"
/* The exit status of a keeper that has no disk space or inode for its socket. */
#define KEEPER_EXIT_FULL 3
/* The program tallyfs becomes a keeper if this is its first argument, and DATA its second. */
#define KEEPER_FLAG "--keeper"
/* The name of the process, chosen so that `killall tallyfs` does not match it. */
#define KEEPER_NAME "tally-keeper"

struct keeper_message {
	/* In a request, 0 is a query and -1 acts like SIGTERM. A daemon's process id makes it the
	 * owner until it closes the connection, and replaces what the keeper holds. In a reply,
	 * this is the owner or 0. */
	int64_t owner;
	int64_t wait_ns; /* Calls wait this long for the next owner. */
	uint64_t device; /* The device number of the mount. */
	char mountpoint[PATH_MAX];
	char source[PATH_MAX];
	/* The descriptors of /dev/fuse and of the shared memory, or both -1 without a mount. */
	int32_t fuse_fd, memory_fd;
};

/* Starts a keeper for DATA in the background, unless one runs. Returns once it listens. The calling
 * process must have one thread. With `foreground`, that process becomes the keeper, and the
 * function returns only an error. */
int keeper_start(const char *data, bool foreground, struct error *why);

/* Asks the keeper of DATA what it holds. Returns false if there is no keeper or no mount. Otherwise
 * the caller must pass *out to keeper_message_close. */
bool keeper_ask(const char *data, struct keeper_message *out);
/* Makes this process the owner until it exits, and gives the keeper the mount in `m`. The keeper
 * reads no request after that. If `m` has a mount, a keeper is started if necessary. The caller
 * must have locked DATA. */
int keeper_own(const char *data, struct keeper_message *m);
/* Returns whether the keeper has exited since keeper_own. Any thread may call this. */
bool keeper_is_dead(void);
/* Returns true if this owner is process 1 of the keeper's PID namespace, so its exit kills the
 * keeper. */
bool keeper_dies_with_owner(void);
/* Stops the keeper of DATA, if there is one, with its mount and its daemon. Waits up to 10
 * seconds. */
void keeper_end(const char *data);
void keeper_message_close(struct keeper_message *m);

enum keeper_socket_use { KEEPER_CONNECT, KEEPER_BIND };
/* Returns a new socket that is connected or bound to DATA/keeper. */
int keeper_socket(const char *data, enum keeper_socket_use use);
/* Sends `m`, with its descriptors if it has any. Fails if the peer is another user. */
int keeper_send(int socket, const struct keeper_message *m);
/* Waits up to 10 seconds for a message from the same user, with both descriptors or none. */
int keeper_receive(int socket, struct keeper_message *out);

struct store;
/* Call this immediately after store_open, even if no mount follows. If the keeper's mount has
 * served revisions that the data directory lacks, this ensures that no daemon takes that mount
 * over, even after the data directory has caught up. */
void fs_check_kept_mount(struct store *s);

#endif
