/* held_save.h: held saves, which the cluster stores at a close(2) but shows only after the last
 * close. store/tables/hold.h has the cluster's side.
 *
 * close(2) must make data durable, but the kernel does not say whether it is the last close, so the
 * file may still be incomplete. A FLUSH that may not be the last therefore only "holds" the pending
 * changes: the cluster stores them but hides them from readers until RELEASE commits them. A hold
 * is sent like a writeback (writeback.h), but its changes stay pending on this mount.
 *
 * Only this module changes a held save. fs/inode/held_state.h has its states and accessors. The
 * caller holds file.lock of any inode that it passes. */
#ifndef TALLY_FS_WRITEBACK_HELD_SAVE_H
#define TALLY_FS_WRITEBACK_HELD_SAVE_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"
#include "store/replica/save_io.h"

/* These register and remove the callback by which the store asks which held files are open. */
void held_save_start(struct fs *fs);
void held_save_stop(struct fs *fs);
/* Handles FUSE_NOTIFY_REPLY. The daemon requests this "marker" because it queues behind all earlier
 * RELEASEs, so on its arrival the store can be told which held files are still open. */
void held_save_marker_arrived(fuse_req_t req, void *cookie, fuse_ino_t ino, off_t offset,
			      struct fuse_bufvec *data);

/* Waits until the changes to files that were closed on this mount are committed and visible. Use it
 * for calls that show revisions without a read barrier. It waits at most a second, and not at all
 * without a quorum. `next` always gets 0. */
void held_save_await_closed(struct request *rq, request_step *next);
/* Returns whether another inode of the file of `n` has a held save that is closed. The caller holds
 * no file's lock. */
bool held_save_is_hidden_from(struct fs *fs, const struct inode *n);

/* Returns whether a close of this handle may hold the changes instead of committing them. */
bool held_save_is_possible(const struct inode *n, const struct handle *h);
/* Returns whether a close(2) must make the pending changes durable. It need not if they only empty
 * the file, as after the first close of `> f`. That includes a new file with O_TRUNC and without
 * O_EXCL. */
bool held_save_has_content(const struct inode *n);
/* Notes that the held save no longer stands for the pending changes, so they are sent again. */
void held_save_note_change(struct inode *n);
/* Prepares the file's next write command. Call it before file_freeze. With a handle `by`, the
 * changes are held until that handle's RELEASE; with NULL, they are committed. Returns -EIO if the
 * first part of the save was committed after a crash, and has since been compacted. The caller must
 * then fail the command without sending it. */
int held_save_prepare(struct fs *fs, struct inode *n, const struct handle *by);
/* Returns whether the command in flight is a probe, which replaces any command that would carry
 * held bytes again. The cluster may have published those, and their version may have been erased
 * since. A probe has no data, and the cluster always refuses it, normally with -ERANGE. This node
 * has then applied all earlier commands, so writeback_judge can decide from its own store. */
bool held_save_is_probing(const struct inode *n);
/* Lets the next command carry held bytes again. It must be sent before file.lock is released. */
void held_save_allow_resend(struct inode *n);
/* Returns whether a writer has continued a save whose first part is the inode's version. */
bool held_save_is_split(const struct inode *n);
/* Returns whether the version `r` has exactly the content of the stored parts. */
bool held_save_matches(struct fs *fs, const struct inode *n, const struct record *r);
/* Call this when all changes of the file were committed deliberately. It ends a save that a crash
 * has split (`resumes` in struct handle), so later writes no longer resend its first part. */
void held_save_end_resumed(struct fs *fs, struct inode *n);
/* Makes a write command refer to the held save, and omits the ranges that it already has. */
void held_save_fill(const struct inode *n, struct command *c);
/* Call this with the result of each write command of a file. The save becomes open or closed again,
 * or ends if the command committed the file. `revision` is valid only on success. */
void held_save_settle(struct fs *fs, struct inode *n, int error, uint64_t revision);
/* Returns whether the command in flight has no data beyond the parts that the cluster has stored.
 * It then commits them, sets attributes, or has a new file's name checked again. */
bool held_save_adds_no_data(const struct inode *n);
/* Call this instead of held_save_settle if such a command has failed, and the cluster still holds
 * the parts. The save stays as it is, so that its data is not sent again. */
void held_save_settle_kept(struct inode *n);
/* Call this instead of held_save_settle if the history shows all data of the command as committed
 * already. If the writer may have more to write, its handle `resumes` the save. */
void held_save_settle_found(struct fs *fs, struct inode *n);
/* Returns the trace of the stored parts, without the fields that identify the file. */
struct save_trace held_save_trace(const struct inode *n);
/* Returns whether the content of the record `r` is the file's own held save, which the cluster
 * committed because this daemon was unresponsive. The pending changes still contain that save. */
bool held_save_was_forced(struct fs *fs, struct inode *n, const struct record *r);
/* Call this at RELEASE. Returns whether the file has a held save that this handle began. */
bool held_save_release(struct inode *n, const struct handle *h);

/* In a shell loop, each `echo x > f` would wait for two log commits: one to store the held save,
 * and one to make it visible. The functions below avoid one of them, by briefly delaying the second
 * command so that it shares a log commit with the next iteration's first. */

/* Call this at RELEASE of a handle with a held save. Returns whether the handle was opened right
 * after the previous such RELEASE, as in a shell loop that rewrites a file. */
bool held_save_detect_loop(struct fs *fs, const struct handle *h);
/* Returns whether the file's next save need not wait for the command in flight. That is so if the
 * command commits a closed held save, and the file is in the store already. */
bool held_save_admits_next(const struct inode *n);
/* Tries to send the changes of the close(2) request `rq` to the cluster as a held save, without
 * waiting for the file's previous writeback. If held_save_adopt_next later accepts this early
 * command, `done` gets its result. Otherwise the cluster is told to drop the save. */
void held_save_send_next(struct request *rq, request_step *done);
/* Call this when a file's writeback has succeeded, and the changes of a later close were already
 * sent ahead (held_save_send_next). Their request `next` becomes the file's writeback in flight.
 * The caller must get `next` from held_save_next before held_save_settle. */
void held_save_adopt_next(struct fs *fs, struct inode *n, struct request *next);

enum save_ending { SAVE_DISCARD, SAVE_COMMIT };
/* Returns the command that drops or commits the file's held save. The inode forgets the save. */
struct command held_save_take(struct fs *fs, struct inode *n, enum save_ending how);
/* Submits the command of held_save_take in the background, if the file has a held save. */
void held_save_end(struct fs *fs, struct inode *n, enum save_ending how);
/* Call this when the rest of a save is dropped. If a part of it is in flight, the cluster is told
 * to discard the save, which it would otherwise commit as that of a closed file. */
void held_save_cut_short(struct fs *fs, struct inode *n);

/* Returns whether any file of the mount has a held save. */
bool held_save_any(const struct fs *fs);
/* Returns the counter of those files, for workers_config.ordered. */
const atomic_uint *held_save_counter(const struct fs *fs);
/* Returns whether a marker (held_save_marker_arrived) is outstanding. */
bool held_save_awaits_marker(const struct fs *fs);
/* These get and set whether shutdown withdraws held saves. Mapped pages are then not held. */
bool held_save_is_withdrawing(const struct fs *fs);
void held_save_set_withdrawing(struct fs *fs, bool withdraws);

#endif
