/* locks.c: takes, waits for, cancels and releases file locks, each by a command in the Raft log.
 * All locks of a mount belong to one lease, and are lost if it ends. A lock's fence (fence.h) makes
 * the writes under it depend on that lease. A waiting request is parked, without a thread. rq->ask
 * has the lock's parameters: `commits` means that all users' changes of the file are written back,
 * and `retakes` that the owner has an unlock of the range pending in the background. */
#include "fs/locks/locks.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "fs/cache/page_inval.h"
#include "fs/fuse/caller.h"
#include "fs/locks/delayed_unlock.h"
#include "fs/locks/fence.h"
#include "fs/locks/internal.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/lock_owners.h"
#include "fs/locks/lock_sync.h"
#include "fs/locks/lost_locks.h"
#include "fs/locks/mapping_claim.h"
#include "fs/locks/mirror_locks.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"
#include "fs/writeback/writeback_drop.h"
#include "store/tables/lock.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

LIST_HEAD(waiter_list, lock_ask);

struct lock_waits {
	/* Guards this struct. Take it before the mutex of the store's lock table. */
	pthread_mutex_t lock;
	struct waiter_list parked;
	/* The cancellations that are running in the background. */
	struct waiter_list background;
	bool ended;
	/* The last id that was given to a lock request, for the cluster's queue of lock waiters. */
	_Atomic uint64_t requests;
	/* The last id that was given to a handle, to identify it in lock commands. */
	uint64_t handles;
	uint64_t ids_begin; /* Both kinds of id have begun after this value. It is constant. */
	/* This pointer never changes. On a member, its table stays empty. */
	struct mirror_locks *of_mirror;
};

static void wake_lock_waiters(void *ctx);

void lock_waits_begin(struct fs *fs)
{
	struct lock_waits *w = xcalloc(1, sizeof(*w));

	pthread_mutex_init(&w->lock, NULL);
	w->of_mirror = mirror_locks_new();
	/* The ids must differ from those of an earlier daemon, whose lease this one may adopt. */
	w->requests = w->handles = w->ids_begin = (uint64_t)clock_mono_ns();
	fs->locks->waits = w;
	locks_listen(store_locks(fs->store), wake_lock_waiters, fs);
}

void lock_waits_free(struct fs *fs)
{
	if (!fs->locks->waits)
		return;
	locks_listen(store_locks(fs->store), NULL, NULL);
	mirror_locks_free(locks_of_mirror(fs));
	ASSERT(LIST_EMPTY(&fs->locks->waits->parked));
	ASSERT(LIST_EMPTY(&fs->locks->waits->background));
	pthread_mutex_destroy(&fs->locks->waits->lock);
	free(fs->locks->waits);
}

struct mirror_locks *locks_of_mirror(const struct fs *fs)
{
	return fs->locks->waits->of_mirror;
}

bool locks_id_is_inherited(const struct fs *fs, uint64_t id)
{
	return id <= fs->locks->waits->ids_begin;
}

static struct locks *lock_table_of(const struct fs *fs)
{
	return store_locks(fs->store);
}

/* Attaches to `rq` the parameters of a lock on the whole file, which the caller may adjust. */
struct lock_ask *locks_request_new(struct request *rq, enum lock_kind kind, uint64_t owner)
{
	struct lock_waits *w = rq->fs->locks->waits;
	struct lock_ask *ask = xcalloc(1, sizeof(*ask));
	struct handle *h = rq->handle;

	ask->request = ++w->requests;
	pthread_mutex_lock(&h->inode->file.lock);
	if (!h->lock_number) {
		pthread_mutex_lock(&w->lock);
		h->lock_number = ++w->handles;
		pthread_mutex_unlock(&w->lock);
	}
	ask->lock.handle = h->lock_number;
	pthread_mutex_unlock(&h->inode->file.lock);
	ask->lock.kind = (uint8_t)kind;
	ask->lock.owner = kind == LOCK_KIND_FLOCK ? ask->lock.handle : owner;
	ask->lock.end = UINT64_MAX;
	ASSERT(!rq->ask);
	rq->ask = ask;
	return ask;
}

bool locks_lost(const struct fs *fs, const struct handle *h)
{
	return h->locked && !lock_lease_valid(lock_lease_of(fs), h->lock_lease);
}

/* --- a handle's use of the lock lease --- */

/* Ties the handle to the request's lease. Returns -EIO if it has locks of an earlier, lost one. */
static int begin_lock_request(struct request *rq)
{
	struct handle *h = rq->handle;
	uint64_t lease = rq->ask->lock.lease;

	ASSERT(lease != 0);
	pthread_mutex_lock(&h->inode->file.lock);
	bool has_reference = h->lock_lease, had_locks = h->locked || h->lock_asks;
	bool lost = had_locks && h->lock_lease != lease;
	if (!lost) {
		h->lock_lease = lease;
		h->lock_asks++;
	}
	pthread_mutex_unlock(&h->inode->file.lock);
	/* A handle needs only one reference to the lease, so the request's own is dropped. */
	if (has_reference)
		lock_lease_use(lock_lease_of(rq->fs), -1);
	return lost ? -EIO : 0;
}

