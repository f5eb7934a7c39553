/* locks.c: takes over the file locks of the previous daemon after a restart. The cluster has the
 * locks themselves, so only their lease, their handles' numbers and unsent unlocks are recorded.
 *
 * The lease is adopted unconfirmed, so its locks count as held even without the cluster. A sweep
 * then removes the waiters, and the locks without a handle, that the earlier daemon has left. */
#include "ext/keep_mount/internal.h"

#include "fs/locks/delayed_unlock.h"
#include "fs/locks/fence.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/locks.h"
#include "fs/locks/mirror_locks.h"
#include "store/owners/id_map.h"
#include "store/tables/lock.h"

#include <errno.h>
#include <stdlib.h>

struct sweep {
	struct fs *fs;
	const struct writer *known; /* The sorted numbers of the handles that had locks. */
	struct writer commands;     /* An array of struct command. */
};

static int by_number(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(uint64_t));
}

/* Cancels a lock request that the previous daemon left queued. If still wanted, it runs again. */
static void cancel_waiter(void *ctx, const struct lock *lock, uint64_t request)
{
	struct sweep *s = ctx;
	const struct command c = {.type = COMMAND_LOCK_CANCEL,
				  .locking = {.lock = *lock, .request = request}};

	if (request && locks_id_is_inherited(s->fs, request))
		writer_raw(&s->commands, &c, sizeof(c));
}

/* Releases a lock without a restored handle: its file was closed, or its grant never reported. */
static void release_orphaned_lock(void *ctx, const struct lock *lock, uint64_t request)
{
	struct sweep *s = ctx;
	const struct command c = {.type = COMMAND_UNLOCK,
				  .locking = {.lock = *lock, .flags = LOCK_BY_HANDLE}};

	if (!request && locks_id_is_inherited(s->fs, lock->handle) &&
	    !bsearch(&lock->handle, s->known->data, s->known->size / sizeof(uint64_t),
		     sizeof(uint64_t), by_number))
		writer_raw(&s->commands, &c, sizeof(c));
}

/* Returns the commands that are due next, which the caller frees. The waiters go first, because a
 * release could grant them their locks. The result is empty once the sweep is done. */
static struct writer sweep_commands(struct fs *fs, uint64_t lease, const struct writer *known)
{
	struct sweep s = {.fs = fs, .known = known};

	locks_each(store_locks(fs->store), lease, cancel_waiter, &s);
	if (s.commands.size == 0)
		locks_each(store_locks(fs->store), lease, release_orphaned_lock, &s);
	return s.commands;
}

/* Sweeps before the mount serves requests. Returns false if the cluster has not answered. */
static bool sweep_now(struct fs *fs, uint64_t lease, const struct writer *known)
{
	for (size_t count = 1; count > 0;) {
		struct writer commands = sweep_commands(fs, lease, known);
		count = commands.size / sizeof(struct command);
		int error = kept_submit(fs, (void *)commands.data, count);
		writer_free(&commands);
		if (error)
			return false;
	}
	return true;
}

static void sweep_later(struct request *rq, int error);

/* Commits a command that changes nothing, and fails with -ENOENT. No command of the earlier daemon
 * can take effect after it. */
static void sweep_fence_old_daemon(struct request *rq, int error)
{
	if (error || !lock_lease_valid(lock_lease_of(rq->fs), rq->job.sweep.lease))
		request_end(rq);
	else
		request_submit(rq, &COMMAND_NOTHING, sweep_later);
}

/* Sweeps in the background, one command at a time. */
static void sweep_later(struct request *rq, int error)
{
	struct writer commands = {0};

	if (!error || error == -ENOENT)
		commands = sweep_commands(rq->fs, rq->job.sweep.lease, &rq->job.sweep.known);
	if (error == -ETIMEDOUT)
		lock_lease_await_cluster(rq, sweep_fence_old_daemon);
	else if (commands.size && !rq->fs->ending)
		request_submit(rq, (void *)commands.data, sweep_later);
	else
		request_end(rq);
	writer_free(&commands);
}

/* Returns whether a restored handle has locks that this node's store lacks, as it can after a crash
 * until it catches up. No unlock or close would release such a lock. */
static bool store_lacks_locks(struct fs *fs, uint64_t lease)
{
	for (const struct handle *h = handles_first(fs); h; h = LIST_NEXT(h, link)) {
		const struct lock lock = fence_lock(fs, h);
		if (lock.lease == lease && locks_of_handle(store_locks(fs->store), &lock) == 0)
			return true;
	}
	return false;
}

