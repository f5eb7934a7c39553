/* file.c: the operations on an open file: READ, WRITE, FALLOCATE, POLL, FSYNC, FLUSH and RELEASE.
 * Writes are buffered until a writeback commits them. A close that may not be the last only "holds"
 * them: the cluster stores them, but hides them until RELEASE. The fence_ calls fail a change if
 * its cluster-wide file lock has been lost. Control files are virtual, like @status. */
#include "base/alloc.h"
#include "fs/ops/ops.h"

#include "fs/cache/mapping.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/leased/leased_file.h"
#include "fs/locks/fence.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/locks.h"
#include "fs/writeback/direct_read.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/renumber.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"
#include "fs/writeback/writeback_drop.h"
#include "fs/virtual/control.h"
#include "fs/virtual/watch_file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <poll.h>
#include <stdlib.h>

static struct request *file_request(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);

	rq->inode = inode_of(fs, ino);
	rq->handle = handle_of(fs, file);
	return rq;
}

/* Creates the request for a call that can't be repeated after EINTR. A close has released its
 * descriptor by then, and a write has changed the file. */
static struct request *uninterruptible_request(fuse_req_t req, fuse_ino_t ino,
					       struct fuse_file_info *file)
{
	struct request *rq = file_request(req, ino, file);

	rq->wait.uninterruptible = true;
	return rq;
}

/* Replies with file data. mapping_cached notes what enters the page cache, so that those bytes are
 * not later mistaken for changes made through mmap(2). */
static void read_file(struct request *rq, size_t size, off_t offset)
{
	struct inode *n = rq->inode;
	char *buffer = xmalloc(size);

	ssize_t got = store_readable(rq->fs->store);
	pthread_mutex_lock(&n->file.lock);
	if (!got)
		got = file_read_at(&n->file, rq->fs->mvcc, (uint64_t)offset, buffer, size);
	if (got > 0 && !rq->handle->uncached)
		mapping_cached(n, (uint64_t)offset, buffer, (size_t)got);
	pthread_mutex_unlock(&n->file.lock);
	if (got < 0)
		request_reply(rq, (int)got);
	else
		request_data(rq, buffer, (size_t)got);
	free(buffer);
}

/* Handles READ. An ordinary file is answered immediately from this node's state, because the call's
 * LOOKUP has chosen its version. Only O_DIRECT and @watch can wait. */
void op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, struct fuse_file_info *file)
{
	struct request *rq = file_request(req, ino, file);

	rq->io.size = size;
	rq->io.offset = offset;
	rq->io.open_flags = file->flags;
	/* Control files differ per open, so refuse page cache fills, which have no lock owner. */
	if (rq->inode->kind == INODE_CONTROL && !file->lock_owner)
		request_reply(rq, -EINVAL);
	else if (rq->handle->stream)
		watch_file_read(rq);
	else if (rq->inode->kind == INODE_CONTROL)
		control_read(rq, rq->handle, size, offset);
	else if (rq->inode->kind == INODE_FILE && is_direct_read(file))
		direct_read(rq);
	else
		read_file(rq, size, offset);
}

/* Maps the error with which this mount refused a write or close to the reason that is logged. */
static enum loss_reason loss_reason_for(int error)
{
	return error == -EIO ? LOSS_LOCK : error == -ENOTCONN ? LOSS_UNMOUNT : LOSS_REFUSED;
}

enum write_source { FROM_SYSTEM_CALL, FROM_MAPPED_PAGE };

/* Marks the file dirty, or records the failed write; returns `error`. Hold file.lock. */
static int record_write_result(struct fs *fs, struct handle *h, int error, enum write_source source)
{
	if (error)
		writeback_refuse(fs, h, error, loss_reason_for(error), source == FROM_MAPPED_PAGE);
	else
		writeback_note_change(fs, h->inode, h, h->uid);
	return error;
}

/* Finishes a write through a direct_io handle, for which the kernel leaves O_SYNC and set-ID bits
 * to the daemon. */
