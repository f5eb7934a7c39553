/* held_save.h: the mount's side of held saves (store/state/hold.h).
 *
 * The kernel does not tell which close(2) is the last one of an open file. So once an open file has
 * had a FLUSH, the next ones only hold what is pending: the cluster stores it, and shows it to no
 * reader. RELEASE publishes it. A hold travels like a publication (writeback.h), but what it sends
 * stays pending here.
 *
 * Functions that take an inode need its file.lock. */
#ifndef TALLY_FS_SYNC_HELD_SAVE_H
#define TALLY_FS_SYNC_HELD_SAVE_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* From now on the mount answers the store's questions about its holds, or no longer. */
void holder_start(struct fs *fs);
void holder_stop(struct fs *fs);
/* The operation for FUSE_NOTIFY_REPLY. */
void holder_marker_arrived(fuse_req_t req, void *cookie, fuse_ino_t ino, off_t offset,
			   struct fuse_bufvec *data);

/* For a call that shows revisions, and passes no barrier. Waits until the saves that were closed on
 * this mount are published, but at most a second, and not without a majority. `next` gets 0. */
void holder_await_closed(struct request *rq, request_step *next);

/* May a close of this handle hold what is pending, in place of publishing it? */
bool holder_is_possible(struct fs *fs, const struct inode *n, const struct handle *h);
/* Does the cluster hold exactly what is pending? */
bool holder_is_current(const struct inode *n);
/* Call this before the file is frozen. `by` is the handle to hold it for, or NULL to publish it. */
void holder_prepare(struct fs *fs, struct inode *n, const struct handle *by);
/* Adds the hold to the command of the frozen file, and leaves out the ranges that are held. */
void holder_fill(const struct inode *n, struct command *c);
/* Takes the result of that command. */
void holder_settle(struct fs *fs, struct inode *n, int error);
/* The kernel has released the handle. Returns whether the file is held for it. */
bool holder_release(struct inode *n, const struct handle *h);

/* A loop of `echo x > f` would wait for two commits in each turn. So its publication is deferred
 * (struct store_op), the next open does not wait for it, and the next hold follows it at once. */

/* Did the handle, which was held and is released now, follow right after another such one? */
bool holder_in_loop(struct fs *fs, const struct handle *h);
/* Is the command in flight the publication of a closed and held save, to a file in the store? */
bool holder_is_publishing(const struct inode *n);
/* rq is a close that has to wait for a publication. Sends its hold now, if that is possible. `done`
 * gets the result after holder_adopt_next. Without that call, the hold is dropped. */
void holder_send_next(struct request *rq, request_step *done);
/* The publication has succeeded, and `next` was n->held.next before holder_settle. Freezes the
 * file, so that the hold of `next` is the command in flight. */
void holder_adopt_next(struct fs *fs, struct inode *n, struct request *next);

/* Forgets the file's hold, and returns the command that ends it in the cluster. */
struct command holder_take(struct fs *fs, struct inode *n, bool publishes);
/* The same if the file has a hold, and submits the command. No caller waits for it. */
void holder_end(struct fs *fs, struct inode *n, bool publishes);

#endif
