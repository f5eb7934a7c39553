#include "fs/sync/locks.h"

#include "fs/cache/page_inval.h"
#include "fs/fuse/interrupt.h"
#include "fs/sync/fence.h"
#include "fs/sync/lock_lease.h"
#include "fs/sync/lock_owners.h"
#include "fs/sync/lock_sync.h"
#include "fs/sync/mapping_claim.h"
#include "fs/sync/revalidate.h"
#include "fs/sync/writeback.h"
#include "store/state/lease.h"

#include "base/clock.h"
#include "store/state/lock.h"

#include <errno.h>
#include <stdlib.h>

struct lock_waits {
	pthread_mutex_t lock; /* before that of the store's table */
	struct request *parked;
	bool ended;
	uint64_t requests; /* numbers given out */
	uint64_t handles;
};

static void woken(void *ctx);
static void parked_interrupted(fuse_req_t req, void *data);

void lock_waits_begin(struct fs *fs)
{
	struct lock_waits *w = calloc(1, sizeof(*w));

	if (!w)
		abort();
	pthread_mutex_init(&w->lock, NULL);
	fs->lock_waits = w;
	locks_listen(store_locks(fs->store), woken, fs);
}

void lock_waits_free(struct fs *fs)
{
	if (!fs->lock_waits)
		return;
	locks_listen(store_locks(fs->store), NULL, NULL);
	pthread_mutex_destroy(&fs->lock_waits->lock);
	free(fs->lock_waits);
}

static struct locks *table(const struct fs *fs)
{
	return store_locks(fs->store);
}

struct lock_ask *locks_ask_new(struct request *rq, enum lock_kind kind, uint64_t owner)
{
	struct lock_waits *w = rq->fs->lock_waits;
	struct lock_ask *ask = calloc(1, sizeof(*ask));
	struct handle *h = rq->handle;

	if (!ask)
		abort();
	pthread_mutex_lock(&w->lock);
	ask->request = ++w->requests;
	pthread_mutex_unlock(&w->lock);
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
	rq->ask = ask;
	return ask;
}

bool locks_lost(const struct fs *fs, const struct handle *h)
{
	return h->lock_session && !lock_session_is(fs->lock_session, h->lock_session);
}

/* --- the handle's part --- */

static int begin_ask(struct request *rq)
{
	struct handle *h = rq->handle;
	uint64_t session = rq->ask->lock.session;

	pthread_mutex_lock(&h->inode->file.lock);
	bool had = h->lock_session, lost = had && h->lock_session != session;
	if (!lost) {
		rq->ask->had = had;
		h->lock_session = session;
		h->lock_asks++;
	}
	pthread_mutex_unlock(&h->inode->file.lock);
	/* The handle was counted before. */
	if (had)
		lock_session_use(rq->fs->lock_session, -1);
	return lost ? -EIO : 0;
}

/* A handle without locks, and with nothing to publish that was written under one, is free of its
 * session. */
static void let_session_go(struct fs *fs, struct handle *h, const struct lock *lock)
{
	const struct inode *n = h->inode;

	if (!h->lock_session || h->lock_asks || n->publishing || file_pending(&n->file) ||
	    locks_lost(fs, h))
		return;
	if (locks_of_handle(table(fs), lock) > 0)
		return;
	h->lock_session = 0;
	lock_session_use(fs->lock_session, -1);
}

static void end_ask(struct request *rq)
{
	struct handle *h = rq->handle;

	/* An flock(2) that waited in vain has given up the lock that the handle had. */
	if (locks_of_handle(table(rq->fs), &rq->ask->lock) == 0)
		fence_unlocked(rq->fs, rq->ask->lock.ino, rq->ask->lock.session);
	pthread_mutex_lock(&h->inode->file.lock);
	h->lock_asks--;
	let_session_go(rq->fs, h, &rq->ask->lock);
	pthread_mutex_unlock(&h->inode->file.lock);
}

static void finish_refreshed(struct request *rq, int error)
{
	end_ask(rq);
	request_error(rq, error);
}

static void finish_claimed(struct request *rq, int error)
{
	(void)error;
	lock_owners_watch(rq, finish_refreshed);
}

static void finish_dropped(struct request *rq, int error)
{
	(void)error;
	mapping_claim(rq, finish_claimed);
}

/* What the holder before wrote is to be read from here on. So a publication that was under way is
 * to be over. */
