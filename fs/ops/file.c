#include "fs/ops/ops.h"

#include "fs/cache/mapping.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/sync/direct_read.h"
#include "fs/sync/fence.h"
#include "fs/sync/held_save.h"
#include "fs/sync/locks.h"
#include "fs/sync/writeback.h"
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
	rq->file = *file;
	rq->handle = handle_of(file);
	return rq;
}

static void read_file(struct request *rq, size_t size, off_t offset)
{
	struct inode *n = rq->inode;
	char *buffer = malloc(size);

	if (!buffer)
		abort();
	ssize_t got = store_readable(rq->fs->store);
	pthread_mutex_lock(&n->file.lock);
	if (!got)
		got = file_read_at(&n->file, rq->fs->mvcc, (uint64_t)offset, buffer, size);
	if (got > 0 && !rq->handle->uncached)
		mapping_cached(n, (uint64_t)offset, buffer, (size_t)got);
	pthread_mutex_unlock(&n->file.lock);
	if (got < 0)
		request_error(rq, (int)got);
	else
		request_data(rq, buffer, (size_t)got);
	free(buffer);
}

void op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, struct fuse_file_info *file)
{
	struct request *rq = file_request(req, ino, file);

	rq->size = size;
	rq->offset = offset;
	if (rq->handle->stream)
		watch_file_read(rq, size);
	else if (rq->inode->kind == INODE_CONTROL)
		control_read(rq, rq->handle, size, offset);
	else if (rq->inode->kind == INODE_FILE && direct_read_is(file))
		direct_read(rq);
	else
		read_file(rq, size, offset);
}

/* n->file.lock is held. After a refusal the close of this handle fails, and publishes nothing. Nor
 * is the rest published before, unless somebody writes on. */
static int written(struct fs *fs, struct handle *h, int error)
{
	struct inode *n = h->inode;

	if (error) {
		h->refused = error;
		n->failed = true;
		return error;
	}
	h->wrote = n->generation + 1;
	h->timed_out = false;
	publish_later(fs, n);
	return 0;
}

static void write_synced(struct request *rq, int error)
{
	if (error) {
		request_error(rq, error);
		return;
	}
	request_answers(rq, 0);
	fuse_reply_write(rq->req, rq->size);
	request_end(rq);
}

/* For a handle that bypasses its pages, the kernel leaves O_SYNC and set-ID bits to the daemon. */
static void write_uncached(struct request *rq, size_t size)
{
	rq->size = size;
	page_inval_attr(rq->fs, rq->inode);
	if (rq->file.flags & O_DSYNC)
		publish_start(rq, write_synced);
	else
		write_synced(rq, 0);
}

void op_write(fuse_req_t req, fuse_ino_t ino, const char *data, size_t size, off_t offset,
	      struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct handle *h = handle_of(file);
	struct inode *n = h->inode;
	/* A page of a shared mapping comes with any handle's flags, and goes where it is. */
	bool append = file->flags & O_APPEND && !file->writepage;
	uint64_t at = (uint64_t)offset;

	pthread_mutex_lock(&n->file.lock);
	int error = fence_write(fs, n, file->writepage ? NULL : h, h->uid);
	uint64_t end = append ? file_size(&n->file) : at;
	/* make(1) sets O_APPEND on its output. After `> f` that is part of one save, which can be
	 * held. */
	if (append && n->emptied_ns && !h->appends && !n->file.written.tail.size) {
		append = false;
		at = end;
	}
	if (!error)
		error = file->writepage && locks_lost(fs, h)
				? -EIO
				: file_admit(&n->file, fs->store, h->uid, end + size, size);
	if (!error && file->writepage) {
		error = mapping_write(fs, n, at, data, size);
	} else if (!error) {
		permission_before_write(fs, n, fuse_req_ctx(req));
		error = file_write_at(&n->file, data, size, &at, append, fuse_req_ctx(req)->uid);
	}
	error = written(fs, h, error);
	if (!error && !h->uncached)
		mapping_cached(n, (uint64_t)offset, data, size);
	/* The kernel's pages keep bytes that were refused, and lack bytes that bypassed them. If
	 * others have appended, the kernel has the bytes where it took the end to be. */
	if (error || h->uncached || at != (uint64_t)offset)
		page_inval(fs, n);
	pthread_mutex_unlock(&n->file.lock);
	if (error)
		request_refuse(req, error);
	else if (h->uncached)
		write_uncached(file_request(req, ino, file), size);
	else
		fuse_reply_write(req, size);
}

