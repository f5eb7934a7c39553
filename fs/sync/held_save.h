/* held_save.h: the mount's side of held saves (store/state/hold.h).
 *
 * The kernel does not tell which close(2) is the last one of an open file. So once an open file has
 * had a FLUSH, later FLUSH requests only "hold" the pending changes. The cluster then stores the
 * changes, but shows them to no reader. RELEASE commits them. A hold is sent like a writeback
 * (writeback.h), but its changes stay pending on this mount.
 *
 * The caller holds file.lock of any inode that it passes. */
#ifndef TALLY_FS_SYNC_HELD_SAVE_H
#define TALLY_FS_SYNC_HELD_SAVE_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* Start and stop answering the store's queries about which held saves are still open. */
void held_save_start(struct fs *fs);
void held_save_stop(struct fs *fs);
/* Handles FUSE_NOTIFY_REPLY: tells the store which held saves are still open. */
void held_save_marker_arrived(fuse_req_t req, void *cookie, fuse_ino_t ino, off_t offset,
			      struct fuse_bufvec *data);

/* Waits until the held saves that were closed on this mount are committed. Use it for calls that
 * show revisions without a read barrier. It waits at most a second, and not at all without a
 * quorum. `next` always gets 0. */
void held_save_await_closed(struct request *rq, request_step *next);

/* Returns whether a close of this handle may hold the pending changes instead of committing
 * them. */
bool held_save_is_possible(struct fs *fs, const struct inode *n, const struct handle *h);
/* Returns whether the file's held save contains exactly the file's pending changes. */
bool held_save_is_current(const struct inode *n);
/* Prepares the file's next command. Call it before file_freeze. `by` is the handle to hold the
 * changes for, or NULL to commit them. */
void held_save_prepare(struct fs *fs, struct inode *n, const struct handle *by);
/* Adds the held save's number to a write command, and removes the byte ranges that the cluster
 * already holds. */
void held_save_fill(const struct inode *n, struct command *c);
/* Updates n->held with the result of the file's write command. */
void held_save_settle(struct fs *fs, struct inode *n, int error);
/* Call this at RELEASE of a handle. Returns whether the file's save is held for that handle. */
bool held_save_release(struct inode *n, const struct handle *h);

/* A loop of `echo x > f` would wait for two log commits in each turn. So in a loop the writeback is
 * deferred (struct store_op), and the next open does not wait for it. The next hold is sent right
 * behind it. */

/* Call this at RELEASE of a handle with a held save. Returns whether the handle was opened right
 * after the previous such RELEASE. */
bool held_save_in_loop(struct fs *fs, const struct handle *h);
/* Returns whether the command in flight commits a closed held save to a file that exists in the
 * store. */
bool held_save_is_committing(const struct inode *n);
/* Sends the hold of a close early, if possible, while the close `rq` waits for the previous
 * writeback. `done` gets the result if held_save_adopt_next has been called. Otherwise the hold is
 * dropped. */
void held_save_send_next(struct request *rq, request_step *done);
/* Makes the early hold `next` the file's command in flight, and freezes the file. Call it after the
 * previous writeback has succeeded. `next` is the value that n->held.next had before
 * held_save_settle. */
void held_save_adopt_next(struct fs *fs, struct inode *n, struct request *next);

/* Forgets the file's held save, and returns the command that ends it in the cluster. The command
 * commits the data if `publishes` is set, and drops it otherwise. */
struct command held_save_take(struct fs *fs, struct inode *n, bool publishes);
/* Ends the file's held save, if any, by submitting the command of held_save_take in the
 * background. */
void held_save_end(struct fs *fs, struct inode *n, bool publishes);

#endif
