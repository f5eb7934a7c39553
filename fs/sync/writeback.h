/* writeback.h: makes what was written to a file on this mount one new revision.
 *
 * A file is published when it is closed or synced, when it has not been written to for
 * publish_idle=, and before its name or its locks change hands. All that this mount's programs
 * changed since the last time goes into one command. One is on its way at a time. */
#ifndef TALLY_FS_SYNC_WRITEBACK_H
#define TALLY_FS_SYNC_WRITEBACK_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* Publishes what rq->inode, a file, has pending, and goes on with `after`: with 0 if that is done,
 * there was nothing to publish, or the file has no name any more. While one publication is under
 * way, requests wait behind it without a thread. What was refused stays, so that fsync(2) can be
 * tried again. After -ETIMEDOUT and -EINTR the same command goes on, and takes effect at most once:
 * requests that come later wait for its outcome. The request or the kernel holds the inode. Once a
 * caller was told so, the command expires (store_expire). */
void publish_start(struct request *rq, request_step *after);
/* The same for a call on rq->handle. If that handle may not publish (handle_may_publish), the
 * request only waits for a publication that is under way. */
void publish_by_handle(struct request *rq, request_step *after);
/* The same, where nobody is told of an error: what fails is tried again, or written to the log. */
void publish_quietly(struct request *rq, request_step *then);
/* The same, and nothing comes after it. */
void publish_behind(struct fs *fs, struct inode *n);
/* The same with a command that is deferred (struct store_op). */
void publish_deferred(struct fs *fs, struct inode *n);

/* The file was changed: n->file.lock is held. It will be published, at the latest when it has been
 * left alone for publish_idle=. */
void publish_later(struct fs *fs, struct inode *n);
/* The file was opened with these flags, and emptied. The idle timer then gives its writer a minute
 * to fill it. n->file.lock is held. */
void publish_note_emptied(struct inode *n, int flags);
/* This user opens a file that is not in the store yet, or sets its attributes. Takes n->file.lock.
 * Returns false if that comes too late for the publication which is under way. */
bool publish_note_user(struct inode *n, uint32_t uid);
/* Publishes the files whose time has come. Returns in how many milliseconds it wants to be called
 * again; -1: not for that. */
int publish_due(struct fs *fs);
/* Gives up what is pending and not on its way, as its writers were told that it failed. `told` is
 * the handle of that writer, or NULL. If others still write to the file, they go on with it. A file
 * that was never published loses its name. n->file.lock is held. */
void publish_give_up(struct fs *fs, struct inode *n, const struct handle *told);
/* Frees what was written to a file if it is deleted and nobody has it open. n->file.lock is
 * held. */
void publish_discard_deleted(struct fs *fs, struct inode *n);
/* Drops the data and pages that only a closed handle needed. n->file.lock is held. */
void publish_file_closed(struct fs *fs, struct inode *n);

/* Goes on with `next` once no publication of rq->inode is under way: with 0, or with -ETIMEDOUT,
 * -EINTR or -ESHUTDOWN if nobody knows what becomes of it; it may be under way then. */
void publish_await(struct request *rq, request_step *next);
/* No name leads to the file any more: nothing more of it is published, and what it holds stays with
 * those who have it open. n->file.lock is held. Returns the reservation of the name of a file that
 * was not published yet, which is to be given back, or 0. */
uint64_t publish_unlink(struct fs *fs, struct inode *n);
/* A name that was reserved for a file made with O_EXCL is free again. */
void publish_give_back(struct fs *fs, uint64_t reservation);

/* The end of the file system: publishes what was closed, and put off because others had the file
 * open, and gives up the rest. Requests of its own; nothing else is under way, and no request comes
 * in any more. */
void publish_closed(struct fs *fs);

#endif