/* Drops the handle's reference to the lock lease if the handle has no locks, and has lost none. The
 * caller holds file.lock. */
static void release_unused_lease(struct fs *fs, struct handle *h, const struct lock *lock)
{
	if (!h->lock_lease || h->lock_asks || h->locked ||
	    locks_of_handle(lock_table_of(fs), lock) > 0)
		return;
	h->lock_lease = 0;
	lock_lease_use(lock_lease_of(fs), -1);
}

/* Undoes begin_lock_request, and ends the fence if the handle is left without locks. */
static void end_lock_request(struct request *rq)
{
	struct handle *h = rq->handle;

	delayed_unlock_resume(rq->fs, rq->ask->request);
	/* A failed flock(2) conversion gives up the handle's earlier lock. So even a lock request
	 * can leave the handle without locks, and its fence must then end. */
	if (locks_of_handle(lock_table_of(rq->fs), &rq->ask->lock) == 0)
		fence_unlocked(rq->fs, rq->ask->lock.ino);
	pthread_mutex_lock(&h->inode->file.lock);
	ASSERT(h->lock_asks > 0);
	/* Writes through the handle name h->lock_lease, so they end with the lock. */
	ASSERT(h->lock_lease == rq->ask->lock.lease);
	h->lock_asks--;
	release_unused_lease(rq->fs, h, &rq->ask->lock);
	pthread_mutex_unlock(&h->inode->file.lock);
}

static void reply_to_lock(struct request *rq, int error)
{
	end_lock_request(rq);
	request_reply(rq, error);
}

static void watch_owner_and_reply(struct request *rq, int error)
{
	(void)error;
	lock_owners_watch(rq, reply_to_lock);
}

static void claim_mapping_and_reply(struct request *rq, int error)
{
	(void)error;
	mapping_claim(rq, watch_owner_and_reply);
}

static void cancel_lock_request(struct fs *fs, const struct lock_ask *ask, struct request *caller);

/* Returns the process that holds the request's lock. For flock(2), that is the one that opened the
 * file, if it still exists: in `exec 9>f; flock 9`, the caller exits immediately. But a caller in
 * another session is a daemon that has left the opener, which may exit at any time. */
static pid_t holder_of(const struct request *rq)
{
	const pid_t named = (pid_t)rq->ask->lock.pid;
	const pid_t opener = rq->handle->opener;

	if (named)
		return named;
	const bool has_left = opener > 0 && rq->pid > 0 && getsid(opener) != getsid(rq->pid);
	const pid_t holder = has_left ? 0 : caller_process(opener);

	return holder ? holder : caller_process(rq->pid);
}

/* Switches the inode to the file's newest version, so that the new lock holder reads what the
 * previous holder wrote. A writeback in flight must end first. */
static void refresh_locked_inode(struct request *rq, int error)
{
	if (error) {
		cancel_lock_request(rq->fs, rq->ask, NULL);
		reply_to_lock(rq, error);
	} else if (revalidate_refresh(rq->fs, rq->inode)) {
		delayed_unlock_cancel(rq->fs, rq->ask->request);
		fence_add(rq->fs, rq->handle, &rq->ask->lock, rq->uid);
		if (rq->ask->lock.exclusive)
			fence_set_job(rq->fs, rq->handle, job_of(holder_of(rq)));
		page_inval_await(rq, rq->inode, claim_mapping_and_reply);
	} else {
		writeback_await(rq, refresh_locked_inode);
	}
}

static void submit_lock_command(struct request *rq, int error);

/* Returns whether a request whose lease has ended asks again under a new one. It does if its handle
 * had no lock to lose. So a standby that waits for a lock outlasts any outage of its machine. */
static bool retries_with_new_lease(const struct request *rq)
{
	return !rq->handle->locked &&
	       (rq->ask->waits || request_age_ns(rq) < rq->fs->settings->timeout_ns);
}

/* Continues after the cluster's decision. A grant whose lease has ended since does not count. */
static void lock_decided(struct request *rq, int error)
{
	bool lost = (!error || error == -EIO) &&
		    !lock_lease_valid(lock_lease_of(rq->fs), rq->ask->lock.lease);

	if (lost && retries_with_new_lease(rq)) {
		end_lock_request(rq);
		lock_lease_join(rq, submit_lock_command);
	} else if (lost || error) {
		reply_to_lock(rq, lost ? -EIO : error);
	} else {
		lock_sync_refresh(rq, refresh_locked_inode);
	}
}

static void grant_confirmed(struct request *rq, int error)
{
	if (error)
		cancel_lock_request(rq->fs, rq->ask, NULL);
	lock_decided(rq, error);
}