static void refresh(struct request *rq, int error)
{
	if (error) {
		finish_refreshed(rq, error);
	} else if (changes_refresh(rq->fs, rq->inode)) {
		fence_add(rq);
		page_inval_await(rq, rq->inode, finish_dropped);
	} else {
		publish_await(rq, refresh);
	}
}

static void finish(struct request *rq, int error)
{
	if (rq->req)
		fuse_req_interrupt_func(rq->req, NULL, NULL);
	if (!error && !lock_session_is(rq->fs->lock_session, rq->ask->lock.session))
		error = -EIO;
	if (error) {
		finish_refreshed(rq, error);
		return;
	}
	lock_sync_refresh(rq, refresh);
}

/* --- commands that must take effect, whoever waits for them --- */

static struct command command_of(const struct request *rq, enum command_type type)
{
	struct command c = request_command(rq, type);

	c.lock = rq->ask->lock;
	c.lock_request = rq->ask->request;
	return c;
}

static struct request *background(struct fs *fs, const struct lock_ask *ask)
{
	struct request *rq = request_new(fs, NULL);

	rq->ask = malloc(sizeof(*rq->ask));
	if (!rq->ask)
		abort();
	*rq->ask = *ask;
	rq->ask->rq = NULL;
	return rq;
}

static bool is_unanswered(int error)
{
	return error == -ETIMEDOUT || error == -EINTR;
}

/* While the session lasts a lock that nobody knows of would keep others waiting; afterwards it is
 * gone. */
static bool again(const struct request *rq, int error)
{
	return is_unanswered(error) && lock_session_is(rq->fs->lock_session, rq->ask->lock.session);
}

static void release_submit(struct request *rq);

/* A mount that ends gives back its session, and all locks with it. */
static bool release_again(const struct request *rq, int error)
{
	return again(rq, error) && !rq->fs->ending;
}

static void released(struct request *rq, int error)
{
	if (release_again(rq, error)) {
		release_submit(rq);
		return;
	}
	if (!error)
		fence_unlocked(rq->fs, rq->ask->lock.ino, rq->ask->lock.session);
	if (rq->ask->uses_session)
		lock_session_use(rq->fs->lock_session, -1);
	request_end(rq);
}

static void release_submit(struct request *rq)
{
	struct command c = command_of(rq, COMMAND_UNLOCK);

	c.lock_flags = rq->ask->by_handle ? LOCK_BY_HANDLE : 0;
	request_submit(rq, &c, released);
}

static void cancel_submit(struct request *rq);

/* What was granted all the same is the caller's, if it still waits. Else it goes back, unless the
 * handle had locks before, of which this may be the stronger form. */
static void cancelled(struct request *rq, int error)
{
	struct request *caller = rq->ask->rq;
	bool held = !error && rq->op.result.count;

	rq->ask->rq = NULL;
	if (caller)
		finish(caller, held ? 0 : error && !is_unanswered(error) ? -EIO : -EINTR);
	if (release_again(rq, error))
		cancel_submit(rq);
	else if (held && !caller && !rq->ask->had)
		release_submit(rq);
	else
		request_end(rq);
}

static void cancel_submit(struct request *rq)
{
	struct command c = command_of(rq, COMMAND_LOCK_CANCEL);

	request_submit(rq, &c, cancelled);
}

/* `caller` is told what came of it, or nobody if it is NULL. */
static void cancel(struct fs *fs, const struct lock_ask *ask, struct request *caller)
{
	struct request *rq = background(fs, ask);

	rq->ask->rq = caller;
	cancel_submit(rq);
}

/* --- those who wait --- */

/* w->lock is held. */
static void unpark(struct lock_waits *w, struct request *rq)
{
	struct lock_ask *ask = rq->ask;

	ask->parked = false;
	*(ask->prev ? &ask->prev->ask->next : &w->parked) = ask->next;
	if (ask->next)
		ask->next->ask->prev = ask->prev;
	ask->next = ask->prev = NULL;
}

/* libfuse holds a lock of `req`, so the request cannot end meanwhile (finish). */
static void parked_interrupted(fuse_req_t req, void *data)
{
	struct request *rq = data;
	struct lock_waits *w = rq->fs->lock_waits;

	if (interrupt_of(fuse_req_ctx(req)->pid) == INTERRUPT_IGNORED)
		return;
	pthread_mutex_lock(&w->lock);
	bool parked = rq->ask->parked;
	rq->ask->interrupted = true;
	if (parked)
		unpark(w, rq);
	pthread_mutex_unlock(&w->lock);
	if (parked)
		cancel(rq->fs, rq->ask, rq);
}

