/* fence.c: the table of fences, which reject changes to a file after a lock on the file is lost. */
#include "fs/locks/fence.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/log.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/lock_request.h"
#include "fs/sync/writeback.h"
#include "fs/sync/writeback_drop.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define FENCE_BUCKETS 256u

struct fence {
	TAILQ_ENTRY(fence) by_age;
	LIST_ENTRY(fence) by_ino;
	struct handle *handle;
	/* The first file lock that the handle took. lock.owner is 0 if the handle has locks of
	 * several lock owners. */
	struct lock lock;
	/* True if a loss of the lock blocks the changes of all users, not only those of
	 * lock.uid. */
	bool for_all;
	bool logged; /* True once the daemon has logged that this fence rejected a change. */
	size_t key_size;
	char key[]; /* The file had this name when it was locked. */
};

struct fences {
	pthread_mutex_t lock; /* Guards this table, and the `fence` field of each handle. */
	/* The number of fences, one for each handle with file locks. Write paths read it without
	 * the mutex. */
	atomic_uint count;
	/* All fences, oldest first. Only one lock lease is valid at a time, so the fences of lost
	 * leases come first. */
	TAILQ_HEAD(, fence) all;
	LIST_HEAD(fence_bucket, fence) buckets[FENCE_BUCKETS];
};

struct fences *fences_new(void)
{
	struct fences *t = xcalloc(1, sizeof(*t));

	pthread_mutex_init(&t->lock, NULL);
	TAILQ_INIT(&t->all);
	return t;
}

void fences_free(struct fences *t)
{
	if (!t)
		return;
	for (struct fence *f = TAILQ_FIRST(&t->all), *next; f; f = next) {
		next = TAILQ_NEXT(f, by_age);
		free(f);
	}
	pthread_mutex_destroy(&t->lock);
	free(t);
}

static struct fence_bucket *fence_bucket(struct fences *t, uint64_t ino)
{
	return &t->buckets[ino % FENCE_BUCKETS];
}

static bool fence_is_lost(struct fs *fs, const struct fence *f)
{
	return !lock_lease_valid(fs->lock_lease, f->lock.lease);
}

/* --- adding and removing --- */

/* Creates the entry (a fence) that blocks changes to the file if the request's handle loses its
 * file lock. The caller holds the mutex of the table of fences. */
static struct fence *fence_insert(struct fences *t, const struct request *rq, struct span key)
{
	struct fence *f = xcalloc(1, sizeof(*f) + key.size);

	/* A fence without a lease would count as lost at once. */
	ASSERT(rq->ask->lock.lease != 0);
	f->handle = rq->handle;
	f->lock = rq->ask->lock;
	f->lock.uid = rq->uid;
	f->key_size = key.size;
	memcpy(f->key, key.data, key.size);
	TAILQ_INSERT_TAIL(&t->all, f, by_age);
	LIST_INSERT_HEAD(fence_bucket(t, f->lock.ino), f, by_ino);
	t->count++;
	return rq->handle->fence = f;
}

/* Unlinks and frees a fence. The caller holds t->lock. */
static void fence_delete(struct fences *t, struct fence *f)
{
	ASSERT(f->handle->fence == f);
	TAILQ_REMOVE(&t->all, f, by_age);
	LIST_REMOVE(f, by_ino);
	t->count--;
	ASSERT((t->count == 0) == TAILQ_EMPTY(&t->all));
	f->handle->fence = NULL;
	free(f);
}

void fence_add(struct request *rq)
{
	struct fences *t = rq->fs->fences;
	const struct lock *lock = &rq->ask->lock;
	struct handle *h = rq->handle;
	struct file *file = &h->inode->file;
	char key[MVCC_KEY_MAX];
	int size = mvcc_key_of(rq->fs->mvcc, lock->ino, key);

	pthread_mutex_lock(&file->lock);
	bool may_write = h->writable || rq->uid == 0 || rq->uid == file->st.st_uid;
	pthread_mutex_unlock(&file->lock);
	pthread_mutex_lock(&t->lock);
	struct fence *f = h->fence;
	if (!f)
		f = fence_insert(t, rq, (struct span){key, size > 0 ? (size_t)size : 0});
	if (f->lock.owner != lock->owner)
		f->lock.owner = 0;
	f->for_all = f->for_all || (lock->exclusive && may_write);
	pthread_mutex_unlock(&t->lock);
}