/* Ends the wait for a lock. A node that is catching up can see a grant whose lease has since ended,
 * so the lease is confirmed before a grant counts. */
static void finish_lock_request(struct request *rq, int error)
{
	if (rq->req)
		fuse_req_interrupt_func(rq->req, NULL, NULL);
	if (error)
		lock_decided(rq, error);
	else
		lock_lease_confirm(rq, grant_confirmed);
}

/* --- cancellations, which are retried even if no caller waits --- */

static struct command lock_command_of(const struct request *rq, enum command_type type)
{
	struct command c = request_command(rq, type);

	ASSERT(rq->ask->lock.lease != 0);
	ASSERT(rq->ask->lock.kind == LOCK_KIND_FLOCK || rq->ask->lock.kind == LOCK_KIND_POSIX);
	ASSERT(type == COMMAND_UNLOCK || rq->ask->request != 0);
	c.locking.lock = rq->ask->lock;
	c.locking.request = rq->ask->request;
	return c;
}

/* Creates a request without a caller, with a copy of `ask`, for a cancellation. */
static struct request *background_lock_request(struct fs *fs, const struct lock_ask *ask)
{
	struct request *rq = request_new(fs, NULL);

	rq->ask = xmalloc(sizeof(*rq->ask));
	*rq->ask = *ask;
	rq->ask->rq = NULL;
	pthread_mutex_lock(&fs->locks->waits->lock);
	LIST_INSERT_HEAD(&fs->locks->waits->background, rq->ask, link);
	pthread_mutex_unlock(&fs->locks->waits->lock);
	return rq;
}

static void end_background_lock_request(struct request *rq)
{
	ASSERT(!rq->req);
	/* An interrupted caller must have got the outcome of the cancellation. */
	ASSERT(!rq->ask->rq);
	pthread_mutex_lock(&rq->fs->locks->waits->lock);
	LIST_REMOVE(rq->ask, link);
	pthread_mutex_unlock(&rq->fs->locks->waits->lock);
	request_end(rq);
}

/* Counts the background requests that may still release this owner's locks on this file. */
static uint32_t releases_outstanding(struct lock_waits *w, const struct lock *of)
{
	uint32_t count = 0;

	pthread_mutex_lock(&w->lock);
	for (struct lock_ask *ask = LIST_FIRST(&w->background); ask; ask = LIST_NEXT(ask, link))
		count += ask->lock.ino == of->ino && ask->lock.kind == of->kind &&
			 ask->lock.owner == of->owner && ask->lock.lease == of->lease;
	pthread_mutex_unlock(&w->lock);
	return count;
}

static bool lock_is_unanswered(int error)
{
	return error == -ETIMEDOUT || error == -EINTR;
}

/* Returns whether to retry a cancellation that the cluster has not answered. A lock that is never
 * released would block other programs for as long as the lease lasts. A mount that is ending
 * revokes that lease instead. */
static bool should_retry_cancel(const struct request *rq, int error)
{
	return lock_is_unanswered(error) && !rq->fs->ending &&
	       lock_lease_valid(lock_lease_of(rq->fs), rq->ask->lock.lease);
}

/* Releases in the background a lock under which nothing was written. */
static void release_unwritten_lock(struct fs *fs, const struct unlock *u)
{
	uint64_t request = ++fs->locks->waits->requests;

	delayed_unlock_add(fs, u, request);
	delayed_unlock_resume(fs, request);
}

static void cancel_submit(struct request *rq);

static void cancel_again(struct request *rq, int error)
{
	if (error)
		end_background_lock_request(rq);
	else
		cancel_submit(rq);
}

/* Handles the result of a cancellation. A nonzero count means that the lock was granted first. A
 * caller that still waits then keeps it. Otherwise it is released, unless the owner already had a
 * lock in the range, which the new one may have upgraded. */
static void cancel_done(struct request *rq, int error)
{
	struct request *caller = rq->ask->rq;
	bool held = !error && rq->op.result.count;

	int failure = error && !lock_is_unanswered(error) ? -EIO : -EINTR;
	rq->ask->rq = NULL;
	if (caller)
		finish_lock_request(caller, held ? 0 : failure);
	if (held && !caller && !rq->ask->had)
		release_unwritten_lock(rq->fs, &(struct unlock){.lock = rq->ask->lock});
	if (should_retry_cancel(rq, error))
		lock_lease_await_cluster(rq, cancel_again);
	else
		end_background_lock_request(rq);
}

static void cancel_submit(struct request *rq)
{
	struct command c = lock_command_of(rq, COMMAND_LOCK_CANCEL);

	request_submit(rq, &c, cancel_done);
}

/* Cancels a lock request in the cluster. `caller` gets the outcome, unless it is NULL. */
static void cancel_lock_request(struct fs *fs, const struct lock_ask *ask, struct request *caller)
{
	struct request *rq = background_lock_request(fs, ask);

	rq->ask->rq = caller;
	cancel_submit(rq);
}

