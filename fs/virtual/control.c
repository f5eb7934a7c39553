/* control.c: serves @status, @members and @metrics. Their text is generated at open and stored in
 * the handle, so that all reads of one descriptor see the same text. */
#include "fs/virtual/control.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/entry.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define CONTROL_MODE (S_IFREG | 0444)
/* Programs know from sysfs not to trust this size. */
#define UNKNOWN_SIZE 4096
/* @status stops waiting for a cluster that has been silent for this long, plus two heartbeats. */
#define SILENCE_NS (250 * NS_PER_MS)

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

static void open_answer(struct request *rq, int error)
{
	(void)error;
	rq->open.file.fh = rq->handle->id;
	rq->open.file.direct_io = 1; /* The page cache would mix the texts of different opens. */
	rq->open.file.noflush = 1;
	request_record_reply(rq, 0);
	/* If the open was interrupted, no RELEASE will follow. */
	if (fuse_reply_open(rq->req, &rq->open.file) == -ENOENT)
		handle_close(rq->fs, rq->handle);
	request_end(rq);
}

static void open_now(struct request *rq)
{
	struct handle *h = handle_new(rq->fs, rq->inode, rq->pid);
	write_text(rq->fs, rq->inode->virt.shape, &h->text);
	int error = handle_charge(rq->fs, h, rq->uid);
	if (error) {
		request_reply(rq, error);
		return;
	}
	handle_add_reader(rq->fs, h);
	rq->handle = h;
	/* A later open must not follow a cached name that is older than the text's revision. */
	if (rq->inode->virt.shape == PATH_STATUS && fs_caches_names(&rq->fs->config))
		dentry_inval_await(rq, open_answer);
	else
		open_answer(rq, 0);
}

/* Opens @status after a read barrier, so that its revision includes every completed save. People
 * read this file to learn about an outage, so it opens anyway if the cluster does not answer. The
 * barrier is interrupted after a while, and repeated (-EINTR) if the cluster is still heard. */
static void open_when_current(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	const int64_t silence_ns = SILENCE_NS + 2 * NS_PER_MS * fs->settings->heartbeat_ms;
	const int64_t end_ns = MIN(MAX(store_contact_ns(fs->store), rq->arrived_ns) + silence_ns,
				   rq->arrived_ns + fs->settings->timeout_ns);

	if (error != -EINTR || clock_mono_ns() >= end_ns || fuse_req_interrupted(rq->req)) {
		open_now(rq);
		return;
	}
	/* Each attempt gets longer, or none would outlast the round trip of a slow link. */
	rq->wait.interrupt_at_ns = MAX(end_ns, rq->arrived_ns + 3 * request_age_ns(rq));
	request_barrier(rq, open_when_current);
}

static bool can_confirm_reads(struct store *s)
{
	return store_complete(s) && !store_cut_off(s) && !store_cannot_follow(s) &&
	       !store_is_stalled(s);
}

void control_open(struct request *rq)
{
	if ((rq->open.file.flags & O_ACCMODE) != O_RDONLY || (rq->open.file.flags & O_TRUNC))
		request_reply(rq, -EROFS);
	else if (rq->inode->virt.shape == PATH_STATUS && rq->fs->config.linearizable &&
		 can_confirm_reads(rq->fs->store))
		open_when_current(rq, -EINTR);
	else
		open_now(rq);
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
