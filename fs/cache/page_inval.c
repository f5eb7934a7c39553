/* page_inval.c: drops the kernel's cached pages and attributes of changed files. Dropping pages can
 * block, so threads do it. Meanwhile, replies with the file's attributes wait in pages.answers,
 * because the kernel must not learn the new size while it has the old pages. KEEP records a change
 * for a restarted daemon. pages.dropping is set while an invalidation is queued or running. */
#include "fs/cache/page_inval.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "fs/cache/internal.h"
#include "fs/cache/jobs.h"
#include "fs/cache/mapping.h"
#include "fs/cache/permission.h"
#include "fs/fuse/connection.h"
#include "fs/fuse/handle.h"

#include "base/clock.h"
#include "base/thread.h"

#include <stdlib.h>

/* Users' mappings are spread by uid over this many queues. One more queue takes all other files. */
#define USER_QUEUES 7u

struct page_queue {
	struct page_inval *all;
	pthread_t thread;
	pthread_cond_t more;
	struct inode *first; /* The queue holds a reference to each inode in it. */
	struct inode **last;
};

struct page_inval {
	struct fs *fs;
	size_t threads;       /* The number of threads that were started. */
	pthread_mutex_t lock; /* This lock guards the fields below. */
	struct page_queue queues[1 + USER_QUEUES];
	size_t unfinished; /* The number of invalidations that are queued or running. */
	pthread_cond_t finished;
	bool ending;
};

void page_inval_new_permissions(struct inode *n)
{
	n->dir.invalidated = false;
	n->dir.uncached_until_ns = INT64_MAX;
}

bool page_inval_attr_is_paused(const struct inode *n)
{
	return n->kind == INODE_DIR && n->dir.uncached_until_ns &&
	       clock_mono_ns() < n->dir.uncached_until_ns;
}

/* Returns whether the kernel may cache this GETATTR of a directory. The root's first one is not
 * cached, because an invalidation could overtake it and leave the root with its initial mode 0. */
bool page_inval_attr_may_cache(struct fs *fs, struct inode *n)
{
	/* INT64_MAX is the open-ended pause of page_inval_new_permissions. Give it an end once the
	 * permissions are settled, because no GETATTR from before the change arrives then. */
	if (n->dir.uncached_until_ns == INT64_MAX && permission_cached(fs, n, clock_mono_ns()).ino)
		n->dir.uncached_until_ns = clock_mono_ns() + PERMISSION_SETTLE_NS;
	if (page_inval_attr_is_paused(n))
		return false;
	return n != &fs->inodes.root || fs->cache->root_getattrs >= 2 ||
	       ++fs->cache->root_getattrs >= 2;
}

/* An invalidation makes the kernel discard a GETATTR reply in flight. So none is sent before the
 * root's second GETATTR, and only one just after a directory's permissions have changed. */
void page_inval_attr(struct fs *fs, struct inode *n)
{
	if (n == &fs->inodes.root && fs->cache->root_getattrs < 2)
		return;
	if (page_inval_attr_is_paused(n) && atomic_exchange(&n->dir.invalidated, true))
		return;
	connection_invalidate(fs, inode_id(&fs->inodes, n), -1, 0); /* -1: keep the pages. */
}

/* Chooses a queue by the user who may have mapped the file, because dirty mapped pages can stall an
 * invalidation. The caller holds n->file.lock. */
static struct page_queue *page_queue_of(struct page_inval *p, const struct inode *n)
{
	for (const struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing))
		if (h->mappable && h->uid != 0)
			return &p->queues[1 + h->uid % USER_QUEUES];
	return &p->queues[0];
}