void fence_remove(struct fs *fs, struct handle *h)
{
	struct fences *t = fs->fences;

	if (!t->count)
		return;
	pthread_mutex_lock(&t->lock);
	if (h->fence)
		fence_delete(t, h->fence);
	pthread_mutex_unlock(&t->lock);
}

void fence_remove_lost(struct fs *fs, struct handle *h, uint64_t owner)
{
	struct fences *t = fs->fences;

	if (!t->count)
		return;
	pthread_mutex_lock(&t->lock);
	struct fence *f = h->fence;
	if (f && f->lock.owner == owner && fence_is_lost(fs, f))
		fence_delete(t, f);
	pthread_mutex_unlock(&t->lock);
}

bool fence_any(const struct fs *fs)
{
	return fs->fences->count > 0;
}

bool fence_exists(struct fs *fs, uint64_t ino)
{
	struct fences *t = fs->fences;

	pthread_mutex_lock(&t->lock);
	const struct fence *f = LIST_FIRST(fence_bucket(t, ino));
	while (f && f->lock.ino != ino)
		f = LIST_NEXT(f, by_ino);
	pthread_mutex_unlock(&t->lock);
	return f != NULL;
}

struct lock fence_lock(struct fs *fs, const struct handle *h)
{
	pthread_mutex_lock(&fs->fences->lock);
	struct lock lock = h->fence ? h->fence->lock : (struct lock){0};
	lock.exclusive = h->fence && h->fence->for_all;
	pthread_mutex_unlock(&fs->fences->lock);
	return lock;
}

bool fence_is_for_all(struct fs *fs, const struct handle *h)
{
	pthread_mutex_lock(&fs->fences->lock);
	bool for_all = h->fence && h->fence->for_all;
	pthread_mutex_unlock(&fs->fences->lock);
	return for_all;
}

/* After the file's last lock is released, lets its uncommitted writes commit even if the lease of
 * that lock ends. Returns whether a writeback in flight still depends on that lease. */
static bool fence_detach(struct fs *fs, struct inode *n, uint64_t lease)
{
	pthread_mutex_lock(&n->file.lock);
	if (writeback_lease(n) == lease && !fence_exists(fs, n->ino) &&
	    lock_lease_valid(fs->lock_lease, lease))
		writeback_set_lease(n, 0);
	bool in_flight = writeback_sent_lease(n) == lease;
	pthread_mutex_unlock(&n->file.lock);
	return in_flight;
}

static void fence_writeback_done(struct request *rq, int error)
{
	(void)error;
	fence_detach(rq->fs, rq->inode, rq->number);
	lock_lease_use(rq->fs->lock_lease, -1);
	request_end(rq);
}

/* Keeps the lock lease alive until the writeback in flight ends. Otherwise the mount could revoke
 * the unused lease first, and the writeback would fail. Takes over the reference to `n`. */
static void fence_retain_lease(struct fs *fs, struct inode *n, uint64_t lease)
{
	struct request *rq = request_new(fs, NULL);

	rq->inode = rq->held = n;
	rq->number = lease;
	lock_lease_use(fs->lock_lease, 1);
	writeback_await(rq, fence_writeback_done);
}

void fence_unlocked(struct fs *fs, uint64_t ino, uint64_t lease)
{
	struct fences *t = fs->fences;
	struct inode **inodes = NULL;

	ASSERT(lease != 0);
	pthread_mutex_lock(&t->lock);
	for (struct fence *f = LIST_FIRST(fence_bucket(t, ino)), *next; f; f = next) {
		next = LIST_NEXT(f, by_ino);
		/* A fence is removed if its locks were released, but must stay if they were lost.
		 * The state machine ends a lease before it removes the lease's locks, so the locks
		 * are checked first and the lease second. */
		if (f->lock.ino == ino && locks_of_handle(store_locks(fs->store), &f->lock) == 0 &&
		    !fence_is_lost(fs, f))
			fence_delete(t, f);
	}
	pthread_mutex_unlock(&t->lock);
	size_t count = inodes_of(&fs->inodes, ino, &inodes);
	for (size_t i = 0; i < count; i++) {
		if (fence_detach(fs, inodes[i], lease))
			fence_retain_lease(fs, inodes[i], lease);
		else
			inode_put(&fs->inodes, inodes[i]);
	}
	free(inodes);
}