static void park(struct request *rq)
{
	struct lock_waits *w = rq->fs->lock_waits;
	struct lock_ask *ask = rq->ask;

	fuse_req_interrupt_func(rq->req, parked_interrupted, rq);
	pthread_mutex_lock(&w->lock);
	bool interrupted = ask->interrupted, ended = w->ended;
	if (!interrupted && !ended) {
		ask->parked = true;
		ask->prev = NULL;
		ask->next = w->parked;
		if (ask->next)
			ask->next->ask->prev = rq;
		w->parked = rq;
	}
	pthread_mutex_unlock(&w->lock);
	if (ended)
		finish(rq, -EIO);
	else if (interrupted)
		cancel(rq->fs, ask, rq);
	else if (!lock_session_is(rq->fs->lock_session, rq->ask->lock.session))
		lock_waits_lost(rq->fs);
}

/* Takes those out who do not wait any more, linked by their next. */
static struct request *take(struct fs *fs, bool (*over)(struct fs *fs, const struct lock_ask *ask))
{
	struct lock_waits *w = fs->lock_waits;
	struct request *taken = NULL;

	pthread_mutex_lock(&w->lock);
	for (struct request *rq = w->parked, *next; rq; rq = next) {
		next = rq->ask->next;
		if (!over(fs, rq->ask))
			continue;
		unpark(w, rq);
		rq->ask->next = taken;
		taken = rq;
	}
	pthread_mutex_unlock(&w->lock);
	return taken;
}

static bool has_turned(struct fs *fs, const struct lock_ask *ask)
{
	return !locks_waits(table(fs), ask->lock.ino, ask->lock.session, ask->request);
}

static bool is_lost(struct fs *fs, const struct lock_ask *ask)
{
	return !lock_session_is(fs->lock_session, ask->lock.session);
}

static bool is_any(struct fs *fs, const struct lock_ask *ask)
{
	(void)fs;
	(void)ask;
	return true;
}

static bool session_stands(struct fs *fs, uint64_t session)
{
	uint32_t ttl_s;
	int64_t remaining_ns;

	return leases_look(store_leases(fs->store), session, clock_mono_ns(), &ttl_s, &remaining_ns,
			   NULL) == 0;
}

/* On the thread of apply: who is not in the table any more was granted, or its session has
 * ended. */
static void woken(void *ctx)
{
	struct fs *fs = ctx;
	struct request *taken = take(fs, has_turned);

	while (taken) {
		struct request *rq = taken;
		taken = rq->ask->next;
		rq->ask->next = NULL;
		finish(rq, session_stands(fs, rq->ask->lock.session) ? 0 : -EIO);
	}
}

static void finish_all(struct request *taken)
{
	while (taken) {
		struct request *rq = taken;
		taken = rq->ask->next;
		rq->ask->next = NULL;
		finish(rq, -EIO);
	}
}

void lock_waits_lost(struct fs *fs)
{
	finish_all(take(fs, is_lost));
}

void lock_waits_end(struct fs *fs)
{
	pthread_mutex_lock(&fs->lock_waits->lock);
	fs->lock_waits->ended = true;
	pthread_mutex_unlock(&fs->lock_waits->lock);
	finish_all(take(fs, is_any));
}

/* --- asking --- */

static void asked(struct request *rq, int error)
{
	struct lock_ask *ask = rq->ask;

	if (!error && !rq->op.result.count) {
		park(rq);
		return;
	}
	if (error == -EINTR) {
		cancel(rq->fs, ask, rq);
		return;
	}
	if (error == -ETIMEDOUT)
		cancel(rq->fs, ask, NULL);
	if (error == -EIO && !session_stands(rq->fs, ask->lock.session))
		lock_session_lost(rq->fs->lock_session, ask->lock.session);
	finish(rq, error);
}

static void joined(struct request *rq, int error)
{
	struct lock_ask *ask = rq->ask;

	if (!error)
		error = begin_ask(rq);
	if (error) {
		request_error(rq, error);
		return;
	}
	ask->lock.ino = rq->inode->ino;
	struct command c = command_of(rq, COMMAND_LOCK);
	c.lock_flags = ask->waits ? LOCK_WAITS : 0;
	rq->impatient = ask->waits;
	request_submit(rq, &c, asked);
}

static bool handle_lost(const struct fs *fs, struct handle *h)
{
	pthread_mutex_lock(&h->inode->file.lock);
	bool lost = locks_lost(fs, h);
	pthread_mutex_unlock(&h->inode->file.lock);
	return lost;
}

