/* connection.h: the I/O on /dev/fuse. All requests, replies and notifications pass through here. */
#ifndef TALLY_FS_FUSE_CONNECTION_H
#define TALLY_FS_FUSE_CONNECTION_H

#include "fs/fuse/mount.h"

/* Installs our read and write functions in libfuse. Call it after fs->session is mounted. Returns 0
 * or a negative errno. */
int connection_open(struct fs *fs);
/* Asks the kernel to forget an unused inode, with its dentries and pages (FUSE_NOTIFY_PRUNE). The
 * kernel takes no directory lock for this. It has no effect before Linux 6.18. Any thread may call
 * it, but not with the file's lock held. */
void connection_prune(struct fs *fs, uint64_t node_id);
/* Shuts the connection down. Call it after the workers have stopped, and before the descriptor is
 * closed. Later replies and notifications fail with ENOENT.
 *
 * A notification can block on a kernel lock whose owner waits for a reply. That would keep the
 * connection open for ever. So this function fails requests with ENOTCONN until no write is in
 * flight, for at most 5 seconds. */
void connection_close(struct fs *fs);

#endif