/* --- requests that wait for a lock --- */

/* Removes a request from the list of lock waiters. The caller holds that list's mutex. */
static void unpark_waiter(struct lock_ask *ask)
{
	ASSERT(ask->parked);
	ask->parked = false;
	requests_unpark(ask->waiter->fs);
	LIST_REMOVE(ask, link);
}

/* Handles a signal for a waiting lock request. Even an ignored signal ends the wait, because the
 * kernel restarts a lock request that got EINTR. libfuse holds the mutex of `req`, which keeps the
 * request from ending meanwhile. */
static void parked_interrupted(fuse_req_t req, void *data)
{
	struct request *rq = data;
	struct lock_waits *w = rq->fs->locks->waits;

	(void)req;
	pthread_mutex_lock(&w->lock);
	bool parked = rq->ask->parked;
	rq->ask->interrupted = true;
	if (parked)
		unpark_waiter(rq->ask);
	pthread_mutex_unlock(&w->lock);
	if (parked)
		cancel_lock_request(rq->fs, rq->ask, rq);
}

static void fail_lost_waiters(struct fs *fs);

/* Parks the request until its lock is granted, unless a signal or a shutdown came first. */
static void park_waiter(struct request *rq)
{
	struct lock_waits *w = rq->fs->locks->waits;
	struct lock_ask *ask = rq->ask;

	fuse_req_interrupt_func(rq->req, parked_interrupted, rq);
	pthread_mutex_lock(&w->lock);
	ASSERT(!ask->parked);
	bool interrupted = ask->interrupted, ended = w->ended;
	if (!interrupted && !ended) {
		ask->parked = true;
		ask->waiter = rq;
		requests_park(rq->fs);
		LIST_INSERT_HEAD(&w->parked, ask, link);
	}
	pthread_mutex_unlock(&w->lock);
	if (ended)
		finish_lock_request(rq, -EIO);
	else if (interrupted)
		cancel_lock_request(rq->fs, ask, rq);
	else if (!lock_lease_valid(lock_lease_of(rq->fs), rq->ask->lock.lease))
		fail_lost_waiters(rq->fs);
}

/* Moves the waiting requests that `selects` picks to the empty list `taken`, oldest first. */
static void take_waiters(struct fs *fs, bool (*selects)(struct fs *fs, const struct lock_ask *ask),
			 struct waiter_list *taken)
{
	struct lock_waits *w = fs->locks->waits;

	pthread_mutex_lock(&w->lock);
	for (struct lock_ask *ask = LIST_FIRST(&w->parked), *next; ask; ask = next) {
		next = LIST_NEXT(ask, link);
		if (!selects(fs, ask))
			continue;
		unpark_waiter(ask);
		LIST_INSERT_HEAD(taken, ask, link);
	}
	pthread_mutex_unlock(&w->lock);
}

static bool waiter_is_decided(struct fs *fs, const struct lock_ask *ask)
{
	return !locks_waits(lock_table_of(fs), ask->lock.ino, ask->lock.lease, ask->request);
}

static bool waiter_is_lost(struct fs *fs, const struct lock_ask *ask)
{
	return !lock_lease_valid(lock_lease_of(fs), ask->lock.lease);
}

static bool any_waiter(struct fs *fs, const struct lock_ask *ask)
{
	(void)fs;
	(void)ask;
	return true;
}

static void send_lock_command(struct request *rq, int error);

/* Continues a request that has left the cluster's queue. If it was granted its lock, or its lease
 * has ended, it finishes. Otherwise (say, its lease had expired for a while) it asks again. */
static void resume_waiter(struct request *rq)
{
	const struct lock *lock = &rq->ask->lock;

	if ((!rq->ask->retakes && locks_holds(lock_table_of(rq->fs), lock)) ||
	    !lock_lease_valid(lock_lease_of(rq->fs), lock->lease)) {
		finish_lock_request(rq, 0);
		return;
	}
	fuse_req_interrupt_func(rq->req, NULL, NULL);
	send_lock_command(rq, 0);
}

void lock_waits_wake(struct fs *fs)
{
	struct waiter_list taken = {0};

	take_waiters(fs, waiter_is_decided, &taken);
	for (struct lock_ask *ask; (ask = LIST_FIRST(&taken));) {
		LIST_REMOVE(ask, link);
		resume_waiter(ask->waiter);
	}
}

/* Runs on the apply thread when waiters or the locks of a lease have left the store's table. */
static void wake_lock_waiters(void *ctx)
{
	struct fs *fs = ctx;

	lock_lease_notice_end(lock_lease_of(fs));
	lock_waits_wake(fs);
}

static void fail_waiters(struct fs *fs, bool (*selects)(struct fs *fs, const struct lock_ask *ask))
{
	struct waiter_list taken = {0};

	take_waiters(fs, selects, &taken);
	for (struct lock_ask *ask; (ask = LIST_FIRST(&taken));) {
		LIST_REMOVE(ask, link);
		finish_lock_request(ask->waiter, -EIO);
	}
}