static void write_uncached(struct request *rq, size_t size, int open_flags)
{
	rq->io.size = size;
	page_inval_attr(rq->fs, rq->inode);
	if (open_flags & O_DSYNC)
		writeback_start(rq, request_reply_written);
	else
		request_reply_written(rq, 0);
}

static void reply_ignoring_error(struct request *rq, int error)
{
	(void)error;
	request_reply_written(rq, 0);
}

/* Finishes the write of a mapped page after close(2), when no FLUSH may follow. The reply waits
 * until the cluster holds the page, so munmap(2) is as durable as a close. No program would see an
 * error, so the timer retries. */
static void write_page_of_closed(struct request *rq, size_t size)
{
	rq->io.size = size;
	rq->writeback_wait.holds = true;
	writeback_quietly(rq, NULL, reply_ignoring_error);
}

/* In `make > f`, make(1) turns on O_APPEND after the shell has truncated or created the file. Such
 * appends are treated as plain writes at the end of the file. Plain writes can be held until the
 * last close, which appends can't (held_save.h). The caller holds the inode's file.lock. */
static bool fills_by_appending(const struct handle *h)
{
	const struct inode *n = h->inode;
	bool exclusive = !n->file.version && n->creation.flags & O_EXCL;

	return !h->appends && !n->file.written.tail.size &&
	       (exclusive || h->resumes || writeback_is_replacing(n));
}

/* Checks the locks and limits for a WRITE, and buffers its data. *at is the requested offset, and
 * receives the actual one, which can differ for O_APPEND. The caller holds the file's lock. */
static int write_to_buffer(fuse_req_t req, struct handle *h, const struct fuse_file_info *file,
			   struct span data, uint64_t *at)
{
	struct fs *fs = fs_of(req);
	struct inode *n = h->inode;
	/* The kernel writes a mapped page with the flags of an arbitrary handle, so O_APPEND is
	 * ignored for such a page. */
	const struct fuse_ctx *caller = fuse_req_ctx(req);
	bool append = file->flags & O_APPEND && !file->writepage;
	int error = fs->ending        ? -ENOTCONN
		    : file->writepage ? fence_page(fs, n)
				      : fence_write(fs, n, h, caller->uid, caller->pid);
	uint64_t offset = *at, end = append ? file_size(&n->file) : *at;

	if (append && fills_by_appending(h)) {
		append = false;
		*at = end;
	}
	if (!error)
		error = file->writepage && locks_lost(fs, h)
				? -EIO
				: handle_admit(fs, h, &n->file, h->uid, end + data.size, data.size);
	if (!error && file->writepage) {
		error = mapping_write(fs, n, *at, data.data, data.size, h->uid);
	} else if (!error) {
		permission_before_write(fs, n, fuse_req_ctx(req));
		n->file.login_uid = h->login_uid;
		error = file_write_at(&n->file, data.data, data.size, at,
				      append ? AT_END : AT_OFFSET, fuse_req_ctx(req)->uid);
	}
	error = record_write_result(fs, h, error,
				    file->writepage ? FROM_MAPPED_PAGE : FROM_SYSTEM_CALL);
	if (!error && file->writepage)
		n->mapping.wrote = h->wrote;
	if (!error && !h->uncached)
		mapping_cached(n, offset, data.data, data.size);
	return error;
}

/* Buffers a write, and normally replies without waiting for the cluster. A request is
 * `already_applied` if the previous daemon ran it before a restart. A mapped page that comes
 * `after_close` is made durable here. */
