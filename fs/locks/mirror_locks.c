/* mirror_locks.c: file locks on a mirror, a read-only replica. flock(2) excludes only programs on
 * this mount, and fcntl(2) locks never conflict, since all are read locks. The daemon handles them
 * so that the holder gets the file's newest version. */
#include "fs/locks/mirror_locks.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "fs/cache/page_inval.h"
#include "fs/fuse/offload.h"
#include "fs/locks/locks.h"
#include "fs/writeback/revalidate.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/file.h>

LIST_HEAD(ask_list, lock_ask);

struct mirror_locks {
	pthread_mutex_t lock; /* Guards this struct. No other lock is taken under it. */
	LIST_HEAD(, handle) holders;
	atomic_uint held;        /* The length of `holders`. */
	struct ask_list waiters; /* The oldest comes first. */
	bool ended;
};

struct mirror_locks *mirror_locks_new(void)
{
	struct mirror_locks *t = xcalloc(1, sizeof(*t));

	pthread_mutex_init(&t->lock, NULL);
	return t;
}

void mirror_locks_free(struct mirror_locks *t)
{
	ASSERT(LIST_EMPTY(&t->waiters));
	pthread_mutex_destroy(&t->lock);
	free(t);
}

const atomic_uint *mirror_locks_held(const struct fs *fs)
{
	return &locks_of_mirror(fs)->held;
}

bool mirror_locks_exist(struct fs *fs, uint64_t ino)
{
	struct mirror_locks *t = locks_of_mirror(fs);

	pthread_mutex_lock(&t->lock);
	const struct handle *h = LIST_FIRST(&t->holders);
	while (h && (h->inode->kind != INODE_FILE || h->inode->ino != ino))
		h = LIST_NEXT(h, mirror_holders);
	pthread_mutex_unlock(&t->lock);
	return h != NULL;
}

/* --- the table; the caller holds t->lock --- */

static bool is_same_file(const struct inode *a, const struct inode *b)
{
	return a == b || (a->kind == INODE_FILE && b->kind == INODE_FILE && a->ino == b->ino);
}

static void set_flock(struct mirror_locks *t, struct handle *h, int mode)
{
	if (mode && !h->mirror_flock) {
		LIST_INSERT_HEAD(&t->holders, h, mirror_holders);
		t->held++;
	} else if (!mode && h->mirror_flock) {
		LIST_REMOVE(h, mirror_holders);
		t->held--;
	}
	h->mirror_flock = mode;
}

/* Tries to grant the flock(2) request, and returns whether it did. As in Linux, a failed conversion
 * between shared and exclusive releases the earlier lock. */
static bool try_flock(struct mirror_locks *t, const struct request *rq)
{
	const bool exclusive = rq->ask->lock.exclusive;
	struct handle *h = LIST_FIRST(&t->holders);

	/* All holders of a file have the same mode, so any of them decides. */
	while (h && (h == rq->handle || !is_same_file(h->inode, rq->inode)))
		h = LIST_NEXT(h, mirror_holders);
	/* The holder moves to the front, so that the file's other waiters find it quickly. */
	if (h) {
		LIST_REMOVE(h, mirror_holders);
		LIST_INSERT_HEAD(&t->holders, h, mirror_holders);
	}
	const bool granted = !h || (!exclusive && h->mirror_flock == LOCK_SH);
	set_flock(t, rq->handle, !granted ? 0 : exclusive ? LOCK_EX : LOCK_SH);
	return granted;
}

/* Appends a blocked flock(2) request to the wait queue. The caller holds t->lock. */
static void park_flock(struct mirror_locks *t, struct request *rq)
{
	struct lock_ask *last = LIST_FIRST(&t->waiters);

	while (last && LIST_NEXT(last, link))
		last = LIST_NEXT(last, link);
	if (last)
		LIST_INSERT_AFTER(last, rq->ask, link);
	else
		LIST_INSERT_HEAD(&t->waiters, rq->ask, link);
	rq->ask->parked = true;
	rq->ask->waiter = rq;
	requests_park(rq->fs);
}

static void unpark_flock(struct lock_ask *ask)
{
	LIST_REMOVE(ask, link);
	ask->parked = false;
	requests_unpark(ask->waiter->fs);
}

/* --- requests --- */

