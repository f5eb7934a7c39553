/* delayed_unlock.c: completes unlocks in the background, because programs never retry one. An
 * unlock waits while the cluster is unreachable, or while a failed write under the lock (a blocker)
 * may still be retried, which would overwrite the next holder's data. A lock covers its file, and
 * its user's files in that directory (a fence group). KEEP records a change for the next daemon. */
#include "fs/locks/delayed_unlock.h"

#include "base/alloc.h"
#include "fs/locks/fence.h"
#include "fs/locks/internal.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/locks.h"
#include "fs/writeback/writeback.h"
#include "store/tables/lock.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* A user's share of this number is enough to unlock all of that user's locks. */
#define UNLOCKS_MAX (2 * LOCKS_PER_LEASE_MAX)

struct delayed {
	LIST_ENTRY(delayed) link;
	struct unlock unlock;
	uint64_t id;        /* The low half is the slot of the record in ext/keep_mount. */
	uint64_t waits_for; /* The id of the request that holds this unlock back, or 0. */
	bool sent;          /* True while a command carries the unlock. */
};

struct delayed_unlocks {
	pthread_mutex_t lock; /* Guards this table. No file's lock is taken under it. */
	LIST_HEAD(, delayed) all;
	struct node_ids ids;
	bool polls; /* True while a background request waits for the next round. */
};

struct delayed_unlocks *delayed_unlocks_new(void)
{
	struct delayed_unlocks *t = xcalloc(1, sizeof(*t));

	pthread_mutex_init(&t->lock, NULL);
	node_ids_init(&t->ids);
	return t;
}

void delayed_unlocks_free(struct delayed_unlocks *t)
{
	if (!t)
		return;
	for (struct delayed *d = LIST_FIRST(&t->all), *next; d; d = next) {
		next = LIST_NEXT(d, link);
		free(d);
	}
	node_ids_done(&t->ids);
	pthread_mutex_destroy(&t->lock);
	free(t);
}

/* --- The writes that hold an unlock back --- */

/* A file whose write has failed holds back the unlocks of that file, and those of its group of
 * fences. So it has two of these entries, and each has one key of 0. */
struct blocker {
	uint64_t ino, group;
	struct inode *inode;
	bool blocks; /* True if an unlock waits for the file. */
};

struct blockers {
	struct blocker *all; /* The entries are sorted by their keys. */
	size_t count;
};

static int by_keys(const void *a, const void *b)
{
	return memcmp(a, b, offsetof(struct blocker, inode));
}

/* Selects files under a lock whose writeback has failed, or is being repeated. */
static bool may_block(const struct inode *n)
{
	enum writeback_state state = writeback_state_of(n);

	return (state == WRITEBACK_RETRY || state > WRITEBACK_SENDING) && writeback_fenced_by(n);
}

/* Collects the files whose failed writes may be retried. Each gets two entries, each with its own
 * reference: one keyed by inode number, and one by fence group. Free them with blockers_done. */
static struct blockers blockers_find(struct fs *fs)
{
	struct inode **failed;
	size_t count = inodes_changed_if(&fs->inodes, may_block, &failed);
	struct blockers b = {xcalloc(2 * count + 1, sizeof(*b.all)), 0};

	for (size_t i = 0; i < count; i++) {
		struct inode *n = failed[i];
		pthread_mutex_lock(&n->file.lock);
		bool blocks = writeback_delays_unlocks(n);
		if (blocks) {
			b.all[b.count++] = (struct blocker){.ino = n->ino, .inode = n};
			b.all[b.count++] =
				(struct blocker){.group = fence_group_of_writer(n), .inode = n};
		}
		pthread_mutex_unlock(&n->file.lock);
		if (blocks)
			inode_hold(&fs->inodes, n);
		else
			inode_put(&fs->inodes, n);
	}
	free(failed);
	qsort(b.all, b.count, sizeof(*b.all), by_keys);
	return b;
}

