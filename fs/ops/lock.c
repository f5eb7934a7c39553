/* lock.c: flock(2), and fcntl(2) with F_SETLK, F_SETLKW and F_GETLK; fs/locks does the work. Locks
 * are cluster-wide and expire with their mount's lease, except on a read-only mirror. */
#include "fs/ops/ops.h"

#include "fs/locks/expired_lease.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/lock_owners.h"
#include "fs/locks/locks.h"
#include "fs/locks/mirror_locks.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

static struct request *lock_request(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file,
				    enum lock_kind kind)
{
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);

	rq->inode = inode_of(fs, ino);
	rq->handle = handle_of(fs, file);
	locks_request_new(rq, kind, file->lock_owner);
	return rq;
}

/* Only files of the current tree can be locked. For past revisions and control files, this replies
 * with ENOLCK and returns false. */
static bool can_lock(struct request *rq)
{
	if (rq->inode->kind == INODE_FILE)
		return true;
	request_reply(rq, -ENOLCK);
	return false;
}

static void note_locked(struct fs *fs, struct inode *n)
{
	pthread_mutex_lock(&n->file.lock);
	if (!n->open.was_locked) {
		n->open.was_locked = true;
		KEEP(fs, file_changed, fs, n);
	}
	pthread_mutex_unlock(&n->file.lock);
}

static void lock_or_unlock(struct request *rq, bool unlock)
{
	if (!unlock && rq->inode->kind == INODE_FILE)
		note_locked(rq->fs, rq->inode);
	if (store_mirror(rq->fs->store)) {
		mirror_locks_serve(rq, unlock);
		return;
	}
	if (!can_lock(rq))
		return;
	/* A daemon restart lost this handle's writes. A successful unlock would imply that they are
	 * committed, so it fails too; close(2) releases the lock. */
	if (rq->handle->kept.lost)
		request_reply(rq, -EIO);
	else if (unlock)
		locks_unlock(rq, 0);
	else
		locks_get(rq);
}

/* Converts libfuse's lock range, which counts from the start of the file. Length 0 is unlimited. */
static void set_range(struct lock *to, const struct flock *from)
{
	to->start = (uint64_t)from->l_start;
	to->end = from->l_len ? (uint64_t)from->l_start + (uint64_t)from->l_len - 1 : UINT64_MAX;
	to->exclusive = from->l_type == F_WRLCK;
	to->pid = (uint32_t)from->l_pid;
}

/* Notes that the handle locks parts of the file, as a database does. The file then keeps its inode
 * number between transactions too (fs/writeback/renumber.h). This is needed only while the store's
 * format is too old to mark databases. */
static void note_range_locker(struct handle *h)
{
	pthread_mutex_lock(&h->inode->file.lock);
	h->inode->open.range_lockers += !h->locks_ranges;
	h->locks_ranges = true;
	pthread_mutex_unlock(&h->inode->file.lock);
}

void op_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file, struct flock *lock,
	      int waits)
{
	struct request *rq = lock_request(req, ino, file, LOCK_KIND_POSIX);

	set_range(&rq->ask->lock, lock);
	rq->ask->waits = waits;
	if (lock->l_len && rq->inode->kind == INODE_FILE &&
	    mvcc_format(rq->fs->mvcc) < FORMAT_DATABASES)
		note_range_locker(rq->handle);
	lock_or_unlock(rq, lock->l_type == F_UNLCK);
}

void op_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file, int operation)
{
	struct request *rq = lock_request(req, ino, file, LOCK_KIND_FLOCK);

	rq->ask->lock.exclusive = operation & LOCK_EX;
	rq->ask->waits = !(operation & LOCK_NB);
	lock_or_unlock(rq, operation & LOCK_UN);
}

/* Replies to F_GETLK. If the conflicting lock's lease has expired, it revokes that and retries. */
static void getlk_now(struct request *rq, int error)
{
	struct lock *want = &rq->ask->lock, found;
	struct flock out = {.l_type = F_UNLCK, .l_whence = SEEK_SET};

	if (error) {
		request_reply(rq, error);
		return;
	}
	want->lease = lock_lease_current(lock_lease_of(rq->fs));
	want->ino = rq->inode->ino;
	if (want->ino && locks_conflict(store_locks(rq->fs->store), want, &found)) {
		if (expired_lease_revoke(rq, found.lease, getlk_now))
			return;
		out.l_type = found.exclusive ? F_WRLCK : F_RDLCK;
		out.l_start = (off_t)found.start;
		out.l_len = found.end == UINT64_MAX ? 0 : (off_t)(found.end - found.start + 1);
		out.l_pid = (pid_t)found.pid;
	}
	request_record_reply(rq, 0);
	fuse_reply_lock(rq->req, &out);
	request_end(rq);
}

static void getlk_pass_barrier(struct request *rq, int error)
{
	(void)error;
	request_barrier(rq, getlk_now);
}

/* Handles F_GETLK, which fails with EIO if the handle has lost a lock.
 *
 * 1. lock_owners_settle waits until exited processes' read locks are released.
 * 2. getlk_pass_barrier passes a read barrier, to see the cluster's current locks.
 * 3. getlk_now replies. */
void op_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file, struct flock *lock)
{
	struct request *rq = lock_request(req, ino, file, LOCK_KIND_POSIX);

	set_range(&rq->ask->lock, lock);
	if (!can_lock(rq))
		return;
	pthread_mutex_lock(&rq->inode->file.lock);
	bool lost = locks_lost(rq->fs, rq->handle);
	pthread_mutex_unlock(&rq->inode->file.lock);
	if (lost)
		request_reply(rq, -EIO);
	else
		lock_owners_settle(rq, getlk_pass_barrier);
}