/* Replies to a granted lock once the kernel sees the newest version, or undoes it on error. */
static void reply_with_newest(struct request *rq, int error)
{
	if (error && rq->ask->lock.kind == LOCK_KIND_FLOCK)
		mirror_locks_release(rq->fs, rq->handle);
	if (!error && revalidate_refresh(rq->fs, rq->inode))
		page_inval_await(rq, rq->inode, request_reply);
	else
		request_reply(rq, error);
}

static void mirror_lock_decided(struct request *rq, int error)
{
	fuse_req_interrupt_func(rq->req, NULL, NULL); /* The wait is over. */
	if (error || rq->inode->kind != INODE_FILE)
		request_reply(rq, error);
	else
		request_read(rq, reply_with_newest);
}

/* Grants the waiting locks on `n` that are free now, or fails all waiters at shutdown. The caller
 * holds t->lock, which this function releases. */
static void wake_waiters_and_unlock(struct mirror_locks *t, const struct inode *n)
{
	const int error = t->ended ? -EIO : 0;
	struct ask_list woken = {0};

	for (struct lock_ask *ask = LIST_FIRST(&t->waiters), *next; ask; ask = next) {
		next = LIST_NEXT(ask, link);
		if (error || (is_same_file(ask->waiter->inode, n) && try_flock(t, ask->waiter))) {
			unpark_flock(ask);
			LIST_INSERT_HEAD(&woken, ask, link);
		}
	}
	pthread_mutex_unlock(&t->lock);
	for (struct lock_ask *ask; (ask = LIST_FIRST(&woken));) {
		LIST_REMOVE(ask, link);
		mirror_lock_decided(ask->waiter, error);
	}
}

static void reply_interrupted(struct request *rq, int error)
{
	(void)error;
	mirror_lock_decided(rq, -EINTR);
}

/* Cancels a waiting flock(2) on a signal. libfuse holds req's mutex, so another thread replies. */
static void flock_interrupted(fuse_req_t req, void *data)
{
	struct request *rq = data;
	struct mirror_locks *t = locks_of_mirror(rq->fs);

	(void)req;
	pthread_mutex_lock(&t->lock);
	const bool parked = rq->ask->parked;
	rq->ask->interrupted = true;
	if (parked)
		unpark_flock(rq->ask);
	pthread_mutex_unlock(&t->lock);
	if (parked)
		offload_always(rq, reply_interrupted);
}

/* Takes the lock or waits. A failed conversion releases the old lock, so others may get theirs. */
static void take_flock(struct request *rq)
{
	struct mirror_locks *t = locks_of_mirror(rq->fs);

	fuse_req_interrupt_func(rq->req, flock_interrupted, rq);
	pthread_mutex_lock(&t->lock);
	int error = try_flock(t, rq) ? 0 : rq->ask->waits ? -EINTR : -EAGAIN;
	const bool parks = error == -EINTR && !rq->ask->interrupted;
	if (parks)
		park_flock(t, rq);
	wake_waiters_and_unlock(t, rq->inode);
	if (!parks)
		mirror_lock_decided(rq, error);
}

void mirror_locks_serve(struct request *rq, bool unlock)
{
	const bool is_flock = rq->ask->lock.kind == LOCK_KIND_FLOCK;

	if (unlock && is_flock)
		mirror_locks_release(rq->fs, rq->handle);
	if (unlock)
		request_reply(rq, 0);
	else if (is_flock)
		take_flock(rq);
	else
		mirror_lock_decided(rq, 0);
}

void mirror_locks_release(struct fs *fs, struct handle *h)
{
	if (!h->mirror_flock)
		return;
	struct mirror_locks *t = locks_of_mirror(fs);
	pthread_mutex_lock(&t->lock);
	set_flock(t, h, 0);
	wake_waiters_and_unlock(t, h->inode);
}

void mirror_locks_restore(struct fs *fs, struct handle *h, bool exclusive)
{
	struct mirror_locks *t = locks_of_mirror(fs);

	pthread_mutex_lock(&t->lock);
	set_flock(t, h, exclusive ? LOCK_EX : LOCK_SH);
	pthread_mutex_unlock(&t->lock);
}

void mirror_locks_end(struct mirror_locks *t)
{
	pthread_mutex_lock(&t->lock);
	t->ended = true;
	wake_waiters_and_unlock(t, NULL);
}