/* Is something pending that was written under the request's lock, and is this lock one that speaks
 * for all writers? */
static bool covers_writes(struct request *rq)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool under_lock = rq->ask->found_dirty || n->session || (n->publishing && n->sent_session);
	pthread_mutex_unlock(&n->file.lock);
	return under_lock && rq->ask->publishes;
}

static void publish_for_lock(struct request *rq, request_step *next)
{
	if (covers_writes(rq))
		publish_start(rq, next);
	else
		publish_by_handle(rq, next);
}

static void ask_published(struct request *rq, int error)
{
	if (!error && handle_lost(rq->fs, rq->handle))
		error = -EIO;
	if (error)
		request_error(rq, error);
	else
		lock_session_join(rq, joined);
}

/* A file that exists for its maker alone so far is published: others who make it must come to lock
 * the same. And what a shell cuts off before it asks must not go after others have written under
 * their lock. */
static void ask_written_back(struct request *rq, int error)
{
	struct file *f = &rq->inode->file;

	pthread_mutex_lock(&f->lock);
	fence_drop_lost_writes(rq->fs, rq->inode);
	bool publishes = !f->version || file_cuts(f);
	/* A pending ftruncate(2), as before mmap(2), would keep the inode from moving on. */
	bool resized = rq->handle->writable && f->written.truncate_to != COMMAND_NO_TRUNCATE &&
		       f->written.extend_to;
	/* Any caller may publish a new lock file, which has no content to wait for. */
	bool bare = !f->version && !file_has_data(f) && !rq->inode->publishing &&
		    (!rq->inode->emptied_ns ||
		     (rq->ask->lock.exclusive && rq->handle->uid == f->st.st_uid));
	pthread_mutex_unlock(&f->lock);
	if (!error && bare)
		publish_start(rq, ask_published);
	else if (!error && (publishes || resized || rq->ask->publishes))
		publish_for_lock(rq, ask_published);
	else
		ask_published(rq, error);
}

static void ask_settled(struct request *rq, int error)
{
	(void)error;
	lock_sync_write_back(rq, ask_written_back);
}

/* A read lock that replaces a write lock lets other machines in, like an unlock. */
static bool downgrades(const struct request *rq)
{
	struct lock held = rq->ask->lock, found;

	held.session = lock_session_now(rq->fs->lock_session);
	held.ino = rq->inode->ino;
	const struct lock reader = {
		.ino = held.ino, .start = held.start, .end = held.end, .kind = held.kind};
	return !held.exclusive && fence_is_for_all(rq->fs, rq->handle) &&
	       locks_conflict(table(rq->fs), &reader, &found) && found.session == held.session &&
	       found.owner == held.owner;
}

void locks_get(struct request *rq)
{
	rq->ask->publishes = downgrades(rq);
	if (rq->ask->lock.kind == LOCK_KIND_POSIX)
		lock_owners_settle(rq, ask_settled);
	else
		ask_settled(rq, 0);
}

/* --- giving back --- */

static void given_back(struct request *rq, int error)
{
	struct handle *h = rq->handle;

	if (again(rq, error))
		release_submit(background(rq->fs, rq->ask));
	if (!error)
		fence_unlocked(rq->fs, rq->ask->lock.ino, rq->ask->lock.session);
	pthread_mutex_lock(&h->inode->file.lock);
	if (!error)
		let_session_go(rq->fs, h, &rq->ask->lock);
	pthread_mutex_unlock(&h->inode->file.lock);
	/* A session that is over has no locks: nothing is left to give back, but for the data,
	 * which was told of. */
	if (rq->ask->closes && error == -EIO)
		error = 0;
	if (rq->ask->error || error || rq->ask->closes)
		request_error(rq, rq->ask->error ? rq->ask->error : error);
	else
		mapping_claim(rq, request_error);
}

/* A close was told that nobody knows of its data. They may still land, and the next holder must not
 * have the lock before that. */
static void unlock_settled(struct request *rq, int error)
{
	if (again(rq, error))
		publish_await(rq, unlock_settled);
	else if (lock_session_is(rq->fs->lock_session, rq->ask->lock.session))
		release_submit(rq);
	else
		request_end(rq);
}

static void unlock_later(const struct request *rq)
{
	struct request *later = background(rq->fs, rq->ask);

	later->inode = later->held = rq->inode;
	inode_hold(&rq->fs->inodes, rq->inode);
	publish_await(later, unlock_settled);
}

/* The data first. A close gives the lock back whatever became of them; who gives it back by itself
 * can try again. */
