/* writeback.h: commits the changes that this mount made to a file as one new revision.
 *
 * A file is written back when it is closed or synced, and after writeback_idle= without a write. It
 * is also written back before it is renamed, linked or unlocked. One command carries all changes by
 * this mount's programs since the last writeback. A file has at most one writeback in flight.
 * fs/inode/writeback_state.h has the states, and writeback_drop.h the ways to give up. */
#ifndef TALLY_FS_WRITEBACK_WRITEBACK_H
#define TALLY_FS_WRITEBACK_WRITEBACK_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* Writes back the pending changes of the file rq->inode, and then calls `after`. The result is 0 if
 * they are committed, if nothing was pending, or if the file is deleted. The request or the kernel
 * must hold a reference to the inode.
 *
 * Requests queue behind a writeback in flight without blocking a thread. Rejected changes stay
 * pending, so that fsync(2) can be retried. After -ETIMEDOUT the command stays in flight, and takes
 * effect at most once. Later requests wait for its outcome. Once a caller has got that error, the
 * command expires (store_expire). After -EINTR the writeback goes on in the background. */
void writeback_start(struct request *rq, request_step *after);
/* Like writeback_start, but while `condition` is false, the request only waits for a writeback in
 * flight. The condition is checked again after each wait, because a program may have begun the next
 * save meanwhile. NULL is always true. */
void writeback_start_if(struct request *rq, writeback_condition *condition, request_step *after);
/* Like writeback_start, for a call on rq->handle. If that handle may not start a writeback
 * (handle_may_write_back), the request only waits for a writeback in flight. */
void writeback_by_handle(struct request *rq, request_step *after);
/* Like writeback_start_if, for a close(2). If a new file is held already, the request checks that
 * the file can still get its name, because no later call could report that it can't. */
void writeback_at_close(struct request *rq, writeback_condition *condition, request_step *after);
/* Passes a read barrier before a truncation of rq->inode, and then calls `after`. If the file is
 * new and another machine has taken its name, a writeback first merges the two files. Otherwise the
 * cluster would discard the truncation in favour of that earlier save. */
void writeback_before_truncation(struct request *rq, request_step *after);
/* Like writeback_start_if, for a request that cannot report an error to a program. A failure is
 * logged, and retried if the cluster did not answer. */
void writeback_quietly(struct request *rq, writeback_condition *condition, request_step *then);
/* Starts a writeback of `n` in the background. A failure is logged, and the writeback is retried if
 * the cluster did not answer. */
void writeback_background(struct fs *fs, struct inode *n);
/* Like writeback_background, but only if `condition` is true when the writeback would begin. */
void writeback_background_if(struct fs *fs, struct inode *n, writeback_condition *condition);
/* Like writeback_background, but the command may wait briefly to share a log commit with the next
 * command (struct store_op). */
void writeback_deferred(struct fs *fs, struct inode *n);

/* Call this after each change of the file by the user `uid`, through `h` or NULL. It makes the file
 * dirty, clears an earlier failure, and restarts the idle time. The caller holds n->file.lock. */
void writeback_note_change(struct fs *fs, struct inode *n, struct handle *h, uint32_t uid);
/* Call this before writeback_note_change if the file was created or made shorter. Unless the writer
 * `appends`, the idle timer gives it a minute to fill the file. The caller holds n->file.lock. */
void writeback_note_truncation(struct inode *n, bool appends);
/* Begins an all-or-nothing ("replacing") save, as opposed to a stream (writeback_stream.c). Call it
 * when `thread` has emptied the file through `h`, or has opened it empty without O_APPEND. The
 * caller holds n->file.lock, as for the next four functions. */
void writeback_begin_replacing(struct fs *fs, struct handle *h, pid_t thread);
/* Turns into streams the replacing saves that began with the writeback `number` or earlier. */
void writeback_end_replacing(struct fs *fs, struct inode *n, uint64_t number);
/* Returns whether the file is being written, and none of its changes are all or nothing. */
bool writeback_is_stream(const struct inode *n);
/* Returns whether the uncommitted changes are a stream that only grows at its end. */
bool writeback_only_appends(const struct inode *n);
/* Makes the state transitions that no system call triggers, such as turning a slow replacing save
 * into a stream. The idle timer calls this for each dirty file. */
void writeback_tick(struct fs *fs, struct inode *n);
/* Call this if an unlock succeeded although its writeback failed with `error`. Unless a write was
 * refused, the changes become a stream that the timer retries. The caller holds n->file.lock. */
void writeback_after_unlock(struct fs *fs, struct inode *n, int error);
/* Returns whether locks that cover the failed changes must stay held. They need not for appends
 * that already failed before a neighbouring file was locked. The caller holds n->file.lock. */