/* Queues `n` for an invalidation thread, with a reference. The caller holds n->file.lock. */
static void page_inval_enqueue(struct page_inval *p, struct inode *n)
{
	struct page_queue *q = page_queue_of(p, n);

	inode_hold(&p->fs->inodes, n);
	jobs_begin(p->fs);
	pthread_mutex_lock(&p->lock);
	n->pages.drop_next = NULL;
	*q->last = n;
	q->last = &n->pages.drop_next;
	p->unfinished++;
	pthread_cond_signal(&q->more);
	pthread_mutex_unlock(&p->lock);
}

/* A remote change rarely needs this, because a new version gets a new node id. The exceptions
 * include a locked file that switches versions, and a dropped save. Callers include workers and
 * store threads, which must not wait for the kernel, so it only queues the inode. From now on,
 * page_inval_await delays replies with the inode's attributes. A call during a running invalidation
 * causes one more, since the first may have missed the change. */
void page_inval(struct fs *fs, struct inode *n)
{
	/* The threads are gone when the daemon closes leftover handles after the unmount. */
	if (!fs->cache->page_inval)
		return;
	ASSERT(n->kind == INODE_FILE);
	ASSERT(n->pages.dropping || !n->pages.answers);
	if (!n->pages.dropping)
		page_inval_enqueue(fs->cache->page_inval, n);
	n->pages.dropping = n->pages.drop_due = true;
	KEEP(fs, file_changed, fs, n);
}

/* Calls `next` once the stale pages of `n` are dropped, with its attributes in rq->reply.attr. */
void page_inval_await(struct request *rq, struct inode *n, request_step *next)
{
	ASSERT(!rq->queue.next);
	pthread_mutex_lock(&n->file.lock);
	bool waits = n->pages.dropping;
	if (waits) {
		request_push(rq, next);
		rq->queue.next = n->pages.answers;
		n->pages.answers = rq;
	} else {
		/* It is safe to read the attributes for the reply now, although the file may change
		 * before the reply is sent. Such a change sends an invalidation, which makes the
		 * kernel discard the reply's attributes. */
		file_stat(&n->file, &rq->reply.attr);
	}
	pthread_mutex_unlock(&n->file.lock);
	if (!waits)
		next(rq, 0);
}

/* Waits for the next queued inode. Returns NULL when the thread must exit. */
static struct inode *page_inval_dequeue(struct page_queue *q)
{
	struct page_inval *p = q->all;