static void unlock_published(struct request *rq, int error)
{
	struct lock_ask *ask = rq->ask;
	uint64_t session = lock_session_now(rq->fs->lock_session);

	pthread_mutex_lock(&rq->inode->file.lock);
	if (!error && ask->closes)
		error = rq->inode->lost;
	pthread_mutex_unlock(&rq->inode->file.lock);
	ask->error = error;
	if (!ask->closes && !error && handle_lost(rq->fs, rq->handle))
		error = -EIO;
	/* A program that unlocks the whole file no longer relies on the lock that it has lost. */
	if (ask->lock.start == 0 && ask->lock.end == UINT64_MAX)
		fence_remove_lost(rq->fs, rq->handle, ask->lock.owner);
	if (!session || (error && !ask->closes)) {
		request_error(rq, error);
		return;
	}
	ask->lock.session = session;
	ask->lock.ino = rq->inode->ino;
	if (is_unanswered(error) && rq->inode->publishing) {
		unlock_later(rq);
		request_error(rq, error);
		return;
	}
	struct command c = command_of(rq, COMMAND_UNLOCK);
	request_submit(rq, &c, given_back);
}

static void unlock_written_back(struct request *rq, int error)
{
	if (error)
		unlock_published(rq, error);
	else
		publish_for_lock(rq, unlock_published);
}

void locks_give_back(struct request *rq, int error)
{
	rq->ask->publishes = fence_is_for_all(rq->fs, rq->handle);
	if (error)
		unlock_written_back(rq, error);
	else
		lock_sync_write_back(rq, unlock_written_back);
}

bool locks_go_with_close(struct fs *fs, const struct handle *h, uint64_t owner)
{
	struct lock of = {.session = lock_session_now(fs->lock_session),
			  .ino = h->inode->ino,
			  .owner = owner,
			  .kind = LOCK_KIND_POSIX};

	return of.session && h->inode->kind == INODE_FILE && locks_owner_has(table(fs), &of);
}

static void drop_published(struct request *rq, int error);

/* rq->flags tells whether the handle that is gone may publish the file. */
static void drop_publish(struct request *rq)
{
	if (rq->flags || covers_writes(rq))
		publish_quietly(rq, drop_published);
	else
		publish_await(rq, drop_published);
}

/* While the cluster does not answer, the lock stays, as long as the session does. */
static void drop_published(struct request *rq, int error)
{
	struct lock_session *s = rq->fs->lock_session;

	if (again(rq, error)) {
		drop_publish(rq);
		return;
	}
	if (lock_session_is(s, rq->ask->lock.session))
		release_submit(rq);
	else
		released(rq, -EIO);
}

static void drop_written_back(struct request *rq, int error)
{
	if (again(rq, error))
		lock_sync_write_back(rq, drop_written_back);
	else
		drop_publish(rq);
}

static void drop_claim(struct fs *fs, const struct handle *h)
{
	struct lock_ask ask = {.by_handle = true};

	ask.lock = (struct lock){.session = h->claim_session,
				 .ino = h->inode->ino | MAPPING_CLAIM_BIT,
				 .handle = h->lock_number,
				 .kind = LOCK_KIND_POSIX};
	if (h->claim_session && lock_session_is(fs->lock_session, h->claim_session))
		release_submit(background(fs, &ask));
}

void locks_drop_handle(struct fs *fs, struct handle *h)
{
	struct lock_ask ask = {.by_handle = true, .uses_session = true};

	drop_claim(fs, h);
	if (!h->lock_number)
		return;
	ask.publishes = fence_is_for_all(fs, h);
	fence_remove(fs, h);
	if (!h->lock_session)
		return;
	ask.lock = (struct lock){.session = h->lock_session,
				 .ino = h->inode->ino,
				 .handle = h->lock_number,
				 .end = UINT64_MAX,
				 .kind = LOCK_KIND_POSIX};
	h->lock_session = 0;
	if (!lock_session_is(fs->lock_session, ask.lock.session) ||
	    locks_of_handle(table(fs), &ask.lock) == 0) {
		lock_session_use(fs->lock_session, -1);
		return;
	}
	struct request *rq = background(fs, &ask);
	rq->inode = rq->held = h->inode;
	inode_hold(&fs->inodes, h->inode);
	pthread_mutex_lock(&h->inode->file.lock);
	rq->flags = h->opened_ns || handle_may_publish(h, 0);
	pthread_mutex_unlock(&h->inode->file.lock);
	lock_sync_write_back(rq, drop_written_back);
}
