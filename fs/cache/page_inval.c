/* page_inval.c: the queue of inodes with stale pages, and the thread that invalidates them. */
#include "fs/cache/page_inval.h"

#include "fs/cache/mapping.h"

#include "base/thread.h"

#include <stdlib.h>

struct page_inval {
	struct fs *fs;
	pthread_t thread;
	pthread_mutex_t lock; /* This lock guards the fields below. */
	pthread_cond_t more;
	struct inode *first; /* The queue holds a reference to each inode in it. */
	struct inode **last;
	bool ending;
};

bool page_inval_attr_may_cache(struct fs *fs, const struct inode *n)
{
	return n != &fs->inodes.root || fs->root_getattrs >= 2 || ++fs->root_getattrs >= 2;
}

void page_inval_attr(struct fs *fs, struct inode *n)
{
	if (n == &fs->inodes.root && fs->root_getattrs < 2)
		return;
	fuse_lowlevel_notify_inval_inode(fs->session, inode_id(&fs->inodes, n), -1, 0);
}

void page_inval(struct fs *fs, struct inode *n)
{
	struct page_inval *p = fs->page_inval;

	/* The invalidation thread no longer exists when the daemon closes leftover handles after
	 * the unmount. */
	if (!p)
		return;
	n->dropping = true;
	pthread_mutex_lock(&p->lock);
	if (!n->drop_queued) {
		n->drop_queued = true;
		inode_hold(&fs->inodes, n);
		n->drop_next = NULL;
		*p->last = n;
		p->last = &n->drop_next;
		pthread_cond_signal(&p->more);
	}
	pthread_mutex_unlock(&p->lock);
}

void page_inval_await(struct request *rq, struct inode *n, request_step *next)
{
	pthread_mutex_lock(&n->file.lock);
	bool waits = n->dropping;
	if (waits) {
		rq->after = next;
		rq->queued = n->answers;
		n->answers = rq;
	} else {
		/* It is safe to read the attributes for the reply now, although the file may change
		 * before the reply is sent. Such a change sends an invalidation, which makes the
		 * kernel discard the reply's attributes. */
		file_stat(&n->file, &rq->attr);
	}
	pthread_mutex_unlock(&n->file.lock);
	if (!waits)
		next(rq, 0);
}

/* Waits for the next queued inode. Returns NULL when the thread must exit. */
static struct inode *page_inval_dequeue(struct page_inval *p)
{
	pthread_mutex_lock(&p->lock);
	while (!p->first && !p->ending)
		pthread_cond_wait(&p->more, &p->lock);
	struct inode *n = p->first;
	if (n) {
		p->first = n->drop_next;
		if (!p->first)
			p->last = &p->first;
		n->drop_queued = false;
	}
	pthread_mutex_unlock(&p->lock);
	return n;
}

/* Pushes the new file size to the kernel, by storing the last byte in the page cache. The kernel
 * discards attributes that it requested before the invalidation. Without the push, fstat(2) would
 * report more bytes than can be read or mapped. The push is skipped if the file is open for writing
 * on this mount, because those writes set the kernel's size. */
static void push_size(struct page_inval *p, struct inode *n, uint64_t size, uint8_t last,
		      bool grown)
{
	struct fuse_bufvec data = FUSE_BUFVEC_INIT(1);
	uint64_t id = inode_id(&p->fs->inodes, n);

	pthread_mutex_lock(&n->file.lock);
	/* The daemon normally does not tell the kernel the new size of a file that is open for
	 * writing here. It must if the file has grown and may be mapped: access to bytes that
	 * another machine appended would raise SIGBUS. Storing the last byte in the page cache
	 * overwrites no local change, because the appended bytes are not dirty. */
	bool holds = size > 0 && (!n->writers || (grown && mapping_possible(n))) &&
		     file_size(&n->file) >= size;
	pthread_mutex_unlock(&n->file.lock);
	if (!holds)
		return;
	data.buf[0].mem = &last;
	fuse_lowlevel_notify_store(p->fs->session, id, (off_t)size - 1, &data, 0);
	fuse_lowlevel_notify_inval_inode(p->fs->session, id, (off_t)size - 1, 1);
}

static void drop_pages(struct page_inval *p, struct inode *n)
{
	struct request *answers = NULL;
	uint8_t last = 0;

	pthread_mutex_lock(&n->file.lock);
	uint64_t size = file_size(&n->file);
	bool grown = n->mapping.grown;
	n->mapping.grown = false;
	if (size > 0)
		file_read_at(&n->file, p->fs->mvcc, size - 1, &last, 1);
	pthread_mutex_unlock(&n->file.lock);
	fuse_lowlevel_notify_inval_inode(p->fs->session, inode_id(&p->fs->inodes, n), 0, 0);
	push_size(p, n, size, last, grown);
	pthread_mutex_lock(&n->file.lock);
	/* The content has changed while the file is being executed. execve(2) reads the content
	 * first and the set-ID bits later, and a user can stall it in between. So this inode stops
	 * showing set-ID bits, and later lookups get a new inode. */
	if (n->executors)
		n->apart = n->file.changed_while_run = true;
	pthread_mutex_lock(&p->lock);
	if (!n->drop_queued) {
		n->dropping = false;
		mapping_drop_bases(n);
		answers = n->answers;
		n->answers = NULL;
		for (struct request *rq = answers; rq; rq = rq->queued)
			file_stat(&n->file, &rq->attr);
	}
	pthread_mutex_unlock(&p->lock);
	pthread_mutex_unlock(&n->file.lock);
	while (answers) {
		struct request *rq = answers;
		answers = rq->queued;
		rq->queued = NULL;
		rq->after(rq, 0);
	}
	inode_put(&p->fs->inodes, n);
}

static void *page_inval_main(void *arg)
{
	struct page_inval *p = arg;

	for (struct inode *n = page_inval_dequeue(p); n; n = page_inval_dequeue(p))
		drop_pages(p, n);
	return NULL;
}

int page_inval_start(struct fs *fs)
{
	struct page_inval *p = calloc(1, sizeof(*p));

	if (!p)
		abort();
	p->fs = fs;
	p->last = &p->first;
	pthread_mutex_init(&p->lock, NULL);
	pthread_cond_init(&p->more, NULL);
	int error = thread_start(&p->thread, "page_inval", page_inval_main, p);
	if (error) {
		free(p);
		return error;
	}
	fs->page_inval = p;
	return 0;
}

void page_inval_end(struct fs *fs)
{
	struct page_inval *p = fs->page_inval;

	if (!p)
		return;
	pthread_mutex_lock(&p->lock);
	p->ending = true;
	pthread_cond_signal(&p->more);
	pthread_mutex_unlock(&p->lock);
	pthread_join(p->thread, NULL);
	pthread_cond_destroy(&p->more);
	pthread_mutex_destroy(&p->lock);
	free(p);
	fs->page_inval = NULL;
}