/* Zeros in [offset, offset + size), as far as the file goes. */
static int punch(struct fs *fs, struct handle *h, uint64_t offset, uint64_t size,
		 const struct fuse_ctx *caller)
{
	struct inode *n = h->inode;
	uint64_t end = file_size(&n->file);

	if (offset >= end)
		return 0;
	if (size > end - offset)
		size = end - offset;
	int error = file_admit(&n->file, fs->store, h->uid, end, size);
	if (error)
		return error;
	permission_before_write(fs, n, caller);
	void *zeros = calloc(1, (size_t)size);
	error = zeros ? file_write_at(&n->file, zeros, (size_t)size, &offset, false, caller->uid)
		      : -ENOMEM;
	free(zeros);
	return error;
}

/* No space is set aside for a file: what counts is its size. Mode 0 makes it as large as asked for,
 * and never smaller, so it waits like ftruncate(2) for a publication that is under way: others may
 * have appended before it. */
static void allocate(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	uint64_t offset = (uint64_t)rq->offset, end = offset + rq->size;
	bool waits = false;

	if (error) {
		request_error(rq, error);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	if (fence_write(fs, n, rq->handle, rq->handle->uid) != 0)
		error = -EIO;
	else if (rq->flags == (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE))
		error = written(fs, rq->handle,
				punch(fs, rq->handle, offset, rq->size, fuse_req_ctx(rq->req)));
	else if (rq->flags)
		error = -EOPNOTSUPP;
	else if (end > file_size(&n->file) && !(waits = n->publishing) &&
		 !(error = file_admit(&n->file, fs->store, rq->handle->uid, end, 0))) {
		permission_before_write(fs, n, fuse_req_ctx(rq->req));
		error = written(fs, rq->handle, file_truncate(&n->file, end, rq->uid));
	}
	pthread_mutex_unlock(&n->file.lock);
	if (waits)
		publish_await(rq, allocate);
	else
		request_error(rq, error);
}

void op_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset, off_t size,
		  struct fuse_file_info *file)
{
	struct request *rq = file_request(req, ino, file);

	rq->flags = (unsigned)mode;
	rq->offset = offset;
	rq->size = (size_t)size;
	allocate(rq, 0);
}

/* All files but @watch can be read and written at any time, as on every file system. */
void op_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file,
	     struct fuse_pollhandle *handle)
{
	if (handle_of(file)->stream) {
		watch_file_poll(file_request(req, ino, file), handle);
		return;
	}
	if (handle)
		fuse_pollhandle_destroy(handle);
	fuse_reply_poll(req, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}

/* Later writes are published all the same, as on a disk that has lost a page. */
static void tell_stored(struct request *rq, int error)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	if (!error)
		error = n->lost;
	pthread_mutex_unlock(&n->file.lock);
	request_error(rq, error);
}

