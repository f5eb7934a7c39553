/* caller.h: the credentials of the process that sent a request.
 *
 * FUSE tells the user and one group. The other groups stand in /proc/PID/status. They stay unknown
 * for a process of another PID namespace, and for a thread that acts for another user, as those of
 * an NFS server do. Any thread. */
#ifndef TALLY_FS_FUSE_CALLER_H
#define TALLY_FS_FUSE_CALLER_H

#include "fs/fuse/mount.h"
#include "store/command/rights.h"

/* Sets the credentials that FUSE tells. They are not complete. */
void caller_init(struct credentials *c, const struct fs *fs, uint32_t uid, uint32_t gid);
/* Adds the groups of the thread, unless they are complete or can't be read. */
void caller_complete(struct credentials *c, pid_t thread);
/* Is the caller root, or known to be in the group? Reads /proc only if it must. */
bool caller_in_group(const struct fuse_ctx *caller, uint32_t gid);

#endif
