/* connection.h: opens and closes the connection to the kernel, and sends the notifications that can
 * block in the kernel. Requests and replies go through libfuse. The messages follow fuse(4). */
#ifndef TALLY_FS_FUSE_CONNECTION_H
#define TALLY_FS_FUSE_CONNECTION_H

#include "fs/fuse/mount.h"

/* Answers the kernel's INIT request, and makes the descriptor of fs->session non-blocking. Call it
 * once after the session is mounted, before another thread uses the session. Returns 0 or a
 * negative errno. Either way, the caller must later call connection_close and connection_free.
 *
 * If `init` is empty, it receives a copy of the request. Otherwise it holds the request that an
 * earlier daemon answered, which is replayed to libfuse without involving the kernel. */
int connection_open(struct fs *fs, struct writer *init);

/* Runs a function that may wait in the kernel until this daemon answers a request. With keep_mount=
 * it runs in a subprocess (subprocess.h), which has /dev/fuse and `fd` open. Returns its result, or
 * -ENOTCONN after connection_close. */
int connection_call(struct fs *fs, int (*call)(void *ctx), void *ctx, int fd);
/* Works like connection_call, but uses a subprocess on every mount, and gives it no descriptor. So
 * a killed daemon closes /dev/fuse even while the function waits for a reply. */
int connection_call_in_subprocess(struct fs *fs, int (*call)(void *ctx), void *ctx);
/* Returns whether such a function or a notification is under way. */
bool connection_has_calls(struct fs *fs);

/* Any thread may send the next six notifications, but not with a file's lock held. They have no
 * effect on an inode that the kernel does not know, or after connection_close. */

enum dentry_action { DENTRY_EXPIRE, DENTRY_DROP };
/* Expires the dentry `name` in the directory `parent`, so that the kernel looks it up again. With
 * DENTRY_DROP, or before protocol 7.38, the kernel drops the dentry and the mounts below it
 * instead. The call waits for the kernel's lock of the directory. It returns 0, -ENOENT if the
 * kernel has no such dentry, or another negative errno if the dentry may still be valid. */
int connection_expire_entry(struct fs *fs, uint64_t parent, const char *name,
			    enum dentry_action action);
/* Invalidates an inode's attributes, and `size` bytes of its pages from `offset` on. A size of 0
 * reaches to the end of the file, and a negative offset leaves all pages. The call waits for the
 * kernel's locks of these pages. */
void connection_invalidate(struct fs *fs, uint64_t node_id, off_t offset, off_t size);
/* Invalidates an inode's attributes, to learn whether the kernel still has the inode. A lookup
 * count can't tell that: a FORGET may be on its way, and a crash can leave the count too high. */
bool connection_has_inode(struct fs *fs, uint64_t node_id);
/* Stores one byte in the inode's page cache, which extends the kernel's size of the file. */
void connection_store_byte(struct fs *fs, uint64_t node_id, off_t offset, uint8_t byte);
/* Asks the kernel to forget an unused inode, with its dentries and pages (FUSE_NOTIFY_PRUNE). The
 * kernel takes no directory lock for this. It has no effect before Linux 6.18. */
void connection_prune(struct fs *fs, uint64_t node_id);
/* Wakes the callers of poll(2) on the open file whose POLL requests have this id. */
void connection_wake_poll(struct fs *fs, uint64_t id);

/* Returns false once the kernel has ended the connection, by an unmount or an abort. */
bool connection_is_open(struct fs *fs);
/* Serves one request during shutdown, after the workers have exited. Returns false if none came
 * within `wait_ms`. Requests that finish writing and closing a file reach their handlers, and so do
 * two that need no reply. All others fail with ENOTCONN. */
bool connection_wind_down(struct fs *fs, int wait_ms);
/* Ends the connection, which fails all system calls that wait on it, and leaves the mount in place.
 * No worker may run. Other threads may still reply, and these replies are dropped.
 *
 * A notification can block on a kernel lock whose owner waits for a reply. That would keep the
 * connection open for ever. So this function first fails requests with ENOTCONN until no
 * notification is in flight, for at most 5 seconds. */
void connection_close(struct fs *fs);
/* Disconnects this daemon from /dev/fuse without failing any request. It replaces connection_close
 * when the keeper process holds the connection open for the next daemon. */
void connection_leave(struct fs *fs);
/* Destroys fs->session after connection_close, and unmounts nothing. No other thread may use the
 * session any more. */
void connection_free(struct fs *fs);

#endif