void op_write(fuse_req_t req, fuse_ino_t ino, const char *data, size_t size, off_t offset,
	      struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct handle *h = handle_of(fs, file);
	struct inode *n = h->inode;

	if (h->leased) {
		leased_file_write(file_request(req, ino, file), (struct span){data, size}, offset);
		return;
	}
	bool already_applied = fs->keep_hooks && fs->keep_hooks->write_is_done();
	uint64_t at = (uint64_t)offset;

	pthread_mutex_lock(&n->file.lock);
	int error =
		already_applied ? 0 : write_to_buffer(req, h, file, (struct span){data, size}, &at);
	/* A page need not wait under a file lock, as the unlock commits it. Nor may it during a
	 * page invalidation, which sends one page at a time, or during shutdown. */
	bool after_close = file->writepage && h->flushed && !writeback_is_under_lock(n) &&
			   !n->pages.dropping && !held_save_is_withdrawing(fs);
	/* The kernel's pages are wrong after a rejected write or a direct_io write. They are also
	 * wrong if other machines have appended, so that this append landed at another offset. */
	if (error || h->uncached || at != (uint64_t)offset)
		page_inval(fs, n);
	pthread_mutex_unlock(&n->file.lock);
	if (error)
		request_refuse(req, error);
	else if (h->uncached)
		write_uncached(uninterruptible_request(req, ino, file), size, file->flags);
	else if (after_close)
		write_page_of_closed(uninterruptible_request(req, ino, file), size);
	else
		fuse_reply_write(req, size);
}

/* Writes zeros to [offset, offset + size), but not beyond the end of the file. */
static int punch_hole(struct fs *fs, struct handle *h, uint64_t offset, uint64_t size,
		      const struct fuse_ctx *caller)
{
	struct inode *n = h->inode;
	uint64_t end = file_size(&n->file);

	if (offset >= end)
		return 0;
	if (size > end - offset)
		size = end - offset;
	int error = handle_admit(fs, h, &n->file, h->uid, end, size);
	if (error)
		return error;
	permission_before_write(fs, n, caller);
	void *zeros = calloc(1, (size_t)size);
	error = zeros ? file_write_at(&n->file, zeros, (size_t)size, &offset, AT_OFFSET,
				      caller->uid)
		      : -ENOMEM;
	free(zeros);
	return error;
}

/* Implements fallocate(2) without reserving space. Mode 0 only grows the file. Like ftruncate(2),
 * each mode waits for a writeback in flight, which may reveal appends by other machines. */
static void fallocate_file(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	uint64_t offset = (uint64_t)rq->io.offset, end = offset + rq->io.size;
	bool waits = false;

	if (error) {
		request_reply(rq, error);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	revalidate_before_truncation(fs, n, COMMAND_NO_TRUNCATE); /* Get the newest size. */
	if (fence_write(fs, n, rq->handle, rq->uid, rq->pid) != 0)
		error = -EIO;
	else if (end > file_size(&n->file) && writeback_in_flight(n))
		waits = true;
	else if (rq->io.fallocate_mode & FALLOC_FL_PUNCH_HOLE)
		error = record_write_result(
			fs, rq->handle,
			punch_hole(fs, rq->handle, offset, rq->io.size, fuse_req_ctx(rq->req)),
			FROM_SYSTEM_CALL);
	else if (end > file_size(&n->file) &&
		 !(error = handle_admit(fs, rq->handle, &n->file, rq->handle->uid, end, 0))) {
		permission_before_write(fs, n, fuse_req_ctx(rq->req));
		error = record_write_result(fs, rq->handle, file_truncate(&n->file, end, rq->uid),
					    FROM_SYSTEM_CALL);
	}
	pthread_mutex_unlock(&n->file.lock);
	if (waits)
		writeback_await(rq, fallocate_file);
	else
		request_reply(rq, error);
}

/* Handles fallocate(2) with mode 0, or to punch a hole.
 *
 * 1. writeback_before_truncation passes a read barrier.
 * 2. fallocate_file buffers the change, after any writeback that it must wait for, and replies. */
void op_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset, off_t size,
		  struct fuse_file_info *file)
{
	struct request *rq = file_request(req, ino, file);

	rq->io.fallocate_mode = (unsigned)mode;
	rq->io.offset = offset;
	rq->io.size = (size_t)size;
	if (!rq->handle->leased &&
	    (mode == 0 || mode == (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE)))
		writeback_before_truncation(rq, fallocate_file);
	else
		request_reply(rq, -EOPNOTSUPP);
}

/* All files except @watch are always ready for reading and writing, as on any file system. */
void op_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file,
	     struct fuse_pollhandle *handle)
{
	const struct handle *h = handle_of(fs_of(req), file);