bool writeback_delays_unlocks(const struct inode *n);
/* Call this while an unlock waits for the file. It retries a failed writeback even if writes
 * continue, or drops changes that still lack space after their last close. Takes n->file.lock. */
void writeback_expedite(struct fs *fs, struct inode *n);
/* Clears the failed state, so that the idle timer resumes. The caller holds n->file.lock. */
void writeback_clear_failure(struct fs *fs, struct inode *n);
/* Returns whether the idle timer should start a writeback: after idle_ns without a change, or for
 * changes that have become too old. The caller holds n->file.lock. */
bool writeback_is_due(const struct inode *n, int64_t idle_ns, int64_t now_ns, bool retries_only);
/* Returns whether all pending changes come from handles that had a write refused. The caller holds
 * n->file.lock. */
bool writeback_is_refused(const struct inode *n);
/* Returns whether a writer has emptied the file, and is still filling it. The caller holds
 * n->file.lock. */
bool writeback_is_replacing(const struct inode *n);
/* Call this when a user opens, or sets attributes of, a new file that is not in the store yet. The
 * command that creates it must say whether a user other than its owner or root did so. Returns
 * false if that command is in flight, and the caller must wait for it. Takes n->file.lock. */
bool writeback_note_user(struct inode *n, uint32_t uid);
/* Call this at RELEASE. It writes back or drops the handle's changes, and the handle no longer
 * counts as a writer. Takes n->file.lock. */
void writeback_release(struct fs *fs, struct handle *h);
/* Call this after a handle is closed. It drops the buffered data and cached pages that no other
 * handle needs. The caller holds n->file.lock. */
void writeback_file_closed(struct fs *fs, struct inode *n);

/* Calls `next` once rq->inode has no writeback in flight. After -ETIMEDOUT, -EINTR or -ESHUTDOWN
 * the outcome is unknown, and the writeback may still be in flight. */
void writeback_await(struct request *rq, request_step *next);
/* Returns whether the file has an abandoned save, which may never be stored. If that save is just
 * being dropped, this waits for the drop. The caller does not hold n->file.lock. */
bool writeback_is_abandoned(struct inode *n);
/* Marks the file as deleted: it is never written back again, but open descriptors keep its content.
 * Returns the reservation of a new file's name, which the caller must release, or 0. The
 * caller holds n->file.lock. */
uint64_t writeback_unlink(struct fs *fs, struct inode *n);
/* Releases the reservation of a new file's name, in the background. */
void writeback_release_name(struct fs *fs, uint64_t reservation);
/* Renews the reservation of a new file's name, in the background. */
void writeback_renew_name(struct fs *fs, uint64_t reservation);

/* Starts a command: moves the pending changes to `sent`, and enters a sending state. The background
 * request `detached` gets the outcome if no caller waits. The caller holds n->file.lock, as for the
 * next function. */
void writeback_begin_sending(struct fs *fs, struct inode *n, struct request *detached);
/* Returns whether `rq` is the background request of the file's command in flight. */
bool writeback_uses_request(const struct inode *n, const struct request *rq);

/* Returns the user whom the history names for a new file's commit. The caller holds file.lock. */
uint32_t writeback_author(const struct inode *n);

/* Notes that restored changes may have been committed, which is logged when they are dropped. */
void writeback_note_unknown(struct inode *n);

/* This struct has what the next daemon needs to know of a file's writeback (ext/keep_mount). */
struct writeback_kept {
	struct writeback_save save;
	uint64_t fenced_by;
	bool failed, retried, abandoned, has_orphans, under_lock, is_copied;
	int lost;
};
/* Returns the file's writeback state, for the next daemon to pass to writeback_restore. */
struct writeback_kept writeback_keep(const struct inode *n);
/* Gives a restored inode the state in `kept`. The file stays clean until writeback_resume. */
void writeback_restore(struct inode *n, const struct writeback_kept *kept);
/* Resumes the writeback of a file's restored changes, once its handles are restored. If a writer
 * had got an error (`failed`), they may be dropped. `retried` is true if a retry was due. The
 * caller holds n->file.lock. */
void writeback_resume(struct fs *fs, struct inode *n, bool failed, bool retried);

/* The next three functions are for shutdown. This one starts the writeback of every file that
 * cannot be half saved, because it is closed or has only appends. */
void writeback_send_complete(struct fs *fs);
/* Logs each file whose changes pass to the next daemon (ext/keep_mount), and copies it to
 * DATA/unsaved until a daemon takes over the mount with this id. */
void writeback_log_kept(struct fs *fs, uint64_t kept_mount);
/* Drops and logs all changes that are left at unmount, and withdraws the held saves of open files.
 * If the connection was lost, the kernel may have dropped the RELEASE of any file, so all held
 * saves are committed. A file with a command in flight is only logged. */
void writeback_stop(struct fs *fs);

#endif