/* Marks the entries that have these keys. Returns whether there are any. */
static bool blockers_mark(struct blockers *b, struct blocker keys)
{
	struct blocker *at = bsearch(&keys, b->all, b->count, sizeof(keys), by_keys);

	if (!at || at->blocks)
		return at != NULL;
	while (at > b->all && by_keys(at - 1, &keys) == 0)
		at--;
	for (; at < b->all + b->count && by_keys(at, &keys) == 0; at++)
		at->blocks = true;
	return true;
}

static bool blockers_hold_back(struct blockers *b, const struct unlock *u)
{
	bool by_file = u->for_all && blockers_mark(b, (struct blocker){.ino = u->lock.ino});

	return blockers_mark(b, (struct blocker){.group = fence_group(u->dir, u->lock.uid)}) ||
	       by_file;
}

/* Speeds up the retry of the writes for which an unlock waits, and frees the entries. */
static void blockers_done(struct fs *fs, struct blockers *b)
{
	for (size_t i = 0; i < b->count; i++) {
		if (b->all[i].blocks)
			writeback_expedite(fs, b->all[i].inode);
		inode_put(&fs->inodes, b->all[i].inode);
	}
	free(b->all);
}

bool delayed_unlock_is_needed(struct fs *fs, const struct unlock *u)
{
	struct blockers b = blockers_find(fs);
	bool needed = blockers_hold_back(&b, u);

	blockers_done(fs, &b);
	return needed;
}

/* --- The table. The caller of each of these functions holds its lock. --- */

static void table_insert(struct fs *fs, const struct unlock *u, uint64_t request)
{
	struct delayed *d = xmalloc(sizeof(*d));

	*d = (struct delayed){.unlock = *u, .waits_for = request};
	d->id = node_ids_add(&fs->locks->unlocks->ids, d);
	LIST_INSERT_HEAD(&fs->locks->unlocks->all, d, link);
	lock_lease_use(lock_lease_of(fs), 1);
	KEEP(fs, unlock_changed, fs, (uint32_t)d->id, u);
}

static void table_remove(struct fs *fs, struct delayed *d)
{
	KEEP(fs, unlock_changed, fs, (uint32_t)d->id, NULL);
	lock_lease_use(lock_lease_of(fs), -1);
	node_ids_remove(&fs->locks->unlocks->ids, d->id);
	LIST_REMOVE(d, link);
	free(d);
}

static bool user_may_add_unlocks(const struct delayed_unlocks *t, uint32_t uid)
{
	uint32_t own = 0, all = 0;

	for (const struct delayed *d = LIST_FIRST(&t->all); d; d = LIST_NEXT(d, link), all++)
		own += d->unlock.lock.uid == uid;
	return user_share_allows(uid, own, all, UNLOCKS_MAX, 2);
}

static bool releases_part_of(const struct delayed *d, const struct lock *lock)
{
	const struct lock *own = &d->unlock.lock;

	return !d->unlock.by_handle && own->ino == lock->ino && lock_same_owner(own, lock) &&
	       lock_overlaps(own, lock);
}

/* Removes the idle unlocks that `range` includes, so that a lock loop cannot fill the table. */
static void table_remove_within(struct fs *fs, const struct lock *range)
{
	/* The first entry is the unlock of `range` itself. */
	for (struct delayed *d = LIST_NEXT(LIST_FIRST(&fs->locks->unlocks->all), link), *next; d;
	     d = next) {
		next = LIST_NEXT(d, link);
		if (releases_part_of(d, range) && !d->sent && !d->waits_for &&
		    d->unlock.lock.start >= range->start && d->unlock.lock.end <= range->end)
			table_remove(fs, d);
	}
}