	if (h->stream) {
		watch_file_poll(file_request(req, ino, file), handle);
		return;
	}
	if (handle)
		fuse_pollhandle_destroy(handle);
	fuse_reply_poll(req, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}

/* Replies to FSYNC or FLUSH, with an error if earlier writes were lost; *told records that it was
 * reported. Later writes are still committed, as on a disk that has lost a page. */
static void sync_reply(struct request *rq, int error, bool *told)
{
	struct inode *n = rq->inode;
	bool locked;

	pthread_mutex_lock(&n->file.lock);
	if (!error) {
		rq->handle->timed_out = false;
		error = writeback_take_error(rq->fs, rq->handle, told);
	}
	/* A deleted file sends no writes that the cluster could refuse, so check for a lost lock
	 * here. Its next holder may have removed the file, as SQLite removes its log. */
	if (!error && n->file.unlinked)
		error = fence_check(rq->fs, rq->handle, rq->uid, &locked);
	pthread_mutex_unlock(&n->file.lock);
	request_reply(rq, error);
}

static void fsync_reply(struct request *rq, int error)
{
	sync_reply(rq, error, &rq->handle->told_by_sync);
}

static void flush_reply(struct request *rq, int error)
{
	sync_reply(rq, error, rq->writeback_wait.in_child ? &rq->handle->told_child : NULL);
}

/* Returns the error of a failed write or lost lock, or 0. Sets *locked if the file is locked. */
static int fsync_refusal(const struct request *rq, bool *locked)
{
	const struct handle *h = rq->handle;

	pthread_mutex_lock(&h->inode->file.lock);
	int lost = fence_check(rq->fs, h, rq->uid, locked);
	int error = h->refused ? h->refused : *locked ? lost : 0;
	pthread_mutex_unlock(&h->inode->file.lock);
	return error;
}

static void fsync_confirmed(struct request *rq, int error)
{
	bool locked;

	if (!error)
		error = fsync_refusal(rq, &locked);
	if (error)
		request_reply(rq, error);
	else
		writeback_by_handle(rq, fsync_reply);
}

/* Programs use fsync(2) on a locked file to verify that they still hold the lock, so its lease is
 * confirmed first. If the cluster does not answer, the call fails without starting a writeback.
 *
 * 1. For a locked file, lock_lease_confirm renews the lease, and fsync_confirmed checks the
 *    lock.
 * 2. writeback_by_handle commits the changes.
 * 3. fsync_reply replies. */
void op_fsync(fuse_req_t req, fuse_ino_t ino, int data_only, struct fuse_file_info *file)
{
	struct request *rq = file_request(req, ino, file);
	bool locked = false;
	int error = rq->inode->kind == INODE_FILE ? fsync_refusal(rq, &locked) : 0;

	(void)data_only;
	/* The kernel sends an FSYNC as the last part of each synchronous write(2). */
	rq->wait.uninterruptible = rq->handle->syncs;
	if (rq->handle->leased)
		leased_file_sync(rq);
	else if (error || rq->inode->kind != INODE_FILE)
		request_reply(rq, error);
	else if (locked)
		lock_lease_confirm(rq, fsync_confirmed);
	else
		writeback_by_handle(rq, fsync_reply);
}

static bool closes_own_changes(const struct request *rq)
{
	return handle_has_changes(rq->handle);
}

/* Returns whether a FLUSH waits for the cluster. Any close may be the last one, so each waits for
 * what was written through its handle, whoever calls it. Only the first close of a file that was
 * merely emptied does not, or `echo x > f` would take another log commit. */
static bool flush_waits(const struct handle *h)
{
	const struct inode *n = h->inode;

	if (!handle_has_changes(h))
		return false;
	if (writeback_in_flight(n) && writeback_was_sent(n, h->wrote))
		return true;
	return h->may_end_empty || held_save_has_content(n);
}

/* Guesses whether a FLUSH is the last one of its handle, which the kernel does not report. A wrong
 * guess costs an extra log entry or exposes a partial file, but never loses data.
 *
 * After a first FLUSH, the descriptor is known to have duplicates. A child closes a duplicate that
 * it has inherited, and a shell closes one before any write. */
static bool flush_seems_last(const struct handle *h, bool by_opener)
{
	return by_opener && !h->flushed && (h->may_end_empty || file_has_data(&h->inode->file));
}

/* Handles close(2), starting on a FUSE worker. This is the last chance to report an error to the
 * program, so the reply waits until a majority has the handle's changes. The kernel sends FLUSH for
 * every duplicate of a descriptor, so a close that may not be the last only stores them, hidden
 * until RELEASE (held_save.h). Signals are ignored, because the kernel closes a killed program's
 * files with the signal still pending, and its data must reach the cluster before a later close
 * releases its lock.
 *
 * A close that releases fcntl(2) locks continues in locks_unlock. Any other close that has changes
 * to wait for takes these steps:
 *
 * 1. writeback_at_close commits or holds the changes (writeback_start_if).
 * 2. flush_reply replies. */
void op_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct handle *h = handle_of(fs, file);
	struct inode *n = h->inode;

