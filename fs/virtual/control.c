/* control.c: serves @status, @members and @metrics. Their text is generated at open and stored in
 * the handle, so that all reads of one descriptor see the same text. */
#include "fs/virtual/control.h"

#include "base/alloc.h"
#include "fs/cache/entry.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#define CONTROL_MODE (S_IFREG | 0444)
/* Programs know from sysfs not to trust this size. */
#define UNKNOWN_SIZE 4096

/* Sets st_size to the length of the text, or to a placeholder if `size` is 0 (not open yet). */
void control_show_size(size_t size, struct stat *st)
{
	st->st_size = size ? (off_t)size : UNKNOWN_SIZE;
	st->st_blocks = (st->st_size + 511) / 512;
}

void control_getattr(struct request *rq, const struct handle *h)
{
	struct stat st;

	attr_synthetic(rq->inode->number, CONTROL_MODE, &st);
	control_show_size(h ? h->text.size : handle_text_size(rq->fs, rq->inode, rq->pid, rq->uid),
			  &st);
	request_attr(rq, &st, 0); /* A timeout of 0: each open has its own size. */
}

void control_lookup(struct request *rq, enum path_shape shape)
{
	struct inode *n =
		inode_new(&rq->fs->inodes, INODE_CONTROL, CONTROL_MODE, (struct span){0}, 0);
	struct stat st;

	n->virt.shape = shape;
	attr_synthetic(n->number, CONTROL_MODE, &st);
	control_show_size(0, &st);
	entry_reply(rq, n, &st, ATTR_FOREVER_SECONDS, 0);
}

static void write_text(struct fs *fs, enum path_shape shape, struct writer *out)
{
	switch (shape) {
	case PATH_MEMBERS:
		store_members_text(fs->store, out);
		break;
	case PATH_METRICS:
		metrics_text(fs, out);
		break;
	default:
		store_status_text(fs->store, out);
	}
}

void control_open(struct request *rq)
{
	if ((rq->open.file.flags & O_ACCMODE) != O_RDONLY || (rq->open.file.flags & O_TRUNC)) {
		request_reply(rq, -EROFS);
		return;
	}
	struct handle *h = handle_new(rq->fs, rq->inode, rq->pid);
	write_text(rq->fs, rq->inode->virt.shape, &h->text);
	int error = handle_charge(rq->fs, h, rq->uid);
	if (error) {
		request_reply(rq, error);
		return;
	}
	handle_add_reader(rq->fs, h);
	rq->open.file.fh = h->id;
	rq->handle = h;
	rq->open.file.direct_io = 1; /* The page cache would mix the texts of different opens. */
	rq->open.file.noflush = 1;
	request_record_reply(rq, 0);
	if (fuse_reply_open(rq->req, &rq->open.file) == -ENOENT)
		handle_close(rq->fs, h); /* The open was interrupted, so no RELEASE will follow. */
	request_end(rq);
}

void control_read(struct request *rq, const struct handle *h, size_t size, off_t offset)
{
	uint64_t at = (uint64_t)offset;

	if (at >= h->text.size)
		size = 0;
	else if (size > h->text.size - at)
		size = (size_t)(h->text.size - at);
	/* Once the kernel has the reply, a RELEASE can free the handle. So the reply is a copy. */
	char *copy = size ? memcpy(xmalloc(size), (const char *)h->text.data + at, size) : NULL;
	request_data(rq, copy, size);
	free(copy);
}