/* --- checking --- */

/* Returns -EIO for a change that is refused because a lock on the file was lost. Only the first
 * refusal for each lock is logged. The caller holds the mutex of the table of fences. */
static int fence_refuse(struct fence *f)
{
	if (!f->logged)
		log_warn("changes of inode %llu fail with EIO: process %d of user %u has lost its "
			 "lock on the file; "
			 "end the programs that share its descriptor",
			 (unsigned long long)f->lock.ino, (int)f->handle->opener, f->lock.uid);
	f->logged = true;
	return -EIO;
}

static bool fence_applies(const struct fence *f, uint32_t uid)
{
	return f->for_all || f->lock.uid == uid;
}

/* Checks whether a lost lock on the file `ino` forbids this user to change the file. The caller
 * holds the table's mutex. */
static int fence_check_file(struct fs *fs, uint64_t ino, uint32_t uid, uint64_t *lease)
{
	for (struct fence *f = LIST_FIRST(fence_bucket(fs->fences, ino)); f;
	     f = LIST_NEXT(f, by_ino)) {
		if (f->lock.ino != ino || !fence_applies(f, uid))
			continue;
		if (fence_is_lost(fs, f))
			return fence_refuse(f);
		*lease = f->lock.lease;
	}
	return 0;
}

/* Checks whether this mount has lost a lock on a file that had this path when it was locked. The
 * caller holds the table's mutex. */
static int fence_check_key(struct fs *fs, struct span key, uint32_t uid)
{
	for (struct fence *f = TAILQ_FIRST(&fs->fences->all); f && fence_is_lost(fs, f);
	     f = TAILQ_NEXT(f, by_age))
		if (fence_applies(f, uid) && f->key_size == key.size &&
		    memcmp(f->key, key.data, key.size) == 0)
			return fence_refuse(f);
	return 0;
}

int fence_name(struct fs *fs, struct span key, uint64_t ino, uint32_t uid, uint64_t *lease)
{
	struct fences *t = fs->fences;

	if (!t->count)
		return 0;
	pthread_mutex_lock(&t->lock);
	int error = fence_check_file(fs, ino, uid, lease);
	if (!error)
		error = fence_check_key(fs, key, uid);
	pthread_mutex_unlock(&t->lock);
	return error;
}

static int fence_check_inode(struct fs *fs, const struct inode *n, const struct handle *h,
			     uint32_t uid, uint64_t *lease)
{
	struct fences *t = fs->fences;
	char key[MVCC_KEY_MAX];

	if (!t->count)
		return 0;
	pthread_mutex_lock(&t->lock);
	/* A handle that has its own lock may write even if other handles have lost theirs.
	 * fence_write has already checked that the lease of this handle's lock is valid. */
	bool holds = h && h->fence && h->lock_lease;
	bool any_lost = !TAILQ_EMPTY(&t->all) && fence_is_lost(fs, TAILQ_FIRST(&t->all));
	int error = holds ? 0 : fence_check_file(fs, n->ino, uid, lease);
	pthread_mutex_unlock(&t->lock);
	/* A lost lock also blocks changes to the path that its file had. Finding this file's path
	 * costs a read of the store, so it is done only if the mount has lost some lock. */
	int size = !error && !holds && any_lost ? mvcc_key_of(fs->mvcc, n->ino, key) : 0;
	return size > 0 ? fence_name(fs, (struct span){key, (size_t)size}, n->ino, uid, lease)
			: error;
}

int fence_write(struct fs *fs, struct inode *n, struct handle *h, uint32_t uid)
{
	uint64_t lease = h ? h->lock_lease : 0;

	if (lease && !lock_lease_is_current(fs->lock_lease, lease))
		return -EIO;
	int error = fence_check_inode(fs, n, h, uid, &lease);
	if (error)
		return error;
	/* If the file's pending writes were made under an earlier file lock that is lost, they are
	 * dropped before this write. Pending writes under the same lock lease stay: the cluster
	 * accepts or rejects them together with this write. */
	if (writeback_lease(n) != lease)
		writeback_drop_unlocked(fs, n);
	if (h && h->fenced)
		return -EIO;
	if (lease)
		writeback_set_lease(n, lease);
	return 0;
}