	/* Kernels before 5.16 send FLUSH for read-only handles too. */
	if (n->kind != INODE_FILE) {
		request_refuse(req, 0); /* An error of 0 replies with success. */
		return;
	}
	bool unlocks = locks_released_by_close(fs, h, file->lock_owner);

	locks_close(fs, h, file->lock_owner);
	pthread_mutex_lock(&n->file.lock);
	/* During shutdown every close fails, so that its RELEASE writes nothing back. */
	if (fs->ending && !h->refused)
		h->refused = -ENOTCONN;
	int error = h->refused ? h->refused : locks_lost(fs, h) ? -EIO : 0;
	int lost = writeback_take_error(fs, h, NULL); /* The error of appends that were dropped. */
	bool waits = !error && flush_waits(h);
	const pid_t thread = fuse_req_ctx(req)->pid;
	bool by_opener = !(waits || lost) || handle_closed_by_opener(h, thread);
	/* A thread of another PID namespace has the id 0, so it may always be a child. */
	bool holds = thread <= 0 || h->opener <= 0 || !flush_seems_last(h, by_opener);
	bool in_child = !by_opener && !writeback_has_failed(n);
	/* After a failed write, other machines must not see the incomplete file. */
	if (error)
		writeback_drop_at_close(fs, h, error, loss_reason_for(error));
	else if (h->writes && !waits && !unlocks && !writeback_is_refused(n))
		writeback_clear_failure(fs, n);
	/* From now on, a close also commits a truncation that no data has followed. */
	h->may_end_empty = h->flushed = true;
	pthread_mutex_unlock(&n->file.lock);
	if (unlocks) {
		struct request *rq = uninterruptible_request(req, ino, file);
		locks_request_new(rq, LOCK_KIND_POSIX, file->lock_owner)->closes = true;
		locks_unlock(rq, error);
	} else if (waits) {
		struct request *rq = uninterruptible_request(req, ino, file);
		rq->writeback_wait.holds = holds;
		rq->writeback_wait.in_child = in_child;
		writeback_at_close(rq, closes_own_changes, flush_reply);
	} else {
		request_refuse(req, error ? error : by_opener ? lost : 0);
	}
}

/* RELEASE follows the close of a descriptor's last duplicate. No program waits for the reply. */
void op_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct handle *h = handle_of(fs, file);
	struct inode *n = inode_of(fs, ino);

	if (n->kind == INODE_FILE)
		writeback_release(fs, h);
	if (h->leased)
		leased_file_release(fs, h);
	locks_drop_handle(fs, h);
	inode_hold(&fs->inodes, n);
	handle_close(fs, h);
	/* This handle may have kept the file's number from changing. A linearizable mount decides
	 * that at the next LOOKUP, but a serial one would get none for 10 seconds. */
	if (!fs->config.linearizable)
		renumber_if_needed(fs, n);
	inode_put(&fs->inodes, n);
	fuse_reply_err(req, 0);
}