static void unlock_fields(struct fields *c, struct unlock *u)
{
	FIELD(c, u->lock.lease);
	FIELD(c, u->lock.ino);
	FIELD(c, u->lock.owner);
	FIELD(c, u->lock.handle);
	FIELD(c, u->lock.start);
	FIELD(c, u->lock.end);
	FIELD(c, u->lock.kind);
	FIELD(c, u->lock.uid);
	FIELD(c, u->dir);
	FIELD(c, u->by_handle);
	FIELD(c, u->for_all);
	fields_check(c,
		     u->lock.lease && u->lock.ino && u->lock.start <= u->lock.end &&
			     (u->lock.kind == LOCK_KIND_FLOCK || u->lock.kind == LOCK_KIND_POSIX));
}

void kept_unlock_changed(struct fs *fs, uint32_t slot, const struct unlock *u)
{
	struct unlock copy = u ? *u : (struct unlock){0};
	struct fields c;

	fields_encode(&c);
	if (u)
		unlock_fields(&c, &copy);
	kept_put(fs, KEPT_UNLOCK, slot, &c);
}

/* Restores the unsent unlocks. Closed handles get their fence back (fence.h), and are added to
 * `known`, so that the sweep does not release their locks ahead of their writes. */
static void unlocks_restore(struct fs *fs, struct writer *known)
{
	struct fields c;

	for (uint32_t slot = 0; slot < fs->keep->records.counts[KEPT_UNLOCK]; slot++) {
		struct unlock u = {0};
		if (!kept_get(fs, KEPT_UNLOCK, slot, &c))
			continue;
		unlock_fields(&c, &u);
		if (!reader_done(&c.in))
			continue;
		delayed_unlock_restore(fs, slot, &u);
		if (!u.by_handle || !u.dir)
			continue;
		fence_add_closed(fs, &u.lock, u.dir);
		writer_raw(known, &u.lock.handle, sizeof(uint64_t));
	}
}

void kept_unlock_finish(struct fs *fs, const struct request_slot *slot)
{
	const struct fuse_lk_in *in = (const void *)slot->body;
	const struct lock range = {.kind = in->lk_flags & FUSE_LK_FLOCK ? LOCK_KIND_FLOCK
									: LOCK_KIND_POSIX,
				   .owner = in->owner,
				   .uid = uid_to_cluster(slot->in.uid),
				   .pid = slot->in.pid,
				   .start = in->lk.start,
				   .end = in->lk.end == INT64_MAX ? UINT64_MAX : in->lk.end};
	struct handle *h = handle_id_search(fs, in->fh);

	if (h && h->mirror_flock && range.kind == LOCK_KIND_FLOCK) {
		mirror_locks_release(fs, h);
		pthread_mutex_lock(&h->inode->file.lock);
		kept_handle_changed(fs, h);
		pthread_mutex_unlock(&h->inode->file.lock);
	} else if (h && h->inode->kind == INODE_FILE) {
		locks_unlock_answered(fs, h, range);
	}
}

static void sweep_free_state(struct request *rq)
{
	writer_free(&rq->job.sweep.known);
}

void kept_locks_restore(struct fs *fs)
{
	uint64_t lease = fs->keep->state->lease;
	struct request *rq = request_new(fs, NULL); /* It carries a background sweep. */
	struct writer *known = &rq->job.sweep.known;

	request_at_end(rq, sweep_free_state);
	rq->job.sweep.lease = lease;
	writer_u64(known, 0); /* No handle has 0; it keeps the array from being NULL. */
	unlocks_restore(fs, known);
	fence_adopt(fs, lease);
	/* A lease that is not adopted counts as lost, and expires. */
	if (!lease || (!fs->keep->settled && store_lacks_locks(fs, lease)) ||
	    !lock_lease_adopt(lock_lease_of(fs), lease)) {
		request_end(rq);
		return;
	}
	for (const struct handle *h = handles_first(fs); h; h = LIST_NEXT(h, link))
		if (h->lock_lease == lease)
			writer_raw(known, &h->lock_number, sizeof(uint64_t));
	qsort(known->data, known->size / sizeof(uint64_t), sizeof(uint64_t), by_number);
	if (fs->keep->settled && sweep_now(fs, lease, known))
		request_end(rq);
	else
		lock_lease_await_cluster(rq, sweep_fence_old_daemon);
}

void kept_locks_resume(struct fs *fs)
{
	lock_lease_resume(lock_lease_of(fs));
	/* The earlier daemon's lease, or one before that, may have ended. */
	locks_lease_ended(fs);
	delayed_unlocks_start(fs);
}