/* Gives the parts of `d` outside `range` entries of their own. */
static void table_split(struct fs *fs, struct delayed *d, const struct lock *range)
{
	struct lock *own = &d->unlock.lock;
	struct unlock before = d->unlock, after = d->unlock;

	before.lock.end = range->start - 1;
	after.lock.start = range->end + 1;
	if (own->start < range->start)
		table_insert(fs, &before, 0);
	if (own->end > range->end)
		table_insert(fs, &after, 0);
	own->start = MAX(own->start, range->start);
	own->end = MIN(own->end, range->end);
	KEEP(fs, unlock_changed, fs, (uint32_t)d->id, &d->unlock);
}

/* --- Sending --- */

/* Handles the reply to an unlock, and removes its entry. After a failure the entry stays, to be
 * retried while its lease is valid, or for the next daemon if the mount is stopping. */
static void unlock_answered(struct request *rq, int error)
{
	struct fs *fs = rq->fs;

	pthread_mutex_lock(&fs->locks->unlocks->lock);
	struct delayed *d = node_ids_find(&fs->locks->unlocks->ids, rq->job.unlock_id);
	const struct lock lock = d->unlock.lock;
	bool by_handle = d->unlock.by_handle;
	pthread_mutex_unlock(&fs->locks->unlocks->lock);
	bool again = error && (fs->ending || lock_lease_valid(lock_lease_of(fs), lock.lease));
	if (!again) {
		fence_forget(fs, &lock);
		fence_unlocked(fs, lock.ino);
	}
	pthread_mutex_lock(&fs->locks->unlocks->lock);
	d->sent = false;
	if (!again)
		table_remove(fs, d);
	pthread_mutex_unlock(&fs->locks->unlocks->lock);
	if (again)
		delayed_unlocks_start(fs);
	else if (!error && !by_handle)
		lock_waits_wake(fs);
	request_end(rq);
}

static void unlock_send(struct fs *fs, const struct delayed *d)
{
	struct request *rq = request_new(fs, NULL);
	struct command c = request_command(rq, COMMAND_UNLOCK);

	rq->job.unlock_id = d->id;
	c.locking.lock = d->unlock.lock;
	c.locking.flags = d->unlock.by_handle ? LOCK_BY_HANDLE : 0;
	if (lock_lease_valid(lock_lease_of(fs), c.locking.lock.lease))
		request_submit(rq, &c, unlock_answered);
	else
		unlock_answered(rq, -EIO);
}

/* Sends the unlocks that were suspended for the lock request with the id `request`, or with 0 those
 * that are not suspended. Any that has a blocker is retried later. */
static void send_unlocks(struct fs *fs, uint64_t request)
{
	struct blockers b = blockers_find(fs);
	struct writer ready = {0};
	bool stays = false;

	pthread_mutex_lock(&fs->locks->unlocks->lock);
	for (struct delayed *d = LIST_FIRST(&fs->locks->unlocks->all); d; d = LIST_NEXT(d, link)) {
		if (d->sent || d->waits_for != request)
			continue;
		d->waits_for = 0;
		d->sent = !lock_lease_valid(lock_lease_of(fs), d->unlock.lock.lease) ||
			  !blockers_hold_back(&b, &d->unlock);
		stays = stays || !d->sent;
		if (d->sent)
			writer_raw(&ready, d, sizeof(*d));
	}
	pthread_mutex_unlock(&fs->locks->unlocks->lock);
	blockers_done(fs, &b);
	for (size_t i = 0; i < ready.size / sizeof(struct delayed); i++)
		unlock_send(fs, (const struct delayed *)(void *)ready.data + i);
	writer_free(&ready);
	if (stays)
		delayed_unlocks_start(fs);
}

/* Tries the delayed unlocks again, now that the cluster has answered. */
static void retry_unlocks(struct request *rq, int error)
{
	struct delayed_unlocks *t = rq->fs->locks->unlocks;

	pthread_mutex_lock(&t->lock);
	t->polls = false;
	pthread_mutex_unlock(&t->lock);
	if (!error)
		send_unlocks(rq->fs, 0);
	request_end(rq);
}

