/* lost_locks.h: lists the processes whose lost lock makes writes in its directory fail (fence.h).
 *
 * Any thread may call these functions, with no mutex held. They never wait for the cluster. */
#ifndef TALLY_FS_LOCKS_LOST_LOCKS_H
#define TALLY_FS_LOCKS_LOST_LOCKS_H

#include "fs/fuse/mount.h"

/* Logs a line for each of the newest lost locks. Call it when the mount learns of a loss. */
void lost_locks_log(struct fs *fs);

#endif
