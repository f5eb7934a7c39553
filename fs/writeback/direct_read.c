/* direct_read.c: serves O_DIRECT reads from the newest record in the store. */
#include "fs/writeback/direct_read.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "fs/cache/page_inval.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

/* The O_DIRECT flag alone does not identify a direct read. The READ for a page fault in a mapping
 * also carries the descriptor's flags, but it has no lock owner. */
bool is_direct_read(const struct fuse_file_info *file)
{
	return file->flags & O_DIRECT && file->lock_owner;
}

/* Reads from the file's latest committed version, with this mount's uncommitted writes laid over
 * it. If the file is not in the store, because it is new or deleted, the inode's own content is
 * read. The caller holds file.lock, and no writeback is in flight. */
static ssize_t direct_read_newest(struct request *rq, void *buffer)
{
	struct fs *fs = rq->fs;
	const struct file *f = &rq->inode->file;
	uint64_t offset = (uint64_t)rq->io.offset;
	struct record r = {0};
	int error = f->version && !f->lost_size ? file_newest_record(fs->mvcc, rq->inode->ino, &r)
						: -ENOENT;

	ASSERT(write_buffer_empty(&f->sent));
	if (error)
		return error == -ENOENT ? file_read_at(f, fs->mvcc, offset, buffer, rq->io.size)
					: error;
	uint64_t end = write_buffer_size(&f->written, r.size),
		 left = offset < end ? end - offset : 0;
	size_t size = rq->io.size < left ? rq->io.size : (size_t)left;
	ssize_t got = size && offset < r.size ? mvcc_read(fs->mvcc, &r, offset, buffer, size) : 0;
	if (size && got >= 0)
		write_buffer_overlay(&f->written, r.size, offset, buffer, size);
	record_done(&r);
	return got < 0 ? got : (ssize_t)size;
}

/* Reads and replies. A writeback in flight is awaited first, or its data might be applied twice. */
static void direct_read_now(struct request *rq, int error)
{
	struct inode *n = rq->inode;

	if (error) {
		request_reply(rq, error);
		return;
	}
	char *buffer = xmalloc(rq->io.size);
	pthread_mutex_lock(&n->file.lock);
	bool waits = writeback_in_flight(n);
	ssize_t got = waits ? 0 : direct_read_newest(rq, buffer);
	pthread_mutex_unlock(&n->file.lock);
	if (waits)
		writeback_await(rq, direct_read_now);
	else if (got < 0)
		request_reply(rq, (int)got);
	else
		request_data(rq, buffer, (size_t)got);
	free(buffer);
}

/* The file size is refreshed first. After a short reply, the kernel would read the rest from its
 * cached pages, up to the size that it knows. */
void direct_read(struct request *rq)
{
	direct_read_size(rq, direct_read_now);
}

/* Switches the inode to the newest version if its size differs, and waits for invalidation. */
static void refresh_size(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct record r = {0};

	if (error) {
		request_resume(rq, error);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	bool resized = n->file.version && file_newest_record(rq->fs->mvcc, n->ino, &r) == 0 &&
		       r.size != (uint64_t)n->file.st.st_size;
	pthread_mutex_unlock(&n->file.lock);
	record_done(&r);
	if (resized && !revalidate_refresh(rq->fs, n))
		writeback_await(rq, refresh_size);
	else
		page_inval_await(rq, n, request_resume);
}

void direct_read_size(struct request *rq, request_step *next)
{
	request_push(rq, next);
	request_barrier(rq, refresh_size);
}