static void fail_lost_waiters(struct fs *fs)
{
	fail_waiters(fs, waiter_is_lost);
}

void locks_lease_ended(struct fs *fs)
{
	lost_locks_log(fs);
	fence_lease_ended(fs);
	fail_lost_waiters(fs);
}

void lock_waits_end(struct fs *fs)
{
	pthread_mutex_lock(&fs->locks->waits->lock);
	fs->locks->waits->ended = true;
	pthread_mutex_unlock(&fs->locks->waits->lock);
	fail_waiters(fs, any_waiter);
	mirror_locks_end(locks_of_mirror(fs));
}

/* --- taking a lock --- */

/* Handles the reply to a lock command: granted, refused or queued (a count of 0). A request without
 * a reply is cancelled, because it could still be granted. */
static void lock_command_done(struct request *rq, int error)
{
	struct lock_ask *ask = rq->ask;

	/* The lock's holder may be waiting for what this owner has unlocked. So that unlock goes
	 * first, and the request joins the cluster's queue only afterwards. */
	bool yields = error == -EAGAIN && ask->waits && ask->retakes;
	if (yields)
		delayed_unlock_resume(rq->fs, ask->request);
	if (yields || (!error && !rq->op.result.count)) {
		park_waiter(rq);
		return;
	}
	if (error == -EINTR) {
		cancel_lock_request(rq->fs, ask, rq);
		return;
	}
	if (error == -ETIMEDOUT)
		cancel_lock_request(rq->fs, ask, NULL);
	finish_lock_request(rq, error);
}

/* Sends the lock command. A background release of the same owner would take the new lock away, so
 * it is suspended. If it is already under way (`behind`), the request instead sends a harmless
 * command, a cancellation of its own unused id, and then checks again. A positive `held_up` counts
 * the suspended unlocks. */
static void send_lock_command(struct request *rq, int error)
{
	struct lock_ask *ask = rq->ask;
	int held_up = releases_outstanding(rq->fs->locks->waits, &ask->lock) > 0
			      ? -EAGAIN
			      : delayed_unlock_suspend(rq->fs, &ask->lock, ask->request);
	bool behind = held_up == -EAGAIN;
	struct command c = lock_command_of(rq, behind ? COMMAND_LOCK_CANCEL : COMMAND_LOCK);

	ask->had = locks_owner_overlaps(lock_table_of(rq->fs), &ask->lock);
	if (!behind)
		ask->retakes = held_up > 0;
	if (!error && !behind && held_up < 0)
		error = held_up;
	if (!error && behind && !ask->retakes &&
	    request_age_ns(rq) > store_settings(rq->fs->store)->timeout_ns)
		error = -ETIMEDOUT;
	if (error) {
		finish_lock_request(rq, error);
		return;
	}
	c.locking.flags = ask->waits && !behind && !ask->retakes ? LOCK_WAITS : 0;
	request_submit(rq, &c, behind ? send_lock_command : lock_command_done);
}

/* Ties the handle to the lease that the request has obtained, and asks for the lock. */
static void submit_lock_command(struct request *rq, int error)
{
	struct lock_ask *ask = rq->ask;

	if (!error)
		error = begin_lock_request(rq);
	if (error) {
		request_reply(rq, error);
		return;
	}
	ask->lock.ino = rq->inode->ino;
	send_lock_command(rq, 0);
}

static bool handle_has_lost_lock(const struct fs *fs, struct handle *h)
{
	pthread_mutex_lock(&h->inode->file.lock);
	bool lost = locks_lost(fs, h);
	pthread_mutex_unlock(&h->inode->file.lock);
	return lost;
}

/* Returns whether the file has uncommitted changes made under a lock, and the request's lock
 * protects the writes of all users of this mount. */
static bool covers_writes(struct request *rq)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool under_lock = rq->ask->found_dirty || writeback_is_under_lock(n);
	pthread_mutex_unlock(&n->file.lock);
	return under_lock && rq->ask->commits;
}

static void writeback_for_lock(struct request *rq, request_step *next)
{
	if (covers_writes(rq))
		writeback_start(rq, next);
	else
		writeback_by_handle(rq, next);
}

/* Obtains the lease and asks for the lock, unless the handle has lost an earlier one. */
static void lock_after_writeback(struct request *rq, int error)
{
	if (!error && handle_has_lost_lock(rq->fs, rq->handle))
		error = -EIO;
	rq->wait.no_signal_grace =
		rq->ask->waits; /* A signal interrupts a blocking lock immediately. */
	if (error)
		request_reply(rq, error);
	else
		lock_lease_join(rq, submit_lock_command);
}

/* Returns whether the file is new and empty, so that committing it exposes no unfinished content.
 * If a save is under way, only its owner's exclusive lock counts. The caller holds file.lock. */
