/* ext.h: all calls from the mount into ext/. */
#ifndef TALLY_FS_EXT_H
#define TALLY_FS_EXT_H

#include "fs/fuse/mount.h"

/* --- keep_mount=, which passes a mount from one daemon to the next ---
 *
 * Only fs/fs.c calls these functions, in this order, and all but keep_receive and keep_process on
 * one thread. They need fs->keep, unless their comment says otherwise. keep_start sets the hooks of
 * fs/fuse/keep_hooks.h. */

/* Asks the keeper for an earlier daemon's mount, and waits until the store can serve it. An
 * unusable mount is detached, with a warning. Sets fs->keep if keep_mount= is on. Returns -EINTR if
 * the wait was cancelled, which leaves the mount with the keeper. */
int keep_open(struct fs *fs, struct error *why);
/* Returns whether this daemon takes a mount over. fs->keep may be NULL. */
bool keep_inherits(const struct fs *fs);
/* Gives that mount's connection to fs->session. */
int keep_attach(struct fs *fs);
/* Returns the buffer for connection_open. */
struct writer *keep_init_request(struct fs *fs);
/* Makes this daemon the owner of the mount, restores its inodes, open files and locks, and starts
 * to record them. Returns -EBADMSG if the records are damaged. */
int keep_start(struct fs *fs, struct error *why);
/* Corrects the caches of an inherited mount. The threads for invalidations must be running. */
void keep_revalidate(struct fs *fs);
/* Returns the revision up to which inotify events were raised. */
uint64_t keep_inotify_revision(const struct fs *fs);
/* Runs the earlier daemon's unanswered requests, oldest first. Call it before any keep_receive. */
void keep_resume_requests(struct fs *fs);

/* These take the place of fuse_session_receive_buf and fuse_session_process_buf. */
int keep_receive(struct fs *fs, struct fuse_buf *request);
void keep_process(struct fs *fs, const struct fuse_buf *request);

/* Finishes the requests in flight until the monotonic time `end_ns`, disconnects, and records the
 * final state for the next daemon. The workers must have exited. Returns false, and does nothing,
 * without a connection or a keeper that will outlive this process. */
bool keep_hand_over(struct fs *fs, int64_t end_ns);
/* Makes the keeper close the connection, so that the mount can end. fs->keep may be NULL. */
void keep_release(struct fs *fs);
/* Frees fs->keep, which may be NULL. No hook may run any more. */
void keep_free(struct fs *fs);

/* --- metrics, which any thread may write --- */

struct store_metrics;
/* Appends the metrics that a mirror has in place of a member's. */
void ext_mirror_metrics(struct mirror *m, const struct store_metrics *f, struct writer *out);
/* Appends the metrics of this node's copies, and of the mirrors that it serves. */
void ext_metrics(struct store *s, struct writer *out);

#endif
