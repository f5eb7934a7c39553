/* connection.h: all bytes to and from the kernel pass here: requests, answers and notifications. */
#ifndef TALLY_FS_FUSE_CONNECTION_H
#define TALLY_FS_FUSE_CONNECTION_H

#include "fs/fuse/mount.h"

/* Takes over reading and writing from libfuse, once fs->session is mounted. 0 or a negative
 * errno. */
int connection_open(struct fs *fs);
/* Asks the kernel to forget an inode, with its dentries and pages, unless it is in use
 * (FUSE_NOTIFY_PRUNE). It takes no directory's lock. Before Linux 6.18 it does nothing. Any thread,
 * without the lock of the file. */
void connection_prune(struct fs *fs, uint64_t node_id);
/* Call it when no worker runs, before the descriptor is closed. Later answers and notifications
 * fail with ENOENT.
 *
 * A notification can wait in the kernel for a lock, whose owner waits for an answer. That would
 * keep the connection open for ever. So this refuses requests with ENOTCONN until no write is under
 * way, for 5 seconds at most. */
void connection_close(struct fs *fs);

#endif