static bool is_bare_lock_file(const struct request *rq)
{
	const struct inode *n = rq->inode;

	return !n->file.version && !file_has_data(&n->file) && !writeback_in_flight(n) &&
	       (!writeback_is_replacing(n) ||
		(rq->ask->lock.exclusive && rq->handle->uid == n->file.st.st_uid));
}

static bool may_commit_lock_file(const struct request *rq)
{
	return is_bare_lock_file(rq) || handle_may_write_back(rq->handle, rq->pid);
}

/* Commits two kinds of pending change before the lock is requested. A new file is committed, so
 * that all machines that create it lock the same file. A truncation, as by `> f`, is committed so
 * that it cannot erase what other lock holders write later. */
static void lock_after_page_flush(struct request *rq, int error)
{
	struct file *f = &rq->inode->file;

	pthread_mutex_lock(&f->lock);
	writeback_drop_unlocked(rq->fs, rq->inode);
	bool commits = !f->version || file_truncates_stored(f);
	/* A pending ftruncate(2), as programs call before mmap(2), is committed too. It would keep
	 * the inode from switching to the file's newest version once the lock is granted. */
	bool resized = rq->handle->writable && f->written.truncate_to != COMMAND_NO_TRUNCATE &&
		       f->written.extend_to;
	bool bare = is_bare_lock_file(rq);
	/* A lock ends an all-or-nothing save even without changes, as of an empty database. */
	if (!handle_has_changes(rq->handle))
		rq->handle->replaces = 0;
	pthread_mutex_unlock(&f->lock);
	if (!error && bare)
		writeback_start_if(rq, may_commit_lock_file, lock_after_writeback);
	else if (!error && (commits || resized || rq->ask->commits))
		writeback_for_lock(rq, lock_after_writeback);
	else
		lock_after_writeback(rq, error);
}

static void lock_after_owner_check(struct request *rq, int error)
{
	(void)error;
	lock_sync_write_back(rq, lock_after_page_flush);
}

/* Returns whether the request replaces a write lock with a read lock. Like an unlock, that lets
 * other machines read the file. */
static bool downgrades(const struct request *rq)
{
	struct lock held = rq->ask->lock, found;

	held.lease = lock_lease_current(lock_lease_of(rq->fs));
	held.ino = rq->inode->ino;
	const struct lock reader = {
		.ino = held.ino, .start = held.start, .end = held.end, .kind = held.kind};
	return !held.exclusive && fence_is_for_all(rq->fs, rq->handle) &&
	       locks_conflict(lock_table_of(rq->fs), &reader, &found) &&
	       found.lease == held.lease && found.owner == held.owner;
}

/* Takes a lock for flock(2) or fcntl(2), starting on a FUSE worker. The new holder must read
 * what the previous one wrote. A downgrade to a read lock admits other readers, so it writes
 * back as an unlock does.
 *
 * 1. lock_owners_settle waits until the fcntl(2) locks of exited processes are released.
 * 2. lock_after_owner_check has mapped pages written back, and lock_after_page_flush commits a
 *    pending creation or truncation.
 * 3. lock_after_writeback obtains the mount's lease, and submit_lock_command ties the handle to
 *    it.
 * 4. send_lock_command submits the command. If the lock is taken, lock_command_done parks the
 *    request until resume_waiter.
 * 5. finish_lock_request confirms the lease, and lock_decided starts over if that has ended.
 * 6. refresh_locked_inode switches the inode to the newest version, and adds a fence.
 * 7. claim_mapping_and_reply, watch_owner_and_reply and reply_to_lock complete the request. */
void locks_get(struct request *rq)
{
	rq->ask->commits = downgrades(rq);
	if (rq->ask->lock.kind == LOCK_KIND_POSIX)
		lock_owners_settle(rq, lock_after_owner_check);
	else
		lock_after_owner_check(rq, 0);
}

/* --- releasing a lock --- */

/* An unlock of the whole file shows that the program no longer relies on its lock. */
static bool covers_whole_file(const struct lock *lock)
{
	return lock->start == 0 && lock->end == UINT64_MAX;
}

/* Ends the fence of a lock that was lost. */
static void end_fence_of_lost_lock(const struct request *rq)
{
	if (covers_whole_file(&rq->ask->lock))
		fence_remove_lost(rq->fs, &rq->ask->lock);
}

/* Returns whether the error only delays an unlock. */
static bool delays_unlock(int error)
{
	return lock_is_unanswered(error) || error == -ENOSPC;
}

/* Describes a background unlock, with the user and directory whose writes it must wait for. */
static struct unlock unlock_of(struct fs *fs, struct handle *h, const struct lock *range)
{
	const struct lock fenced = fence_lock(fs, h);
	struct unlock u = {.lock = *range, .for_all = fenced.exclusive || h->writable};