void op_fsync(fuse_req_t req, fuse_ino_t ino, int data_only, struct fuse_file_info *file)
{
	struct handle *h = handle_of(file);
	struct inode *n = h->inode;

	(void)data_only;
	if (n->kind != INODE_FILE) {
		request_refuse(req, 0);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	int error = h->refused ? h->refused : locks_lost(fs_of(req), h) ? -EIO : 0;
	pthread_mutex_unlock(&n->file.lock);
	if (error)
		request_refuse(req, error);
	else
		publish_by_handle(file_request(req, ino, file), tell_stored);
}

/* close(2), dup2(2) and the end of a process each close one duplicate of a descriptor, and the
 * kernel does not tell which is the last. Whatever the process that opened the file has written, or
 * let others write, is published when it closes one. A child's close of what it inherited publishes
 * nothing: its parent goes on. A shell closes a duplicate before anything is written to `> f`, so
 * an empty file waits for the second close; RELEASE sees to what is left. */
static bool closes(const struct handle *h, pid_t thread)
{
	const struct inode *n = h->inode;
	bool data = file_has_data(&n->file), wrote = h->wrote > n->published;
	bool sent = wrote && n->publishing && h->wrote <= n->generation;
	/* Attributes alone come from those who have it open, by whatever descriptor. */
	bool own = sent || (data && (wrote || write_buffer_empty(&n->file.written)));

	return (own || (h->may_end_empty && !data)) && handle_closed_by_opener(h, thread);
}

void op_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct handle *h = handle_of(file);
	struct inode *n = h->inode;

	/* Kernels before 5.16 ask here for what is only read. */
	if (n->kind != INODE_FILE) {
		request_refuse(req, 0);
		return;
	}
	bool unlocks = locks_go_with_close(fs, h, file->lock_owner);

	fence_remove_lost(fs, h, file->lock_owner);
	pthread_mutex_lock(&n->file.lock);
	int error = h->refused ? h->refused : locks_lost(fs, h) ? -EIO : 0, lost = n->lost;
	bool pending = file_pending(&n->file) || n->publishing;
	/* Once a file is held, the close of any duplicate may be the last one. */
	bool publish = !error && pending && h->writes &&
		       (n->held.by == h || closes(h, fuse_req_ctx(req)->pid));
	bool holds = h->flushed;
	if (error) {
		/* What was refused in part is not to be seen elsewhere. */
		publish_give_up(fs, n, h);
	} else if (pending && h->writes && !publish && !unlocks) {
		n->put_off = true;
		n->failed = false;
	}
	h->may_end_empty = h->flushed = true;
	pthread_mutex_unlock(&n->file.lock);
	if (unlocks) {
		struct request *rq = file_request(req, ino, file);
		locks_ask_new(rq, LOCK_KIND_POSIX, file->lock_owner)->closes = true;
		rq->patient = true;
		locks_give_back(rq, error);
	} else if (publish) {
		struct request *rq = file_request(req, ino, file);
		rq->holds = holds;
		publish_start(rq, tell_stored);
	} else {
		request_refuse(req, error ? error : lost);
	}
}

/* The kernel has no duplicate left, and nobody waits for this. */
void op_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct handle *h = handle_of(file);
	struct inode *n = h->inode;
	bool publish = false, held = false;

	(void)ino;
	if (n->kind == INODE_FILE) {
		pthread_mutex_lock(&n->file.lock);
		bool wrote = h->wrote > n->generation;
		held = holder_release(n, h) && holder_is_current(n) && !n->publishing;
		wrote = wrote || held;
		/* What another was refused is given up, but not what was written by way of this
		 * one. */
		if (h->writes && (h->refused || (n->failed && !wrote) ||
				  (h->timed_out && !n->unreported && !held))) {
			publish_give_up(fs, n, h);
		} else if (h->writes) {
			publish = (wrote || n->writers <= 1) && file_pending(&n->file);
			/* What the cluster holds does not depend on this mount any more. */
			n->unreported |= !(held && n->held.parts) && h->wrote > n->published &&
					 (n->publishing || file_pending(&n->file));
		}
		/* What is changed from now on goes with another's close, or by itself. */
		n->writers -= h->writes;
		h->writes = false;
		pthread_mutex_unlock(&n->file.lock);
	}
	if (publish && held && holder_in_loop(fs, h))
		publish_deferred(fs, n);
	else if (publish)
		publish_behind(fs, n);
	locks_drop_handle(fs, h);
	handle_close(fs, h);
	fuse_reply_err(req, 0);
}