void delayed_unlocks_start(struct fs *fs)
{
	struct delayed_unlocks *t = fs->locks->unlocks;

	pthread_mutex_lock(&t->lock);
	bool starts = !t->polls && !LIST_EMPTY(&t->all) && !fs->ending;
	t->polls = t->polls || starts;
	pthread_mutex_unlock(&t->lock);
	if (starts)
		lock_lease_await_cluster(request_new(fs, NULL), retry_unlocks);
}

/* --- Adding, and taking a lock again --- */

/* Adds an unlock. With a nonzero `request`, it waits for delayed_unlock_resume of that id. */
int delayed_unlock_add(struct fs *fs, const struct unlock *u, uint64_t request)
{
	pthread_mutex_lock(&fs->locks->unlocks->lock);
	bool fits = u->by_handle || user_may_add_unlocks(fs->locks->unlocks, u->lock.uid);
	if (fits)
		table_insert(fs, u, request);
	if (fits && !u->by_handle)
		table_remove_within(fs, &u->lock);
	pthread_mutex_unlock(&fs->locks->unlocks->lock);
	if (!request)
		delayed_unlocks_start(fs);
	return fits ? 0 : -ENOLCK;
}

void delayed_unlock_restore(struct fs *fs, uint32_t slot, const struct unlock *u)
{
	pthread_mutex_lock(&fs->locks->unlocks->lock);
	node_ids_reserve(&fs->locks->unlocks->ids, UINT64_C(1) << 32 | slot);
	table_insert(fs, u, 0);
	pthread_mutex_unlock(&fs->locks->unlocks->lock);
}

/* Holds back the owner's unlocks of the range `wanted`, which would release the lock that `request`
 * asks for. Returns their count, or -EAGAIN if one is already sent or suspended. */
int delayed_unlock_suspend(struct fs *fs, const struct lock *wanted, uint64_t request)
{
	struct delayed_unlocks *t = fs->locks->unlocks;
	int error = 0, count = 0;

	pthread_mutex_lock(&t->lock);
	for (struct delayed *d = LIST_FIRST(&t->all); d && !error; d = LIST_NEXT(d, link)) {
		const struct lock *own = &d->unlock.lock;
		count += releases_part_of(d, wanted);
		if (!releases_part_of(d, wanted) || d->waits_for == request)
			continue;
		bool splits = own->start < wanted->start || own->end > wanted->end;
		if (d->sent || d->waits_for) {
			error = -EAGAIN;
		} else if (splits && !user_may_add_unlocks(t, own->uid)) {
			error = -ENOLCK;
		} else {
			table_split(fs, d, wanted);
			d->waits_for = request;
		}
	}
	pthread_mutex_unlock(&t->lock);
	return error ? error : count;
}

void delayed_unlock_resume(struct fs *fs, uint64_t request)
{
	pthread_mutex_lock(&fs->locks->unlocks->lock);
	const struct delayed *d = LIST_FIRST(&fs->locks->unlocks->all);
	while (d && d->waits_for != request)
		d = LIST_NEXT(d, link);
	bool any = d != NULL;
	pthread_mutex_unlock(&fs->locks->unlocks->lock);
	if (any)
		send_unlocks(fs, request);
}

/* Cancels the unlocks that were suspended for `request`, because it was granted its lock. */
void delayed_unlock_cancel(struct fs *fs, uint64_t request)
{
	bool any = false;

	pthread_mutex_lock(&fs->locks->unlocks->lock);
	for (struct delayed *d = LIST_FIRST(&fs->locks->unlocks->all), *next; d; d = next) {
		next = LIST_NEXT(d, link);
		any = any || d->waits_for == request;
		if (d->waits_for == request)
			table_remove(fs, d);
	}
	pthread_mutex_unlock(&fs->locks->unlocks->lock);
	if (any)
		lock_waits_wake(fs);
}