	u.lock.uid = fenced.lease ? fenced.uid : h->uid;
	pthread_mutex_lock(&h->inode->file.lock);
	u.dir = h->opened_as.dir;
	pthread_mutex_unlock(&h->inode->file.lock);
	return u;
}

/* Answers an unlock, and leaves it to the background. Only a close reports a writeback error. */
static void unlock_later(struct request *rq)
{
	const struct unlock u = unlock_of(rq->fs, rq->handle, &rq->ask->lock);
	int error = locks_owner_overlaps(lock_table_of(rq->fs), &u.lock) || rq->handle->locked
			    ? delayed_unlock_add(rq->fs, &u, 0)
			    : 0;

	/* What the job writes from now on does not rely on the lock. */
	if (!error && covers_whole_file(&u.lock) &&
	    fence_lock(rq->fs, rq->handle).owner == u.lock.owner)
		fence_set_job(rq->fs, rq->handle, (struct job){0});
	request_reply(rq, rq->ask->closes ? rq->ask->error : error);
}

/* Replies to an unlock. A timeout or a full disk delays the unlock instead of failing it. */
static void unlock_done(struct request *rq, int error)
{
	struct handle *h = rq->handle;

	if (delays_unlock(error)) {
		unlock_later(rq);
		return;
	}
	end_fence_of_lost_lock(rq);
	if (!error)
		fence_unlocked(rq->fs, rq->ask->lock.ino);
	pthread_mutex_lock(&h->inode->file.lock);
	if (!error)
		release_unused_lease(rq->fs, h, &rq->ask->lock);
	pthread_mutex_unlock(&h->inode->file.lock);
	/* A close does not fail just because the lease has ended: its locks are gone anyway. An
	 * error of the writeback is in ask->error. */
	if (rq->ask->closes && error == -EIO)
		error = 0;
	if (rq->ask->error || error || rq->ask->closes)
		request_reply(rq, rq->ask->error ? rq->ask->error : error);
	else
		mapping_claim(rq, request_reply);
}

/* Sends the unlock after the writeback. After a timeout or a full disk, or while writes under the
 * lock await a retry, it is left to the background. Other errors fail it, except at a close. */
static void unlock_after_writeback(struct request *rq, int error)
{
	struct lock_ask *ask = rq->ask;
	uint64_t lease = lock_lease_current(lock_lease_of(rq->fs));

	pthread_mutex_lock(&rq->inode->file.lock);
	if (!error && ask->closes)
		error = writeback_take_error(rq->fs, rq->handle, NULL);
	bool own = error && handle_may_write_back(rq->handle, rq->pid);
	pthread_mutex_unlock(&rq->inode->file.lock);
	if (!ask->closes && (!error || delays_unlock(error)) &&
	    handle_has_lost_lock(rq->fs, rq->handle))
		error = -EIO;
	ask->error = error;
	ask->lock.lease = lease;
	ask->lock.ino = rq->inode->ino;
	end_fence_of_lost_lock(rq);
	bool delayed = !ask->closes && delays_unlock(error);
	if (delayed)
		lock_sync_leave(rq, own ? rq->inode : NULL, error);
	const struct unlock u = unlock_of(rq->fs, rq->handle, &ask->lock);
	if (!lease || (error && !ask->closes && !delayed)) {
		request_reply(rq, delayed ? 0 : error);
	} else if (delayed || lock_is_unanswered(error) || delayed_unlock_is_needed(rq->fs, &u)) {
		unlock_later(rq);
	} else {
		struct command c = lock_command_of(rq, COMMAND_UNLOCK);
		request_submit(rq, &c, unlock_done);
	}
}

static void unlock_after_page_flush(struct request *rq, int error)
{
	if (error)
		unlock_after_writeback(rq, error);
	else
		writeback_for_lock(rq, unlock_after_writeback);
}

static void unlock_after_neighbours(struct request *rq, int error)
{
	(void)error;
	/* No program sees an error from an explicit unlock, so its writeback must not expire. */
	rq->writeback_wait.quiet = !rq->ask->closes;
	if (rq->ask->error)
		unlock_after_page_flush(rq, rq->ask->error);
	else
		lock_sync_write_back(rq, unlock_after_page_flush);
}

/* Writes back what the lock covers, and then unlocks. At a close, or the user's last unlock in a
 * directory, that includes the caller's changes of other files (neighbours).
 *
 * 1. lock_sync_neighbours writes back those neighbours.
 * 2. unlock_after_neighbours has mapped pages written back.
 * 3. unlock_after_page_flush writes back the file.
 * 4. unlock_after_writeback submits the command, or leaves it to the background (unlock_later).
 * 5. unlock_done replies. */
void locks_unlock(struct request *rq, int error)
{
	rq->ask->commits = fence_is_for_all(rq->fs, rq->handle);
	rq->ask->error = error;
	if (rq->ask->closes ||
	    (covers_whole_file(&rq->ask->lock) && fence_is_last(rq->fs, rq->handle)))
		lock_sync_neighbours(rq, rq->handle->opened_as.dir, unlock_after_neighbours);
	else
		unlock_after_neighbours(rq, 0);
}