	pthread_mutex_lock(&p->lock);
	while (!q->first && !p->ending)
		pthread_cond_wait(&q->more, &p->lock);
	struct inode *n = q->first;
	if (n) {
		q->first = n->pages.drop_next;
		if (!q->first)
			q->last = &q->first;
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
	uint64_t id = inode_id(&p->fs->inodes, n);

	pthread_mutex_lock(&n->file.lock);
	/* The exception is a file that has grown and may be mapped: access to the bytes that
	 * another machine appended would raise SIGBUS. Those bytes are not dirty, so storing the
	 * last one overwrites no local change. */
	bool must_push = size > 0 && (!n->open.writers || (grown && mapping_possible(n))) &&
			 file_size(&n->file) >= size;
	pthread_mutex_unlock(&n->file.lock);
	if (!must_push)
		return;
	connection_store_byte(p->fs, id, (off_t)size - 1, last);
	connection_invalidate(p->fs, id, (off_t)size - 1, 1);
}

static void resume_requests(struct request *answers, const struct stat *st)
{
	while (answers) {
		struct request *rq = answers;
		answers = rq->queue.next;
		rq->queue.next = NULL;
		rq->reply.attr = *st;
		request_resume(rq, 0);
	}
}

/* Invalidates the file's pages, and resumes the requests that were waiting before it began. If the
 * file changes again meanwhile, it is queued again. Those requests still resume, because a user can
 * cause invalidations indefinitely. They get the earlier attributes, which match the pages. */
static void drop_pages(struct page_inval *p, struct inode *n)
{
	struct request *later = NULL;
	struct stat st;
	uint8_t last = 0;

	pthread_mutex_lock(&n->file.lock);
	ASSERT(n->pages.dropping);
	ASSERT(n->pages.drop_due);
	struct request *earlier = n->pages.answers;
	n->pages.answers = NULL;
	n->pages.drop_due = false;
	file_stat(&n->file, &st);
	uint64_t size = file_size(&n->file);
	bool grown = n->mapping.grown;
	n->mapping.grown = false;
	if (size > 0 && file_read_at(&n->file, p->fs->mvcc, size - 1, &last, 1) < 0)
		size = 0; /* This makes push_size do nothing. */
	pthread_mutex_unlock(&n->file.lock);
	connection_invalidate(p->fs, inode_id(&p->fs->inodes, n), 0, 0); /* All pages. */
	push_size(p, n, size, last, grown);
	pthread_mutex_lock(&n->file.lock);
	/* The content has changed while the file is being executed. execve(2) reads the content
	 * first and the set-ID bits later, and a user can stall it in between. So this inode stops
	 * showing set-ID bits, and later lookups get a new inode. */
	if (n->open.executors)
		n->version.unhashed = n->file.changed_while_run = true;
	if (n->file.changed_while_run)
		st.st_mode = mode_without_privileges(st.st_mode);
	if (n->pages.drop_due) {
		page_inval_enqueue(p, n);
	} else {
		n->pages.dropping = false;
		mapping_drop_bases(n);
		later = n->pages.answers;
		n->pages.answers = NULL;
		file_stat(&n->file, &st);
	}
	pthread_mutex_unlock(&n->file.lock);
	resume_requests(later, &st);
	resume_requests(earlier, &st);
	inode_put(&p->fs->inodes, n);
}

static void *page_inval_main(void *arg)
{
	struct page_queue *q = arg;
	struct page_inval *p = q->all;

	for (struct inode *n = page_inval_dequeue(q); n; n = page_inval_dequeue(q)) {
		drop_pages(p, n);
		jobs_end(p->fs);
		pthread_mutex_lock(&p->lock);
		ASSERT(p->unfinished > 0);
		if (--p->unfinished == 0)
			pthread_cond_signal(&p->finished);
		pthread_mutex_unlock(&p->lock);
	}
	return NULL;
}

int page_inval_start(struct fs *fs)
{
	struct page_inval *p = xcalloc(1, sizeof(*p));

	p->fs = fs;
	pthread_mutex_init(&p->lock, NULL);
	pthread_cond_init(&p->finished, NULL);
	fs->cache->page_inval = p;
	for (; p->threads <= USER_QUEUES; p->threads++) {
		struct page_queue *q = &p->queues[p->threads];
		*q = (struct page_queue){
			.all = p, .more = PTHREAD_COND_INITIALIZER, .last = &q->first};
		int error = thread_start(&q->thread, "page_inval", page_inval_main, q);
		if (error) {
			page_inval_end(fs);
			return error;
		}
	}
	return 0;
}

void page_inval_end(struct fs *fs)
{
	struct page_inval *p = fs->cache->page_inval;

	if (!p)
		return;
	pthread_mutex_lock(&p->lock);
	/* An invalidation thread can put an inode into another thread's queue. So no thread may
	 * exit before all queues are empty. */
	while (p->unfinished)
		pthread_cond_wait(&p->finished, &p->lock);
	p->ending = true;
	pthread_mutex_unlock(&p->lock);
	for (size_t i = 0; i < p->threads; i++) {
		pthread_cond_signal(&p->queues[i].more);
		pthread_join(p->queues[i].thread, NULL);
		pthread_cond_destroy(&p->queues[i].more);
	}
	pthread_cond_destroy(&p->finished);
	pthread_mutex_destroy(&p->lock);
	free(p);
	fs->cache->page_inval = NULL;
}

unsigned page_inval_root_getattrs(const struct fs *fs)
{
	return fs->cache->root_getattrs;
}

void page_inval_set_root_getattrs(struct fs *fs, unsigned count)
{
	fs->cache->root_getattrs = count;
}