bool locks_released_by_close(struct fs *fs, const struct handle *h, uint64_t owner)
{
	struct lock of = {.lease = lock_lease_current(lock_lease_of(fs)),
			  .ino = h->inode->ino,
			  .owner = owner,
			  .kind = LOCK_KIND_POSIX};

	return of.lease && h->inode->kind == INODE_FILE && locks_owner_has(lock_table_of(fs), &of);
}

/* At a close(2) by the lock owner `owner`, ends the fence of its lock if that was lost. */
void locks_close(struct fs *fs, struct handle *h, uint64_t owner)
{
	if (!h->locked)
		return;
	const struct lock lock = fence_lock(fs, h);
	if (lock.owner == owner)
		fence_remove_lost(fs, &lock);
}

static bool has_no_writer(const struct request *rq)
{
	return !handle_others_write(rq->inode, NULL);
}

static void release_after_writeback(struct request *rq, int error)
{
	if (delays_unlock(error))
		lock_sync_leave(rq, NULL, error);
	delayed_unlock_resume(rq->fs, rq->ask->request);
	request_end(rq);
}

/* Another handle's unfinished writes are written back only if the releasing handle was open for
 * writing, or if its lock protects those writes. */
static void release_after_page_flush(struct request *rq, int error)
{
	bool always = rq->ask->was_writer || covers_writes(rq);

	if (delays_unlock(error))
		lock_sync_leave(rq, NULL, error);
	writeback_quietly(rq, always ? NULL : has_no_writer, release_after_writeback);
}

/* Writes back what was written under the locks, and then releases them. */
static void release_start(struct request *rq, int error)
{
	(void)error;
	lock_sync_write_back(rq, release_after_page_flush);
}

/* Queues the unlock `u`, suspended, and returns a background request for release_start, which
 * writes back and then resumes it. `commits` is true if the locks protect all users' writes. */
static struct request *release_new(struct fs *fs, const struct handle *h, const struct unlock *u,
				   bool commits)
{
	struct request *rq = request_for_inode(fs, h->inode);

	rq->ask = xcalloc(1, sizeof(*rq->ask));
	rq->ask->request = ++fs->locks->waits->requests;
	rq->ask->commits = commits;
	rq->ask->was_writer = h->opened_ns != 0; /* Only writers set opened_ns. */
	delayed_unlock_add(fs, u, rq->ask->request);
	return rq;
}

/* Carries out an unlock that the keeper has acknowledged while no daemon was running. */
void locks_unlock_answered(struct fs *fs, struct handle *h, struct lock range)
{
	range.lease = h->lock_lease;
	range.ino = h->inode->ino;
	range.handle = h->lock_number;
	range.owner = range.kind == LOCK_KIND_FLOCK ? range.handle : range.owner;
	const struct unlock u = unlock_of(fs, h, &range);
	if (!range.lease || h->kept.lost)
		return;
	struct request *rq = release_new(fs, h, &u, fence_is_for_all(fs, h));
	rq->uid = range.uid;
	rq->pid = (pid_t)range.pid;
	/* An unlock that was answered while no daemon ran may have been the user's last one. */
	if (covers_whole_file(&range))
		lock_sync_neighbours(rq, u.dir, release_start);
	else
		release_start(rq, 0);
}

/* Releases the extra lock that reserves a file used as shared memory for this machine. */
static void drop_claim(struct fs *fs, const struct handle *h)
{
	const struct lock claim = {.lease = h->claim_lease,
				   .ino = h->inode->ino | MAPPING_CLAIM_BIT,
				   .handle = h->lock_number,
				   .kind = LOCK_KIND_POSIX};

	if (lock_lease_valid(lock_lease_of(fs), claim.lease))
		release_unwritten_lock(fs, &(struct unlock){.lock = claim, .by_handle = true});
}

/* Releases all locks of a handle at its RELEASE, in the background and after a writeback. */
void locks_drop_handle(struct fs *fs, struct handle *h)
{
	mirror_locks_release(fs, h);
	drop_claim(fs, h);
	if (!h->lock_number)
		return;
	const struct lock all = {.lease = h->lock_lease,
				 .ino = h->inode->ino,
				 .handle = h->lock_number,
				 .end = UINT64_MAX,
				 .kind = LOCK_KIND_POSIX};
	struct unlock u = unlock_of(fs, h, &all);
	bool commits = fence_is_for_all(fs, h);
	u.by_handle = true;
	fence_close(fs, h);
	if (!all.lease)
		return;
	if (lock_lease_valid(lock_lease_of(fs), all.lease) &&
	    locks_of_handle(lock_table_of(fs), &all))
		release_start(release_new(fs, h, &u, commits), 0);
	else
		fence_unlocked(fs, all.ino);
	lock_lease_use(lock_lease_of(fs), -1);
}
